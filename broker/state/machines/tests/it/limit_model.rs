//! Random steps against queues with random limits, and rules that must hold for all of them.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Batch, EntryBuilder, Message};
use holdfast_machines::ids::ConsumerId;
use holdfast_machines::queue::{
    Outcome, Overflow, QueueCommand, QueueEffect, QueueLimits, QueueMachine, QueueReply, QueueSettings, Retry,
    RetryType,
};
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
enum Step {
    Publish { ttl_ms: Option<u64>, priority: u8 },
    Subscribe { consumer: u32, prefetch: u32 },
    Settle { consumer: u32, outcome: Outcome },
    Cancel { consumer: u32 },
    Get,
    Wait { ms: u64 },
    Expire,
}

fn step() -> impl Strategy<Value = Step> {
    let ttl = prop_oneof![Just(None), (0..60u64).prop_map(Some)];
    let outcome = prop_oneof![Just(Outcome::Ack), Just(Outcome::Requeue), Just(Outcome::Return), Just(Outcome::Reject)];
    prop_oneof![
        6 => (ttl, 0..5u8).prop_map(|(ttl_ms, priority)| Step::Publish { ttl_ms, priority }),
        2 => (0..4u32, 0..3u32).prop_map(|(consumer, prefetch)| Step::Subscribe { consumer, prefetch }),
        4 => (0..4u32, outcome).prop_map(|(consumer, outcome)| Step::Settle { consumer, outcome }),
        1 => (0..4u32).prop_map(|consumer| Step::Cancel { consumer }),
        1 => Just(Step::Get),
        3 => (1..40u64).prop_map(|ms| Step::Wait { ms }),
        2 => Just(Step::Expire),
    ]
}

fn limits() -> impl Strategy<Value = QueueLimits> {
    let overflow = prop_oneof![Just(Overflow::DropHead), Just(Overflow::Reject), Just(Overflow::RejectAndDeadLetter)];
    let some = |max: u64| prop::option::of(0..max);
    let retry = prop::option::of((1..20u64, 20..50u64).prop_map(|(min_ms, max_ms)| Retry {
        min_ms,
        max_ms,
        multiplier: None,
        delays: RetryType::All,
    }));
    (some(50), some(5), some(30), overflow, 0..4u8, any::<bool>(), retry).prop_map(
        |(message_ttl_ms, max_length, max_bytes, overflow, max_priority, single_active, retry)| QueueLimits {
            message_ttl_ms,
            expires_ms: None,
            max_length,
            max_bytes,
            overflow,
            max_priority,
            single_active,
            retry,
            ..QueueLimits::default()
        },
    )
}

/// A published message: when it expires (`due_ms`), its priority, how often it was requeued, and until when it then
/// rests: before that time, it must not be delivered again.
struct Known {
    due_ms: u64,
    priority: u8,
    returns: u64,
    rests_until_ms: u64,
}

struct Run {
    group: Group<QueueMachine>,
    limits: QueueLimits,
    now_ms: u64,
    known: BTreeMap<u64, Known>,
    /// For each consumer, its last delivery until that is settled: the delivery number, and the index of the message's
    /// log entry.
    last: BTreeMap<ConsumerId, (u64, u64)>,
    gets: u32,
}

impl Run {
    fn apply(&mut self, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
        let batch = self.group.batch(HOME, commands);
        self.apply_batch(&batch)
    }

    fn apply_batch(&mut self, batch: &Batch<QueueCommand>) -> Vec<QueueEffect> {
        let mut entry = EntryBuilder::new();
        entry.push(batch);
        let effects = self.group.apply_payload(&entry.finish(self.now_ms));
        self.check(&effects);
        self.group.reload();
        effects
    }

    fn check(&mut self, effects: &[QueueEffect]) {
        let delivered = deliveries(effects);
        for delivery in &delivered {
            let message = &self.known[&delivery.message.index];
            assert!(
                message.due_ms >= self.now_ms,
                "{delivery:?} is delivered at {}, due {}",
                self.now_ms,
                message.due_ms
            );
            assert!(message.rests_until_ms <= self.now_ms, "{delivery:?} is delivered before it has rested");
            self.last.insert(delivery.consumer, (delivery.number, delivery.message.index));
        }
        if self.limits.single_active {
            assert!(
                delivered.windows(2).all(|pair| pair[0].consumer == pair[1].consumer),
                "two are active: {delivered:?}"
            );
        }
        // Messages of a higher priority must be delivered first. Only a message that this entry publishes may come
        // after one of a lower priority, which was requeued and has just finished its rest.
        let is_compared = |index: u64| self.limits.retry.is_none() || index != self.group.index;
        let compared = delivered.iter().map(|it| it.message.index).filter(|index| is_compared(*index));
        let priorities: Vec<u8> = compared.map(|index| self.known[&index].priority).collect();
        assert!(priorities.is_sorted_by(|one, next| one >= next), "{priorities:?}");
    }

    fn publish(&mut self, ttl_ms: Option<u64>, priority: u8) {
        let ttl = ttl_ms.map(|ttl_ms| ttl_ms.to_string());
        let mut properties = vec![0x08 | u8::from(ttl.is_some()), 0, priority];
        if let Some(ttl) = ttl {
            properties.push(ttl.len() as u8);
            properties.extend(ttl.bytes());
        }
        let message =
            Message { properties: properties.into(), body: Bytes::from_static(b"12345"), ..Message::default() };
        let refuses = self.limits.refuses_publishes();
        let ttl_ms = ttl_ms.into_iter().chain(self.limits.message_ttl_ms).min();
        let due_ms = ttl_ms.map_or(u64::MAX, |ttl_ms| self.now_ms + ttl_ms);
        let priority = priority.min(self.limits.max_priority);
        self.known.insert(self.group.index + 1, Known { due_ms, priority, returns: 0, rests_until_ms: 0 });
        let before = self.group.machine.stats(QUEUE).expect("a queue").ready;
        let letters = self.group.machine.dead_letter_count();
        let effects = self.apply(vec![match refuses {
            true => QueueCommand::Offer { queue: QUEUE, message },
            false => QueueCommand::Publish { queue: QUEUE, message },
        }]);
        let ready = self.group.machine.stats(QUEUE).expect("a queue").ready;
        let max =
            self.limits.max_length.unwrap_or(u64::MAX).min(self.limits.max_bytes.map_or(u64::MAX, |bytes| bytes / 5));
        // Requeued messages may exceed the limit, but then a publish must not add another one. Delayed messages count
        // as ready here, but not for the limit.
        let is_within = ready <= if refuses { max.max(before) } else { max };
        assert!(is_within || self.limits.retry.is_some(), "{ready} are ready, {max} may be");
        let is_full = effects.iter().any(|effect| matches!(effect, QueueEffect::Reply { reply: QueueReply::Full, .. }));
        // Nobody takes the dead letters here. They count when a client publishes.
        assert!(!is_full || before + letters >= max, "refused with {before} and {letters} dead letters of {max}");
    }

    fn take(&mut self, step: &Step) {
        match *step {
            Step::Publish { ttl_ms, priority } => self.publish(ttl_ms, priority),
            Step::Subscribe { consumer: number, prefetch } => {
                drop(self.apply(vec![subscribe(consumer(number), prefetch)]))
            }
            Step::Settle { consumer: number, outcome } => {
                if let Some((last, index)) = self.last.remove(&consumer(number)) {
                    let known = self.known.get_mut(&index).expect("published");
                    if let Some(Retry { min_ms, max_ms, .. }) =
                        self.limits.retry.filter(|_| outcome == Outcome::Requeue)
                    {
                        known.returns += 1;
                        known.rests_until_ms = self.now_ms + (min_ms * known.returns).min(max_ms).min(known.due_ms);
                    }
                    self.apply(vec![settle(consumer(number), last, last, outcome)]);
                }
            }
            Step::Cancel { consumer: number } => {
                self.apply(vec![QueueCommand::Cancel { queue: QUEUE, consumer: consumer(number) }]);
            }
            Step::Get => {
                self.gets += 1;
                let effects = self.apply(vec![QueueCommand::Get { queue: QUEUE, consumer: consumer(100 + self.gets) }]);
                for effect in effects {
                    if let QueueEffect::Reply { reply: QueueReply::Got { delivery, .. }, .. } = effect {
                        assert!(self.known[&delivery.message.index].due_ms >= self.now_ms, "{delivery:?}");
                    }
                }
            }
            Step::Wait { ms } => self.now_ms += ms,
            Step::Expire => {
                self.apply_batch(&Batch { origin: None, commands: vec![QueueCommand::Expire] });
                assert!(self.group.machine.next_deadline_ms().is_none_or(|at_ms| at_ms > self.now_ms));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn no_expired_message_is_delivered_and_no_limit_exceeded(limits in limits(), steps in prop::collection::vec(step(), 0..60)) {
        let mut group = Group::new(QueueMachine::new());
        group.lead(create());
        let settings = QueueSettings { dead_letters: true, delivery_limit: Some(3), ..QueueSettings::default() };
        group.lead(QueueCommand::Configure { queue: QUEUE, settings, limits });
        let mut run = Run { group, limits, now_ms: 5_000, known: BTreeMap::new(), last: BTreeMap::new(), gets: 0 };
        steps.iter().for_each(|step| run.take(step));
    }
}
