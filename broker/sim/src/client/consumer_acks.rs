//! The consumer side of a simulated client: acknowledges, rejects or requeues its deliveries.

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};

use super::{ACKS_PER_SYNC, Client, POISONED, PoisonHandling, Role};
use crate::ledger::{Ledger, MessageId};

impl Client {
    /// Settles the oldest of the deliveries that the client holds, with a single method (`multiple`). Chance decides
    /// how many.
    fn settle_several(&mut self, ledger: &mut Ledger) {
        let count = self.rng.range(1, self.held.len() as u64 + 1) as usize;
        let settled: Vec<(u64, MessageId)> = self.held.drain(..count).collect();
        let Some((delivery_tag, _)) = settled.last().copied() else { return };
        let ids = settled.iter().map(|(_, id)| *id);
        if self.rng.chance(80) {
            self.send(&Method::BasicAck { delivery_tag, multiple: true });
            self.notes.push(format!("acks all up to tag {delivery_tag}"));
            ids.clone().for_each(|id| ledger.settling(id));
            self.acked.extend(ids);
        } else {
            self.send(&Method::BasicNack { delivery_tag, multiple: true, requeue: true });
            ids.for_each(|id| ledger.given_back(self.session(), id));
        }
    }

    /// Settles some of the deliveries that the client holds, as their queue and chance decide. Now and then asks the
    /// broker for an answer that proves that these settlements are durable.
    pub(super) fn settle_some(&mut self, now_us: u64, ledger: &mut Ledger) {
        if !self.draining && matches!(self.role, Role::Consumer { prefetch: u16::MAX } | Role::HoldingConsumer) {
            return;
        }
        if !self.draining && self.queue != POISONED && !self.held.is_empty() && self.rng.chance(10) {
            self.settle_several(ledger);
        }
        let mut keep = Vec::new();
        for (tag, id) in std::mem::take(&mut self.held) {
            match PoisonHandling::of(&self.queue, id) {
                PoisonHandling::Taken => {}
                PoisonHandling::Refused => {
                    self.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: false });
                    // After this nack, as after an ack, the queue must never deliver the message again.
                    ledger.settling(id);
                    self.acked.push(id);
                    continue;
                }
                PoisonHandling::Returned => {
                    // Count this message as settled: at its delivery limit, the queue dead-letters it, and only the
                    // dead-letter queue has to deliver it.
                    ledger.settling(id);
                    self.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: true });
                    ledger.given_back(self.session(), id);
                    continue;
                }
            }
            let roll = if self.draining { 0 } else { self.rng.range(0, 100) };
            match roll {
                0..70 => {
                    self.send(&Method::BasicAck { delivery_tag: tag, multiple: false });
                    self.notes.push(format!("acks tag {tag}"));
                    ledger.settling(id);
                    self.acked.push(id);
                }
                70..75 => {
                    self.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: true });
                    ledger.given_back(self.session(), id);
                }
                _ => keep.push((tag, id)),
            }
        }
        self.held = keep;
        let enough = self.acked.len() >= ACKS_PER_SYNC || (!self.acked.is_empty() && self.rng.chance(20));
        if enough && self.awaiting_sync.is_empty() {
            self.awaiting_sync = std::mem::take(&mut self.acked);
            self.waiting_since.get_or_insert(now_us);
            match self.role {
                Role::Consumer { .. } if self.awaiting_sync.len().is_multiple_of(2) => {
                    self.send(&repeated_declaration())
                }
                Role::Consumer { prefetch } => self.qos(prefetch),
                _ => self.qos(1),
            }
        }
    }
}

/// It needs no log entry, but its answer must prove earlier settlements like any other.
fn repeated_declaration() -> Method {
    Method::ExchangeDeclare {
        exchange: ShortStr::from_static("amq.direct"),
        kind: ShortStr::from_static("direct"),
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        no_wait: false,
        arguments: FieldTable::default(),
    }
}
