//! Reads a user's name and password from a Secret, and compares the password with its hash in the cluster.
//!
//! The cluster gets RabbitMQ's salted SHA-512 instead of the password. That can be checked against a listing with
//! nothing remembered, and costs the cluster no argon2 hash for each user and pass.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use serde_json::{Value, json};
use sha2::{Digest, Sha256, Sha512};

use crate::secrets::read_trimmed_values::{LONGEST_NAME, LONGEST_PASSWORD, NotOneLine, one_line, text};

const SALT_BYTES: usize = 4;

#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    Plain(String),
    /// Salted SHA-512 or SHA-256 in base64, or argon2id. An empty one allows no login with a password.
    Hash(String),
}

/// What the Secret of `importCredentialsSecret` has.
#[derive(Clone, PartialEq, Eq)]
pub struct Imported {
    pub username: String,
    pub password: Option<Password>,
}

/// Why a Secret gives no credentials to import.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the key {key} of Secret {secret} (importCredentialsSecret) {problem}")]
pub struct UnusableImport {
    secret: String,
    key: &'static str,
    problem: KeyProblem,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum KeyProblem {
    #[error("is missing: add it")]
    Missing,
    #[error(transparent)]
    NotOneLine(#[from] NotOneLine),
    #[error("is neither RabbitMQ's salted SHA-512 or SHA-256 in base64, nor an argon2id hash")]
    UnknownHash,
}

impl Imported {
    /// As in RabbitMQ's operator, `passwordHash` counts before `password`, and an empty `password` is none.
    ///
    /// # Errors
    /// Names the key that cannot be used, and not its value.
    pub fn from_secret(secret: &Secret) -> Result<Self, UnusableImport> {
        let value = |key: &str| secret.data.as_ref()?.get(key).map(|bytes| bytes.0.as_slice());
        let wrong = |key, problem| UnusableImport { secret: secret.name_any(), key, problem };
        let username = value("username").ok_or_else(|| wrong("username", KeyProblem::Missing))?;
        let username = one_line(username, LONGEST_NAME).map_err(|why| wrong("username", why.into()))?;
        let password = match (value("passwordHash"), value("password").filter(|bytes| text(bytes) != Some(""))) {
            (Some(bytes), _) => {
                // Programs that print base64 wrap long lines.
                let hash = text(bytes).map(|hash| hash.split_ascii_whitespace().collect::<String>());
                let hash = hash.filter(|hash| hash.is_empty() || algorithm_of(hash).is_some());
                Some(Password::Hash(hash.ok_or_else(|| wrong("passwordHash", KeyProblem::UnknownHash))?))
            }
            (None, Some(bytes)) => {
                Some(Password::Plain(one_line(bytes, LONGEST_PASSWORD).map_err(|why| wrong("password", why.into()))?))
            }
            (None, None) => None,
        };
        Ok(Self { username, password })
    }
}

impl Password {
    /// Whether a user with this listed hash has the password.
    pub(super) fn has_hash(&self, listed: &str) -> bool {
        match self {
            Self::Hash(hash) => hash == listed,
            Self::Plain(password) => STANDARD.decode(listed).is_ok_and(|bytes| {
                let salt = bytes.get(..SALT_BYTES).unwrap_or_default();
                [salted::<Sha512>(salt, password), salted::<Sha256>(salt, password)].contains(&bytes)
            }),
        }
    }

    /// The fields of a request that set it. A `listed` hash that is right stays.
    pub(super) fn fields(&self, listed: &str) -> Value {
        let hash = match self {
            _ if self.has_hash(listed) => listed.to_owned(),
            Self::Hash(hash) => hash.clone(),
            Self::Plain(password) => STANDARD.encode(salted::<Sha512>(&rand::random::<[u8; SALT_BYTES]>(), password)),
        };
        json!({ "password_hash": hash, "hashing_algorithm": algorithm_of(&hash) })
    }
}

fn salted<Hash: Digest>(salt: &[u8], password: &str) -> Vec<u8> {
    [salt, &Hash::new().chain_update(salt).chain_update(password).finalize()].concat()
}

fn algorithm_of(hash: &str) -> Option<&'static str> {
    match STANDARD.decode(hash).map(|bytes| bytes.len().saturating_sub(SALT_BYTES)) {
        Ok(64) => Some("rabbit_password_hashing_sha512"),
        Ok(32) => Some("rabbit_password_hashing_sha256"),
        _ => hash.starts_with("$argon2id$").then_some("argon2id"),
    }
}
