//! Kafka's transactions in one partition, also across snapshots.

use crate::support::stream::*;
use crate::support::*;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Message;
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::Decision::{self, Abort, Commit};
use holdfast_machines::queue::QueueMachine;
use holdfast_machines::queue::QueueReply::{NoCapacityForProducer, NotInTransaction, Produced, StaleEpoch, Taken};
use holdfast_machines::queue::{BatchHeader, BatchSender, QueueCommand, TransactionId, TransactionalSender, UseTime};

/// The machine reads only the header.
fn batch(attributes: i16, producer: u8, epoch: u8, sequence: u8) -> Message {
    let mut batch = vec![0_u8; BatchHeader::BYTES];
    (batch[22], batch[50], batch[52], batch[56], batch[60]) = (attributes as u8, producer, epoch, sequence, 1);
    Message::of_batch(batch.into())
}

fn from(number: u64, must_be_known: bool) -> Box<TransactionalSender> {
    TransactionalSender { sender: BatchSender { user: "ann".into(), must_be_known }, number }.into()
}

fn write(producer: u8, number: u64, sequence: u8) -> QueueCommand {
    let message = batch(BatchHeader::TRANSACTIONAL, producer, 0, sequence);
    QueueCommand::ProduceIn { queue: QUEUE, from: from(number, false), message }
}

fn end(producer: u8, number: u64, epoch: u8, decision: Decision) -> QueueCommand {
    let marker = batch(BatchHeader::CONTROL, producer, epoch, 0);
    QueueCommand::EndTransaction { queue: QUEUE, from: from(number, false), decision, marker }
}

fn hidden(log: &StreamLog, committed: &[TransactionId]) -> Vec<u64> {
    let hidden = log.stream().hidden(&committed.iter().copied().collect());
    log.read(0).iter().filter(|it| hidden.has(it)).map(|it| it.offset).collect()
}

#[test]
fn a_marker_leaves_a_jump_pending_and_a_transaction_begins_after_it() {
    let mut log = StreamLog::new(UNLIMITED);
    log.ask(write(1, 1, 0));
    log.recover(2);
    log.ask(end(1, 1, 0, Abort));
    assert_eq!((log.stream().next_offset(), log.stream().stable_offset()), (2, 2));
    let Produced { offset } = log.ask(write(2, 1, 0)) else { panic!("not stored") };
    assert!(offset > 1 << 32);
    assert_eq!((log.stream().stable_offset(), hidden(&log, &[])), (offset, vec![0, offset]));
}

#[test]
fn late_batches_and_markers_affect_no_other_transaction() {
    let mut log = StreamLog::new(UNLIMITED);
    for (what, command, reply, stable) in [
        ("opens", write(1, 1, 0), Produced { offset: 0 }, 0),
        ("another producer", write(2, 1, 0), Produced { offset: 1 }, 0),
        ("goes on", write(1, 1, 1), Produced { offset: 2 }, 0),
        ("outside of it", QueueCommand::Produce { queue: QUEUE, message: batch(0, 1, 0, 2) }, NotInTransaction, 0),
        ("aborts", end(1, 1, 0, Abort), Taken, 1),
        ("commits", end(2, 1, 1, Commit), Taken, 5),
        ("a late batch", write(1, 1, 2), NotInTransaction, 5),
        ("a fenced one", write(2, 2, 1), StaleEpoch, 5),
        ("a duplicate", write(1, 2, 1), Produced { offset: 2 }, 5),
        ("a marker before the first batch", end(3, 1, 0, Abort), Taken, 5),
        ("that batch", write(3, 1, 0), NotInTransaction, 5),
        ("opens the next", write(1, 2, 2), Produced { offset: 5 }, 5),
        ("a late marker", end(1, 1, 0, Abort), Taken, 5),
        ("after a lost marker", write(1, 3, 3), Produced { offset: 6 }, 6),
    ] {
        assert_eq!(log.ask(command), reply, "{what}");
        assert_eq!(log.stream().stable_offset(), stable, "{what}");
        log.group.reload();
    }
    assert_eq!(hidden(&log, &[]), [0, 2, 5, 6]);
    assert_eq!(hidden(&log, &[TransactionId { producer: 1, number: 3 }]), [0, 2, 5]);
    assert_eq!(log.check(), Ok(()));
}

#[test]
fn an_open_transaction_outlasts_its_first_records_and_keeps_its_producer() {
    let mut log = StreamLog::new(UNLIMITED);
    for sequence in 0..3 {
        log.ask(write(1, 1, sequence));
        log.lead(vec![QueueCommand::CloseChunk { queue: QUEUE }]);
    }
    log.ask(QueueCommand::DeleteRecords { queue: QUEUE, before: Some(1) });
    log.now_ms += 2 * HOUR_MS;
    let idle_since = [("ann".into(), UseTime::at_ms(HOUR_MS))].into();
    log.lead(vec![QueueCommand::ForgetProducers { queue: QUEUE, idle_since }]);
    assert_eq!((log.stream().stable_offset(), log.stream().producers().count()), (1, 1));
    log.ask(end(1, 1, 0, Abort));
    assert_eq!((log.stream().stable_offset(), hidden(&log, &[])), (4, vec![1, 2]));
}

#[test]
fn aborted_transactions_are_charged_and_limited_until_their_records_go() {
    let mut log = StreamLog::new(UNLIMITED);
    for round in 0..120 {
        log.send(vec![
            write(1, u64::from(round) + 1, round),
            end(1, u64::from(round) + 1, 0, Abort),
            publish("between"),
        ]);
    }
    let charged = |log: &StreamLog| log.stream().transaction_users().map(|(_, bytes)| bytes).sum::<u64>();
    let before = charged(&log);
    log.group.reload();
    assert!(before >= 120 * 24 && charged(&log) == before);
    let message = batch(BatchHeader::TRANSACTIONAL, 1, 0, 120);
    let at_the_limit = QueueCommand::ProduceIn { queue: QUEUE, from: from(121, true), message };
    assert_eq!(log.ask(at_the_limit.clone()), NoCapacityForProducer);
    log.ask(QueueCommand::DeleteRecords { queue: QUEUE, before: None });
    log.lead(vec![QueueCommand::Expire]);
    assert_eq!((charged(&log), log.ask(at_the_limit)), (0, Produced { offset: 360 }));
}

#[test]
fn aborts_in_a_row_cost_as_much_as_one_and_hide_nothing_committed() {
    let mut log = StreamLog::new(UNLIMITED);
    log.ask(write(2, 1, 0));
    for round in 0..200 {
        let number = u64::from(round) + 1;
        log.send(vec![write(1, number, round), end(1, number, 0, if round == 100 { Commit } else { Abort })]);
    }
    log.send(vec![write(2, 1, 1), write(1, 201, 200), end(1, 201, 0, Abort), end(2, 1, 0, Commit)]);
    log.group.reload();
    assert!(log.stream().transaction_users().map(|(_, bytes)| bytes).sum::<u64>() < 200);
    let hidden = hidden(&log, &[]);
    let records = log.read(0).into_iter().filter(|it| !it.message.is_marker()).map(|it| it.offset);
    assert_eq!(Vec::from_iter(records.filter(|offset| !hidden.contains(offset))), [0, 201, 401]);
}

fn first_offset_after(log: &mut StreamLog, ms: u64) -> u64 {
    log.group.reload();
    log.now_ms += ms;
    log.lead(vec![QueueCommand::Expire]);
    log.stream().first_offset()
}

#[test]
fn retention_waits_for_a_transaction_and_then_for_its_readers() {
    let limits =
        [StreamRules { max_bytes: Some(200), ..UNLIMITED }, StreamRules { max_age_ms: Some(500), ..UNLIMITED }];
    for (rules, decision) in limits.into_iter().flat_map(|rules| [(rules, Commit), (rules, Abort)]) {
        let log = &mut StreamLog::new(rules);
        log.publish_each(&["before"]);
        for sequence in 0..10 {
            log.now_ms += 100;
            log.send(vec![write(1, 1, sequence), publish("held back")]);
        }
        assert_eq!((first_offset_after(log, HOUR_MS), log.group.machine.next_deadline_ms()), (1, None));
        log.ask(end(1, 1, 0, decision));
        assert_eq!(first_offset_after(log, 29_000), 1);
        log.send(vec![write(1, 2, 10), end(1, 2, 0, decision), write(1, 3, 11)]);
        assert!(first_offset_after(log, 2_000) > 15, "later transactions do not extend the time");
    }
}

#[test]
fn a_log_of_machine_version_11_is_applied_as_it_was() {
    let rules = StreamRules { max_bytes: Some(1), ..UNLIMITED };
    let log = &mut StreamLog::of(QueueMachine::new().of_version(MachineVersion(11)), rules, 1_000);
    for sequence in 0..3 {
        log.ask(write(1, 1, sequence));
    }
    assert_eq!((first_offset_after(log, 1), log.stream().oldest_transaction_ms()), (2, Some(1_000)));
    log.ask(end(1, 1, 0, Commit));
    assert_eq!([2, 3].map(|offset| log.stream().lag_from(offset)), [1, 0]);
}

#[test]
fn last_and_lag_end_at_the_last_committed_record() {
    let mut log = StreamLog::new(UNLIMITED);
    for (what, command, last, lag) in [
        ("no transaction", publish("a"), 0, 1),
        ("an open one", write(1, 1, 0), 0, 1),
        ("its second batch", write(1, 1, 1), 0, 1),
        ("its commit", end(1, 1, 0, Commit), 2, 3),
        ("the next", write(1, 2, 2), 2, 3),
        ("its abort", end(1, 2, 0, Abort), 2, 3),
        ("a slow one", write(1, 3, 3), 2, 3),
        ("a message behind it", publish("b"), 7, 8),
        ("the slow one's commit", end(1, 3, 0, Commit), 7, 8),
    ] {
        log.send(vec![command]);
        log.group.reload();
        let stream = log.stream();
        assert_eq!((stream.last_offset(), stream.lag_from(0), stream.lag_from(lag)), (last, lag, 0), "{what}");
    }
}
