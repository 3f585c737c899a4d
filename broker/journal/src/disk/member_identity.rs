//! Stores on disk which member a data directory belongs to. This identity is written in two copies, so that it survives
//! a damaged disk block.
//!
//! Each copy also says whether records were lost that may have belonged to any group. A start that finds a segment
//! missing notes this here, because later starts cannot see it in the log.

use crate::disk::filesystem::FileSystem;
use crate::format::checkpoint::{read_file, replace_file};
use crate::format::checksum::crc_around;
use crate::format::integer_encoding::Cursor;
use crate::recovery::UnreadableFiles;
use crate::types::{Finding, JournalError};
use bytes::Bytes;

pub(crate) const COPIES: [&str; 2] = ["identity-1", "identity-2"];
const MAGIC: [u8; 8] = *b"HFIDENT2";
const HEADER_BYTES: usize = 21;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredIdentity {
    pub changes: u64,
    /// Records were lost that may have belonged to any group, and the caller has not written an identity since then.
    pub forgetful: bool,
    pub bytes: Bytes,
}

/// Writes both copies durably, one after the other.
pub(crate) fn store<F: FileSystem>(fs: &F, identity: &StoredIdentity) -> Result<(), JournalError> {
    let mut out = Vec::with_capacity(HEADER_BYTES + identity.bytes.len());
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&identity.changes.to_le_bytes());
    out.push(u8::from(identity.forgetful));
    out.extend_from_slice(&identity.bytes);
    let crc = crc_around(&out, 8);
    out[8..12].copy_from_slice(&crc.to_le_bytes());
    for copy in COPIES {
        replace_file(fs, copy, &[&out])?;
        fs.sync_dir().map_err(|error| JournalError::io("sync directory", copy, error))?;
    }
    Ok(())
}

/// Writes both copies again if one of them is damaged, missing or older. On a full disk, the next start tries again.
pub(crate) fn repair<F: FileSystem>(fs: &F, identity: &StoredIdentity) -> Result<(), JournalError> {
    if COPIES.iter().all(|copy| read_file(fs, copy).ok().and_then(decode).is_some_and(|found| found == *identity)) {
        return Ok(());
    }
    match store(fs, identity) {
        Err(JournalError::NoSpace { .. }) | Ok(()) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Reads the newer of the intact copies; `None` if there never was an identity. Notes unreadable copies in `unread`.
pub(crate) fn load<F: FileSystem>(
    fs: &F,
    names: &[String],
    findings: &mut Vec<Finding>,
    unread: &mut UnreadableFiles,
) -> Result<Option<StoredIdentity>, JournalError> {
    let mut newest: Option<StoredIdentity> = None;
    let mut why_none = None;
    for copy in COPIES.iter().filter(|copy| names.iter().any(|name| name == *copy)) {
        let read = read_file(fs, copy);
        if read.is_err() {
            unread.record(copy);
            // An unreadable copy may still be intact, so the identity is not treated as lost.
            why_none = Some(JournalError::Unreadable { file: (*copy).to_owned() });
        }
        match read.ok().and_then(decode) {
            Some(found) if newest.as_ref().is_none_or(|best| best.changes < found.changes) => newest = Some(found),
            Some(_) => {}
            None => {
                why_none.get_or_insert(JournalError::IdentityDamaged);
                findings
                    .push(Finding { file: (*copy).to_owned(), what: "this copy of the identity is damaged".into() });
            }
        }
    }
    match why_none {
        Some(error) if newest.is_none() => Err(error),
        _ => Ok(newest),
    }
}

/// Copies that should exist but do not. A crash during the first write of an identity may leave only one copy.
pub(crate) fn missing(names: &[String], identity: &StoredIdentity) -> impl Iterator<Item = &'static str> {
    let expected = if identity.changes <= 1 { &COPIES[..1] } else { &COPIES[..] };
    expected.iter().copied().filter(|copy| !names.iter().any(|name| name == copy))
}

fn decode(bytes: Bytes) -> Option<StoredIdentity> {
    let mut cursor = Cursor(&bytes);
    let magic = cursor.bytes(8)?;
    let crc = cursor.u32()?;
    let changes = cursor.u64()?;
    let forgetful = cursor.u8()? != 0;
    let intact = magic == MAGIC && crc_around(&bytes, 8) == crc;
    intact.then(|| StoredIdentity { changes, forgetful, bytes: bytes.slice(HEADER_BYTES..) })
}
