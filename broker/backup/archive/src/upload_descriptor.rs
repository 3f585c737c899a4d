//! Describes one upload (*shipment*) by a member to the backup archive: the Raft log ranges and snapshots that it
//! contains.
//!
//! Each shipment answers one request of the metadata leader, which coordinates archiving.

use std::collections::BTreeMap;

use holdfast_machines::ids::{Incarnation, RaftGroupId};

use crate::index_page_encoding::{codec_enum, codec_struct};
use crate::{Digest, SharedPart, SharedState, object_names};

/// A sequence of records, cut into parts. It belongs to the archive once a page lists it.
///
/// It can be sent between members with [`holdfast_machines::codec::Codec`], which leaves out `shared`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shipment {
    /// The number of the next page when the shipment was ordered. That page or any later one may list it.
    pub page: u64,
    /// Random.
    pub id: u64,
    /// The size of the content of each part but the last.
    pub part_bytes: u64,
    pub parts: Vec<Part>,
    pub ranges: Vec<Range>,
    /// The states that begin in shared parts, by the offsets of their ranges.
    pub shared: BTreeMap<u64, SharedState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    pub stored_bytes: u64,
    pub checksum: Digest,
}

/// The records in a shipment that take one group from the index `after` to the index `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub group: RaftGroupId,
    pub incarnation: Incarnation,
    pub kind: Kind,
    pub after: u64,
    pub to: u64,
    /// Where the records begin in the shipment's content.
    pub offset: u64,
    pub bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// All entries `after + 1..=to`, including empty ones and changes of membership.
    Entries,
    /// The machine at `to`, and its live payloads above `after`. It is *whole* if `after` is 0. The archive goes on
    /// from `to`, and cannot rebuild the group at the indexes that it skips.
    ///
    /// Each incarnation of a group begins with a whole state. For a new group, that is its initial machine, with
    /// index 1 and term 1.
    State,
    /// A whole state for a base, beside the entries: those up to `to` are still shipped, so that no point is lost.
    BaseState,
}

impl Shipment {
    pub fn part_name(&self, part: u64) -> String {
        object_names::part(self.page, self.id, part)
    }

    pub(crate) fn shared_parts(&self, range: &Range) -> &[SharedPart] {
        self.shared.get(&range.offset).map_or(&[], |state| &state.parts)
    }

    /// The shared parts that a reader needs who has the group up to the index `have`.
    pub(crate) fn needed_parts(&self, range: &Range, have: u64) -> &[SharedPart] {
        let parts = self.shared_parts(range);
        &parts[parts.iter().rposition(|part| (1..=have).contains(&part.last)).map_or(0, |known| known + 1)..]
    }

    /// The size of a range with its shared parts, before compression.
    pub(crate) fn bytes_of(&self, range: &Range) -> u64 {
        self.shared_parts(range).iter().fold(range.bytes, |sum, part| sum.saturating_add(part.bytes))
    }

    pub fn stored_bytes(&self) -> u64 {
        self.parts.iter().fold(0, |sum, part| sum.saturating_add(part.stored_bytes))
    }
}

impl Range {
    pub(crate) fn is_whole(&self) -> bool {
        self.kind != Kind::Entries && self.after == 0
    }
}

codec_struct! {
    Shipment { page, id, part_bytes, parts, ranges; shared }
    Part { stored_bytes, checksum }
    Range { group, incarnation, kind, after, to, offset, bytes }
}
codec_enum!(Kind, "kind of range" { 0 => Entries, 1 => State, 2 => BaseState });
