//! Verifies and creates `{SCHEME}data` password values (RFC 2307 5.3, RFC 3112), including the
//! formats of other servers. The caller supplies the salts.
//!
//! Stored values are untrusted, so their cost is checked before any hashing. A value that needs
//! too much memory or time is rejected as [`Verdict::TooExpensive`].
//!
//! Start with `stored`, which parses a value and dispatches to `digest`, `pbkdf`, `argon`,
//! `scram` or `crypt`. `scheme` creates new hashes, and `common` recognises easily guessed
//! passwords.

mod argon;
mod base64_lenient;
mod common;
mod crypt;
mod crypt_digest;
mod digest;
mod pbkdf;
mod scheme;
mod scram;
mod stored;

use subtle::ConstantTimeEq;

pub use argon::{Workspace, hash_argon2id};
pub use common::{MIN_LENGTH_ADVISED, is_common};
pub use scheme::{Scheme, UnknownSchemeName};
pub use scram::{SCRAM_ITERATIONS, ScramSecret, hmac_sha256};
pub use stored::{
    clear_of, cost_kib, defect, is_clear, is_costly, is_outdated, is_slow, is_weak, remote_name, scheme_of,
    scram_secret, verify, verify_in,
};

/// Longer passwords never match. Some schemes take time quadratic in the password's length.
pub const MAX_CLEAR_BYTES: usize = 1024;

/// Memory limit for one verification.
pub const MAX_MEMORY_KIB: u32 = 64 << 10;

/// The outcome of comparing a password with a stored value. Only `Match` authenticates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Match,
    Mismatch,
    /// The scheme is not supported, for example `{SASL}` or an unknown crypt(3) method.
    UnknownScheme,
    /// Verifying the value would exceed the time or memory limit.
    TooExpensive,
    /// The value is not in the format of its scheme.
    Malformed,
}

/// Compares in constant time. The timing reveals only the lengths.
fn compare(expected: &[u8], found: &[u8]) -> Verdict {
    if bool::from(expected.ct_eq(found)) { Verdict::Match } else { Verdict::Mismatch }
}

#[cfg(test)]
mod tests;
