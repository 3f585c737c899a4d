//! The producer side of a simulated client: publishes messages, and handles confirms, nacks and returns.

use holdfast_amqp_codec::{BasicProperties, ContentHeader, Method, ShortStr, write_body_frame, write_frame_end};

use super::{
    CHANNEL, CHANNELS_PER_CLIENT, Client, LARGE_BODIES_PERCENT, LARGEST_BODY_BYTES, Role, SMALL_BODY_BYTES, WINDOW,
};
use crate::ledger::{Ledger, MessageId, encode_body, encode_compressible_body};

impl Client {
    pub(super) fn publish_some(&mut self, now_us: u64, total: u64, eagerness: u64, ledger: &mut Ledger) {
        let burst = self.rng.range(1, 6);
        if !self.draining && !self.rng.chance(eagerness) {
            return;
        }
        for _ in 0..burst {
            let is_enough = self.draining || self.confirmed + self.unconfirmed.len() as u64 >= total;
            if is_enough || self.unconfirmed.len() >= WINDOW {
                if !self.has_confirms && !self.unconfirmed.is_empty() {
                    self.close(now_us, ledger);
                }
                return;
            }
            self.publish_next(now_us, ledger);
        }
    }

    pub(super) fn publish_next(&mut self, now_us: u64, ledger: &mut Ledger) -> MessageId {
        let id = self.message(self.next_number);
        self.unconfirmed.insert(self.next_number, now_us);
        self.next_number += 1;
        ledger.sent(id);
        self.sends.push(id);
        self.publish(&self.queue.clone(), id);
        if self.has_confirms {
            self.waiting_since.get_or_insert(now_us);
        }
        id
    }

    /// The ledger treats each publishing channel as a producer of its own, because order is promised per channel.
    pub(super) fn message(&self, number: u64) -> MessageId {
        MessageId { producer: self.id * CHANNELS_PER_CLIENT + self.connections, number }
    }

    pub(super) fn publish(&mut self, queue: &str, id: MessageId) {
        let is_large = self.rng.chance(LARGE_BODIES_PERCENT);
        let largest = if is_large { LARGEST_BODY_BYTES as u64 } else { SMALL_BODY_BYTES };
        let encode = if id.number.is_multiple_of(3) { encode_body } else { encode_compressible_body };
        let body = encode(id, self.rng.range(16, largest) as usize);
        if self.speaks_amqp1() {
            return self.publish_in_amqp1(id, &body);
        }
        if self.speaks_openwire() {
            return self.publish_in_openwire(id, body.into());
        }
        if self.protocol().is_some() {
            return self.publish_in_stomp_or_mqtt(id, body.into());
        }
        let routing_key = ShortStr::truncated(queue);
        self.send(&Method::BasicPublish {
            exchange: ShortStr::from_static(self.exchange),
            routing_key,
            mandatory: false,
            immediate: false,
        });
        let properties = BasicProperties { delivery_mode: Some(2), ..BasicProperties::default() }.encode();
        ContentHeader::encode(CHANNEL, body.len() as u64, properties.as_bytes(), &mut self.outgoing);
        write_body_frame(CHANNEL, body.len(), &mut self.outgoing);
        self.outgoing.extend_from_slice(&body);
        write_frame_end(&mut self.outgoing);
    }

    /// Removes the unconfirmed publishes that an answer with this tag covers, and returns them. A publish has the same
    /// number as its delivery tag, since numbers begin at 1 on each channel.
    fn take_tags(&mut self, now_us: u64, tag: u64, multiple: bool) -> Vec<(u64, u64)> {
        let first = if multiple { 0 } else { tag };
        let later = self.unconfirmed.split_off(&(tag + 1));
        let taken = self.unconfirmed.split_off(&first);
        self.unconfirmed.extend(later);
        self.waiting_since = (!self.unconfirmed.is_empty()).then_some(now_us);
        taken.into_iter().collect()
    }

    pub(super) fn confirmed(&mut self, now_us: u64, tag: u64, multiple: bool, ledger: &mut Ledger) {
        let taken = self.take_tags(now_us, tag, multiple);
        if matches!(self.role, Role::Mover { .. }) {
            return self.moved(taken.iter().map(|(number, _)| *number), ledger);
        }
        for (number, sent_us) in taken {
            ledger.confirmed(self.message(number));
            self.confirms.push(self.message(number));
            self.confirmed += 1;
            self.slowest_confirm_us = self.slowest_confirm_us.max(now_us - sent_us);
            self.confirmed_sent_us = self.confirmed_sent_us.max(sent_us);
        }
    }

    pub(super) fn refused(&mut self, now_us: u64, tag: u64, multiple: bool, ledger: &mut Ledger) {
        let taken = self.take_tags(now_us, tag, multiple);
        if matches!(self.role, Role::Mover { .. }) {
            return self.not_moved(taken.iter().map(|(number, _)| *number), ledger);
        }
        for (number, _) in taken {
            ledger.refused(self.message(number));
        }
    }
}
