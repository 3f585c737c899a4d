//! Supplies a Raft replica's data for the continuous backup (the archive): log entries, the initial state, and
//! snapshots with their message contents.
//!
//! Nothing is read from disk here, and no group is woken. A caller gets records a few at a time, each with its present
//! place: the journal moves bodies, so a place holds only for a moment.

use bytes::Bytes;
use holdfast_journal::{EntryReader, Location, RaftGroupKey};
use holdfast_machines::Machine;
use holdfast_machines::ids::RaftGroupId;
use raft::Storage;

use crate::group::Group;
use crate::host::Host;
use crate::host::replica_lifecycle::{INITIAL_INDEX, INITIAL_TERM};

/// What a replica has of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogExtent {
    /// The log has all entries after this index.
    pub log_after: u64,
    pub applied: u64,
    /// Up to which index the archive has the group, as far as it is known here.
    pub archived: u64,
}

/// An entry, or a live payload of a state. The latter has the term 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub index: u64,
    pub term: u64,
    pub content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    InMemory(Bytes),
    OnDisk(Location),
}

/// How much more may be taken. The record that uses it up may be of any size.
#[derive(Clone, Copy, Debug)]
pub struct ExportBudget {
    pub records: usize,
    pub bytes: usize,
}

/// A copy of a machine that has applied the log up to the entry `index`, whose term is `term`.
#[derive(Clone)]
pub struct MachineAt<M> {
    pub index: u64,
    pub term: u64,
    pub machine: M,
}

/// Names a pinned state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinId(u64);

/// A state that is being shipped. Its payloads are kept even if they die, as those of a Raft snapshot are.
pub(crate) struct Pin<M> {
    id: PinId,
    pub state: MachineAt<M>,
    /// The lowest index of a payload that is still to be shipped.
    pub from: u64,
}

/// The next payloads of a pinned state, and after the last of them its machine.
pub struct StatePiece<M> {
    pub payloads: Vec<Record>,
    pub end: Option<MachineAt<M>>,
}

impl ExportBudget {
    pub fn is_used_up(&self) -> bool {
        self.records == 0 || self.bytes == 0
    }

    pub fn take(&mut self, records: usize, bytes: usize) {
        (self.records, self.bytes) = (self.records.saturating_sub(records), self.bytes.saturating_sub(bytes));
    }
}

impl Content {
    pub fn bytes(&self) -> usize {
        match self {
            Self::InMemory(payload) => payload.len(),
            Self::OnDisk(location) => location.len as usize,
        }
    }
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    /// Takes the payloads at `indexes` while the allowance lasts. Returns `None` if one of them is not here.
    fn records(
        &self,
        indexes: impl Iterator<Item = u64>,
        budget: &mut ExportBudget,
        find: impl Fn(u64) -> Option<(u64, Location)>,
    ) -> Option<Vec<Record>> {
        let mut records = Vec::new();
        for index in indexes {
            if budget.is_used_up() {
                break;
            }
            let (term, content) = match self.log().cached(index) {
                Some(payload) => (self.log().term(index).ok()?, Content::InMemory(payload)),
                None => find(index).map(|(term, location)| (term, Content::OnDisk(location)))?,
            };
            budget.take(1, content.bytes());
            records.push(Record { index, term, content });
        }
        Some(records)
    }
}

impl<M: Machine, R: EntryReader> Host<M, R> {
    /// Returns the replica if it runs, or waits for the archive after its group was deleted.
    fn source(&self, key: RaftGroupKey) -> Option<&Group<M, R>> {
        let id = RaftGroupId(key.group);
        self.running(id).or_else(|| Some(&*self.retired.get(&id)?.group)).filter(|group| group.key == key)
    }

    /// Changes a replica's pins, and gives up the dead payloads that it need not keep any more.
    fn with_pins<T>(&mut self, key: RaftGroupKey, change: impl FnOnce(&mut Group<M, R>) -> T) -> Option<T> {
        let id = self.source(key)?.id;
        if let Some(retired) = self.retired.get_mut(&id) {
            return Some(change(&mut retired.group));
        }
        self.guarded(id, |group, cx| {
            let outcome = change(group);
            group.update_keeping(cx);
            if !group.dead_but_needed.is_empty() {
                group.report_dead(cx);
                // Only ticks give up the rest.
                if group.has_dead_left(cx) {
                    group.wake_with_leader(cx);
                }
            }
            outcome
        })
    }

    /// Returns `None` if no replica of this incarnation can be read here.
    pub fn extent(&self, key: RaftGroupKey) -> Option<LogExtent> {
        let group = self.source(key)?;
        let archived = if self.cx.archived.is_on { group.archived.index } else { 0 };
        Some(LogExtent { log_after: group.log().entries_after(), applied: group.applied, archived })
    }

    /// Returns the encoded machine at the group's creation, with its index and term, if the log still begins there.
    pub fn initial_machine(&self, key: RaftGroupKey) -> Option<MachineAt<Bytes>> {
        let group = self.source(key).filter(|group| group.log().entries_after() == INITIAL_INDEX)?;
        Some(MachineAt { index: INITIAL_INDEX, term: INITIAL_TERM, machine: group.initial_machine.clone()? })
    }

    /// Returns the first of the applied entries `after + 1..=to`, as the journal has them. `None` if they are not here.
    pub fn entries(&self, key: RaftGroupKey, after: u64, to: u64, budget: &mut ExportBudget) -> Option<Vec<Record>> {
        let group = self.source(key).filter(|group| to <= group.applied)?;
        group.records(after + 1..=to, budget, |index| group.log().entry_at(index))
    }

    /// Pins the machine's present state with its live payloads above `after`, until [`Host::unpin`]. From now on the log
    /// is kept again, if it was given up. Returns `None` if the replica lacks some of these payloads.
    ///
    /// A pin is lost if the replica is repaired, or installs a Raft snapshot.
    pub fn pin(&mut self, key: RaftGroupKey, after: u64) -> Option<PinId> {
        // After a start, the machine may list payloads that were given up later in its log.
        let group = self.source(key).filter(|group| group.applied >= group.started_commit)?;
        if group.applied == 0 || group.lacks_up_to() > after || group.freed_for.is_some() {
            return None;
        }
        let (index, term) = (group.applied, group.log().term(group.applied).ok()?);
        let state = MachineAt { index, term, machine: group.machine.clone() };
        let id = PinId(self.cx.next_encoding());
        self.with_pins(key, |group| {
            group.archived.is_given_up = false;
            group.pins.push(Pin { id, state, from: after + 1 });
            id
        })
    }

    /// Returns what follows the payload `after` in a pinned state. The earlier payloads are not pinned any more. Returns
    /// `None` if the pin is lost, or a payload is not here.
    pub fn pinned(
        &mut self,
        key: RaftGroupKey,
        id: PinId,
        after: u64,
        budget: &mut ExportBudget,
    ) -> Option<StatePiece<M>> {
        self.with_pins(key, |group| group.pins.iter_mut().find(|pin| pin.id == id).map(|pin| pin.from = after + 1))??;
        let group = self.source(key)?;
        let state = &group.pins.iter().find(|pin| pin.id == id)?.state;
        let live = state.machine.first_live_from(after + 1, budget.records + 1);
        let find = |index| Some((0, group.log().location(index)?));
        let mut payloads = group.records(live.iter().copied(), budget, find)?;
        payloads.iter_mut().for_each(|payload| payload.term = 0);
        Some(StatePiece { end: (payloads.len() == live.len()).then(|| state.clone()), payloads })
    }

    /// Returns `None` if the pin is lost.
    pub fn pinned_machine(&self, key: RaftGroupKey, id: PinId) -> Option<&M> {
        self.source(key)?.pins.iter().find(|pin| pin.id == id).map(|pin| &pin.state.machine)
    }

    pub fn unpin(&mut self, key: RaftGroupKey, id: PinId) {
        self.with_pins(key, |group| {
            group.pins.retain(|pin| pin.id != id);
            group.pins.shrink_to_fit();
        });
    }

    /// Drops the pins that keep dead payloads. Returns the number of their groups.
    pub fn give_up_pins(&mut self) -> usize {
        let keeping = self.cx.archived.keeping.iter().filter_map(|id| self.running(*id));
        let pinning = keeping.filter(|group| !group.pins.is_empty() && !group.dead_but_needed.is_empty());
        let keys: Vec<RaftGroupKey> = pinning.map(|group| group.key).collect();
        for key in &keys {
            self.with_pins(*key, |group| group.pins = Vec::new());
        }
        keys.len()
    }
}
