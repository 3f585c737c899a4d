//! Parses a token issuer's public keys from a JSON Web Key Set (RFC 7517).

use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value;

/// A modulus of 2,048 bits, in base64.
const MIN_MODULUS_LENGTH: usize = 342;

#[derive(Debug, Default)]
pub struct KeySet {
    /// The operator adds this field to the API server's keys.
    pub issuer: Option<String>,
    pub(crate) keys: Vec<Key>,
}

#[derive(Debug)]
pub(crate) struct Key {
    pub id: Option<String>,
    /// The key decides the algorithm, never the token.
    pub algorithm: Algorithm,
    pub public: DecodingKey,
}

/// The texts follow the name of the document.
#[derive(Debug, thiserror::Error)]
pub enum KeySetError {
    #[error("is not a JSON Web Key Set: {0}")]
    NotJson(serde_json::Error),
    #[error("is not a JSON Web Key Set: it has no list of `keys`")]
    NoKeys,
}

impl KeySet {
    pub const SUPPORTED: &str = "RSA of 2048 bits or more, P-256, P-384 or Ed25519";

    /// Skips keys for encryption, shared secrets, and unsupported or incomplete ones (RFC 7517, section 5).
    pub fn parse(text: &str) -> Result<Self, KeySetError> {
        let set: Value = serde_json::from_str(text).map_err(KeySetError::NotJson)?;
        // A list without a single key is some other document, and must not replace the keys that work.
        let keys =
            set["keys"].as_array().filter(|keys| keys.is_empty() || keys.iter().any(|key| key["kty"].is_string()));
        let keys = keys.ok_or(KeySetError::NoKeys)?.iter().filter_map(Key::parse).collect();
        Ok(Self { issuer: set["issuer"].as_str().map(str::to_owned), keys })
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Self> {
        let text = |field: &str| key[field].as_str();
        // Some issuers pad their numbers, or use the standard alphabet.
        let number = |field: &str| Some(text(field)?.trim_end_matches('=').replace('+', "-").replace('/', "_"));
        let (usual, public) = match (text("kty")?, text("crv")) {
            ("RSA", _) => {
                let modulus = number("n").filter(|it| it.len() >= MIN_MODULUS_LENGTH)?;
                (Algorithm::RS256, DecodingKey::from_rsa_components(&modulus, &number("e")?))
            }
            ("EC", Some("P-256")) => (Algorithm::ES256, DecodingKey::from_ec_components(&number("x")?, &number("y")?)),
            ("EC", Some("P-384")) => (Algorithm::ES384, DecodingKey::from_ec_components(&number("x")?, &number("y")?)),
            ("OKP", Some("Ed25519")) => (Algorithm::EdDSA, DecodingKey::from_ed_components(&number("x")?)),
            _ => return None,
        };
        let algorithm: Algorithm = text("alg").map_or(Ok(usual), str::parse).ok()?;
        let verifies = key["key_ops"].is_null()
            || key["key_ops"].as_array().is_some_and(|all| all.iter().any(|it| it == "verify"));
        let signs = verifies && algorithm.family() == usual.family() && text("use").is_none_or(|it| it == "sig");
        signs.then_some(Self { id: text("kid").map(str::to_owned), algorithm, public: public.ok()? })
    }
}
