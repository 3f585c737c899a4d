//! Tracks dead-lettered messages from the time they are sent until all their target queues have stored them.
//!
//! They are tracked for the Raft group that sent them, and named by their own numbers here, whether or not they are
//! parked.

use std::collections::BTreeMap;

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::DeathReason;
use holdfast_machines::time::Instant;
use holdfast_machines::{invariant, planted_bug};

use super::SAY_AGAIN;
use super::number_set::NumberSet;

/// A dead letter that was sent to one of its target queues.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    /// Late answers to earlier attempts do not count.
    id: u64,
    pub(super) group: RaftGroupId,
    pub(super) queue: QueueId,
    /// How many answers are missing. The queue answers twice: when it has accepted the letter, and when the letter is
    /// durable.
    open: u8,
    size: usize,
    /// The metadata index at which the target queues were computed.
    pub(super) metadata: u64,
}

impl Attempt {
    pub(super) fn new(id: u64, group: RaftGroupId, queue: QueueId, size: usize, metadata: u64) -> Self {
        Self { id, group, queue, open: 2, size, metadata }
    }

    /// An attempt whose answers nobody waits for.
    pub(super) fn ended(queue: QueueId) -> Self {
        Self { id: 0, group: RaftGroupId::default(), queue, open: 0, size: 0, metadata: 0 }
    }
}

#[derive(Default)]
struct SentDeadLetter {
    attempts: Vec<Attempt>,
    /// Whether each target queue has the letter or is about to get it.
    is_complete: bool,
    /// For the metrics; `None` for a delayed message.
    reason: Option<DeathReason>,
    /// When the machine was last told that the letter is stored.
    told: Option<Instant>,
}

impl SentDeadLetter {
    fn is_answered(&self) -> bool {
        self.attempts.iter().all(|attempt| attempt.open == 0)
    }

    fn size(&self) -> usize {
        self.attempts.iter().map(|attempt| attempt.size).sum()
    }
}

/// A letter that the machine must be told to drop.
pub(super) struct StoredDeadLetter {
    pub(super) number: u64,
    /// Why it died, if it must be counted now.
    pub(super) counts_as: Option<DeathReason>,
}

#[derive(Default)]
pub(super) struct InFlightDeadLetters {
    sent: BTreeMap<u64, SentDeadLetter>,
    /// The letters that a queue has stored and that wait for other queues. They are not sent to this queue again.
    taken: BTreeMap<QueueId, NumberSet>,
    bytes: usize,
}

impl InFlightDeadLetters {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.sent.keys().next().copied()
    }

    pub(super) fn is_complete(&self, number: u64) -> bool {
        self.sent.get(&number).is_some_and(|sent| sent.is_complete)
    }

    /// Tells whether the queue has the letter or is about to get it.
    pub(super) fn reaches(&self, number: u64, queue: QueueId) -> bool {
        let is_sent = |sent: &SentDeadLetter| sent.attempts.iter().any(|attempt| attempt.queue == queue);
        self.sent.get(&number).is_some_and(is_sent) || self.taken.get(&queue).is_some_and(|it| it.contains(number))
    }

    pub(super) fn add(&mut self, number: u64, attempts: Vec<Attempt>, is_complete: bool, reason: Option<DeathReason>) {
        self.bytes += attempts.iter().map(|attempt| attempt.size).sum::<usize>();
        let sent = self.sent.entry(number).or_default();
        sent.attempts.extend(attempts);
        (sent.is_complete, sent.reason) = (is_complete, reason);
    }

    /// Counts one of the two answers to an attempt. Returns its queue, and whether all answers for the letter are there.
    pub(super) fn answered(&mut self, number: u64, id: u64) -> Option<(QueueId, bool)> {
        let sent = self.sent.get_mut(&number)?;
        let attempt = sent.attempts.iter_mut().find(|attempt| attempt.id == id)?;
        attempt.open = attempt.open.saturating_sub(1);
        let queue = attempt.queue;
        planted_bug!(StoredInOne => sent.attempts.iter_mut().for_each(|attempt| attempt.open = 0));
        Some((queue, sent.is_answered()))
    }

    /// Takes back an attempt whose queue has not stored the letter.
    pub(super) fn failed(&mut self, number: u64, id: u64) -> Option<Attempt> {
        let sent = self.sent.get_mut(&number)?;
        let attempt = sent.attempts.swap_remove(sent.attempts.iter().position(|attempt| attempt.id == id)?);
        sent.is_complete = false;
        self.bytes -= attempt.size;
        Some(attempt)
    }

    /// The letters that the machine was told to drop.
    pub(super) fn reported(&self) -> impl Iterator<Item = u64> {
        self.sent.iter().filter(|(_, sent)| sent.told.is_some()).map(|(number, _)| *number)
    }

    /// Forgets the letters that the machine has dropped. Of those that only wait for other queues now, it keeps only
    /// which queues have them.
    pub(super) fn release(&mut self, dropped: &[u64]) {
        for number in dropped {
            self.bytes -= self.sent.remove(number).map_or(0, |sent| sent.size());
            self.taken.values_mut().for_each(|taken| taken.remove(*number));
        }
        self.taken.retain(|_, taken| !taken.is_empty());
        for (number, sent) in self.sent.extract_if(.., |_, sent| !sent.is_complete && sent.is_answered()) {
            self.bytes -= sent.size();
            for attempt in sent.attempts {
                self.taken.entry(attempt.queue).or_default().insert(number);
            }
        }
        invariant!(!self.sent.is_empty() || self.bytes == 0, "only dead letters under way count as bytes");
    }

    /// Returns the stored letters that the machine must be told to drop now.
    pub(super) fn take_stored(&mut self, now: Instant) -> Vec<StoredDeadLetter> {
        let is_due = |sent: &SentDeadLetter| sent.told.is_none_or(|at| now.since(at) >= SAY_AGAIN);
        let stored = self.sent.iter_mut().filter(|(_, sent)| sent.is_complete && sent.is_answered() && is_due(sent));
        let tell = |(number, sent): (&u64, &mut SentDeadLetter)| {
            sent.told = Some(now);
            StoredDeadLetter { number: *number, counts_as: sent.reason.take() }
        };
        stored.map(tell).collect()
    }
}
