//! Answers the internal queries that reach this member as a Kafka partition leader, group coordinator or transaction
//! coordinator.
//!
//! Members send them on behalf of their Kafka clients.
//!
//! Like confirms and deliveries, responses leave only under a proven lease, and not while a backup has closed the
//! effect barrier.

use std::collections::BTreeMap;

use holdfast_kafka::groups::BudgetKind;
use holdfast_kafka::messages::ToList;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::queue::{QueueMachine, QueueReply, Stream};
use holdfast_machines::time::{Duration, Instant};

use super::coordinator::CoordinatorRunner;
use super::coordinator_forwarding::consumer_groups_queue;
use super::pending_queries::ANSWER_WITHIN;
use super::request_context::KafkaShared;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::kafka::{
    Bounds, KafkaMessage, KafkaQuery, OpenInPartition, QueryRequest, QueryResponse, Share,
};
use crate::peer_protocol::stream_reads::StreamId;

/// A coordinator also runs without requests, so that sessions end and lag is reported.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Where an answer goes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Requester {
    pub member: MemberId,
    pub number: u64,
}

struct WaitingQuery {
    of: StreamId,
    query: KafkaQuery,
    until: Instant,
}

#[derive(Default)]
pub(super) struct LeaderResponder {
    wanted: BTreeMap<Requester, WaitingQuery>,
    coordinators: BTreeMap<RaftGroupId, CoordinatorRunner>,
    next_look: Instant,
}

impl Requester {
    pub(super) fn respond(self, response: QueryResponse, cluster: &mut Cluster, cx: &mut Cx) {
        let answer = KafkaMessage::Answer { number: self.number, response };
        cluster.network.send_or_take(self.member, PeerMessage::Kafka(answer.into()), cx);
    }
}

/// The term in which this member serves a group as its leader.
fn term_of(group: RaftGroupId, cluster: &Cluster) -> Option<u64> {
    cluster.leaders.own_term(group).filter(|term| cluster.leaders.announced(group) == Some((cluster.me(), *term)))
}

/// This wakes a quiesced group.
pub(super) fn may_respond(group: RaftGroupId, cluster: &mut Cluster, cx: &Cx) -> bool {
    term_of(group, cluster).is_some()
        && cluster.freshness.lease_fresh_for(group, cx)
        && !cluster.effect_barrier.holds_back(group, cx.now)
        && cluster.replicas.hosts().is_some_and(|host| host.may_emit(group, cx.now))
}

pub(super) fn machine_of(group: RaftGroupId, cluster: &Cluster) -> Option<&QueueMachine> {
    cluster.replicas.hosts()?.machine(group)?.queue()
}

fn bounds_of(stream: &Stream, asked: i64) -> Bounds {
    let timestamp = if asked == ToList::MAX_TIMESTAMP { stream.max_timestamp().unwrap_or(0).max(0) } else { asked };
    let offset = match timestamp {
        ToList::LATEST => stream.next_offset(),
        ToList::EARLIEST => stream.first_offset(),
        _ => stream.offset_of_timestamp(timestamp),
    };
    Bounds { floor: stream.floor(), end: stream.next_offset(), will_jump: stream.has_pending_gap(), offset, timestamp }
}

/// The answer to a question about a partition.
fn response_in(stream: &Stream, query: &KafkaQuery) -> QueryResponse {
    match *query {
        KafkaQuery::Bounds { timestamp } if stream.has_had_transactions() => {
            QueryResponse::StableBounds { bounds: bounds_of(stream, timestamp), stable: stream.stable_offset() }
        }
        KafkaQuery::Bounds { timestamp } => QueryResponse::Bounds { bounds: bounds_of(stream, timestamp) },
        KafkaQuery::Producers { max } => {
            QueryResponse::Producers { states: stream.producer_states().take(max as usize).collect() }
        }
        _ => QueryResponse::Unavailable,
    }
}

impl LeaderResponder {
    pub(super) fn handle_query(
        &mut self,
        member: MemberId,
        ask: QueryRequest,
        shared: &mut KafkaShared,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let asker = Requester { member, number: ask.number };
        if let KafkaQuery::Bounds { .. } | KafkaQuery::Producers { .. } = ask.query {
            self.wanted.insert(asker, WaitingQuery { of: ask.of, query: ask.query, until: cx.now + ANSWER_WITHIN });
            return;
        }
        let waiting_bytes = self.coordinators.values().map(CoordinatorRunner::waiting_bytes).sum();
        if !self.coordinator(ask.of, cluster, cx).is_some_and(|it| it.take(asker, ask, waiting_bytes, shared, cx)) {
            asker.respond(QueryResponse::Unavailable, cluster, cx);
        }
    }

    pub(super) fn still_open(&mut self, of: StreamId, open: Vec<OpenInPartition>) {
        if let Some(coordinator) = self.coordinators.get_mut(&of.group) {
            coordinator.abort_hanging_transactions(open);
        }
    }

    /// Starts the coordinator of a queue that is led here, unless it runs.
    fn coordinator(&mut self, of: StreamId, cluster: &mut Cluster, cx: &mut Cx) -> Option<&mut CoordinatorRunner> {
        self.end_outdated(cluster, cx);
        let term = term_of(of.group, cluster).filter(|_| !cluster.is_frozen(cx))?;
        let vhost = &cluster.metadata()?.queue(of.queue)?.vhost;
        Some(self.coordinators.entry(of.group).or_insert_with(|| CoordinatorRunner::new(of, vhost, term, cx)))
    }

    fn end_outdated(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let is_over = |group: &RaftGroupId, it: &mut CoordinatorRunner| {
            it.is_replaced || term_of(*group, cluster) != Some(it.term) || cluster.is_frozen(cx)
        };
        for (_, ended) in self.coordinators.extract_if(.., is_over).collect::<Vec<_>>() {
            ended.requesters().for_each(|asker| asker.respond(QueryResponse::Unavailable, cluster, cx));
        }
    }

    /// What the groups of the coordinators here take.
    pub(super) fn shares(&self) -> impl Iterator<Item = Share> {
        self.coordinators.values().flat_map(CoordinatorRunner::shares)
    }

    pub(super) fn rebalances(&self) -> impl Iterator<Item = (&str, holdfast_kafka::groups::Rebalances<'_>)> {
        self.coordinators.values().flat_map(CoordinatorRunner::rebalances)
    }

    pub(super) fn free(
        &mut self,
        part: BudgetKind,
        vhost: &str,
        user: Option<&str>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let queue = cluster.metadata().and_then(|meta| consumer_groups_queue(meta, vhost));
        if let Some(coordinator) = queue.and_then(|queue| self.coordinator(queue, cluster, cx)) {
            coordinator.to_free.insert((part, user.map(str::to_owned)));
        }
    }

    pub(super) fn stored(&mut self, group: RaftGroupId, number: u64, reply: &QueueReply) {
        if let Some(coordinator) = self.coordinators.get_mut(&group) {
            coordinator.stored(number, reply);
        }
    }

    /// Returns true if anything was sent.
    pub(super) fn flush(
        &mut self,
        shared: &mut KafkaShared,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        if self.wanted.is_empty() && self.coordinators.is_empty() {
            return false;
        }
        self.end_outdated(cluster, cx);
        let mut any = false;
        self.wanted.retain(|asker, WaitingQuery { of, query, until }| {
            let machine = may_respond(of.group, cluster, cx).then(|| machine_of(of.group, cluster)).flatten();
            let Some(stream) = machine.and_then(|machine| machine.stream(of.queue)) else { return cx.now < *until };
            asker.respond(response_in(stream, query), cluster, cx);
            any = true;
            false
        });
        for coordinator in self.coordinators.values_mut() {
            any |= coordinator.flush(shared, clients, cluster, cx);
        }
        any
    }

    pub(super) fn tick(&mut self, shared: &mut KafkaShared, cluster: &mut Cluster, cx: &mut Cx) {
        if let Some(meta) = cluster.metadata().filter(|_| cx.now >= self.next_look) {
            self.next_look = cx.now + LOOK_EVERY;
            let queues = meta.vhosts().filter_map(|(vhost, _)| consumer_groups_queue(meta, vhost));
            for queue in queues.filter(|it| !self.coordinators.contains_key(&it.group)).collect::<Vec<_>>() {
                self.coordinator(queue, cluster, cx);
            }
        }
        self.coordinators.values_mut().for_each(|coordinator| coordinator.tick(shared, cluster, cx));
    }
}
