//! Runs the coordinator of Kafka consumer groups and transactions, while this member leads the Raft group that stores
//! their state.
//!
//! A coordinator lasts one Raft term. It first claims the stored records, which fences the commands of its
//! predecessors, and then loads them. A response waits for all changes before it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use holdfast_kafka::groups::{
    self, Access, BudgetKind, Caller, Coordinator, CoordinatorContext, CoordinatorResponse, Marker, Shortage, Ticket,
    Verdict,
};
use holdfast_kafka::supported_apis::{Header, Request};
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::queue::{ConsumerGroupChange, Decision, QueueCommand, QueueReply};
use holdfast_machines::tenant_memory_accounts::{Owner, Shares};
use holdfast_machines::time::{Duration, Instant};

use super::connection::ELEMENT_BYTES;
use super::consumer_lag::{REPORT_EVERY, report};
use super::coordinator_inbox::{ClientRequest, Inbox, InboxEntry, InboxPayload};
use super::in_flight_commands::{Sender, target_of};
use super::limit_warnings::Warning;
use super::peer_query_handler::{Requester, machine_of, may_respond};
use super::pending_queries::ANSWER_WITHIN;
use super::request_context::KafkaShared;
use super::transaction_markers::MarkerWriter;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cluster::command_sequence::MAX_BATCH_BYTES;
use crate::cx::Cx;
use crate::io::Severity;
use crate::io::kafka_background_jobs::Holder;
use crate::peer_protocol::kafka::{KafkaQuery, KafkaStateKind, OpenInPartition, QueryRequest, QueryResponse, Share};
use crate::peer_protocol::stream_reads::StreamId;

const TICK_EVERY: Duration = Duration::from_millis(200);
/// With this many commands under way, further requests wait.
const MAX_UNSTORED: usize = 64;
/// The same for the bytes of these commands, and of the responses that wait for them.
const MAX_PENDING_BYTES: usize = 4 << 20;
/// Smaller responses are not paced.
const LARGE_RESPONSE_BYTES: usize = 4 << 10;

struct Call {
    holder: Holder,
    requester: Requester,
    header: Header,
    pattern: Option<String>,
}

struct HeldResponse {
    /// The last command that was sent before it.
    after: u64,
    response: EncodedResponse,
}

struct EncodedResponse {
    requester: Requester,
    response: QueryResponse,
    bytes: usize,
}

/// What the requests of one round have led to.
#[derive(Default)]
struct Results {
    /// The changes of each command, and the size of the last.
    commands: Vec<Vec<ConsumerGroupChange>>,
    last_bytes: usize,
    responses: Vec<EncodedResponse>,
    markers: Vec<Marker>,
}

impl Results {
    /// Adds changes that must be in one command.
    fn add(&mut self, changes: impl IntoIterator<Item = ConsumerGroupChange>) {
        let mut command = self.commands.pop_if(|_| self.last_bytes < MAX_BATCH_BYTES).unwrap_or_default();
        if command.is_empty() {
            self.last_bytes = 0;
        }
        command.extend(changes.into_iter().inspect(|change| self.last_bytes += change.estimated_bytes()));
        self.commands.push(command);
    }
}

/// The last request of a member.
struct LastRequest {
    boot: BootId,
    number: u64,
}

enum Stage {
    New,
    Claiming,
    Running(Box<Coordinator>),
    Damaged,
}

pub(super) struct CoordinatorRunner {
    of: StreamId,
    vhost: Arc<str>,
    /// What administrators have freed, of a user or of all. It waits until the groups are loaded.
    pub to_free: BTreeSet<(BudgetKind, Option<String>)>,
    pub term: u64,
    token: u64,
    /// Another coordinator has claimed the records.
    pub is_replaced: bool,
    stage: Stage,
    seen: BTreeMap<MemberId, LastRequest>,
    inbox: Inbox,
    calls: BTreeMap<Ticket, Call>,
    verifications: BTreeMap<Ticket, Requester>,
    markers: MarkerWriter,
    last_ticket: Ticket,
    /// The sizes of commands, by their numbers.
    unstored: BTreeMap<u64, usize>,
    pending_bytes: usize,
    held: VecDeque<HeldResponse>,
    next_tick: Instant,
    next_report: Instant,
}

fn surrounded(
    of: StreamId,
    shared: &KafkaShared,
    cluster: &Cluster,
    cx: &Cx,
    act: impl FnOnce(&CoordinatorContext<'_>),
) {
    let Some((meta, info)) = cluster.metadata().and_then(|meta| Some((meta, meta.queue(of.queue)?))) else { return };
    act(&CoordinatorContext {
        now_ms: cx.now.0 / 1000,
        wall_ms: cluster.time.best_time_ms(cx),
        topic: &|name| shared.catalog.topic(meta, &info.vhost, name),
        is_deleted: &|stream| meta.was_declared(stream) && meta.queue(stream).is_none(),
        rewind_of: &|stream| meta.rewind_of(stream),
    });
}

impl CoordinatorRunner {
    pub(super) fn new(of: StreamId, vhost: &str, term: u64, cx: &mut Cx) -> Self {
        Self {
            of,
            vhost: vhost.into(),
            to_free: BTreeSet::new(),
            term,
            token: cx.rng.next_u64(),
            is_replaced: false,
            stage: Stage::New,
            seen: BTreeMap::new(),
            inbox: Inbox::default(),
            calls: BTreeMap::new(),
            verifications: BTreeMap::new(),
            markers: MarkerWriter::default(),
            last_ticket: 0,
            unstored: BTreeMap::new(),
            pending_bytes: 0,
            held: VecDeque::new(),
            next_tick: cx.now,
            next_report: cx.now,
        }
    }

    /// Who waits for a response.
    pub(super) fn requesters(&self) -> impl Iterator<Item = Requester> {
        let held = self.held.iter().map(|held| held.response.requester).chain(self.verifications.values().copied());
        self.inbox.requesters().chain(self.calls.values().map(|call| call.requester)).chain(held)
    }

    pub(super) fn waiting_bytes(&self) -> u64 {
        self.inbox.accounts.total()
    }

    pub(super) fn rebalances(&self) -> impl Iterator<Item = (&str, holdfast_kafka::groups::Rebalances<'_>)> {
        let running = if let Stage::Running(coordinator) = &self.stage { Some(coordinator) } else { None };
        running.into_iter().flat_map(|coordinator| coordinator.rebalances()).map(|it| (&*self.vhost, it))
    }

    pub(super) fn shares(&self) -> Vec<Share> {
        let Stage::Running(coordinator) = &self.stage else { return Vec::new() };
        let of = |part, kept| {
            coordinator
                .budgets
                .of(part)
                .users()
                .map(move |(user, bytes)| Share::new(kept, Owner { vhost: &self.vhost, user }, bytes))
        };
        of(BudgetKind::Offsets, KafkaStateKind::Offsets)
            .chain(of(BudgetKind::Members, KafkaStateKind::Members))
            .collect()
    }

    /// Returns false if the request is refused. One that arrives late or twice could undo a later commit.
    /// `waiting_bytes` are those of all coordinators here.
    pub(super) fn take(
        &mut self,
        requester: Requester,
        QueryRequest { boot, number, term, query, .. }: QueryRequest,
        waiting_bytes: u64,
        shared: &mut KafkaShared,
        cx: &mut Cx,
    ) -> bool {
        let (user, size, payload) = match query {
            KafkaQuery::Group { frame, access, .. } => {
                let size = size_of::<ClientRequest>() + frame.len();
                let (Ok((header, request)), Ok(access)) = (Request::decode(frame), Access::decode(access)) else {
                    return false;
                };
                let size = size + header.elements * ELEMENT_BYTES + access.bytes();
                (
                    access.guards.user.clone(),
                    size,
                    InboxPayload::Request(ClientRequest { header, request, access }.into()),
                )
            }
            KafkaQuery::Verify { user, verification } => {
                let elements: usize = verification.partitions.values().map(|it| 2 + it.len()).sum();
                (user, verification.id.len() + elements * ELEMENT_BYTES, InboxPayload::Verification(verification))
            }
            _ => return false,
        };
        if term != self.term
            || self.seen.get(&requester.member).is_some_and(|it| it.boot == boot && number <= it.number)
        {
            return false;
        }
        self.seen.insert(requester.member, LastRequest { boot, number });
        let holder = Holder { vhost: self.vhost.clone(), user: user.into() };
        let bytes = (size_of::<InboxEntry>() + size) as u64;
        let shares = Shares { total: waiting_bytes, ..self.inbox.accounts.shares(holder.owner()) };
        if !shares.admit(bytes, cx.config.budgets.assembling_bytes as u64) {
            shared.warnings.log(&holder, &Warning::CoordinatorBusy, cx);
            return false;
        }
        self.inbox.push(InboxEntry { requester, holder, payload, bytes, until: cx.now + ANSWER_WITHIN });
        true
    }

    pub(super) fn stored(&mut self, number: u64, reply: &QueueReply) {
        if let Some(bytes) = self.unstored.remove(&number) {
            self.pending_bytes -= bytes;
            self.is_replaced |= *reply != QueueReply::Taken;
        } else if let (Some(marker), Stage::Running(coordinator)) = (self.markers.written(number), &mut self.stage) {
            coordinator.marker_written(&marker);
        }
    }

    /// A transaction is stored here before its first batch, and until its last marker. A coordinator that does not know
    /// of its successor lacks some, but its markers never leave.
    pub(super) fn abort_hanging_transactions(&mut self, open: Vec<OpenInPartition>) {
        let Stage::Running(coordinator) = &mut self.stage else { return };
        let known = coordinator.unfinished_transactions();
        for OpenInPartition { stream, transaction, epoch } in
            open.into_iter().filter(|it| !known.contains(&it.transaction))
        {
            let (id, user) = Default::default();
            coordinator.output.markers.push(Marker { id, user, stream, transaction, epoch, decision: Decision::Abort });
        }
    }

    fn store(
        &mut self,
        changes: Vec<ConsumerGroupChange>,
        shared: &mut KafkaShared,
        clients: &mut Clients,
        cluster: &mut Cluster,
    ) {
        let (bytes, claims) =
            (changes.iter().map(ConsumerGroupChange::estimated_bytes).sum(), matches!(self.stage, Stage::New));
        let command = QueueCommand::StoreGroups { queue: self.of.queue, token: self.token, claims, changes };
        let (sender, target) = (Sender::Coordinator(self.of.group), target_of(self.of, cluster));
        self.unstored.insert(shared.in_flight.send(sender, target, command, bytes, clients, cluster), bytes);
    }

    fn stored_token(&self, cluster: &Cluster) -> Option<u64> {
        machine_of(self.of.group, cluster)?.consumer_groups_token(self.of.queue)
    }

    fn load(&self, cluster: &Cluster, cx: &mut Cx) -> Stage {
        let Some(machine) = machine_of(self.of.group, cluster) else { return Stage::Claiming };
        let loaded = Coordinator::load(machine.consumer_group_records(self.of.queue), cx.now.0 / 1000);
        loaded.map(|it| Stage::Running(it.into())).unwrap_or_else(|error| {
            let text = format!("Kafka's consumer groups are unavailable, since a record cannot be read: {error}");
            cx.event_about(self.of.group, Severity::Error, text);
            Stage::Damaged
        })
    }

    /// Returns true if anything was sent.
    pub(super) fn flush(
        &mut self,
        shared: &mut KafkaShared,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        if !cluster.lease_fresh(cx) || !cluster.registered() {
            return false;
        }
        match self.stage {
            Stage::New => {
                self.store(Vec::new(), shared, clients, cluster);
                self.stage = Stage::Claiming;
                return true;
            }
            Stage::Claiming if self.unstored.is_empty() => self.stage = self.load(cluster, cx),
            // A restore in place has added offsets, which only a new coordinator loads.
            Stage::Running(_) if self.stored_token(cluster).is_some_and(|token| token != self.token) => {
                self.is_replaced = true;
                return true;
            }
            _ => {}
        }
        let Results { commands, responses, markers, .. } = self.handle_arrived(shared, cluster, cx);
        let mut any = !commands.is_empty();
        commands.into_iter().for_each(|changes| self.store(changes, shared, clients, cluster));
        let after = self.unstored.keys().next_back().copied().unwrap_or(0);
        let stored_below = self.unstored.keys().next().copied().unwrap_or(u64::MAX);
        self.markers.hold(markers, after);
        any |= self.markers.send(self.of, stored_below, shared, clients, cluster, cx);
        self.held.extend(responses.into_iter().map(|response| HeldResponse { after, response }));
        while let Some(HeldResponse { response, .. }) =
            self.held.pop_front_if(|it| it.after < stored_below && may_respond(self.of.group, cluster, cx))
        {
            self.pending_bytes -= response.bytes;
            response.requester.respond(response.response, cluster, cx);
            any = true;
        }
        any
    }

    fn has_capacity(&self) -> bool {
        self.unstored.len() < MAX_UNSTORED && self.pending_bytes < MAX_PENDING_BYTES
    }

    fn handle_arrived(&mut self, shared: &mut KafkaShared, cluster: &Cluster, cx: &mut Cx) -> Results {
        let mut results = Results::default();
        let Stage::Running(coordinator) = &mut self.stage else { return results };
        let (limit, usage) = (cx.config.budgets.consumer_group_bytes, &shared.usage);
        for (part, limit, all) in
            [(BudgetKind::Offsets, limit, &usage.offsets), (BudgetKind::Members, limit / 2, &usage.group_members)]
        {
            let (capacity, shares) =
                (coordinator.budgets.of_mut(part), all.shares(Owner { vhost: &self.vhost, user: "" }));
            (capacity.limit, capacity.elsewhere) = (limit, shares.total - shares.of_vhost);
        }
        for (part, user) in std::mem::take(&mut self.to_free) {
            coordinator.free(part, user.as_deref(), cx.now.0 / 1000);
        }
        self.collect(&mut results, shared, cx);
        while self.has_capacity()
            && let Some(entry) = self.inbox.pop(&shared.responded)
        {
            self.handle(entry, shared, cluster, cx);
            self.collect(&mut results, shared, cx);
        }
        results
    }

    fn handle(&mut self, entry: InboxEntry, shared: &KafkaShared, cluster: &Cluster, cx: &mut Cx) {
        let Stage::Running(coordinator) = &mut self.stage else { return };
        let InboxEntry { requester, holder, payload, .. } = entry;
        self.last_ticket += 1;
        let ClientRequest { header, request, access } = match payload {
            InboxPayload::Request(request) => *request,
            InboxPayload::Verification(wanted) => {
                self.verifications.insert(self.last_ticket, requester);
                return surrounded(self.of, shared, cluster, cx, |around| {
                    coordinator.verify(self.last_ticket, wanted, around)
                });
            }
        };
        let pattern = match &request {
            Request::ConsumerGroupHeartbeat(request) => coordinator.pattern_of(request),
            _ => None,
        };
        let caller = Caller { ticket: self.last_ticket, header: &header, access: &access, random: cx.rng.next_u128() };
        surrounded(self.of, shared, cluster, cx, |around| coordinator.handle(&caller, request, around));
        self.calls.insert(self.last_ticket, Call { holder, requester, header, pattern });
    }

    /// Takes the coordinator's output, and measures it.
    fn collect(&mut self, results: &mut Results, shared: &mut KafkaShared, cx: &mut Cx) {
        let Stage::Running(coordinator) = &mut self.stage else { return };
        let groups::Output { changes, is_atomic, responses: answers, verdicts, markers, shortages } =
            std::mem::take(&mut coordinator.output);
        self.pending_bytes += changes.iter().map(ConsumerGroupChange::estimated_bytes).sum::<usize>();
        match is_atomic {
            true => results.add(changes),
            false => changes.into_iter().for_each(|change| results.add([change])),
        }
        results.markers.extend(markers);
        for Verdict { ticket, number } in verdicts {
            let query_response = number.map_or_else(
                |code| QueryResponse::Unverified { code: code.0 },
                |number| QueryResponse::Verified { number },
            );
            results.responses.extend(self.verifications.remove(&ticket).map(|requester| EncodedResponse {
                requester,
                response: query_response,
                bytes: 0,
            }));
        }
        for CoordinatorResponse { ticket, response } in answers {
            let Some(Call { holder, requester, header, pattern }) = self.calls.remove(&ticket) else { continue };
            let frame = response.encode(&header).into_bytes().slice(4..);
            if frame.len() >= LARGE_RESPONSE_BYTES {
                shared.responded.add(&holder, frame.len());
            }
            self.pending_bytes += frame.len();
            results.responses.push(EncodedResponse {
                requester,
                bytes: frame.len(),
                response: QueryResponse::Group { frame, pattern },
            });
        }
        for (user, shortage) in shortages {
            let warning = match shortage {
                Shortage::Shared(BudgetKind::Offsets) => Warning::Offsets,
                Shortage::Shared(BudgetKind::Members) => Warning::Members,
                Shortage::MembersOfGroup(id) => Warning::MembersOfGroup(id),
            };
            shared.warnings.log(&Holder { vhost: self.vhost.clone(), user: user.into() }, &warning, cx);
        }
    }

    pub(super) fn tick(&mut self, shared: &KafkaShared, cluster: &mut Cluster, cx: &mut Cx) {
        self.inbox
            .take_late(cx.now)
            .into_iter()
            .for_each(|requester| requester.respond(QueryResponse::Unavailable, cluster, cx));
        self.markers.tick(cluster);
        let has_caught_up = self.has_capacity() && !self.inbox.is_behind();
        let Stage::Running(coordinator) = &mut self.stage else { return };
        if cx.now >= self.next_tick && cluster.lease_fresh(cx) && has_caught_up {
            self.next_tick = cx.now + TICK_EVERY;
            surrounded(self.of, shared, cluster, cx, |around| coordinator.tick(around));
        }
        if cx.now >= self.next_report {
            self.next_report = cx.now + REPORT_EVERY;
            report(self.of.group, coordinator, cluster, cx);
        }
    }
}
