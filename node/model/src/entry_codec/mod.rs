//! The storage format of an entry.
//!
//! ```text
//! version (2)                             1 byte
//! ID of the parent                        varint
//! RDN as written (UTF-8)                  counted
//! size of the user attribute rows         varint
//! size of the operational attribute rows  varint
//! one row per attribute:
//!     attribute ID * 2, + 1 if it has options  varint
//!     options ";a;b", lower case, sorted       counted, only if it has options
//!     values, each a BER OCTET STRING          counted, empty if out of line
//!     only if out of line:
//!         number of values                     varint
//!         size that they would have inline     varint
//! ```
//!
//! A varint is a minimal LEB128 number: seven bits per byte, least significant first, with the
//! high bit set in all but the last byte. A counted field is prefixed by its size as a varint.
//!
//! An attribute with very many or very long values is *out of line*. The caller stores each of its
//! values under a separate key, so changing one value does not rewrite the others.
//!
//! objectClass comes first, then the user attributes, then the operational ones. Each has at least
//! one value. Values are stored in their wire encoding, with definite (RFC 4511 5.1) and minimal
//! lengths, so sending them is a plain copy. Attribute names are not stored, which halves the size
//! of a typical person entry. [`StoredAttribute::put_ber`] adds the name on the way out. The
//! encoding is deterministic.
//!
//! Read `encode` (the writer) and then `stored` (the reader). Both build on `varint` and `ber`.
//! `templates` and `type_set` speed up answers.

mod ber;
mod encode;
mod stored;
mod templates;
mod type_set;
mod varint;

pub use ber::{element_bytes, put_partial_attribute, put_value, put_value_head};
pub use encode::{encode, encode_partly};
pub use stored::{Rows, StoredAttribute, StoredEntry, Undecoded, Values};
pub use templates::Templates;
pub use type_set::TypeSet;

use crate::schema::AttrId;

/// Version of the format described above.
const VERSION: u8 = 2;

/// Maximum size of an encoded entry, which is the store's limit for one value.
pub const MAX_ENTRY_BYTES: usize = 1 << 30;

/// The summary that an entry keeps of an attribute whose values are stored separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfLine {
    /// Number of values; at least one.
    pub count: u64,
    /// Size of the values on the wire: the sum of their [`element_bytes`].
    pub bytes: u64,
}

/// A failure to encode or decode an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("the entry would take {bytes} bytes; the most is {MAX_ENTRY_BYTES}")]
    TooLarge { bytes: usize },
    #[error("the entry has an attribute whose number {} is not in the schema", .0.0)]
    UnknownAttribute(AttrId),
    #[error("stored entry: version {0} is unknown")]
    Version(u8),
    #[error("stored entry: {0}")]
    Malformed(&'static str),
}

#[cfg(test)]
mod tests;
