//! The state machine of a queue, case by case.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Batch, EntryBuilder, Origin, message_at};
use holdfast_machines::ids::{BootId, ConsumerId, QueueId, RaftGroupId};
use holdfast_machines::queue::{
    CancelReason, DeathReason, Outcome, QueueCommand, QueueEffect, QueueMachine, QueueReply, QueueSettings, Span,
};
use holdfast_machines::{ApplyMeta, Machine};

fn queue() -> Group<QueueMachine> {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group
}

fn numbers(effects: &[QueueEffect]) -> Vec<(ConsumerId, u64, u64)> {
    deliveries(effects).iter().map(|delivery| (delivery.consumer, delivery.number, delivery.message.index)).collect()
}

#[test]
fn a_delivery_refers_to_the_published_content() {
    let mut group = queue();
    let mut entry = EntryBuilder::new();
    let batch = group.batch(HOME, vec![subscribe(consumer(1), 0), publish("one"), publish("two")]);
    entry.push(&batch);
    let payload = entry.finish(0);
    let delivered = deliveries(&group.apply_payload(&payload));
    let bodies: Vec<_> =
        delivered.iter().map(|it| message_at(&payload, it.message.sub).expect("a publish").body).collect();
    assert_eq!(bodies, [Bytes::from_static(b"one"), Bytes::from_static(b"two")]);
}

#[test]
fn a_batch_sent_twice_is_stored_once() {
    let mut group = queue();
    let batch = group.batch(HOME, vec![publish("a"), publish("b"), QueueCommand::Stat { queue: QUEUE }]);
    let first = group.apply(std::slice::from_ref(&batch));
    let again = group.apply(std::slice::from_ref(&batch));
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 2);
    assert_eq!(first, again);
    assert!(again.contains(&QueueEffect::Confirm { boot: HOME, seq: 3 }));
}

#[test]
fn an_overlapping_resend_stores_only_new_messages() {
    let mut group = queue();
    group.send(HOME, vec![publish("1"), publish("2")]);
    let origin = Some(Origin { boot: HOME, first: 2, answered: 0 });
    let effects = group.apply(&[Batch { origin, commands: vec![publish("2"), publish("3")] }]);
    assert_eq!(effects, [QueueEffect::Confirm { boot: HOME, seq: 3 }]);
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 3);
}

#[test]
fn a_gap_in_sequence_numbers_is_refused() {
    let mut group = queue();
    let origin = Some(Origin { boot: HOME, first: 2, answered: 0 });
    let effects = group.apply(&[Batch { origin, commands: vec![publish("2")] }]);
    assert_eq!(effects, [QueueEffect::SequenceGap { boot: HOME, expected: 1 }]);
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 0);
}

#[test]
fn a_late_resend_from_an_ended_boot_is_refused() {
    let mut group = queue();
    let batch = group.batch(HOME, vec![publish("a"), subscribe(consumer(1), 1)]);
    group.apply(std::slice::from_ref(&batch));
    group.lead(QueueCommand::BootEnded { boot: HOME });
    group.reload();
    let effects = group.apply(&[batch]);
    assert_eq!(effects, [QueueEffect::Ended { boot: HOME }]);
    let stats = group.machine.stats(QUEUE).expect("a queue");
    assert_eq!((stats.ready, stats.unacked, stats.consumers), (1, 0, 0));
    assert!(group.machine.boots().is_empty());
}

#[test]
fn a_reply_is_dropped_when_its_gateway_has_received_it() {
    let mut group = queue();
    group.send(HOME, vec![QueueCommand::Stat { queue: QUEUE }]);
    let owes_a_reply = |group: &Group<QueueMachine>| !replies(&group.machine.state_enter()).is_empty();
    assert!(owes_a_reply(&group));
    let origin = Some(Origin { boot: HOME, first: 2, answered: 1 });
    group.apply(&[Batch { origin, commands: vec![publish("x")] }]);
    assert!(!owes_a_reply(&group));
}

#[test]
fn messages_go_to_consumers_with_free_prefetch_in_turn() {
    let mut group = queue();
    let effects = group.send(
        HOME,
        vec![
            subscribe(consumer(1), 0),
            subscribe(consumer(2), 1),
            publish("a"),
            publish("b"),
            publish("c"),
            publish("d"),
        ],
    );
    let receivers: Vec<_> = numbers(&effects).iter().map(|(consumer, number, _)| (consumer.number, *number)).collect();
    assert_eq!(receivers, [(1, 1), (2, 1), (1, 2), (1, 3)]);
}

#[test]
fn a_consumer_with_higher_priority_is_served_first() {
    let mut group = queue();
    let QueueCommand::Subscribe { queue, consumer: id, tag, no_ack, exclusive, prefetch, credit_to, .. } =
        subscribe(consumer(2), 2)
    else {
        unreachable!()
    };
    let important =
        QueueCommand::Subscribe { queue, consumer: id, tag, no_ack, exclusive, prefetch, credit_to, priority: 5 };
    let effects =
        group.send(HOME, vec![subscribe(consumer(1), 0), important, publish("a"), publish("b"), publish("c")]);
    let receivers: Vec<_> = numbers(&effects).iter().map(|(consumer, ..)| consumer.number).collect();
    assert_eq!(receivers, [2, 2, 1]);
}

#[test]
fn a_requeued_message_keeps_its_place_and_is_redelivered() {
    let mut group = queue();
    group.send(HOME, vec![subscribe(consumer(1), 2), publish("a"), publish("b"), publish("c")]);
    let effects = group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Requeue)]);
    let [again] = deliveries(&effects)[..] else { panic!("one delivery, not {effects:?}") };
    assert_eq!((again.number, again.delivery_count, again.redelivered()), (3, 1, true));
    let effects = group.send(HOME, vec![settle(consumer(1), 2, 3, Outcome::Ack)]);
    let [next] = deliveries(&effects)[..] else { panic!("one delivery, not {effects:?}") };
    assert!(!next.redelivered());
}

fn queue_with(settings: QueueSettings) -> Group<QueueMachine> {
    let mut group = Group::new(QueueMachine::new());
    group.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: "q".into(), settings });
    group
}

#[test]
fn a_message_over_its_delivery_limit_is_dead_lettered() {
    let settings = QueueSettings { delivery_limit: Some(2), dead_letters: true, ..QueueSettings::default() };
    let mut group = queue_with(settings);
    let published = group.send(HOME, vec![subscribe(consumer(1), 1), publish("poison"), publish("good")]);
    let mut counts = vec![deliveries(&published)[0].delivery_count];
    for number in 1..=2 {
        let effects = group.send(HOME, vec![settle(consumer(1), number, number, Outcome::Requeue)]);
        counts.push(deliveries(&effects)[0].delivery_count);
    }
    assert_eq!(counts, [0, 1, 2]);
    let effects = group.send(HOME, vec![settle(consumer(1), 3, 3, Outcome::Requeue)]);
    assert!(effects.contains(&QueueEffect::DeadLetters { last: 1 }));
    assert!(!deliveries(&effects)[0].redelivered(), "the next message has its turn");
    group.reload();
    let letters: Vec<_> = group.machine.dead_letters().collect();
    let [letter] = letters[..] else { panic!("one dead letter, not {letters:?}") };
    assert_eq!((letter.number, letter.queue, letter.reason), (1, QUEUE, DeathReason::DeliveryLimit));
    group.send(HOME, vec![settle(consumer(1), 4, 4, Outcome::Ack)]);
    assert_eq!(group.machine.live_indexes(), [letter.message.index], "its content is needed until it is stored");
    group.machine.take_dead();
    group.lead(QueueCommand::DeadLettersStored { spans: vec![Span { first: 0, last: u64::MAX }] });
    assert_eq!((group.machine.live_indexes().len(), group.machine.take_dead()), (0, vec![letter.message.index]));
}

#[test]
fn unseen_messages_do_not_count_for_the_delivery_limit() {
    let mut group = queue_with(QueueSettings { delivery_limit: Some(0), ..QueueSettings::default() });
    group.send(HOME, vec![subscribe(consumer(1), 1), publish("a")]);
    for number in 1..=5 {
        let again = deliveries(&group.send(HOME, vec![settle(consumer(1), number, number, Outcome::Return)]));
        assert!(again[0].redelivered(), "delivery {number}");
    }
}

#[test]
fn sessions_ended_by_the_broker_do_not_count_for_the_delivery_limit() {
    let mut group = queue_with(QueueSettings { delivery_limit: Some(2), ..QueueSettings::default() });
    group.send(HOME, vec![publish("a")]);
    for run in 1..=5 {
        let id = ConsumerId { channel: channel(BootId(run), 1, 1), number: 1 };
        let [delivery] = deliveries(&group.send(id.boot(), vec![subscribe(id, 0)]))[..] else { panic!("run {run}") };
        assert_eq!((delivery.redelivered(), delivery.delivery_count), (run > 1, u32::from(run > 1)));
        if run % 2 == 0 {
            group.send(id.boot(), vec![QueueCommand::SessionClosed { session: id.channel.session }]);
        }
        group.lead(QueueCommand::BootEnded { boot: id.boot() });
        group.reload();
    }
    let mut returned = deliveries(&group.send(HOME, vec![subscribe(consumer(1), 0)]));
    let mut times = 0;
    while let [delivery] = returned[..] {
        times += 1;
        returned = deliveries(
            &group.send(HOME, vec![settle(consumer(1), delivery.number, delivery.number, Outcome::Requeue)]),
        );
    }
    assert_eq!(times, 3, "its clients may return it as often as ever");
    assert!(group.machine.live_indexes().is_empty());
}

#[test]
fn rejected_messages_are_dropped_without_a_dead_letter_exchange() {
    let mut group = queue_with(QueueSettings { delivery_limit: Some(0), ..QueueSettings::default() });
    group.send(HOME, vec![subscribe(consumer(1), 2), publish("a"), publish("b")]);
    let settles = vec![settle(consumer(1), 1, 1, Outcome::Requeue), settle(consumer(1), 2, 2, Outcome::Reject)];
    let effects = group.send(HOME, settles);
    assert_eq!((deliveries(&effects).len(), group.machine.dead_letters().count()), (0, 0));
    assert!(group.machine.live_indexes().is_empty());
}

#[test]
fn deleting_a_queue_drops_its_dead_letters() {
    let mut group = queue_with(QueueSettings { dead_letters: true, ..QueueSettings::default() });
    group.send(HOME, vec![subscribe(consumer(1), 1), publish("a")]);
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Reject)]);
    assert_eq!(group.machine.dead_letter_count(), 1);
    assert_eq!(group.machine.messages(QUEUE).map(|all| all.len()), Some(1), "a backup has it too");
    group.send(HOME, vec![QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false }]);
    assert_eq!(group.machine.dead_letter_count(), 0);
    assert!(group.machine.live_indexes().is_empty());
}

#[test]
fn an_auto_delete_queue_stays_until_its_dead_letters_are_stored() {
    let mut group = queue_with(QueueSettings { auto_delete: true, dead_letters: true, ..QueueSettings::default() });
    group.send(HOME, vec![subscribe(consumer(1), 1), publish("a")]);
    let cancel = QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) };
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Reject), cancel]);
    group.reload();
    let letter = group.machine.dead_letters().next().expect("it was refused in time");
    let effects = group.lead(QueueCommand::DeadLettersStored { spans: vec![Span::one(letter.number)] });
    assert_eq!(effects, [QueueEffect::QueueDeleted { queue: QUEUE }]);
}

#[test]
fn a_dead_letter_sent_by_two_leaders_is_stored_once() {
    let mut group = queue();
    let QueueCommand::Publish { message, .. } = publish("a") else { unreachable!() };
    let letter = |number| QueueCommand::TakeDeadLetter {
        queue: QUEUE,
        from: RaftGroupId(3),
        number,
        stored: Span::one(0),
        message: message.clone(),
    };
    group.send(HOME, vec![letter(1), letter(2)]);
    group.reload();
    group.send(BootId(0xb0b), vec![letter(1), letter(2), letter(3)]);
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 3);
}

/// The target queue of a dead letter was deleted, and the sending group has not learned this from the metadata yet.
/// Regression: the group then regarded the dead letter as stored, and dropped it.
#[test]
fn a_dead_letter_for_a_deleted_queue_is_refused() {
    let mut group = queue();
    let QueueCommand::Publish { message, .. } = publish("a") else { unreachable!() };
    let from = RaftGroupId(3);
    let letter = || QueueCommand::TakeDeadLetter {
        queue: QUEUE,
        from,
        number: 1,
        stored: Span::one(0),
        message: message.clone(),
    };
    let answers = replies(&group.send(HOME, vec![letter(), letter()]));
    assert_eq!((answers, group.machine.stats(QUEUE).expect("a queue").ready), (vec![QueueReply::Taken; 2], 1));
    let at = group.machine.messages(QUEUE).expect("a queue")[0].0;
    assert_eq!(at.index, group.index);
    group.lead(QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false });
    assert_eq!(replies(&group.send(HOME, vec![letter()])), [QueueReply::NoSuchQueue]);
}

#[test]
fn a_late_or_repeated_ack_changes_nothing() {
    let mut group = queue();
    group.send(HOME, vec![subscribe(consumer(1), 1), publish("a"), publish("b")]);
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Ack)]);
    let before = group.machine.stats(QUEUE);
    group.send(HOME, vec![settle(consumer(1), 0, 1, Outcome::Requeue), settle(consumer(9), 1, 5, Outcome::Ack)]);
    assert_eq!(group.machine.stats(QUEUE), before);
}

#[test]
fn unacked_messages_of_a_cancelled_consumer_can_still_be_acked() {
    let mut group = queue();
    group.send(HOME, vec![subscribe(consumer(1), 0), publish("a"), publish("b")]);
    let cancel = QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) };
    assert_eq!(replies(&group.send(HOME, vec![cancel])), [QueueReply::Cancelled { last: 2 }]);
    let stats = group.machine.stats(QUEUE).expect("a queue");
    assert_eq!((stats.ready, stats.unacked, stats.consumers), (0, 2, 0));
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Ack)]);
    group.send(HOME, vec![QueueCommand::ChannelClosed { channel: consumer(1).channel }]);
    let stats = group.machine.stats(QUEUE).expect("a queue");
    assert_eq!((stats.ready, stats.unacked), (1, 0));
}

#[test]
fn credit_limits_the_deliveries_of_a_consumer() {
    let mut group = queue();
    let QueueCommand::Subscribe { queue, consumer: id, tag, no_ack, exclusive, prefetch, priority, .. } =
        subscribe(consumer(1), 0)
    else {
        unreachable!()
    };
    let slow =
        QueueCommand::Subscribe { queue, consumer: id, tag, no_ack, exclusive, prefetch, credit_to: 2, priority };
    let first = group.send(HOME, vec![slow, publish("a"), publish("b"), publish("c"), publish("d")]);
    assert_eq!(numbers(&first).len(), 2);
    assert!(numbers(&group.send(HOME, vec![settle(id, 1, 2, Outcome::Ack)])).is_empty());
    let more = group.send(HOME, vec![QueueCommand::Credit { queue: QUEUE, consumer: id, up_to: 3 }]);
    assert_eq!(deliveries(&more).iter().map(|it| it.number).collect::<Vec<_>>(), [3]);
    let credit = |up_to| QueueCommand::Credit { queue: QUEUE, consumer: id, up_to };
    assert!(deliveries(&group.send(HOME, vec![credit(1), publish("e")])).is_empty());
    assert_eq!(deliveries(&group.send(HOME, vec![credit(8)])).len(), 2);
    assert!(deliveries(&group.send(HOME, vec![credit(0), publish("f")])).is_empty(), "it was taken back");
    assert_eq!(deliveries(&group.send(HOME, vec![credit(6)])).len(), 1);
}

#[test]
fn an_exclusive_consumer_allows_no_other() {
    let mut group = queue();
    let exclusive = |number| match subscribe(consumer(number), 0) {
        QueueCommand::Subscribe { queue, consumer, tag, no_ack, prefetch, credit_to, priority, .. } => {
            let exclusive = true;
            QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority }
        }
        other => other,
    };
    let got = replies(&group.send(HOME, vec![subscribe(consumer(1), 0), exclusive(2)]));
    assert_eq!(got, [QueueReply::Subscribed, QueueReply::ExclusiveUse]);
    assert_eq!(
        got[1].refusal("/", "q").expect("an error").to_string(),
        "ACCESS_REFUSED - queue 'q' in vhost '/' in exclusive use"
    );
    let cancel = QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) };
    let got = replies(&group.send(HOME, vec![cancel, exclusive(3), subscribe(consumer(4), 0)]));
    assert_eq!(got, [QueueReply::Cancelled { last: 0 }, QueueReply::Subscribed, QueueReply::ExclusiveUse]);
}

#[test]
fn basic_get_holds_one_message_until_it_is_settled() {
    let mut group = queue();
    let get = |number| QueueCommand::Get { queue: QUEUE, consumer: consumer(number) };
    let got = replies(&group.send(HOME, vec![publish("a"), publish("b"), get(1), get(2), get(3)]));
    let [QueueReply::Got { delivery, remaining: 1 }, QueueReply::Got { remaining: 0, .. }, QueueReply::Empty] =
        &got[..]
    else {
        panic!("{got:?}")
    };
    assert_eq!(delivery.number, 1);
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Ack), settle(consumer(2), 1, 1, Outcome::Requeue)]);
    let stats = group.machine.stats(QUEUE).expect("a queue");
    assert_eq!((stats.ready, stats.unacked), (1, 0));
}

#[test]
fn consumers_get_messages_before_requests_in_the_same_entry() {
    let mut group = queue();
    let get = QueueCommand::Get { queue: QUEUE, consumer: consumer(9) };
    let purge = QueueCommand::Purge { queue: QUEUE };
    let commands = vec![subscribe(consumer(1), 2), publish("a"), get, publish("b"), purge.clone(), publish("c"), purge];
    let got = replies(&group.send(HOME, commands));
    let purged = |messages| QueueReply::Purged { messages };
    assert_eq!(got, [QueueReply::Subscribed, QueueReply::Empty, purged(0), purged(1)], "the consumer has room for two");
}

#[test]
fn a_publish_to_a_deleted_queue_is_confirmed() {
    let mut group = queue();
    let delete = QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false };
    let effects = group.send(HOME, vec![subscribe(consumer(1), 1), publish("a"), delete]);
    assert!(effects.contains(&QueueEffect::QueueDeleted { queue: QUEUE }));
    let reason = CancelReason::QueueDeleted;
    assert!(effects.contains(&QueueEffect::ConsumerCancelled { consumer: consumer(1), queue: QUEUE, reason }));
    let effects = group.send(HOME, vec![create(), publish("b"), QueueCommand::Stat { queue: QUEUE }]);
    assert_eq!(replies(&effects), [QueueReply::NoSuchQueue, QueueReply::Gone]);
    assert!(effects.contains(&QueueEffect::Confirm { boot: HOME, seq: 6 }));
    assert!(group.machine.live_indexes().is_empty());
    assert!(group.machine.state_enter().contains(&QueueEffect::QueueDeleted { queue: QUEUE }));
}

#[test]
fn a_queue_delete_checks_if_unused_and_if_empty() {
    let mut group = queue();
    let delete = |if_unused, if_empty| QueueCommand::DeleteQueue { queue: QUEUE, if_unused, if_empty };
    let got = replies(
        &group.send(HOME, vec![publish("a"), delete(false, true), subscribe(consumer(1), 1), delete(true, false)]),
    );
    assert_eq!(got, [QueueReply::NotEmpty, QueueReply::Subscribed, QueueReply::InUse]);
}

#[test]
fn an_auto_delete_queue_is_deleted_with_its_last_consumer() {
    let mut group = Group::new(QueueMachine::new());
    let settings = QueueSettings { auto_delete: true, ..QueueSettings::default() };
    group.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: "q".into(), settings });
    let get = QueueCommand::Get { queue: QUEUE, consumer: consumer(9) };
    group.send(HOME, vec![publish("a"), get, settle(consumer(9), 1, 1, Outcome::Ack)]);
    group.send(HOME, vec![subscribe(consumer(1), 1), subscribe(consumer(2), 1)]);
    group.send(HOME, vec![QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) }]);
    assert!(group.machine.stats(QUEUE).is_some());
    let effects = group.send(HOME, vec![QueueCommand::ChannelClosed { channel: consumer(2).channel }]);
    assert!(effects.contains(&QueueEffect::QueueDeleted { queue: QUEUE }));
}

#[test]
fn a_new_leader_tells_gateways_their_last_confirm_and_delivery() {
    let mut group = queue();
    group.send(HOME, vec![subscribe(consumer(1), 0), publish("a"), publish("b"), publish("c")]);
    group.send(HOME, vec![settle(consumer(1), 2, 2, Outcome::Ack)]);
    group.reload();
    let owed = group.machine.state_enter();
    assert!(owed.contains(&QueueEffect::Confirm { boot: HOME, seq: 5 }));
    assert!(owed.contains(&QueueEffect::ConsumerAt { consumer: consumer(1), queue: QUEUE, last: 3 }));
    let rest = group.machine.deliveries_after(QUEUE, consumer(1), 0, 1).expect("a consumer");
    assert_eq!((rest.through, rest.deliveries.len()), (1, 1));
    let rest = group.machine.deliveries_after(QUEUE, consumer(1), 1, 10).expect("a consumer");
    assert_eq!((rest.through, rest.deliveries.iter().map(|it| it.number).collect::<Vec<_>>()), (3, vec![3]));
    assert_eq!(group.machine.deliveries_after(QUEUE, consumer(2), 0, 1), None);
}

#[test]
fn a_log_entry_is_dead_when_its_last_message_is_gone() {
    let mut group = queue();
    group.send(HOME, vec![publish("a"), publish("b")]);
    let index = group.index;
    group.send(HOME, vec![subscribe(consumer(1), 0)]);
    group.send(HOME, vec![settle(consumer(1), 2, 2, Outcome::Reject)]);
    assert_eq!((group.machine.live_indexes(), group.machine.take_dead()), (vec![index], vec![]));
    group.send(HOME, vec![settle(consumer(1), 1, 1, Outcome::Ack)]);
    assert_eq!((group.machine.live_indexes(), group.machine.take_dead()), (vec![], vec![index]));
    assert_eq!(group.machine.take_dead(), []);
}

#[test]
fn a_malformed_entry_changes_nothing() {
    let mut group = queue();
    let before = group.machine.digest();
    let mut entry = EntryBuilder::new();
    entry.push(&group.batch(HOME, vec![publish("a"), publish("b")]));
    let payload = entry.finish(0);
    let meta = ApplyMeta { index: 2, term: 1 };
    let mut effects = Vec::new();
    assert!(group.machine.apply(&meta, &payload.slice(..payload.len() - 1), &mut effects).is_err());
    assert_eq!((effects, group.machine.digest()), (vec![], before));
}

#[test]
fn a_damaged_snapshot_is_refused() {
    let mut group = queue();
    group.send(HOME, vec![publish("a"), subscribe(consumer(1), 1)]);
    let snapshot = group.machine.snapshot();
    for at in 0..snapshot.len() {
        let mut damaged = snapshot.to_vec();
        damaged[at] ^= 1;
        assert!(QueueMachine::restore(&Bytes::from(damaged)).is_err(), "byte {at}");
        assert!(QueueMachine::restore(&snapshot.slice(..at)).is_err(), "cut at {at}");
    }
}

#[test]
fn queues_of_one_group_are_independent() {
    let mut group = queue();
    let other = QueueId(8);
    group.lead(QueueCommand::CreateQueue {
        queue: other,
        vhost: "/".into(),
        name: "r".into(),
        settings: Default::default(),
    });
    group.send(HOME, vec![publish("a"), QueueCommand::Purge { queue: other }]);
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 1);
    group.lead(QueueCommand::BootEnded { boot: BootId(999) });
    assert_eq!(group.machine.stats(other).expect("a queue").ready, 0);
}

#[test]
fn a_batch_stops_at_a_command_for_an_unknown_queue() {
    let mut group = queue();
    let next = QueueId(QUEUE.0 + 1);
    let QueueCommand::Publish { message, .. } = publish("later") else { unreachable!() };
    let later = QueueCommand::Publish { queue: next, message };
    let commands = vec![publish("now"), later.clone(), publish("after it")];
    let batch = Batch { origin: Some(Origin { boot: HOME, first: 1, answered: 0 }), commands };
    let refused = [
        QueueEffect::SequenceGap { boot: HOME, expected: 2 },
        QueueEffect::QueueUnknown { queue: next },
        QueueEffect::Confirm { boot: HOME, seq: 1 },
    ];
    assert_eq!(group.apply(std::slice::from_ref(&batch)), refused);
    assert_eq!(group.apply(std::slice::from_ref(&batch)), refused);
    group.reload();
    assert_eq!(group.machine.stats(QUEUE).expect("a queue").ready, 1);
    let settings = QueueSettings::default();
    group.lead(QueueCommand::CreateQueue { queue: next, vhost: "/".into(), name: "next".into(), settings });
    assert_eq!(group.apply(std::slice::from_ref(&batch)), [QueueEffect::Confirm { boot: HOME, seq: 3 }]);
    let ready = |queue| group.machine.stats(queue).expect("a queue").ready;
    assert_eq!((ready(QUEUE), ready(next)), (2, 1));
}

#[test]
fn a_leader_can_declare_an_unknown_queue_deleted() {
    let mut group = queue();
    let never = QueueId(QUEUE.0 + 1);
    let stat = Batch {
        origin: Some(Origin { boot: HOME, first: 1, answered: 0 }),
        commands: vec![QueueCommand::Stat { queue: never }],
    };
    assert!(group.apply(std::slice::from_ref(&stat)).contains(&QueueEffect::QueueUnknown { queue: never }));
    group.lead(QueueCommand::DeleteQueue { queue: never, if_unused: false, if_empty: false });
    let reply = QueueEffect::Reply { boot: HOME, seq: 1, reply: QueueReply::Gone };
    assert_eq!(group.apply(&[stat]), [reply, QueueEffect::Confirm { boot: HOME, seq: 1 }]);
}
