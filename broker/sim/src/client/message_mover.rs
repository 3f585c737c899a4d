//! A client that moves messages: it publishes each message that it receives to another queue, and acknowledges the
//! original once the copy is confirmed. So each message is in at least one of the two queues at every moment.

use super::Client;
use crate::ledger::Ledger;
use holdfast_amqp_codec::Method;

/// The most deliveries that the client accepts at a time.
pub(super) const PREFETCH: u16 = 20;

impl Client {
    /// Publishes the messages that it holds to the other queue.
    pub(super) fn move_some(&mut self, now_us: u64, to: &str) {
        for (tag, id) in std::mem::take(&mut self.held) {
            self.unconfirmed.insert(self.next_number, now_us);
            self.moving.insert(self.next_number, (tag, id));
            self.next_number += 1;
            self.publish(to, id);
            self.waiting_since.get_or_insert(now_us);
        }
        let idle = self.awaiting_sync.is_empty() && self.unconfirmed.is_empty();
        if idle && !self.acked.is_empty() {
            self.awaiting_sync = std::mem::take(&mut self.acked);
            self.waiting_since.get_or_insert(now_us);
            self.qos(PREFETCH);
        }
    }

    /// Handles confirms: the copies are stored, so the originals may be acknowledged.
    pub(super) fn moved(&mut self, numbers: impl Iterator<Item = u64>, ledger: &mut Ledger) {
        for number in numbers {
            if let Some((tag, id)) = self.moving.remove(&number) {
                self.send(&Method::BasicAck { delivery_tag: tag, multiple: false });
                ledger.settling(id);
                self.acked.push(id);
            }
        }
    }

    /// Handles refused publishes. The originals return to their queue, so the client will receive and move them again.
    pub(super) fn not_moved(&mut self, numbers: impl Iterator<Item = u64>, ledger: &mut Ledger) {
        let session = self.session();
        for number in numbers {
            if let Some((tag, id)) = self.moving.remove(&number) {
                self.send(&Method::BasicNack { delivery_tag: tag, multiple: false, requeue: true });
                ledger.given_back(session, id);
            }
        }
    }
}
