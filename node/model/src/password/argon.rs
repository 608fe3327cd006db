//! `{ARGON2}` followed by a PHC string (RFC 9106), the format of OpenLDAP's pw-argon2.

use argon2_rust::params::{Memory, TagLen};
use argon2_rust::{Algorithm, Argon2, Error, Hasher, Params, Version};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::{MAX_MEMORY_KIB, Verdict, base64_lenient, compare};

/// New hashes use the parameters that OWASP recommends for Argon2id.
const MEMORY_KIB: u32 = 19 << 10;
const PASSES: u32 = 2;
const LANES: u32 = 1;
const OUTPUT_BYTES: usize = 32;

/// Limit on memory times passes: about four seconds of CPU time.
const MAX_WORK_KIB: u64 = 4 << 20;
const MAX_LANES: u32 = 64;
const MAX_OUTPUT_BYTES: usize = 512;
/// RFC 9106 3.1 allows 4 bytes, but a wrong password could match so short a hash by chance.
const MIN_OUTPUT_BYTES: usize = 16;

/// Keeps the memory of one Argon2 hash for the next, since mapping it takes a fifth of the time,
/// and sometimes much more. It keeps at most as much as a new hash needs.
#[derive(Default)]
pub struct Workspace(Option<Hasher>);

impl Workspace {
    /// Returns whether the workspace holds no memory.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn release(&mut self) {
        self.0 = None;
    }
}

pub(super) struct ArgonHash {
    context: Argon2,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl ArgonHash {
    /// Parses `$argon2id$v=19$m=19456,t=2,p=1$salt$hash`. The version defaults to 16.
    pub fn parse(data: &[u8]) -> Result<Self, Verdict> {
        let text = std::str::from_utf8(data).map_err(|_| Verdict::Malformed)?;
        // A slapd that is built with libargon2 stores the NUL at the end of its C string.
        let text = text.trim_end_matches('\0');
        let mut fields = text.strip_prefix('$').ok_or(Verdict::Malformed)?.split('$').peekable();
        let algorithm = match fields.next() {
            Some("argon2id") => Algorithm::Argon2id,
            Some("argon2i") => Algorithm::Argon2i,
            Some("argon2d") => Algorithm::Argon2d,
            _ => return Err(Verdict::UnknownScheme),
        };
        let version = match fields.next_if(|field| field.starts_with("v=")) {
            None | Some("v=16") => Version::V0x10,
            Some("v=19") => Version::V0x13,
            Some(_) => return Err(Verdict::UnknownScheme),
        };
        let (Some(params), Some(salt), Some(hash), None) = (fields.next(), fields.next(), fields.next(), fields.next())
        else {
            return Err(Verdict::Malformed);
        };
        let salt = base64_lenient::decode(salt.as_bytes())?;
        let hash = base64_lenient::decode(hash.as_bytes())?;
        let (memory_kib, passes, lanes) = parse_params(params)?;
        let work_kib = u64::from(memory_kib) * u64::from(passes);
        if memory_kib > MAX_MEMORY_KIB || work_kib > MAX_WORK_KIB || lanes > MAX_LANES || hash.len() > MAX_OUTPUT_BYTES
        {
            return Err(Verdict::TooExpensive);
        }
        if hash.len() < MIN_OUTPUT_BYTES {
            return Err(Verdict::Malformed);
        }
        let params = params_of(memory_kib, passes, lanes, hash.len()).map_err(|_| Verdict::Malformed)?;
        Ok(Self { context: Argon2::new(algorithm, version, params), salt, hash })
    }

    /// Returns whether verifying costs several times as much as [`hash_argon2id`].
    pub fn is_costly(&self) -> bool {
        let params = self.context.params();
        params.memory_kib() > 2 * MEMORY_KIB || params.memory_kib() * params.passes() > 4 * MEMORY_KIB * PASSES
    }

    pub fn memory_kib(&self) -> u32 {
        self.context.params().memory_kib()
    }

    pub fn verify(&self, clear: &[u8], workspace: &mut Workspace) -> Verdict {
        let mut derived = vec![0; self.hash.len()];
        // A hasher frees memory that is too small before it allocates more.
        let mut hasher = workspace.0.take().unwrap_or_else(|| self.context.hasher());
        hasher.set_argon2(self.context);
        let hashed = hasher.hash_into(clear, &self.salt, &mut derived);
        workspace.0 = (self.memory_kib() <= MEMORY_KIB).then_some(hasher);
        match hashed {
            Ok(()) => compare(&self.hash, &derived),
            // Like every failed allocation, this ends the node. It is not a wrong password.
            Err(Error::MemoryAllocationError) => panic!("cannot allocate {} KiB for a hash", self.memory_kib()),
            // The salt is shorter than the algorithm allows.
            Err(_) => Verdict::Malformed,
        }
    }
}

fn params_of(memory_kib: u32, passes: u32, lanes: u32, output_bytes: usize) -> Result<Params, Error> {
    let (memory, output) = (Memory::kib(memory_kib.into()), TagLen::bytes(output_bytes as u64));
    Params::builder().memory(memory).passes(passes).lanes(lanes).tag_len(output).build()
}

/// Parses `m=…,t=…,p=…`. All known implementations use this order, but any order is accepted.
fn parse_params(text: &str) -> Result<(u32, u32, u32), Verdict> {
    let (mut memory_kib, mut passes, mut lanes) = (None, None, None);
    for param in text.split(',') {
        let (name, value) = param.split_once('=').ok_or(Verdict::Malformed)?;
        let value: u32 = value.parse().map_err(|_| Verdict::Malformed)?;
        let slot = match name {
            "m" => &mut memory_kib,
            "t" => &mut passes,
            "p" => &mut lanes,
            // A key ID or associated data. The server does not have the secret key.
            _ => return Err(Verdict::UnknownScheme),
        };
        *slot = Some(value);
    }
    match (memory_kib, passes, lanes) {
        (Some(memory_kib), Some(passes), Some(lanes)) => Ok((memory_kib, passes, lanes)),
        _ => Err(Verdict::Malformed),
    }
}

/// Hashes a password with Argon2id (m = 19 MiB, t = 2, p = 1), which takes about 20 ms.
pub fn hash_argon2id(clear: &[u8], salt: [u8; 16]) -> Vec<u8> {
    let params = params_of(MEMORY_KIB, PASSES, LANES, OUTPUT_BYTES).expect("constant parameters within RFC 9106 3.1");
    let mut hash = [0u8; OUTPUT_BYTES];
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_into(clear, &salt, &mut hash)
        .expect("the salt and the password are within RFC 9106 3.1, and memory is available");
    let (salt, hash) = (STANDARD_NO_PAD.encode(salt), STANDARD_NO_PAD.encode(hash));
    format!("{{ARGON2}}$argon2id$v=19$m={MEMORY_KIB},t={PASSES},p={LANES}${salt}${hash}").into_bytes()
}

/// Memory used by [`hash_argon2id`].
pub(super) const HASH_MEMORY_KIB: u32 = MEMORY_KIB;

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn hashes_of_an_independent_implementation_match_only_their_password(
            (name, version) in (select(&["argon2id", "argon2i", "argon2d"][..]), select(&[16u32, 19][..])),
            (lanes, spare_kib, passes) in (1..=MAX_LANES, 0..300u32, 1..4u32),
            (clear, salt) in (vec(any::<u8>(), 0..300), vec(any::<u8>(), 8..70)),
            output_bytes in MIN_OUTPUT_BYTES..=MAX_OUTPUT_BYTES,
        ) {
            let (memory_kib, mut hash) = (8 * lanes + spare_kib, vec![0; output_bytes]);
            let params = argon2::Params::new(memory_kib, passes, lanes, Some(output_bytes)).unwrap();
            let other = argon2::Argon2::new(name.parse().unwrap(), version.try_into().unwrap(), params);
            other.hash_password_into(&clear, &salt, &mut hash).unwrap();
            let (salt, hash) = (STANDARD_NO_PAD.encode(salt), STANDARD_NO_PAD.encode(hash));
            let text = format!("${name}$v={version}$m={memory_kib},t={passes},p={lanes}${salt}${hash}");
            let stored = ArgonHash::parse(text.as_bytes()).unwrap();
            // The memory of a hash with other parameters must leave no trace.
            let mut workspace = Workspace::default();
            let earlier = ArgonHash::parse(format!("$argon2d$m=512,t=1,p=1${salt}${hash}").as_bytes()).unwrap();
            earlier.verify(b"earlier", &mut workspace);
            prop_assert_eq!(stored.verify(&clear, &mut workspace), Verdict::Match);
            prop_assert_eq!(stored.verify(&[&clear[..], &[0]].concat(), &mut workspace), Verdict::Mismatch);
        }
    }
}
