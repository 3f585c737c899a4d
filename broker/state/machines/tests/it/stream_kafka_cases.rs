//! The Kafka state of a stream, also across snapshots.

use crate::support::stream::*;
use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::Message;
use holdfast_machines::queue::QueueReply::{
    Floor, NoCapacityForProducer, OutOfRange, OutOfSequence, Produced, StaleEpoch,
};
use holdfast_machines::queue::{BatchHeader, BatchSender, ConsumerGroupChange, Producers, QueueCommand, QueueMachine};
use holdfast_machines::{Machine, MachineVersion};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// A batch of three records. The machine reads only its header.
fn produce(epoch: i16, sequence: i32) -> QueueCommand {
    let mut batch = vec![0_u8; BatchHeader::BYTES];
    (batch[26], batch[60]) = (2, 3);
    batch[51..53].copy_from_slice(&epoch.to_be_bytes());
    batch[53..57].copy_from_slice(&sequence.to_be_bytes());
    QueueCommand::Produce { queue: QUEUE, message: Message::of_batch(batch.into()) }
}

#[test]
fn a_producer_s_batches_are_stored_once_and_in_sequence() {
    let mut log = StreamLog::new(UNLIMITED);
    for (epoch, sequence, reply) in [
        (0, i32::MAX - 1, Produced { offset: 0 }),
        (0, 1, Produced { offset: 3 }),
        (0, i32::MAX - 1, Produced { offset: 0 }),
        (0, 7, OutOfSequence),
        (1, 4, OutOfSequence),
        (1, 0, Produced { offset: 6 }),
        (0, 4, StaleEpoch),
    ] {
        assert_eq!(log.ask(produce(epoch, sequence)), reply, "epoch {epoch}, sequence {sequence}");
        log.group.reload();
    }
}

#[test]
fn batches_and_messages_keep_their_offsets_in_a_pack() {
    let mut log = StreamLog::new(UNLIMITED);
    log.ask(produce(0, 0));
    log.publish_each(&["a"]);
    log.ask(produce(0, 3));
    log.lead(vec![QueueCommand::CloseChunk { queue: QUEUE }]);
    let pack = log.next_pack().expect("a closed chunk");
    log.lead(vec![packing(pack)]);
    assert_eq!(log.read(0).iter().map(|it| it.offset).collect::<Vec<_>>(), [0, 3, 4]);
    assert_eq!(log.ask(QueueCommand::DeleteRecords { queue: QUEUE, before: Some(8) }), OutOfRange);
    assert_eq!(log.ask(QueueCommand::DeleteRecords { queue: QUEUE, before: Some(5) }), Floor { offset: 5 });
    assert_eq!(log.check(), Ok(()));
}

#[test]
fn a_former_coordinator_stores_nothing() {
    let mut log = StreamLog::new(UNLIMITED);
    let store = |token, claims| QueueCommand::StoreGroups { queue: QUEUE, token, claims, changes: Vec::new() };
    log.ask(store(1, true));
    log.ask(store(2, true));
    log.group.reload();
    assert_eq!(log.ask(store(1, false)), StaleEpoch);
    assert_ne!(log.ask(store(2, false)), StaleEpoch);
}

#[test]
fn after_a_recovery_a_retry_is_no_duplicate_and_one_gap_is_accepted() {
    let mut log = StreamLog::new(UNLIMITED);
    log.ask(produce(0, 0));
    log.recover(2);
    assert_eq!(log.ask(produce(0, 0)), Produced { offset: 0 });
    assert!(matches!(log.ask(produce(0, 9)), Produced { offset } if offset > 1 << 32));
    assert_eq!(log.ask(produce(0, 18)), OutOfSequence);
}

#[test]
fn a_producer_continues_without_a_repeat_whatever_gap_is_chosen() {
    for size in [0, 10] {
        let mut log = StreamLog::new(UNLIMITED);
        log.ask(produce(0, 0));
        log.recover(2);
        log.lead(vec![QueueCommand::ChooseGap { queue: QUEUE, size }]);
        for (sequence, reply, end) in [
            (0, Produced { offset: 0 }, 3),
            (9, Produced { offset: 3 + size }, 6 + size),
            (9, Produced { offset: 3 + size }, 6 + size),
            (18, OutOfSequence, 6 + size),
        ] {
            log.group.reload();
            assert_eq!((log.ask(produce(0, sequence)), log.stream().next_offset()), (reply, end), "{sequence}");
        }
    }
}

/// The first batch of a producer, with one record.
fn first_batch(producer: i64) -> Message {
    let mut batch = vec![0_u8; BatchHeader::BYTES];
    batch[43..51].copy_from_slice(&producer.to_be_bytes());
    Message::of_batch(batch.into())
}

fn produce_as(user: &str, producer: i64, must_be_known: bool) -> QueueCommand {
    let sender = BatchSender { user: user.into(), must_be_known }.into();
    QueueCommand::ProduceAs { queue: QUEUE, sender, message: first_batch(producer) }
}

#[test]
fn only_a_user_s_unused_producers_are_forgotten_even_if_time_stands_still() {
    let mut log = StreamLog::new(UNLIMITED);
    log.send([("ann", 0), ("ann", 1), ("ann", 2), ("bob", 3)].map(|(user, id)| produce_as(user, id, false)).into());
    let since = log.stream().producers().present(log.now_ms);
    log.group.reload();
    assert_eq!(log.ask(produce_as("ann", 1, true)), Produced { offset: 1 });
    assert_eq!(log.ask(produce_as("ann", 4, true)), NoCapacityForProducer);
    log.send([2, 4].map(|producer| QueueCommand::KeepProducer { queue: QUEUE, producer }).into());
    let forget =
        |user: &str| vec![QueueCommand::ForgetProducers { queue: QUEUE, idle_since: [(user.into(), since)].into() }];
    log.send(forget("ann"));
    assert_eq!([0, 1, 2, 3, 4].map(|id| log.stream().producers().knows(id)), [false, true, true, true, false]);
    log.send(forget("bob"));
    assert_eq!(log.stream().producers().users().map(|(user, _)| user).collect::<Vec<_>>(), ["ann"]);
    assert_eq!(log.read(0).len(), 4);
}

#[test]
fn other_producers_and_a_leap_of_time_push_none_out_unless_the_version_is_old() {
    for (version, counts) in [(MachineVersion::KAFKA, [10_000, 1]), (MachineVersion::NEWEST, [10_002, 10_003])] {
        let mut log = StreamLog::of(QueueMachine::new().of_version(version), UNLIMITED, 1_800_000_000_000);
        let produce = |id| QueueCommand::Produce { queue: QUEUE, message: first_batch(id) };
        log.lead((0..=10_000).map(produce).collect());
        log.group.reload();
        log.ask(produce(20_000));
        let producers = log.stream().producers();
        assert_eq!((producers.count(), producers.knows(1)), (counts[0], version > MachineVersion::KAFKA));
        assert!(producers.users().all(|(_, bytes)| bytes < 10_000 * Producers::BYTES_OF_ONE));
        log.now_ms += 25 * 3_600_000;
        log.ask(produce(20_001));
        log.lead(vec![QueueCommand::RaiseVersion { version: MachineVersion::NEWEST }]);
        log.group.reload();
        assert_eq!(log.stream().producers().count(), counts[1]);
        assert_eq!(log.ask(produce(20_001)), Produced { offset: 10_002 });
    }
}

fn change() -> impl Strategy<Value = ConsumerGroupChange> {
    let size = prop::option::of(prop_oneof![9 => 0..300_usize, 1 => 2_000..5_000_usize]);
    (prop::collection::vec(0..3_u8, 0..5), size, any::<u8>()).prop_map(|(key, size, byte)| ConsumerGroupChange {
        key: key.into(),
        value: size.map(|size| vec![byte; size].into()),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn the_records_of_groups_are_those_of_a_plain_map(
        version in 10..=11_u32,
        commands in prop::collection::vec(prop::collection::vec(change(), 0..100), 1..5),
    ) {
        let new = || StreamLog::of(QueueMachine::new().of_version(MachineVersion(version)), UNLIMITED, 1_000);
        let (mut running, mut restarted, mut plain) = (new(), new(), BTreeMap::<Bytes, Option<Bytes>>::new());
        for changes in commands {
            plain.extend(changes.iter().cloned().map(|it| (it.key, it.value)));
            let command = QueueCommand::StoreGroups { queue: QUEUE, token: 1, claims: true, changes };
            running.ask(command.clone());
            restarted.ask(command);
            restarted.group.reload();
            let expected = plain.clone().into_iter().filter_map(|(key, value)| Some((key, value?)));
            prop_assert!(running.group.machine.consumer_group_records(QUEUE).eq(expected));
            prop_assert_eq!(running.group.machine.snapshot(), restarted.group.machine.snapshot());
        }
    }
}
