//! The crypt(3) methods `$1$`, `$5$` and `$6$`, for any salt.
//!
//! crypt(3) takes a salt as it is, and scripts make theirs with Base64 or leave them empty. The
//! libraries' own parsers refuse such hashes, which would lock their owners out.

use md5::{Digest, Md5};
use sha_crypt::{Params, sha256_crypt, sha512_crypt};

/// The base-64 alphabet of crypt(3), in order of value.
pub(super) const DIGITS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

const MD5_SALT_BYTES_MAX: usize = 8;
const SHA_SALT_BYTES_MAX: usize = 16;
const MD5_ROUNDS: usize = 1_000;

/// Returns the last field of a `$1$` hash.
pub(super) fn md5(clear: &[u8], salt: &[u8]) -> Vec<u8> {
    let salt = &salt[..salt.len().min(MD5_SALT_BYTES_MAX)];
    let digest = |parts: &[&[u8]]| parts.iter().fold(Md5::new(), Md5::chain_update).finalize();
    let filler: Vec<u8> = digest(&[clear, salt, clear]).into_iter().cycle().take(clear.len()).collect();
    let length_bits: Vec<u8> =
        (0..clear.len().bit_width()).map(|bit| if (clear.len() >> bit) % 2 == 1 { 0 } else { clear[0] }).collect();
    let mut hash = digest(&[clear, b"$1$", salt, &filler, &length_bits]);
    for round in 0..MD5_ROUNDS {
        let unless = |divisor, part| if round.is_multiple_of(divisor) { &[][..] } else { part };
        let (first, last) = if round % 2 == 1 { (clear, &hash[..]) } else { (&hash[..], clear) };
        hash = digest(&[first, unless(3, salt), unless(7, clear), last]);
    }
    encode(&[0, 6, 12, 1, 7, 13, 2, 8, 14, 3, 9, 15, 4, 10, 5, 11].map(|at| hash[at]))
}

/// Returns the last field of a `$5$` hash.
pub(super) fn sha256(clear: &[u8], salt: &[u8], params: Params) -> Vec<u8> {
    let hash = sha256_crypt(clear, &salt[..salt.len().min(SHA_SALT_BYTES_MAX)], params);
    let order = (0..10).flat_map(|group| [0, 1, 2].map(|place| group + (place + 2 * group) % 3 * 10));
    encode(&Vec::from_iter(order.chain([31, 30]).map(|at| hash[at])))
}

/// Returns the last field of a `$6$` hash.
pub(super) fn sha512(clear: &[u8], salt: &[u8], params: Params) -> Vec<u8> {
    let hash = sha512_crypt(clear, &salt[..salt.len().min(SHA_SALT_BYTES_MAX)], params);
    let order = (0..21).flat_map(|group| [0, 1, 2].map(|place| group + (place + group) % 3 * 21));
    encode(&Vec::from_iter(order.chain([63]).map(|at| hash[at])))
}

/// Reads each three bytes as a big-endian number, and writes its lowest digit first.
fn encode(bytes: &[u8]) -> Vec<u8> {
    let digits = |group: &[u8]| {
        let number = group.iter().fold(0, |number, byte| number << 8 | usize::from(*byte));
        (0..=group.len()).map(move |place| DIGITS[(number >> (6 * place)) % 64])
    };
    bytes.chunks(3).flat_map(digits).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(deprecated)]
    fn passwords_of_every_length_agree_with_another_implementation() {
        let (salt, params) = ("0123456789abcdefXYZ", Params::new(1_000).unwrap());
        for length in (0..70).chain([255, 256]) {
            let clear: Vec<u8> = (1..=255).cycle().skip(length).take(length).collect();
            let salt = &salt[..1 + length % salt.len()];
            for (own, other) in [
                (md5(&clear, salt.as_bytes()), pwhash::md5_crypt::hash_with(&*format!("$1${salt}$"), &clear)),
                (
                    sha256(&clear, salt.as_bytes(), params),
                    pwhash::sha256_crypt::hash_with(&*format!("$5$rounds=1000${salt}$"), &clear),
                ),
                (
                    sha512(&clear, salt.as_bytes(), params),
                    pwhash::sha512_crypt::hash_with(&*format!("$6$rounds=1000${salt}$"), &clear),
                ),
            ] {
                assert_eq!(str::from_utf8(&own).ok(), other.unwrap().rsplit('$').next(), "{length}");
            }
        }
    }
}
