//! Runs Kafka log compaction for the partitions that this member leads, one at a time.
//!
//! Each partition is a stream, whose chunks another thread reads and rewrites.

use std::collections::BTreeMap;

use holdfast_journal::SpaceUse;
use holdfast_kafka::cleaner::{Pass, Proposal, Step, must_close};
use holdfast_kafka::topics::topic_of;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::{ClosedChunk, Payload, QueueCommand, Stream};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::disk_owner::{Disks, Room};
use crate::cx::Cx;
use crate::io::kafka_background_jobs::{Content, Job, KafkaJob};
use crate::io::{Output, Severity};
use crate::leaders::Leaders;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stream_reads::StreamId;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// A command that is not applied after this time was refused, which ends the pass.
const APPLIED_WITHIN: Duration = Duration::from_secs(10);
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// To see whether a pass is due, all chunks are summed up. So a stream is left alone for a second for each of these
/// sizes, which is a small part of the time that its pass takes.
const BYTES_PER_PAUSE_SECOND: u64 = 1 << 30;
/// A pass ends if it asks for one chunk this often in a row.
const MAX_READS: u32 = 10;

struct CleanerJob {
    of: StreamId,
    term: u64,
    /// `None` while the other thread has it.
    pass: Option<Box<Pass>>,
    /// A command that waits for disk space.
    held: Option<Proposal>,
    /// The result of the last command, and how long it is awaited.
    awaited: Option<ClosedChunk>,
    until: Instant,
    /// The first offset of the chunk that was read last, and how often in a row.
    reads: (u64, u32),
}

#[derive(Default)]
pub(crate) struct LogCleaner {
    work: Option<CleanerJob>,
    /// The streams that this look has not come to yet.
    waiting: Vec<StreamId>,
    next_look: Instant,
    /// When large streams, and those whose pass has failed, are looked at again.
    paused: BTreeMap<QueueId, Instant>,
}

/// A stream that is led here and may be compacted now.
fn cleanable<'a>(of: StreamId, cluster: &'a Cluster, cx: &Cx) -> Option<&'a Stream> {
    let may = cluster.leaders.leads(of.group)
        && cluster.freshness.lease_fresh_for(of.group, cx)
        && !cluster.is_frozen(cx)
        && cluster.metadata()?.topic_settings(of.queue).compacts();
    cluster.replicas.hosts().filter(|_| may)?.machine(of.group)?.queue()?.stream(of.queue)
}

impl LogCleaner {
    fn look(&mut self, cluster: &Cluster, now: Instant) {
        let Some(meta) = cluster.metadata().filter(|_| self.waiting.is_empty() && now >= self.next_look) else {
            return;
        };
        self.next_look = now + LOOK_EVERY;
        self.paused.retain(|_, until| now < *until);
        let streams = meta.compacted_streams().filter(|queue| !self.paused.contains_key(queue));
        self.waiting = streams.filter_map(|queue| Some(StreamId { group: group_of(meta, queue)?, queue })).collect();
    }

    /// Called when the other thread has taken a chunk.
    pub(crate) fn taken(&mut self, result: Result<Box<Pass>, String>, cx: &mut Cx) {
        let Some(work) = self.work.take() else { return };
        match result {
            Ok(pass) => self.work = Some(CleanerJob { pass: Some(pass), ..work }),
            Err(why) => {
                self.paused.insert(work.of.queue, cx.now + RETRY_AFTER);
                let text = format!("compaction has failed, and is retried in {} s: {why}", RETRY_AFTER.as_secs());
                cx.event_about(work.of.group, Severity::Warning, text);
            }
        }
    }
}

/// Goes on with the pass, or begins the next one that is due.
pub(crate) fn clean(leaders: &mut Leaders, cluster: &mut Cluster, cx: &mut Cx) {
    if leaders.cleaner.work.is_none() {
        leaders.cleaner.look(cluster, cx.now);
    }
    while leaders.cleaner.work.is_none()
        && let Some(of) = leaders.cleaner.waiting.pop()
    {
        leaders.cleaner.work = begin(of, leaders, cluster, cx);
    }
    if let Some(work) = leaders.cleaner.work.take_if(|work| work.pass.is_some()) {
        leaders.cleaner.work = step(work, leaders, cluster, cx);
    }
}

fn begin(of: StreamId, leaders: &mut Leaders, cluster: &mut Cluster, cx: &mut Cx) -> Option<CleanerJob> {
    let stream = cleanable(of, cluster, cx).filter(|_| leaders.leaderships.is_adopted(of.group))?;
    let (meta, now_ms) = (cluster.metadata()?, leaders.time_of(of.group, cluster, cx));
    let settings = meta.topic_settings(of.queue);
    let (topic, memory_bytes) = (topic_of(meta, of.queue)?, cx.config.budgets.compaction_bytes);
    let pass = Pass::begin(of.queue, topic, stream, settings, now_ms, memory_bytes, cx.rng.next_u128());
    if let seconds @ 1.. = stream.bytes() / BYTES_PER_PAUSE_SECOND {
        leaders.cleaner.paused.insert(of.queue, cx.now + Duration::from_secs(seconds));
    }
    if must_close(stream, settings, now_ms) {
        leaders.propose_own(of.group, vec![QueueCommand::CloseChunk { queue: of.queue }], cluster, cx);
    }
    Some(CleanerJob {
        of,
        term: cluster.leaders.own_term(of.group)?,
        pass: Some(pass?.into()),
        held: None,
        awaited: None,
        until: cx.now,
        reads: (0, 0),
    })
}

/// Returns `None` if the pass is over.
fn step(mut work: CleanerJob, leaders: &mut Leaders, cluster: &mut Cluster, cx: &mut Cx) -> Option<CleanerJob> {
    let group = work.of.group;
    let stream = cleanable(work.of, cluster, cx).filter(|_| cluster.leaders.own_term(group) == Some(work.term))?;
    if work.awaited.is_some_and(|result| !Proposal::is_applied(result, stream)) {
        return (cx.now < work.until).then_some(work);
    }
    let step = match work.held.take() {
        Some(proposal) => Step::Propose(proposal),
        None => work.pass.as_mut()?.step(stream),
    };
    match step {
        Step::Read(chunk) => {
            work.reads = (chunk.first, if work.reads.0 == chunk.first { work.reads.1 + 1 } else { 1 });
            let host = cluster.replicas.hosts().filter(|_| work.reads.1 < MAX_READS)?;
            let find = |payload: Payload| match host.place_on_disk(group, payload.index) {
                Some(location) => Some((payload, Content::OnDisk(location))),
                None => Some((payload, Content::Here(host.payload_now(group, payload.index).ok()?))),
            };
            let payloads = stream.payloads_in(chunk).map(find).collect::<Option<_>>()?;
            cx.outputs
                .push_back(Output::Kafka(KafkaJob(Job::Clean { pass: work.pass.take()?, chunk, payloads }.into())));
            Some(CleanerJob { awaited: None, ..work })
        }
        Step::Propose(proposal) if !has_room(group, &proposal.command, cluster) => {
            Some(CleanerJob { held: Some(proposal), awaited: None, ..work })
        }
        Step::Propose(Proposal { command, result }) => {
            leaders.propose_alone(group, command, cluster, cx);
            Some(CleanerJob { awaited: Some(result), until: cx.now + APPLIED_WITHIN, ..work })
        }
        Step::End(command) => {
            leaders.propose_own(group, vec![command], cluster, cx);
            leaders.cleaner.next_look = cx.now + LOOK_EVERY;
            None
        }
    }
}

/// Compaction takes space before it frees any, but may be what ends an alarm.
fn has_room(group: RaftGroupId, command: &QueueCommand, cluster: &Cluster) -> bool {
    let room = |by| Disks(cluster).room_in(group, command.disk_effect().bytes(), by);
    room(SpaceUse::UrgentRepacking) != Room::Lacking || room(SpaceUse::SlowMove) == Room::Now
}
