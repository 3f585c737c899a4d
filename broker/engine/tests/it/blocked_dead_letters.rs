//! Dead letters and delayed messages that wait in their source, because their target is full or missing.

use std::ops::Range;

use crate::management::queues;
use crate::test_cluster::{Client, Cluster, bind, declare, short};
use crate::ttl_and_max_length::expect_declared;
use bytes::BytesMut;
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

/// More than may be under way at a time, so that some are parked.
const MANY: u64 = 1_200;
/// `q` is declared first.
const SOURCE: RaftGroupId = RaftGroupId(1);

type Argument = (&'static str, FieldValue);

fn limit(max: i32) -> [Argument; 2] {
    [("x-max-length", FieldValue::I32(max)), ("x-overflow", FieldValue::text("reject-publish"))]
}

fn limited(max: i64) -> Arguments {
    [("max-length", Value::I64(max)), ("overflow", Value::string("reject-publish"))].into()
}

fn strategy(name: &str) -> Argument {
    ("x-dead-letter-strategy", FieldValue::text(name))
}

/// Declares `q`, whose messages die at once and go to `amq.direct` with the key `dead`.
fn source(client: &mut Client, cluster: &mut Cluster, durable: bool, more: &[Argument]) {
    let to = [("x-dead-letter-exchange", "amq.direct"), ("x-dead-letter-routing-key", "dead")];
    let to = to.map(|(name, value)| (name, FieldValue::text(value)));
    expect_declared(client, cluster, "q", durable, &[&to[..], &[("x-message-ttl", FieldValue::I32(0))], more].concat());
}

fn target(client: &mut Client, cluster: &mut Cluster, name: &str, durable: bool, arguments: &[Argument]) {
    expect_declared(client, cluster, name, durable, arguments);
    assert_eq!(client.call(cluster, 1, bind(name, "amq.direct", "dead")), Method::QueueBindOk {});
}

fn publish(client: &mut Client, cluster: &mut Cluster, numbers: Range<u64>) {
    numbers.for_each(|number| client.publish(cluster, "q", &number.to_string()));
    cluster.run(Duration::from_millis(500));
}

/// The ready messages and the dead letters of a queue, as the management API gets them.
pub(crate) fn counts(cluster: &mut Cluster, queue: &str) -> (u64, u64) {
    let at = (0..cluster.size()).rfind(|at| cluster.is_alive(*at)).expect("a member");
    let stats = queues(cluster, at, Some(queue))[0].stats.expect("its leader answers");
    (stats.ready, stats.dead_letters.unwrap_or_default())
}

/// Consumes a queue until nothing comes any more, and expects exactly these bodies in this order.
fn expect_all(cluster: &mut Cluster, at: usize, queue: &str, numbers: Range<u64>) {
    let mut client = cluster.client(at);
    client.qos(cluster, 20);
    client.consume(cluster, queue, "c", false);
    for number in numbers {
        let message = client.receive(cluster);
        assert_eq!(message.body, number.to_string(), "from {queue}");
        client.ack(cluster, message.tag, false);
    }
    assert_eq!(client.method_within(cluster, Duration::from_secs(3)), None, "from {queue}");
}

fn set_policy(cluster: &mut Cluster, queue: &str, definition: Arguments) {
    let policy = NewPolicy { pattern: format!("^{queue}$"), apply_to: ApplyTo::Queues, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: queue.into(), policy };
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    cluster.run(Duration::from_secs(3));
}

fn delete(client: &mut Client, cluster: &mut Cluster, queue: &str, if_empty: bool) -> Option<Method> {
    client.send(cluster, 1, Method::QueueDelete { queue: short(queue), if_unused: false, if_empty, no_wait: false });
    client.method_within(cluster, Duration::from_secs(1))
}

fn is_not_empty(answer: &Option<Method>) -> bool {
    matches!(answer, Some(Method::ChannelClose { reply_code: 406, reply_text, .. }) if reply_text.as_str().ends_with("not empty"))
}

#[test]
fn dead_letters_wait_in_order_for_a_full_queue_and_hold_up_no_other() {
    for (from_durable, to_durable) in [(true, false), (false, true)] {
        let mut cluster = Cluster::ready(3);
        let (mut client, mut other) = (cluster.client(0), cluster.client(1));
        source(&mut client, &mut cluster, from_durable, &[]);
        target(&mut other, &mut cluster, "full", to_durable, &limit(10));
        target(&mut other, &mut cluster, "free", to_durable, &[]);
        publish(&mut client, &mut cluster, 0..MANY);
        let seen = ["q", "full", "free"].map(|queue| counts(&mut cluster, queue));
        assert_eq!(seen, [(0, MANY - 10), (10, 0), (MANY, 0)], "{from_durable} to {to_durable}");

        let commands = |cluster: &Cluster| (0..3).map(|at| cluster.member(at).metrics().commands).sum::<u64>();
        let before = commands(&cluster);
        cluster.run(Duration::from_secs(5));
        assert_eq!(commands(&cluster), before, "nothing is written while the queue stays full");
        assert!(cluster.events.iter().any(|event| event.contains("queue 'full' in vhost '/' is full")));

        let began = cluster.now;
        expect_all(&mut cluster, 2, "full", 0..MANY);
        assert!(cluster.now.since(began) < Duration::from_secs(10), "room is not found by polling");
        assert_eq!(["q", "free"].map(|queue| counts(&mut cluster, queue)), [(0, 0), (MANY, 0)]);
        let died = (0..3).map(|at| cluster.member(at).metrics().dead_lettered_expired).sum::<u64>();
        assert_eq!(died, MANY, "each counts once");
    }
}

#[test]
fn waiting_dead_letters_arrive_once_after_all_leaders_have_changed() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    source(&mut client, &mut cluster, true, &[]);
    for (name, arguments) in [("full", &limit(10)[..]), ("later", &limit(300)), ("free", &[])] {
        target(&mut client, &mut cluster, name, true, arguments);
    }
    publish(&mut client, &mut cluster, 0..MANY);
    (0..3).for_each(|at| cluster.kill(at));
    for at in 0..3 {
        cluster.restart(at, |_| {});
        cluster.disk(at).cool_down();
    }
    cluster.wait("all are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    expect_all(&mut cluster, 0, "full", 0..MANY);
    assert_eq!(counts(&mut cluster, "q"), (0, MANY - 300));
    let leader = cluster.leader_of(SOURCE).expect("led");
    cluster.kill(leader);
    cluster.run(Duration::from_secs(4));
    expect_all(&mut cluster, (leader + 1) % 3, "later", 0..MANY);
    let seen = ["q", "full", "free"].map(|queue| counts(&mut cluster, queue));
    assert_eq!(seen, [(0, 0), (0, 0), (MANY, 0)]);
}

#[test]
fn waiting_dead_letters_follow_changes_of_limits_bindings_and_strategy() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    source(&mut client, &mut cluster, true, &[]);
    set_policy(&mut cluster, "full", limited(0));
    target(&mut client, &mut cluster, "full", true, &[]);
    publish(&mut client, &mut cluster, 0..MANY + 100);
    set_policy(&mut cluster, "full", limited(40));
    assert_eq!(["q", "full"].map(|queue| counts(&mut cluster, queue)), [(0, MANY + 60), (40, 0)]);
    target(&mut client, &mut cluster, "next", true, &limit(60));
    assert_eq!(delete(&mut client, &mut cluster, "full", false), Some(Method::QueueDeleteOk { message_count: 40 }));
    cluster.run(Duration::from_secs(3));
    assert_eq!(["q", "next"].map(|queue| counts(&mut cluster, queue)), [(0, MANY), (60, 0)]);
    set_policy(&mut cluster, "q", [("dead-letter-strategy", Value::string("at-most-once"))].into());
    assert_eq!(["q", "next"].map(|queue| counts(&mut cluster, queue)), [(0, 0), (60, 0)]);
}

#[test]
fn only_an_explicit_at_most_once_drops_what_a_full_queue_refuses() {
    for durable in [true, false] {
        for (named, waiting) in [(None, 7), (Some("at-least-once"), 7), (Some("at-most-once"), 0)] {
            let mut cluster = Cluster::ready(1);
            let mut client = cluster.client(0);
            source(&mut client, &mut cluster, durable, named.map(strategy).as_slice());
            target(&mut client, &mut cluster, "full", true, &limit(3));
            publish(&mut client, &mut cluster, 0..10);
            assert_eq!(["q", "full"].map(|queue| counts(&mut cluster, queue)), [(0, waiting), (3, 0)], "{named:?}");
        }
    }
}

#[test]
fn a_dead_letter_that_can_never_fit_holds_up_no_smaller_one() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    source(&mut client, &mut cluster, true, &[]);
    let bytes = [("x-max-length-bytes", FieldValue::I32(5)), ("x-overflow", FieldValue::text("reject-publish-dlx"))];
    target(&mut client, &mut cluster, "full", true, &bytes);
    client.publish(&mut cluster, "q", "too large");
    publish(&mut client, &mut cluster, 10..20);
    assert_eq!(["q", "full"].map(|queue| counts(&mut cluster, queue)), [(0, 9), (2, 0)]);
    expect_all(&mut cluster, 0, "full", 10..20);
    assert_eq!(counts(&mut cluster, "q"), (0, 1));
}

#[test]
fn a_deletion_counts_the_dead_letters_that_it_drops() {
    for (durable, has_target) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        source(&mut client, &mut cluster, durable, &[strategy("at-least-once")]);
        if has_target {
            target(&mut client, &mut cluster, "full", true, &limit(0));
        }
        publish(&mut client, &mut cluster, 0..20);
        assert!(is_not_empty(&delete(&mut cluster.client(1), &mut cluster, "q", true)));
        let response = delete(&mut client, &mut cluster, "q", false).unwrap_or_else(|| client.method(&mut cluster).1);
        assert_eq!(response, Method::QueueDeleteOk { message_count: 20 }, "durable: {durable}, target: {has_target}");
        assert!(cluster.events.iter().any(|event| event.contains("20 of its dead letters may be lost")));
    }
}

#[test]
fn waiting_dead_letters_are_shown_refuse_publishes_and_keep_their_queue() {
    for durable in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        source(&mut client, &mut cluster, durable, &[&limit(2)[..], &[strategy("at-least-once")]].concat());
        let elsewhere = [("x-dead-letter-exchange", FieldValue::text("amq.topic"))];
        expect_declared(&mut client, &mut cluster, "other", durable, &elsewhere);
        client.confirm_select(&mut cluster);
        for number in 0..5 {
            client.publish(&mut cluster, "q", &number.to_string());
            assert_eq!(matches!(client.method(&mut cluster).1, Method::BasicAck { .. }), number < 2, "{number}");
        }
        assert_eq!(["q", "other"].map(|queue| counts(&mut cluster, queue)), [(0, 2), (0, 0)]);
        assert_eq!(delete(&mut client, &mut cluster, "other", true), Some(Method::QueueDeleteOk { message_count: 0 }));
        assert!(is_not_empty(&delete(&mut cluster.client(1), &mut cluster, "q", true)), "without a target");
        target(&mut client, &mut cluster, "full", true, &limit(1));
        cluster.run(Duration::from_secs(2));
        assert!(is_not_empty(&delete(&mut cluster.client(1), &mut cluster, "q", true)), "with a full target");
        expect_all(&mut cluster, 2, "full", 0..2);
        assert_eq!(delete(&mut client, &mut cluster, "q", true), Some(Method::QueueDeleteOk { message_count: 0 }));
    }
}

/// Both queues are at their limits, and each has dead letters for the other one.
#[test]
fn a_retry_loop_of_full_queues_does_not_lock_up() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    for (name, next, ttl) in [("q", "retry", None), ("retry", "q", Some(("x-message-ttl", FieldValue::I32(50))))] {
        let to =
            [("x-dead-letter-exchange", FieldValue::text("")), ("x-dead-letter-routing-key", FieldValue::text(next))];
        expect_declared(&mut client, &mut cluster, name, true, &[&limit(2)[..], &to, ttl.as_slice()].concat());
    }
    ["q", "q", "retry", "retry"].into_iter().for_each(|queue| client.publish(&mut cluster, queue, "m"));
    cluster.run(Duration::from_secs(1));
    client.consume(&mut cluster, "q", "c", false);
    for round in 0..40 {
        let message = client.receive(&mut cluster);
        match round < 36 {
            true => client.nack(&mut cluster, message.tag, false),
            false => client.ack(&mut cluster, message.tag, false),
        }
    }
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(1)), None);
    assert_eq!(["q", "retry"].map(|queue| counts(&mut cluster, queue)), [(0, 0); 2]);
}

#[test]
fn a_limited_queue_that_is_away_holds_up_no_other_transient_queue() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    cluster.client(2).declare_with_one_replica(&mut cluster, "away");
    assert_eq!(client.call(&mut cluster, 1, bind("away", "amq.direct", "dead")), Method::QueueBindOk {});
    set_policy(&mut cluster, "away", limited(5));
    source(&mut client, &mut cluster, false, &[]);
    target(&mut client, &mut cluster, "free", false, &[]);
    cluster.kill(2);
    publish(&mut client, &mut cluster, 0..MANY);
    cluster.run(Duration::from_secs(4));
    assert_eq!(counts(&mut cluster, "free"), (MANY, 0));
    cluster.restart(2, |_| {});
    expect_all(&mut cluster, 0, "away", 0..MANY);
}

#[test]
fn a_close_waits_for_the_dead_letters_of_an_exclusive_queue() {
    for max in [5_000, 7] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        target(&mut client, &mut cluster, "limited", true, &limit(max));
        client.call(&mut cluster, 1, declare("q", false, true));
        let to = [("dead-letter-exchange", Value::string("")), ("dead-letter-routing-key", Value::string("limited"))];
        set_policy(&mut cluster, "q", to.into());
        publish(&mut client, &mut cluster, 0..MANY);
        client.consume(&mut cluster, "q", "c", false);
        let last = (0..MANY).map(|_| client.receive(&mut cluster).tag).last().expect("some");
        let mut both = BytesMut::new();
        Method::BasicNack { delivery_tag: last, multiple: true, requeue: false }.encode(1, &mut both);
        Method::ConnectionClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 }
            .encode(0, &mut both);
        client.send_bytes(&mut cluster, both.freeze());
        assert_eq!(client.method(&mut cluster).1, Method::ConnectionCloseOk {});
        assert_eq!(counts(&mut cluster, "limited"), (MANY, 0));
        assert!(!cluster.events.iter().any(|event| event.contains("their dead letters are lost")));
    }
}

#[test]
fn waiting_dead_letters_of_an_exclusive_queue_outlive_a_cut_connection() {
    for count in [8, 300] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        target(&mut client, &mut cluster, "full", true, &limit(2));
        client.call(&mut cluster, 1, declare("q", false, true));
        set_policy(&mut cluster, "q", dying_at_once());
        publish(&mut client, &mut cluster, 0..count);
        assert_eq!(["q", "full"].map(|queue| counts(&mut cluster, queue)), [(0, count - 2), (2, 0)]);
        client.drop_connection(&mut cluster);
        cluster.run(Duration::from_secs(2));
        assert_eq!(counts(&mut cluster, "full"), (count, 0));
        assert!(queues(&mut cluster, 0, None).len() == 1, "the exclusive queue is gone");
    }
}

fn dying_at_once() -> Arguments {
    let (exchange, key) = (Value::string("amq.direct"), Value::string("dead"));
    [("dead-letter-exchange", exchange), ("dead-letter-routing-key", key), ("message-ttl", Value::I64(0))].into()
}

/// A limit that is an argument can only be raised by declaring the queue again.
#[test]
fn waiting_dead_letters_outlive_their_target_and_their_policy() {
    for (count, loses_target) in [(8, true), (8, false), (100, true)] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        expect_declared(&mut client, &mut cluster, "q", true, &[]);
        set_policy(&mut cluster, "q", dying_at_once());
        target(&mut client, &mut cluster, "full", true, &limit(2));
        publish(&mut client, &mut cluster, 0..count);
        match loses_target {
            true => {
                assert!(matches!(delete(&mut client, &mut cluster, "full", false), Some(Method::QueueDeleteOk { .. })))
            }
            false => set_policy(&mut cluster, "q", limited(1_000)),
        }
        cluster.run(Duration::from_secs(2));
        assert!(cluster.events.iter().any(|event| event.contains("queue 'q' in vhost '/' have no target any more")));
        let leader = cluster.leader_of(SOURCE).expect("led");
        cluster.kill(leader);
        cluster.run(Duration::from_secs(4));
        cluster.restart(leader, |_| {});
        cluster.wait("it is back", |cluster| cluster.member(leader).ready());
        assert_eq!(counts(&mut cluster, "q"), (0, count - 2), "{count} {loses_target}");
        match loses_target {
            true => target(&mut cluster.client(0), &mut cluster, "full", true, &limit(50)),
            false => set_policy(&mut cluster, "q", dying_at_once()),
        }
        expect_all(&mut cluster, 1, "full", if loses_target { 2..count } else { 0..count });
    }
}

/// Members of version 8 can read neither the new commands nor the new questions.
#[test]
fn limits_hold_for_dead_letters_once_all_members_are_upgraded() {
    let (old, new) = (MachineVersion(8), MachineVersion::NEWEST);
    let mut cluster = Cluster::ready_of(vec![old, new, new]);
    let mut client = cluster.client(0);
    source(&mut client, &mut cluster, true, &[strategy("at-least-once")]);
    publish(&mut client, &mut cluster, 0..5);
    assert!(is_not_empty(&delete(&mut cluster.client(1), &mut cluster, "q", true)));
    target(&mut client, &mut cluster, "full", true, &limit(3));
    cluster.run(Duration::from_secs(2));
    assert_eq!(counts(&mut cluster, "full"), (5, 0));
    cluster.restart_as(0, new);
    cluster.run(Duration::from_secs(40));
    cluster.wait("it is upgraded", |cluster| {
        cluster.events.iter().any(|it| it.contains(&format!("uses machine version {new}")))
    });
    let mut client = cluster.client(0);
    publish(&mut client, &mut cluster, 5..10);
    assert_eq!(["q", "full"].map(|queue| counts(&mut cluster, queue)), [(0, 5), (5, 0)]);
    expect_all(&mut cluster, 1, "full", 0..10);
}
