//! One consumer or browser: turns its prefetch and its pulls into credit, and dispatches its messages.
//!
//! A prefetch limits only what is in the client's buffer. Messages that the application holds in a transaction do not
//! count. With a prefetch of 0, the client pulls each message, and waits until the broker says that there is none.

use holdfast_amqp_codec::ShortStr;
use holdfast_machines::selector::Selector;
use holdfast_session::adapter::amqp1_links::{Browse, Browsed, BrowserPosition, Credit, LinkCall};
use holdfast_session::adapter::{Message, Session};
use holdfast_session::jms::{Destinations, Kind};

use crate::codec::{Ack, AckKind, Command, ConsumerId, Destination, DestinationKind, Dispatch, Header, JmsMessage};
use crate::message_conversion::{DeliveryContext, TextEncodings, from_stored};
use crate::unacked::Unacked;

const PAGE_MESSAGES: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenPull {
    Forever,
    Until(u64),
    /// Its time is over, but the queue may have a message on its way.
    Due,
    Draining,
}

/// A pull, and the number of the delivery that has ended it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServedPull {
    pull: OpenPull,
    number: i64,
}

#[derive(Debug)]
pub(crate) struct Browser {
    pub queue: ShortStr,
    pub selector: Option<Selector>,
    pub after: Option<BrowserPosition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Starting,
    Ready,
    /// For the end of a drain, or for a browser's page.
    Waiting,
    /// A browser has reached the end of its queue.
    Exhausted,
    /// Its own connection has deleted its temporary queue.
    Orphaned,
}

#[derive(Debug)]
pub(crate) struct Consumer {
    pub id: ConsumerId,
    pub destination: Destination,
    pub parts: Destinations,
    /// The queue of its durable subscription.
    pub durable: Option<ShortStr>,
    pub browser: Option<Browser>,
    pub has_selector: bool,
    pub state: State,
    /// The request that has created it, while its response waits for the first search.
    pub creation: Option<Header>,
    pub prefetch: usize,
    pub pull: Option<OpenPull>,
    /// Until the next pull.
    pub served_pull: Option<ServedPull>,
    pub text_encodings: TextEncodings,
    pub unacked: Unacked,
    /// All messages that the client has got, and the total that the engine was last told.
    pub dispatched: u64,
    pub granted: u64,
    /// What its names and its selector take.
    pub fixed_bytes: usize,
}

/// Whether the client says that it has kept a redelivery from its application, which then still waits for a message.
fn hides_duplicate(ack: &Ack) -> bool {
    let cause = ack.poison_cause.as_ref().and_then(|cause| cause.text.as_deref()).unwrap_or_default();
    match ack.kind {
        // The Java and C++ clients tell it from a poison message only by these words.
        AckKind::Poison => cause.contains("Suppressing duplicate delivery"),
        // The open transaction has the message already.
        AckKind::Delivered => ack.first.is_none() && ack.count == 1,
        _ => false,
    }
}

impl Consumer {
    /// The pull that still needs a message after this acknowledgement.
    pub fn take_hidden_pull(&mut self, ack: &Ack) -> Option<OpenPull> {
        let number = ack.last.as_ref()?.broker_sequence;
        let served = self.served_pull.take_if(|served| served.number == number && hides_duplicate(ack))?;
        Some(if served.pull == OpenPull::Draining { OpenPull::Due } else { served.pull })
    }

    fn wanted(&self) -> usize {
        self.prefetch.saturating_sub(self.unacked.prefetched()).max(usize::from(self.pull.is_some()))
    }

    /// A client with a prefetch times a `receive` by itself. Camel and `JmsTemplate` create a consumer for each, so they
    /// would never get a match that takes longer to find. Such a consumer is confirmed once it has its first match, or
    /// the queue has none.
    pub fn search_first(&mut self, creation: Header, channel: u16, session: &mut Session) {
        (self.state, self.creation, self.granted) = (State::Waiting, Some(creation), 1);
        session.grant(channel, Credit { total: 1, drains: true });
    }

    pub fn needs_first_search(&self) -> bool {
        let has_one_queue = matches!(&self.parts.all[..], [only] if only.kind == Kind::Queue);
        self.has_selector && has_one_queue && self.prefetch > 0 && self.browser.is_none()
    }

    pub fn ask_for_messages(&mut self, channel: u16, session: &mut Session) {
        let has_ended = |pull: &mut OpenPull| matches!(pull, OpenPull::Due | OpenPull::Draining);
        if self.state == State::Orphaned && self.pull.take_if(has_ended).is_some() {
            self.write(None, session);
        }
        if self.state != State::Ready {
            return;
        }
        let (total, drains) = (self.dispatched + self.wanted() as u64, self.pull == Some(OpenPull::Due));
        match &self.browser {
            Some(Browser { queue, after, .. }) if self.wanted() > 0 => {
                let page = Browse { queue: queue.clone(), after: *after, count: PAGE_MESSAGES };
                session.call(channel, LinkCall::Browse(page.into()));
                self.state = State::Waiting;
            }
            None if drains || total != self.granted => {
                session.grant(channel, Credit { total, drains });
                self.granted = total;
                if drains {
                    (self.state, self.pull) = (State::Waiting, Some(OpenPull::Draining));
                }
            }
            _ => {}
        }
    }

    pub fn drained(&mut self, session: &mut Session) {
        if self.state == State::Orphaned {
            return;
        }
        (self.state, self.granted) = (State::Ready, self.dispatched);
        if self.pull.take_if(|pull| *pull == OpenPull::Draining).is_some() {
            self.write(None, session);
        }
    }

    /// `last_number` is the connection's count of deliveries.
    pub fn browsed(&mut self, page: Vec<Browsed>, last_number: &mut i64, session: &mut Session) {
        if page.is_empty() {
            self.state = State::Exhausted;
            return self.write(None, session);
        }
        self.state = State::Ready;
        for Browsed { place, redelivered, message } in page {
            let Some(browser) = &mut self.browser else { return };
            browser.after = Some(place);
            session.turn().spend_bytes(browser.selector.as_ref().map_or(0, |it| it.effort(&message.properties)));
            if browser.selector.as_ref().is_none_or(|it| it.matches(&message.properties, u32::from(redelivered))) {
                *last_number += 1;
                self.dispatch(&message, *last_number, None, redelivered, session);
            }
        }
    }

    pub fn dispatch(
        &mut self,
        stored: &Message,
        number: i64,
        tag: Option<u64>,
        redelivered: bool,
        session: &mut Session,
    ) {
        let (destination, connection) = (self.source_of(stored), session.config().tag_seed);
        let text_encodings = self.text_encodings;
        let message =
            from_stored(stored, DeliveryContext { destination, connection, number, redelivered, text_encodings });
        if let Some(id) = &message.id {
            self.unacked.add(id, tag);
        }
        self.dispatched += 1;
        self.served_pull = self.pull.take().map(|pull| ServedPull { pull, number });
        self.write(Some(message.into()), session);
    }

    /// The message's `JMSDestination`. Clients look for duplicates in each queue, so the queues of a virtual topic and
    /// a dead-letter queue must give their own names.
    fn source_of(&self, Message { exchange, routing_key, .. }: &Message) -> Destination {
        let queues = || self.parts.of_kind(Kind::Queue);
        let is_from_topic = !exchange.is_empty() && self.parts.of_kind(Kind::Topic).next().is_some();
        match queues().find(|queue| queue.name == *routing_key).or(queues().next()) {
            _ if self.destination.is_temporary() => self.destination.clone(),
            Some(queue) if !is_from_topic => Destination::new(DestinationKind::Queue, queue.name.as_str()),
            _ => Destination::checked(DestinationKind::Topic, routing_key.as_str())
                .unwrap_or_else(|| self.destination.clone()),
        }
    }

    fn write(&self, message: Option<Box<JmsMessage>>, session: &mut Session) {
        let dispatch = Dispatch {
            consumer: Some(self.id.clone()),
            destination: message.as_ref().map_or_else(|| Some(self.destination.clone()), |it| it.destination.clone()),
            redeliveries: message.as_ref().map_or(0, |it| it.redeliveries),
            message,
            ..Dispatch::default()
        };
        session.write(&Command::Dispatch(dispatch).encode());
    }
}
