//! Verifies passwords against hashes made by the Mosquitto MQTT broker's `mosquitto_passwd`.
//!
//! The formats are `$6$SALT$HASH` with SHA-512, and `$7$ITERATIONS$SALT$HASH` with PBKDF2.

use std::num::NonZero;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::pbkdf2;
use sha2::{Digest, Sha512};

/// Enough for what OWASP recommends. Anybody who knows a user's name can make a member compute them.
pub(super) const MAX_ITERATIONS: u32 = 250_000;
/// These take less than a millisecond.
const QUICK_ITERATIONS: u32 = 1000;
const MAX_SALT_BYTES: usize = 64;

pub(super) struct MosquittoHash {
    /// `None` for SHA-512.
    iterations: Option<NonZero<u32>>,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

impl MosquittoHash {
    pub fn parse(text: &str) -> Option<Self> {
        let (iterations, salt, hash) = match Vec::from_iter(text.split('$'))[..] {
            ["", "6", salt, hash] => (None, salt, hash),
            ["", "7", count, salt, hash] => {
                (Some(NonZero::new(count.parse().ok().filter(|count| *count <= MAX_ITERATIONS)?)?), salt, hash)
            }
            _ => return None,
        };
        Some(Self {
            iterations,
            salt: STANDARD.decode(salt).ok().filter(|salt| salt.len() <= MAX_SALT_BYTES)?,
            hash: STANDARD.decode(hash).ok().filter(|hash| hash.len() == Sha512::output_size())?,
        })
    }

    pub fn is_quick(&self) -> bool {
        self.iterations.is_none_or(|count| count.get() <= QUICK_ITERATIONS)
    }

    pub fn matches(&self, password: &[u8]) -> bool {
        match self.iterations {
            Some(count) => pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA512, count, &self.salt, password, &self.hash).is_ok(),
            // Digests are compared, so that the time tells nothing about the hash.
            None => Sha512::digest(Sha512::digest([password, &self.salt].concat())) == Sha512::digest(&self.hash),
        }
    }
}
