//! One connection. Its Produce requests all start at once, so that they share syncs. Any other request waits for those
//! before it, and those after it wait too. Responses leave in order.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_kafka::api::{Header, Request, Response};
use holdfast_kafka::frames::{Frames, MOST_BYTES, MOST_BYTES_BEFORE_LOGIN};
use holdfast_kafka::groups::groups_of;
use holdfast_kafka::messages::{InitProducerIdRequest, InitProducerIdResponse};
use holdfast_kafka::records::CheckedProduce;
use holdfast_kafka::{Failure, audit};
use holdfast_queue::codec::Pieces;
use holdfast_queue::meta::MetaReply;
use holdfast_queue::queue::QueueReply;
use holdfast_queue::time::{Duration, Instant};

use super::arrival::{Arrival, Gap};
use super::close_reason::CloseReason;
use super::fetch::{Fetch, Readers};
use super::forwarded::Forwarded;
use super::listing::Listing;
use super::login::Login;
use super::serving::{Serving, User, is_fresh};
use super::topics::AboutTopics;
use super::writes::{Refused, Writes};
use crate::clients::connections::sessionless::Notice;
use crate::seam::kafka::{Job, KafkaJob};
use crate::seam::listeners::ListenerClient;
use crate::seam::{Output, Severity};

/// No further request is read while a connection has this much under way, or its client has this much to read.
const MOST_REQUESTS: usize = 256;
const MOST_CHECKS: usize = 8;
const MOST_REQUEST_BYTES: usize = 16 << 20;
const MOST_BACKLOG_BYTES: u64 = 1 << 20;
/// About what a decoded element of a request takes, with its part of the response.
const ELEMENT_BYTES: usize = 128;
/// How long the requests that arrived before the client hung up may wait, as with `acks=0`.
const LINGER: Duration = Duration::from_secs(5);

enum State {
    Waiting(Box<Request>),
    /// A Produce request that another thread checks, with its number.
    Checking(u64),
    Checked(CheckedProduce),
    Producing(Writes),
    Trimming(Writes),
    Fetching(Fetch),
    Listing(Listing),
    AboutTopics(Box<AboutTopics>),
    Forwarded(Box<Forwarded>),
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
    arrival: Arrival,
    slots: VecDeque<Slot>,
    checks: u64,
    refused: Refused,
    readers: Readers,
    /// The pattern to which this consumer subscribes.
    pattern: Option<String>,
    is_closing: bool,
    gone_at: Option<Instant>,
}

impl State {
    fn is_produce(&self) -> bool {
        matches!(self, State::Checking(_) | State::Checked(_) | State::Producing(_))
    }
}

pub(super) fn send(frame: Pieces, serving: &mut Serving<'_>) {
    let connections = &mut serving.clients.connections;
    if let Some(raw) = connections.sessionless.get_mut(serving.conn) {
        connections.flow.delivered(frame.len() as u64, &serving.cx.config.budgets);
        frame.into_iter().for_each(|piece| raw.send(piece, serving.cx));
    }
}

/// Ids are random, so that nothing has to be stored. A producer that asks for a new epoch gets a new id, as in Kafka.
fn producer_id(request: &InitProducerIdRequest, random: u64) -> InitProducerIdResponse {
    match request.transactional_id.as_deref() {
        None | Some("") => InitProducerIdResponse { producer: (random >> 1) as i64, ..Default::default() },
        Some(_) => InitProducerIdResponse { code: Failure::no_transactions().code, epoch: -1, ..Default::default() },
    }
}

impl Connection {
    pub(super) fn new(client: ListenerClient, now: Instant) -> Self {
        Self {
            login: Login::new(client, now),
            frames: Frames::default(),
            arrival: Arrival::default(),
            slots: VecDeque::new(),
            checks: 0,
            refused: Refused::default(),
            readers: Readers::default(),
            pattern: None,
            is_closing: false,
            gone_at: None,
        }
    }

    pub(super) fn user(&self) -> User {
        self.login.user.clone()
    }

    /// Called when the whole member has stood still.
    pub(super) fn missed(&mut self, gap: Gap) {
        self.arrival.note(gap);
        self.readers.doubt();
    }

    pub(super) fn receive(&mut self, bytes: Bytes, now: Instant) {
        if !self.frames.has_frame() {
            self.arrival.received(now);
        }
        if !self.is_closing {
            self.frames.push(bytes);
        }
    }

    /// The bytes of requests that no other budget counts.
    pub(super) fn waiting_bytes(&self) -> usize {
        let waiting = self.slots.iter().filter(|slot| !matches!(slot.state, State::Producing(_)));
        self.frames.buffered_bytes() + waiting.map(|slot| slot.bytes).sum::<usize>()
    }

    pub(super) fn is_logging_in(&self) -> bool {
        self.login.is_under_way() && !self.is_closing
    }

    pub(super) fn has_work(&self) -> bool {
        !self.slots.is_empty() || self.frames.has_frame()
    }

    pub(super) fn can_rest(&self) -> bool {
        self.login.is_done() && !self.has_work() && self.frames.buffered_bytes() == 0
    }

    /// Whether a time limit may have passed.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        match self.slots.front().map(|slot| &slot.state) {
            Some(State::Fetching(fetch)) => fetch.is_due(now),
            _ => self.has_work() || self.login.is_late(now),
        }
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.gone_at.is_some_and(|at| !self.has_work() || !self.login.is_done() || now.since(at) >= LINGER)
    }

    pub(super) fn checked(&mut self, number: u64, request: CheckedProduce) {
        if let Some(slot) = self.slots.iter_mut().find(|slot| matches!(slot.state, State::Checking(it) if it == number))
        {
            slot.state = State::Checked(request);
        }
    }

    pub(super) fn replied(&mut self, number: u64, reply: &QueueReply) {
        for slot in &mut self.slots {
            if let State::Producing(writes) | State::Trimming(writes) = &mut slot.state
                && writes.replied(number, reply)
            {
                return;
            }
        }
    }

    pub(super) fn topic_changed(&mut self, item: usize, reply: MetaReply) {
        if let Some(Slot { state: State::AboutTopics(about), .. }) = self.slots.front_mut() {
            about.replied(item, reply);
        }
    }

    /// Does all that can be done now.
    pub(super) fn pump(&mut self, notice: Option<Notice>, serving: &mut Serving<'_>) {
        let Err(why) = self.go_on(notice, serving) else { return };
        (self.frames, self.slots) = Default::default();
        if !std::mem::replace(&mut self.is_closing, true) && self.gone_at.is_none() {
            serving.close(&why.to_string());
            serving
                .cx
                .event(Severity::Info, format!("closing the Kafka connection of {}: {why}", self.login.client.peer));
            serving.cx.outputs.push_back(Output::ClientClose { conn: serving.conn });
        }
    }

    fn go_on(&mut self, notice: Option<Notice>, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        match notice {
            Some(Notice::Closed) => self.gone_at = Some(serving.cx.now),
            Some(Notice::Close(why)) => return Err(CloseReason::Dismissed(why)),
            _ if self.is_closing => return Ok(()),
            Some(Notice::Authenticated(is_accepted)) => self.login.authenticated(is_accepted, serving)?,
            Some(Notice::Opened(result)) => self.login.opened(result, serving)?,
            None => {}
        }
        if is_fresh(serving.cluster, serving.cx) {
            self.login.check(serving)?;
            loop {
                self.start_producing(serving)?;
                if !self.advance_first(serving)? && !self.read_request(serving)? {
                    break;
                }
            }
        }
        let most = if self.login.is_done() { MOST_BYTES } else { MOST_BYTES_BEFORE_LOGIN };
        let is_reading = !self.frames.has_frame() && self.frames.next_size() <= Some(most);
        self.arrival.set_reading(is_reading, serving.cx.now);
        let endpoint = serving.clients.connections.endpoint_mut(serving.conn);
        serving.cx.outputs.extend(endpoint.and_then(|endpoint| endpoint.set_reading(serving.conn, is_reading)));
        Ok(())
    }

    fn has_room(&self, serving: &Serving<'_>) -> bool {
        let may_follow = |last: &Slot| {
            last.state.is_produce()
                && !serving.clients.connections.flow.is_over()
                && self.slots.len() < MOST_REQUESTS
                && self.slots.iter().filter(|slot| matches!(slot.state, State::Checking(_))).count() < MOST_CHECKS
                && self.slots.iter().map(|slot| slot.bytes).sum::<usize>() < MOST_REQUEST_BYTES
        };
        !self.login.is_under_way() && serving.backlog() < MOST_BACKLOG_BYTES && self.slots.back().is_none_or(may_follow)
    }

    fn read_request(&mut self, serving: &mut Serving<'_>) -> Result<bool, CloseReason> {
        let Some(size) = self.frames.next_size().filter(|_| self.has_room(serving)) else { return Ok(false) };
        if size > MOST_BYTES {
            let why = CloseReason::RequestTooLarge;
            return Err(if self.login.expects_sasl() { serving.deny_login(&why.to_string()) } else { why });
        }
        if size > MOST_BYTES_BEFORE_LOGIN && !self.login.is_done() {
            return self.login.without_sasl(serving).map(|()| false);
        }
        let Some(frame) = self.frames.pop() else { return Ok(false) };
        if self.login.expects_bare_message() {
            return self.login.authenticate(None, &frame, serving).map(|()| false);
        }
        let is_login = self.login.expects_sasl() || Request::is_sasl(&frame);
        let (header, request) = match Request::decode(frame) {
            Ok(decoded) => decoded,
            Err(error) if is_login => return Err(serving.deny_login(&error.to_string())),
            Err(error) => return Err(CloseReason::MalformedRequest(error.to_string())),
        };
        let arrived_ms = self.arrival.agreed_ms(serving.cluster, serving.cx);
        let bytes = size + header.elements * ELEMENT_BYTES;
        let state = match request {
            Request::Produce(_) if self.login.is_done() => self.start(&header, request, arrived_ms, serving),
            _ => State::Waiting(request.into()),
        };
        self.slots.push_back(Slot { header, bytes, arrived_ms, state });
        Ok(true)
    }

    /// Sends the batches that are checked, in the order of their requests.
    fn start_producing(&mut self, serving: &mut Serving<'_>) -> Result<(), CloseReason> {
        for slot in self.slots.iter_mut().skip_while(|slot| matches!(slot.state, State::Producing(_))) {
            let State::Checked(request) = &mut slot.state else { break };
            slot.state = State::Producing(Writes::produce(std::mem::take(request), &mut self.refused, serving));
        }
        self.refused.check_size()
    }

    fn start(&mut self, header: &Header, request: Request, arrived_ms: u64, serving: &mut Serving<'_>) -> State {
        match request {
            Request::InitProducerId(request) => {
                State::Ready(Response::InitProducerId(producer_id(&request, serving.cx.rng.next_u64())).into())
            }
            Request::Produce(request) if request.is_quick_to_check() => State::Checked(request.check(header.version)),
            Request::Produce(request) => {
                self.checks += 1;
                let job = Job::Check { conn: serving.conn, number: self.checks, request, version: header.version };
                serving.cx.outputs.push_back(Output::Kafka(KafkaJob(job.into())));
                State::Checking(self.checks)
            }
            Request::DeleteRecords(request) => State::Trimming(Writes::trim(request, serving)),
            Request::Fetch(request) => State::Fetching(Fetch::begin(request, &mut self.readers, serving)),
            Request::ListOffsets(request) => State::Listing(Listing::begin(request, serving)),
            _ if groups_of(&request).is_some() => State::Forwarded(
                Forwarded::begin(request, arrived_ms, &self.login.client.peer, self.pattern.as_ref(), serving).into(),
            ),
            _ => State::AboutTopics(AboutTopics::new(request).into()),
        }
    }

    /// Starts or finishes the first request. Returns false if it has to wait.
    fn advance_first(&mut self, serving: &mut Serving<'_>) -> Result<bool, CloseReason> {
        let Some(Slot { header, state, .. }) = self.slots.front_mut() else { return Ok(false) };
        let response = match state {
            State::Waiting(request) => match &**request {
                _ if self.login.is_under_way() => None,
                Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {
                    self.login.sasl(header, request, serving)?;
                    return Ok(self.slots.pop_front().is_some());
                }
                Request::ApiVersions(_) => Some(header.api_versions()),
                _ if !self.login.is_done() => self.login.without_sasl(serving).map(|()| None)?,
                _ => return Ok(self.start_first(serving)),
            },
            State::Checking(_) | State::Checked(_) => None,
            State::Producing(writes) if writes.is_silent => {
                return Ok(writes.poll_silently(serving)? && self.slots.pop_front().is_some());
            }
            State::Producing(writes) => writes.poll_produce(serving),
            State::Trimming(writes) => writes.poll_trim(serving),
            State::Fetching(_) if self.gone_at.is_some() => return Ok(self.slots.pop_front().is_some()),
            State::Fetching(fetch) => fetch.poll(&mut self.readers, serving),
            State::Listing(listing) => listing.poll(serving),
            State::AboutTopics(about) => about.poll(header, &self.login.client.address, serving),
            State::Forwarded(forwarded) => forwarded.poll(header, &mut self.pattern, serving),
            State::Ready(response) => Some((**response).clone()),
        };
        let Some(response) = response else { return Ok(false) };
        serving.audit_all(|| match state {
            State::AboutTopics(about) => audit::of_call(&about.request, &response),
            State::Forwarded(forwarded) => audit::of_call(&forwarded.request, &response),
            _ => audit::of_response(&response),
        });
        send(response.encode(header), serving);
        Ok(self.slots.pop_front().is_some())
    }

    fn start_first(&mut self, serving: &mut Serving<'_>) -> bool {
        let Some(Slot { header, bytes, arrived_ms, state: State::Waiting(request) }) = self.slots.pop_front() else {
            return false;
        };
        let state = self.start(&header, *request, arrived_ms, serving);
        self.slots.push_front(Slot { header, bytes, arrived_ms, state });
        true
    }
}
