//! Delays packets to an MQTT client until the QoS 2 state that was recorded before them is durable.
//!
//! The packets keep their order. A persistent session stores the packet ids of QoS 2 in its queue, a batch at a time.

use std::collections::VecDeque;

use bytes::BytesMut;
use holdfast_session::adapter::Session;
use holdfast_session::mqtt_engine_calls::{FEW_EXCHANGES, MqttCall, PacketId};

use crate::connection::QUEUE_CHANNEL;

const MAX_WAITING: usize = 8192;

#[derive(Debug)]
struct Waiting {
    /// The batch that must be stored before it leaves.
    batch: u64,
    packet: BytesMut,
}

#[derive(Debug, Default)]
pub(crate) struct Barrier {
    /// False unless the session has a durable queue.
    pub is_durable: bool,
    /// The steps that were recorded since the last batch started.
    next_batch: Option<Vec<PacketId>>,
    /// Batches are numbered from 1, so batch 0 always counts as stored.
    started: u64,
    stored: u64,
    waiting: VecDeque<Waiting>,
    /// The size of the packets that wait.
    pub bytes: usize,
}

impl Barrier {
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

    /// Writes the packet at once if nothing is left to store.
    pub(crate) fn push(&mut self, packet: BytesMut, session: &mut Session) {
        self.bytes += packet.len();
        self.waiting.push_back(Waiting { batch: self.last_batch(), packet });
        self.write(session);
    }

    /// Group commit: one batch is under way at a time. It uses the consumer's channel, so its reply also proves that
    /// the acknowledgements before it are durable.
    pub(crate) fn start_batch(&mut self, session: &mut Session) {
        if let Some(batch) = self.next_batch.take_if(|_| self.started == self.stored) {
            self.started += 1;
            session.call_mqtt(QUEUE_CHANNEL, MqttCall::Store(batch));
        }
    }

    pub(crate) fn batch_stored(&mut self, session: &mut Session) {
        self.stored += 1;
        self.write(session);
        if self.waiting.is_empty() {
            self.waiting.shrink_to(FEW_EXCHANGES);
        }
    }

    fn write(&mut self, session: &mut Session) {
        while let Some(Waiting { packet, .. }) = self.waiting.pop_front_if(|it| it.batch <= self.stored) {
            self.bytes -= packet.len();
            session.write(&packet);
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.next_batch.is_none() && self.started == self.stored
    }

    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_WAITING
    }
}
