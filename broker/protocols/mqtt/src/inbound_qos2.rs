//! Tracks an MQTT client's unfinished QoS 2 (exactly once) publishes, so that a message that is sent again is not
//! enqueued twice.
//!
//! The handshake for one such message is called an exchange. A persistent session stores the exchange before the
//! message goes to any queue. So a later connection repeats the message under the same [`ExchangeId`], which the queues
//! recognise.
//!
//! ```text
//!  PUBLISH ─► store Opened ─► publish ─► confirm ─► store Received ─► PUBREC
//!  PUBREL ──► store Released ─► PUBCOMP
//! ```

use std::collections::{BTreeMap, VecDeque};

use holdfast_session::mqtt_engine_calls::{ExchangeId, FEW_EXCHANGES, Mark, Opening, PacketId};
use rmqtt_codec::types::Publish;
use sha2::{Digest, Sha256};

use crate::durability_barrier::Barrier;
use crate::publish::RECEIVE_MAXIMUM;

/// An exchange between `PUBLISH` and `PUBREL`.
#[derive(Clone, Copy, Debug, Default)]
struct Open {
    /// `None` if it was stored under machine version 10.
    opening: Option<Opening>,
    /// Whether all queues have the message.
    is_stored: bool,
    /// Whether this connection has had its `PUBLISH`.
    is_seen: bool,
}

/// An exchange of this run whose result is being stored.
#[derive(Debug)]
struct Ending {
    /// The batch of the barrier that has the result.
    batch: u64,
    number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Exchanges {
    /// By packet id.
    open: BTreeMap<u16, Open>,
    /// `None` unless the session has a durable queue.
    pub session: Option<u64>,
    /// Tells this connection's exchanges from those of the session's other connections.
    pub run: u64,
    next_number: u64,
    /// In the order of their numbers.
    ending: VecDeque<Ending>,
    /// This run's exchanges below this number are never published again, so queues may forget them.
    done_below: u64,
    /// Whether the client has completed a new exchange. It has then repeated all that it still knows.
    has_caught_up: bool,
}

/// Leaves out what may differ in a repeat: the topic alias, and the time until the message expires.
fn digest_of(publish: &Publish) -> u64 {
    let mut parts: Vec<&[u8]> = vec![publish.topic.as_bytes(), &publish.payload];
    if let Some(given) = &publish.properties {
        parts.extend(given.correlation_data.as_deref());
        parts.extend(given.user_properties.iter().flat_map(|(name, value)| [name, value]).map(|it| &it.as_bytes()[..]));
    }
    let mut hash = Sha256::new_with_prefix([u8::from(publish.retain)]);
    for part in parts {
        // The lengths keep bytes from moving between parts unnoticed.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().iter().take(8).fold(0, |digest, byte| digest << 8 | u64::from(*byte))
}

impl Exchanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// The memory that is held until the client releases exchanges. The nodes of a map are about half full.
    pub(crate) fn bytes(&self) -> usize {
        self.open.len().saturating_sub(FEW_EXCHANGES) * 2 * size_of::<Open>()
    }

    /// A repeat takes no further capacity, so a client at the limit can still finish its exchanges.
    pub(crate) fn has_capacity_for(&self, id: u16) -> bool {
        self.open.len() < usize::from(RECEIVE_MAXIMUM.get()) || self.open.contains_key(&id)
    }

    pub(crate) fn resume_opened(&mut self, id: u16, opening: Opening) {
        self.open.entry(id).or_default().opening = Some(opening);
    }

    pub(crate) fn resume_stored(&mut self, id: u16) {
        self.open.entry(id).or_default().is_stored = true;
    }

    /// A known packet id proves nothing: the client may have lost its state, or the session may be from restored disks.
    /// Nor does a missing `DUP`, which some clients never set.
    fn is_repeat(&self, known: &Open, digest: u64, has_dup: bool) -> bool {
        match known.opening {
            Some(opening) => opening.digest == digest && (has_dup || known.is_seen || !self.has_caught_up),
            None => has_dup,
        }
    }

    /// The exchange under which the message must be published. `None` if it is stored already, or on its way.
    pub(crate) fn begin(&mut self, id: u16, publish: &Publish, barrier: &mut Barrier) -> Option<ExchangeId> {
        let digest = digest_of(publish);
        if let Some(known) = self.open.get(&id).copied() {
            if self.is_repeat(&known, digest, publish.dup) {
                self.open.insert(id, Open { is_seen: true, ..known });
                return known.opening.filter(|_| !known.is_stored && !known.is_seen).map(|it| it.exchange);
            }
            // A new message under an old id: the client has given up the old exchange.
            barrier.record(Some(PacketId::Released(id)));
        }
        let opening = Opening { exchange: ExchangeId { run: self.run, number: self.next_number }, digest };
        self.next_number += 1;
        self.open.insert(id, Open { opening: Some(opening), is_stored: false, is_seen: true });
        barrier.record(Some(PacketId::Opened(id, opening)));
        Some(opening.exchange)
    }

    /// What lets queues drop a repeat. A clean session needs none, since no later connection continues its exchanges.
    pub(crate) fn mark(&self, exchange: ExchangeId) -> Option<Mark> {
        let done_below = if exchange.run == self.run { self.done_below } else { 0 };
        Some(Mark { session: self.session?, exchange, done_below })
    }

    /// Takes the result of a publish. Results come in the order of the publishes.
    pub(crate) fn end(&mut self, id: u16, exchange: ExchangeId, is_stored: bool, barrier: &mut Barrier) {
        match self.open.get_mut(&id).filter(|open| open.opening.is_some_and(|it| it.exchange == exchange)) {
            Some(open) if is_stored => {
                open.is_stored = true;
                barrier.record(Some(PacketId::Received(id)));
            }
            // After a `PUBREC` with an error, the id is free without a `PUBREL` (§4.3.3).
            Some(_) => _ = self.release(id, barrier),
            None => barrier.record(None),
        }
        if exchange.run == self.run && barrier.is_durable {
            self.ending.push_back(Ending { batch: barrier.last_batch(), number: exchange.number });
        }
    }

    pub(crate) fn batch_stored(&mut self, barrier: &Barrier) {
        while let Some(Ending { number, .. }) = self.ending.pop_front_if(|it| barrier.has_stored(it.batch)) {
            self.done_below = number + 1;
        }
        if self.ending.is_empty() {
            self.ending.shrink_to(FEW_EXCHANGES);
        }
    }

    pub(crate) fn is_stored(&self, id: u16) -> bool {
        self.open.get(&id).is_some_and(|open| open.is_stored)
    }

    /// Returns whether the id was known.
    pub(crate) fn release(&mut self, id: u16, barrier: &mut Barrier) -> bool {
        let Some(open) = self.open.remove(&id) else { return false };
        self.has_caught_up |= open.opening.is_some_and(|it| it.exchange.run == self.run);
        barrier.record(Some(PacketId::Released(id)));
        true
    }
}
