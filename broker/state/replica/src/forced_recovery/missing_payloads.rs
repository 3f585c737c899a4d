//! Finds the payloads that a running replica lacks, so that a forced recovery can report them and continue without them.

use holdfast_journal::EntryReader;
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;

use crate::group::Group;
use crate::host::Host;

/// The payloads that a replica's machine lists, and its disk lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingPayloads {
    /// A partial replica lacks all up to this index.
    up_to: u64,
    /// Those that were freed for a Raft snapshot, ascending.
    freed: Vec<u64>,
}

impl MissingPayloads {
    pub fn is_empty(&self) -> bool {
        self.up_to == 0 && self.freed.is_empty()
    }

    pub fn contains(&self, index: u64) -> bool {
        index <= self.up_to || self.freed.binary_search(&index).is_ok()
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Empty without a running replica.
    pub fn missing_payloads(&self, group: RaftGroupId) -> MissingPayloads {
        self.running(group).map(Group::missing_payloads).unwrap_or_default()
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn missing_payloads(&self) -> MissingPayloads {
        let listed = if self.freed_for.is_some() { self.machine.live_indexes() } else { Vec::new() };
        let places = listed.iter().zip(self.log().body_locations(&listed));
        let freed = places.filter(|(_, place)| place.is_none()).map(|(index, _)| *index).collect();
        MissingPayloads { up_to: self.lacks_up_to(), freed }
    }
}
