//! Forwards a Kafka request about a consumer group or transaction to the member that coordinates it.
//!
//! That member is the leader of the virtual host's internal queue of consumer groups.

use std::task::Poll;

use holdfast_kafka::groups::{Access, PatternMatcher, groups_of, respond_alone, transactional_ids_of};
use holdfast_kafka::messages::{EndTxnRequest, ListedTransaction};
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_kafka::{Code, audit};
use holdfast_machines::meta::{CONSUMER_GROUPS_QUEUE, MetaCommand, MetaMachine, TopicCommand};
use holdfast_machines::time::Instant;
use holdfast_machines::{Machine, MachineVersion};

use super::pending_queries::{ANSWER_WITHIN, Leader, leader_of};
use super::request_context::RequestContext;
use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::peer_protocol::kafka::{KafkaQuery, QueryResponse};
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stream_reads::StreamId;

/// So much of a coordinator's response is one unit of a connection's turn.
const COORDINATOR_BYTES_PER_UNIT: usize = 8;

/// The pattern of a heartbeat, which another thread matches.
#[derive(Default)]
enum Pattern {
    #[default]
    Settled,
    Awaited,
    Matched(PatternMatcher),
}

pub(super) struct ForwardedRequest {
    pub request: Request,
    access: Access,
    pattern: Pattern,
    /// What it takes besides the request.
    pub bytes: usize,
    query: Option<u64>,
    /// The coordinator that was asked last.
    asked: Option<Leader>,
    /// Whether the request needs no coordinator unless there is one: it could create nothing.
    is_idle: bool,
    /// How long it waits for the queue and its leader.
    until: Instant,
}

pub(crate) fn consumer_groups_queue(meta: &MetaMachine, vhost: &str) -> Option<StreamId> {
    let queue = *meta.vhost(vhost)?.queues.get(CONSUMER_GROUPS_QUEUE)?;
    Some(StreamId { group: group_of(meta, queue)?, queue })
}

pub(super) fn declare_consumer_groups_queue(vhost: &str, cluster: &mut Cluster) {
    let command = TopicCommand::DeclareGroups { vhost: vhost.to_owned() };
    cluster
        .ask_metadata(MetaCommand::Topics { command, silent: cluster.member_view().silent_members() }, Waiter::Nobody);
}

/// A client sends its pattern only when that changes. Matching it at every heartbeat finds new topics.
pub(super) fn pattern_of<'a>(request: &'a Request, last: Option<&'a String>) -> Option<&'a String> {
    let Request::ConsumerGroupHeartbeat(request) = request else { return None };
    request.pattern.as_ref().or(last).filter(|pattern| !pattern.is_empty())
}

impl ForwardedRequest {
    pub(super) fn begin(request: Request, arrived_ms: u64, peer: &str, context: &mut RequestContext<'_>) -> Self {
        let host = format!("/{}", peer.rsplit_once(':').map_or(peer, |(host, _)| host));
        let mut access =
            context.viewing(|view| Access::of(&request, view, host)).unwrap_or_else(|| Access::denying(&request));
        access.guards.arrived_ms = arrived_ms;
        access.guards.user = context.user.holder.user.to_string();
        if !access.guards.read_only_groups.is_empty() {
            context.count_listing();
        }
        // The id of a boot is random.
        access.guards.connection = context.cluster.local.boot().0.rotate_left(32) ^ context.conn.0;
        context.audit_all(|| audit::of_access(&request, &access));
        let is_idle = match &request {
            Request::InitProducerId(_) => !access.guards.denied_ids.is_empty(),
            other if transactional_ids_of(other).is_some() => true,
            other => groups_of(other).into_iter().flatten().all(|id| access.denied_groups.contains(id)),
        };
        let RequestContext { cluster, user, cx, .. } = context;
        if !is_idle && cluster.metadata().is_some_and(|meta| consumer_groups_queue(meta, &user.vhost).is_none()) {
            declare_consumer_groups_queue(&user.vhost, cluster);
        }
        Self {
            request,
            bytes: access.bytes(),
            access,
            pattern: Pattern::Settled,
            query: None,
            asked: None,
            is_idle,
            until: cx.now + ANSWER_WITHIN,
        }
    }

    /// The work that must come back through [`ForwardedRequest::matched`] first, if any.
    pub(super) fn begin_matching(
        &mut self,
        last: Option<&String>,
        context: &mut RequestContext<'_>,
    ) -> Option<PatternMatcher> {
        let pattern = pattern_of(&self.request, last).filter(|_| !self.is_idle)?;
        let matching = context.viewing(|view| PatternMatcher::new(pattern.clone(), view.topics().collect()))?;
        context.count_listing();
        (self.pattern, self.bytes) = (Pattern::Awaited, self.bytes + matching.bytes());
        Some(matching)
    }

    pub(super) fn matched(&mut self, matching: PatternMatcher) {
        self.pattern = Pattern::Matched(matching);
    }

    /// Takes the transactions out of a response if another thread must match them against the request's pattern.
    pub(super) fn selection(&self, response: &mut Response) -> Option<PatternMatcher<ListedTransaction>> {
        let (Request::ListTransactions(request), Response::ListTransactions(listed)) = (&self.request, response) else {
            return None;
        };
        let pattern = request.pattern.clone().filter(|pattern| !pattern.is_empty())?;
        Some(PatternMatcher::new(pattern, std::mem::take(&mut listed.transactions)))
    }

    /// The client of a closed connection has gone on elsewhere, perhaps with its next transaction.
    pub(super) fn is_void_after_close(&self) -> bool {
        self.query.is_none() && transactional_ids_of(&self.request).is_some()
    }

    /// Whether the request is repeated at the next coordinator. KafkaJS cannot go on after any error of EndTxn, which
    /// also depends on the introduction before it.
    fn follows_coordinator(&self, header: &Header) -> bool {
        match &self.request {
            Request::EndTxn(_) => header.version < EndTxnRequest::RAISES_EPOCH_FROM,
            Request::AddPartitionsToTxn(request) => request.topics.is_empty(),
            _ => false,
        }
    }

    pub(super) fn poll(
        &mut self,
        header: &Header,
        pattern: &mut Option<String>,
        context: &mut RequestContext<'_>,
    ) -> Option<Response> {
        if let Pattern::Awaited = self.pattern {
            return None;
        }
        if let Pattern::Matched(matching) = std::mem::take(&mut self.pattern) {
            context.viewing(|view| matching.add_to(&mut self.access, view));
            self.bytes = self.access.bytes();
        }
        let alone = |code| respond_alone(header, self.request.clone(), &self.access, code);
        let Some(number) = self.query else {
            let meta = context.cluster.metadata()?;
            return match consumer_groups_queue(meta, &context.user.vhost) {
                _ if meta.version() < MachineVersion::TRANSACTIONS && transactional_ids_of(&self.request).is_some() => {
                    alone(Code::UNSUPPORTED_VERSION)
                }
                None if self.is_idle => alone(Code::NONE),
                Some(queue) if leader_of(queue.group, context.cluster).is_some_and(|it| Some(it) != self.asked) => {
                    self.asked = leader_of(queue.group, context.cluster);
                    let (frame, access) = (self.request.encode(header).slice(4..), self.access.encode(meta.version()));
                    let may_wait = matches!(self.request, Request::JoinGroup(_) | Request::SyncGroup(_));
                    self.query = Some(context.ask_leader(queue, KafkaQuery::Group { frame, access, may_wait }));
                    None
                }
                _ if context.cx.now < self.until => None,
                _ => alone(Code::COORDINATOR_NOT_AVAILABLE),
            };
        };
        let Poll::Ready(finding) = context.shared.queries.poll(number) else { return None };
        let QueryResponse::Group { frame, pattern: subscribed } = finding else {
            if self.follows_coordinator(header)
                && context.version() >= MachineVersion::REPEATED_END_TXN
                && context.cx.now < self.until
            {
                self.query = None;
                return None;
            }
            return alone(Code::NOT_COORDINATOR);
        };
        // It was made, and is now decoded and filtered, however little of it the client may see.
        context.turn().inspect(|turn| turn.spend(frame.len() / COORDINATOR_BYTES_PER_UNIT));
        let Ok(mut response) = Response::decode(frame, header) else { return alone(Code::UNKNOWN_SERVER_ERROR) };
        if let Response::ConsumerGroupHeartbeat(_) = response {
            *pattern = subscribed;
        }
        context.viewing(|view| {
            self.access.filter(&mut response, view);
            view.add_authorized_operations(&self.request, &mut response);
        })?;
        Some(response)
    }
}
