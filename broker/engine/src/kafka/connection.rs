//! The request pipeline of one Kafka connection: starts its requests, and sends the responses in order.
//!
//! Produce requests all start at once, so that they share disk syncs. Any other request waits for those before it, and
//! those after it wait too.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_kafka::audit;
use holdfast_kafka::codec::MAX_ELEMENTS;
use holdfast_kafka::frames::{Frames, MAX_BYTES, MAX_BYTES_BEFORE_LOGIN};
use holdfast_kafka::groups::groups_of;
use holdfast_kafka::records::CheckedProduce;
use holdfast_kafka::supported_apis::{Header, Request, Response};
use holdfast_machines::codec::Pieces;
use holdfast_machines::meta::MetaReply;
use holdfast_machines::queue::QueueReply;
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Turn;

use super::access_requests::PendingAccessRequest;
use super::batch_size_limits::{limits_of, max_received_bytes};
use super::close_on_memory_pressure::UnreadBacklog;
use super::close_reason::CloseReason;
use super::coordinator_forwarding::{ForwardedRequest, pattern_of};
use super::delay_find_txn_coordinator::TxnCoordinatorLookup;
use super::describe_log_dirs::PendingDescribeLogDirs;
use super::describe_producers::PendingDescribeProducers;
use super::detect_stalled_txn_producer::AwaitedOffsets;
use super::fetch::{Fetch, Readers};
use super::http_auth_preflight;
use super::idempotent_ordering::RefusedBatches;
use super::limit_warnings::Warning;
use super::list_offsets::PendingListOffsets;
use super::login::Login;
use super::memory_and_work_budgets::Charge;
use super::new_producers::PendingProducerId;
use super::partition_writes::Writes;
use super::produce_throttling;
use super::request_arrival_time::{ArrivalTime, ReadGap};
use super::request_context::{KafkaShared, RequestContext, User};
use super::topic_requests::PendingTopicRequest;
use super::transaction_verification::PendingVerification;
use crate::clients::Clients;
use crate::clients::connections::non_amqp_connections::{RawConnectionEvent, enter_turn, leave_turn};
use crate::cluster::disk_owner::Disks;
use crate::io::kafka_background_jobs::{ClientJob, Job, KafkaJob, Work};
use crate::io::listener_settings::ListenerClient;
use crate::io::{ConnId, Output, Severity};

/// No further request is read while a connection has this much under way, or its client has this much to read.
const MAX_REQUESTS: usize = 256;
const MAX_CHECKS: usize = 8;
const MAX_REQUEST_BYTES: usize = 16 << 20;
const MAX_BACKLOG_BYTES: u64 = 1 << 20;
/// About what a decoded element of a request takes, with its part of the response.
pub(super) const ELEMENT_BYTES: usize = 128;
/// About what a reader's place, a cursor or an open question takes.
const PLACE_BYTES: usize = 192;
/// Requests with at most this many elements, and responses up to this size, are no burden.
const FEW_ELEMENTS: usize = 256;
const SMALL_RESPONSE_BYTES: usize = 16 << 10;
/// Making this much of a response is as much work as one element of a request.
const RESPONSE_BYTES_PER_ELEMENT: usize = 32;
/// How long the requests that arrived before the client hung up may wait, as with `acks=0`.
const LINGER: Duration = Duration::from_secs(5);

enum State {
    /// A request with many elements, which would take a hundred times its size once decoded. Its slot has no header yet.
    Encoded(Bytes),
    Waiting(Box<Request>),
    /// A Produce request that another thread checks, with its number.
    Checking(u64),
    Checked(CheckedProduce),
    Verifying(Box<PendingVerification>),
    Producing(Writes),
    Trimming(Writes),
    Fetching(Fetch),
    Listing(PendingListOffsets),
    Sizes(PendingDescribeLogDirs),
    AboutTopics(Box<PendingTopicRequest>),
    AboutAccess(Box<PendingAccessRequest>),
    Forwarded(Box<ForwardedRequest>),
    Introducing(Box<TxnCoordinatorLookup>),
    Describing(PendingDescribeProducers),
    NewProducer(PendingProducerId),
    /// The response to ListTransactions, whose ids another thread matches.
    Selecting(Box<Response>),
    Ready(Box<Response>),
}

struct Slot {
    header: Header,
    /// About what the request takes in memory.
    bytes: usize,
    arrived_ms: u64,
    state: State,
}

pub(super) struct Connection {
    login: Login,
    frames: Frames,
    arrival: ArrivalTime,
    slots: VecDeque<Slot>,
    /// How many jobs it has given to other threads. They drop these when `interest` is gone.
    jobs: u64,
    interest: Arc<()>,
    pub charge: Charge,
    pub unread: Option<UnreadBacklog>,
    refused: RefusedBatches,
    readers: Readers,
    offsets: AwaitedOffsets,
    /// The pattern to which this consumer subscribes.
    pattern: Option<String>,
    /// Whether its `client.id` is recorded.
    is_identified: bool,
    is_closing: bool,
    gone_at: Option<Instant>,
}

impl State {
    fn is_produce(&self) -> bool {
        matches!(self, State::Checking(_) | State::Checked(_) | State::Verifying(_) | State::Producing(_))
    }
}

impl Slot {
    /// What the request counts in its connection's turn, before its handler adds to that.
    fn work(&self) -> usize {
        let is_fetch = matches!(&self.state, State::Waiting(request) if matches!(**request, Request::Fetch(_)));
        match self.state.is_produce() || is_fetch {
            true => Turn::CALL + self.header.elements,
            false => 4 * Turn::CALL + 8 * self.header.elements,
        }
    }

    fn input_bytes(&self) -> usize {
        match &self.state {
            // Its batches count as unconfirmed.
            State::Producing(_) => self.header.elements * ELEMENT_BYTES,
            State::Sizes(sizes) => self.bytes + sizes.bytes(),
            State::AboutTopics(about) => self.bytes + about.bytes(),
            State::AboutAccess(about) => self.bytes + about.bytes(),
            State::Forwarded(forwarded) => self.bytes + forwarded.bytes,
            _ => self.bytes,
        }
    }
}

pub(super) fn send(frame: Pieces, context: &mut RequestContext<'_>) {
    let connections = &mut context.clients.connections;
    if let Some(raw) = connections.raw.get_mut(context.conn) {
        connections.flow.delivered(frame.len() as u64, &context.cx.config.budgets);
        frame.into_iter().for_each(|piece| raw.send(piece, context.cx));
    }
}

/// A request with many elements has had its turn when it was decoded.
fn needs_scheduling(header: &Header, request: &Request, last_pattern: Option<&String>) -> bool {
    header.elements <= FEW_ELEMENTS && (!request.is_proportionate() || pattern_of(request, last_pattern).is_some())
}

/// Many requests may have begun while there was capacity, and waited for another member. Their responses cannot wait.
fn count_response(bytes: usize, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
    if bytes <= SMALL_RESPONSE_BYTES {
        context.turn().inspect(|turn| turn.spend(bytes / RESPONSE_BYTES_PER_ELEMENT));
        return Ok(());
    }
    context.count_work(bytes / RESPONSE_BYTES_PER_ELEMENT);
    if context.shared.budgets.output.admits(context.user.holder.owner(), 2 * context.cx.config.budgets.backlog_bytes) {
        return Ok(());
    }
    context.warn(&Warning::UnreadResponses);
    Err(CloseReason::UnreadResponses)
}

impl Connection {
    pub(super) fn new(client: ListenerClient, now: Instant) -> Self {
        Self {
            login: Login::new(client, now),
            frames: Frames::default(),
            arrival: ArrivalTime::default(),
            slots: VecDeque::new(),
            jobs: 0,
            interest: Arc::default(),
            charge: Charge::default(),
            unread: None,
            refused: RefusedBatches::default(),
            readers: Readers::default(),
            offsets: AwaitedOffsets::default(),
            pattern: None,
            is_identified: false,
            is_closing: false,
            gone_at: None,
        }
    }

    pub(super) fn in_process(client: ListenerClient, now: Instant) -> Self {
        let mut connection = Self::new(client, now);
        connection.login.skip_sasl();
        connection
    }

    pub(super) fn user(&self) -> User {
        self.login.user.clone()
    }

    /// Called when the whole member has stood still.
    pub(super) fn record_stall(&mut self, gap: ReadGap) {
        self.arrival.record(gap);
        self.readers.recheck_offsets();
    }

    pub(super) fn receive(&mut self, bytes: Bytes, now: Instant) {
        if !self.frames.has_frame() {
            self.arrival.received(now, self.frames.buffered_bytes() > 0 || !self.slots.is_empty());
        }
        if !self.is_closing {
            self.frames.push(bytes);
        }
    }

    /// Charges its user with what it holds now.
    pub(super) fn recharge(&mut self, conn: ConnId, shared: &mut KafkaShared, clients: &Clients, now: Instant) {
        let requests = self.frames.buffered_bytes() + self.slots.iter().map(Slot::input_bytes).sum::<usize>();
        let places = self.readers.count() + clients.streams.cursors_of(conn) + shared.queries.count_of(conn);
        let input =
            requests + places * PLACE_BYTES + self.refused.bytes() + self.pattern.as_ref().map_or(0, String::len);
        let input = input + self.login.user.identity.delegation().map_or(0, |it| it.bytes());
        let gathered = match self.slots.front() {
            Some(Slot { state: State::Fetching(fetch), .. }) => fetch.gathered_bytes() as u64,
            _ => 0,
        };
        let backlog = clients.connections.endpoint(conn).map_or(0, |endpoint| endpoint.backlog());
        let unread = self.unread.unwrap_or(UnreadBacklog { since: now, read_at: now, bytes: 0 });
        self.unread = (backlog > 0).then_some(UnreadBacklog { bytes: unread.bytes.max(backlog), ..unread });
        let output = gathered + self.unread.map_or(0, |unread| unread.bytes);
        let charge = Charge { holder: self.login.user.holder.clone(), input: input as u64, output };
        shared.budgets.recharge(&mut self.charge, charge);
    }

    pub(super) fn is_logging_in(&self) -> bool {
        self.login.is_in_progress() && !self.is_closing
    }

    pub(super) fn has_work(&self) -> bool {
        !self.slots.is_empty() || self.frames.has_frame()
    }

    pub(super) fn can_idle(&self) -> bool {
        self.login.is_done() && !self.has_work() && self.frames.buffered_bytes() == 0 && !self.offsets.are_pending()
    }

    /// Whether a time limit may have passed.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        match self.slots.front().map(|slot| &slot.state) {
            Some(State::Fetching(fetch)) => fetch.is_due(now),
            _ => self.has_work() || self.login.is_late(now) || self.offsets.are_late(now),
        }
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.gone_at.is_some_and(|at| !self.has_work() || !self.login.is_done() || now.since(at) >= LINGER)
    }

    fn hand_out(&mut self, work: Work, context: &mut RequestContext<'_>) -> u64 {
        self.jobs += 1;
        let (holder, interest) = (context.user.holder.clone(), Arc::downgrade(&self.interest));
        let job =
            ClientJob { conn: context.conn, number: self.jobs, holder, interest, work: work.into(), is_done: false };
        context.cx.outputs.push_back(Output::Kafka(KafkaJob(Job::OfClient(job).into())));
        self.jobs
    }

    pub(super) fn work_done(&mut self, number: u64, work: Work) {
        let mut states = self.slots.iter_mut().map(|slot| &mut slot.state);
        match work {
            Work::Check(checking) => {
                if let Some(state) = states.find(|state| matches!(state, State::Checking(it) if *it == number)) {
                    *state = State::Checked(checking.finish());
                }
            }
            Work::Select(matching) => {
                if let Some(state) = states.next()
                    && let State::Selecting(response) = state
                    && let Response::ListTransactions(listed) = &mut **response
                {
                    matching.add_to(listed);
                    *state = State::Ready(Response::ListTransactions(std::mem::take(listed)).into());
                }
            }
            Work::Match(matching) => {
                if let Some(State::Forwarded(forwarded)) = states.next() {
                    forwarded.matched(matching);
                }
            }
        }
    }

    pub(super) fn replied(&mut self, number: u64, reply: QueueReply) {
        let reply = self.refused.replied(number, reply);
        for slot in &mut self.slots {
            if let State::Producing(writes) | State::Trimming(writes) = &mut slot.state
                && writes.replied(number, &reply)
            {
                return;
            }
        }
    }

    pub(super) fn topic_changed(&mut self, item: usize, reply: MetaReply) {
        match self.slots.front_mut().map(|slot| &mut slot.state) {
            Some(State::AboutTopics(about)) => about.replied(item, reply),
            Some(State::AboutAccess(about)) => about.replied(reply),
            _ => {}
        }
    }

    fn audit_unfinished(&mut self, context: &mut RequestContext<'_>) {
        if let Some(Slot { state: State::AboutAccess(about), .. }) = self.slots.front_mut() {
            about.abandon(context);
        }
    }

    /// Does all that can be done now.
    pub(super) fn pump(&mut self, event: Option<RawConnectionEvent>, context: &mut RequestContext<'_>) {
        enter_turn(context.conn, &mut context.clients.connections);
        let result = self.go_on(event, context);
        leave_turn(context.conn, &mut context.clients.connections);
        if let Err(why) = result {
            self.close(&why, context);
        } else if self.is_over(context.cx.now) {
            self.audit_unfinished(context);
        }
        self.recharge(context.conn, context.shared, context.clients, context.cx.now);
    }

    pub(super) fn close(&mut self, why: &CloseReason, context: &mut RequestContext<'_>) {
        self.audit_unfinished(context);
        (self.frames, self.slots, self.interest, self.refused, self.readers, self.pattern) = Default::default();
        context.shared.queries.forget_those_of(context.conn);
        context.clients.streams.end_cursors_of(context.conn);
        if !std::mem::replace(&mut self.is_closing, true) && self.gone_at.is_none() {
            context.close(&why.to_string());
            context
                .cx
                .event(Severity::Info, format!("closing the Kafka connection of {}: {why}", self.login.client.peer));
            context.cx.outputs.push_back(Output::ClientClose { conn: context.conn });
        }
    }

    fn go_on(
        &mut self,
        event: Option<RawConnectionEvent>,
        context: &mut RequestContext<'_>,
    ) -> Result<(), CloseReason> {
        match event {
            Some(RawConnectionEvent::Closed) => self.gone_at = Some(context.cx.now),
            Some(RawConnectionEvent::Close(why)) => return Err(CloseReason::Dismissed(why)),
            _ if self.is_closing => return Ok(()),
            Some(RawConnectionEvent::Authenticated(is_accepted)) => self.login.authenticated(is_accepted, context)?,
            Some(RawConnectionEvent::Opened(result)) => self.login.opened(result, context)?,
            Some(RawConnectionEvent::Resumed) | None => {}
        }
        if context.cluster.takes_requests(context.cx) {
            self.login.check(context)?;
            loop {
                self.verify_transactions(context);
                self.start_producing(context)?;
                if !self.advance_first(context)? && !self.read_request(context)? {
                    break;
                }
            }
        }
        if !self.has_work() && self.offsets.are_late(context.cx.now) {
            return Err(CloseReason::OffsetsAwaited);
        }
        let max = if self.login.is_done() { MAX_BYTES } else { MAX_BYTES_BEFORE_LOGIN };
        let is_reading =
            !self.frames.has_frame() && self.frames.next_size() <= Some(max) && !self.awaits_memory(context);
        self.arrival.set_reading(is_reading, context.cx.now);
        let endpoint = context.clients.connections.endpoint_mut(context.conn);
        context.cx.outputs.extend(endpoint.and_then(|endpoint| endpoint.set_reading(context.conn, is_reading)));
        Ok(())
    }

    /// Whether the next request fits into the member's memory only once the batches before it are checked and sent.
    fn awaits_memory(&self, context: &RequestContext<'_>) -> bool {
        let is_unsent = |slot: &&Slot| slot.state.is_produce() && !matches!(slot.state, State::Producing(_));
        let held: usize = self.slots.iter().filter(is_unsent).map(|slot| slot.bytes).sum();
        held > 0 && held + self.frames.next_size().unwrap_or(0) > max_received_bytes(&context.cx.config.budgets)
    }

    fn has_capacity(&self, context: &RequestContext<'_>) -> bool {
        let may_follow = |last: &Slot| {
            last.state.is_produce()
                && !context.clients.connections.flow.is_over_budget()
                && !Disks(context.cluster).is_any_share_used()
                && !context.clients.publishers.quotas.has_ticket(context.conn)
                && self.slots.len() < MAX_REQUESTS
                && self.slots.iter().filter(|slot| matches!(slot.state, State::Checking(_))).count() < MAX_CHECKS
                && self.slots.iter().map(|slot| slot.bytes).sum::<usize>() < MAX_REQUEST_BYTES
        };
        let may_fall_behind = || context.shared.budgets.admits_output(&context.user.holder, &context.cx.config.budgets);
        let backlog = context.backlog();
        !self.login.is_in_progress()
            && context.turn().is_none_or(|turn| !turn.is_over())
            && (backlog == 0 || (backlog < MAX_BACKLOG_BYTES && may_fall_behind()))
            && self.slots.back().is_none_or(may_follow)
    }

    fn read_request(&mut self, context: &mut RequestContext<'_>) -> Result<bool, CloseReason> {
        if self.login.is_done() && self.frames.next_size() <= Some(MAX_BYTES) {
            self.frames.skip_batches_above(max_received_bytes(&context.cx.config.budgets));
        }
        let Some(size) = self.frames.next_size().filter(|_| self.has_capacity(context)) else { return Ok(false) };
        if size > MAX_BYTES {
            let why = CloseReason::RequestTooLarge;
            return Err(if self.login.expects_sasl() { context.deny_login(&why.to_string()) } else { why });
        }
        if size > MAX_BYTES_BEFORE_LOGIN && !self.login.is_done() {
            return self.login.without_sasl(context).map(|()| false);
        }
        let Some(frame) = self.frames.pop() else { return Ok(false) };
        if self.login.expects_bare_message() {
            return self.login.authenticate(None, &frame, context).map(|()| false);
        }
        let slot = self.decode(frame, self.arrival.agreed_ms(context.cluster, context.cx), context)?;
        context.turn().inspect(|turn| turn.spend(slot.work()));
        self.slots.push_back(slot);
        Ok(true)
    }

    fn decode(&mut self, frame: Bytes, arrived_ms: u64, context: &mut RequestContext<'_>) -> Result<Slot, CloseReason> {
        let size = frame.len();
        let decoded = match Request::decode_if_small(frame.clone(), FEW_ELEMENTS) {
            Some(decoded) => decoded,
            None if self.login.is_done() && context.may_work() => {
                let decoded = Request::decode(frame.clone());
                context.count_work(decoded.as_ref().map_or(size.min(MAX_ELEMENTS), |(header, _)| header.elements));
                decoded
            }
            None => {
                return Ok(Slot { header: Header::default(), bytes: size, arrived_ms, state: State::Encoded(frame) });
            }
        };
        let is_login = self.login.expects_sasl() || Request::is_sasl(&frame);
        let (header, request) = match decoded {
            Ok(decoded) => decoded,
            Err(error) if is_login => return Err(context.deny_login(&error.to_string())),
            Err(error) => return Err(CloseReason::MalformedRequest(error.to_string())),
        };
        if !std::mem::replace(&mut self.is_identified, true)
            && let Some(stats) = context.clients.connections.raw.stats_mut(context.conn)
        {
            stats.identify(&header, &request);
        }
        let bytes = size + header.elements * ELEMENT_BYTES;
        let state = match request {
            Request::Produce(_) if self.login.is_done() && http_auth_preflight::may_start_early(&request, context) => {
                self.start(&header, request, arrived_ms, context)
            }
            _ => State::Waiting(request.into()),
        };
        Ok(Slot { header, bytes, arrived_ms, state })
    }

    fn verify_transactions(&mut self, context: &mut RequestContext<'_>) {
        for Slot { header, state, .. } in &mut self.slots {
            if let State::Checked(request) = state
                && request.transactional_id.is_some()
            {
                let verifying = PendingVerification::of(std::mem::take(request), header.version, context);
                // The client of a closed connection has gone on elsewhere, perhaps with its next transaction.
                *state =
                    State::Verifying(if self.gone_at.is_none() { verifying.asking(context) } else { verifying }.into());
            }
            if let State::Verifying(verifying) = state
                && let Some(request) = verifying.poll(context)
            {
                *state = State::Checked(request);
            }
        }
    }

    /// Sends the batches that are checked, in the order of their requests.
    fn start_producing(&mut self, context: &mut RequestContext<'_>) -> Result<(), CloseReason> {
        for slot in self.slots.iter_mut().skip_while(|slot| matches!(slot.state, State::Producing(_))) {
            let State::Checked(request) = &mut slot.state else { break };
            let Some(throttle_ms) = produce_throttling::admit(request, context) else { break };
            slot.state =
                State::Producing(Writes::produce(std::mem::take(request), throttle_ms, &mut self.refused, context));
        }
        self.refused.check_size()
    }

    fn start(&mut self, header: &Header, request: Request, arrived_ms: u64, context: &mut RequestContext<'_>) -> State {
        if let Some(about) = PendingAccessRequest::begin(&request, context) {
            return State::AboutAccess(about.into());
        }
        match request {
            Request::InitProducerId(_) if groups_of(&request).is_none() => {
                State::NewProducer(PendingProducerId::begin(context))
            }
            Request::Produce(request) => {
                match request.begin_check(header.version, |topic, index| limits_of(topic, index, context)) {
                    checking if checking.is_quick() => State::Checked(checking.finish()),
                    checking => State::Checking(self.hand_out(Work::Check(checking), context)),
                }
            }
            Request::DeleteRecords(request) => State::Trimming(Writes::trim(request, context)),
            Request::DescribeLogDirs(request) => State::Sizes(PendingDescribeLogDirs::begin(request, context)),
            Request::Fetch(request) => {
                State::Fetching(Fetch::begin(request, header.version, &mut self.readers, context))
            }
            Request::ListOffsets(request) => State::Listing(PendingListOffsets::begin(request, context)),
            Request::DescribeProducers(request) => State::Describing(PendingDescribeProducers::begin(request, context)),
            _ if groups_of(&request).is_some() => {
                let mut forwarded = ForwardedRequest::begin(request, arrived_ms, &self.login.client.peer, context);
                if let Some(matching) = forwarded.begin_matching(self.pattern.as_ref(), context) {
                    self.hand_out(Work::Match(matching), context);
                }
                State::Forwarded(forwarded.into())
            }
            _ => State::AboutTopics(PendingTopicRequest::new(request).into()),
        }
    }

    /// Starts or finishes the first request. Returns false if it has to wait.
    fn advance_first(&mut self, context: &mut RequestContext<'_>) -> Result<bool, CloseReason> {
        let Some(Slot { header, state, bytes, arrived_ms }) = self.slots.front_mut() else { return Ok(false) };
        let response = match state {
            State::Encoded(_) if self.login.is_in_progress() => None,
            State::Encoded(_) if !self.login.is_done() => self.login.without_sasl(context).map(|()| None)?,
            State::Encoded(_) if !context.may_work_or_enqueue() => None,
            State::Encoded(_) => return self.decode_first(context),
            State::Waiting(request) => match &**request {
                _ if self.login.is_in_progress() => None,
                Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {
                    self.login.sasl(header, request, context)?;
                    return Ok(self.slots.pop_front().is_some());
                }
                Request::ApiVersions(_) => Some(header.api_versions(context.version())),
                _ if !self.login.is_done() => self.login.without_sasl(context).map(|()| None)?,
                request
                    if needs_scheduling(header, request, self.pattern.as_ref()) && !context.may_work_or_enqueue() =>
                {
                    None
                }
                request if !http_auth_preflight::may_start(request, self.pattern.as_ref(), context) => None,
                _ => return Ok(self.start_first(context)),
            },
            State::Checking(_) | State::Checked(_) | State::Verifying(_) | State::Selecting(_) => None,
            State::Producing(writes) if writes.is_silent => {
                return Ok(writes.poll_silently(context)? && self.slots.pop_front().is_some());
            }
            State::Producing(writes) => writes.poll_produce(context),
            State::Trimming(writes) => writes.poll_trim(context),
            State::Fetching(_) if self.gone_at.is_some() => return Ok(self.slots.pop_front().is_some()),
            State::Fetching(fetch) => fetch.poll(&mut self.readers, context),
            State::Sizes(sizes) => sizes.poll(context),
            State::Listing(listing) => listing.poll(context),
            State::AboutTopics(about)
                if !http_auth_preflight::may_respond(header, &about.request, &self.login.client.address, context) =>
            {
                None
            }
            State::AboutTopics(about) => about.poll(header, &self.login.client.address, context),
            State::AboutAccess(about) => about.poll(context),
            State::Introducing(_) if self.gone_at.is_some() => return Ok(self.slots.pop_front().is_some()),
            State::Introducing(introduction) => introduction.poll(context),
            State::Describing(describing) => describing.poll(context),
            State::NewProducer(_) if self.gone_at.is_some() => return Ok(self.slots.pop_front().is_some()),
            State::NewProducer(pending) => pending.poll(&header.client, context),
            State::Forwarded(forwarded) if self.gone_at.is_some() && forwarded.is_void_after_close() => {
                return Ok(self.slots.pop_front().is_some());
            }
            State::Forwarded(forwarded) => forwarded.poll(header, &mut self.pattern, context),
            State::Ready(response) => Some((**response).clone()),
        };
        let Some(mut response) = response else { return Ok(false) };
        if let State::Forwarded(forwarded) = state {
            if http_auth_preflight::must_repeat(&forwarded.request, context) {
                *state = State::Waiting(forwarded.request.clone().into());
                return Ok(false);
            }
            if let Some(matching) = forwarded.selection(&mut response) {
                (*state, *bytes) = (State::Selecting(response.into()), *bytes + matching.bytes());
                self.hand_out(Work::Select(matching), context);
                return Ok(false);
            }
        }
        // A request that did not wait for this response may have been held up together with the lookup.
        if let State::AboutTopics(about) = state
            && self.frames.buffered_bytes() == 0
            && let Some(introduction) =
                TxnCoordinatorLookup::begin(&about.request, &response, *arrived_ms, &self.login.client.peer, context)
        {
            *state = State::Introducing(introduction.into());
            return Ok(true);
        }
        context.audit_all(|| match state {
            State::AboutTopics(about) => audit::of_call(&about.request, &response),
            State::Forwarded(forwarded) => audit::of_call(&forwarded.request, &response),
            _ => audit::of_response(&response),
        });
        self.offsets.record(&response, context.cx.now);
        let frame = response.encode(header);
        if !matches!(response, Response::Fetch(_)) {
            count_response(frame.len(), context)?;
        }
        send(frame, context);
        Ok(self.slots.pop_front().is_some())
    }

    fn decode_first(&mut self, context: &mut RequestContext<'_>) -> Result<bool, CloseReason> {
        let Some(Slot { arrived_ms, state: State::Encoded(frame), .. }) = self.slots.pop_front() else {
            return Ok(false);
        };
        let slot = self.decode(frame, arrived_ms, context)?;
        self.slots.push_front(slot);
        Ok(true)
    }

    fn start_first(&mut self, context: &mut RequestContext<'_>) -> bool {
        let Some(Slot { header, bytes, arrived_ms, state: State::Waiting(request) }) = self.slots.pop_front() else {
            return false;
        };
        let state = self.start(&header, *request, arrived_ms, context);
        self.slots.push_front(Slot { header, bytes, arrived_ms, state });
        true
    }
}
