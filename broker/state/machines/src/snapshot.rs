//! The binary format of state machine snapshots: a version, the content and a checksum.

use crate::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::ops::RangeInclusive;

const TRAILER: usize = 8;

/// The FNV-1a hash: simple, and the same on every machine. It does not protect against deliberate changes. The journal
/// has its own checksums.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

/// Creates a snapshot with the content that `content` writes.
pub(crate) fn seal(version: u8, content: impl FnOnce(&mut Writer)) -> Bytes {
    let mut out = Writer::default();
    out.u8(version);
    content(&mut out);
    let sum = digest(out.as_slice());
    out.fixed64(sum);
    out.into_bytes()
}

/// Checks a snapshot and reads its content, which depends on its version.
///
/// # Errors
/// The snapshot has an unknown version or a wrong checksum, or `read` fails or leaves bytes unread.
pub(crate) fn open<T>(
    what: &'static str,
    known_versions: RangeInclusive<u8>,
    bytes: &Bytes,
    read: impl FnOnce(u8, &mut Reader) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let Some(end) = bytes.len().checked_sub(TRAILER).filter(|end| *end > 0) else {
        return Err(DecodeError::Truncated);
    };
    let version = bytes[0];
    if !known_versions.contains(&version) {
        return Err(DecodeError::UnknownVersion { what, version });
    }
    let expected = Reader::at(bytes.clone(), end).fixed64()?;
    let found = digest(&bytes[..end]);
    if found != expected {
        return Err(DecodeError::Checksum { found, expected });
    }
    let mut input = Reader::at(bytes.slice(..end), 1);
    let value = read(version, &mut input)?;
    input.finish()?;
    Ok(value)
}
