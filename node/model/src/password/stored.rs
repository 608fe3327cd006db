//! Parses, classifies and verifies stored password values.

use super::argon::{ArgonHash, Workspace};
use super::crypt::CryptHash;
use super::digest::{Algorithm, DigestHash};
use super::pbkdf::PbkdfHash;
use super::scram::ScramSecret;
use super::{MAX_CLEAR_BYTES, Verdict, compare};

/// Verifies `clear` against a stored value, using a constant-time comparison.
pub fn verify(stored: &[u8], clear: &[u8]) -> Verdict {
    verify_in(stored, clear, &mut Workspace::default())
}

/// Works like [`verify`], with the memory in `workspace`.
pub fn verify_in(stored: &[u8], clear: &[u8], workspace: &mut Workspace) -> Verdict {
    match Stored::parse(stored) {
        Ok(_) if clear.len() > MAX_CLEAR_BYTES => Verdict::Mismatch,
        Ok(stored) => stored.verify(clear, workspace),
        Err(verdict) => verdict,
    }
}

/// Returns the reason why no password can match the value, or `None` if it is usable.
pub fn defect(stored: &[u8]) -> Option<Verdict> {
    Stored::parse(stored).err()
}

/// Returns the scheme name as written, without braces, or `None` if the value has no scheme.
pub fn scheme_of(stored: &[u8]) -> Option<&str> {
    split_scheme(stored).map(|(scheme, _)| scheme)
}

/// Returns whether the value is cleartext, either without a scheme or marked `{CLEARTEXT}`.
pub fn is_clear(stored: &[u8]) -> bool {
    matches!(Stored::parse(stored), Ok(Stored::Clear(_)))
}

/// Returns whether a leaked value would be easy to crack: cleartext, unsalted, MD5 or DES crypt.
pub fn is_weak(stored: &[u8]) -> bool {
    let Some((scheme, data)) = split_scheme(stored) else { return true };
    let data = data.trim_ascii();
    match scheme.to_ascii_uppercase().as_str() {
        "CLEARTEXT" | "CLEAR" | "SHA" | "MD5" | "SMD5" | "SHA256" | "SHA384" | "SHA512" => true,
        "CRYPT" | "CRYPT-MD5" | "CRYPT-SHA256" | "CRYPT-SHA512" => !data.starts_with(b"$") || data.starts_with(b"$1$"),
        _ => false,
    }
}

/// Returns whether a usable value is weak, or a single round of a digest, such as `{SSHA}`. A
/// thief can test billions of guesses per second against either.
pub fn is_outdated(stored: &[u8]) -> bool {
    Stored::parse(stored).is_ok_and(|parsed| !parsed.is_slow() || is_weak(stored))
}

/// Returns the password if the value is cleartext. See [`is_clear`].
pub fn clear_of(stored: &[u8]) -> Option<&[u8]> {
    match Stored::parse(stored) {
        Ok(Stored::Clear(clear)) => Some(clear),
        _ => None,
    }
}

/// Estimates the memory needed to verify the value, or returns 0 if it is negligible. The result
/// never exceeds [`super::MAX_MEMORY_KIB`]. Callers use it to limit concurrency.
pub fn cost_kib(stored: &[u8]) -> u32 {
    Stored::parse(stored).map_or(0, |stored| stored.cost_kib())
}

/// Returns whether verifying needs far more time or memory than for Bindery's own hashes. Only an
/// administrator may store such a value, typically when migrating from another server.
pub fn is_costly(stored: &[u8]) -> bool {
    Stored::parse(stored).is_ok_and(|stored| stored.is_costly())
}

/// Returns whether verifying is too slow (over about 50 µs) for a thread that serves connections.
pub fn is_slow(stored: &[u8]) -> bool {
    scheme_of(stored).and_then(digest_scheme).is_none() && Stored::parse(stored).is_ok_and(|stored| stored.is_slow())
}

/// Returns the secret in a `{SCRAM-SHA-256}` value.
pub fn scram_secret(stored: &[u8]) -> Option<ScramSecret> {
    match Stored::parse(stored) {
        Ok(Stored::Scram(secret)) => Some(secret),
        _ => None,
    }
}

/// Returns the name in a value `{SASL}name`, which asks another server to verify the password.
pub fn remote_name(stored: &[u8]) -> Option<&str> {
    let (_, name) = split_scheme(stored).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("SASL"))?;
    std::str::from_utf8(name.trim_ascii()).ok().filter(|name| !name.is_empty())
}

enum Stored<'a> {
    Scram(ScramSecret),
    Clear(&'a [u8]),
    Digest(DigestHash),
    Pbkdf(PbkdfHash),
    Argon(ArgonHash),
    Crypt(CryptHash<'a>),
}

impl<'a> Stored<'a> {
    /// Parses a value and checks its cost. An error is the verdict for every password.
    fn parse(stored: &'a [u8]) -> Result<Self, Verdict> {
        let Some((scheme, exact)) = split_scheme(stored) else { return Ok(Self::Clear(stored)) };
        // Editors and scripts leave white space around hashes. In cleartext it is significant.
        let data = exact.trim_ascii();
        if let Some((algorithm, salted)) = digest_scheme(scheme) {
            return DigestHash::parse(algorithm, salted, data).map(Self::Digest);
        }
        // Scheme names are case-insensitive (RFC 3112 section 2).
        match scheme.to_ascii_uppercase().as_str() {
            "CLEARTEXT" | "CLEAR" => Ok(Self::Clear(exact)),
            "PBKDF2" | "PBKDF2-SHA1" => PbkdfHash::parse_text(Algorithm::Sha1, data).map(Self::Pbkdf),
            "PBKDF2-SHA256" => PbkdfHash::parse_text(Algorithm::Sha256, data).map(Self::Pbkdf),
            "PBKDF2-SHA512" => PbkdfHash::parse_text(Algorithm::Sha512, data).map(Self::Pbkdf),
            "PBKDF2_SHA256" => PbkdfHash::parse_binary_sha256(data).map(Self::Pbkdf),
            "SCRAM-SHA-256" => ScramSecret::parse(data).map(Self::Scram),
            "ARGON2" => ArgonHash::parse(data).map(Self::Argon),
            // The `CRYPT-*` aliases come from 389 Directory Server.
            "CRYPT" | "CRYPT-MD5" | "CRYPT-SHA256" | "CRYPT-SHA512" => CryptHash::parse(data).map(Self::Crypt),
            _ => Err(Verdict::UnknownScheme),
        }
    }

    fn verify(&self, clear: &[u8], workspace: &mut Workspace) -> Verdict {
        debug_assert!(clear.len() <= MAX_CLEAR_BYTES);
        match self {
            Self::Clear(stored) => compare(stored, clear),
            Self::Digest(hash) => hash.verify(clear),
            Self::Pbkdf(hash) => hash.verify(clear),
            Self::Argon(hash) => hash.verify(clear, workspace),
            Self::Scram(secret) => secret.verify(clear),
            Self::Crypt(hash) => {
                // yescrypt allocates its own memory, and the caller has no budget for both.
                if hash.memory_kib() > 0 {
                    workspace.release();
                }
                hash.verify(clear)
            }
        }
    }

    fn cost_kib(&self) -> u32 {
        match self {
            Self::Clear(_) | Self::Digest(_) | Self::Pbkdf(_) | Self::Scram(_) => 0,
            Self::Argon(hash) => hash.memory_kib(),
            Self::Crypt(hash) => hash.memory_kib(),
        }
    }

    fn is_costly(&self) -> bool {
        match self {
            Self::Clear(_) | Self::Digest(_) => false,
            Self::Pbkdf(hash) => hash.is_costly(),
            Self::Argon(hash) => hash.is_costly(),
            Self::Scram(secret) => secret.is_costly(),
            Self::Crypt(hash) => hash.is_costly(),
        }
    }

    fn is_slow(&self) -> bool {
        match self {
            Self::Clear(_) | Self::Digest(_) => false,
            Self::Pbkdf(_) | Self::Argon(_) | Self::Scram(_) | Self::Crypt(_) => true,
        }
    }
}

/// Returns the algorithm of a scheme that is a single digest, and whether it has a salt.
fn digest_scheme(scheme: &str) -> Option<(Algorithm, bool)> {
    const SCHEMES: [(&str, &str, Algorithm); 5] = [
        ("SHA", "SSHA", Algorithm::Sha1),
        ("MD5", "SMD5", Algorithm::Md5),
        ("SHA256", "SSHA256", Algorithm::Sha256),
        ("SHA384", "SSHA384", Algorithm::Sha384),
        ("SHA512", "SSHA512", Algorithm::Sha512),
    ];
    SCHEMES.into_iter().find_map(|(plain, salted, algorithm)| {
        let is_salted = scheme.eq_ignore_ascii_case(salted);
        (is_salted || scheme.eq_ignore_ascii_case(plain)).then_some((algorithm, is_salted))
    })
}

/// Splits `{scheme}data`. Returns `None` for a value without a scheme, which is cleartext.
fn split_scheme(stored: &[u8]) -> Option<(&str, &[u8])> {
    let rest = stored.strip_prefix(b"{")?;
    let end = rest.iter().position(|byte| *byte == b'}')?;
    let allowed = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'/' | b'.');
    let (name, data) = (&rest[..end], &rest[end + 1..]);
    if name.is_empty() || !name.iter().all(allowed) {
        return None;
    }
    Some((std::str::from_utf8(name).ok()?, data))
}
