//! Verifies JWT signatures with the `ring` library.
//!
//! This is a crypto provider for the `jsonwebtoken` crate. It cannot sign tokens, and does not support HMAC.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(Ring { algorithm: *algorithm, key: key.clone() })),
    key_utils: KeyUtils::new_unimplemented(),
};

/// Can be called any number of times.
pub(crate) fn install() {
    let _ = PROVIDER.install_default();
}

struct Ring {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl JwtVerifier for Ring {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for Ring {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), Error> {
        let rsa = |parameters: &RsaParameters| {
            let DecodingKeyKind::RsaModulusExponent { n, e } = self.key.kind() else { return false };
            // Some Java libraries put a sign byte first.
            let [n, e] = [n, e].map(|number| number.strip_prefix(&[0]).unwrap_or(number));
            RsaPublicKeyComponents { n, e }.verify(parameters, message, signed).is_ok()
        };
        let curve = |algorithm: &'static dyn VerificationAlgorithm| {
            let point = self.key.try_get_as_bytes();
            point.is_ok_and(|point| UnparsedPublicKey::new(algorithm, point).verify(message, signed).is_ok())
        };
        let is_valid = match self.algorithm {
            Algorithm::RS256 => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&signature::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&signature::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => curve(&signature::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => curve(&signature::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => curve(&signature::ED25519),
            _ => false,
        };
        is_valid.then_some(()).ok_or_else(Error::new)
    }
}
