//! Reads the retained messages of an MQTT client's new subscriptions, in the order in which it has subscribed.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use holdfast_amqp_codec::ShortStr;
use holdfast_session::adapter::{Message, Session};
use holdfast_session::mqtt_engine_calls::MqttCall;

use crate::topics_to_routing_keys::pattern_of;

/// A filter's place among those that wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

/// The reading of one filter's retained messages.
#[derive(Debug)]
struct Search {
    filter: String,
    channel: u16,
    page: VecDeque<Message>,
    /// Where the next page begins, if there is one.
    after: Option<ShortStr>,
}

impl Search {
    fn ask(&self, after: ShortStr, session: &mut Session) {
        session.call_mqtt(self.channel, MqttCall::FindRetained { pattern: pattern_of(&self.filter), after });
    }
}

#[derive(Debug, Default)]
pub(crate) struct RetainedSearches {
    /// The messages of the first are being sent. The others have asked for their first pages.
    started: VecDeque<Search>,
    waiting: BTreeMap<Ticket, String>,
    last_ticket: Ticket,
}

impl RetainedSearches {
    pub(crate) fn add(&mut self, filter: String) -> Ticket {
        self.last_ticket.0 += 1;
        self.waiting.insert(self.last_ticket, filter);
        self.last_ticket
    }

    /// It has no effect once the search has started.
    pub(crate) fn cancel(&mut self, ticket: Ticket) {
        self.waiting.remove(&ticket);
    }

    pub(crate) fn is_done(&self) -> bool {
        self.started.is_empty() && self.waiting.is_empty()
    }

    /// The filter of the last message.
    pub(crate) fn current_filter(&self) -> Option<&String> {
        self.started.front().map(|search| &search.filter)
    }

    /// Takes a page, and returns its size. The next is asked for when this one is sent, which bounds the memory.
    pub(crate) fn found(&mut self, channel: u16, messages: Vec<Message>, more_after: ShortStr) -> usize {
        let Some(search) = self.started.iter_mut().find(|search| search.channel == channel) else { return 0 };
        (search.page, search.after) = (messages.into(), Some(more_after).filter(|key| !key.is_empty()));
        search.page.iter().map(Message::size_bytes).sum()
    }

    /// `None` if a page is awaited, or all searches are done. Each of the `channels` carries one search at a time.
    pub(crate) fn next_message(&mut self, channels: Range<u16>, session: &mut Session) -> Option<Message> {
        loop {
            while !self.waiting.is_empty()
                && let Some(channel) = channels.clone().find(|it| self.started.iter().all(|used| used.channel != *it))
                && let Some((_, filter)) = self.waiting.pop_first()
            {
                let search = Search { filter, channel, page: VecDeque::new(), after: None };
                search.ask(ShortStr::EMPTY, session);
                self.started.push_back(search);
            }
            let Some(search) = self.started.front_mut() else {
                self.started.shrink_to_fit();
                return None;
            };
            if session.is_waiting(search.channel) {
                return None;
            }
            if let Some(message) = search.page.pop_front() {
                return Some(message);
            }
            match search.after.take() {
                Some(after) => search.ask(after, session),
                None => drop(self.started.pop_front()),
            }
        }
    }
}
