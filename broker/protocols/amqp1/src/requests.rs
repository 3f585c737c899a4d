//! Messages to the broker itself. A management link or a coordinator carries them out one by one, on its channel.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_session::dialect::Session;
use holdfast_session::{Refusal, Reply};

use crate::codec::{MOST_DEPTH, Out};
use crate::connection::Amqp1;
use crate::fault::{Fault, invalid, over_limit, unexpected};
use crate::inbound::{Delivery, Target};
use crate::management::{self, Operation, Response};
use crate::message::Sections;
use crate::outbound::Feed;
use crate::transport::{ACCEPTED, Place};

/// The credit of such a link.
pub(crate) const MOST_REQUESTS: u32 = 64;
pub(crate) const MOST_REQUEST_BYTES: u64 = 128 << 10;

#[derive(Debug)]
pub(crate) struct Requests {
    pub place: Place,
    /// The first one is under way.
    waiting: VecDeque<Delivery>,
    /// `None` for a coordinator.
    operation: Option<Operation>,
    pub replies: Vec<Reply>,
}

impl Requests {
    pub fn held_bytes(&self) -> usize {
        self.waiting.iter().map(|it| it.payload.len()).sum()
    }
}

/// How a request has ended.
pub(crate) enum Ending {
    /// An encoded delivery state.
    State(Vec<u8>),
    Response(Response),
    Failed(Fault),
}

impl Amqp1 {
    pub(crate) fn request(
        &mut self,
        channel: u16,
        mut delivery: Delivery,
        session: &mut Session,
    ) -> Result<(), Refusal> {
        let Some(link) = self.inbound.get_mut(&channel) else { return Ok(()) };
        link.open += 1;
        if link.open > MOST_REQUESTS {
            return Err(over_limit("more requests than the link's credit allows"));
        }
        // RabbitMQ's Python client puts a null body before the properties.
        let payload = delivery.payload.strip_prefix(b"\0\x53\x77\x40").unwrap_or(&delivery.payload);
        // The copy does not keep the receive buffer in memory.
        delivery.payload = Bytes::copy_from_slice(payload);
        let new =
            || Box::new(Requests { place: link.place, waiting: VecDeque::new(), operation: None, replies: Vec::new() });
        self.requests.entry(channel).or_insert_with(new).waiting.push_back(delivery);
        if link.open == 1 {
            let ending = self.begin_request(channel, session);
            self.go_on_with_requests(channel, ending, session);
        }
        Ok(())
    }

    /// `None` if the request takes longer.
    fn begin_request(&mut self, channel: u16, session: &mut Session) -> Option<Ending> {
        let requests = self.requests.get_mut(&channel)?;
        requests.replies.clear();
        let sections = match Sections::of_request(&requests.waiting.front()?.payload) {
            Ok(sections) if sections.first.is_sound(MOST_DEPTH) => sections,
            _ => return Some(Ending::Failed(invalid("the request is malformed, or nested too deeply").into())),
        };
        if matches!(self.inbound.get(&channel)?.target, Target::Coordinator) {
            let begun = self.transactions.request(channel, sections.first.described(), session);
            return begun.unwrap_or_else(|fault| Some(Ending::Failed(fault)));
        }
        let begun = management::begin(&sections, channel, session);
        begun.map(|operation| requests.operation = Some(operation)).err().map(|it| Ending::Response(it.into()))
    }

    pub(crate) fn calls_ended(&mut self, channel: u16, result: Result<(), Refusal>, session: &mut Session) {
        let Some(requests) = self.requests.get_mut(&channel) else { return };
        let ending = match requests.operation.take() {
            Some(operation) => Some(Ending::Response(operation.response(&requests.replies, result, session.vhost()))),
            None => self.transactions.published(channel, result, session),
        };
        self.go_on_with_requests(channel, ending, session);
    }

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

    fn go_on_with_requests(&mut self, channel: u16, mut next: Option<Ending>, session: &mut Session) {
        while let Some(ending) = next
            && let (Some(requests), Some(link)) = (self.requests.get_mut(&channel), self.inbound.get_mut(&channel))
            && let Some(request) = requests.waiting.pop_front()
        {
            let place = link.place;
            link.open -= 1;
            if requests.waiting.is_empty() {
                self.requests.remove(&channel);
            }
            match ending {
                Ending::State(state) => self.transport.dispose(place.lane, request.id, Out::Raw(&state), session),
                Ending::Failed(fault) => self.reject(place, request.id, fault, session),
                Ending::Response(response) => {
                    self.transport.dispose(place.lane, request.id, ACCEPTED, session);
                    if let Err(refusal) = self.respond(place, response.encode(&request.payload), session) {
                        self.end_link(channel, Some(refusal.into()), session);
                    }
                }
            }
            next = self.begin_request(channel, session);
        }
        self.refill(channel, session);
    }

    fn respond(&mut self, place: Place, response: Vec<u8>, session: &mut Session) -> Result<(), Refusal> {
        let Some(Target::Management { pair }) = self.inbound.get(&place.channel).map(|it| &it.target) else {
            return Ok(());
        };
        let feed = Some(Feed::Responses { pair: pair.clone() });
        let link = self.outbound.values_mut().find(|it| it.place.lane == place.lane && it.feed == feed);
        let link =
            link.ok_or_else(|| unexpected("attach a receiver of the same name to /management for the responses"))?;
        link.push(None, response, &mut self.transport, session)
    }
}
