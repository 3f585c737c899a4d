//! Exchanges with delays, returned messages that are delayed before they are delivered again, and queues that drop
//! duplicates.

use crate::support::*;
use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue};
use holdfast_machines::codec::{Batch, EntryBuilder, Message};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{BootId, QueueId, SessionId};
use holdfast_machines::meta::{
    Binding, Destination, Limits, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, Permission,
    TopicPermission,
};
use holdfast_machines::queue::{
    Outcome, QueueCommand, QueueEffect, QueueLimits, QueueMachine, QueueSettings, Retry, RetryType,
};
use holdfast_machines::time::Stamp;
use holdfast_machines::{Machine, MachineVersion, Publication};

type Queue = Group<QueueMachine>;

fn queue_with(limits: QueueLimits) -> Queue {
    let mut group = Group::new(QueueMachine::new());
    group.lead(create());
    let settings = QueueSettings { dead_letters: true, delivery_limit: Some(3), ..QueueSettings::default() };
    group.lead(QueueCommand::Configure { queue: QUEUE, settings, limits });
    group
}

fn at(group: &mut Queue, time_ms: u64, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
    let batch = group.batch(HOME, commands);
    apply_at(group, time_ms, &batch)
}

fn expire(group: &mut Queue, time_ms: u64) -> Vec<QueueEffect> {
    apply_at(group, time_ms, &Batch { origin: None, commands: vec![QueueCommand::Expire] })
}

fn apply_at(group: &mut Queue, time_ms: u64, batch: &Batch<QueueCommand>) -> Vec<QueueEffect> {
    let mut entry = EntryBuilder::new();
    entry.push(batch);
    let effects = group.apply_payload(&entry.finish(time_ms));
    group.reload();
    effects
}

fn with_header(name: &str, value: FieldValue) -> QueueCommand {
    let headers = FieldTable::from_entries([(name, value)]).expect("headers");
    let properties = BasicProperties { headers: Some(headers), ..BasicProperties::default() }.encode().into_bytes();
    QueueCommand::Publish { queue: QUEUE, message: Message { properties, ..Message::default() } }
}

#[test]
fn a_requeued_message_is_delayed_longer_each_time() {
    let retry = Some(Retry { min_ms: 100, max_ms: 150, multiplier: None, delays: RetryType::All });
    let mut group = queue_with(QueueLimits { retry, ..QueueLimits::default() });
    at(&mut group, 2_000, vec![subscribe(consumer(1), 1), publish("a"), publish("b")]);
    let first = at(&mut group, 2_000, vec![settle(consumer(1), 1, 1, Outcome::Requeue)]);
    assert_eq!(deliveries(&first).len(), 1, "the next one is delivered meanwhile");
    assert_eq!(group.machine.next_deadline_ms(), Some(2_100));
    let returned = at(&mut group, 2_050, vec![settle(consumer(1), 2, 2, Outcome::Ack)]);
    assert_eq!(deliveries(&returned), []);
    let again = expire(&mut group, 2_100);
    assert_eq!(deliveries(&again).iter().map(|it| it.delivery_count).collect::<Vec<_>>(), [1]);
    at(&mut group, 2_100, vec![settle(consumer(1), 3, 3, Outcome::Requeue)]);
    assert_eq!(group.machine.next_deadline_ms(), Some(2_250), "twice the pause, and no more than the longest");
    assert_eq!(deliveries(&expire(&mut group, 2_250)).len(), 1);
}

#[test]
fn the_retry_type_chooses_between_failures_and_releases() {
    for (delays, failure, release) in
        [(RetryType::All, true, true), (RetryType::Failed, true, false), (RetryType::Returned, false, true)]
    {
        for (outcome, is_delayed) in
            [(Outcome::Requeue, failure), (Outcome::Release, release), (Outcome::Return, false)]
        {
            let retry = Some(Retry { min_ms: 100, max_ms: 900, multiplier: Some(2), delays });
            let mut group = queue_with(QueueLimits { retry, ..QueueLimits::default() });
            at(&mut group, 2_000, vec![subscribe(consumer(1), 1), publish("a")]);
            assert_eq!(group.machine.queue_limits(QUEUE).and_then(|it| it.retry), retry, "a snapshot keeps it");
            at(&mut group, 2_000, vec![settle(consumer(1), 1, 1, outcome)]);
            assert_eq!(group.machine.next_deadline_ms(), is_delayed.then_some(2_100), "{delays:?}, {outcome:?}");
        }
    }
}

#[test]
fn releases_neither_lengthen_the_pause_nor_reach_the_delivery_limit() {
    let retry = Some(Retry { min_ms: 100, max_ms: 900, multiplier: None, delays: RetryType::All });
    let (mut group, mut now_ms) = (queue_with(QueueLimits { retry, ..QueueLimits::default() }), 2_000);
    at(&mut group, now_ms, vec![subscribe(consumer(1), 1), publish("a")]);
    let (fail, release) = (Outcome::Requeue, Outcome::Release);
    let steps =
        [(release, 100, 0), (release, 100, 0), (fail, 100, 1), (fail, 200, 2), (fail, 300, 3), (release, 300, 3)];
    for (number, (outcome, pause_ms, failures)) in (1..).zip(steps) {
        at(&mut group, now_ms, vec![settle(consumer(1), number, number, outcome)]);
        now_ms += pause_ms;
        assert_eq!(group.machine.next_deadline_ms(), Some(now_ms), "return {number}");
        let again = deliveries(&expire(&mut group, now_ms))[0];
        assert_eq!((again.failures(), u64::from(again.acquisitions())), (failures, number));
    }
    at(&mut group, now_ms, vec![settle(consumer(1), 7, 7, fail)]);
    assert_eq!(group.machine.stats(QUEUE).map(|it| it.ready + it.unacked), Some(0));
}

#[test]
fn a_delivery_time_overrides_the_retry_but_not_the_ttl() {
    let retry = Some(Retry { min_ms: 100, max_ms: 100, multiplier: None, delays: RetryType::All });
    let (none, ten_years_ms) = (QueueLimits::default(), 315_360_000_000);
    for (limits, until_ms, deadline_ms) in [
        (none, 5_000, Some(5_000)),
        (none, 1_000, None),
        (none, u64::MAX, Some(2_000 + ten_years_ms)),
        (QueueLimits { retry, ..none }, 2_050, Some(2_050)),
        (QueueLimits { retry, ..none }, 1_000, Some(2_100)),
        (QueueLimits { message_ttl_ms: Some(1_000), ..none }, 5_000, Some(3_001)),
    ] {
        let mut group = queue_with(limits);
        at(&mut group, 2_000, vec![subscribe(consumer(1), 1), publish("a")]);
        at(&mut group, 2_000, vec![settle(consumer(1), 1, 1, Outcome::Delay { until_ms, has_failed: false })]);
        assert_eq!(group.machine.next_deadline_ms(), deadline_ms, "{limits:?}, until {until_ms}");
    }
}

#[test]
fn a_multiplier_makes_the_pauses_grow_exponentially() {
    let cases = [(2, [100, 200, 400, 800, 1_000]), (1, [100; 5]), (u64::MAX, [100, 1_000, 1_000, 1_000, 1_000])];
    for (multiplier, pauses) in cases {
        let retry = Some(Retry { min_ms: 100, max_ms: 1_000, multiplier: Some(multiplier), delays: RetryType::All });
        let (mut group, mut now_ms) = (Group::new(QueueMachine::new()), 2_000);
        let (settings, limits) = (QueueSettings::default(), QueueLimits { retry, ..QueueLimits::default() });
        let configure = QueueCommand::Configure { queue: QUEUE, settings, limits };
        group.lead(create());
        at(&mut group, now_ms, vec![configure, subscribe(consumer(1), 1), publish("a")]);
        for (number, pause_ms) in (1..).zip(pauses) {
            at(&mut group, now_ms, vec![settle(consumer(1), number, number, Outcome::Requeue)]);
            now_ms += pause_ms;
            assert_eq!(group.machine.next_deadline_ms(), Some(now_ms), "times {multiplier}, return {number}");
            expire(&mut group, now_ms);
        }
    }
}

#[test]
fn time_limits_that_began_without_cluster_time_are_postponed_by_the_jump_to_the_agreed_time() {
    let without_cluster_time = |time_ms| Stamp::NoClusterTime(time_ms).to_bits();
    let ready = |group: &Queue| group.machine.stats(QUEUE).expect("a queue").ready;
    let retry = Some(Retry { min_ms: 100, max_ms: 100, multiplier: None, delays: RetryType::All });
    let mut group = queue_with(QueueLimits { message_ttl_ms: Some(1_000), retry, ..QueueLimits::default() });
    at(
        &mut group,
        without_cluster_time(2_000),
        vec![subscribe(consumer(1), 1), publish("rests"), publish("held"), publish("ready")],
    );
    at(&mut group, without_cluster_time(2_050), vec![settle(consumer(1), 1, 1, Outcome::Requeue)]);
    expire(&mut group, 9_050);
    assert_eq!((ready(&group), group.machine.next_deadline_ms()), (2, Some(9_150)));
    at(&mut group, 9_999, vec![settle(consumer(1), 2, 2, Outcome::Return)]);
    assert_eq!(ready(&group), 2, "one is delivered again, and none has expired");
    expire(&mut group, 10_000);
    assert_eq!((ready(&group), group.machine.check_invariants()), (0, Ok(())));

    let mut group = queue_with(QueueLimits { delays: true, ..QueueLimits::default() });
    let delayed = || vec![with_header("x-delay", FieldValue::I32(500))];
    at(&mut group, 2_000, delayed());
    at(&mut group, without_cluster_time(2_100), delayed());
    expire(&mut group, 9_100);
    assert_eq!((ready(&group), group.machine.next_deadline_ms()), (1, Some(9_600)), "the older one keeps its time");

    let mut group = queue_with(QueueLimits { expires_ms: Some(5_000), ..QueueLimits::default() });
    apply_at(
        &mut group,
        without_cluster_time(2_000),
        &Batch { origin: None, commands: vec![QueueCommand::RenewLeases] },
    );
    expire(&mut group, 9_000);
    assert_eq!(group.machine.next_deadline_ms(), Some(14_000));
}

#[test]
fn delayed_messages_leave_when_their_delay_is_over() {
    let mut group = queue_with(QueueLimits { delays: true, ..QueueLimits::default() });
    let delayed = |delay: FieldValue| with_header("x-delay", delay);
    at(&mut group, 2_000, vec![delayed(FieldValue::I32(500)), delayed(FieldValue::text("200"))]);
    let letters = |group: &Queue| group.machine.dead_letters().map(|letter| letter.message.sub).collect::<Vec<_>>();
    expire(&mut group, 2_199);
    assert_eq!((letters(&group).len(), group.machine.next_deadline_ms()), (0, Some(2_200)));
    expire(&mut group, 2_200);
    expire(&mut group, 2_500);
    let subs = letters(&group);
    assert!(subs.len() == 2 && subs[0] > subs[1], "the shorter delay comes first: {subs:?}");
}

#[test]
fn a_duplicate_is_accepted_again_when_its_message_is_gone() {
    let value = |value: FieldValue| with_header("x-deduplication-header", value);
    let mut group = queue_with(QueueLimits { deduplicates: true, ..QueueLimits::default() });
    let ready = |group: &Queue| group.machine.stats(QUEUE).expect("a queue").ready;
    at(&mut group, 2_000, vec![value(FieldValue::text("7")), value(FieldValue::text("7")), value(FieldValue::I32(7))]);
    assert_eq!(ready(&group), 2, "a text is no number");
    at(&mut group, 2_000, vec![publish("without"), publish("any")]);
    assert_eq!(ready(&group), 4);
    at(&mut group, 2_000, vec![subscribe(consumer(1), 1), value(FieldValue::text("7"))]);
    assert_eq!(ready(&group), 3, "an unacknowledged one counts");
    at(&mut group, 2_000, vec![settle(consumer(1), 1, 1, Outcome::Ack), value(FieldValue::text("7"))]);
    assert_eq!(ready(&group), 3);
    at(&mut group, 2_000, vec![QueueCommand::Purge { queue: QUEUE }, value(FieldValue::text("7"))]);
    assert_eq!(ready(&group), 1);
}

fn cluster() -> Group<MetaMachine> {
    bootstrapped(1, 1, |n| NewMember {
        uuid: format!("u{n}"),
        name: format!("m{n}"),
        boot: Some(BootId(n)),
        ..NewMember::default()
    })
}

fn ask(group: &mut Group<MetaMachine>, command: MetaCommand) -> MetaReply {
    let effects = group.send(HOME, vec![command]);
    group.reload();
    let reply = effects.into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply, .. } => Some(reply),
        _ => None,
    });
    reply.expect("a reply")
}

fn declare(kind: &str, arguments: Arguments) -> MetaCommand {
    let (vhost, name, kind) = ("/".to_owned(), "later".to_owned(), kind.to_owned());
    MetaCommand::DeclareExchange { vhost, name, kind, durable: true, auto_delete: false, internal: false, arguments }
}

fn queue(name: &str) -> MetaCommand {
    let session = SessionId { boot: BootId(1), conn: 1 };
    let (vhost, name, arguments) = ("/".to_owned(), name.to_owned(), Arguments::default());
    MetaCommand::DeclareQueue { vhost, name, durable: true, exclusive: false, auto_delete: false, arguments, session }
}

fn routes(group: &Group<MetaMachine>, delay: i64) -> Vec<QueueId> {
    let headers = || Arguments::from([("x-delay", Value::I64(delay))]);
    let publication = Publication {
        vhost: "/",
        exchange: "later",
        routing_keys: &[b"k"],
        headers: &headers,
        property: &|_| None,
        candidate: Default::default(),
        draw: 0,
        by_broker: false,
    };
    let mut found = Vec::new();
    group.machine.router().route(&publication, &mut found).expect("an exchange");
    found
}

#[test]
fn a_delayed_exchange_has_its_own_queue_for_waiting_messages() {
    let mut group = cluster();
    let refused = ask(&mut group, declare("x-delayed-message", Arguments::default()));
    assert!(matches!(&refused, MetaReply::Refused { refusal } if refusal.code == 406), "{refused:?}");
    let kind = || Arguments::from([("x-delayed-type", Value::string("direct"))]);
    for _ in 0..2 {
        assert_eq!(ask(&mut group, declare("x-delayed-message", kind())), MetaReply::Done);
    }
    let MetaReply::QueueDeclared { queue: target, .. } = ask(&mut group, queue("q")) else { panic!("no queue") };
    let session = SessionId { boot: BootId(1), conn: 1 };
    let to = |name: &str| Binding {
        source: "later".into(),
        destination: Destination::Queue { name: name.into() },
        routing_key: Bytes::from_static(b"k"),
        arguments: Arguments::default(),
    };
    let bind = |name: &str| MetaCommand::Bind { vhost: "/".into(), binding: to(name), session };
    assert_eq!(ask(&mut group, bind("q")), MetaReply::Done);
    assert!(matches!(ask(&mut group, bind("amq.delayed.later")), MetaReply::Refused { .. }));
    let waiting = routes(&group, 5);
    assert!(waiting.len() == 1 && waiting != [target], "{waiting:?}");
    assert_eq!(group.machine.delayed_exchange(waiting[0]), Some("later"));
    assert!(
        group.machine.settings_of(waiting[0]).is_some_and(|(settings, limits)| settings.dead_letters && limits.delays)
    );
    assert_eq!((routes(&group, 0), routes(&group, -5)), (vec![target], vec![target]));
    ask(&mut group, MetaCommand::DeleteExchange { vhost: "/".into(), name: "later".into(), if_unused: false });
    assert_eq!((group.machine.queue_count(), group.machine.queue(waiting[0])), (1, None));
}

#[test]
fn topic_permissions_and_vhost_limits_are_enforced() {
    let mut group = cluster();
    let user = holdfast_machines::meta::NewUser { name: "ann".into(), ..Default::default() };
    ask(&mut group, MetaCommand::PutUser { user });
    let (vhost, user, exchange) = (String::from("/"), String::from("ann"), String::from("amq.topic"));
    let (write, read) = (String::from("^{username}\\..*"), String::from(""));
    let permission = TopicPermission { vhost: vhost.clone(), user: user.clone(), exchange, write, read };
    ask(&mut group, MetaCommand::SetTopicPermission { permission: permission.clone() });
    let may = |group: &Group<MetaMachine>, permission, exchange: &str, key: &[u8]| {
        group.machine.may_use_topic("ann", "/", permission, exchange, key, None)
    };
    assert!(
        may(&group, Permission::Write, "amq.topic", b"ann.1") && !may(&group, Permission::Write, "amq.topic", b"bob.1")
    );
    assert!(!may(&group, Permission::Read, "amq.topic", b"ann.1") && may(&group, Permission::Read, "other", b"bob.1"));
    assert_eq!(group.machine.topic_permissions().collect::<Vec<_>>(), std::slice::from_ref(&permission));
    let on_direct = TopicPermission { exchange: "amq.direct".into(), ..permission };
    ask(&mut group, MetaCommand::SetTopicPermission { permission: on_direct });
    assert!(may(&group, Permission::Write, "amq.direct", b"bob.1"), "only topic exchanges have topic permissions");
    let limits = Limits { queues: Some(1), ..Limits::default() };
    ask(&mut group, MetaCommand::SetVhostLimits { vhost, limits });
    assert!(matches!(ask(&mut group, queue("one")), MetaReply::QueueDeclared { .. }));
    assert!(matches!(ask(&mut group, queue("one")), MetaReply::QueueDeclared { created: false, .. }));
    let MetaReply::Refused { refusal } = ask(&mut group, queue("two")) else { panic!("a second queue") };
    assert_eq!(
        (refusal.code, refusal.text.contains("queue limit in vhost '/' (1) is reached")),
        (406, true),
        "{refusal:?}"
    );
    ask(&mut group, MetaCommand::DeleteUser { name: user });
    assert!(may(&group, Permission::Write, "amq.topic", b"bob.1"), "the permission has gone with its user");
}

#[test]
fn lookahead_patterns_are_refused_until_all_members_support_them() {
    let machine = MetaMachine::new().of_version(MachineVersion::OLDEST);
    let mut group = bootstrapped_in(machine, 1, 1, |n| NewMember { name: format!("m{n}"), ..NewMember::default() });
    let user = holdfast_machines::meta::NewUser { name: "ann".into(), ..Default::default() };
    ask(&mut group, MetaCommand::PutUser { user });
    let all = || ".*".to_owned();
    let set = |configure: &str| MetaCommand::SetPermissions {
        vhost: "/".into(),
        user: "ann".into(),
        configure: configure.into(),
        write: all(),
        read: all(),
    };
    assert!(matches!(ask(&mut group, set("^(?!amq).*")), MetaReply::Refused { .. }));
    assert_eq!(ask(&mut group, set("^orders")), MetaReply::Done);
    ask(&mut group, MetaCommand::RaiseVersion { version: MachineVersion::NEWEST });
    assert_eq!(ask(&mut group, set("^(?!amq).*")), MetaReply::Done);
    assert_eq!(group.machine.version(), MachineVersion::NEWEST);
}
