//! Controls (RFC 4511 section 4.1.11).
//!
//! Start with [`Control`], which holds any control with its value still encoded. Each submodule
//! encodes and decodes the values of one control or family. They are independent of each other.

pub mod deref;
pub mod matched_values;
pub mod paged_results;
pub mod password_policy;
pub mod persistent_search;
pub mod proxied_authorization;
pub mod read_entry;
pub mod search_options;
pub mod session_tracking;
pub mod sort;
pub mod subentries;
pub mod sync;
pub mod virtual_list_view;

use std::fmt;

use crate::ber::{BOOLEAN, OCTET_STRING, Reader, SEQUENCE, write};
use crate::error::{DecodeError, DecodeErrorKind};
use crate::list::{Element, List};

/// A control with its value still encoded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Control<'a> {
    /// See [`crate::oid::control`].
    pub oid: &'a [u8],
    /// Whether the operation must fail when the control cannot be honoured.
    pub critical: bool,
    /// An absent value differs from an empty one.
    pub value: Option<&'a [u8]>,
}

/// The controls of one message.
pub type Controls<'a> = List<'a, Control<'a>>;

impl<'a> Control<'a> {
    /// Creates a non-critical control without a value.
    pub fn new(oid: &'a str) -> Self {
        Control { oid: oid.as_bytes(), critical: false, value: None }
    }

    /// Marks the control as critical.
    pub fn critical(self) -> Self {
        Control { critical: true, ..self }
    }

    pub fn with_value(self, value: &'a [u8]) -> Self {
        Control { value: Some(value), ..self }
    }

    /// Returns the value, or an error if there is none.
    pub fn required_value(&self) -> Result<&'a [u8], DecodeError> {
        self.value.ok_or(DecodeError { what: "controlValue", offset: 0, kind: DecodeErrorKind::Missing })
    }

    /// Checks that there is no value. Accepts an empty one, which some clients send.
    pub fn expect_no_value(&self) -> Result<(), DecodeError> {
        match self.value {
            Some([_, ..]) => {
                Err(DecodeError { what: "controlValue", offset: 0, kind: DecodeErrorKind::Invalid("takes no value") })
            }
            _ => Ok(()),
        }
    }

    fn content_size(&self) -> usize {
        write::tlv_size(self.oid.len())
            + if self.critical { 3 } else { 0 }
            + self.value.map_or(0, |value| write::tlv_size(value.len()))
    }

    /// Returns the encoded size of the control.
    pub(crate) fn size(&self) -> usize {
        write::tlv_size(self.content_size())
    }
}

impl<'a> Element<'a> for Control<'a> {
    #[inline]
    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let mut control = reader.sequence("control")?;
        let oid = control.octets("controlType")?;
        let critical = match control.optional(BOOLEAN, "criticality")? {
            Some(tlv) => tlv.boolean("criticality")?,
            None => false,
        };
        let value = control.optional_octets(OCTET_STRING, "controlValue")?;
        control.skip_unknown("control")?;
        Ok(Control { oid, critical, value })
    }

    fn write(&self, out: &mut Vec<u8>) {
        write::put_header(out, SEQUENCE, self.content_size());
        write::put_octets(out, self.oid);
        if self.critical {
            write::put_boolean(out, true);
        }
        write::put_optional(out, OCTET_STRING, self.value);
    }
}

/// Shows only the length of the value, which may be secret.
impl fmt::Debug for Control<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.critical { "!" } else { "" };
        write!(f, "{sign}{} (value of {:?} bytes)", self.oid.escape_ascii(), self.value.map(<[u8]>::len))
    }
}
