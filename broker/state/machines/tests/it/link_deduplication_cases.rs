//! Messages that links forward: which ids a queue remembers, and for how long.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::codec::{Batch, EntryBuilder, Message, message_at};
use holdfast_machines::queue::QueueReply::{Full, HadIt, NoSuchQueue, Taken};
use holdfast_machines::queue::{
    IDS_KEPT_MS, MAX_IDS, Overflow, Provenance, QueueCommand, QueueEffect, QueueLimits, QueueMachine, QueueReply,
};

type Queue = Group<QueueMachine>;

const HOUR_MS: u64 = 3_600_000;
/// The time of the entries of [`Group::send`].
const START_MS: u64 = 1_000;

fn queue_with(limits: QueueLimits) -> Queue {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group.lead(QueueCommand::Configure { queue: QUEUE, settings: Default::default(), limits });
    group
}

fn queue() -> Queue {
    queue_with(QueueLimits::default())
}

/// The first delivery of a message, in a run whose deliveries have the numbers of their messages.
fn first(run: u64, message: u64) -> Provenance {
    Provenance { source: 1, message: message.into(), run, number: message, done_below: 0, is_repeated: false }
}

fn again(run: u64, message: u64) -> Provenance {
    Provenance { is_repeated: true, ..first(run, message) }
}

/// Says that all earlier messages of the run are acknowledged.
fn last(run: u64, message: u64) -> Provenance {
    Provenance { done_below: message, ..first(run, message) }
}

fn forward(from: Provenance, is_request: bool) -> QueueCommand {
    let message = Message { properties: vec![0, 0].into(), body: "body".into(), ..Message::default() };
    QueueCommand::Forward { queue: QUEUE, from: Box::new(from), is_request, message }
}

fn ask(group: &mut Queue, from: Provenance) -> QueueReply {
    let reply = replies(&group.send(HOME, vec![forward(from, true)])).remove(0);
    group.reload();
    reply
}

fn apply_at(group: &mut Queue, time_ms: u64, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
    let mut entry = EntryBuilder::new();
    entry.push(&Batch { origin: None, commands });
    group.apply_payload(&entry.finish(time_ms))
}

/// The numbers of ready messages and of remembered ids.
fn counts(group: &Queue) -> (u64, usize) {
    (group.machine.stats(QUEUE).expect("the queue").ready, group.machine.forwarded_ids(QUEUE))
}

#[test]
fn copies_of_a_message_are_stored_once_in_any_order() {
    let cases: [(&str, &[Provenance], u64); 8] = [
        ("a new channel", &[first(1, 1), again(1, 1)], 1),
        ("a retry on the same channel", &[first(1, 1), first(1, 2), first(1, 1)], 2),
        ("a new run", &[first(1, 1), Provenance { number: 7, ..again(2, 1) }], 1),
        ("long after the new run began", &[first(1, 1), first(2, 2), last(2, 3), last(2, 4), again(2, 1)], 4),
        ("a late copy of an old run", &[again(2, 1), last(2, 2), first(1, 1)], 2),
        ("a late copy of an old channel", &[again(1, 1), last(1, 2), first(1, 1), last(1, 3), again(1, 1)], 3),
        ("runs that overlap", &[first(1, 1), first(2, 2), last(1, 3), last(2, 4), again(1, 2), again(2, 1)], 4),
        ("another source", &[first(1, 1), Provenance { source: 2, ..again(1, 1) }], 2),
    ];
    for (case, copies, stored) in cases {
        let mut group = queue();
        for from in copies {
            ask(&mut group, *from);
        }
        assert_eq!(counts(&group).0, stored, "{case}");
    }
}

#[test]
fn a_number_alone_makes_no_duplicate() {
    let mut group = queue();
    let other = Provenance { message: 2, ..again(1, 1) };
    assert_eq!([first(1, 1), other, other].map(|from| ask(&mut group, from)), [Taken, Taken, HadIt]);
}

#[test]
fn a_forward_that_is_no_request_gets_no_reply_and_can_be_read() {
    let mut group = queue();
    let batch = group.batch(HOME, vec![forward(first(1, 1), false)]);
    let payload = Queue::payload(&[batch]);
    assert_eq!(replies(&group.apply_payload(&payload)), []);
    let (at, _) = group.machine.messages(QUEUE).expect("the queue")[0];
    assert_eq!(message_at(&payload, at.sub).map(|message| message.body), Ok("body".into()));
}

#[test]
fn an_id_outlives_its_message_and_ends_with_its_acknowledgement() {
    let mut group = queue();
    group.send(HOME, (1..=3).map(|message| forward(first(1, message), false)).collect());
    group.send(HOME, vec![QueueCommand::Purge { queue: QUEUE }]);
    assert_eq!((ask(&mut group, again(1, 2)), counts(&group).0), (HadIt, 0));
    ask(&mut group, last(1, 4));
    assert_eq!(counts(&group), (1, 2), "the repeated one and the last one");
}

#[test]
fn a_link_without_failures_leaves_only_its_last_id() {
    let mut group = queue();
    for message in 1..=5 {
        ask(&mut group, last(1, message));
        assert_eq!(counts(&group), (message, 1));
    }
}

#[test]
fn a_full_queue_remembers_no_refused_message_and_refuses_no_duplicate() {
    let limits = QueueLimits { max_length: Some(1), overflow: Overflow::Reject, ..QueueLimits::default() };
    let mut group = queue_with(limits);
    assert_eq!([first(1, 1), first(1, 2), again(1, 1)].map(|from| ask(&mut group, from)), [Taken, Full, HadIt]);
    group.send(HOME, vec![QueueCommand::Purge { queue: QUEUE }]);
    assert_eq!((ask(&mut group, again(1, 2)), counts(&group).0), (Taken, 1));
}

#[test]
fn a_queue_that_drops_its_head_keeps_its_limit_for_repeated_messages() {
    let mut group = queue_with(QueueLimits { max_length: Some(1), ..QueueLimits::default() });
    assert_eq!([1, 2, 1].map(|message| ask(&mut group, again(1, message))), [Taken, Taken, HadIt]);
    assert_eq!(counts(&group).0, 1);
    group.send(HOME, vec![QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false }]);
    assert_eq!(ask(&mut group, again(1, 1)), NoSuchQueue);
}

#[test]
fn ids_are_forgotten_after_a_day_even_if_nothing_else_happens() {
    let mut group = queue();
    let format = group.machine.snapshot()[0];
    let effects = apply_at(&mut group, START_MS, vec![forward(again(1, 1), false)]);
    assert_eq!(effects, [QueueEffect::Deadline { at_ms: START_MS + IDS_KEPT_MS }]);
    assert_eq!(apply_at(&mut group, START_MS + 5, vec![forward(first(1, 2), false)]), [], "the deadline stays");
    for (after_ms, ids) in [(IDS_KEPT_MS - 1, 2), (IDS_KEPT_MS, 1), (IDS_KEPT_MS + HOUR_MS, 0)] {
        group.reload();
        apply_at(&mut group, START_MS + after_ms, vec![QueueCommand::Expire]);
        assert_eq!(counts(&group), (2, ids), "after {after_ms} ms");
        assert_eq!(group.machine.next_deadline_ms().is_some(), ids > 0);
        assert_eq!(group.machine.snapshot()[0] == format, ids == 0, "only ids need the newer format");
    }
}

#[test]
fn a_queue_with_too_many_ids_forgets_the_oldest() {
    // Each source counts as several ids, so the limit is soon reached.
    let of_source = |source: u64| Provenance { source: source.into(), ..again(1, 1) };
    let mut group = queue();
    group.is_checked = false;
    let sources = MAX_IDS as u64 / 15;
    for hundred in 0..=sources / 100 {
        let commands = (hundred * 100..hundred * 100 + 100).map(|source| forward(of_source(source), false));
        apply_at(&mut group, START_MS + hundred, commands.collect());
    }
    let (ready, ids) = counts(&group);
    assert!(ready >= sources && (MAX_IDS / 20..=MAX_IDS / 17).contains(&ids), "{ids} ids of {ready} messages");
    assert_eq!([sources - 1, 0].map(|source| ask(&mut group, of_source(source))), [HadIt, Taken]);
}

#[test]
fn a_queue_that_has_lost_messages_takes_them_again() {
    let mut group = queue();
    ask(&mut group, first(1, 1));
    assert_eq!(group.machine.lose(&[group.index].into()).get(&QUEUE), Some(&1));
    group.lead(forward(again(2, 1), false));
    assert_eq!(counts(&group).0, 1);
}
