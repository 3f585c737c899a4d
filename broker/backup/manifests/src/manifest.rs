//! The types for the manifest of a backup, which lists the files backed up from each member and describes what they
//! contain.

use std::collections::BTreeMap;

use bytes::Bytes;
pub use holdfast_admin_types::MissingRaftGroup;
use holdfast_journal::HeldFile;
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use crate::backup_position::RaftGroupCut;
use crate::pluralize::counted;

/// Readers refuse any other format.
pub const FORMAT: &str = "holdfast-backup/1";

/// The description of a whole backup. The same file is in the hold of every member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    pub format: String,
    /// The barrier's name.
    pub id: String,
    pub cluster_id: String,
    pub cluster_epoch: u64,
    /// In milliseconds since 1970, by the coordinator's clock.
    pub taken_at_ms: u64,
    /// How long confirms and deliveries were held back.
    pub pause_ms: u64,
    pub totals: Totals,
    /// Ascending; group 0 first.
    pub groups: Vec<GroupEntry>,
    /// Groups that the backup does not include.
    pub missing: Vec<MissingRaftGroup>,
    /// Sorted by name.
    pub members: Vec<MemberEntry>,
}

/// Sums over the whole backup. Each message counts once, although several members hold it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Totals {
    pub groups: u64,
    pub queues: u64,
    pub messages: u64,
    /// The size of the messages' properties and bodies.
    pub message_bytes: u64,
    pub files: u64,
    pub file_bytes: u64,
}

/// A group in the backup, at its place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupEntry {
    #[serde(flatten)]
    pub place: PlaceEntry,
    #[serde(flatten)]
    pub state: StateEntry,
    /// The names of the members whose files hold the group completely.
    pub holders: Vec<String>,
}

/// Where the backup cuts a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlaceEntry {
    pub group: u64,
    /// The group's incarnation. The nonce is in hex, because JSON readers round large numbers.
    pub incarnation: u32,
    pub nonce: String,
    pub index: u64,
}

/// The state of a group at its place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StateEntry {
    /// SHA-256 of the machine's encoded state, in hex.
    pub machine_sha256: String,
    /// Ascending by id. Empty for group 0.
    pub queues: Vec<QueueEntry>,
}

/// A queue in the backup, at the place of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QueueEntry {
    pub id: u64,
    pub vhost: String,
    pub name: String,
    pub messages: u64,
    pub bytes: u64,
    /// SHA-256, in hex, over all messages in order: the position of each in the log, and the SHA-256 of its content.
    /// For a stream, it is over one checksum of the CRC-32C and the offsets of its chunks.
    pub sha256: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<StreamEntry>,
    /// [`holdfast_machines::queue::DeadLetterNumbering::highest`], for a restore that reads this queue's targets from
    /// other disks. Groups before [`holdfast_machines::MachineVersion::RESTORED_DEAD_LETTERS`] do not list it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub highest_dead_letters: Vec<u64>,
}

/// The offsets of a stream. They are text, because JSON readers round large numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamEntry {
    pub first_offset: String,
    pub next_offset: String,
    /// The stored offsets of named consumers.
    pub stored_offsets: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberEntry {
    pub name: String,
    pub uuid: String,
    /// The member's Raft id.
    pub member: u64,
    /// The files in `journal/holds/<id>` of the member's data directory.
    pub files: Vec<FileEntry>,
    /// Groups of which the member has only an incomplete replica, with the reasons.
    pub incomplete: Vec<IncompleteGroup>,
}

/// Only the first `length` bytes of a file belong to the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileEntry {
    pub name: String,
    pub length: u64,
    /// The size of the file, including reserved space after `length`.
    pub file_bytes: u64,
    /// SHA-256 of the first `length` bytes, in hex.
    pub sha256: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IncompleteGroup {
    pub group: u64,
    pub why: String,
}

/// One member's description of its own hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberPart {
    #[serde(flatten)]
    pub entry: MemberEntry,
    /// The groups that the member holds completely.
    pub whole: Vec<(PlaceEntry, StateEntry)>,
}

impl MemberPart {
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        // Serialization cannot fail, because all map keys are strings.
        serde_json::to_vec(self).unwrap_or_default().into()
    }
}

/// The coordinator's part of the manifest.
pub struct Cut<'a> {
    pub id: &'a str,
    pub cluster_id: &'a str,
    pub cluster_epoch: u64,
    pub taken_at_ms: u64,
    pub pause_ms: u64,
    pub places: &'a [RaftGroupCut],
    pub missing: Vec<MissingRaftGroup>,
    /// For each group, the number of members that must hold it completely.
    pub copies: &'a BTreeMap<RaftGroupId, usize>,
}

impl From<&RaftGroupCut> for PlaceEntry {
    fn from(place: &RaftGroupCut) -> Self {
        let Incarnation { counter, nonce } = place.incarnation;
        Self { group: place.group.0, incarnation: counter, nonce: format!("{nonce:016x}"), index: place.index }
    }
}

impl FileEntry {
    /// The file's description without the checksum.
    #[must_use]
    pub fn held(&self) -> HeldFile {
        HeldFile { name: self.name.clone(), length: self.length, file_bytes: self.file_bytes }
    }
}

/// A nonce in a manifest that is not a 64-bit number in hex.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{nonce}' is no nonce")]
pub struct InvalidNonce {
    nonce: String,
}

impl PlaceEntry {
    pub fn place(&self) -> Result<RaftGroupCut, InvalidNonce> {
        let nonce = u64::from_str_radix(&self.nonce, 16).map_err(|_| InvalidNonce { nonce: self.nonce.clone() })?;
        let incarnation = Incarnation { counter: self.incarnation, nonce };
        let group = RaftGroupId(self.group);
        Ok(RaftGroupCut { group, incarnation, term: 0, index: self.index })
    }
}

/// In lower case.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Why a file is not a manifest that this version can use.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("it cannot be read: {0}")]
    Malformed(serde_json::Error),
    #[error("its format is '{format}', and this version reads '{FORMAT}'")]
    UnknownFormat { format: String },
}

impl Manifest {
    /// Combines the descriptions of all members.
    ///
    /// # Errors
    /// Names the group and the reason if members disagree about a group, or if too few members hold it.
    pub fn of(cut: &Cut<'_>, mut parts: Vec<MemberPart>) -> Result<Self, (RaftGroupId, String)> {
        parts.sort_by(|a, b| a.entry.name.cmp(&b.entry.name));
        let mut manifest = Self {
            format: FORMAT.into(),
            id: cut.id.into(),
            cluster_id: cut.cluster_id.into(),
            cluster_epoch: cut.cluster_epoch,
            taken_at_ms: cut.taken_at_ms,
            pause_ms: cut.pause_ms,
            missing: cut.missing.clone(),
            ..Self::default()
        };
        let whole = |part: &MemberPart| part.whole.iter().cloned().collect::<BTreeMap<_, _>>();
        let whole: Vec<BTreeMap<PlaceEntry, StateEntry>> = parts.iter().map(whole).collect();
        for place in cut.places {
            let entry = PlaceEntry::from(place);
            let mut found: Option<GroupEntry> = None;
            for (part, whole) in parts.iter().zip(&whole) {
                let Some(state) = whole.get(&entry) else { continue };
                let group = found.get_or_insert_with(|| GroupEntry {
                    place: entry.clone(),
                    state: state.clone(),
                    holders: Vec::new(),
                });
                if group.state != *state {
                    let why = format!("members {} and {} differ in what it holds", group.holders[0], part.entry.name);
                    return Err((place.group, why));
                }
                group.holders.push(part.entry.name.clone());
            }
            let copies = cut.copies.get(&place.group).copied().unwrap_or(1).max(1);
            let held = found.as_ref().map_or(0, |group| group.holders.len());
            match found {
                Some(group) if held >= copies => manifest.groups.push(group),
                _ => return Err((place.group, too_few(&parts, place.group, held, copies))),
            }
        }
        manifest.members = parts.into_iter().map(|part| part.entry).collect();
        manifest.totals = manifest.sums();
        Ok(manifest)
    }

    fn sums(&self) -> Totals {
        let queues = || self.groups.iter().flat_map(|group| &group.state.queues);
        let files = || self.members.iter().flat_map(|member| &member.files);
        Totals {
            groups: self.groups.len() as u64,
            queues: queues().count() as u64,
            messages: queues().map(|queue| queue.messages).sum(),
            message_bytes: queues().map(|queue| queue.bytes).sum(),
            files: files().count() as u64,
            file_bytes: files().map(|file| file.length).sum(),
        }
    }

    /// Returns the manifest's file, and its SHA-256 in hex.
    #[must_use]
    pub fn to_file(&self) -> (Bytes, String) {
        // Serialization cannot fail, because all map keys are strings.
        let bytes = serde_json::to_vec_pretty(self).unwrap_or_default();
        let sum = hex(&Sha256::digest(&bytes));
        (bytes.into(), sum)
    }

    /// Reads the manifest's file.
    ///
    /// # Errors
    /// Fails if the file is damaged or of another format.
    pub fn from_file(bytes: &[u8]) -> Result<Self, ManifestError> {
        let manifest: Self = serde_json::from_slice(bytes).map_err(ManifestError::Malformed)?;
        match manifest.format == FORMAT {
            true => Ok(manifest),
            false => Err(ManifestError::UnknownFormat { format: manifest.format }),
        }
    }
}

fn too_few(parts: &[MemberPart], group: RaftGroupId, held: usize, copies: usize) -> String {
    let reason = |part: &MemberPart| {
        let MemberEntry { name, files, incomplete, .. } = &part.entry;
        match incomplete.iter().find(|one| one.group == group.0) {
            Some(one) => format!("{name}: {}", one.why),
            None => format!("{name}: nothing of it is in its {}", counted(files.len(), "file")),
        }
    };
    let lack = |part: &&MemberPart| !part.whole.iter().any(|(place, _)| place.group == group.0);
    let reasons: Vec<String> = parts.iter().filter(lack).map(reason).collect();
    let reasons = if reasons.is_empty() { String::new() } else { format!(" ({})", reasons.join("; ")) };
    let verb = if held == 1 { "holds" } else { "hold" };
    format!("{} {verb} all of it, and {copies} should{reasons}", counted(held, "member"))
}

#[cfg(test)]
#[path = "manifest_tests.rs"]
mod tests;
