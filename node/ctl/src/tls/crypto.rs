//! Selects the cryptography: ring, and the `p521` crate for the one common curve that ring lacks.

use std::sync::{Arc, LazyLock};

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
        (SignatureScheme::ECDSA_NISTP521_SHA512, &[&P521Verifier::Sha512]),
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
            let key = p521::SecretKey::from_der(der.secret_der()).map_err(|_| refusal)?;
            Ok(Arc::new(P521Key(key.into())) as Arc<dyn SigningKey>)
        })
    }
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
