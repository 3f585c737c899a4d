//! Sessions: which messages are safe after a close-ok, what remains after an error, and what happens to deliveries.

use crate::test_cluster::{Client, Cluster, consume, declare, short};
use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, Method};
use holdfast_engine::Budgets;
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

fn connection_close() -> Method {
    Method::ConnectionClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 }
}

fn channel_close() -> Method {
    Method::ChannelClose { reply_code: 200, reply_text: short("bye"), class_id: 0, method_id: 0 }
}

/// The code and the text with which the broker closed a channel or connection.
fn refusal(method: &Method) -> (u16, String) {
    match method {
        Method::ChannelClose { reply_code, reply_text, .. }
        | Method::ConnectionClose { reply_code, reply_text, .. } => (*reply_code, reply_text.as_str().to_owned()),
        other => panic!("{other:?} instead of a close"),
    }
}

/// Publishes 100 messages to `q` without confirms, while all disks are stopped.
fn publish_while_disks_are_slow(cluster: &mut Cluster, publisher: &mut Client) {
    publisher.declare(cluster, "q");
    (0..3).for_each(|at| cluster.stall_disk(at));
    for number in 0..100 {
        publisher.publish(cluster, "q", &number.to_string());
    }
}

#[test]
fn a_connection_beyond_the_limit_is_refused_at_log_in() {
    let mut cluster = Cluster::ready_with(1, Budgets { connections: 2, ..Budgets::default() });
    let (mut first, _second) = (cluster.client(0), cluster.client(0));
    let mut third = cluster.connect(0);
    let refused = third.try_log_in(&mut cluster, "guest", "guest", "/");
    let text = "NOT_ALLOWED - connection refused: node connection limit (2) is reached";
    assert_eq!(refusal(&refused), (530, text.to_owned()));
    third.drop_connection(&mut cluster);
    first.drop_connection(&mut cluster);
    cluster.client(0);
}

#[test]
fn connections_that_have_not_logged_in_do_not_count_for_the_limit() {
    let mut cluster = Cluster::ready_with(1, Budgets { connections: 2, ..Budgets::default() });
    let _silent = [cluster.connect(0), cluster.connect(0), cluster.connect(0)];
    let _logged_in = [cluster.client(0), cluster.client(0)];
    assert_eq!(refusal(&cluster.connect(0).try_log_in(&mut cluster, "guest", "guest", "/")).0, 530);
}

#[test]
fn channel_close_ok_waits_until_publishes_are_durable() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(2);
    publish_while_disks_are_slow(&mut cluster, &mut publisher);
    publisher.send(&mut cluster, 1, channel_close());
    assert_eq!(publisher.method_within(&mut cluster, Duration::from_millis(200)), None);
    (0..3).for_each(|at| cluster.resume_disk(at));
    assert_eq!(publisher.method(&mut cluster).1, Method::ChannelCloseOk {});
    assert_eq!(cluster.client(0).declare(&mut cluster, "q"), (100, 0));
}

#[test]
fn connection_close_ok_waits_for_publishes_of_failed_channels() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(2);
    publish_while_disks_are_slow(&mut cluster, &mut publisher);
    publisher.publish_to(&mut cluster, "none", "k", false, "nowhere");
    assert_eq!(refusal(&publisher.method(&mut cluster).1).0, 404);
    publisher.send(&mut cluster, 1, Method::ChannelCloseOk {});
    publisher.send(&mut cluster, 0, connection_close());
    assert_eq!(publisher.method_within(&mut cluster, Duration::from_millis(200)), None);
    (0..3).for_each(|at| cluster.resume_disk(at));
    assert_eq!(publisher.method(&mut cluster).1, Method::ConnectionCloseOk {});
    assert_eq!(cluster.client(0).declare(&mut cluster, "q"), (100, 0));
}

#[test]
fn a_channel_drops_everything_after_a_failed_publish() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    cluster.cut(0, 1);
    cluster.cut(0, 2);
    cluster.run(Duration::from_secs(5));
    publisher.publish(&mut cluster, "q", "before");
    publisher.publish_to(&mut cluster, "none", "k", false, "nowhere");
    publisher.publish(&mut cluster, "q", "after");
    cluster.repair();
    assert_eq!(refusal(&publisher.method(&mut cluster).1).0, 404);
    let mut reader = cluster.client(1);
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("before"));
    assert_eq!(reader.get(&mut cluster, "q"), None);
}

#[test]
fn a_log_in_without_a_quorum_is_refused_with_a_reason() {
    let mut cluster = Cluster::ready(3);
    cluster.kill(1);
    cluster.kill(2);
    cluster.run(Duration::from_secs(5));
    let mut client = cluster.connect(0);
    let (code, text) = refusal(&client.try_log_in(&mut cluster, "guest", "guest", "/"));
    assert_eq!(code, 320);
    assert!(text.contains("not in touch with a majority"), "{text}");
}

#[test]
fn a_member_without_a_quorum_says_so_once_in_each_outage() {
    let mut cluster = Cluster::ready(3);
    for outages in 1..=2 {
        cluster.cut(0, 1);
        cluster.cut(0, 2);
        cluster.run(Duration::from_secs(25));
        let lines = cluster.events.iter().filter(|line| line.contains("has had no quorum for 5 s")).count();
        assert_eq!(lines, outages, "{:#?}", cluster.events);
        cluster.repair();
        cluster.run(Duration::from_secs(5));
    }
}

#[test]
fn a_get_is_answered_when_its_reply_is_lost_with_the_queue() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(0);
    assert!(matches!(owner.call(&mut cluster, 1, declare("t", false, false)), Method::QueueDeclareOk { .. }));
    owner.publish(&mut cluster, "t", "one");
    let mut getter = cluster.client(1);
    cluster.losses.push((0, 1, 0));
    getter.send(&mut cluster, 1, Method::BasicGet { queue: short("t"), no_ack: false });
    cluster.settle();
    cluster.losses.clear();
    let delete = Method::QueueDelete { queue: short("t"), if_unused: false, if_empty: false, no_wait: false };
    assert!(matches!(owner.call(&mut cluster, 1, delete), Method::QueueDeleteOk { .. }));
    assert_eq!(refusal(&getter.method(&mut cluster).1).0, 404);
}

/// Publishes to `q` ten times a second until `other` receives a method. Returns that method, and how long it took.
fn publish_until_heard(cluster: &mut Cluster, publisher: &mut Client, other: &mut Client) -> (Method, Duration) {
    let begun = cluster.now;
    for number in 1..=100 {
        publisher.publish(cluster, "q", "more");
        publisher.wait_confirmed(cluster, number);
        if let Some(method) = other.methods(cluster).into_iter().next() {
            return (method, cluster.now.since(begun));
        }
        cluster.run(Duration::from_millis(100));
    }
    panic!("nothing within {:?}; events: {:#?}", cluster.now.since(begun), cluster.events);
}

/// Regression: a member without a lease dropped the answer to a `basic.get`. The queue went on to confirm messages of
/// other clients, so the member assumed that it had missed nothing. The client waited for ever.
#[test]
fn a_get_answered_without_a_lease_is_delivered_with_the_next_lease() {
    let mut cluster = Cluster::ready(3);
    let metadata = cluster.leader_of(RaftGroupId::META).expect("a leader");
    let (gateway, holder) = ((metadata + 1) % 3, (metadata + 2) % 3);
    let mut owner = cluster.client(holder);
    owner.declare_with_one_replica(&mut cluster, "q");
    owner.publish(&mut cluster, "q", "one");
    let (mut getter, mut publisher) = (cluster.client(gateway), cluster.client(gateway));
    publisher.confirm_select(&mut cluster);
    // The queue's only disk is stopped, so the answer comes late. The same disk delays the election of group 0's
    // leader, so the answer comes before the new lease.
    cluster.stall_disk(holder);
    getter.send(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
    cluster.settle();
    cluster.kill(metadata);
    cluster.run(Duration::from_secs(4));
    cluster.resume_disk(holder);
    assert!(!cluster.member(gateway).health().quorum, "the answer comes before the lease");
    assert_eq!(getter.methods(&mut cluster), []);
    cluster.wait("it has a lease", |cluster| cluster.member(gateway).health().quorum);
    let (answer, took) = publish_until_heard(&mut cluster, &mut publisher, &mut getter);
    assert!(matches!(answer, Method::BasicGetOk { .. }), "{answer:?}");
    assert!(took < Duration::from_millis(500), "{took:?}");
}

/// Regression: a `basic.get` was repeated only after the queue had confirmed nothing for two seconds. This never
/// happens while other clients publish.
#[test]
fn a_lost_get_answer_is_repeated_while_others_publish() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(0);
    owner.declare(&mut cluster, "q");
    owner.publish(&mut cluster, "q", &"x".repeat(2_000));
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let gateway = (leader + 1) % 3;
    let (mut getter, mut publisher) = (cluster.client(gateway), cluster.client(gateway));
    publisher.confirm_select(&mut cluster);
    cluster.losses.push((leader, gateway, 2_000));
    getter.send(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
    cluster.settle();
    cluster.losses.clear();
    let (answer, took) = publish_until_heard(&mut cluster, &mut publisher, &mut getter);
    assert!(matches!(answer, Method::BasicGetOk { .. }), "{answer:?}");
    assert!(took < Duration::from_secs(3), "{took:?}");
}

#[test]
fn deliveries_lost_with_a_cancel_ok_return_to_the_queue() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let (gateway, third) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut consumer = cluster.client(gateway);
    consumer.consume(&mut cluster, "q", "c", false);
    cluster.losses.push((leader, gateway, 0));
    let mut other = if leader == 0 { publisher } else { cluster.client(third) };
    for number in 1..=10 {
        other.publish(&mut cluster, "q", &number.to_string());
    }
    cluster.settle();
    consumer.send(&mut cluster, 1, Method::BasicCancel { consumer_tag: short("c"), no_wait: false });
    cluster.run(Duration::from_millis(50));
    cluster.kill(leader);
    cluster.losses.clear();
    let cancelled = Method::BasicCancelOk { consumer_tag: short("c") };
    assert_eq!(consumer.method(&mut cluster).1, cancelled);
    let mut reader = cluster.client(third);
    for number in 1..=10 {
        assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body), Some(number.to_string()));
    }
}

#[test]
fn an_auto_delete_queue_can_be_declared_anew_during_its_deletion() {
    let mut cluster = Cluster::ready(3);
    let auto_delete = || Method::QueueDeclare {
        queue: short("auto"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: true,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    let mut first = cluster.client(0);
    assert!(matches!(first.call(&mut cluster, 1, auto_delete()), Method::QueueDeclareOk { .. }));
    first.publish(&mut cluster, "auto", "old");
    first.consume(&mut cluster, "auto", "c", false);
    first.receive(&mut cluster);
    let mut second = cluster.client(1);
    // Both requests are under way at the same time: the queue is deleted in its own group, but still in the metadata.
    first.send(&mut cluster, 1, Method::BasicCancel { consumer_tag: short("c"), no_wait: false });
    second.send(&mut cluster, 1, auto_delete());
    match second.method(&mut cluster).1 {
        Method::QueueDeclareOk { message_count, consumer_count, .. } => {
            assert_eq!((message_count, consumer_count), (0, 0));
        }
        other => panic!("{other:?} instead of declare-ok"),
    }
    cluster.run(Duration::from_secs(1));
    second.confirm_select(&mut cluster);
    second.publish(&mut cluster, "auto", "new");
    second.wait_confirmed(&mut cluster, 1);
    assert_eq!(second.get(&mut cluster, "auto").map(|message| message.body).as_deref(), Some("new"));
}

#[test]
fn an_auto_delete_queue_goes_with_its_last_consumer() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    let declare = Method::QueueDeclare {
        queue: short("auto"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: true,
        no_wait: false,
        arguments: FieldTable::default(),
    };
    assert!(matches!(client.call(&mut cluster, 1, declare), Method::QueueDeclareOk { .. }));
    client.consume(&mut cluster, "auto", "one", false);
    let mut other = cluster.client(2);
    other.consume(&mut cluster, "auto", "two", false);
    let cancel = Method::BasicCancel { consumer_tag: short("one"), no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, cancel), Method::BasicCancelOk { consumer_tag: short("one") });
    client.publish_to(&mut cluster, "", "auto", true, "kept");
    assert_eq!(other.receive(&mut cluster).body, "kept");
    other.drop_connection(&mut cluster);
    cluster.run(Duration::from_millis(200));
    client.publish_to(&mut cluster, "", "auto", true, "late");
    assert_eq!(client.returned(&mut cluster).0, 312);
}

/// Regression: the client was told that its consumer was cancelled, but never got the answer to its consume request.
#[test]
fn a_consume_is_answered_although_its_queue_is_deleted() {
    let mut cluster = Cluster::ready(3);
    let (gateway, owner) = (0, 1);
    let declare = declare("q", false, false);
    assert!(matches!(cluster.client(owner).call(&mut cluster, 1, declare), Method::QueueDeclareOk { .. }));
    let mut client = cluster.client(gateway);
    assert_eq!(client.get(&mut cluster, "q"), None);
    cluster.stopped.push((owner, gateway));
    client.send(&mut cluster, 1, consume("q", "c", false));
    cluster.settle();
    let delete = AdminAction::DeleteQueue { vhost: "/".into(), name: "q".into() };
    assert_eq!(cluster.admin(gateway, delete), Ok(AdminReply::Done));
    cluster.let_through(owner, gateway);
    cluster.run(Duration::from_secs(1));
    let consumer_tag = short("c");
    let expected = [
        Method::BasicConsumeOk { consumer_tag: consumer_tag.clone() },
        Method::BasicCancel { consumer_tag, no_wait: true },
    ];
    assert_eq!(client.methods(&mut cluster), expected);
    assert_eq!(client.call(&mut cluster, 1, Method::ConfirmSelect { no_wait: false }), Method::ConfirmSelectOk {});
}

/// Clients fail if they get a message for a consumer before its consume-ok.
#[test]
fn consume_ok_precedes_the_first_message_even_when_it_was_lost() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let gateway = (leader + 1) % 3;
    let mut publisher = cluster.client(leader);
    let mut consumer = cluster.client(gateway);
    assert_eq!(consumer.get(&mut cluster, "q"), None);
    cluster.losses.push((leader, gateway, 0));
    consumer.send(&mut cluster, 1, consume("q", "c", false));
    cluster.settle();
    cluster.losses.clear();
    for number in 1..=3 {
        publisher.publish(&mut cluster, "q", &number.to_string());
        cluster.run(Duration::from_millis(100));
    }
    assert_eq!(consumer.method(&mut cluster).1, Method::BasicConsumeOk { consumer_tag: short("c") });
    for number in 1..=3 {
        assert_eq!(consumer.receive(&mut cluster).body, number.to_string());
    }
}

#[test]
fn an_exclusive_consumer_excludes_those_on_other_members() {
    let mut cluster = Cluster::ready(3);
    let mut owner = cluster.client(0);
    owner.declare(&mut cluster, "q");
    let exclusive = |tag: &str| match consume("q", tag, false) {
        Method::BasicConsume { queue, consumer_tag, no_local, no_ack, no_wait, arguments, .. } => {
            Method::BasicConsume { queue, consumer_tag, no_local, no_ack, exclusive: true, no_wait, arguments }
        }
        other => other,
    };
    let consuming = |tag: &str| Method::BasicConsumeOk { consumer_tag: short(tag) };
    assert_eq!(owner.call(&mut cluster, 1, exclusive("c")), consuming("c"));
    for method in [consume("q", "d", false), exclusive("d")] {
        let mut other = cluster.client(1);
        assert_eq!(refusal(&other.call(&mut cluster, 1, method)).0, 403);
    }
    owner.drop_connection(&mut cluster);
    let mut next = cluster.client(2);
    assert_eq!(next.call(&mut cluster, 1, exclusive("c")), consuming("c"));
}

#[test]
fn recover_requeues_unacked_messages_as_redelivered() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    for body in ["one", "two", "three"] {
        client.publish(&mut cluster, "q", body);
    }
    let one = client.get(&mut cluster, "q").expect("one");
    client.get(&mut cluster, "q").expect("two");
    client.ack(&mut cluster, one.tag, false);
    let recover = Method::BasicRecover { requeue: true };
    assert_eq!(client.call(&mut cluster, 1, recover), Method::BasicRecoverOk {});
    let mut other = cluster.client(2);
    let two = other.get(&mut cluster, "q").expect("two again");
    assert_eq!((two.body.as_str(), two.redelivered), ("two", true));
    let three = other.get(&mut cluster, "q").expect("three");
    assert_eq!((three.body.as_str(), three.redelivered), ("three", false));
}

#[test]
fn a_rejected_message_returns_only_with_requeue() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    for body in ["one", "two"] {
        client.publish(&mut cluster, "q", body);
    }
    let (one, two) = (client.get(&mut cluster, "q").expect("one"), client.get(&mut cluster, "q").expect("two"));
    client.send(&mut cluster, 1, Method::BasicReject { delivery_tag: one.tag, requeue: true });
    client.send(&mut cluster, 1, Method::BasicReject { delivery_tag: two.tag, requeue: false });
    let again = client.get(&mut cluster, "q").expect("one again");
    assert_eq!((again.body.as_str(), again.redelivered), ("one", true));
    assert_eq!(client.get(&mut cluster, "q"), None);
}

#[test]
fn messages_of_a_cancelled_consumer_can_still_be_acked() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    for body in ["one", "two"] {
        client.publish(&mut cluster, "q", body);
    }
    client.consume(&mut cluster, "q", "c", false);
    let (one, two) = (client.receive(&mut cluster), client.receive(&mut cluster));
    let cancel = Method::BasicCancel { consumer_tag: short("c"), no_wait: false };
    assert_eq!(client.call(&mut cluster, 1, cancel), Method::BasicCancelOk { consumer_tag: short("c") });
    client.publish(&mut cluster, "q", "three");
    client.ack(&mut cluster, one.tag, false);
    client.nack(&mut cluster, two.tag, true);
    let bodies = [client.get(&mut cluster, "q"), client.get(&mut cluster, "q")].map(|it| it.expect("a message").body);
    assert_eq!(bodies, ["two", "three"]);
    assert_eq!(client.get(&mut cluster, "q"), None);
}

#[test]
fn missed_heartbeats_close_a_client_and_requeue_its_messages() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "q");
    publisher.publish(&mut cluster, "q", "one");
    let mut silent = cluster.connect(1);
    silent.heartbeat_s = 1;
    silent.log_in(&mut cluster, "guest", "guest", "/");
    silent.open_channel(&mut cluster, 1);
    silent.consume(&mut cluster, "q", "c", false);
    assert_eq!(silent.receive(&mut cluster).body, "one");
    cluster.run(Duration::from_millis(400));
    assert_eq!(cluster.member(1).awake_sessions(), 0);
    cluster.run(Duration::from_millis(1_100));
    assert!(!silent.is_closed(&cluster));
    cluster.run(Duration::from_secs(1));
    assert!(silent.is_closed(&cluster));
    let again = publisher.get(&mut cluster, "q").expect("it came back");
    assert_eq!((again.body.as_str(), again.redelivered), ("one", true));
}

#[test]
fn a_channel_wide_prefetch_leaves_messages_to_other_workers() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    publisher.declare(&mut cluster, "jobs");
    let mut workers = [cluster.client(1), cluster.client(2)];
    for worker in &mut workers {
        let qos = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
        assert_eq!(worker.call(&mut cluster, 1, qos), Method::BasicQosOk {});
        worker.consume(&mut cluster, "jobs", "c", false);
    }
    for number in 0..50 {
        publisher.publish(&mut cluster, "jobs", &number.to_string());
    }
    let [one, two] = &mut workers;
    let (first, other) = (one.receive(&mut cluster), two.receive(&mut cluster));
    one.expect_silence(&mut cluster);
    assert_eq!(publisher.declare(&mut cluster, "jobs"), (48, 2));
    // The first worker is busy with one message. The second one gets all others.
    let mut done = other;
    for _ in 0..48 {
        two.ack(&mut cluster, done.tag, false);
        done = two.receive(&mut cluster);
        assert!(!done.redelivered);
    }
    two.ack(&mut cluster, done.tag, false);
    one.drop_connection(&mut cluster);
    let last = two.receive(&mut cluster);
    assert_eq!((last.body, last.redelivered), (first.body, true));
}

/// A worker that shares a prefetch of 1 between the empty queues `a` and `b`. If `late`, the prefetch is set after its
/// consumers have started.
fn worker_of_two(cluster: &mut Cluster, at: usize, late: bool) -> Client {
    let mut worker = cluster.client(at);
    let shared = Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true };
    let first = Method::BasicQos { prefetch_size: 0, prefetch_count: 5, global: false };
    assert_eq!(worker.call(cluster, 1, if late { first } else { shared.clone() }), Method::BasicQosOk {});
    for queue in ["a", "b"] {
        worker.consume(cluster, queue, queue, false);
    }
    assert_eq!(worker.call(cluster, 1, shared), Method::BasicQosOk {});
    worker
}

/// Publishes ten messages to each of the queues `a` and `b`.
fn publish_to_two(cluster: &mut Cluster, publisher: &mut Client) {
    for number in 0..10 {
        for queue in ["a", "b"] {
            publisher.publish(cluster, queue, &format!("{queue}{number}"));
        }
    }
}

/// Regression: while a worker was busy for hours with a message of one queue, its member kept a message of the other
/// queue for it. Idle workers did not get that message.
#[test]
fn a_channel_wide_prefetch_leaves_other_queues_to_other_workers() {
    for late in [false, true] {
        let mut cluster = Cluster::ready(3);
        let mut publisher = cluster.client(0);
        for queue in ["a", "b"] {
            publisher.declare(&mut cluster, queue);
        }
        let mut slow = worker_of_two(&mut cluster, 1, late);
        let mut other = worker_of_two(&mut cluster, 2, late);
        publish_to_two(&mut cluster, &mut publisher);
        let first = slow.receive(&mut cluster).body;
        let mut done: Vec<String> = Vec::new();
        for _ in 0..19 {
            let next = other.receive(&mut cluster);
            other.ack(&mut cluster, next.tag, false);
            done.push(next.body);
        }
        done.push(first);
        done.sort_unstable();
        done.dedup();
        assert_eq!(done.len(), 20, "{done:?}");
        slow.expect_silence(&mut cluster);
    }
}

/// A message without capacity in the shared prefetch returns to its queue. If the queues did not take turns, the faster
/// one would always get the capacity.
#[test]
fn a_busy_worker_takes_turns_between_its_queues() {
    let mut cluster = Cluster::ready(3);
    let mut publisher = cluster.client(0);
    for queue in ["a", "b"] {
        publisher.declare(&mut cluster, queue);
    }
    let mut worker = worker_of_two(&mut cluster, 1, false);
    publish_to_two(&mut cluster, &mut publisher);
    let mut bodies = Vec::new();
    for _ in 0..8 {
        let task = worker.receive(&mut cluster);
        cluster.run(Duration::from_secs(3));
        worker.ack(&mut cluster, task.tag, false);
        bodies.push(task.body);
    }
    let of_a: Vec<_> = bodies.iter().filter(|body| body.starts_with('a')).collect();
    assert!((3..=5).contains(&of_a.len()), "{bodies:?}");
    assert!(of_a.is_sorted(), "{bodies:?}");
}

#[test]
fn a_channel_wide_prefetch_can_change_while_consuming() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let qos = |prefetch_count| Method::BasicQos { prefetch_size: 0, prefetch_count, global: true };
    assert_eq!(client.call(&mut cluster, 1, qos(2)), Method::BasicQosOk {});
    client.consume(&mut cluster, "q", "c", false);
    let mut publisher = cluster.client(1);
    for number in 0..200 {
        publisher.publish(&mut cluster, "q", &number.to_string());
    }
    for number in 0..2 {
        assert_eq!(client.receive(&mut cluster).body, number.to_string());
    }
    client.expect_silence(&mut cluster);
    client.send(&mut cluster, 1, qos(5));
    assert_eq!(client.method(&mut cluster).1, Method::BasicQosOk {});
    for number in 2..5 {
        assert_eq!(client.receive(&mut cluster).body, number.to_string());
    }
    client.expect_silence(&mut cluster);
    client.send(&mut cluster, 1, qos(0));
    assert_eq!(client.method(&mut cluster).1, Method::BasicQosOk {});
    for number in 5..200 {
        assert_eq!(client.receive(&mut cluster).body, number.to_string());
    }
}

#[test]
fn a_refused_client_is_logged_with_the_reason() {
    let mut cluster = Cluster::ready(1);
    let mut tls = cluster.connect(0);
    tls.send_bytes(&mut cluster, Bytes::from_static(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"));
    let mut http = cluster.connect(0);
    http.send_bytes(&mut cluster, Bytes::from_static(b"GET / HTTP/1.1\r\n\r\n"));
    let mut nowhere = cluster.connect(0);
    assert_eq!(refusal(&nowhere.try_log_in(&mut cluster, "guest", "guest", "/none")).0, 530);
    let mut garbage = cluster.client(0);
    garbage.send_bytes(&mut cluster, Bytes::from_static(b"\x07\x00\x01\x00\x00\x00\x00\xce"));
    cluster.run(Duration::from_millis(100));
    let wanted = [
        "client 1: it does not speak AMQP 0-9-1: it began with \"\\x16\\x03\\x01\\x02\\x00\\x01\\x00\\x01\" (TLS",
        "client 2: it does not speak AMQP 0-9-1: it began with \"GET / HT\" (text, such as HTTP)",
        "client 3: 530 NOT_ALLOWED - vhost '/none' not found",
        "client 4: 501 FRAME_ERROR - unknown frame type 7",
    ];
    for text in wanted {
        let lines = cluster.events.iter().filter(|line| line.contains(text)).count();
        assert_eq!(lines, 1, "{text}: {:#?}", cluster.events);
    }
}
