//! The state that queues keep for MQTT's QoS 2.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{QueueId, SessionId};
use holdfast_machines::queue::mqtt_state::{
    MAX_MARKS, MqttRequest, OfflineLimit, Opening, PacketId, Qos2ExchangeId, Qos2Mark,
};
use holdfast_machines::queue::{Overflow, QueueCommand, QueueLimits, QueueMachine, QueueReply};

fn queue() -> Group<QueueMachine> {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group
}

fn once(session: u64, run: u64, number: u64, done_below: u64) -> QueueCommand {
    let mark = Qos2Mark { session: QueueId(session), exchange: Qos2ExchangeId { run, number }, done_below }.into();
    QueueCommand::PublishOnce { queue: QUEUE, mark, is_request: true, message: Message::default() }
}

fn stores(group: &mut Group<QueueMachine>, command: QueueCommand) -> bool {
    let before = group.machine.stats(QUEUE);
    group.lead(command);
    group.machine.stats(QUEUE) != before
}

#[test]
fn only_the_same_exchange_of_the_same_session_is_a_repeat() {
    let group = &mut queue();
    for (what, command, is_new) in [
        ("the first", once(1, 1, 1, 0), true),
        ("its repeat", once(1, 1, 1, 0), false),
        ("an earlier one, out of order", once(1, 1, 0, 0), true),
        ("a later one", once(1, 1, 5, 4), true),
        ("a late copy of a finished one", once(1, 1, 1, 0), false),
        ("an unfinished one", once(1, 1, 4, 0), true),
        ("another connection", once(1, 2, 1, 0), true),
        ("a repeat from the connection before", once(1, 1, 5, 0), false),
        ("another session", once(2, 1, 1, 0), true),
    ] {
        assert_eq!(stores(group, command), is_new, "{what}");
        group.reload();
    }
}

#[test]
fn a_publisher_is_forgotten_only_if_it_has_published_nothing_since() {
    let group = &mut queue();
    assert!(stores(group, once(1, 1, 0, 0)) && stores(group, once(2, 1, 0, 0)));
    let settled = group.machine.last_marks(QUEUE).collect();
    assert!(stores(group, once(2, 1, 1, 1)));
    group.lead(QueueCommand::Mqtt { queue: QUEUE, request: MqttRequest::ForgetMarks { settled } });
    assert_eq!(group.machine.last_marks(QUEUE).map(|last| last.session).collect::<Vec<_>>(), [QueueId(2)]);
}

#[test]
fn a_refused_message_is_no_repeat() {
    let group = &mut queue();
    let limits = QueueLimits { max_length: Some(1), overflow: Overflow::Reject, ..QueueLimits::default() };
    group.lead(QueueCommand::Configure { queue: QUEUE, settings: Default::default(), limits });
    let effects = group.send(HOME, [0, 1, 0].map(|number| once(1, 1, number, 0)).into());
    assert_eq!(replies(&effects), [QueueReply::Taken, QueueReply::Full, QueueReply::Taken]);
    group.lead(QueueCommand::Purge { queue: QUEUE });
    assert!(stores(group, once(1, 1, 1, 0)));
}

#[test]
fn a_recovery_forgets_open_exchanges_and_a_switchover_does_not() {
    for is_switchover in [false, true] {
        let (group, holder) = (&mut queue(), SessionId::default());
        let ask = |request| QueueCommand::Mqtt { queue: QUEUE, request };
        let opening = Opening { exchange: Qos2ExchangeId { run: 1, number: 0 }, digest: 7 };
        let steps = vec![PacketId::Opened { id: 1, opening }, PacketId::Received { id: 1 }];
        group.lead(ask(MqttRequest::Resume { holder }));
        group.lead(ask(MqttRequest::Store { holder, steps: steps.clone() }));
        group.lead(once(1, 1, 0, 0));
        let old = std::mem::take(&mut group.machine);
        group.machine = if is_switchover { old.in_incarnation_without_loss(2) } else { old.in_incarnation(2) };
        let resumed = replies(&group.send(HOME, vec![ask(MqttRequest::Resume { holder })]));
        assert_eq!(resumed, [QueueReply::PacketIds { open: if is_switchover { steps } else { Vec::new() } }]);
        assert_eq!(stores(group, once(1, 1, 0, 0)), !is_switchover);
    }
}

#[test]
fn marks_are_limited_and_one_publisher_displaces_no_other() {
    let group = &mut queue();
    let flood = |group: &mut Group<QueueMachine>, command: fn(u64) -> QueueCommand| {
        let commands = (0..MAX_MARKS / 8).map(command).chain([QueueCommand::Purge { queue: QUEUE }]).collect();
        group.apply(&[holdfast_machines::codec::Batch { origin: None, commands }]);
    };
    group.lead(once(1, 1, 0, 0));
    flood(group, |run| once(2, run, 0, 0));
    flood(group, |number| once(3, 1, number, number));
    assert!(group.machine.snapshot().len() < 1000);
    assert!(!stores(group, once(1, 1, 0, 0)));
    flood(group, |session| once(4 + session, 1, 0, 0));
    assert!(stores(group, once(1, 1, 0, 0)), "what is forgotten is stored again");
}

#[test]
fn an_offline_limit_is_in_snapshots_and_spares_a_slow_client() {
    let (group, limit) = (&mut queue(), OfflineLimit { messages: Some(2), bytes: None });
    let holder = consumer(1).channel.session;
    group.lead(QueueCommand::Mqtt { queue: QUEUE, request: MqttRequest::ResumeWithin { holder, limit } });
    group.reload();
    group.lead(subscribe(consumer(1), 1));
    group.send(HOME, vec![publish("x"); 9]);
    assert_eq!(group.machine.records(), 9);
    group.lead(QueueCommand::SessionClosed { session: holder });
    assert_eq!(group.machine.records(), 2);
    let moved = QueueCommand::OfferMoved { queue: QUEUE, message: Message::default() };
    assert_eq!(replies(&group.send(HOME, vec![moved])), [QueueReply::Full], "a move drops nothing");
}
