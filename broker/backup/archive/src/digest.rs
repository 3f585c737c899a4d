//! The type for SHA-256 digests in the backup archive.

use std::fmt;

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use ring::digest::{Context, SHA256};

/// A SHA-256 hash. It is shown in hex.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(pub [u8; 32]);

impl Digest {
    /// The hash of the concatenation of `pieces`.
    pub fn of(pieces: &[&[u8]]) -> Digest {
        let mut context = Context::new(&SHA256);
        pieces.iter().for_each(|piece| context.update(piece));
        let mut digest = Digest::default();
        digest.0.copy_from_slice(context.finish().as_ref());
        digest
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Codec for Digest {
    fn encode(&self, out: &mut Writer) {
        out.raw(&self.0);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut digest = Digest::default();
        for byte in &mut digest.0 {
            *byte = input.u8()?;
        }
        Ok(digest)
    }
}
