//! Named consumers of streams: stored offsets, consumer epochs, and partitions that workers share.

use crate::support::stream::*;
use crate::support::*;
use holdfast_machines::ids::{BootId, ConsumerId};
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{MAX_NAMES, NamedConsumer, QueueCommand, QueueEffect, QueueReply, StreamStart};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// The consumer of the worker with this number. Each worker has a connection, and a gateway, of its own.
fn worker(number: u64) -> ConsumerId {
    ConsumerId { channel: channel(BootId(number), number, 1), number: 1 }
}

fn join(number: u64, name: &str, start: u64) -> QueueCommand {
    QueueCommand::JoinStream { queue: QUEUE, consumer: worker(number), name: name.into(), start }
}

fn store(number: u64, epoch: u64, offset: u64, release: bool) -> QueueCommand {
    QueueCommand::StoreOffset { queue: QUEUE, consumer: worker(number), epoch, offset, release }
}

fn reset(name: &str, to: Option<StreamStart>) -> QueueCommand {
    QueueCommand::ResetOffset { queue: QUEUE, name: name.into(), to }
}

/// Worker, turn, stored offset, and whether the turn ends.
fn epochs(effects: &[QueueEffect]) -> Vec<(u64, u64, u64, bool)> {
    let epoch = |effect: &QueueEffect| match *effect {
        QueueEffect::StreamConsumerEpoch { consumer, epoch, stored, ends, .. } => {
            Some((consumer.boot().0, epoch, stored, ends))
        }
        _ => None,
    };
    effects.iter().filter_map(epoch).collect()
}

/// A stream with nine messages.
fn stream(partition: Option<u32>) -> StreamLog {
    let mut log = StreamLog::new(StreamRules { partition, ..UNLIMITED });
    log.send(vec![publish("m"); 9]);
    log
}

#[test]
fn the_next_consumer_goes_on_from_the_stored_offset_however_the_active_one_ends() {
    let ends = [
        QueueCommand::Cancel { queue: QUEUE, consumer: worker(2) },
        QueueCommand::ChannelClosed { channel: worker(2).channel },
        QueueCommand::SessionClosed { session: worker(2).channel.session },
        QueueCommand::BootEnded { boot: BootId(2) },
    ];
    for end in ends {
        let mut log = stream(None);
        assert_eq!(epochs(&log.send(vec![join(2, "n", 3), join(1, "n", 0)])), [(2, 1, 3, false)]);
        log.send(vec![store(2, 1, 5, false), store(1, 1, 8, false), store(2, 0, 8, true)]);
        log.group.reload();
        let shown = NamedConsumer { name: "n".into(), offset: 5, lag: 4, active: Some(worker(2)), waiting: 1 };
        assert_eq!(log.stream().summary().consumers, [shown]);
        assert_eq!(epochs(&log.group.machine.state_enter()), [(2, 1, 5, false)]);
        assert!(log.group.machine.boots().contains(&BootId(1)));
        assert_eq!(epochs(&log.send(vec![end.clone(), store(2, 1, 9, false)])), [(1, 2, 5, false)], "{end:?}");
        assert_eq!(log.stream().stored_offset("n"), Some(5));
    }
}

#[test]
fn a_reset_begins_a_new_epoch_so_that_offsets_under_way_do_not_undo_it() {
    let mut log = stream(None);
    log.send(vec![join(1, "n", 99)]);
    assert_eq!(log.stream().stored_offset("n"), Some(9));
    let effects = log.send(vec![reset("n", Some(StreamStart::First)), store(1, 1, 9, false)]);
    assert_eq!(replies(&effects), [QueueReply::OffsetReset { offset: Some(0) }]);
    assert_eq!((epochs(&effects), log.stream().stored_offset("n")), (vec![(1, 2, 0, false)], Some(0)));
    assert_eq!(log.ask(reset("other", Some(StreamStart::Next))), QueueReply::NoSuchName);
    assert_eq!(log.ask(reset("n", None)), QueueReply::InUse);
    log.send(vec![QueueCommand::Cancel { queue: QUEUE, consumer: worker(1) }]);
    assert_eq!(log.ask(reset("n", None)), QueueReply::OffsetReset { offset: None });
    assert_eq!(log.stream().stored_offset("n"), None);
}

#[test]
fn stored_offsets_outlive_recoveries_and_restores_and_consumers_end_with_the_stream() {
    let mut log = stream(None);
    log.send(vec![join(1, "n", 4)]);
    log.recover(2);
    assert_eq!(epochs(&log.group.machine.state_enter()), [(1, 1, 4, false)]);
    log.publish_each(&["after the jump"]);
    log.group.machine.forget_gateways();
    let shown = NamedConsumer { name: "n".into(), offset: 4, lag: 6, active: None, waiting: 0 };
    assert_eq!(log.stream().summary().consumers, [shown]);
    let delete = QueueCommand::DeleteQueue { queue: QUEUE, if_unused: true, if_empty: false };
    let effects = log.lead(vec![join(1, "n", 0), join(2, "n", 0), delete]);
    assert_eq!(effects.iter().filter(|it| matches!(it, QueueEffect::ConsumerCancelled { .. })).count(), 2);
}

/// Regression: a recovery began a new turn, so the consumer got again what it had acknowledged during the outage.
#[test]
fn an_epoch_goes_on_through_a_recovery_and_later_epochs_pass_all_that_were_lost() {
    for known_to_the_gateway in [1, 2] {
        let mut log = stream(None);
        log.send(vec![join(1, "n", 4)]);
        log.recover(2);
        assert_eq!(epochs(&log.send(vec![store(1, known_to_the_gateway, 7, false)])), []);
        assert_eq!(log.stream().stored_offset("n"), Some(7));
        let effects = log.send(vec![reset("n", Some(StreamStart::First)), store(1, known_to_the_gateway, 8, false)]);
        assert!(matches!(epochs(&effects)[..], [(1, epoch, 0, false)] if epoch > 1 << 32));
        assert_eq!(log.stream().stored_offset("n"), Some(0));
    }
}

#[test]
fn the_number_of_names_is_limited() {
    let mut log = stream(None);
    log.group.is_checked = false;
    log.lead((1..=MAX_NAMES as u64).map(|number| join(number, &number.to_string(), 0)).collect());
    assert_eq!(log.ask(join(0, "one more", 0)), QueueReply::TooManyNames);
    assert_eq!(log.ask(join(0, "1", 0)), QueueReply::Subscribed);
}

/// A partition, and what the gateways of its workers know.
struct Partition {
    log: StreamLog,
    /// For each worker that reads: its turn, and whether it was asked to end it.
    reading: BTreeMap<u64, (u64, bool)>,
    last_epoch: u64,
    stored: u64,
}

impl Partition {
    fn send(&mut self, command: QueueCommand) {
        for (number, epoch, stored, ends) in epochs(&self.log.lead(vec![command])) {
            assert!(epoch > self.last_epoch || ends && self.reading.get(&number) == Some(&(epoch, false)));
            assert_eq!(stored, self.stored);
            self.last_epoch = epoch;
            self.reading.insert(number, (epoch, ends));
        }
        assert!(self.reading.len() <= 1, "{:?} read at the same time", self.reading);
        self.log.group.reload();
    }

    fn release_if_asked(&mut self) {
        if let Some((number, (epoch, true))) = self.reading.clone().pop_first() {
            self.reading.clear();
            self.stored = (self.stored + 1).min(9);
            self.send(store(number, epoch, self.stored, true));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each step lets a worker come or go, and some of the partitions release their turns.
    #[test]
    fn workers_share_partitions_evenly(steps in prop::collection::vec((1..5u64, any::<[bool; 5]>()), 1..12)) {
        let new = |number| Partition { log: stream(Some(number)), reading: BTreeMap::new(), last_epoch: 0, stored: 0 };
        let (mut partitions, mut workers) = ([0, 1, 2, 3, 4].map(new), BTreeSet::new());
        for (number, releases) in steps {
            let comes = workers.insert(number) || !workers.remove(&number);
            for (partition, releases) in partitions.iter_mut().zip(releases) {
                partition.reading.remove(&number);
                let leave = QueueCommand::ChannelClosed { channel: worker(number).channel };
                partition.send(if comes { join(number, "n", 0) } else { leave });
                if releases {
                    partition.release_if_asked();
                }
            }
        }
        partitions.iter_mut().for_each(Partition::release_if_asked);
        let active: Vec<u64> = partitions.iter().flat_map(|partition| partition.reading.keys().copied()).collect();
        prop_assert_eq!(active, workers.iter().copied().cycle().take(5).collect::<Vec<_>>());
    }
}
