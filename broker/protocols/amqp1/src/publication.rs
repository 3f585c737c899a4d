//! Publishes a message that an AMQP 1.0 client has sent, after creating what its destinations need.

use holdfast_amqp_codec::ShortStr;
use holdfast_session::adapter::amqp1_links::LinkCall;
use holdfast_session::adapter::{Message, Routing, Session};
use holdfast_session::jms::{self, Destination, Prepared};

/// A message in the stored form, and how to route it.
#[derive(Debug)]
pub(crate) struct Publication {
    pub message: Message,
    pub is_delayed: bool,
    pub route: Route,
}

#[derive(Debug)]
pub(crate) enum Route {
    /// By the message's exchange and routing key.
    Own {
        /// A topic without subscribers is no error. Nor is a JMS reply whose requester has gone: the listener that sends
        /// it would fail, and get the same request again for ever.
        may_reach_nobody: bool,
        /// Whether the routing key names a queue that is declared if it is missing.
        creates_queue: bool,
    },
    /// A copy goes to each, by ActiveMQ's conventions.
    Jms(Vec<Destination>),
}

/// What a channel has made sure of.
#[derive(Debug, Default)]
pub(crate) struct Ensured {
    last_queue: ShortStr,
    pub jms: Prepared,
}

impl Publication {
    /// The number of publishes that [`Publication::send`] makes.
    pub fn copies(&self) -> usize {
        if let Route::Jms(all) = &self.route { all.len() } else { 1 }
    }

    pub fn send(self, channel: u16, ensured: &mut Ensured, session: &mut Session) {
        let routing = |may_reach_nobody| if may_reach_nobody { Routing::Plain } else { Routing::Mandatory };
        if self.is_delayed {
            ensured.jms.scheduler(channel, session);
        }
        match self.route {
            Route::Own { may_reach_nobody, creates_queue } => {
                if creates_queue && ensured.last_queue != self.message.routing_key {
                    ensured.last_queue = self.message.routing_key.clone();
                    session.call(channel, LinkCall::EnsureQueue(ensured.last_queue.clone()));
                }
                session.publish_with(channel, self.message, routing(may_reach_nobody));
            }
            Route::Jms(all) => {
                all.iter().for_each(|to| ensured.jms.destination(to, channel, session));
                for to in all {
                    let copy = Message { exchange: to.exchange(), routing_key: to.name, ..self.message.clone() };
                    session.publish_with(channel, copy, routing(to.kind == jms::Kind::Topic));
                }
            }
        }
    }
}
