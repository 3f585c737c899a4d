//! Checks each restore point of the backup archive by rebuilding the cluster's state from it.
//!
//! This happens as soon as the index page that lists the point is stored. Each Raft group must equal its source at the
//! same log index, and the messages must be those of the point's time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use holdfast_archive::{Archive, Error, Head, Item, Piece, Plan, PointRef, Reader, Target};
use holdfast_journal::RaftGroupKey;
use holdfast_machines::codec::message_at;
use holdfast_machines::ids::{MessageRef, RaftGroupId};
use holdfast_machines::{AnyMachine, ApplyMeta, Machine};
use holdfast_replica::{group_key, is_machine_payload};

use super::client_history::{ClientHistory, Contents};
use crate::Violation;
use crate::client::DEAD_LETTER_QUEUE;
use crate::invariants::Invariants;
use crate::ledger::{MessageId, decode_body};
use crate::world::EPOCH_MS;

/// What a point holds.
pub struct CheckedPoint {
    pub mark: PointRef,
    pub is_exact: bool,
    pub digests: BTreeMap<RaftGroupId, u64>,
    pub contents: Contents,
    /// The messages of `contents` that have left their queue as dead letters, or do so when their consumer ends.
    pub letters: BTreeSet<MessageId>,
    /// Those of them that a consumer has taken from the dead-letter queue, before their source has heard that they arrived.
    pub taken_letters: BTreeSet<MessageId>,
}

#[derive(Default)]
struct RaftGroup {
    machine: Option<AnyMachine>,
    payloads: BTreeMap<u64, Bytes>,
    ids: BTreeMap<MessageRef, MessageId>,
}

/// What the time of a point says about the virtual time at which it was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Clocks {
    #[default]
    Right,
    /// Some are wrong, but all members knew the agreed time before.
    SomeWrong,
    /// A member has started among wrong clocks, and may know no agreed time.
    NoClusterTime,
}

#[derive(Default)]
pub struct PointChecker {
    pub head: Head,
    pub points: BTreeMap<u64, CheckedPoint>,
    clocks: Clocks,
    /// The highest index that a page has had of each group.
    archived: BTreeMap<RaftGroupKey, u64>,
    reader: Reader,
    groups: BTreeMap<RaftGroupKey, RaftGroup>,
}

impl From<Error> for Violation {
    fn from(error: Error) -> Self {
        Self(error.to_string())
    }
}

impl PointChecker {
    /// Reads the new pages. Returns a line for the trace for each.
    ///
    /// # Errors
    /// A page or a point is wrong.
    pub fn follow(
        &mut self,
        archive: &Archive,
        history: &ClientHistory,
        sources: &Invariants,
        now_us: u64,
    ) -> Result<Vec<String>, Violation> {
        let mut lines = Vec::new();
        let unreadable = |error: Error| format!("the archive cannot be read: {error}");
        while archive.follow_some(&mut self.head, 1).map_err(unreadable)? {
            for (group, incarnation, index) in self.head.all_archived() {
                self.archived.insert(group_key(group, incarnation), index);
            }
            let mut line = format!("page {} is stored, {:?}", self.head.page, self.head.ownership);
            for number in self.points.len() as u64 + 1..=self.head.newest.map_or(0, |newest| newest.point) {
                let plan = archive.plan(&self.head, &Target::Point(number), true).map_err(unreadable)?;
                let checked = self.audit(archive, &plan, history, sources, now_us);
                self.points.insert(number, checked.map_err(|Violation(why)| format!("point {number}: {why}"))?);
                let at_ms = plan.point.time_ms.saturating_sub(EPOCH_MS);
                line += &format!("; point {number} of {at_ms} ms, behind {:?}", plan.behind);
            }
            lines.push(line);
        }
        Ok(lines)
    }

    pub fn clock_jumps(&mut self) {
        self.clocks = self.clocks.max(Clocks::SomeWrong);
    }

    pub fn member_starts(&mut self) {
        if self.clocks != Clocks::Right {
            self.clocks = Clocks::NoClusterTime;
        }
    }

    pub(super) fn has_right_clocks(&self) -> bool {
        self.clocks == Clocks::Right
    }

    pub fn archived(&self, key: RaftGroupKey) -> u64 {
        self.archived.get(&key).copied().unwrap_or(0)
    }

    pub fn newest(&self) -> Option<&CheckedPoint> {
        self.points.values().next_back()
    }

    /// Checks that a reader has the machines of this point.
    ///
    /// # Errors
    /// They differ.
    pub fn compare<'a>(
        &self,
        point: u64,
        machines: impl Iterator<Item = (RaftGroupId, &'a AnyMachine)>,
    ) -> Result<(), Violation> {
        let read: BTreeMap<RaftGroupId, u64> = machines.map(|(group, machine)| (group, machine.digest())).collect();
        match self.points.get(&point).map(|checked| &checked.digests) {
            Some(digests) if *digests == read => Ok(()),
            digests => Err(Violation(format!("a reader has {read:?} at point {point}, which is {digests:?}"))),
        }
    }

    fn audit(
        &mut self,
        archive: &Archive,
        plan: &Plan,
        history: &ClientHistory,
        sources: &Invariants,
        now_us: u64,
    ) -> Result<CheckedPoint, Violation> {
        let keys: BTreeSet<RaftGroupKey> =
            plan.places.iter().map(|(id, place)| group_key(*id, place.incarnation)).collect();
        self.groups.retain(|key, _| keys.contains(key));
        let groups = &mut self.groups;
        self.reader.advance(archive, plan, |Item { group, incarnation, piece }| {
            let key = group_key(group, incarnation);
            groups.entry(key).or_default().take(key, piece, sources).map_err(|why| Violation(format!("{key}: {why}")))
        })?;
        let (digests, contents, letters, taken_letters) = Default::default();
        let mut checked = CheckedPoint {
            mark: plan.point,
            is_exact: plan.behind.is_empty(),
            digests,
            contents,
            letters,
            taken_letters,
        };
        for (key, group) in &mut self.groups {
            group.add_to(RaftGroupId(key.group), &mut checked).map_err(|why| Violation(format!("{key}: {why}")))?;
        }
        if plan.base.complete == plan.point {
            self.check_base(archive, plan)?;
        }
        let current = self.current_queues(plan)?;
        let is_behind = |queue: &str| current.get(queue).map_or(plan.behind.contains(&RaftGroupId::META), |is| !is);
        let moments = self.moments_of(plan.point, now_us);
        let is_taken = |id: &MessageId| history.was_settling(DEAD_LETTER_QUEUE, *id, *moments.end());
        checked.taken_letters = checked.letters.iter().copied().filter(is_taken).collect();
        history.check(&checked.contents, is_behind, moments)?;
        Ok(checked)
    }

    /// A reader that begins with this base must get the payloads of one that has followed all entries.
    fn check_base(&self, archive: &Archive, plan: &Plan) -> Result<(), Violation> {
        let mut read = BTreeMap::new();
        Reader::all().advance(archive, plan, |Item { group, incarnation, piece }| {
            if let Piece::Payload { index, payload } | Piece::Entry { index, payload, .. } = piece {
                read.insert((group_key(group, incarnation), index), payload);
            }
            Ok::<(), Violation>(())
        })?;
        for (key, group) in &self.groups {
            if let Some((index, _)) = group.payloads.iter().find(|(index, it)| read.get(&(*key, **index)) != Some(it)) {
                return Err(Violation(format!("its base lacks payload {index} of {key}, or has another")));
            }
        }
        Ok(())
    }

    /// Tells for each queue of the point's metadata whether it is not behind. Checks that the point has their groups.
    fn current_queues(&self, plan: &Plan) -> Result<BTreeMap<String, bool>, Violation> {
        let meta = self.groups.values().next().and_then(|group| group.machine.as_ref()?.meta());
        let (meta, mut current) = (meta.ok_or("it has no metadata")?, BTreeMap::new());
        for (group, info) in meta.groups().filter(|(group, _)| *group != RaftGroupId::META) {
            let is_behind = plan.behind.contains(&group);
            let is_placed = plan.places.get(&group).is_some_and(|place| place.incarnation == info.incarnation);
            if !is_placed && !is_behind && !plan.behind.contains(&RaftGroupId::META) {
                return Err(Violation(format!(
                    "group {group} is not behind, and not in the incarnation of the metadata"
                )));
            }
            let queues = info.queues.iter().filter_map(|queue| meta.queue(*queue));
            current.extend(queues.map(|queue| (queue.name.to_string(), !is_behind)));
        }
        match plan.places.keys().find(|group| meta.group(**group).is_none()) {
            Some(group) if plan.behind.is_empty() => Err(Violation(format!("group {group} is not in its metadata"))),
            _ => Ok(current),
        }
    }

    /// The virtual times at which a point with this time may have been made.
    pub(super) fn moments_of(&self, point: PointRef, now_us: u64) -> RangeInclusive<u64> {
        let at_us = point.time_ms.saturating_sub(EPOCH_MS) * 1000;
        match self.clocks {
            Clocks::Right => at_us..=at_us + 999,
            Clocks::SomeWrong => at_us.saturating_sub(500_000)..=at_us + 500_000,
            Clocks::NoClusterTime => 1..=now_us,
        }
    }
}

impl RaftGroup {
    fn take(&mut self, key: RaftGroupKey, piece: Piece, sources: &Invariants) -> Result<(), Violation> {
        let (index, machine) = match piece {
            Piece::Payload { index, payload } => {
                self.payloads.insert(index, payload);
                return Ok(());
            }
            Piece::Machine { index, snapshot, .. } => {
                (index, self.machine.insert(AnyMachine::restore(&snapshot).map_err(|error| error.to_string())?))
            }
            Piece::Entry { index, term, payload } => {
                let machine = self.machine.as_mut().ok_or("an entry comes before any state")?;
                if is_machine_payload(&payload) {
                    let applied = machine.apply(&ApplyMeta { index, term }, &payload, &mut Vec::new());
                    applied.map_err(|error| format!("entry {index}: {error}"))?;
                    self.payloads.insert(index, payload);
                }
                (index, machine)
            }
        };
        match sources.digest_at(key, index) {
            Some(source) if source != machine.digest() => {
                Err(Violation(format!("it differs from its source at index {index}")))
            }
            _ => Ok(()),
        }
    }

    fn add_to(&mut self, group: RaftGroupId, checked: &mut CheckedPoint) -> Result<(), Violation> {
        let machine = self.machine.as_mut().ok_or("it has no machine")?;
        machine.take_dead();
        checked.digests.insert(group, machine.digest());
        let live = machine.live_indexes();
        self.payloads.retain(|index, _| live.binary_search(index).is_ok());
        let Some(mut machine) = machine.queue().cloned() else { return Ok(()) };
        machine.forget_gateways();
        for (queue, _) in machine.queues() {
            let messages = machine.messages(queue).unwrap_or_default();
            let ids =
                messages.into_iter().map(|(at, _)| self.id_of(machine.stored_at(at))).collect::<Result<_, _>>()?;
            checked.contents.insert(machine.queue_name(queue).map_or("", |(_, name)| name).to_owned(), ids);
        }
        for letter in machine.dead_letters().chain(machine.parked_dead_letters(0)) {
            checked.letters.insert(self.id_of(machine.stored_at(letter.message))?);
        }
        Ok(())
    }

    fn id_of(&mut self, at: MessageRef) -> Result<MessageId, Violation> {
        let payload = self.payloads.get(&at.index).ok_or_else(|| format!("the contents of {at:?} are not there"))?;
        let read = || decode_body(&message_at(payload, at.sub).ok()?.body);
        let id = self.ids.get(&at).copied().or_else(read).ok_or_else(|| format!("{at:?} is damaged"))?;
        self.ids.insert(at, id);
        Ok(id)
    }
}
