//! SCRAM-SHA-256 (RFC 5802, RFC 7677): the stored secret, and the arithmetic of a login.
//!
//! The stored form is `{SCRAM-SHA-256}iterations:salt$StoredKey:ServerKey` (RFC 5803). It verifies
//! simple binds too. A `{PBKDF2-SHA256}` hash could serve SCRAM as well, but whoever stole one
//! could then log in without cracking it.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use super::{Verdict, base64_lenient, compare};

pub(super) const NAME: &str = "{SCRAM-SHA-256}";
/// The most that Cyrus SASL, and so every client of libldap, agrees to compute.
pub const SCRAM_ITERATIONS: u32 = 65_536;
/// About five seconds of CPU time.
const MAX_ITERATIONS: u32 = 10_000_000;
/// More than twice what OWASP recommends.
const COSTLY_ITERATIONS: u32 = 1_500_000;

type Key = [u8; 32];

/// What a server must know to verify a SCRAM login.
#[derive(Clone)]
pub struct ScramSecret {
    pub iterations: u32,
    pub salt: Vec<u8>,
    stored_key: Key,
    server_key: Key,
}

/// Computes HMAC-SHA-256.
pub fn hmac_sha256(key: &[u8], message: &[u8]) -> Key {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(message).finalize().into_bytes().into()
}

/// Returns ClientKey and ServerKey.
fn keys(clear: &[u8], salt: &[u8], iterations: u32) -> (Key, Key) {
    // Clients use the bytes as they are where SASLprep (RFC 4013) rejects them.
    let prepared = std::str::from_utf8(clear).ok().and_then(|text| stringprep::saslprep(text).ok());
    let prepared = prepared.map_or(Cow::Borrowed(clear), |text| Cow::Owned(text.as_bytes().to_vec()));
    let mut salted = Key::default();
    pbkdf2::pbkdf2_hmac::<Sha256>(&prepared, salt, iterations, &mut salted);
    (hmac_sha256(&salted, b"Client Key"), hmac_sha256(&salted, b"Server Key"))
}

fn xor(a: Key, b: Key) -> Key {
    std::array::from_fn(|at| a[at] ^ b[at])
}

impl ScramSecret {
    /// Derives the secret of a password. This takes tens of milliseconds.
    pub fn derive(clear: &[u8], salt: &[u8], iterations: u32) -> ScramSecret {
        let (client_key, server_key) = keys(clear, salt, iterations);
        ScramSecret { iterations, salt: salt.to_vec(), stored_key: Sha256::digest(client_key).into(), server_key }
    }

    /// Returns the ClientProof that a client with this password sends.
    pub fn client_proof(clear: &[u8], salt: &[u8], iterations: u32, auth_message: &[u8]) -> [u8; 32] {
        let (client_key, _) = keys(clear, salt, iterations);
        xor(client_key, hmac_sha256(&Sha256::digest(client_key), auth_message))
    }

    /// Checks a ClientProof. Returns the ServerSignature if it is right.
    pub fn verify_proof(&self, auth_message: &[u8], proof: [u8; 32]) -> Option<[u8; 32]> {
        let client_key = xor(proof, hmac_sha256(&self.stored_key, auth_message));
        let signature = hmac_sha256(&self.server_key, auth_message);
        (compare(&self.stored_key, &Sha256::digest(client_key)) == Verdict::Match).then_some(signature)
    }

    pub(super) fn parse(data: &[u8]) -> Result<ScramSecret, Verdict> {
        let text = std::str::from_utf8(data).map_err(|_| Verdict::Malformed)?;
        let (parameters, keys) = text.split_once('$').ok_or(Verdict::Malformed)?;
        let ((iterations, salt), (stored_key, server_key)) =
            parameters.split_once(':').zip(keys.split_once(':')).ok_or(Verdict::Malformed)?;
        let iterations = iterations.parse().ok().filter(|count| *count > 0).ok_or(Verdict::Malformed)?;
        if iterations > MAX_ITERATIONS {
            return Err(Verdict::TooExpensive);
        }
        let key = |text: &str| Key::try_from(base64_lenient::decode(text.as_bytes())?).map_err(|_| Verdict::Malformed);
        let salt = base64_lenient::decode(salt.as_bytes())?;
        Ok(ScramSecret { iterations, salt, stored_key: key(stored_key)?, server_key: key(server_key)? })
    }

    pub(super) fn to_value(&self) -> Vec<u8> {
        let [salt, stored_key, server_key] =
            [&self.salt[..], &self.stored_key, &self.server_key].map(|bytes| STANDARD.encode(bytes));
        format!("{NAME}{}:{salt}${stored_key}:{server_key}", self.iterations).into_bytes()
    }

    pub(super) fn verify(&self, clear: &[u8]) -> Verdict {
        compare(&self.stored_key, &ScramSecret::derive(clear, &self.salt, self.iterations).stored_key)
    }

    pub(super) fn is_costly(&self) -> bool {
        self.iterations > COSTLY_ITERATIONS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_holds_after_storing_the_secret() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let message =
            format!("n=user,r=rOprNGfwEbeRWgbNEkqO,r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r={nonce}");
        let mut proof = ScramSecret::client_proof(b"pencil", &salt, 4096, message.as_bytes());
        assert_eq!(STANDARD.encode(proof), "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");

        let value = ScramSecret::derive(b"pencil", &salt, 4096).to_value();
        let secret = super::super::scram_secret(&value).unwrap();
        let signature = secret.verify_proof(message.as_bytes(), proof).unwrap();
        assert_eq!(STANDARD.encode(signature), "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        proof[0] ^= 1;
        assert_eq!(secret.verify_proof(message.as_bytes(), proof), None);
        assert_eq!([b"pencil", b"Pencil"].map(|clear| secret.verify(clear)), [Verdict::Match, Verdict::Mismatch]);
    }

    #[test]
    fn spellings_that_saslprep_unifies_share_a_secret() {
        assert_eq!(
            ScramSecret::derive("I\u{ad}X".as_bytes(), b"salt", 1).verify("\u{2168}".as_bytes()),
            Verdict::Match
        );
    }
}
