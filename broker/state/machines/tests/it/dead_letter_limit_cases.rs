//! Dead letters and the limits of queues: those that arrive at a full queue, and those that wait in their own.

use crate::support::*;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::QueueReply::{Full, Taken};
use holdfast_machines::queue::{
    IfFull, Overflow, QueueCapacity, QueueCommand, QueueLimits, QueueMachine, QueueReply, QueueSettings, Span,
};

type Queue = Group<QueueMachine>;

fn queue_of(version: MachineVersion, limits: QueueLimits) -> Queue {
    let mut group = Group::new(QueueMachine::new().of_version(version));
    group.lead(create());
    let settings = QueueSettings { dead_letters: true, ..QueueSettings::default() };
    group.lead(QueueCommand::Configure { queue: QUEUE, settings, limits });
    group
}

fn two(overflow: Overflow) -> QueueLimits {
    QueueLimits { max_length: Some(2), overflow, ..QueueLimits::default() }
}

/// It has a body of four bytes, and properties, which no limit counts.
fn message() -> Message {
    Message { properties: vec![0, 0].into(), body: "body".into(), ..Message::default() }
}

fn offer() -> QueueCommand {
    QueueCommand::Offer { queue: QUEUE, message: message() }
}

fn letter(number: u64, if_full: IfFull) -> QueueCommand {
    let (from, stored) = (RaftGroupId(3), Span::one(0));
    QueueCommand::OfferDeadLetter { queue: QUEUE, from, number, stored, if_full, message: message() }
}

fn ask(group: &mut Queue, command: QueueCommand) -> QueueReply {
    let reply = replies(&group.send(HOME, vec![command])).remove(0);
    group.reload();
    reply
}

#[test]
fn a_full_queue_takes_a_refused_dead_letter_later_once_and_in_order() {
    for overflow in [Overflow::Reject, Overflow::RejectAndDeadLetter] {
        let mut group = queue_of(MachineVersion::NEWEST, two(overflow));
        let offered = |group: &mut Queue, number, after| ask(group, letter(number, IfFull::Wait { after }));
        assert_eq!([1, 2, 3, 1].map(|number| offered(&mut group, number, number - 1)), [Taken, Taken, Full, Taken]);
        assert_eq!(
            (group.machine.capacity(QUEUE).map(|capacity| capacity.messages), group.machine.dead_letter_count()),
            (Some(0), 0)
        );
        ask(&mut group, QueueCommand::Purge { queue: QUEUE });
        assert_eq!(offered(&mut group, 4, 3), Full, "it would overtake the third");
        assert_eq!([3, 3, 2].map(|number| offered(&mut group, number, 0)), [Taken, Taken, Taken]);
        assert_eq!(group.machine.capacity(QUEUE), Some(QueueCapacity { messages: 1, bytes: u64::MAX - 4 - 2 }));
    }
}

#[test]
fn a_dead_letter_that_does_not_wait_is_refused_once_like_a_message() {
    for (overflow, letters) in [(Overflow::Reject, 0), (Overflow::RejectAndDeadLetter, 1)] {
        let mut group = queue_of(MachineVersion::NEWEST, two(overflow));
        assert_eq!([1, 2, 3, 3].map(|number| ask(&mut group, letter(number, IfFull::GiveUp))), [const { Taken }; 4]);
        assert_eq!(
            (group.machine.stats(QUEUE).map(|it| it.ready), group.machine.dead_letters_of(QUEUE)),
            (Some(2), letters)
        );
    }
}

#[test]
fn dead_letters_count_for_clients_from_version_9_on() {
    let bytes = QueueLimits { max_length: None, max_bytes: Some(8), ..two(Overflow::Reject) };
    for limits in [two(Overflow::Reject), two(Overflow::RejectAndDeadLetter), bytes] {
        for (version, third) in [(MachineVersion(8), Taken), (MachineVersion::NEWEST, Full)] {
            let mut group = queue_of(version, QueueLimits { message_ttl_ms: Some(0), ..limits });
            assert_eq!([(); 3].map(|()| ask(&mut group, offer())), [Taken, Taken, third.clone()], "{limits:?}");
            let deleted = ask(&mut group, QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: true });
            assert_eq!(deleted == QueueReply::NotEmpty, third == Full);
        }
    }
}

#[test]
fn dead_letters_count_for_transactions_and_not_for_arriving_ones() {
    let mut group = queue_of(MachineVersion::NEWEST, QueueLimits { message_ttl_ms: Some(0), ..two(Overflow::Reject) });
    ask(&mut group, offer());
    let commit = vec![QueueCommand::CheckCapacity { queue: QUEUE, messages: 2, bytes: 8 }, offer(), offer()];
    assert_eq!(replies(&group.send(HOME, commit)), [Full, Full]);
    assert_eq!(
        [1, 2, 3].map(|number| ask(&mut group, letter(number, IfFull::Wait { after: 0 }))),
        [const { Taken }; 3]
    );
    group.lead(QueueCommand::DeadLettersStored { spans: vec![Span { first: 1, last: 3 }] });
    assert_eq!([(); 2].map(|()| ask(&mut group, offer())), [Taken, Full]);
}

#[test]
fn what_a_full_queue_gave_up_does_not_keep_it_full() {
    let mut group = queue_of(MachineVersion::NEWEST, two(Overflow::RejectAndDeadLetter));
    assert_eq!([(); 4].map(|()| ask(&mut group, offer())), [Taken, Taken, Full, Full]);
    ask(&mut group, QueueCommand::Purge { queue: QUEUE });
    assert_eq!((ask(&mut group, offer()), group.machine.dead_letters_of(QUEUE)), (Taken, 2));

    let mut group = queue_of(MachineVersion::NEWEST, two(Overflow::DropHead));
    group.send(HOME, vec![publish("m"); 5]);
    assert_eq!((group.machine.stats(QUEUE).map(|it| it.ready), group.machine.dead_letters_of(QUEUE)), (Some(2), 3));
}
