//! Remembers the exchanges that have lately dropped messages for want of a binding, each with one example.

use std::collections::BTreeMap;

use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Publish;

use crate::clients::connections::client_activity::ClientKey;
use crate::clients::connections::connection_info::Endpoint;

/// An exchange is forgotten after this long without a drop.
const KEPT_FOR: Duration = Duration::from_secs(45);
const NEW_EXAMPLE_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Drops {
    pub(crate) messages: u64,
    last_at: Instant,
    pub(crate) example: Example,
}

pub(crate) struct Example {
    pub(crate) routing_key: String,
    pub(crate) publisher: ClientKey,
    at: Instant,
}

/// By virtual host and exchange.
#[derive(Default)]
pub(crate) struct Unroutable(BTreeMap<String, BTreeMap<String, Drops>>);

impl Unroutable {
    pub(super) fn count(&mut self, publish: &Publish, from: &Endpoint, now: Instant) {
        let example =
            || Example { routing_key: publish.routing_key.to_string(), publisher: ClientKey::of(from), at: now };
        let exchange = publish.exchange.as_text().unwrap_or_default();
        let Some(drops) = self.0.get_mut(&from.vhost).and_then(|exchanges| exchanges.get_mut(exchange)) else {
            let drops = Drops { messages: 1, last_at: now, example: example() };
            self.0.entry(from.vhost.clone()).or_default().insert(exchange.to_owned(), drops);
            return;
        };
        (drops.messages, drops.last_at) = (drops.messages + 1, now);
        if now.since(drops.example.at) >= NEW_EXAMPLE_AFTER {
            drops.example = example();
        }
    }

    pub(crate) fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, exchanges| {
            exchanges.retain(|_, drops| now.since(drops.last_at) < KEPT_FOR);
            !exchanges.is_empty()
        });
    }

    /// Each with its exchange.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, &Drops)> {
        self.0.values().flatten().map(|(exchange, drops)| (exchange.as_str(), drops))
    }
}
