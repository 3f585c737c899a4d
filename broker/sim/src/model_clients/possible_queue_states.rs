//! A reference model with which the simulator checks a queue. It tracks every state that the queue could be in, given
//! what the queue's only client has observed.
//!
//! The model combines several queue features.
//!
//! A client cannot know whether a message expired just before or just after its request. What follows depends on that:
//! whether the next message is a duplicate, whether the queue is full, which message it drops. So both states are kept,
//! until an answer rules one of them out. An answer that fits no state is a broken promise.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::amqp_api::Stop;
use super::queue_model::Limit;

/// A millisecond. Queues count in milliseconds, so their times may differ by this much from the client's.
const MS_US: u64 = 1_000;

/// The features of a queue.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Features {
    pub(super) deduplicates: bool,
    pub(super) ttl_ms: Option<u64>,
    pub(super) limit: Option<Limit>,
    /// The highest priority; 0 if the queue has no priorities.
    pub(super) max_priority: u8,
    pub(super) delivery_limit: Option<u32>,
    pub(super) has_dead_letters: bool,
}

/// A message as it was published.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sent {
    pub(super) number: u64,
    /// The value of its `x-deduplication-header`.
    pub(super) value: Option<u64>,
    pub(super) priority: u8,
    /// Its own time to live.
    pub(super) ttl_ms: Option<u64>,
}

/// The queue has carried out a request at some moment between these times.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeRange {
    pub(super) from_us: u64,
    pub(super) until_us: u64,
}

/// How the client settles a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Settlement {
    Ack,
    Reject,
    Requeue,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    value: Option<u64>,
    priority: u8,
    /// The message expires at some moment between these times.
    expires: Option<TimeRange>,
    returns: u32,
}

/// One state of the queue, by the numbers of messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    ready: BTreeSet<u64>,
    /// Dead letters that the client has not received yet.
    dead: BTreeSet<u64>,
}

pub(super) struct PossibleStates {
    features: Features,
    messages: BTreeMap<u64, Known>,
    /// The messages that the client has received and not settled. They are the same in all states.
    held: BTreeSet<u64>,
    states: BTreeSet<State>,
}

impl PossibleStates {
    pub(super) fn new(features: Features) -> Self {
        Self { features, messages: BTreeMap::new(), held: BTreeSet::new(), states: [State::default()].into() }
    }

    /// The number of states that the queue can be in.
    pub(super) fn state_count(&self) -> usize {
        self.states.len()
    }

    /// The number of messages that can still expire. Each of them can double the number of states.
    pub(super) fn expiring_count(&self) -> usize {
        let all: BTreeSet<&u64> = self.states.iter().flat_map(|state| &state.ready).chain(&self.held).collect();
        all.into_iter().filter(|number| self.messages[*number].expires.is_some()).count()
    }

    /// True if a dead letter has to come, whatever the state is.
    pub(super) fn owes_dead_letter(&self) -> bool {
        self.states.iter().all(|state| !state.dead.is_empty())
    }

    /// Lets messages expire, and then carries out a request in each state. `change` returns false if the answer to the
    /// request does not fit the state.
    fn step(&mut self, at: TimeRange, what: &str, change: impl Fn(&Self, &mut State) -> bool) -> Result<(), Stop> {
        let before: BTreeSet<State> = self.states.iter().flat_map(|state| self.after_expiry(state, at)).collect();
        let fitting = before.iter().cloned().filter_map(|mut state| change(self, &mut state).then_some(state));
        let after: BTreeSet<State> = fitting.collect();
        if after.is_empty() {
            let numbers = before.iter().flat_map(|state| &state.ready).chain(&self.held);
            let messages: BTreeMap<_, _> = numbers.map(|number| (number, self.messages[number])).collect();
            return Err(Stop::Broken(format!(
                "{what}, {at:?}: impossible for a queue with {:?} that is one of {before:?}, while the client holds \
                 {:?}; the messages are {messages:?}",
                self.features, self.held
            )));
        }
        self.states = after;
        Ok(())
    }

    fn after_expiry(&self, state: &State, at: TimeRange) -> Vec<State> {
        let mut states = vec![state.clone()];
        for number in &state.ready {
            let Some(expires) = self.messages[number].expires else { continue };
            if at.until_us >= expires.from_us {
                let spared = if at.from_us <= expires.until_us { states.clone() } else { Vec::new() };
                states.iter_mut().for_each(|state| self.give_up(state, *number));
                states.extend(spared);
            }
        }
        states
    }

    fn give_up(&self, state: &mut State, number: u64) {
        state.ready.remove(&number);
        state.dead.extend(self.features.has_dead_letters.then_some(number));
    }

    fn is_duplicate(&self, state: &State, number: u64) -> bool {
        let value = self.messages[&number].value.filter(|_| self.features.deduplicates);
        value.is_some() && state.ready.iter().chain(&self.held).any(|other| self.messages[other].value == value)
    }

    /// Stores messages that arrive together. Returns false if the queue refuses any. A queue that refuses publishes
    /// needs capacity for all of them, duplicates too, but never refuses a duplicate.
    fn store(&self, state: &mut State, together: &[Sent]) -> bool {
        let (max, refuses) =
            self.features.limit.map_or((usize::MAX, false), |limit| (limit.messages as usize, limit.refuses));
        let has_capacity = !refuses || state.ready.len() + together.len() <= max;
        for Sent { number, .. } in together {
            if self.is_duplicate(state, *number) {
                continue;
            }
            if !has_capacity {
                return false;
            }
            state.ready.insert(*number);
            while state.ready.len() > max
                && let Some(lowest_priority) =
                    state.ready.iter().min_by_key(|number| self.messages[*number].priority).copied()
            {
                self.give_up(state, lowest_priority);
            }
        }
        true
    }

    /// Handles one publish, or those of one commit. `is_taken` is `None` if the client is not told whether the queue
    /// has refused them.
    pub(super) fn published(&mut self, at: TimeRange, together: &[Sent], is_taken: Option<bool>) -> Result<(), Stop> {
        for Sent { number, value, priority, ttl_ms } in together.iter().copied() {
            let expires = ttl_ms.into_iter().chain(self.features.ttl_ms).min().map(|ttl_ms| TimeRange {
                from_us: (at.from_us + ttl_ms * MS_US).saturating_sub(MS_US),
                until_us: at.until_us + ttl_ms * MS_US + MS_US,
            });
            let priority = priority.min(self.features.max_priority);
            self.messages.insert(number, Known { value, priority, expires, returns: 0 });
        }
        self.step(at, &format!("{together:?} taken: {is_taken:?}"), |possible_states, state| {
            let is_stored = possible_states.store(state, together);
            is_taken.is_none_or(|is_taken| is_taken == is_stored)
        })
    }

    /// Handles the answer to a `basic.get`: the number of a message, and how many are left.
    pub(super) fn on_get(&mut self, at: TimeRange, got: Option<(u64, u32)>) -> Result<(), Stop> {
        self.step(at, &format!("a get gave (message, left) {got:?}"), |possible_states, state| {
            let next =
                state.ready.iter().min_by_key(|number| Reverse(possible_states.messages[*number].priority)).copied();
            state.ready.retain(|number| Some(*number) != next);
            next.map(|number| (number, state.ready.len() as u32)) == got
        })?;
        self.held.extend(got.map(|(number, _)| number));
        Ok(())
    }

    pub(super) fn settled(&mut self, at: TimeRange, number: u64, how: Settlement) -> Result<(), Stop> {
        self.held.remove(&number);
        let Some(known) = self.messages.get_mut(&number) else { return Ok(()) };
        known.returns += u32::from(how == Settlement::Requeue);
        // An overdue message that comes back leaves at the end of the entry, after the other commands in it.
        if let Some(expires) = &mut known.expires {
            expires.until_us = expires.until_us.max(at.until_us);
        }
        let is_over_limit = self.features.delivery_limit.is_some_and(|limit| known.returns > limit);
        self.step(at, "a settlement", |possible_states, state| {
            match how {
                Settlement::Ack => {}
                Settlement::Requeue if !is_over_limit => state.ready.extend([number]),
                Settlement::Requeue | Settlement::Reject => possible_states.give_up(state, number),
            }
            true
        })
    }

    pub(super) fn counted(&mut self, at: TimeRange, count: u32) -> Result<(), Stop> {
        self.step(at, &format!("a declare counts {count}"), |_, state| state.ready.len() == count as usize)
    }

    pub(super) fn purged(&mut self, at: TimeRange, count: u32) -> Result<(), Stop> {
        let what = format!("a purge counts {count}");
        self.step(at, &what, |_, state| std::mem::take(&mut state.ready).len() == count as usize)
    }

    /// Handles a dead letter that the client has received at `now_us`.
    pub(super) fn on_dead_letter(&mut self, now_us: u64, number: u64) -> Result<(), Stop> {
        let at = TimeRange { from_us: 0, until_us: now_us };
        self.step(at, &format!("{number} came as a dead letter"), |_, state| state.dead.remove(&number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(from_ms: u64, until_ms: u64) -> TimeRange {
        TimeRange { from_us: from_ms * MS_US, until_us: until_ms * MS_US }
    }

    /// A queue with capacity for one message gets a message that expires after 100 ms, and then one with the same
    /// value.
    fn after_a_repetition(when: TimeRange) -> PossibleStates {
        let limit = Some(Limit { messages: 1, refuses: true });
        let mut possible_states = PossibleStates::new(Features { deduplicates: true, limit, ..Features::default() });
        let first = Sent { number: 1, value: Some(7), priority: 0, ttl_ms: Some(100) };
        assert_eq!(possible_states.published(at(0, 10), &[first], Some(true)), Ok(()));
        assert_eq!(possible_states.published(when, &[Sent { number: 2, ttl_ms: None, ..first }], Some(true)), Ok(()));
        possible_states
    }

    #[test]
    fn a_repetition_is_stored_only_if_the_first_message_can_have_expired() {
        let gives = |when, got| after_a_repetition(when).on_get(at(200, 210), got).is_ok();
        for (when, may_be_dropped, may_be_stored) in
            [(at(20, 30), true, false), (at(90, 105), true, true), (at(150, 160), false, true)]
        {
            assert_eq!([gives(when, None), gives(when, Some((2, 0)))], [may_be_dropped, may_be_stored], "{when:?}");
            assert!(!gives(when, Some((1, 0))), "it has expired");
        }
    }

    #[test]
    fn an_answer_rules_states_out_for_later_answers() {
        let mut possible_states = after_a_repetition(at(90, 105));
        let other = Sent { number: 3, ..Sent::default() };
        assert_eq!(
            possible_states.published(at(200, 210), &[other], Some(false)),
            Ok(()),
            "the repetition fills the queue"
        );
        assert!(possible_states.counted(at(220, 230), 0).is_err());
    }
}
