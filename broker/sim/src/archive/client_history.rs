//! Records when clients saw each publish, confirm and ack, to check that each restore point of the backup archive has
//! the right messages.
//!
//! There must be a moment, at the point's time, at which all of the following holds for the queues that are not behind:
//!
//! - A message that was confirmed before, and that no consumer had begun to settle, is there. So a message that a client
//!   moves is in at least one of its two queues.
//! - A message whose acknowledgement was durable before is not there, and none that was sent later, and none twice.
//! - A dead letter is in the queue that it leaves, or in the one that it goes to.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use holdfast_machines::queue::Fate;

use super::{Listed, MessageHistory};
use crate::Violation;
use crate::client::{DEAD_LETTER_QUEUE, DELIVERY_LIMIT, POISONED, PoisonHandling};
use crate::ledger::{Ledger, MessageId, Step};

const NEVER: u64 = u64::MAX;

/// The messages of each queue, in order. Dead letters count for the queue that they leave.
pub type Contents = BTreeMap<String, Vec<MessageId>>;

/// The virtual time of each step of a message.
#[derive(Clone, Copy, Debug)]
struct Times {
    sent: u64,
    confirmed: u64,
    settling: u64,
    durable: u64,
}

#[derive(Default)]
pub struct ClientHistory {
    queues: BTreeMap<String, BTreeMap<MessageId, Times>>,
}

/// A time at which the point cannot have been, and why not.
struct Excluded<'a> {
    /// Both ends are left out.
    between: (u64, u64),
    queue: &'a str,
    id: MessageId,
    why: &'static str,
}

impl ClientHistory {
    /// Takes what is new in the ledgers.
    pub fn record(&mut self, ledgers: &mut BTreeMap<String, Ledger>, now_us: u64) {
        for (queue, ledger) in ledgers {
            for (id, step) in ledger.take_steps() {
                let never = Times { sent: NEVER, confirmed: NEVER, settling: NEVER, durable: NEVER };
                let times = self.queues.entry(queue.clone()).or_default().entry(id).or_insert(never);
                let time = match step {
                    Step::Sent => &mut times.sent,
                    Step::Confirmed => &mut times.confirmed,
                    Step::Settling => &mut times.settling,
                    Step::AckDurable => &mut times.durable,
                };
                *time = now_us.min(*time);
            }
        }
    }

    pub fn knows(&self, queue: &str) -> bool {
        self.queues.contains_key(queue)
    }

    /// Whether a consumer had begun to settle the message before this virtual time.
    pub fn was_settling(&self, queue: &str, id: MessageId, before_us: u64) -> bool {
        self.queues.get(queue).and_then(|messages| messages.get(&id)).is_some_and(|times| times.settling < before_us)
    }

    /// Checks that `contents` are those of a moment `within` these virtual times.
    ///
    /// # Errors
    /// A message that excludes the last such moment.
    pub fn check(
        &self,
        contents: &Contents,
        is_behind: impl Fn(&str) -> bool,
        within: RangeInclusive<u64>,
    ) -> Result<(), Violation> {
        let mut excluded = Vec::new();
        for (queue, messages) in self.queues.iter().filter(|(queue, _)| !is_behind(queue)) {
            let there = set_of(contents, queue);
            if there.len() < contents.get(queue).map_or(0, Vec::len) {
                return Err(Violation(format!("queue {queue} has a message twice")));
            }
            if let Some(id) = there.iter().find(|id| !messages.contains_key(id)) {
                return Err(Violation(format!("{id:?} of queue {queue} is there and was never sent")));
            }
            let (is_graveyard, dying) = (queue == DEAD_LETTER_QUEUE, set_of(contents, POISONED));
            for (&id, times) in messages {
                let mut exclude = |from: u64, to: u64, why| {
                    if from < *within.end() && to > *within.start() {
                        excluded.push(Excluded { between: (from, to), queue, id, why });
                    }
                };
                if there.contains(&id) {
                    exclude(0, times.sent, "is there although it was sent later");
                    if PoisonHandling::of(queue, id) == PoisonHandling::Taken {
                        exclude(times.durable, NEVER, "is there although its ack was durable before");
                    }
                } else if !is_graveyard || !(dying.contains(&id) || is_behind(POISONED)) {
                    exclude(times.confirmed, times.settling, "was confirmed before, not settled, and is not there");
                }
            }
        }
        excluded.sort_by_key(|excluded| excluded.between);
        let mut moment = *within.start();
        for Excluded { between: (from, to), queue, id, why } in excluded {
            moment = if from < moment { moment.max(to) } else { moment };
            if moment > *within.end() {
                return Err(Violation(format!(
                    "{id:?} of queue {queue} {why} (at {within:?} us; {from} to {to} is excluded)"
                )));
            }
        }
        Ok(())
    }
}

impl ClientHistory {
    /// Checks that a history has each message with the fate that its clients know, unless it reports a hole there.
    ///
    /// # Errors
    /// The first message for which that does not hold.
    pub fn check_history(&self, history: &MessageHistory) -> Result<(), Violation> {
        for (queue, messages) in &self.queues {
            let listed = history.by_id(queue)?;
            if let Some(id) = listed.keys().find(|id| !messages.contains_key(id)) {
                return Err(Violation(format!("history has {id:?} of queue {queue}, which was never sent")));
            }
            for (id, times) in messages {
                let objection = match listed.get(id) {
                    Some(one) => times.objection(one, PoisonHandling::of(queue, *id), history),
                    // A dead letter arrives some time after its original was confirmed.
                    None if queue == DEAD_LETTER_QUEUE && times.settling == NEVER => None,
                    None if queue == DEAD_LETTER_QUEUE => {
                        (!history.has_hole(queue, times.sent..=times.settling)).then_some("is missing")
                    }
                    None => (times.confirmed != NEVER && !history.has_hole(queue, times.sent..=times.confirmed))
                        .then_some("is missing"),
                };
                if let Some(why) = objection {
                    let (one, holes) = (listed.get(id), &history.holes);
                    return Err(Violation(format!(
                        "in history, {id:?} of {queue} {why}: {one:?}, {times:?}, {holes:?}"
                    )));
                }
            }
        }
        Ok(())
    }
}

impl Times {
    fn objection(&self, listed: &Listed, handling: PoisonHandling, history: &MessageHistory) -> Option<&'static str> {
        // A dead letter stays in its queue until its target has it.
        let last = if handling == PoisonHandling::Taken { self.durable } else { NEVER };
        let is_whole = !history.has_hole(&listed.queue, self.sent..=last);
        let is_settled = self.durable != NEVER && handling == PoisonHandling::Taken;
        let (is_right, why) = match listed.fate {
            Fate::Acknowledged | Fate::Sent if is_whole && listed.deliveries == 0 => (false, "was never delivered"),
            Fate::Acknowledged | Fate::Sent => {
                (self.settling != NEVER && handling == PoisonHandling::Taken, "is acknowledged, which no client did")
            }
            Fate::DeadLettered if handling == PoisonHandling::Returned && is_whole => {
                (listed.deliveries > DELIVERY_LIMIT, "has fewer deliveries than its limit")
            }
            Fate::DeadLettered => (listed.queue == POISONED, "is dead-lettered without an exchange"),
            Fate::Waiting => (!is_settled || !is_whole || history.has_successor, "waits after its acknowledgement"),
            Fate::Unknown => (!is_whole, "has no fate, although no entry is missing"),
            _ => (false, "has a fate that no client has caused"),
        };
        (!is_right).then_some(why)
    }
}

fn set_of(contents: &Contents, queue: &str) -> BTreeSet<MessageId> {
    contents.get(queue).into_iter().flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message is in `a` from 10 to 40, and its successor in `b` from 20 on.
    #[test]
    fn a_moved_message_must_be_in_one_queue_whatever_the_time_is() {
        let id = MessageId { producer: 1, number: 1 };
        let first = Times { sent: 5, confirmed: 10, settling: 40, durable: 50 };
        let second = Times { sent: 20, confirmed: 30, settling: NEVER, durable: NEVER };
        let history =
            ClientHistory { queues: [("a".into(), [(id, first)].into()), ("b".into(), [(id, second)].into())].into() };
        let holds = |queues: &[&str], within| {
            let contents = queues.iter().map(|queue| ((*queue).to_owned(), vec![id])).collect();
            history.check(&contents, |_| false, within).is_ok()
        };
        assert!(!holds(&[], 11..=100) && holds(&[], 1..=100));
        assert_eq!([15, 25, 35].map(|at| holds(&["a"], at..=at)), [true, true, false]);
        assert_eq!([15, 35, 45, 55].map(|at| holds(&["a", "b"], at..=at)), [false, true, true, false]);
        assert_eq!([35, 45].map(|at| holds(&["b"], at..=at)), [false, true]);
    }
}
