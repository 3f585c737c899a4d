//! The stored SCRAM credential (verifier) against which a login is checked.
//!
//! It is written in the text format of RFC 5803.

use std::fmt;
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_machines::meta::{StoredPassword, UserInfo};

use super::Algorithm;

/// Kafka's default. A client does this work for each connection.
pub(super) const ITERATIONS: NonZero<u32> = NonZero::new(4096).unwrap();
pub(super) const SALT_BYTES: usize = 16;
/// What Kafka allows.
const IMPORTED_ITERATIONS: RangeInclusive<u32> = 4096..=16_384;
const IMPORTED_SALT_BYTES: RangeInclusive<usize> = 8..=64;
const SERVER_KEY: &str = "Server Key";

/// It has no `Debug`, so that its keys cannot get into a log.
pub struct Verifier {
    pub algorithm: Algorithm,
    pub iterations: u32,
    pub(super) salt: Vec<u8>,
    pub(super) stored_key: Vec<u8>,
    pub(super) server_key: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a verifier is SCRAM-SHA-256 or -512, then $ITERATIONS:SALT$STORED-KEY:SERVER-KEY, with 4096 to 16384 iterations"
)]
pub struct InvalidVerifier;

impl Verifier {
    /// `salt` must be random. Takes milliseconds.
    pub fn new(algorithm: Algorithm, password: &[u8], salt: [u8; SALT_BYTES]) -> Self {
        let mut salted = vec![0; algorithm.key_bytes()];
        ring::pbkdf2::derive(algorithm.pbkdf2(), ITERATIONS, &salt, password, &mut salted);
        Self::with_keys(algorithm, ITERATIONS.get(), &salt, &salted)
    }

    /// From what a Kafka client has derived itself. `None` if a value is out of range.
    pub fn of_salted(algorithm: Algorithm, iterations: i32, salt: &[u8], salted: &[u8]) -> Option<Self> {
        let iterations = iterations.try_into().ok().filter(|count| IMPORTED_ITERATIONS.contains(count))?;
        (IMPORTED_SALT_BYTES.contains(&salt.len()) && salted.len() == algorithm.key_bytes())
            .then(|| Self::with_keys(algorithm, iterations, salt, salted))
    }

    fn with_keys(algorithm: Algorithm, iterations: u32, salt: &[u8], salted: &[u8]) -> Self {
        Self {
            algorithm,
            iterations,
            salt: salt.into(),
            stored_key: algorithm.digest(&algorithm.sign(salted, "Client Key")),
            server_key: algorithm.sign(salted, SERVER_KEY),
        }
    }

    /// Whether it was made from this password. Takes milliseconds.
    pub fn matches(&self, password: &[u8]) -> bool {
        let Some(iterations) = NonZero::new(self.iterations) else { return false };
        let mut salted = vec![0; self.algorithm.key_bytes()];
        ring::pbkdf2::derive(self.algorithm.pbkdf2(), iterations, &self.salt, password, &mut salted);
        let key = ring::hmac::Key::new(self.algorithm.hmac(), &salted);
        ring::hmac::verify(&key, SERVER_KEY.as_bytes(), &self.server_key).is_ok()
    }

    pub fn of(user: &UserInfo, algorithm: Algorithm) -> Option<Self> {
        StoredPassword::parse(&user.hash).verifiers.iter().find(|it| it.starts_with(algorithm.name()))?.parse().ok()
    }

    fn read(text: &str) -> Option<Self> {
        let [name, iterations, salt, stored_key, server_key] = Vec::from_iter(text.split(['$', ':']))[..] else {
            return None;
        };
        let algorithm = Algorithm::ALL.into_iter().find(|it| it.name() == name)?;
        let key = |text| STANDARD.decode(text).ok().filter(|key| key.len() == algorithm.key_bytes());
        Some(Self {
            algorithm,
            iterations: iterations.parse().ok().filter(|count| IMPORTED_ITERATIONS.contains(count))?,
            salt: STANDARD.decode(salt).ok().filter(|salt| IMPORTED_SALT_BYTES.contains(&salt.len()))?,
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }
}

impl FromStr for Verifier {
    type Err = InvalidVerifier;

    fn from_str(text: &str) -> Result<Self, InvalidVerifier> {
        Self::read(text).ok_or(InvalidVerifier)
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [salt, stored, server] = [&self.salt, &self.stored_key, &self.server_key].map(|it| STANDARD.encode(it));
        write!(out, "{}${}:{salt}${stored}:{server}", self.algorithm.name(), self.iterations)
    }
}
