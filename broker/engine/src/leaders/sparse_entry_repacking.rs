//! Frees disk space held by Raft log entries whose messages are mostly gone, by copying the remaining messages into new
//! entries.
//!
//! These messages are called *survivors*. One Raft group is repacked at a time (docs/internals/decisions.md,
//! "Repacking").
//!
//! The leader looks at its groups in turn. One whose compacted log keeps much more than its messages at two looks in a
//! row gets a *pass* over the entries that were compacted at the first of them.
//!
//! Disk space is freed in segments, which groups share. So while space is short, a pass stops after one segment, and
//! resumes when the other groups have had their turn.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use holdfast_machines::ids::{MessageRef, RaftGroupId};
use holdfast_machines::queue::{LiveScan, QueueMachine, Repack, SURVIVOR_OVERHEAD_BYTES, ScannedEntry};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use crate::leaders::repacking_space::{RepackingSpace, Urgency};

const LOOKS_PER_TICK: usize = 64;
const MESSAGES_PER_TICK: usize = 8192;
const ENTRIES_PER_TICK: usize = 1024;
/// A new entry takes no more survivors from this size on, since a delivery reads all of it.
const ENTRY_BYTES: u64 = 64 << 10;
/// A group that keeps less is left alone.
const MIN_STORED_BYTES: u64 = 4 << 10;
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The headers of a new entry must not make it sparse.
const MIN_SAVED_BYTES: u64 = 64;
/// See [`crate::RepackSettings::is_eager`].
const EAGER_ONE_IN: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
struct Usage {
    stored_bytes: u64,
    live_bytes: u64,
    urgency: Urgency,
}

impl Usage {
    fn is_sparse(self) -> bool {
        let exceeds = |urgency: Urgency| self.stored_bytes * 100 > self.live_bytes * urgency.sparse_percent();
        let saves_space = self.stored_bytes >= self.live_bytes + MIN_SAVED_BYTES;
        exceeds(Urgency::Low) || saves_space && exceeds(self.urgency)
    }

    fn is_space_short(self) -> bool {
        self.urgency > Urgency::Low
    }
}

/// What is known of a group that has been sparse in this term.
#[derive(Default)]
struct Watched {
    /// The end of the compacted log at the last look, if the group was sparse then.
    sparse_up_to: Option<u64>,
    /// The usage and the last index of the last complete pass. Another pass with the same would find nothing.
    passed: Option<(Usage, u64)>,
    /// What the messages of the last pass took besides properties and body, on average. The machine does not know the
    /// size of routing keys, so small messages with long keys would seem sparse for ever.
    overhead_bytes: u64,
    /// Where the last pass has stopped for other groups; 0 if it was complete.
    resume_at: u64,
}

/// An entry whose survivors were proposed.
struct Awaited {
    index: u64,
    until: Instant,
}

struct Pass {
    group: RaftGroupId,
    usage: Usage,
    from: u64,
    up_to: u64,
    scan: LiveScan,
    /// The entries to read next.
    sparse: VecDeque<ScannedEntry>,
    awaited: Option<Awaited>,
    /// The segment of the first sparse entry.
    segment: Option<u32>,
    /// The first sparse entry that is left for the next turn.
    resume_at: Option<u64>,
    read_messages: u64,
    read_overhead_bytes: u64,
}

#[derive(Default)]
pub(crate) struct Repacker {
    /// The group that was looked at last; `None` between two turns through all groups.
    cursor: Option<RaftGroupId>,
    next_scan: Instant,
    watched: BTreeMap<RaftGroupId, Watched>,
    pass: Option<Pass>,
    space: RepackingSpace,
    /// A pass has stopped for other groups, so the next turn follows at once.
    has_stopped_pass: bool,
}

/// The machine of a group that may be repacked now.
fn repackable<'a>(group: RaftGroupId, cluster: &'a Cluster, cx: &Cx) -> Option<&'a QueueMachine> {
    let machine = cluster.replicas.hosts()?.machine(group)?.queue()?;
    (machine.version() >= MachineVersion::REPACKING && !machine.has_stream() && !cluster.is_frozen(cx))
        .then_some(machine)
}

fn is_worth_repacking(entry: &ScannedEntry, usage: Usage, cx: &Cx) -> bool {
    let is_original = entry.messages.first().is_some_and(|id| id.index == entry.index);
    let is_sampled = cx.config.repacking.is_eager && is_original && entry.index.is_multiple_of(EAGER_ONE_IN);
    usage.is_sparse() || is_sampled && !usage.is_space_short()
}

fn is_live(index: u64, machine: &QueueMachine) -> bool {
    machine.first_live_from(index, 1) == [index]
}

impl Repacker {
    /// Called when a leadership begins or ends.
    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.watched.remove(&group);
        self.pass.take_if(|pass| pass.group == group);
    }

    /// Begins a pass if one is due.
    fn look_at(&mut self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> Option<Pass> {
        let (machine, compacted) = (repackable(group, cluster, cx)?, cluster.replicas.hosts()?.compacted_log(group)?);
        let overhead_bytes = self.watched.get(&group).map_or(0, |it| it.overhead_bytes).max(SURVIVOR_OVERHEAD_BYTES);
        let urgency = self.space.urgency(group, cluster);
        // The live messages include those of the tail, which would hide as much garbage as the urgent thresholds allow.
        let stored_bytes = compacted.kept_bytes + if urgency == Urgency::Low { 0 } else { compacted.tail_bytes };
        let usage = Usage { stored_bytes, live_bytes: machine.live_bytes(overhead_bytes), urgency };
        let is_due = cx.config.repacking.is_eager || usage.is_sparse() && compacted.kept_bytes >= MIN_STORED_BYTES;
        if !is_due {
            let watched = self.watched.get_mut(&group)?;
            (watched.sparse_up_to, watched.resume_at) = (None, 0);
            return None;
        }
        let watched = self.watched.entry(group).or_default();
        let up_to = watched.sparse_up_to.replace(compacted.up_to)?;
        if watched.passed == Some((usage, up_to)) {
            return None;
        }
        let from = std::mem::take(&mut watched.resume_at);
        let (scan, sparse) = (machine.scan_live(from..=up_to)?, VecDeque::new());
        Some(Pass {
            group,
            usage,
            from,
            up_to,
            scan,
            sparse,
            awaited: None,
            segment: None,
            resume_at: None,
            read_messages: 0,
            read_overhead_bytes: 0,
        })
    }

    fn complete(&mut self, pass: &Pass) {
        let watched = self.watched.entry(pass.group).or_default();
        if let Some(index) = pass.resume_at {
            (watched.resume_at, self.has_stopped_pass) = (index, true);
            return;
        }
        watched.passed = (pass.from == 0).then_some((pass.usage, pass.up_to));
        watched.overhead_bytes = pass.read_overhead_bytes.checked_div(pass.read_messages).unwrap_or_default();
    }
}

impl Pass {
    /// Does one tick's work to find more sparse entries. False if the pass has seen all entries, or stops.
    fn search(&mut self, machine: &QueueMachine, cluster: &Cluster, cx: &Cx) -> bool {
        if self.resume_at.is_some() {
            return false;
        }
        if !self.scan.advance(MESSAGES_PER_TICK) {
            return true;
        }
        for _ in 0..ENTRIES_PER_TICK {
            let Some(entry) = self.scan.pop() else {
                let Some(next) = machine.scan_live(self.scan.last_index() + 1..=self.up_to) else { return false };
                self.scan = next;
                break;
            };
            let live_bytes = entry.bytes + entry.messages.len() as u64 * SURVIVOR_OVERHEAD_BYTES;
            let place = cluster.replicas.hosts().and_then(|host| host.place_on_disk(self.group, entry.index));
            let usage = |stored: u32| Usage { stored_bytes: stored.into(), live_bytes, ..self.usage };
            let Some(place) = place.filter(|place| is_worth_repacking(&entry, usage(place.len), cx)) else { continue };
            if self.usage.is_space_short() && *self.segment.get_or_insert(place.segment) != place.segment {
                self.resume_at = Some(entry.index);
                return false;
            }
            self.sparse.push_back(entry);
        }
        true
    }
}

impl Leaders {
    pub(crate) fn tick_repacking(&mut self, cluster: &Cluster, cx: &mut Cx) {
        self.repacking.space.tick(cluster, cx.now);
        let pass = self.repacking.pass.take().or_else(|| self.next_pass(cluster, cx));
        self.repacking.pass = pass.and_then(|pass| self.advance_pass(pass, cluster, cx));
    }

    fn next_pass(&mut self, cluster: &Cluster, cx: &Cx) -> Option<Pass> {
        if cx.now < self.repacking.next_scan {
            return None;
        }
        let mut groups = self.leaderships.led.range((self.repacking.cursor.map_or(Unbounded, Excluded), Unbounded));
        for _ in 0..LOOKS_PER_TICK {
            self.repacking.cursor = groups.next().map(|(group, _)| *group);
            let Some(group) = self.repacking.cursor else {
                if !std::mem::take(&mut self.repacking.has_stopped_pass) {
                    self.repacking.next_scan = cx.now + cx.config.repacking.interval;
                }
                break;
            };
            if self.leaderships.is_adopted(group)
                && let Some(pass) = self.repacking.look_at(group, cluster, cx)
            {
                return Some(pass);
            }
        }
        None
    }

    /// Has the next sparse entries read, once the last ones are repacked. `None` if the pass is over.
    fn advance_pass(&mut self, mut pass: Pass, cluster: &Cluster, cx: &mut Cx) -> Option<Pass> {
        let machine = repackable(pass.group, cluster, cx)?;
        if let Some(awaited) = pass.awaited.as_ref().filter(|awaited| is_live(awaited.index, machine)) {
            return (cx.now < awaited.until).then_some(pass);
        }
        let allowed_bytes = self.repacking.space.allowed_bytes(pass.group, cluster);
        if self.repacking.space.proposed_bytes >= allowed_bytes {
            return (allowed_bytes > 0).then_some(pass);
        }
        let has_more = !pass.sparse.is_empty() || pass.search(machine, cluster, cx);
        if !pass.sparse.is_empty() {
            let entries = pass.sparse.iter().map(|entry| MessageRef { index: entry.index, sub: 0 });
            self.read_for(DeferredRequest::Repack { group: pass.group }, entries, cluster, cx);
        } else if !has_more {
            self.repacking.complete(&pass);
            return None;
        }
        Some(pass)
    }

    /// Proposes the survivors of the entries that were read. Damage ends the pass, and a later one tries again.
    pub(super) fn sparse_entries_read(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(mut pass) = self.repacking.pass.take_if(|pass| pass.group == group) else { return };
        let (mut next, allowed_bytes) = (Repack::default(), self.repacking.space.allowed_bytes(group, cluster));
        while self.repacking.space.proposed_bytes + next.bytes() < allowed_bytes {
            match self.take_survivors(&mut pass, cluster, cx) {
                Ok(survivors) => next.append(survivors),
                Err(ContentUnavailable::OnDisk) => break,
                Err(ContentUnavailable::Lost) => return,
            }
            if next.bytes() >= ENTRY_BYTES {
                self.propose_repack(group, std::mem::take(&mut next), cluster, cx);
            }
        }
        self.propose_repack(group, next, cluster, cx);
        self.repacking.pass = Some(pass);
    }

    /// Takes the next entry of the pass. The result is empty if that entry is dead, or not sparse after all.
    fn take_survivors(
        &self,
        pass: &mut Pass,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Repack, ContentUnavailable> {
        let (group, index) = (pass.group, pass.sparse.front().ok_or(ContentUnavailable::OnDisk)?.index);
        let is_needed = is_live(index, repackable(group, cluster, cx).ok_or(ContentUnavailable::Lost)?);
        let payload = is_needed.then(|| self.payload_to_pack(group, index, cluster, cx)).transpose()?;
        let Some((entry, payload)) = pass.sparse.pop_front().zip(payload) else { return Ok(Repack::default()) };
        let machine = self.queue_machine(group, cluster).ok_or(ContentUnavailable::Lost)?;
        let survivors = Repack::of(&entry, &payload, machine).map_err(|error| {
            cx.event_about(group, Severity::Error, format!("entry {index} of the queue is damaged: {error}"));
            ContentUnavailable::Lost
        })?;
        pass.read_messages += entry.messages.len() as u64;
        pass.read_overhead_bytes += survivors.bytes().saturating_sub(entry.bytes);
        let usage = Usage { stored_bytes: payload.len() as u64, live_bytes: survivors.bytes(), ..pass.usage };
        if !is_worth_repacking(&entry, usage, cx) {
            return Ok(Repack::default());
        }
        pass.awaited = Some(Awaited { index, until: cx.now + APPLY_TIMEOUT });
        Ok(survivors)
    }

    fn propose_repack(&mut self, group: RaftGroupId, repack: Repack, cluster: &mut Cluster, cx: &mut Cx) {
        if repack.bytes() > 0 {
            self.repacking.space.proposed_bytes += repack.bytes();
            cx.metrics.repacked_bytes += repack.bytes();
            self.propose_apart(group, repack.into_commands(), cluster, cx);
        }
    }
}
