//! Repacking moves the contents of old messages, and changes nothing else.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::Machine;
use holdfast_machines::codec::{Batch, EntryBuilder, Message, message_at};
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{
    GroupBy, Grouping, Outcome, QueueCommand, QueueEffect, QueueLimits, QueueMachine, QueueSettings, Repack, Retry,
    RetryType, Span,
};
use std::collections::{BTreeMap, BTreeSet};

const BATCH: u64 = 20;
const BATCHES: u64 = 10;

/// A group, and the payloads that it has not given up.
struct Log {
    group: Group<QueueMachine>,
    payloads: BTreeMap<u64, Bytes>,
}

impl Log {
    /// Consumer 1 has acknowledged all but the last two messages of each batch.
    fn sparse(setup: Option<QueueCommand>) -> Log {
        let mut log = Log { group: Group::new(QueueMachine::new()), payloads: BTreeMap::new() };
        log.apply([create()].into_iter().chain(setup).chain([subscribe(consumer(1), 0)]).collect());
        for first in (0..BATCHES).map(|batch| batch * BATCH + 1) {
            let publish = |number: u64| {
                // The priority is 1.
                let (properties, body) = (Bytes::from_static(&[0x08, 0, 1]), format!("{number:500}").into());
                let message =
                    Message { routing_key: number.to_string().into(), properties, body, ..Message::default() };
                QueueCommand::Publish { queue: QUEUE, message }
            };
            log.apply((first..first + BATCH).map(publish).collect());
            log.apply(vec![settle(consumer(1), first, first + BATCH - 3, Outcome::Ack)]);
        }
        log.apply(vec![QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) }]);
        log
    }

    /// Entries are a second apart.
    fn apply(&mut self, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
        let mut entry = EntryBuilder::new();
        entry.push(&Batch { origin: None, commands });
        let payload = entry.finish(1000 * (self.group.index + 1));
        let effects = self.group.apply_payload(&payload);
        if !self.group.machine.live_from(self.group.index).is_empty() {
            self.payloads.insert(self.group.index, payload);
        }
        self.group.machine.take_dead().iter().for_each(|index| drop(self.payloads.remove(index)));
        assert_eq!(self.group.machine.live_indexes(), Vec::from_iter(self.payloads.keys().copied()));
        effects
    }

    fn repack_commands(&self) -> Vec<QueueCommand> {
        let (machine, mut repack) = (&self.group.machine, Repack::default());
        let mut scan = machine.scan_live(machine.oldest_live().unwrap()..=u64::MAX).unwrap();
        while !scan.advance(3) {}
        while let Some(entry) = scan.pop() {
            repack.append(Repack::of(&entry, &self.payloads[&entry.index], machine).unwrap());
        }
        repack.into_commands()
    }

    fn messages(&self) -> Vec<(MessageRef, Message)> {
        let read = |(id, _)| {
            let at = self.group.machine.stored_at(id);
            (id, message_at(&self.payloads[&at.index], at.sub).unwrap())
        };
        self.group.machine.messages(QUEUE).unwrap().into_iter().map(read).collect()
    }
}

fn configure(limits: QueueLimits) -> Option<QueueCommand> {
    let settings = QueueSettings { dead_letters: true, ..QueueSettings::default() };
    Some(QueueCommand::Configure { queue: QUEUE, settings, limits })
}

#[test]
fn survivors_are_found_wherever_they_wait_and_only_their_contents_move() {
    let (plain, retry) =
        (QueueLimits::default(), Some(Retry { min_ms: 5000, max_ms: 5000, multiplier: None, delays: RetryType::All }));
    let grouping = Grouping { by: GroupBy::RoutingKey, max_unacked: 1 };
    let cases = [
        ("unacknowledged", None, None),
        ("requeued", None, Some(Outcome::Requeue)),
        ("expiring", configure(QueueLimits { message_ttl_ms: Some(25_000), ..plain }), Some(Outcome::Requeue)),
        ("priority", configure(QueueLimits { max_priority: 3, ..plain }), Some(Outcome::Requeue)),
        ("retry", configure(QueueLimits { retry, ..plain }), Some(Outcome::Requeue)),
        ("groups", Some(QueueCommand::GroupMessages { queue: QUEUE, grouping }), Some(Outcome::Requeue)),
        ("dead letters", configure(plain), Some(Outcome::Reject)),
    ];
    for (case, setup, outcome) in cases {
        let [mut log, mut twin] = [(); 2].map(|()| {
            let mut log = Log::sparse(setup.clone());
            log.apply(Vec::from_iter(outcome.map(|outcome| settle(consumer(1), 1, 1000, outcome))));
            log
        });
        for _ in 0..2 {
            assert_eq!(log.apply(log.repack_commands()), twin.apply(Vec::new()), "{case}");
            log.group.reload();
            assert_eq!(log.messages(), twin.messages(), "{case}");
            assert_eq!(log.group.machine.applied_ms(2), Some(2000), "{case}: the age stays");
            let stored_bytes: usize = log.payloads.values().map(Bytes::len).sum();
            assert!((10_000..11_000).contains(&stored_bytes), "{case}: {stored_bytes}");
        }
        let stored = QueueCommand::DeadLettersStored { spans: vec![Span { first: 1, last: 1000 }] };
        let acks = [1, 2].map(|number| settle(consumer(number), 1, 1000, Outcome::Ack));
        let waiting = std::iter::repeat_n(QueueCommand::Expire, 5);
        for command in waiting.chain([subscribe(consumer(2), 0), stored]).chain(acks) {
            assert_eq!(log.apply(vec![command.clone()]), twin.apply(vec![command]), "{case}");
        }
        assert!(log.payloads.is_empty(), "{case}");
        assert_eq!(log.group.machine.snapshot(), twin.group.machine.snapshot(), "{case}");
    }
}

#[test]
fn a_late_or_repeated_repack_brings_no_message_back() {
    let mut log = Log::sparse(None);
    let commands = log.repack_commands();
    for acknowledged in [2 * BATCH - 1, 4 * BATCH - 1, BATCHES * BATCH] {
        log.apply(vec![settle(consumer(1), 1, acknowledged, Outcome::Ack)]);
        let before = log.messages();
        log.apply(commands.clone());
        assert_eq!((log.payloads.len(), log.messages()), (before.len().min(1), before));
    }
}

#[test]
fn an_entry_stays_if_one_of_its_messages_is_left_out() {
    let mut log = Log::sparse(None);
    let before = log.messages();
    log.apply(log.repack_commands().split_off(1));
    assert_eq!((log.payloads.len(), log.messages()), (2, before));
}

#[test]
fn a_recovery_loses_repacked_messages_only_with_their_new_entry() {
    let mut log = Log::sparse(None);
    log.apply(log.repack_commands());
    let Group { mut machine, index, .. } = log.group;
    assert_eq!([index - 1, index].map(|up_to| machine.messages_in(&|at| at <= up_to)), [0, 2 * BATCHES]);
    assert_eq!(machine.continue_without(&|at| at < index), BTreeMap::new());
    assert_eq!(machine.lose(&BTreeSet::from([index])), BTreeMap::from([(QUEUE, 2 * BATCHES)]));
    assert_eq!((machine.live_indexes(), machine.check_invariants()), (vec![], Ok(())));
}

/// The disk has given up the old entries, so ignoring the repack would lose the survivors.
#[test]
fn a_repack_counts_after_lost_settlements() {
    let [mut whole, mut damaged] = [None, None].map(Log::sparse);
    whole.apply(vec![settle(consumer(1), 1, BATCH - 1, Outcome::Ack)]);
    damaged.group.machine.continue_after_loss();
    damaged.apply(whole.repack_commands());
    assert_eq!((damaged.payloads.len(), damaged.messages()), (1, whole.messages()));
}
