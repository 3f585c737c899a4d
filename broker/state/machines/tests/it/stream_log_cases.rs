//! The messages of a stream, case by case: offsets, packing, retention, filters and recoveries.

use crate::support::stream::*;
use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Batch, Codec, Message, Origin};
use holdfast_machines::ids::{BootId, RaftGroupId};
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{
    IfFull, Pack, Provenance, QueueCommand, QueueEffect, QueueMachine, QueueReply, Span, StreamStart, stored_size,
};
use holdfast_machines::time::Stamp;
use holdfast_machines::{Machine, MachineVersion};

/// The middle of the year 2026.
const SUMMER_MS: u64 = 1_782_864_000_000;

fn message(body: &str) -> Message {
    Message { body: body.to_owned().into(), ..Message::default() }
}

fn numbered(boot: BootId, first: u64, bodies: &[&str]) -> Batch<QueueCommand> {
    Batch { origin: Some(Origin { boot, first, answered: 0 }), commands: bodies.iter().map(|it| publish(it)).collect() }
}

fn trim(offset: u64) -> QueueCommand {
    QueueCommand::Trim { queue: QUEUE, before: StreamStart::Offset { offset } }
}

/// A closed chunk with a, b and c, which arrived at 1000, 1001 and 1002, and an open one with d.
fn two_chunks() -> StreamLog {
    let mut log = StreamLog::new(UNLIMITED);
    for body in ["a", "b", "c"] {
        log.publish_each(&[body]);
        log.now_ms += 1;
    }
    log.now_ms += HOUR_MS;
    assert!(log.send(vec![publish("d")]).contains(&QueueEffect::PackDue { queue: QUEUE }));
    log
}

#[test]
fn commands_that_were_not_applied_have_no_offsets() {
    let mut log = StreamLog::new(UNLIMITED);
    let (other, ended) = (BootId(2), BootId(3));
    log.lead(vec![QueueCommand::BootEnded { boot: ended }]);
    log.apply(&[numbered(HOME, 1, &["a", "b"])]);
    log.apply(&[
        numbered(HOME, 2, &["b", "c"]),
        numbered(other, 5, &["too early"]),
        numbered(other, 1, &["d"]),
        numbered(ended, 1, &["too late"]),
        numbered(HOME, 3, &["c", "e", "f"]),
    ]);
    assert_eq!((log.listing().as_str(), log.check()), ("0:a 1:b 2:c 3:d 4:e 5:f", Ok(())));
    assert_eq!(log.stream().last_offset(), 2);
}

#[test]
fn every_command_that_brings_a_message_adds_it_once() {
    let (queue, from, stored) = (QUEUE, RaftGroupId(9), Span { first: 0, last: 0 });
    let if_full = IfFull::Wait { after: 0 };
    let forward = |is_request| {
        let from = Box::new(Provenance { message: 1, number: 1, ..Provenance::default() });
        QueueCommand::Forward { queue, from, is_request, message: message("forwarded") }
    };
    let commands = vec![
        QueueCommand::TakeDeadLetter { queue, from, number: 1, stored, message: message("dead") },
        QueueCommand::TakeDeadLetter { queue, from, number: 1, stored, message: message("dead") },
        QueueCommand::Restore { queue, position: 0, returns: 0, message: message("restored") },
        QueueCommand::OfferDeadLetter { queue, from, number: 2, stored, if_full, message: message("offered dead") },
        forward(false),
        forward(true),
        QueueCommand::CheckCapacity { queue, messages: 1, bytes: 7 },
        QueueCommand::Offer { queue, message: message("offered") },
        QueueCommand::OfferMoved { queue, message: message("moved") },
    ];
    let mut log = StreamLog::new(UNLIMITED);
    assert_eq!(replies(&log.send(commands)), vec![QueueReply::Taken; 6]);
    assert_eq!(log.listing(), "0:dead 1:offered dead 2:forwarded 3:offered 4:moved");
}

#[test]
fn a_stream_takes_messages_in_the_entry_that_creates_it_and_gives_them_up_with_its_deletion() {
    let mut log = StreamLog { group: Group::new(QueueMachine::new()), now_ms: 1, payloads: Default::default() };
    let created = vec![create(), QueueCommand::ConfigureStream { queue: QUEUE, rules: UNLIMITED }];
    log.apply(&[
        numbered(BootId(2), 1, &["unknown"]),
        Batch { origin: None, commands: created },
        numbered(BootId(3), 1, &["a"]),
    ]);
    assert_eq!(log.listing(), "0:a");
    assert_eq!(log.ask(QueueCommand::Purge { queue: QUEUE }), QueueReply::Purged { messages: 0 });
    let delete = QueueCommand::DeleteQueue { queue: QUEUE, if_unused: true, if_empty: true };
    assert_eq!(log.ask(delete), QueueReply::Deleted { messages: 1 });
    assert_eq!((log.payloads.len(), log.ask(trim(0))), (0, QueueReply::NoSuchQueue));
}

#[test]
fn only_groups_with_streams_write_the_new_snapshot() {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group.send(HOME, vec![publish("a")]);
    group.lead(QueueCommand::ConfigureStream { queue: QUEUE, rules: UNLIMITED });
    assert!(group.machine.stream(QUEUE).is_none(), "a queue with messages stays one");
    assert_eq!(group.machine.snapshot()[0], 7);
    let log = StreamLog::of(QueueMachine::new().of_version(MachineVersion::OLDEST), UNLIMITED, 1);
    assert_eq!((log.group.machine.snapshot()[0], log.group.machine.version()), (9, MachineVersion::STREAMS));
}

#[test]
fn places_are_found_before_and_after_packing() {
    let mut log = two_chunks();
    let (offset, time) = (|offset| StreamStart::Offset { offset }, |at_ms| StreamStart::Time { at_ms });
    let cases = [
        (StreamStart::First, 0, 0),
        (StreamStart::Last, 3, 3),
        (StreamStart::Next, 4, 4),
        (offset(2), 2, 2),
        (offset(u64::MAX), 4, 4),
        (time(0), 0, 0),
        (time(1_001), 1, 0),
        (time(1_003), 3, 3),
        (time(u64::MAX), 4, 4),
    ];
    cases.iter().for_each(|(start, loose, _)| assert_eq!(log.stream().locate(*start), *loose, "{start:?}"));
    log.lead(vec![packing(log.next_pack().expect("due"))]);
    cases.iter().for_each(|(start, _, packed)| assert_eq!(log.stream().locate(*start), *packed, "{start:?}"));
}

#[test]
fn a_pack_counts_only_once_and_only_if_it_equals_its_chunk() {
    let mut log = two_chunks();
    let (pack, before, checksum) = (log.next_pack().expect("due"), log.read(0), log.stream().checksum());
    let contents = |bodies: &[&str]| bodies.iter().flat_map(|it| message(it).to_bytes()).collect::<Bytes>();
    assert_eq!(pack.contents, contents(&["a", "b", "c"]));
    let wrong = [
        Pack { contents: contents(&["a", "b"]), ..pack.clone() },
        Pack { contents: contents(&["a", "c", "b"]), ..pack.clone() },
        Pack { arrivals: vec![(3, 2_000)], ..pack.clone() },
        Pack { first: 1, ..pack.clone() },
        Pack { first: 3, arrivals: vec![(1, 2 * log.now_ms)], contents: contents(&["d"]) },
    ];
    for pack in wrong {
        log.lead(vec![packing(pack.clone())]);
        assert!(!log.payloads.contains_key(&log.group.index), "{pack:?}");
    }
    log.lead(vec![packing(pack.clone()), publish("e")]);
    log.lead(vec![packing(pack)]);
    assert_eq!((log.payloads.len(), log.next_pack(), log.check()), (2, None, Ok(())));
    assert_eq!(log.read(0)[..4], before);
    assert_ne!(log.stream().checksum(), checksum, "there is a new message");
}

#[test]
fn a_changed_payload_is_found() {
    let mut log = two_chunks();
    let changed: Vec<u8> = [&log.payloads[&3][..log.payloads[&3].len() - 1], b"B"].concat();
    log.payloads.insert(3, changed.into());
    assert!(
        log.check().is_err_and(|error| error.to_string().starts_with("offsets 0 to 2: the messages have the checksum"))
    );
}

#[test]
fn the_state_of_a_packed_stream_does_not_grow_with_its_entries() {
    let mut log = StreamLog::new(UNLIMITED);
    log.group.is_checked = false;
    for _ in 0..3 * 4096 + 1 {
        if log.send(vec![publish("small")]).contains(&QueueEffect::PackDue { queue: QUEUE }) {
            log.lead(vec![packing(log.next_pack().expect("due"))]);
        }
    }
    assert_eq!((log.payloads.len(), log.stream().messages(), log.check()), (4, 3 * 4096 + 1, Ok(())));
    assert!(log.group.machine.snapshot().len() < 300, "{}", log.group.machine.snapshot().len());
    let large = "x".repeat(400_000);
    log.publish_each(&[&large, &large, &large]);
    assert_eq!((log.payloads.len(), log.next_pack()), (7, None), "large payloads stay");
}

#[test]
fn retention_by_age_needs_no_publisher_and_may_empty_the_stream() {
    let mut log = StreamLog::new(StreamRules { max_age_ms: Some(1_600), ..UNLIMITED });
    assert!(log.send(vec![publish("a")]).contains(&QueueEffect::Deadline { at_ms: 2_601 }));
    for (now_ms, body) in [(1_100, "b"), (1_101, "c")] {
        log.now_ms = now_ms;
        log.publish_each(&[body]);
    }
    for (now_ms, left) in [(2_700, "0:a 1:b 2:c"), (2_701, "2:c"), (2_702, "")] {
        log.now_ms = now_ms;
        log.lead(vec![QueueCommand::Expire]);
        assert_eq!(log.listing(), left, "at {now_ms}");
    }
    assert_eq!((log.stream().first_offset(), log.group.machine.next_deadline_ms()), (3, None));
    log.publish_each(&["d"]);
    assert_eq!(log.listing(), "3:d");
}

#[test]
fn a_jump_of_the_time_does_not_age_messages_that_arrived_without_cluster_time() {
    let mut log = StreamLog::new(StreamRules { max_age_ms: Some(1_600), ..UNLIMITED });
    log.publish_each(&["old"]);
    log.now_ms = Stamp::NoClusterTime(1_500).to_bits();
    log.publish_each(&["adrift"]);
    log.group.reload();
    log.now_ms = 900_000;
    log.lead(vec![QueueCommand::Expire]);
    assert_eq!((log.listing().as_str(), log.group.machine.next_deadline_ms()), ("1:adrift", Some(901_601)));
}

#[test]
fn retention_by_size_keeps_the_limit_and_the_last_entry() {
    assert_eq!(stored_size(&message("123456")), 10);
    for (max_bytes, first) in [(0, 98), (25, 97), (30, 97), (31, 96), (640, 36), (650, 32), (1_000, 0)] {
        let mut log = StreamLog::new(StreamRules { max_bytes: Some(max_bytes), ..UNLIMITED });
        log.publish_each(&["123456"; 98]);
        log.send(vec![publish("123456"); 2]);
        assert_eq!((log.stream().first_offset(), log.stream().bytes()), (first, 1_000 - 10 * first), "{max_bytes}");
    }
}

#[test]
fn a_trim_hides_messages_at_once_and_frees_whole_chunks() {
    let mut log = two_chunks();
    for (offset, messages, left, payloads) in
        [(2, 2, "2:c 3:d", 4), (1, 0, "2:c 3:d", 4), (3, 1, "3:d", 1), (u64::MAX, 1, "", 0)]
    {
        assert_eq!(log.ask(trim(offset)), QueueReply::Purged { messages });
        assert_eq!((log.listing().as_str(), log.payloads.len()), (left, payloads), "{offset}");
    }
    log.publish_each(&["e"]);
    assert_eq!(log.listing(), "4:e");
}

#[test]
fn readers_with_filters_skip_chunks() {
    let mut log = StreamLog::new(UNLIMITED);
    for value in [Some("red"), None, Some("green"), Some("red")] {
        log.send(vec![QueueCommand::Publish { queue: QUEUE, message: filtered(value, "") }; 2]);
        log.now_ms += HOUR_MS + 1;
    }
    log.group.reload();
    let cases: [(u64, &[&'static str], bool, u64); 6] = [
        (1, &["red"], false, 1),
        (2, &["red"], false, 6),
        (0, &["blue", "green"], false, 4),
        (0, &["blue"], true, 2),
        (0, &["blue"], false, 8),
        (99, &["red"], true, 99),
    ];
    for (from, values, unfiltered, found) in cases {
        let values: Vec<Bytes> = values.iter().map(|value| Bytes::from(*value)).collect();
        assert_eq!(log.stream().next_match(from, &values, unfiltered), found, "{from} {values:?}");
    }
    let skips = |number: &u32| log.stream().next_match(0, &[format!("tenant-{number}").into()], false) == 8;
    assert!((0..1_000).filter(skips).count() > 990);
}

#[test]
fn offsets_jump_after_a_recovery_and_differ_between_restores_of_one_state() {
    let next_after = |recoveries: u32, later_ms: u64| {
        let mut log = StreamLog::of(QueueMachine::new(), UNLIMITED, SUMMER_MS);
        log.publish_each(&["a"]);
        for counter in 2..2 + recoveries {
            log.recover(counter);
            log.publish_each(&["b"]);
        }
        log.recover(2 + recoveries);
        log.now_ms += later_ms;
        log.publish_each(&["c"]);
        let last = log.stream().last_offset();
        assert_eq!(
            (log.stream().messages(), log.stream().messages_from(1)),
            (u64::from(recoveries) + 2, u64::from(recoveries) + 1)
        );
        assert_eq!(log.read(last - 5)[0].offset, last, "a reader in the gap");
        last
    };
    assert!(next_after(0, 0) > 1 << 32 && next_after(1, 0) > next_after(0, 0) + (1 << 32));
    for recoveries in [0, 1] {
        assert!(next_after(recoveries, 1_000) > next_after(recoveries, 0) + 4_000_000);
    }
    let from_nothing = |counter| {
        let mut log = StreamLog::of(QueueMachine::new().in_incarnation(counter), UNLIMITED, SUMMER_MS);
        log.publish_each(&["a"]);
        log.stream().first_offset()
    };
    assert_eq!(from_nothing(1), 0);
    assert!(from_nothing(3) > next_after(0, 0) + (1 << 32));
}

#[test]
fn messages_after_lost_entries_do_not_get_their_offsets() {
    let mut log = StreamLog::new(StreamRules { max_age_ms: Some(10), ..UNLIMITED });
    log.publish_each(&["a"]);
    log.group.machine.continue_after_loss();
    log.now_ms += 100;
    log.apply(&[numbered(HOME, 3, &["c"])]);
    assert_eq!(log.listing(), format!("0:a {}:c", (1u64 << 32) + 1), "a lost entry may have raised the limit");
}

#[test]
fn a_forwarded_message_that_was_lost_is_taken_again() {
    let from = Box::new(Provenance { message: 1, number: 1, is_repeated: true, ..Provenance::default() });
    let forward = QueueCommand::Forward { queue: QUEUE, from, is_request: true, message: message("a") };
    let mut log = StreamLog::new(UNLIMITED);
    log.ask(forward.clone());
    assert_eq!(log.ask(forward.clone()), QueueReply::HadIt);
    log.group.machine.continue_without(&|at| at <= log.group.index);
    assert_eq!((log.ask(forward), log.listing().as_str()), (QueueReply::Taken, "1:a"));
}

#[test]
fn lost_payloads_leave_holes() {
    let mut log = two_chunks();
    assert_eq!(log.group.machine.messages_in(&|at| at <= 3), 2);
    assert_eq!(log.group.machine.lose(&[3].into()), [(QUEUE, 1)].into());
    log.give_up_dead();
    log.group.reload();
    assert_eq!((log.listing().as_str(), log.check(), log.next_pack()), ("0:a 2:c 3:d", Ok(()), None));
    assert_eq!((log.stream().locate(StreamStart::Offset { offset: 1 }), log.stream().messages_from(1)), (2, 2));
}

/// Regression: a bootstrap member has no cluster time, so both restores had the time of the backup.
#[test]
fn two_restores_that_are_without_cluster_time_jump_by_the_clocks_of_their_leaders() {
    let [earlier, later] = [1, 2].map(|hours| {
        let mut log = StreamLog::of(QueueMachine::new(), UNLIMITED, SUMMER_MS);
        log.recover(2);
        log.now_ms = Stamp::NoClusterTime(SUMMER_MS).to_bits();
        log.apply(&[]);
        let clock = QueueCommand::LeadersClock { now_ms: SUMMER_MS + hours * HOUR_MS };
        log.apply(&[numbered(BootId(3), 1, &["a"]), Batch { origin: None, commands: vec![clock] }]);
        assert_eq!(log.group.machine.time_ms(), SUMMER_MS, "the clock does not count for retention");
        log.stream().first_offset()
    });
    assert!(later > earlier + (1 << 32), "{earlier} and {later}");
}
