//! A persistent session stores the packet ids of QoS 2 in its queue, a batch at a time. Packets to the client wait here,
//! in order, until all that was recorded before them is durable.

use std::collections::VecDeque;

use bytes::BytesMut;
use holdfast_session::dialect::Session;
use holdfast_session::mqtt::{MqttCall, PacketId};

use crate::connection::QUEUE_CHANNEL;

const MOST_WAITING: usize = 8192;

#[derive(Debug)]
struct Waiting {
    batch: u64,
    packet: BytesMut,
    is_delivery: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// False unless the session has a durable queue.
    pub is_durable: bool,
    next_batch: Option<Vec<PacketId>>,
    started: u64,
    stored: u64,
    waiting: VecDeque<Waiting>,
    pub bytes: usize,
}

impl Gate {
    /// Even without a step, later packets wait for the acknowledgements so far.
    pub(crate) fn record(&mut self, step: Option<PacketId>) {
        if self.is_durable {
            self.next_batch.get_or_insert_default().extend(step);
        }
    }

    /// The number of the batch with the last step so far.
    pub(crate) fn last_batch(&self) -> u64 {
        self.started + u64::from(self.next_batch.is_some())
    }

    pub(crate) fn has_stored(&self, batch: u64) -> bool {
        batch <= self.stored
    }

    pub(crate) fn push(&mut self, packet: BytesMut, is_delivery: bool, session: &mut Session) {
        self.bytes += packet.len();
        self.waiting.push_back(Waiting { batch: self.last_batch(), packet, is_delivery });
        self.write(session);
    }

    pub(crate) fn start_batch(&mut self, session: &mut Session) {
        if let Some(batch) = self.next_batch.take_if(|_| self.started == self.stored) {
            self.started += 1;
            session.ask(QUEUE_CHANNEL, MqttCall::Store(batch));
        }
    }

    pub(crate) fn batch_stored(&mut self, session: &mut Session) {
        self.stored += 1;
        self.write(session);
    }

    fn write(&mut self, session: &mut Session) {
        while let Some(Waiting { packet, is_delivery, .. }) = self.waiting.pop_front_if(|it| it.batch <= self.stored) {
            self.bytes -= packet.len();
            if is_delivery { session.write_delivery(&packet) } else { session.write(&packet) }
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.next_batch.is_none() && self.started == self.stored
    }

    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= MOST_WAITING
    }
}
