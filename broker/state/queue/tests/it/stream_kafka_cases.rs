//! What a stream keeps for Kafka clients, also across snapshots.

use crate::support::stream::*;
use crate::support::*;
use holdfast_queue::codec::Message;
use holdfast_queue::queue::QueueReply::{Floor, OutOfRange, OutOfSequence, Produced, StaleEpoch};
use holdfast_queue::queue::{BatchHeader, QueueCommand};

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
