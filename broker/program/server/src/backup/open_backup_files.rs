//! Opens the backup files that were copied from the members' disks, and reads the manifest that they must match.

use std::io;
use std::path::Path;

use holdfast_engine::backup::{Manifest, MemberEntry};
use holdfast_journal::{HoldingFileSystem, RealFileSystem};
use holdfast_recovery::journal_file_holds::{HOLD, MANIFEST, read_record};
use sha2::{Digest, Sha256};

use crate::config::utf8_utf16_decoding;
use crate::fatal_error::{ExitKind, Failure};
use crate::storage::data_dir::JOURNAL;

/// SHA-256 in lower-case hexadecimal.
#[must_use]
pub fn sha256_hex(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Reads a manifest, whose text must have the given checksum. Returns the manifest, and its text as UTF-8.
///
/// # Errors
/// It cannot be read, or is invalid. A missing manifest counts as damage, and not as something to wait for: a backup
/// writes its manifest before it copies anything.
pub fn read_manifest(path: &Path, sha256: Option<&str>) -> Result<(Manifest, Vec<u8>), Failure> {
    let bytes = std::fs::read(path).map_err(|error| {
        let problem = format!("the manifest {} cannot be read: {error}", path.display());
        let kind = if error.kind() == io::ErrorKind::NotFound { ExitKind::Data } else { ExitKind::Io };
        Failure::new(kind, problem, "give the manifest.json of the backup")
    })?;
    let damaged = |why: String| {
        Failure::new(ExitKind::Data, format!("the manifest {}: {why}", path.display()), "use another copy of it")
    };
    // Backups write UTF-8. If the file was saved in another encoding, it is converted, and has the same checksum again.
    let bytes = utf8_utf16_decoding::decode(&bytes).map_err(|why| damaged(why.to_string()))?.into_bytes();
    let found = sha256_hex(&bytes);
    if let Some(expected) = sha256.filter(|expected| !expected.eq_ignore_ascii_case(&found)) {
        return Err(damaged(format!("its SHA-256 is {found}, and should be {expected}")));
    }
    let manifest = Manifest::from_file(&bytes).map_err(|why| damaged(why.to_string()))?;
    Ok((manifest, bytes))
}

/// Opens the hold of a backup in `dir`, which is a copy of a data directory, of its journal, or of the hold itself.
///
/// # Errors
/// There is none, or it cannot be opened.
pub fn hold_in(dir: &Path, manifest: &Manifest) -> Result<RealFileSystem, Failure> {
    let journal = dir.join(JOURNAL);
    let open = || match () {
        () if journal.is_dir() => RealFileSystem::new(&journal)?.open_hold(&manifest.id),
        () if dir.join("holds").is_dir() => RealFileSystem::new(dir)?.open_hold(&manifest.id),
        () if dir.join(HOLD).is_file() || dir.join(MANIFEST).is_file() => RealFileSystem::new(dir),
        () => Err(io::ErrorKind::NotFound.into()),
    };
    open().map_err(|error| {
        let hold = journal.join("holds").join(&manifest.id);
        let kind = if error.kind() == io::ErrorKind::NotFound { ExitKind::Data } else { ExitKind::Io };
        Failure::new(
            kind,
            format!("{} cannot be opened: {error}", hold.display()),
            "give a copy of a data directory that was made while the backup's hold was active",
        )
    })
}

/// Returns the member whose files the hold contains: the one with the given name, or else the one that the hold itself
/// names.
///
/// # Errors
/// The hold names no member, or the manifest has no files of it.
pub fn member_of<'a>(
    manifest: &'a Manifest,
    name: Option<&str>,
    hold: &RealFileSystem,
) -> Result<&'a MemberEntry, Failure> {
    let said = read_record(hold).map(|note| note.member);
    let Some(name) = name.map(str::to_owned).or(said) else {
        let problem = "the hold does not identify its member: its hold.json is missing or damaged";
        return Err(Failure::new(ExitKind::Data, problem, "name the member with --member"));
    };
    manifest.members.iter().find(|member| member.name == name).ok_or_else(|| {
        let known: Vec<&str> = manifest.members.iter().map(|member| member.name.as_str()).collect();
        let problem = format!("the manifest has no files of member {name}");
        Failure::new(ExitKind::Data, problem, format!("it has those of {}", known.join(", ")))
    })
}
