//! Computes short hashes, which the operator uses in object names and to detect changes.

use sha2::{Digest, Sha256};

/// The first 8 bytes of the SHA-256, in hexadecimal.
pub fn hex_digest(text: &str) -> String {
    Sha256::digest(text.as_bytes()).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}
