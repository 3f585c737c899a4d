//! A pair of simulated clients that move messages between queues over two connections: one consumes, and acknowledges
//! once the other's publish is confirmed.
//!
//! They often use two members, and no member can see that they belong together.

use holdfast_amqp_codec::Method;

use super::{Client, message_mover::PREFETCH};
use crate::ledger::{Ledger, MessageId};

/// A delivery to the [`super::Role::Taker`].
#[derive(Clone, Copy, Debug)]
struct Taken {
    session: u32,
    tag: u64,
    id: MessageId,
}

/// The deliveries between the two clients.
#[derive(Debug, Default)]
pub struct Relay {
    unsent: Vec<Taken>,
    /// Each with its successor.
    unconfirmed: Vec<(Taken, MessageId)>,
    confirmed: Vec<Taken>,
}

impl Client {
    pub(super) fn take_some(&mut self, now_us: u64, ledger: &mut Ledger) {
        let (shared_model, session) = (self.shared_model.clone(), self.session());
        let relay = &mut shared_model.borrow_mut().relay;
        relay.unsent.extend(self.held.drain(..).map(|(tag, id)| Taken { session, tag, id }));
        for Taken { tag, id, .. } in relay.confirmed.drain(..).filter(|taken| taken.session == session) {
            self.send(&Method::BasicAck { delivery_tag: tag, multiple: false });
            ledger.settling(id);
            self.acked.push(id);
        }
        if self.awaiting_sync.is_empty() && !self.acked.is_empty() {
            self.awaiting_sync = std::mem::take(&mut self.acked);
            self.waiting_since.get_or_insert(now_us);
            self.qos(PREFETCH);
        }
    }

    pub(super) fn give_some(&mut self, now_us: u64, ledger: &mut Ledger) {
        let shared_model = self.shared_model.clone();
        let relay = &mut shared_model.borrow_mut().relay;
        let is_open = |id: MessageId| id == self.message(id.number) && self.unconfirmed.contains_key(&id.number);
        for (taken, successor) in relay.unconfirmed.extract_if(.., |(_, successor)| !is_open(*successor)) {
            if ledger.was_confirmed(successor) { &mut relay.confirmed } else { &mut relay.unsent }.push(taken);
        }
        for taken in relay.unsent.drain(..) {
            relay.unconfirmed.push((taken, self.publish_next(now_us, ledger)));
        }
    }
}
