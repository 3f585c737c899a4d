//! The ledger: records the publishes, confirms and deliveries that clients observe, to detect lost, duplicated or
//! reordered messages without relying on the brokers' reports. The simulator, the process tests and the end-to-end
//! cases judge by it.
//!
//! A publish is *unknown* from the moment it is sent until its confirm arrives. If the connection breaks earlier, the
//! publish stays unknown unless the message is sent again and confirmed.
//!
//! A confirmed message is lost if no consumer received and settled it. A message that was delivered but not settled
//! must be delivered again.
//!
//! If a producer does not learn whether a publish was stored, it may send the message again. So a message may be
//! delivered as often as it was sent, and more often with the `redelivered` flag.
//!
//! Once consumers have durably acknowledged a message as often as it was sent, any further delivery is a violation. An
//! acknowledgement is durable once a later synchronous reply on its channel was read.

mod unacked_deliveries;

use std::collections::{BTreeMap, BTreeSet};

use unacked_deliveries::UnackedDeliveries;

/// Identifies a message by its producer and the producer's consecutive number, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId {
    pub producer: u32,
    pub number: u64,
}

/// Size of the start of a body: producer (4 bytes), number (8), CRC-32C of everything else (4).
const HEAD_BYTES: usize = 16;

/// Creates a body of `size_bytes`, but at least 16 bytes. It contains the message's id and a checksum.
#[must_use]
pub fn encode_body(id: MessageId, size_bytes: usize) -> Vec<u8> {
    let mut body = Vec::with_capacity(size_bytes.max(HEAD_BYTES));
    body.extend_from_slice(&id.producer.to_be_bytes());
    body.extend_from_slice(&id.number.to_be_bytes());
    body.extend_from_slice(&[0; 4]);
    let mut filler = id.number.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ u64::from(id.producer);
    while body.len() < size_bytes {
        filler ^= filler << 13;
        filler ^= filler >> 7;
        filler ^= filler << 17;
        body.push(filler.to_le_bytes()[0]);
    }
    let sum = checksum(&body);
    body[12..16].copy_from_slice(&sum.to_be_bytes());
    body
}

/// As [`encode_body`], but the body shrinks when it is compressed.
#[must_use]
pub fn encode_compressible_body(id: MessageId, size_bytes: usize) -> Vec<u8> {
    let mut body = encode_body(id, size_bytes / 2);
    body.resize(size_bytes.max(HEAD_BYTES), b' ');
    let sum = checksum(&body);
    body[12..16].copy_from_slice(&sum.to_be_bytes());
    body
}

/// Reads the message's id from a body. Returns `None` if the body is truncated, changed or of another origin.
#[must_use]
pub fn decode_body(body: &[u8]) -> Option<MessageId> {
    let producer = u32::from_be_bytes(body.get(0..4)?.try_into().ok()?);
    let number = u64::from_be_bytes(body.get(4..12)?.try_into().ok()?);
    let sum = u32::from_be_bytes(body.get(12..16)?.try_into().ok()?);
    (sum == checksum(body)).then_some(MessageId { producer, number })
}

fn checksum(body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&body[..12]), &body[HEAD_BYTES..])
}

#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    sent: u32,
    confirmed: bool,
    refused: bool,
    delivered: u32,
    delivered_first_time: u32,
    /// A consumer has begun to acknowledge the message, or to reject it for good. The message need not be delivered
    /// again.
    settled: bool,
    acks_durable: u32,
}

/// A step in the life of a message, as clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Sent,
    Confirmed,
    Settling,
    AckDurable,
}

/// The ledger of one queue.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    entries: BTreeMap<MessageId, Entry>,
    last_in_order: BTreeMap<(u32, u32), u64>,
    violations: Vec<String>,
    confirmed: u64,
    unsettled: u64,
    unacked: UnackedDeliveries,
    has_no_order: bool,
    /// `None` unless somebody takes them.
    steps: Option<Vec<(MessageId, Step)>>,
}

/// The verdict over a whole run.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Verdict {
    /// Messages whose confirm was read.
    pub confirmed: u64,
    /// Different messages that a consumer received.
    pub consumed: u64,
    /// Confirmed messages that no consumer has received and settled.
    pub lost: u64,
    /// Deliveries without the `redelivered` flag, beyond the number of times that the message was sent.
    pub duplicates: u64,
    /// Publishes that were neither confirmed nor refused. These messages may be delivered or not.
    pub unknown: u64,
    /// Descriptions of all other broken promises.
    pub violations: Vec<String>,
}

impl Verdict {
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.lost == 0 && self.duplicates == 0 && self.violations.is_empty()
    }
}

impl Ledger {
    /// Ends the check of the order, for a queue that was filled in any order.
    pub fn order_does_not_matter(&mut self) {
        self.has_no_order = true;
    }

    /// The steps since the last call, for a test that wants to know their times. The first call returns none.
    pub fn take_steps(&mut self) -> Vec<(MessageId, Step)> {
        self.steps.replace(Vec::new()).unwrap_or_default()
    }

    fn step(&mut self, id: MessageId, step: Step) {
        if let Some(steps) = &mut self.steps {
            steps.push((id, step));
        }
    }

    /// Call this just before the message is written to a socket.
    pub fn sent(&mut self, id: MessageId) {
        self.step(id, Step::Sent);
        self.entries.entry(id).or_default().sent += 1;
    }

    /// Call this when the confirm of the message was read.
    pub fn confirmed(&mut self, id: MessageId) {
        self.step(id, Step::Confirmed);
        let entry = self.entries.entry(id).or_default();
        if !entry.confirmed {
            entry.confirmed = true;
            self.confirmed += 1;
            self.unsettled += u64::from(!entry.settled);
        }
        if entry.sent == 0 {
            self.violations.push(format!("{id:?} was confirmed but never sent"));
        }
    }

    /// Call this when the broker refused the message with a nack.
    pub fn refused(&mut self, id: MessageId) {
        self.entries.entry(id).or_default().refused = true;
    }

    /// Records a delivery to a consumer. Returns the message's id if the body is intact.
    ///
    /// The order of messages is checked for each `consumer` number. A consumer that has lost its channel therefore
    /// continues under a new number.
    pub fn delivered(&mut self, consumer: u32, body: &[u8], redelivered: bool) -> Option<MessageId> {
        let Some(id) = decode_body(body) else {
            self.violations.push(format!("a body of {} bytes arrived damaged", body.len()));
            return None;
        };
        let entry = self.entries.entry(id).or_default();
        entry.delivered += 1;
        entry.delivered_first_time += u32::from(!redelivered);
        let seen = *entry;
        if seen.acks_durable > 0 && seen.acks_durable >= seen.sent {
            let flag = if redelivered { "redelivered" } else { "new" };
            self.violations.push(format!(
                "{id:?} was delivered again, as {flag}, to consumer {consumer} after its ack was durable"
            ));
        }
        if seen.sent == 0 {
            self.violations.push(format!("{id:?} was delivered but never sent"));
        }
        // The order is only guaranteed within a publishing channel, for messages that were sent once and not requeued.
        if !redelivered && seen.sent == 1 && !self.has_no_order {
            let last = self.last_in_order.entry((consumer, id.producer)).or_default();
            let previous = *last;
            *last = previous.max(id.number);
            if id.number < previous {
                self.violations.push(format!("{id:?} was overtaken by {previous} of the same producer"));
            }
        }
        Some(id)
    }

    /// Records that a session holds the message that was just delivered to it. Only for tests that also record the end
    /// of every session.
    pub fn held(&mut self, session: u32, id: MessageId, redelivered: bool) {
        self.violations.extend(self.unacked.given(session, id, redelivered));
    }

    pub fn given_back(&mut self, session: u32, id: MessageId) {
        self.unacked.given_back(session, id);
    }

    pub fn session_ended(&mut self, session: u32) {
        self.unacked.ended(session);
    }

    /// Call this just before a consumer acknowledges the message, or rejects it for good. The broker may never receive
    /// the frame, so the message may be delivered again, but need not be.
    pub fn settling(&mut self, id: MessageId) {
        self.step(id, Step::Settling);
        let entry = self.entries.entry(id).or_default();
        if !std::mem::replace(&mut entry.settled, true) {
            self.unsettled -= u64::from(entry.confirmed);
        }
    }

    pub fn acks_durable(&mut self, ids: &[MessageId]) {
        for id in ids {
            self.step(*id, Step::AckDurable);
            self.entries.entry(*id).or_default().acks_durable += 1;
        }
    }

    /// The highest number of times that a message was delivered again after a consumer returned it.
    #[must_use]
    pub fn max_returns(&self) -> u32 {
        self.unacked.max_returns()
    }

    /// Whether a consumer has received the message.
    #[must_use]
    pub fn was_delivered(&self, id: MessageId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.delivered > 0)
    }

    #[must_use]
    pub fn was_confirmed(&self, id: MessageId) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.confirmed)
    }

    #[must_use]
    pub fn confirmed_count(&self) -> u64 {
        self.confirmed
    }

    fn ids(&self, wanted: impl Fn(&Entry) -> bool) -> BTreeSet<MessageId> {
        self.entries.iter().filter(|(_, entry)| wanted(entry)).map(|(id, _)| *id).collect()
    }

    /// All messages that were written to a socket.
    #[must_use]
    pub fn sent_ids(&self) -> BTreeSet<MessageId> {
        self.ids(|entry| entry.sent > 0)
    }

    #[must_use]
    pub fn confirmed_ids(&self) -> BTreeSet<MessageId> {
        self.ids(|entry| entry.confirmed)
    }

    #[must_use]
    pub fn delivered_ids(&self) -> BTreeSet<MessageId> {
        self.ids(|entry| entry.delivered > 0)
    }

    /// The messages whose acknowledgements are durable. They must not be delivered again.
    #[must_use]
    pub fn durably_acked_ids(&self) -> BTreeSet<MessageId> {
        self.ids(|entry| entry.acks_durable > 0 && entry.acks_durable >= entry.sent)
    }

    /// Whether every confirmed message was received and settled.
    #[must_use]
    pub fn all_confirmed_were_settled(&self) -> bool {
        self.unsettled == 0
    }

    /// Confirmed messages that were not received and settled yet.
    #[must_use]
    pub fn unsettled_count(&self) -> u64 {
        self.unsettled
    }

    /// The broken promises found so far.
    #[must_use]
    pub fn violations(&self) -> &[String] {
        &self.violations
    }

    /// Call this after the queue was drained.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let entries = self.entries.values();
        Verdict {
            confirmed: self.confirmed,
            consumed: entries.clone().filter(|entry| entry.delivered > 0).count() as u64,
            lost: entries.clone().filter(|entry| entry.confirmed && !entry.settled).count() as u64,
            duplicates: entries
                .clone()
                .map(|entry| u64::from(entry.delivered_first_time.saturating_sub(entry.sent)))
                .sum(),
            unknown: entries.filter(|entry| !entry.confirmed && !entry.refused).count() as u64,
            violations: self.violations.clone(),
        }
    }

    /// Up to ten confirmed messages that were not received and settled, for a report.
    #[must_use]
    pub fn some_lost(&self) -> Vec<MessageId> {
        let lost = self.entries.iter().filter(|(_, entry)| entry.confirmed && !entry.settled);
        lost.map(|(id, _)| *id).take(10).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId { producer: 3, number: 77 };

    #[test]
    fn a_changed_byte_in_a_body_is_detected() {
        let body = encode_body(ID, 64);
        assert_eq!(body.len(), 64);
        assert_eq!(decode_body(&body), Some(ID));
        for position in 0..body.len() {
            let mut damaged = body.clone();
            damaged[position] ^= 1;
            assert_eq!(decode_body(&damaged), None, "byte {position}");
        }
    }

    #[test]
    fn only_confirmed_messages_count_as_lost() {
        let mut ledger = Ledger::default();
        ledger.sent(ID);
        ledger.sent(MessageId { number: 78, ..ID });
        ledger.confirmed(ID);
        let verdict = ledger.verdict();
        assert_eq!((verdict.lost, verdict.unknown), (1, 1));
    }

    #[test]
    fn an_unacked_delivery_without_redelivery_counts_as_lost() {
        let mut ledger = Ledger::default();
        ledger.sent(ID);
        let body = encode_body(ID, 32);
        ledger.delivered(0, &body, false);
        ledger.confirmed(ID);
        assert_eq!((ledger.verdict().lost, ledger.unsettled_count()), (1, 1));
        ledger.delivered(1, &body, true);
        ledger.settling(ID);
        assert_eq!((ledger.verdict().lost, ledger.unsettled_count()), (0, 0));
    }

    #[test]
    fn a_message_sent_twice_may_arrive_twice_but_not_three_times() {
        let mut ledger = Ledger::default();
        ledger.sent(ID);
        ledger.sent(ID);
        let body = encode_body(ID, 32);
        ledger.delivered(0, &body, false);
        ledger.delivered(0, &body, false);
        assert!(ledger.verdict().is_clean());
        ledger.delivered(0, &body, false);
        assert_eq!(ledger.verdict().duplicates, 1);
    }

    #[test]
    fn a_delivery_after_a_durable_ack_is_a_violation() {
        let mut ledger = Ledger::default();
        ledger.sent(ID);
        let body = encode_body(ID, 32);
        ledger.delivered(0, &body, false);
        ledger.acks_durable(&[ID]);
        ledger.delivered(0, &body, true);
        assert_eq!(ledger.verdict().violations.len(), 1);
    }

    #[test]
    fn a_message_sent_twice_may_arrive_again_after_one_durable_ack() {
        let mut ledger = Ledger::default();
        ledger.sent(ID);
        ledger.sent(ID);
        let body = encode_body(ID, 32);
        ledger.delivered(0, &body, false);
        ledger.acks_durable(&[ID]);
        ledger.delivered(0, &body, true);
        assert!(ledger.verdict().is_clean());
        ledger.acks_durable(&[ID]);
        ledger.delivered(0, &body, true);
        assert_eq!(ledger.verdict().violations.len(), 1);
    }

    #[test]
    fn a_delivery_out_of_order_is_a_violation() {
        let mut ledger = Ledger::default();
        for number in [1, 2] {
            ledger.sent(MessageId { producer: 1, number });
        }
        for number in [2, 1] {
            ledger.delivered(0, &encode_body(MessageId { producer: 1, number }, 32), false);
        }
        assert_eq!(ledger.verdict().violations.len(), 1);
    }
}
