//! Queues an AMQP 1.0 client's management requests (such as declaring a queue) and transaction requests (such as a
//! commit), and executes them in order.
//!
//! Each management link or transaction coordinator link runs one request at a time, on that link's channel.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_session::adapter::Session;
use holdfast_session::{Refusal, Reply};

use crate::codec::{MAX_DEPTH, OutValue};
use crate::connection::Amqp1;
use crate::error::{Amqp1Error, invalid, over_limit, unexpected};
use crate::inbound_links::{Delivery, Target};
use crate::management::{self, Operation, Response};
use crate::message_conversion::Sections;
use crate::outbound_links::Feed;
use crate::session_flow_control::{ACCEPTED, LinkNumbers};

/// The credit of such a link.
pub(crate) const MAX_REQUESTS: u32 = 64;
pub(crate) const MAX_REQUEST_BYTES: u64 = 128 << 10;

/// The unfinished requests of one link.
#[derive(Debug)]
pub(crate) struct Requests {
    pub numbers: LinkNumbers,
    /// The first one is under way.
    waiting: VecDeque<Delivery>,
    /// `None` for a coordinator.
    operation: Option<Operation>,
    /// The replies so far to the calls of the first request.
    pub replies: Vec<Reply>,
}

impl Requests {
    pub fn held_bytes(&self) -> usize {
        self.waiting.iter().map(|it| it.payload.len()).sum()
    }
}

/// How a request has ended.
pub(crate) enum RequestOutcome {
    /// An encoded delivery state.
    State(Vec<u8>),
    /// The request is accepted, and this goes out on the paired link, even if it reports an error.
    Response(Response),
    /// The request is rejected.
    Failed(Amqp1Error),
}

impl Amqp1 {
    /// Queues a request, and begins it if it is the link's only one. Requests are held here, so credit is enforced.
    pub(crate) fn request(
        &mut self,
        channel: u16,
        mut delivery: Delivery,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        let Some(link) = self.inbound.get_mut(&channel) else { return Ok(()) };
        link.open += 1;
        if link.open > MAX_REQUESTS {
            return Err(over_limit("more requests than the link's credit allows"));
        }
        // RabbitMQ's Python client puts a null body before the properties.
        let payload = delivery.payload.strip_prefix(b"\0\x53\x77\x40").unwrap_or(&delivery.payload);
        // The copy does not keep the receive buffer in memory.
        delivery.payload = Bytes::copy_from_slice(payload);
        let new = || {
            Box::new(Requests { numbers: link.numbers, waiting: VecDeque::new(), operation: None, replies: Vec::new() })
        };
        self.requests.entry(channel).or_insert_with(new).waiting.push_back(delivery);
        if link.open == 1 {
            let ending = self.begin_request(channel, session);
            self.go_on_with_requests(channel, ending, session);
        }
        Ok(())
    }

    /// `None` if the request takes longer.
    fn begin_request(&mut self, channel: u16, session: &mut Session) -> Option<RequestOutcome> {
        let requests = self.requests.get_mut(&channel)?;
        requests.replies.clear();
        let sections = match Sections::of_request(&requests.waiting.front()?.payload) {
            // Unlike the body of a message, that of a request is read, so its depth must be checked.
            Ok(sections) if sections.first.is_well_formed(MAX_DEPTH) => sections,
            _ => return Some(RequestOutcome::Failed(invalid("the request is malformed, or nested too deeply").into())),
        };
        if matches!(self.inbound.get(&channel)?.target, Target::Coordinator) {
            let begun = self.transactions.request(channel, sections.first.described(), session);
            return begun.unwrap_or_else(|fault| Some(RequestOutcome::Failed(fault)));
        }
        let begun = management::begin(&sections, channel, session);
        begun.map(|operation| requests.operation = Some(operation)).err().map(|it| RequestOutcome::Response(it.into()))
    }

    /// All calls of the current request have succeeded, or one has failed. A commit may still have to settle.
    pub(crate) fn calls_ended(&mut self, channel: u16, result: Result<(), Refusal>, session: &mut Session) {
        let Some(requests) = self.requests.get_mut(&channel) else { return };
        let ending = match requests.operation.take() {
            Some(operation) => {
                Some(RequestOutcome::Response(operation.response(&requests.replies, result, session.vhost())))
            }
            None => self.transactions.published(channel, result, session),
        };
        self.go_on_with_requests(channel, ending, session);
    }

    /// The event names no channel, so it ends every renewal that is under way.
    pub(crate) fn token_renewed(&mut self, session: &mut Session) {
        let renewing = self.requests.iter().filter(|(_, it)| matches!(it.operation, Some(Operation::RenewToken)));
        for channel in renewing.map(|(channel, _)| *channel).collect::<Vec<_>>() {
            self.calls_ended(channel, Ok(()), session);
        }
    }

    /// Called when the settlements of a consumer's channel are durable, or its link has ended.
    pub(crate) fn settlements_ended(&mut self, channel: u16, session: &mut Session) {
        for (coordinator, ending) in self.transactions.settled(channel) {
            self.go_on_with_requests(coordinator, Some(ending), session);
        }
    }

    /// Reports how the first request has ended, and carries out the next ones until one must wait for the engine.
    fn go_on_with_requests(&mut self, channel: u16, mut next: Option<RequestOutcome>, session: &mut Session) {
        while let Some(ending) = next
            && let (Some(requests), Some(link)) = (self.requests.get_mut(&channel), self.inbound.get_mut(&channel))
            && let Some(request) = requests.waiting.pop_front()
        {
            let numbers = link.numbers;
            link.open -= 1;
            if requests.waiting.is_empty() {
                self.requests.remove(&channel);
            }
            match ending {
                RequestOutcome::State(state) => {
                    self.transport.dispose(numbers.lane, request.id, OutValue::Raw(&state), session)
                }
                RequestOutcome::Failed(fault) => self.reject(numbers, request.id, fault, session),
                RequestOutcome::Response(response) => {
                    self.transport.dispose(numbers.lane, request.id, ACCEPTED, session);
                    if let Err(refusal) = self.respond(numbers, response.encode(&request.payload), session) {
                        self.end_link(channel, Some(refusal.into()), session);
                    }
                }
            }
            next = self.begin_request(channel, session);
        }
        self.refill(channel, session);
    }

    /// Sends a response on the other link of the pair: the receiver of the same name in the same lane.
    fn respond(&mut self, numbers: LinkNumbers, response: Vec<u8>, session: &mut Session) -> Result<(), Refusal> {
        let Some(Target::Management { pair }) = self.inbound.get(&numbers.channel).map(|it| &it.target) else {
            return Ok(());
        };
        let feed = Some(Feed::Responses { pair: pair.clone() });
        let link = self.outbound.values_mut().find(|it| it.numbers.lane == numbers.lane && it.feed == feed);
        let link =
            link.ok_or_else(|| unexpected("attach a receiver of the same name to /management for the responses"))?;
        link.push(None, response, &mut self.transport, session)
    }
}
