//! `{CRYPT}`: the crypt(3) methods, identified by their prefixes.

use yescrypt::{Mode, Params, PasswordVerifier, Yescrypt};

use super::crypt_digest::{self, DIGITS};
use super::{MAX_MEMORY_KIB, Verdict, compare};

/// Applies to a hash without `rounds=`.
const DEFAULT_SHA_ROUNDS: u32 = 5_000;
/// About two seconds of CPU time for a password of typical length.
const MAX_SHA_ROUNDS: u32 = 1_000_000;
const MIN_SHA_ROUNDS: u32 = 1_000;
/// About four seconds of CPU time. Current systems use 10 to 12.
const MAX_BCRYPT_COST: u32 = 16;
/// DES iterations of the extended method; 7,250 is NetBSD's default.
const MAX_BSDI_ROUNDS: u32 = 1_000_000;
/// Thresholds for [`CryptHash::is_costly`]: about 200 ms, well above common defaults.
const COSTLY_SHA_ROUNDS: u32 = 100_000;
const COSTLY_BCRYPT_COST: u32 = 12;
const COSTLY_MEMORY_KIB: u32 = 32 << 10;
/// Longer than the output of any method. SHA-512 with rounds and a full salt takes 124 bytes.
const MAX_TEXT_BYTES: usize = 256;

#[derive(Debug, Clone, Copy)]
enum Method {
    Des,
    Bsdi,
    Md5,
    Sha2 { rounds: u32 },
    Bcrypt { cost: u32 },
    Yescrypt { memory_kib: u32 },
}

pub(super) struct CryptHash<'a> {
    method: Method,
    text: &'a str,
}

impl<'a> CryptHash<'a> {
    pub fn parse(data: &'a [u8]) -> Result<Self, Verdict> {
        if data.len() > MAX_TEXT_BYTES || !data.is_ascii() {
            return Err(Verdict::Malformed);
        }
        let text = std::str::from_utf8(data).map_err(|_| Verdict::Malformed)?;
        let method = if text.starts_with("$1$") {
            Method::Md5
        } else if text.starts_with("$5$") || text.starts_with("$6$") {
            Method::Sha2 { rounds: split_rounds(&text[3..])?.0 }
        } else if ["$2a$", "$2b$", "$2y$"].iter().any(|prefix| text.starts_with(prefix)) {
            Method::Bcrypt { cost: bcrypt_cost(text)? }
        } else if let Some(rest) = text.strip_prefix("$y$") {
            Method::Yescrypt { memory_kib: yescrypt_memory_kib(rest)? }
        } else if let Some(rest) = text.strip_prefix('_') {
            check_bsdi(rest)?;
            Method::Bsdi
        } else if text.len() == 13 && text.bytes().all(|byte| digit(byte).is_some()) {
            Method::Des
        } else if text.starts_with('$') {
            return Err(Verdict::UnknownScheme);
        } else {
            // "*", "!" and the like lock an account.
            return Err(Verdict::Malformed);
        };
        Ok(Self { method, text })
    }

    pub fn memory_kib(&self) -> u32 {
        match self.method {
            Method::Yescrypt { memory_kib } => memory_kib,
            _ => 0,
        }
    }

    pub fn is_costly(&self) -> bool {
        match self.method {
            Method::Des | Method::Bsdi | Method::Md5 => false,
            Method::Sha2 { rounds } => rounds > COSTLY_SHA_ROUNDS,
            Method::Bcrypt { cost } => cost > COSTLY_BCRYPT_COST,
            Method::Yescrypt { memory_kib } => memory_kib > COSTLY_MEMORY_KIB,
        }
    }

    pub fn verify(&self, clear: &[u8]) -> Verdict {
        // crypt(3) takes a C string and would ignore everything after a NUL.
        if clear.contains(&0) {
            return Verdict::Mismatch;
        }
        // Each of these compares in constant time.
        let matches = match self.method {
            Method::Des => pwhash::unix_crypt::verify(clear, self.text),
            Method::Bsdi => pwhash::bsdi_crypt::verify(clear, self.text),
            Method::Md5 | Method::Sha2 { .. } => return self.verify_digest(clear).unwrap_or(Verdict::Mismatch),
            Method::Bcrypt { .. } => bcrypt::verify(clear, self.text).is_ok_and(|matches| matches),
            Method::Yescrypt { .. } => Yescrypt::default().verify_password(clear, self.text).is_ok(),
        };
        if matches { Verdict::Match } else { Verdict::Mismatch }
    }

    /// Verifies `$N$[rounds=N$]salt$hash`. Returns `None` if the value has another form.
    fn verify_digest(&self, clear: &[u8]) -> Option<Verdict> {
        let (id, rest) = self.text.split_at("$N$".len());
        let (derived, hash) = match self.method {
            Method::Sha2 { rounds } => {
                let (salt, hash) = split_rounds(rest).ok()?.1.split_once('$')?;
                let derive = if id == "$5$" { crypt_digest::sha256 } else { crypt_digest::sha512 };
                (derive(clear, salt.as_bytes(), sha_crypt::Params::new(rounds).ok()?), hash)
            }
            _ => {
                let (salt, hash) = rest.split_once('$')?;
                (crypt_digest::md5(clear, salt.as_bytes()), hash)
            }
        };
        Some(compare(hash.as_bytes(), &derived))
    }
}

/// Splits `[rounds=N$]salt$hash` into the number of rounds and the rest.
fn split_rounds(text: &str) -> Result<(u32, &str), Verdict> {
    let Some(rest) = text.strip_prefix("rounds=") else { return Ok((DEFAULT_SHA_ROUNDS, text)) };
    let (rounds, rest) = rest.split_once('$').ok_or(Verdict::Malformed)?;
    if rounds.is_empty() || !rounds.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Verdict::Malformed);
    }
    match rounds.parse::<u32>() {
        Ok(rounds @ MIN_SHA_ROUNDS..=MAX_SHA_ROUNDS) => Ok((rounds, rest)),
        Ok(0..MIN_SHA_ROUNDS) => Err(Verdict::Malformed),
        _ => Err(Verdict::TooExpensive),
    }
}

/// Returns the cost from `$2b$NN$`, which 53 characters must follow.
fn bcrypt_cost(text: &str) -> Result<u32, Verdict> {
    if text.len() != 60 || text.as_bytes()[6] != b'$' {
        return Err(Verdict::Malformed);
    }
    let cost = text.get(4..6).and_then(|cost| cost.parse::<u32>().ok()).ok_or(Verdict::Malformed)?;
    if cost > MAX_BCRYPT_COST { Err(Verdict::TooExpensive) } else { Ok(cost) }
}

/// Checks for 4 digits of rounds (least significant first), 4 of salt and 11 of hash.
fn check_bsdi(rest: &str) -> Result<(), Verdict> {
    if rest.len() != 19 {
        return Err(Verdict::Malformed);
    }
    let mut rounds = 0;
    for (place, byte) in rest.bytes().enumerate() {
        let value = digit(byte).ok_or(Verdict::Malformed)?;
        if place < 4 {
            rounds |= value << (6 * place);
        }
    }
    if rounds > MAX_BSDI_ROUNDS { Err(Verdict::TooExpensive) } else { Ok(()) }
}

/// Returns the memory cost from `jNR$salt$hash`.
///
/// crypt(3) only writes flavour `j` with one digit each for block count and block size. Other
/// parameters (parallelism, extra time) could be arbitrarily expensive and are rejected.
fn yescrypt_memory_kib(rest: &str) -> Result<u32, Verdict> {
    // A digit of this value or more starts a multi-digit number.
    const SINGLE: u32 = 48;
    let (params, _) = rest.split_once('$').ok_or(Verdict::Malformed)?;
    let single = |byte| digit(byte).is_some_and(|value| value < SINGLE);
    if params.len() != 3 || !params.starts_with('j') || !params.bytes().all(single) {
        return Err(Verdict::TooExpensive);
    }
    let params: Params = params.parse().map_err(|_| Verdict::Malformed)?;
    if Params::new(Mode::Rw, params.n(), params.r(), 1) != Ok(params) {
        return Err(Verdict::TooExpensive);
    }
    // RFC 7914 section 2: N blocks of 128 r bytes.
    let memory_kib = u128::from(params.n()) * 128 * u128::from(params.r()) / 1024;
    u32::try_from(memory_kib).ok().filter(|kib| *kib <= MAX_MEMORY_KIB).ok_or(Verdict::TooExpensive)
}

fn digit(byte: u8) -> Option<u32> {
    DIGITS.iter().position(|digit| *digit == byte).and_then(|position| u32::try_from(position).ok())
}

/// Hashes a password with SHA-512 crypt and its default number of rounds, as slapd does with
/// `password-crypt-salt-format "$6$%.16s"`.
pub(super) fn hash_sha512(clear: &[u8], random: [u8; 16]) -> String {
    let salt: String = random.iter().map(|byte| char::from(DIGITS[usize::from(byte % 64)])).collect();
    pwhash::sha512_crypt::hash_with(format!("$6${salt}").as_str(), clear).expect("the salt is from crypt's alphabet")
}
