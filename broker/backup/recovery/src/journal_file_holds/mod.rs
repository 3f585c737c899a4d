//! Manages *holds*: sets of write-ahead log files that a member keeps until a backup has copied them.
//!
//! The functions here describe, verify and expire holds. They are slow and must not run on the core thread, which runs
//! the main event loop.
//!
//! `checksum_cache` remembers the checksums of files, `stream_checksums` lists and verifies those of streams, and
//! `pinned_file_errors` has the errors.

mod checksum_cache;
mod pinned_file_errors;
mod stream_checksums;

use std::collections::BTreeMap;
use std::io;

use holdfast_journal::{
    EntryReader, FileSystem, HeldFile, HeldView, HoldingFileSystem, InspectionDepth, Location, RecoveredGroup,
    StoredFile, inspect_with_reader,
};
use holdfast_machines::codec::{Codec, Message, message_at};
use holdfast_machines::ids::QueueId;
use holdfast_machines::{AnyMachine, Machine, MachineVersion};
use holdfast_manifests::manifest::{
    FileEntry, IncompleteGroup, Manifest, MemberEntry, MemberPart, PlaceEntry, QueueEntry, RaftGroupCut, StateEntry,
    hex,
};
use holdfast_manifests::member_identity::Identity;
use holdfast_manifests::pluralize::counted;
use holdfast_replica::{RaftGroupCopy, group_key};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use checksum_cache::ChecksumCache;
pub use pinned_file_errors::{HoldError, StateError};

/// The manifest's file in each hold.
pub const MANIFEST: &str = "manifest.json";
/// The file that tells when the hold expires and which barrier made it.
pub const HOLD: &str = "hold.json";

/// Files are read in pieces of this size.
const PIECE_BYTES: usize = 1 << 20;

/// The content of the file [`HOLD`], which is beside the held files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HoldRecord {
    pub id: String,
    pub member: String,
    /// The barrier's number in hex.
    pub barrier: String,
    /// In milliseconds since 1970.
    pub expires_at_ms: u64,
}

impl HoldRecord {
    #[must_use]
    pub fn is_of(&self, barrier: u64) -> bool {
        self.barrier == format!("{barrier:016x}")
    }
}

/// Writes a small file into a hold, atomically and durably. Replaces an older one.
///
/// # Errors
/// Fails if the disk reports an error.
pub fn write_file<F: FileSystem>(hold: &F, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary_name = format!("{name}.tmp");
    match hold.remove(&temporary_name) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = hold.create(&temporary_name, 0)?;
    file.write_at(0, bytes)?;
    file.sync_data()?;
    hold.rename(&temporary_name, name)?;
    hold.sync_dir()
}

/// Reads a whole file of a hold.
///
/// # Errors
/// Fails if the disk reports an error.
pub fn read_file<F: FileSystem>(hold: &F, name: &str) -> io::Result<Vec<u8>> {
    let file = hold.open(name)?;
    let mut bytes = vec![0; file.len()? as usize];
    let count = file.read_at(0, &mut bytes)?;
    bytes.truncate(count);
    Ok(bytes)
}

/// Returns `None` if the note cannot be read.
pub fn read_record<F: FileSystem>(hold: &F) -> Option<HoldRecord> {
    serde_json::from_slice(&read_file(hold, HOLD).ok()?).ok()
}

/// Writes the hold's note, which tells when the hold expires. Replaces an earlier note.
///
/// # Errors
/// Fails if the disk reports an error.
pub fn write_record<F: FileSystem>(hold: &F, note: &HoldRecord) -> io::Result<()> {
    write_file(hold, HOLD, &serde_json::to_vec(note)?)
}

/// Removes expired holds. With `unfinished`, also removes holds without a manifest or note: the process ended before
/// they were complete. Returns the names of all these holds, with the error for each that could not be removed.
///
/// # Errors
/// Fails if the disk cannot list the holds.
pub fn remove_expired<F: HoldingFileSystem>(
    fs: &F,
    now_ms: u64,
    unfinished: bool,
) -> io::Result<Vec<(String, io::Result<()>)>> {
    let has_to_go = |name: &String| {
        let Ok(hold) = fs.open_hold(name) else { return unfinished };
        let lacks = |wanted: &str| hold.list().is_ok_and(|files| !files.iter().any(|file| file == wanted));
        let has_ended = read_record(&hold).is_some_and(|note| note.expires_at_ms <= now_ms);
        has_ended || (unfinished && (lacks(MANIFEST) || lacks(HOLD)))
    };
    let remove = |name: String| {
        let removed = fs.remove_hold(&name);
        (name, removed)
    };
    Ok(fs.holds()?.into_iter().filter(has_to_go).map(remove).collect())
}

/// Removes the hold if this barrier made it.
///
/// # Errors
/// Fails if the disk reports an error.
pub fn release<F: HoldingFileSystem>(fs: &F, hold: &str, barrier: u64) -> io::Result<()> {
    let note = fs.open_hold(hold).ok().and_then(|hold| read_record(&hold));
    match note.is_some_and(|note| note.is_of(barrier)) {
        true => fs.remove_hold(hold),
        false => Ok(()),
    }
}

/// Reads a member's hold: the checksums of its files, and the state that each group has where the barrier cuts it
/// ([`RaftGroupCut`]). The messages of streams are not read, and a member with streams reads few of the files that are
/// `known`.
///
/// # Errors
/// Names a file that cannot be read.
pub fn describe<F: FileSystem>(
    name: &str,
    hold: &F,
    files: &[HeldFile],
    places: &[RaftGroupCut],
    known: &mut ChecksumCache,
) -> Result<MemberPart, HoldError> {
    let part = read_hold(name, hold, files, known, places, Streams::Listed)?;
    // Without streams, nearly all that the files hold is read anyway.
    let has_streams = part.whole.iter().flat_map(|(_, state)| &state.queues).any(|queue| queue.stream.is_some());
    known.keep(hold, if has_streams { &part.entry.files } else { &[] });
    Ok(part)
}

/// What is done with the messages of streams.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Streams {
    /// The machine's word is taken for them.
    Listed,
    /// They are read, and compared with the machine's checksums.
    Read,
}

fn read_hold<F: FileSystem>(
    name: &str,
    hold: &F,
    files: &[HeldFile],
    known: &ChecksumCache,
    places: &[RaftGroupCut],
    streams: Streams,
) -> Result<MemberPart, HoldError> {
    let mut part = MemberPart { entry: MemberEntry { name: name.into(), ..MemberEntry::default() }, whole: Vec::new() };
    for file in files {
        let known = known.of(hold, file).map(|sum| Ok((file.length, sum)));
        let sha256 = match known.unwrap_or_else(|| sum_of(hold, &file.name, file.length)) {
            Ok((read, sum)) if read == file.length => sum,
            Ok((read, _)) => {
                return Err(HoldError::Truncated { file: file.name.clone(), bytes: read, expected: file.length });
            }
            Err(error) => return Err(HoldError::Unreadable { file: file.name.clone(), error }),
        };
        let HeldFile { name, length, file_bytes } = file.clone();
        part.entry.files.push(FileEntry { name, length, file_bytes, sha256 });
    }
    let view = HeldView::new(hold.clone(), files.iter().cloned());
    let (found, reader) = inspect_with_reader(&view, InspectionDepth::AsAtStart).map_err(HoldError::Journal)?;
    let identity = found.identity.as_ref().ok_or(HoldError::NoIdentity)?;
    let identity = Identity::decode(identity)?;
    part.entry.uuid = identity.uuid.to_string();
    part.entry.member = identity.membership.map_or(0, |own| own.member.0);
    let mut groups: BTreeMap<_, RecoveredGroup> = found.groups.into_iter().map(|group| (group.key, group)).collect();
    for place in places {
        let key = group_key(place.group, place.incarnation);
        let Some(group) = groups.remove(&key) else {
            // Say nothing if this member has no replica of the group at all, which is usual. See `Manifest::of`.
            let other = groups.keys().find(|other| other.group == key.group);
            let why = other.map(|other| format!("its files have {other}, and not {key}"));
            part.entry.incomplete.extend(why.map(|why| IncompleteGroup { group: place.group.0, why }));
            continue;
        };
        match state_at(group, &reader, place.index, streams, &mut |_, _| {}) {
            Ok(state) => part.whole.push((PlaceEntry::from(place), state)),
            Err(why) => part.entry.incomplete.push(IncompleteGroup { group: place.group.0, why: why.to_string() }),
        }
    }
    Ok(part)
}

/// Reads up to `length` bytes of a file. Returns how many there were, and their SHA-256 in hex.
fn sum_of<F: FileSystem>(fs: &F, name: &str, length: u64) -> io::Result<(u64, String)> {
    let file = fs.open(name)?;
    let mut sum = Sha256::new();
    let mut piece = vec![0; PIECE_BYTES.min(length as usize)];
    let mut at = 0;
    while at < length {
        let wanted = piece.len().min((length - at) as usize);
        let count = file.read_at(at, &mut piece[..wanted])?;
        if count == 0 {
            break;
        }
        sum.update(&piece[..count]);
        at += count as u64;
    }
    Ok((at, hex(&sum.finalize())))
}

fn state_at<R: EntryReader>(
    group: RecoveredGroup,
    reader: &R,
    index: u64,
    streams: Streams,
    visit: &mut dyn FnMut(&QueueEntry, &Message),
) -> Result<StateEntry, StateError> {
    state_of(&RaftGroupCopy::read_cut(group, reader, index)?, reader, streams, visit)
}

/// Returns the state of a group's copy in the form of the manifest, and passes each message to `visit`.
pub(crate) fn state_of<R: EntryReader>(
    copy: &RaftGroupCopy<AnyMachine>,
    reader: &R,
    streams: Streams,
    visit: &mut dyn FnMut(&QueueEntry, &Message),
) -> Result<StateEntry, StateError> {
    let places: BTreeMap<u64, _> = copy.live_payloads()?.into_iter().collect();
    let mut state = StateEntry { machine_sha256: hex(&Sha256::digest(copy.machine.snapshot())), queues: Vec::new() };
    let Some(machine) = copy.machine.queue() else { return Ok(state) };
    let ids: Vec<QueueId> = machine.queues().map(|(id, _)| id).collect();
    for id in ids {
        let (vhost, name) = machine.queue_name(id).unwrap_or_default();
        let mut queue = QueueEntry { id: id.0, vhost: vhost.into(), name: name.into(), ..QueueEntry::default() };
        if let Some(stream) = machine.stream(id) {
            let queue = stream_checksums::listed(queue, stream);
            if streams == Streams::Read {
                let read = stream_checksums::read(stream, &places, reader, &mut |message| visit(&queue, message));
                read.map_err(|why| StateError::Stream { vhost: vhost.into(), name: name.into(), why })?;
            }
            state.queues.push(queue);
            continue;
        }
        if machine.version() >= MachineVersion::RESTORED_DEAD_LETTERS {
            queue.highest_dead_letters = machine.dead_letter_numbering(id).highest;
        }
        let mut sum = Sha256::new();
        let messages = machine.messages(id).unwrap_or_default();
        // Read an entry only once, even if it contains several messages.
        let entries =
            || messages.chunk_by(|(one, _), (next, _)| machine.stored_at(*one).index == machine.stored_at(*next).index);
        let place_of = |index: u64| places.get(&index).copied().ok_or(StateError::MissingMessage { index });
        let read = entries()
            .map(|of_entry| place_of(machine.stored_at(of_entry[0].0).index))
            .collect::<Result<Vec<Location>, _>>()?;
        for (of_entry, payload) in entries().zip(reader.read_all(&read)) {
            let payload = payload?;
            for (at, size) in of_entry {
                let message = message_at(&payload, machine.stored_at(*at).sub)
                    .map_err(|error| StateError::MalformedMessage { index: at.index, error })?;
                sum.update(at.index.to_le_bytes());
                sum.update(at.sub.to_le_bytes());
                sum.update(Sha256::digest(message.to_bytes()));
                visit(&queue, &message);
                queue.messages += 1;
                queue.bytes += u64::from(*size);
            }
        }
        queue.sha256 = hex(&sum.finalize());
        state.queues.push(queue);
    }
    Ok(state)
}

/// Passes each message of the backup in this hold to `visit`, queue by queue and in order. The `QueueEntry` has only
/// the names. Reads only files that the manifest lists.
///
/// # Errors
/// Describes what cannot be read.
pub fn contents<F: FileSystem>(
    manifest: &Manifest,
    member: &MemberEntry,
    hold: &F,
    visit: &mut dyn FnMut(&QueueEntry, &Message),
) -> Result<(), HoldError> {
    let view = HeldView::new(hold.clone(), member.files.iter().map(FileEntry::held));
    let (found, reader) = inspect_with_reader(&view, InspectionDepth::AsAtStart).map_err(HoldError::Journal)?;
    let mut groups: BTreeMap<_, RecoveredGroup> = found.groups.into_iter().map(|group| (group.key, group)).collect();
    for group in manifest.groups.iter().filter(|group| group.holders.contains(&member.name)) {
        let place = group.place.place()?;
        let recovered = groups.remove(&group_key(place.group, place.incarnation));
        let recovered = recovered.ok_or(HoldError::MissingGroup(place.group))?;
        state_at(recovered, &reader, place.index, Streams::Read, visit)
            .map_err(|why| HoldError::Group { group: place.group, why })?;
    }
    Ok(())
}

/// A problem with a copy of a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The file, group, queue or member that has the problem.
    pub of: String,
    pub what: String,
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.of, self.what)
    }
}

/// Compares the files of a copy of a member's hold with the manifest. Reads no other files.
#[must_use]
pub fn damage_in<F: FileSystem>(member: &MemberEntry, hold: &F) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut problem = |of: &str, what: String| problems.push(Problem { of: of.to_owned(), what });
    for file in &member.files {
        match sum_of(hold, &file.name, file.length) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => problem(&file.name, "it is missing".into()),
            Err(error) => problem(&file.name, format!("it cannot be read: {error}")),
            Ok((read, _)) if read < file.length => {
                problem(&file.name, format!("it is truncated: {read} bytes are left of {}", file.length));
            }
            Ok((_, sum)) if sum != file.sha256 => {
                problem(&file.name, format!("it is changed: its SHA-256 is {sum}, and should be {}", file.sha256));
            }
            Ok(_) => {}
        }
    }
    problems
}

/// Compares the files of a copy as [`damage_in`] does. If all are intact, also compares their contents.
#[must_use]
pub fn verify<F: FileSystem>(manifest: &Manifest, member: &MemberEntry, hold: &F) -> Vec<Problem> {
    let mut problems = damage_in(member, hold);
    if !problems.is_empty() {
        return problems;
    }
    let mut problem = |of: &str, what: String| problems.push(Problem { of: of.to_owned(), what });
    let held = |group: &&holdfast_manifests::manifest::GroupEntry| group.holders.contains(&member.name);
    let groups: Vec<_> = manifest.groups.iter().filter(held).collect();
    let places: Result<Vec<RaftGroupCut>, _> = groups.iter().map(|group| group.place.place()).collect();
    let files: Vec<HeldFile> = member.files.iter().map(FileEntry::held).collect();
    let read = |places: Vec<RaftGroupCut>| {
        read_hold(&member.name, hold, &files, &ChecksumCache::default(), &places, Streams::Read)
    };
    let part = match places.map_err(HoldError::Nonce).and_then(read) {
        Ok(part) => part,
        Err(why) => {
            problem(&member.name, why.to_string());
            return problems;
        }
    };
    let whole: BTreeMap<PlaceEntry, StateEntry> = part.whole.into_iter().collect();
    for group in groups {
        let name = format!("group {}", group.place.group);
        let Some(state) = whole.get(&group.place) else {
            let why = part.entry.incomplete.iter().find(|one| one.group == group.place.group);
            problem(&name, why.map_or_else(|| "it is not there".into(), |one| one.why.clone()));
            continue;
        };
        for (expected, found) in group.state.queues.iter().zip(&state.queues).filter(|(a, b)| a != b) {
            problem(&format!("queue '{}' in vhost '{}'", expected.name, expected.vhost), differs(expected, found));
        }
        if group.state.machine_sha256 != state.machine_sha256 || group.state.queues.len() != state.queues.len() {
            problem(&name, "its state does not match the manifest".into());
        }
    }
    problems
}

pub(crate) fn differs(expected: &QueueEntry, found: &QueueEntry) -> String {
    format!(
        "it holds {} of {} bytes with the sum {}, and should hold {} of {} with {}",
        counted(found.messages, "message"),
        found.bytes,
        found.sha256,
        expected.messages,
        expected.bytes,
        expected.sha256
    )
}
