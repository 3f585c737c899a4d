//! Short-lived simulated clients, which create and delete queues, or fetch single messages with `basic.get`.

use holdfast_amqp_codec::{Method, ShortStr};

use super::{CHANNELS_PER_CLIENT, Client, Role};
use crate::ledger::{Ledger, MessageId};

impl Client {
    pub(super) fn churned_queue(&self) -> String {
        let number = if matches!(self.role, Role::Churner { same_name: true }) { 0 } else { self.churned };
        format!("{}-{}-{number}", self.queue, self.id)
    }

    pub(super) fn churn(&mut self, now_us: u64) {
        if self.waiting_since.is_none() && !self.draining && self.rng.chance(10) {
            self.waiting_since = Some(now_us);
            self.declare(&self.churned_queue());
        }
    }

    pub(super) fn fill_and_delete(&mut self) {
        let queue = self.churned_queue();
        self.deleted = false;
        for number in 0..self.rng.range(0, 4) {
            self.publish(&queue, MessageId { producer: self.id * CHANNELS_PER_CLIENT, number });
        }
        let queue = ShortStr::truncated(&queue);
        self.send(&Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false });
    }

    pub(super) fn get_one(&mut self, now_us: u64, ledger: &mut Ledger) {
        if self.waiting_since.is_some() || self.partial.is_some() || now_us < self.next_get_us {
            return;
        }
        for (tag, id) in std::mem::take(&mut self.held) {
            self.send(&Method::BasicAck { delivery_tag: tag, multiple: false });
            ledger.settling(id);
            self.acked.push(id);
        }
        self.awaiting_sync = std::mem::take(&mut self.acked);
        self.waiting_since = Some(now_us);
        self.send(&Method::BasicGet { queue: ShortStr::truncated(&self.queue), no_ack: false });
    }

    /// Each `basic.get` is an entry. At the end of a run the client pauses, so that a heartbeat tells the followers of
    /// the last one.
    pub(super) fn on_get_empty(&mut self, now_us: u64, ledger: &mut Ledger) {
        if self.draining {
            self.next_get_us = now_us + crate::run_plan::SECOND_US / 2;
        }
        self.on_get_ok(ledger);
    }

    /// Handles a synchronous reply, which proves that earlier acks are durable.
    pub(super) fn on_get_ok(&mut self, ledger: &mut Ledger) {
        self.waiting_since = None;
        let durable = std::mem::take(&mut self.awaiting_sync);
        self.acks_are_durable(&durable, ledger);
    }
}
