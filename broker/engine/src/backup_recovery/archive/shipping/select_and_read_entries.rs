//! Chooses which log entries or snapshot of a Raft group to upload to the backup archive, and reads them from the local
//! replica.

use holdfast_archive::{Kind, MissingRange};
use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::RaftGroupId;
use holdfast_replica::{ExportBudget, MachineAt, PinId, group_key};

use crate::cluster::replicas::worker_sharding::Hosts;
use crate::io::archive_upload::{Packed, Piece, Snapshot};
use crate::peer_protocol::archive_shipping::ShipItem;

/// To copy a machine takes the core thread as long as to look up this many records.
const RECORDS_OF_A_MACHINE: usize = 16;

/// A range that is being shipped.
pub(super) struct Range {
    key: RaftGroupKey,
    source: Source,
    /// The index of the last record that is packed, or the one after which the range begins.
    at: u64,
    is_begun: bool,
}

enum Source {
    Entries { to: u64 },
    InitialState,
    State { kind: Kind, pin: PinId, shared_page: Option<u64> },
}

impl Range {
    /// Returns the ranges for one lack, or `None` if this member cannot ship it.
    pub(super) fn all_for(
        ShipItem { missing: lack, for_base, shared_page }: ShipItem,
        hosts: &mut Hosts,
    ) -> Option<Vec<Range>> {
        let MissingRange { group, incarnation, after, to } = lack;
        let key = group_key(group, incarnation);
        let host = hosts.host_mut(group);
        let extent = host.extent(key).filter(|extent| extent.applied >= to)?;
        let range = |source, at| Range { key, source, at, is_begun: false };
        let entries = |after: u64| (after < to).then(|| range(Source::Entries { to }, after));
        if !for_base {
            // A page may have come since the order, and let the log be compacted.
            let after = if (1..extent.log_after).contains(&after) { after.max(extent.archived) } else { after };
            if after > 0 && (after >= extent.log_after || after >= to) {
                return Some(entries(after).into_iter().collect());
            }
            if let Some(initial_state) = host.initial_machine(key).filter(|_| after == 0 && extent.archived == 0) {
                return Some(
                    [range(Source::InitialState, 0)].into_iter().chain(entries(initial_state.index)).collect(),
                );
            }
        }
        let (kind, after) = if for_base { (Kind::BaseState, 0) } else { (Kind::State, after) };
        Some(vec![range(Source::State { kind, pin: host.pin(key, after)?, shared_page }, after)])
    }

    pub(super) fn group(&self) -> RaftGroupId {
        RaftGroupId(self.key.group)
    }

    /// Whether the shipment would lose what it has of this range if it ended now.
    pub(super) fn is_open_state(&self) -> bool {
        self.is_begun && matches!(self.source, Source::State { .. })
    }

    /// Returns the next records, and whether they end the range. `None` if the replica does not have them any more.
    pub(super) fn next_piece(&self, hosts: &mut Hosts, budget: &mut ExportBudget) -> Option<(Piece, bool)> {
        let (key, host) = (self.key, hosts.host_mut(self.group()));
        let (kind, records, machine) = match self.source {
            Source::Entries { to } => (Kind::Entries, host.entries(key, self.at, to, budget)?, None),
            Source::InitialState => {
                let MachineAt { index, term, machine } = host.initial_machine(key)?;
                budget.take(1, machine.len());
                (Kind::State, Vec::new(), Some(MachineAt { index, term, machine: Snapshot::Encoded(machine) }))
            }
            Source::State { kind, pin, .. } => {
                let piece = host.pinned(key, pin, self.at, budget)?;
                budget.take(RECORDS_OF_A_MACHINE, 0);
                let boxed = |MachineAt { index, term, machine }| MachineAt {
                    index,
                    term,
                    machine: Snapshot::Of(Box::new(machine)),
                };
                (kind, piece.payloads, piece.end.map(boxed))
            }
        };
        let ends = machine.is_some() || self.ends_at(records.last().map(|record| record.index));
        let (shared_page, pinned) = match self.source {
            Source::State { shared_page: Some(page), pin, .. } if !self.is_begun => {
                (Some(page), host.pinned_machine(key, pin).filter(|_| page > 0).cloned().map(Box::new))
            }
            _ => (None, None),
        };
        let begins = (!self.is_begun).then_some(self.at);
        Some((Piece { key, kind, shared_page, pinned, begins, records, machine }, ends))
    }

    fn ends_at(&self, index: Option<u64>) -> bool {
        matches!(self.source, Source::Entries { to } if index == Some(to))
    }

    /// Notes how far its piece got. Returns true if the range is complete.
    pub(super) fn packed(&mut self, packed: Packed) -> bool {
        (self.is_begun, self.at) = (true, packed.last.unwrap_or(self.at));
        packed.has_machine || self.ends_at(packed.last)
    }

    /// Must be called for each range, complete or not.
    pub(super) fn end(self, hosts: &mut Hosts) {
        if let Source::State { pin, .. } = self.source {
            hosts.host_mut(self.group()).unpin(self.key, pin);
        }
    }
}
