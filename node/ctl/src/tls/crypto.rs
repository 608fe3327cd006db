//! Selects the cryptography: ring, and RustCrypto's curves for the common cases that ring lacks.
//! Those are P-521, SHA-512 with a smaller curve, and private keys without their public point.

use std::sync::{Arc, LazyLock};

use p256::pkcs8::EncodePrivateKey;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::ecdsa::{self, Signature, VerifyingKey};
use sha2::{Digest, Sha256, Sha384, Sha512};
use tokio_rustls::rustls::crypto::{CryptoProvider, KeyProvider, ring};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    alg_id,
};
use tokio_rustls::rustls::sign::{Signer, SigningKey, public_key_to_spki};
use tokio_rustls::rustls::{Error, SignatureAlgorithm, SignatureScheme};

type Verifiers = &'static [&'static dyn SignatureVerificationAlgorithm];

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; docs/security.md says so")]
    let mut provider = CryptoProvider { key_provider: &Keys, ..ring::default_provider() };
    let algorithms = &mut provider.signature_verification_algorithms;
    let added: [(SignatureScheme, Verifiers); 3] = [
        (SignatureScheme::ECDSA_NISTP256_SHA256, &[&P521Verifier::Sha256]),
        (SignatureScheme::ECDSA_NISTP384_SHA384, &[&P521Verifier::Sha384]),
        (
            SignatureScheme::ECDSA_NISTP521_SHA512,
            &[&P521Verifier::Sha512, &Sha512Verifier::P384, &Sha512Verifier::P256],
        ),
    ];
    let (mut all, mut mapping) = (algorithms.all.to_vec(), algorithms.mapping.to_vec());
    for (scheme, verifiers) in added {
        all.extend_from_slice(verifiers);
        // In TLS 1.2, a scheme fixes only the hash. TLS 1.3 uses just the first verifier.
        match mapping.iter_mut().find(|known| known.0 == scheme) {
            Some(known) => known.1 = [known.1, verifiers].concat().leak(),
            None => mapping.push((scheme, verifiers)),
        }
    }
    algorithms.all = all.leak();
    algorithms.mapping = mapping.leak();
    Arc::new(provider)
});

/// Returns the cryptography provider for all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    PROVIDER.clone()
}

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        ring::sign::any_supported_type(&der).or_else(|refusal| {
            if let Some(whole) = with_public_point(der.secret_der()) {
                return ring::sign::any_supported_type(&whole);
            }
            let key = p521::SecretKey::from_der(der.secret_der()).map_err(|_| refusal)?;
            Ok(Arc::new(P521Key(key.into())) as Arc<dyn SigningKey>)
        })
    }
}

/// Encodes a P-256 or P-384 key again. Java omits the optional public point, which ring requires.
fn with_public_point(der: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let whole = match p256::SecretKey::from_der(der) {
        Ok(key) => key.to_pkcs8_der(),
        Err(_) => p384::SecretKey::from_der(der).ok()?.to_pkcs8_der(),
    };
    Some(PrivateKeyDer::Pkcs8(whole.ok()?.as_bytes().to_vec().into()))
}

#[derive(Debug, Clone)]
struct P521Key(ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed: Result<Signature, _> = ecdsa::signature::Signer::try_sign(&self.0, message);
        Ok(signed.map_err(|error| Error::General(error.to_string()))?.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

/// OpenSSL signs certificates with SHA-256 by default, whatever the curve.
#[derive(Debug)]
enum P521Verifier {
    Sha256,
    Sha384,
    Sha512,
}

impl SignatureVerificationAlgorithm for P521Verifier {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        // ECDSA reads the hash as a number, so leading zeros do not change it.
        let mut hash = [0_u8; 64];
        match self {
            Self::Sha256 => hash[32..].copy_from_slice(&Sha256::digest(message)),
            Self::Sha384 => hash[16..].copy_from_slice(&Sha384::digest(message)),
            Self::Sha512 => hash.copy_from_slice(&Sha512::digest(message)),
        }
        let key = VerifyingKey::from_sec1_bytes(key).map_err(|_| InvalidSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| InvalidSignature)?;
        key.verify_prehash(&hash, &signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            Self::Sha256 => alg_id::ECDSA_SHA256,
            Self::Sha384 => alg_id::ECDSA_SHA384,
            Self::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// A CA signs with the digest of its configuration, whatever its curve.
#[derive(Debug)]
enum Sha512Verifier {
    P256,
    P384,
}

impl SignatureVerificationAlgorithm for Sha512Verifier {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let hash = Sha512::digest(message);
        let verified = match self {
            Self::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)
                .and_then(|key| key.verify_prehash(&hash, &p256::ecdsa::Signature::from_der(signature)?)),
            Self::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)
                .and_then(|key| key.verify_prehash(&hash, &p384::ecdsa::Signature::from_der(signature)?)),
        };
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            Self::P256 => alg_id::ECDSA_P256,
            Self::P384 => alg_id::ECDSA_P384,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA512
    }
}
