//! Merges the many small Raft log entries of a stream into large ones, on the stream's leader.
//!
//! A merged entry is a *pack*, and has all messages of one *chunk*, a range of consecutive offsets.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use holdfast_journal::SpaceUse;
use holdfast_machines::ids::{MessageRef, QueueId, RaftGroupId};
use holdfast_machines::queue::{Pack, Packer, QueueCommand};
use holdfast_machines::time::{Duration, Instant, Stamp};

use crate::cluster::Cluster;
use crate::cluster::disk_owner::{Disks, Room};
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use crate::leaders::merge_entries_on_followers::{PackBuilders, is_worth_asking, stream_of};
use crate::peer_protocol::stream_reads::StreamId;

/// The most streams that are packed at the same time, one chunk each.
const PACKED_AT_ONCE: usize = 4;
/// A pack that is not applied after this time no longer keeps other chunks waiting.
const WAIT_FOR_PACK: Duration = Duration::from_secs(10);

enum Step {
    Reading(Packer),
    /// The followers may still be building theirs.
    Built(Box<Pack>),
    Proposed {
        until: Instant,
    },
}

/// The packing of one chunk.
struct Job {
    queue: QueueId,
    first: u64,
    step: Step,
    builders: PackBuilders,
}

#[derive(Default)]
pub(crate) struct StreamPacker {
    /// The streams that may have a chunk to pack, in turn.
    waiting: VecDeque<(RaftGroupId, QueueId)>,
    jobs: BTreeMap<RaftGroupId, Job>,
    /// The offset below which each group's chunks were tried in this term. A chunk that cannot be packed, for example
    /// because a payload is being repaired, is left to the next term.
    tried: BTreeMap<RaftGroupId, u64>,
}

impl StreamPacker {
    /// Called when a leadership begins or ends.
    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.waiting.retain(|(waiting, _)| *waiting != group);
        self.jobs.remove(&group);
        self.tried.remove(&group);
    }

    pub(super) fn builders(&mut self, group: RaftGroupId, first: u64) -> Option<&mut PackBuilders> {
        self.jobs.get_mut(&group).filter(|job| job.first == first).map(|job| &mut job.builders)
    }

    fn enqueue(&mut self, group: RaftGroupId, queue: QueueId) {
        if !self.jobs.contains_key(&group) && !self.waiting.contains(&(group, queue)) {
            self.waiting.push_back((group, queue));
        }
    }

    fn end_job(&mut self, group: RaftGroupId) {
        if let Some(job) = self.jobs.remove(&group) {
            self.enqueue(group, job.queue);
        }
    }
}

impl Leaders {
    /// The command that an entry with this stamp needs, if a stream is about to skip offsets. The bootstrap member of a
    /// restored cluster has no cluster time until other members have joined, so its stamps show the time of the backup.
    pub(super) fn clock_for_jump(
        &self,
        group: RaftGroupId,
        stamp: Stamp,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Option<QueueCommand> {
        let Stamp::NoClusterTime(_) = stamp else { return None };
        let must_jump = self.queue_machine(group, cluster)?.streams().any(|(_, stream)| stream.must_jump());
        must_jump.then(|| QueueCommand::LeadersClock { now_ms: cluster.time.best_time_ms(cx) })
    }

    /// Takes up the packing that the group's last leader has left.
    pub(super) fn take_over_packing(&mut self, group: RaftGroupId, cluster: &Cluster) {
        let streams = self.queue_machine(group, cluster).into_iter().flat_map(|machine| machine.streams());
        let loose = streams.filter(|(_, stream)| stream.next_to_pack(0).is_some()).map(|(queue, _)| queue);
        for queue in loose.collect::<Vec<_>>() {
            self.packing.enqueue(group, queue);
        }
    }

    /// Called when a chunk of a stream was closed or packed.
    pub(super) fn pack_due(&mut self, group: RaftGroupId, queue: QueueId, cluster: &mut Cluster, cx: &mut Cx) {
        if self.packing.jobs.get(&group).is_some_and(|job| !self.is_loose(group, job, cluster)) {
            self.packing.end_job(group);
        }
        self.propose_pack(group, cluster, cx);
        self.packing.enqueue(group, queue);
        self.begin_jobs(cluster, cx);
    }

    /// Tells whether the job's chunk is neither packed nor dropped.
    fn is_loose(&self, group: RaftGroupId, job: &Job, cluster: &Cluster) -> bool {
        let stream = self.queue_machine(group, cluster).and_then(|machine| machine.stream(job.queue));
        stream.is_some_and(|stream| stream.next_to_pack(job.first) == Some(job.first))
    }

    pub(crate) fn tick_packing(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let is_late = |job: &Job| matches!(job.step, Step::Proposed { until } if until <= cx.now);
        let over =
            self.packing.jobs.iter().filter(|(group, job)| is_late(job) || !self.is_loose(**group, job, cluster));
        for group in over.map(|(group, _)| *group).collect::<Vec<_>>() {
            self.packing.end_job(group);
        }
        for group in self.packing.jobs.keys().copied().collect::<Vec<_>>() {
            self.propose_pack(group, cluster, cx);
        }
        self.follower_packs.tick(cx.now);
        self.begin_jobs(cluster, cx);
    }

    fn begin_jobs(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        // A job that fails at once lines up again, and is not continued before the next call.
        for _ in 0..self.packing.waiting.len() {
            if self.packing.jobs.len() >= PACKED_AT_ONCE || cluster.is_frozen(cx) {
                return;
            }
            let Some((group, queue)) = self.packing.waiting.pop_front() else { return };
            let from = self.packing.tried.get(&group).copied().unwrap_or_default();
            let stream = self.queue_machine(group, cluster).and_then(|machine| machine.stream(queue));
            let packer = stream.and_then(|stream| stream.packer(stream.next_to_pack(from)?));
            let Some(packer) = packer.filter(|_| self.leaderships.is_adopted(group)) else { continue };
            let first = packer.first();
            let builders = match stream.is_some_and(|stream| is_worth_asking(stream, &packer)) {
                true => PackBuilders::ask(StreamId { group, queue }, first, cluster, cx),
                false => PackBuilders::default(),
            };
            self.packing.tried.insert(group, first + 1);
            self.packing.jobs.insert(group, Job { queue, first, step: Step::Reading(packer), builders });
            self.advance_packing(group, cluster, cx);
        }
    }

    /// Adds the payloads that are at hand to the group's pack. Then proposes the pack, or has more payloads read.
    pub(super) fn advance_packing(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(mut job) = self.packing.jobs.remove(&group) else {
            return self.advance_follower_pack(group, cluster, cx);
        };
        if !self.is_loose(group, &job, cluster) {
            return self.packing.enqueue(group, job.queue);
        }
        if let Step::Reading(mut packer) = job.step {
            job.step = match self.fill(group, &mut packer, cluster, cx) {
                Err(ContentUnavailable::Lost) => return self.packing.enqueue(group, job.queue),
                Err(ContentUnavailable::OnDisk) => {
                    let missing = packer.missing().map(|index| MessageRef { index, sub: 0 });
                    self.read_for(DeferredRequest::Pack { group }, missing, cluster, cx);
                    Step::Reading(packer)
                }
                Ok(()) => Step::Built(Box::new(packer.finish())),
            };
        }
        self.packing.jobs.insert(group, job);
        self.propose_pack(group, cluster, cx);
    }

    /// Proposes the group's pack if it is built, and no follower is waited for.
    pub(super) fn propose_pack(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(Job { queue, first, step, builders }) = self.packing.jobs.get_mut(&group) else { return };
        let (Step::Built(pack), Some(stream)) = (&mut *step, stream_of(group, *queue, cluster)) else { return };
        if builders.are_awaited(stream, *first, cx.now) {
            return;
        }
        if cluster.is_frozen(cx) || stream.next_to_pack(*first) != Some(*first) {
            self.packing.tried.insert(group, *first);
            return self.packing.end_job(group);
        }
        if Disks(cluster).room_in(group, pack.contents.len() as u64, SpaceUse::UrgentRepacking) == Room::Lacking {
            return;
        }
        cluster.network.compressor.packs.proposing(group, &pack.contents, &builders.built, cx.now);
        let command = QueueCommand::Pack { queue: *queue, pack: std::mem::take(pack) };
        *step = Step::Proposed { until: cx.now + WAIT_FOR_PACK };
        self.propose_alone(group, command, cluster, cx);
    }

    pub(super) fn fill(
        &self,
        group: RaftGroupId,
        packer: &mut Packer,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), ContentUnavailable> {
        loop {
            let Some(index) = packer.missing().next() else { return Ok(()) };
            if let Err(error) = packer.add(&self.payload_to_pack(group, index, cluster, cx)?) {
                cx.event_about(group, Severity::Error, format!("entry {index} of the stream is damaged: {error}"));
                return Err(ContentUnavailable::Lost);
            }
        }
    }

    /// A chunk has thousands of payloads, so even those in the cache of the operating system are read on another thread.
    pub(super) fn payload_to_pack(
        &self,
        group: RaftGroupId,
        index: u64,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Bytes, ContentUnavailable> {
        let host = cluster.replicas.hosts().ok_or(ContentUnavailable::Lost)?;
        let Some(location) = host.place_on_disk(group, index) else {
            return host.payload_now(group, index).map_err(|_| ContentUnavailable::Lost);
        };
        self.reads.payload(&location).ok_or(ContentUnavailable::OnDisk)?.map_err(|error| {
            cluster.replicas.payload_lost(group, index, location, &error, cx);
            ContentUnavailable::Lost
        })
    }
}
