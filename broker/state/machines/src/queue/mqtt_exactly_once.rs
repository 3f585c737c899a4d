//! Deduplicates the QoS 2 (exactly once) messages that a queue receives from persistent MQTT sessions, and the sends that
//! OpenWire clients replay after a failover.
//!
//! Dropping any of this state can cause a duplicate, but never a loss. See docs/internals/decisions.md, "MQTT's QoS 2".

use std::collections::BTreeMap;

use super::effect::{QueueEffect, QueueReply};
use super::machine::QueueMachine;
use crate::codec::{Message, codec_struct};
use crate::ids::{MessageRef, QueueId};
use crate::planted_bug;

/// With this bit, [`Qos2Mark::session`] is no queue, but the digest of a JMS producer.
pub const JMS_PRODUCER_BIT: u64 = 1 << 63;
/// A queue that remembers more forgets the eighth of its publishers that were silent longest.
pub const MAX_MARKS: u64 = 250_000;
/// Twice what a client may have open. One publisher cannot displace the others.
const MAX_OF_PUBLISHER: u64 = 16_384;
const MAX_RUNS: usize = 16;
/// A run counts as this many exchanges.
const RUN_WEIGHT: u64 = 8;
const WEIGHT_BYTES: u64 = 16;
/// Marks that take this much are near [`MAX_MARKS`].
pub const MANY_MARKS_BYTES: u64 = MAX_MARKS * WEIGHT_BYTES / 2;
const PUBLISHER_BYTES: u64 = 192;
const DAY_MS: u64 = 24 * 3_600_000;
const KEPT_MS: u64 = 7 * DAY_MS;

/// Names an exchange for good. A packet id cannot, since the client uses it again. A counter of the session cannot
/// either, since a restore turns it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Qos2ExchangeId {
    /// The random number of the connection that has opened the exchange.
    pub run: u64,
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Qos2Mark {
    /// The publisher's own queue. A session that begins again has another one.
    pub session: QueueId,
    pub exchange: Qos2ExchangeId,
    /// The session has stored the results of the run's exchanges below this number, and publishes none of them again.
    pub done_below: u64,
}

/// A publisher as a queue knows it. Each further message changes that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastQos2Mark {
    pub session: QueueId,
    pub exchange: Qos2ExchangeId,
    pub weight: u64,
}

impl LastQos2Mark {
    pub fn is_of_jms_producer(&self) -> bool {
        self.session.0 & JMS_PRODUCER_BIT != 0
    }

    pub fn bytes(&self) -> u64 {
        self.weight * WEIGHT_BYTES + PUBLISHER_BYTES
    }
}

#[derive(Clone, Debug, Default)]
struct Run {
    id: u64,
    done_below: u64,
    /// The numbers from `done_below` on, in ascending order.
    stored: Vec<u64>,
}

#[derive(Clone, Debug, Default)]
struct Publisher {
    used_ms: u64,
    /// The last one was used last.
    runs: Vec<Run>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Qos2Marks {
    publishers: BTreeMap<QueueId, Publisher>,
    weight: u64,
    swept_ms: u64,
}

codec_struct! {
    Qos2ExchangeId { run, number }
    Qos2Mark { session, exchange, done_below }
    LastQos2Mark { session, exchange, weight }
    Run { id, done_below, stored }
    Publisher { used_ms, runs }
    Qos2Marks { publishers, weight, swept_ms }
}

impl Publisher {
    fn weight(&self) -> u64 {
        self.runs.iter().map(|run| RUN_WEIGHT + run.stored.len() as u64).sum()
    }

    fn record(&mut self, Qos2Mark { exchange, done_below, .. }: &Qos2Mark) {
        let known = self.runs.iter().position(|run| run.id == exchange.run).map(|at| self.runs.remove(at));
        let mut run = known.unwrap_or(Run { id: exchange.run, ..Run::default() });
        run.stored.insert(run.stored.partition_point(|number| *number < exchange.number), exchange.number);
        run.done_below = run.done_below.max(*done_below);
        run.stored.drain(..run.stored.partition_point(|number| *number < run.done_below));
        run.stored.shrink_to(4 * run.stored.len());
        self.runs.push(run);
        while self.runs.len() > MAX_RUNS || self.weight() > MAX_OF_PUBLISHER {
            self.runs.remove(0);
        }
    }
}

impl Qos2Marks {
    pub(super) fn bytes(&self) -> u64 {
        self.weight * WEIGHT_BYTES + self.publishers.len() as u64 * PUBLISHER_BYTES
    }

    /// The publishers, the one that was silent longest first.
    fn by_age(&self) -> Vec<QueueId> {
        let mut all: Vec<_> = self.publishers.iter().map(|(session, it)| (it.used_ms, *session)).collect();
        all.sort_unstable();
        all.into_iter().map(|(_, session)| session).collect()
    }

    fn last_of(&self, session: QueueId) -> Option<LastQos2Mark> {
        let publisher = self.publishers.get(&session)?;
        let run = publisher.runs.last();
        let number = run.and_then(|run| run.stored.last().copied()).unwrap_or(0);
        let exchange = Qos2ExchangeId { run: run.map_or(0, |run| run.id), number };
        Some(LastQos2Mark { session, exchange, weight: publisher.weight() })
    }

    pub(super) fn forget(&mut self, last: LastQos2Mark) {
        if self.last_of(last.session) == Some(last) {
            self.publishers.remove(&last.session);
            self.weight = self.weight.saturating_sub(last.weight);
        }
    }

    /// They never use a number again, so their marks stay true after a recovery. Returns whether there are any.
    pub(super) fn keep_only_jms_producers(&mut self) -> bool {
        self.publishers = self.publishers.split_off(&QueueId(JMS_PRODUCER_BIT));
        self.weight = self.publishers.values().map(Publisher::weight).sum();
        !self.publishers.is_empty()
    }

    pub(super) fn trim(&mut self, to_bytes: u64) {
        let mut by_age = self.by_age().into_iter();
        while self.bytes() > to_bytes
            && let Some(publisher) = by_age.next().and_then(|session| self.publishers.remove(&session))
        {
            self.weight = self.weight.saturating_sub(publisher.weight());
        }
    }

    fn has(&self, Qos2Mark { session, exchange, .. }: &Qos2Mark) -> bool {
        planted_bug!(ExchangeStoredTwice => return false);
        let run = self.publishers.get(session).and_then(|it| it.runs.iter().find(|run| run.id == exchange.run));
        planted_bug!(ExchangesConfused => let run = run.or_else(|| self.publishers.get(session)?.runs.last()));
        run.is_some_and(|run| exchange.number < run.done_below || run.stored.binary_search(&exchange.number).is_ok())
    }

    fn record(&mut self, mark: &Qos2Mark, now_ms: u64) {
        let publisher = self.publishers.entry(mark.session).or_default();
        self.weight = self.weight.saturating_sub(publisher.weight());
        publisher.used_ms = now_ms;
        publisher.record(mark);
        self.weight += publisher.weight();
        if self.weight > MAX_MARKS || now_ms.saturating_sub(self.swept_ms) >= DAY_MS {
            self.sweep(now_ms);
        }
    }

    fn sweep(&mut self, now_ms: u64) {
        if self.weight > MAX_MARKS {
            let by_age = self.by_age();
            for session in &by_age[..by_age.len().div_ceil(8)] {
                self.publishers.remove(session);
            }
        }
        self.publishers.retain(|_, publisher| now_ms.saturating_sub(publisher.used_ms) < KEPT_MS);
        (self.weight, self.swept_ms) = (self.publishers.values().map(Publisher::weight).sum(), now_ms);
    }
}

impl QueueMachine {
    /// The publishers that a queue remembers, the one that was silent longest first.
    pub fn last_marks(&self, id: QueueId) -> impl Iterator<Item = LastQos2Mark> {
        let marks = self.mqtt.marks.get(&id).into_iter();
        marks.flat_map(|marks| marks.by_age().into_iter().filter_map(|session| marks.last_of(session)))
    }

    /// A refused message is not remembered, so its client can try again.
    pub(super) fn publish_once(
        &mut self,
        at: MessageRef,
        id: QueueId,
        mark: &Qos2Mark,
        may_refuse: bool,
        message: &Message,
        effects: &mut Vec<QueueEffect>,
    ) -> QueueReply {
        if !self.queues.contains_key(&id) {
            return QueueReply::NoSuchQueue;
        }
        if self.mqtt.marks.get(&id).is_some_and(|marks| marks.has(mark)) {
            return QueueReply::Taken;
        }
        if !may_refuse {
            self.publish(at, id, message, effects);
        } else if self.offer(at, id, message, effects) == QueueReply::Full {
            return QueueReply::Full;
        }
        self.mqtt.marks.entry(id).or_default().record(mark, self.time_ms);
        QueueReply::Taken
    }
}
