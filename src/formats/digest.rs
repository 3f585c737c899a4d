//! Computes hashes: short ones for object names and to detect changes, and whole ones of tokens.

use sha2::{Digest, Sha256};

/// The first 8 bytes of the SHA-256, in hexadecimal.
pub fn hex_digest(text: &str) -> String {
    sha256_hex(text)[..16].to_owned()
}

/// The SHA-256, in lower-case hexadecimal.
pub fn sha256_hex(text: &str) -> String {
    format!("{:x}", Sha256::digest(text.as_bytes()))
}
