//! Queues with limits, case by case: messages and queues that expire, lengths, priorities, one active consumer.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::codec::{Batch, EntryBuilder, Message};
use holdfast_machines::ids::ConsumerId;
use holdfast_machines::queue::{
    DeathReason, Outcome, Overflow, QueueCommand, QueueEffect, QueueLimits, QueueMachine, QueueReply, QueueSettings,
};

type Queue = Group<QueueMachine>;

fn queue_with(limits: QueueLimits) -> Queue {
    queue_of(QueueSettings { dead_letters: true, ..QueueSettings::default() }, limits)
}

fn queue_of(settings: QueueSettings, limits: QueueLimits) -> Queue {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    group.lead(QueueCommand::Configure { queue: QUEUE, settings, limits });
    group
}

/// Applies commands of a gateway at this group time.
fn at(group: &mut Queue, time_ms: u64, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
    let batch = group.batch(HOME, commands);
    apply_at(group, time_ms, &batch)
}

/// Applies a command of the group's leader at this group time.
fn lead_at(group: &mut Queue, time_ms: u64, command: QueueCommand) -> Vec<QueueEffect> {
    apply_at(group, time_ms, &Batch { origin: None, commands: vec![command] })
}

fn apply_at(group: &mut Queue, time_ms: u64, batch: &Batch<QueueCommand>) -> Vec<QueueEffect> {
    let mut entry = EntryBuilder::new();
    entry.push(batch);
    let effects = group.apply_payload(&entry.finish(time_ms));
    group.reload();
    effects
}

fn message(body: &str, ttl_ms: Option<u64>, priority: u8) -> Message {
    let ttl = ttl_ms.map(|ttl_ms| ttl_ms.to_string()).unwrap_or_default();
    let mut properties = vec![0x08 | u8::from(ttl_ms.is_some()), 0, priority];
    if ttl_ms.is_some() {
        properties.push(ttl.len() as u8);
        properties.extend(ttl.bytes());
    }
    Message { properties: properties.into(), body: Bytes::copy_from_slice(body.as_bytes()), ..Message::default() }
}

fn send(body: &str, ttl_ms: Option<u64>, priority: u8) -> QueueCommand {
    QueueCommand::Publish { queue: QUEUE, message: message(body, ttl_ms, priority) }
}

fn offer(body: &str) -> QueueCommand {
    QueueCommand::Offer { queue: QUEUE, message: message(body, None, 0) }
}

/// Entry indexes of the delivered messages.
fn indexes(effects: &[QueueEffect]) -> Vec<u64> {
    deliveries(effects).iter().map(|delivery| delivery.message.index).collect()
}

fn ready(group: &Queue) -> u64 {
    group.machine.stats(QUEUE).map_or(0, |stats| stats.ready)
}

fn deaths(group: &Queue) -> Vec<(u64, DeathReason)> {
    group.machine.dead_letters().map(|letter| (letter.message.index, letter.reason)).collect()
}

#[test]
fn the_shorter_of_message_and_queue_ttl_counts() {
    let mut group = queue_with(QueueLimits { message_ttl_ms: Some(500), ..QueueLimits::default() });
    at(&mut group, 2_000, vec![send("long", None, 0)]);
    let first = group.index;
    at(&mut group, 2_000, vec![send("short", Some(100), 0)]);
    at(&mut group, 2_000, vec![send("longer than the queue's", Some(9_000), 0)]);
    assert_eq!((ready(&group), group.machine.next_deadline_ms()), (3, Some(2_100)));
    lead_at(&mut group, 2_099, QueueCommand::Expire);
    assert_eq!(ready(&group), 3);
    let effects = lead_at(&mut group, 2_100, QueueCommand::Expire);
    assert_eq!(deaths(&group), [(first + 1, DeathReason::Expired)]);
    assert!(
        effects.contains(&QueueEffect::Deadline { at_ms: 2_500 })
            && effects.contains(&QueueEffect::DeadLetters { last: 1 })
    );
    let late = at(&mut group, 3_000, vec![subscribe(consumer(1), 0)]);
    assert_eq!((indexes(&late), deaths(&group).len(), ready(&group)), (vec![], 3, 0), "nobody gets what is overdue");
}

#[test]
fn a_message_with_ttl_zero_is_delivered_at_once_or_expires() {
    let mut group = queue_with(QueueLimits::default());
    at(&mut group, 2_000, vec![subscribe(consumer(1), 1)]);
    let effects = at(&mut group, 2_000, vec![send("a", Some(0), 0), send("b", Some(0), 0)]);
    assert_eq!((deliveries(&effects).len(), ready(&group), deaths(&group).len()), (1, 0, 1));
}

#[test]
fn a_request_does_not_get_a_message_with_ttl_zero() {
    let mut group = queue_with(QueueLimits { message_ttl_ms: Some(0), ..QueueLimits::default() });
    let get = QueueCommand::Get { queue: QUEUE, consumer: consumer(9) };
    assert_eq!(replies(&at(&mut group, 1_000, vec![send("a", None, 0), get])), [QueueReply::Empty]);
    assert_eq!(indexes(&at(&mut group, 2_000, vec![subscribe(consumer(1), 1), send("b", None, 0)])).len(), 1);
}

#[test]
fn an_unacked_message_expires_when_it_is_requeued() {
    let mut group = queue_with(QueueLimits::default());
    let published = at(&mut group, 2_000, vec![subscribe(consumer(1), 1), send("a", Some(100), 0)]);
    assert_eq!(deliveries(&published).len(), 1);
    lead_at(&mut group, 9_000, QueueCommand::Expire);
    assert_eq!((deaths(&group).len(), group.machine.next_deadline_ms()), (0, None));
    let effects = at(&mut group, 9_001, vec![settle(consumer(1), 1, 1, Outcome::Requeue)]);
    assert_eq!((deliveries(&effects).len(), deaths(&group).len()), (0, 1));
}

#[test]
fn an_unused_queue_is_deleted_when_its_expiry_time_is_over() {
    let mut group = queue_with(QueueLimits { expires_ms: Some(100), ..QueueLimits::default() });
    at(&mut group, 2_000, vec![QueueCommand::Stat { queue: QUEUE }]);
    lead_at(&mut group, 2_099, QueueCommand::Expire);
    at(&mut group, 2_099, vec![QueueCommand::Get { queue: QUEUE, consumer: consumer(9) }]);
    lead_at(&mut group, 2_198, QueueCommand::Expire);
    lead_at(&mut group, 5_000, QueueCommand::RenewLeases);
    lead_at(&mut group, 5_099, QueueCommand::Expire);
    at(&mut group, 5_099, vec![subscribe(consumer(1), 0)]);
    lead_at(&mut group, 7_000, QueueCommand::Expire);
    at(&mut group, 7_000, vec![QueueCommand::Cancel { queue: QUEUE, consumer: consumer(1) }]);
    at(&mut group, 7_200, vec![send("a client's entry deletes no queue", None, 0)]);
    assert!(group.machine.stats(QUEUE).is_some());
    let effects = lead_at(&mut group, 7_200, QueueCommand::Expire);
    assert!(effects.contains(&QueueEffect::QueueDeleted { queue: QUEUE }));
    assert_eq!((deaths(&group).len(), group.machine.next_deadline_ms()), (0, None), "its messages go with it");
}

#[test]
fn an_expired_queue_stays_until_its_dead_letters_are_stored() {
    let limits = QueueLimits { expires_ms: Some(100), ..QueueLimits::default() };
    let stored =
        || QueueCommand::DeadLettersStored { spans: vec![holdfast_machines::queue::Span { first: 0, last: 9 }] };
    for is_declared_again in [false, true] {
        let mut group = queue_with(limits);
        at(&mut group, 2_000, vec![send("due", Some(150), 0), QueueCommand::Stat { queue: QUEUE }]);
        lead_at(&mut group, 2_150, QueueCommand::Expire);
        assert_eq!((deaths(&group).len(), group.machine.stats(QUEUE).is_some()), (1, true), "the queue waits for it");
        if is_declared_again {
            at(&mut group, 2_160, vec![QueueCommand::Stat { queue: QUEUE }]);
        }
        lead_at(&mut group, 2_170, stored());
        assert_eq!(group.machine.stats(QUEUE).is_some(), is_declared_again);
    }
}

#[test]
fn a_full_queue_drops_its_oldest_messages() {
    let cases = [
        (QueueLimits { max_length: Some(2), ..QueueLimits::default() }, 2),
        (QueueLimits { max_bytes: Some(8), ..QueueLimits::default() }, 2),
        (QueueLimits { max_bytes: Some(3), ..QueueLimits::default() }, 0),
        (QueueLimits { max_length: Some(0), ..QueueLimits::default() }, 0),
    ];
    for (limits, kept) in cases {
        let mut group = queue_with(limits);
        for _ in 0..3 {
            at(&mut group, 2_000, vec![send("four", None, 0)]);
        }
        let last = group.index;
        assert_eq!(ready(&group), kept, "{limits:?}");
        assert_eq!(deaths(&group).first(), Some(&(last - 2, DeathReason::MaxLength)), "{limits:?}");
    }
}

#[test]
fn unacked_messages_do_not_count_for_the_length_limit() {
    let mut group = queue_with(QueueLimits { max_length: Some(1), ..QueueLimits::default() });
    let effects = at(
        &mut group,
        2_000,
        vec![subscribe(consumer(1), 2), send("a", None, 0), send("b", None, 0), send("c", None, 0)],
    );
    assert_eq!((deliveries(&effects).len(), ready(&group), deaths(&group).len()), (2, 1, 0));
    at(&mut group, 2_000, vec![QueueCommand::ChannelClosed { channel: consumer(1).channel }]);
    assert_eq!((ready(&group), deaths(&group).len()), (3, 0));
    at(&mut group, 2_000, vec![send("d", None, 0)]);
    assert_eq!((ready(&group), deaths(&group).len()), (1, 3));
}

#[test]
fn a_full_queue_refuses_publishes_with_overflow_reject() {
    for (overflow, letters) in [(Overflow::Reject, 0), (Overflow::RejectAndDeadLetter, 1)] {
        let mut group = queue_with(QueueLimits { max_length: Some(1), overflow, ..QueueLimits::default() });
        let batch = group.batch(HOME, vec![offer("a"), offer("b")]);
        let answers = |effects: &[QueueEffect]| {
            let reply = |effect: &QueueEffect| match effect {
                QueueEffect::Reply { reply, .. } => Some(reply.clone()),
                _ => None,
            };
            effects.iter().filter_map(reply).collect::<Vec<_>>()
        };
        for _ in 0..2 {
            let effects = apply_at(&mut group, 2_000, &batch);
            assert_eq!(answers(&effects), [QueueReply::Taken, QueueReply::Full], "{overflow:?}");
            assert_eq!((ready(&group), deaths(&group).len()), (1, letters), "{overflow:?}");
        }
        let taken = at(&mut group, 2_000, vec![subscribe(consumer(1), 1), offer("c")]);
        assert_eq!((answers(&taken).last(), ready(&group)), (Some(&QueueReply::Taken), 1), "a consumer makes room");
    }
}

fn moved(body: &str) -> QueueCommand {
    QueueCommand::OfferMoved { queue: QUEUE, message: message(body, None, 0) }
}

#[test]
fn a_full_queue_refuses_moved_messages_and_drops_nothing() {
    use QueueReply::{Full, Taken};
    for overflow in [Overflow::DropHead, Overflow::Reject, Overflow::RejectAndDeadLetter] {
        for (max_length, max_bytes) in [(Some(2), None), (None, Some(5))] {
            let limits = QueueLimits { max_length, max_bytes, overflow, ..QueueLimits::default() };
            let mut group = queue_with(limits);
            let effects = at(&mut group, 2_000, vec![moved("aa"), send("bb", None, 0), moved("cc")]);
            assert_eq!(
                (replies(&effects), ready(&group), deaths(&group)),
                (vec![Taken, Full], 2, vec![]),
                "{limits:?}"
            );
            let effects = at(&mut group, 2_000, vec![subscribe(consumer(1), 1), moved("cc"), moved("dd")]);
            assert_eq!(replies(&effects)[1..], [Taken, Full], "a consumer makes room: {limits:?}");
            assert_eq!((ready(&group), deaths(&group)), (2, vec![]), "{limits:?}");
        }
    }
}

#[test]
fn a_queue_without_capacity_takes_a_moved_message_only_for_an_idle_consumer() {
    use QueueReply::{Full, Subscribed, Taken};
    let mut group = queue_with(QueueLimits { max_length: Some(0), ..QueueLimits::default() });
    let effects = at(&mut group, 2_000, vec![moved("a"), subscribe(consumer(1), 1), moved("b"), moved("c")]);
    assert_eq!(replies(&effects), [Full, Subscribed, Taken, Full]);
    assert_eq!((indexes(&effects).len(), ready(&group), deaths(&group)), (1, 0, vec![]));
}

#[test]
fn a_deleted_queue_refuses_moved_messages() {
    let mut group = queue_with(QueueLimits::default());
    let delete = QueueCommand::DeleteQueue { queue: QUEUE, if_unused: false, if_empty: false };
    assert_eq!(replies(&at(&mut group, 2_000, vec![delete, moved("a")])).last(), Some(&QueueReply::Full));
}

#[test]
fn higher_priorities_are_delivered_first_and_dropped_last() {
    let mut group = queue_with(QueueLimits { max_priority: 5, max_length: Some(3), ..QueueLimits::default() });
    let first = group.index + 1;
    for priority in [1, 9, 0, 5] {
        at(&mut group, 2_000, vec![send("m", None, priority)]);
    }
    assert_eq!(deaths(&group), [(first + 2, DeathReason::MaxLength)]);
    let effects = at(&mut group, 2_000, vec![subscribe(consumer(1), 0)]);
    assert_eq!(indexes(&effects), [first + 1, first + 3, first], "9 counts as 5");
    let returned = at(&mut group, 2_000, vec![settle(consumer(1), 1, 3, Outcome::Requeue)]);
    assert_eq!(indexes(&returned), [first + 1, first + 3, first], "they keep their priority");
}

fn with_priority(id: ConsumerId, priority: i32) -> QueueCommand {
    match subscribe(id, 1) {
        QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, .. } => {
            QueueCommand::Subscribe { queue, consumer, tag, no_ack, exclusive, prefetch, credit_to, priority }
        }
        other => other,
    }
}

#[test]
fn a_single_active_consumer_yields_to_a_higher_priority() {
    let mut group = queue_with(QueueLimits { single_active: true, ..QueueLimits::default() });
    let to = |effects: &[QueueEffect]| deliveries(effects).iter().map(|it| it.consumer.number).collect::<Vec<_>>();
    let commands =
        vec![with_priority(consumer(1), 0), with_priority(consumer(2), 0), send("a", None, 0), send("b", None, 0)];
    assert_eq!(to(&at(&mut group, 2_000, commands)), [1]);
    let higher = at(&mut group, 2_000, vec![with_priority(consumer(3), 7)]);
    assert_eq!(to(&higher), [], "the present one still has a message");
    assert_eq!(to(&at(&mut group, 2_000, vec![settle(consumer(1), 1, 1, Outcome::Ack)])), [3]);
    at(&mut group, 2_000, vec![send("c", None, 0)]);
    let cancelled = at(&mut group, 2_000, vec![QueueCommand::Cancel { queue: QUEUE, consumer: consumer(3) }]);
    assert!(matches!(to(&cancelled)[..], [1 | 2]), "what the cancelled one has stays with it");
}

#[test]
fn many_expired_messages_are_removed_in_several_entries() {
    const COUNT: u64 = 45_000;
    let mut group =
        queue_of(QueueSettings::default(), QueueLimits { message_ttl_ms: Some(10), ..QueueLimits::default() });
    group.is_checked = false;
    let batch = group.batch(HOME, (0..COUNT).map(|_| send("m", None, 0)).collect());
    apply_at(&mut group, 2_000, &batch);
    let mut left = vec![ready(&group)];
    let delivered = at(&mut group, 3_000, vec![subscribe(consumer(1), 0)]);
    assert_eq!(deliveries(&delivered).len(), 0);
    while left.last() != Some(&0) {
        let effects = lead_at(&mut group, 3_000, QueueCommand::Expire);
        left.push(ready(&group));
        let is_told = effects.iter().any(|effect| matches!(effect, QueueEffect::Deadline { .. }));
        assert_eq!(is_told, left.last() != Some(&0), "the leader knows that there are more");
    }
    assert!(left.len() > 2 && group.machine.next_deadline_ms().is_none(), "{left:?}");
}

/// One log entry removes only a limited number of expired messages. The queue delivers nothing until later entries have
/// removed the others.
#[test]
fn a_message_behind_many_expired_ones_is_delivered() {
    let mut group = queue_with(QueueLimits::default());
    group.is_checked = false;
    at(&mut group, 2_000, vec![send("gone", Some(100), 0); 20_001]);
    at(&mut group, 2_000, vec![send("stays", None, 0)]);
    let stays = group.index;
    assert_eq!(indexes(&at(&mut group, 3_000, vec![subscribe(consumer(1), 1)])), []);
    assert_eq!(indexes(&lead_at(&mut group, 3_000, QueueCommand::Expire)), [stays]);
}

#[test]
fn the_first_client_starts_paused_timers_if_it_comes_before_the_leader() {
    let publish = QueueCommand::Publish { queue: QUEUE, message: message("new", None, 0) };
    for first in [publish, subscribe(consumer(1), 1), QueueCommand::Get { queue: QUEUE, consumer: consumer(1) }] {
        let mut group = queue_with(QueueLimits { message_ttl_ms: Some(500), ..QueueLimits::default() });
        lead_at(&mut group, 2_000, QueueCommand::PauseTimers { queue: QUEUE });
        let restore =
            |position| QueueCommand::Restore { queue: QUEUE, position, returns: 0, message: message("old", None, 0) };
        at(&mut group, 2_000, vec![restore(0), restore(1), QueueCommand::EndRestore { queue: QUEUE, messages: 2 }]);
        group.reload();
        assert_eq!(group.machine.next_deadline_ms(), None);
        at(&mut group, 9_000, vec![first]);
        lead_at(&mut group, 9_100, QueueCommand::StartTimers { queue: QUEUE });
        assert_eq!(group.machine.next_deadline_ms(), Some(9_500));
        assert!(group.machine.ready(QUEUE).all(|message| message.due_ms == 9_500));
    }
}

/// During a restore, the number of messages in the queue tells which message comes next. If a limit removed some of
/// them, the number would be wrong. Later messages would then be ignored, and repeated ones would be stored twice.
#[test]
fn limits_remove_restored_messages_only_after_the_restore() {
    let limits = QueueLimits { message_ttl_ms: Some(500), max_length: Some(2), ..QueueLimits::default() };
    let mut group = queue_with(limits);
    let restore = |position, body: &str| {
        let message = message(body, Some(100), 0);
        QueueCommand::Restore { queue: QUEUE, position, returns: 0, message }
    };
    at(&mut group, 2_000, vec![restore(0, "a"), restore(1, "b")]);
    assert_eq!(group.machine.next_deadline_ms(), None);
    at(&mut group, 9_000, vec![restore(0, "a"), restore(1, "b"), restore(2, "c"), restore(3, "d")]);
    let limits = QueueLimits { max_length: Some(1), ..limits };
    let settings = QueueSettings { dead_letters: true, ..QueueSettings::default() };
    lead_at(&mut group, 9_500, QueueCommand::Configure { queue: QUEUE, settings, limits });
    assert_eq!((ready(&group), deaths(&group).len()), (4, 0));
    let effects = at(&mut group, 9_600, vec![QueueCommand::EndRestore { queue: QUEUE, messages: 4 }]);
    let is_end = |effect: &QueueEffect| matches!(effect, QueueEffect::Reply { reply: QueueReply::RestoreEnded, .. });
    assert!(effects.iter().any(is_end), "{effects:?}");
    lead_at(&mut group, 9_601, QueueCommand::Expire);
    assert_eq!((ready(&group), deaths(&group).len()), (0, 4));
}
