//! The schemes that the directory can be configured to use for new passwords.

use std::fmt;
use std::str::FromStr;

use super::digest::{Algorithm, hash_salted};
use super::scram::{self, SCRAM_ITERATIONS, ScramSecret};
use super::{argon, crypt, pbkdf};

/// The iteration counts follow OWASP. NIST SP 800-132 asks for at least 1,000.
const PBKDF2_SHA256_ITERATIONS: u32 = 600_000;
const PBKDF2_SHA512_ITERATIONS: u32 = 210_000;

/// How new passwords are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scheme {
    #[default]
    Argon2id,
    Pbkdf2Sha256,
    Pbkdf2Sha512,
    ScramSha256,
    /// SHA-512 crypt, for programs that read hashes and call crypt(3).
    Crypt,
    Ssha512,
    Ssha384,
    Ssha256,
    Ssha,
    Smd5,
    Sha512,
    Sha256,
    Sha,
    Md5,
    ClearText,
}

/// No scheme has this name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown password scheme {0:?}; known are {known}", known = Scheme::ALL.map(|scheme| scheme.name()).join(", "))]
pub struct UnknownSchemeName(pub String);

impl Scheme {
    pub const ALL: [Self; 15] = [
        Self::Argon2id,
        Self::Pbkdf2Sha256,
        Self::Pbkdf2Sha512,
        Self::ScramSha256,
        Self::Crypt,
        Self::Ssha512,
        Self::Ssha384,
        Self::Ssha256,
        Self::Ssha,
        Self::Smd5,
        Self::Sha512,
        Self::Sha256,
        Self::Sha,
        Self::Md5,
        Self::ClearText,
    ];

    /// Returns the name in braces, as it appears at the start of a stored value.
    pub fn name(self) -> &'static str {
        match self {
            Self::Argon2id => "{ARGON2}",
            Self::Pbkdf2Sha256 => "{PBKDF2-SHA256}",
            Self::Pbkdf2Sha512 => "{PBKDF2-SHA512}",
            Self::Ssha512 => "{SSHA512}",
            Self::Ssha256 => "{SSHA256}",
            Self::Ssha => "{SSHA}",
            Self::ScramSha256 => scram::NAME,
            Self::Crypt => "{CRYPT}",
            Self::Ssha384 => "{SSHA384}",
            Self::Smd5 => "{SMD5}",
            Self::Sha512 => "{SHA512}",
            Self::Sha256 => "{SHA256}",
            Self::Sha => "{SHA}",
            Self::Md5 => "{MD5}",
            Self::ClearText => "{CLEARTEXT}",
        }
    }

    /// Returns the value to store. `random` becomes the salt and must be fresh for each value.
    pub fn hash(self, clear: &[u8], random: [u8; 16]) -> Vec<u8> {
        let name = self.name();
        match self {
            Self::Argon2id => argon::hash_argon2id(clear, random),
            Self::Pbkdf2Sha256 => pbkdf::hash_text(name, Algorithm::Sha256, PBKDF2_SHA256_ITERATIONS, clear, &random),
            Self::Pbkdf2Sha512 => pbkdf::hash_text(name, Algorithm::Sha512, PBKDF2_SHA512_ITERATIONS, clear, &random),
            Self::Ssha512 => hash_salted(name, Algorithm::Sha512, clear, &random),
            Self::Ssha256 => hash_salted(name, Algorithm::Sha256, clear, &random),
            Self::Ssha => hash_salted(name, Algorithm::Sha1, clear, &random),
            Self::ScramSha256 => ScramSecret::derive(clear, &random, SCRAM_ITERATIONS).to_value(),
            Self::Crypt => [name.as_bytes(), crypt::hash_sha512(clear, random).as_bytes()].concat(),
            Self::Ssha384 => hash_salted(name, Algorithm::Sha384, clear, &random),
            Self::Smd5 => hash_salted(name, Algorithm::Md5, clear, &random),
            Self::Sha512 => hash_salted(name, Algorithm::Sha512, clear, &[]),
            Self::Sha256 => hash_salted(name, Algorithm::Sha256, clear, &[]),
            Self::Sha => hash_salted(name, Algorithm::Sha1, clear, &[]),
            Self::Md5 => hash_salted(name, Algorithm::Md5, clear, &[]),
            // The prefix is needed only if the password itself looks like `{SCHEME}data`.
            Self::ClearText if super::scheme_of(clear).is_none() => clear.to_vec(),
            Self::ClearText => [name.as_bytes(), clear].concat(),
        }
    }

    /// Returns whether the scheme is designed to make guessing expensive.
    pub fn is_slow(self) -> bool {
        matches!(self, Self::Argon2id | Self::Pbkdf2Sha256 | Self::Pbkdf2Sha512 | Self::ScramSha256 | Self::Crypt)
    }

    /// Returns the memory needed for hashing, or 0 if it is negligible.
    pub fn cost_kib(self) -> u32 {
        if self == Self::Argon2id { argon::HASH_MEMORY_KIB } else { 0 }
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl FromStr for Scheme {
    type Err = UnknownSchemeName;

    /// Parses a name with or without braces, ignoring case. `argon2id` means `{ARGON2}`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bare = text.strip_circumfix('{', '}').unwrap_or(text);
        let named = |scheme: &Self| scheme.name().trim_matches(['{', '}']).eq_ignore_ascii_case(bare);
        match Self::ALL.into_iter().find(named) {
            Some(scheme) => Ok(scheme),
            None if bare.eq_ignore_ascii_case("argon2id") => Ok(Self::Argon2id),
            None => Err(UnknownSchemeName(text.to_owned())),
        }
    }
}
