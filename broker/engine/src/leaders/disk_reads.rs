//! Reads paged-out messages from the disk on another thread, while the member does other work.
//!
//! The request that needs the messages is then handled again from its beginning. Its answer therefore shows the present
//! state of the group.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_journal::{Location, ReadError};
use holdfast_machines::ids::{BootId, ConsumerId, MemberId, MessageRef, QueueId, RaftGroupId};
use holdfast_machines::invariant;
use holdfast_machines::queue::QueueEffect;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::payload_reads::{PayloadReadJob, PayloadsRead};
use crate::io::{Output, Severity};
use crate::leaders::Leaders;
use crate::leaders::assignments::SearchedQueue;
use crate::leaders::head_timestamps::Head;
use crate::leaders::jobs::QueueTask;
use crate::leaders::message_peek::Peek;
use crate::leaders::oldest_message_age::OldMessage;

/// The most bytes of payloads in one [`PayloadReadJob`], unless a single payload is longer.
const MAX_BYTES: u64 = 4 << 20;
/// A disk that takes longer for one reading is too slow. Usual disks take a small part of this time.
const SLOW_READ: Duration = Duration::from_secs(5);
/// If no other member could become leader, another hand-over is tried after this time.
const TRY_AGAIN: Duration = Duration::from_secs(10);
/// The most consumers that are remembered as reading from the disk. Deliveries to a forgotten consumer only get slower.
const MAX_BEHIND: usize = 10_000;

/// The gateway `from` requests a consumer's deliveries with numbers above `after`.
#[derive(Clone, Copy)]
pub(crate) struct DeliveriesRequest {
    pub group: RaftGroupId,
    pub queue: QueueId,
    pub consumer: ConsumerId,
    pub after: u64,
    pub from: MemberId,
}

/// A request that is handled again once its messages were read.
pub(crate) enum DeferredRequest {
    /// A gateway's request for deliveries that its consumer has missed.
    Deliveries(DeliveriesRequest),
    /// The answer to a `basic.get`, from the entry at `index`. `call` is the boot and number of the call.
    Get { group: RaftGroupId, index: u64, call: (BootId, u64), effect: QueueEffect },
    /// The publishing of a group's dead letters.
    DeadLetters { group: RaftGroupId },
    /// A request to show the messages of a queue.
    Peek { group: RaftGroupId, peek: Peek },
    /// A request for the age of a queue's oldest message.
    Arrival(OldMessage),
    /// A request for the timestamp of a queue's first message.
    Head(Head),
    /// The packing of a chunk of the group's stream.
    Pack { group: RaftGroupId },
    /// The repacking of the group's sparse entries.
    Repack { group: RaftGroupId },
    /// The search for messages that consumers select.
    Search(SearchedQueue),
    /// A job, or a person's search.
    Job(QueueTask),
}

/// Who waits for a reading. Each asker has at most one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReadRequester {
    Consumer(ConsumerId),
    Get(RaftGroupId, BootId, u64),
    DeadLetters(RaftGroupId),
    Pack(RaftGroupId),
    Repack(RaftGroupId),
    Peek(MemberId, u64),
    Arrival(QueueId),
    Head(QueueId),
    Search(QueueId),
    Job(QueueTask),
}

impl DeferredRequest {
    fn requester(&self) -> ReadRequester {
        match self {
            Self::Deliveries(request) => ReadRequester::Consumer(request.consumer),
            Self::Get { group, call: (boot, seq), .. } => ReadRequester::Get(*group, *boot, *seq),
            Self::DeadLetters { group } => ReadRequester::DeadLetters(*group),
            Self::Pack { group } => ReadRequester::Pack(*group),
            Self::Repack { group } => ReadRequester::Repack(*group),
            Self::Peek { peek, .. } => ReadRequester::Peek(peek.from, peek.number),
            Self::Arrival(old) => ReadRequester::Arrival(old.queue),
            Self::Head(head) => ReadRequester::Head(head.queue),
            Self::Search(searched) => ReadRequester::Search(searched.queue),
            Self::Job(task) => ReadRequester::Job(*task),
        }
    }

    fn group(&self) -> RaftGroupId {
        match self {
            Self::Deliveries(DeliveriesRequest { group, .. })
            | Self::Get { group, .. }
            | Self::DeadLetters { group }
            | Self::Pack { group }
            | Self::Repack { group }
            | Self::Peek { group, .. }
            | Self::Search(SearchedQueue { group, .. })
            | Self::Job(QueueTask { of: SearchedQueue { group, .. }, .. })
            | Self::Head(Head { group, .. })
            | Self::Arrival(OldMessage { group, .. }) => *group,
        }
    }
}

struct InFlightRead {
    asked: DeferredRequest,
    /// When the reading counts as late.
    late_at: Instant,
}

#[derive(Default)]
pub(crate) struct Reads {
    last: u64,
    in_flight: BTreeMap<u64, InFlightRead>,
    /// The reading in `in_flight` that each asker waits for.
    requesters: BTreeMap<ReadRequester, u64>,
    /// Payloads that were read since the last round ended.
    read: BTreeMap<Location, Result<Bytes, ReadError>>,
    /// Consumers whose gateways lack a message that is on the disk. The gateways ask for this message and all later
    /// ones, so later deliveries are not sent unasked.
    behind: BTreeSet<ConsumerId>,
}

impl Reads {
    /// The payload at this location, if it was read for this round.
    pub(crate) fn payload(&self, location: &Location) -> Option<Result<Bytes, ReadError>> {
        self.read.get(location).cloned()
    }

    pub(crate) fn end_round(&mut self) {
        self.read.clear();
    }

    pub(crate) fn is_behind(&self, consumer: &ConsumerId) -> bool {
        self.behind.contains(consumer)
    }

    pub(crate) fn fell_behind(&mut self, consumer: ConsumerId) {
        if self.behind.len() >= MAX_BEHIND {
            self.behind.clear();
        }
        self.behind.insert(consumer);
    }

    pub(crate) fn caught_up(&mut self, consumer: &ConsumerId) {
        self.behind.remove(consumer);
    }

    pub(crate) fn is_reading_dead_letters_of(&self, group: RaftGroupId) -> bool {
        self.requesters.contains_key(&ReadRequester::DeadLetters(group))
    }

    /// How many readings of first messages are under way.
    pub(crate) fn of_heads(&self) -> usize {
        self.requesters.range(ReadRequester::Head(QueueId(0))..=ReadRequester::Head(QueueId(u64::MAX))).count()
    }

    /// Called when the group's leader or term has changed. Gateways that still need the messages ask again.
    pub(crate) fn forget(&mut self, group: RaftGroupId) {
        let of_group: Vec<u64> =
            self.in_flight.iter().filter(|(_, it)| it.asked.group() == group).map(|(id, _)| *id).collect();
        for id in of_group {
            self.take(id);
        }
    }

    fn take(&mut self, id: u64) -> Option<DeferredRequest> {
        let taken = self.in_flight.remove(&id)?.asked;
        self.requesters.remove(&taken.requester());
        invariant!(self.requesters.len() == self.in_flight.len(), "each reading has exactly one asker");
        Some(taken)
    }

    /// Ends a reading. Later readings may have waited for it and not for the disk, so they get more time.
    fn is_done(&mut self, id: u64, now: Instant) -> Option<DeferredRequest> {
        for later in self.in_flight.range_mut(id + 1..) {
            later.1.late_at = later.1.late_at.max(now + SLOW_READ);
        }
        self.take(id)
    }

    /// The groups whose messages were not read in time. A group is returned again after [`TRY_AGAIN`].
    fn late(&mut self, now: Instant) -> BTreeSet<RaftGroupId> {
        let mut groups = BTreeSet::new();
        for late in self.in_flight.values_mut().filter(|it| now >= it.late_at) {
            late.late_at = now + TRY_AGAIN;
            groups.insert(late.asked.group());
        }
        groups
    }
}

/// Reports a damaged payload that no request waits for any more. Another member may lead the group by now, but the
/// copy here must still be repaired.
fn nobody_waits_for(read: PayloadsRead, replicas: &mut Replicas, cx: &mut Cx) {
    if let Some((group, index, location, error)) = read.lost {
        replicas.payload_lost(group, index, location, &error, cx);
    }
}

impl Leaders {
    /// Reads messages of a group from the disk, and then handles the request `asked` again.
    pub(crate) fn read_for(
        &mut self,
        asked: DeferredRequest,
        messages: impl Iterator<Item = MessageRef>,
        cluster: &Cluster,
        cx: &mut Cx,
    ) {
        let asker = asked.requester();
        // This asker already waits for a reading. Handle the new request after it, instead of the earlier one.
        if let Some(before) = self.reads.requesters.get(&asker).and_then(|id| self.reads.in_flight.get_mut(id)) {
            before.asked = asked;
            return;
        }
        let id = self.read_ahead(asked.group(), messages, cluster, cx);
        self.reads.requesters.insert(asker, id);
        self.reads.in_flight.insert(id, InFlightRead { asked, late_at: cx.now + SLOW_READ });
        invariant!(self.reads.requesters.len() == self.reads.in_flight.len(), "each asker has exactly one reading");
    }

    /// Hands over the leadership of groups whose messages this disk does not return in time. Another disk may be
    /// faster.
    pub(crate) fn tick_reads(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        for group in self.reads.late(cx.now) {
            if cluster.replicas.hosts_mut().is_some_and(|host| host.hand_over(group)) {
                let text = "a disk read has stalled for 5 s: transferring leadership of the queue";
                cx.event_about(group, Severity::Warning, text);
            }
        }
    }

    /// Starts to read the messages, and returns the number of the reading. Even if no request waits for them, the
    /// operating system then has them in its cache.
    pub(crate) fn read_ahead(
        &mut self,
        group: RaftGroupId,
        messages: impl Iterator<Item = MessageRef>,
        cluster: &Cluster,
        cx: &mut Cx,
    ) -> u64 {
        let mut seen = BTreeSet::new();
        let indexes = messages.map(|it| cluster.replicas.stored_at(group, it).index).filter(|it| seen.insert(*it));
        let host = cluster.replicas.hosts();
        let place = |index: u64| Some((index, host?.place_on_disk(group, index)?));
        let mut bytes = 0;
        let fits = |(_, location): &(u64, Location)| {
            let before = bytes;
            bytes += u64::from(location.len);
            before == 0 || bytes <= MAX_BYTES
        };
        let places: Vec<(u64, Location)> = indexes.filter_map(place).take_while(fits).collect();
        self.reads.last += 1;
        let id = self.reads.last;
        cx.outputs.push_back(Output::Read(PayloadReadJob { id, group, places }));
        id
    }

    pub(crate) fn payloads_read(&mut self, read: PayloadsRead, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(asked) = self.reads.is_done(read.id, cx.now) else {
            nobody_waits_for(read, &mut cluster.replicas, cx);
            return;
        };
        self.reads.read.extend(read.payloads);
        match asked {
            DeferredRequest::Deliveries(request) => self.send_outstanding(request, cluster, cx),
            DeferredRequest::Get { group, index, effect, .. } => {
                let may_leave = cluster.replicas.hosts().is_some_and(|host| host.may_emit(group, cx.now));
                if cluster.effect_barrier.holds_back(group, cx.now) || !may_leave {
                    cluster.effect_barrier.hold_back(group, index, effect);
                } else {
                    self.route_effect(group, index, effect, cluster, cx);
                }
            }
            DeferredRequest::DeadLetters { group } => self.dead_letters.schedule_check(group),
            DeferredRequest::Pack { group } => self.advance_packing(group, cluster, cx),
            DeferredRequest::Repack { group } => self.sparse_entries_read(group, cluster, cx),
            DeferredRequest::Peek { peek, .. } => self.peek_messages(peek, cluster, cx),
            DeferredRequest::Head(head) => self.head_read(head, cluster, cx),
            DeferredRequest::Search(searched) => self.search_read(searched, cluster, cx),
            DeferredRequest::Job(task) => self.jobs.was_read(task),
            DeferredRequest::Arrival(old) => self.look_up_arrival(old, cluster, cx),
        }
    }

    pub(crate) fn comes_from_disk(&self, consumer: &ConsumerId) -> bool {
        self.reads.is_behind(consumer)
    }
}
