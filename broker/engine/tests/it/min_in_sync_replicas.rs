//! `min-in-sync-replicas`: a confirmed message is on as many disks as its queue requires. A publish that cannot reach
//! so many is refused.

use crate::test_cluster::{Client, Cluster, publish_frames};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply, GroupReport};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

fn ready(members: usize, min_in_sync_replicas: u8) -> Cluster {
    let mut cluster = Cluster::blank(members);
    cluster.default_min_in_sync_replicas = min_in_sync_replicas;
    assert_eq!(cluster.bootstrap("c1"), Ok(AdminReply::Done));
    cluster.wait("all members are ready", |cluster| (0..members).all(|at| cluster.member(at).ready()));
    cluster
}

/// A client on member 0 in confirm mode. It has declared `q`, which member 0 leads.
fn publisher(cluster: &mut Cluster) -> Client {
    let mut client = cluster.client(0);
    client.declare(cluster, "q");
    client.confirm_select(cluster);
    assert_eq!(cluster.leader_of(QUEUE), Some(0));
    client
}

fn cut_off(cluster: &mut Cluster, member: usize, members: usize) {
    for other in (0..members).filter(|other| *other != member) {
        cluster.cut(member, other);
    }
}

fn nack(delivery_tag: u64) -> Option<Method> {
    Some(Method::BasicNack { delivery_tag, multiple: false, requeue: false })
}

fn ack(delivery_tag: u64) -> Option<Method> {
    Some(Method::BasicAck { delivery_tag, multiple: false })
}

fn connection_close() -> Method {
    Method::ConnectionClose {
        reply_code: 200,
        reply_text: crate::test_cluster::short("bye"),
        class_id: 0,
        method_id: 0,
    }
}

fn report(cluster: &mut Cluster, member: usize) -> GroupReport {
    match cluster.admin(member, AdminAction::Groups { limit: 10 }) {
        Ok(AdminReply::Groups(groups)) => groups.into_iter().find(|group| group.id == QUEUE.0).expect("here"),
        other => panic!("{other:?} instead of groups"),
    }
}

#[test]
fn publishes_are_confirmed_with_all_replicas_in_sync() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    for number in 1..=20 {
        client.publish(&mut cluster, "q", &number.to_string());
    }
    client.wait_confirmed(&mut cluster, 20);
    let group = report(&mut cluster, 0);
    assert_eq!((group.in_sync_replicas, group.min_in_sync_replicas), (Some(3), 3));
    assert_eq!(report(&mut cluster, 1).in_sync_replicas, None, "only the leader knows");
    cluster.wait("the group sleeps", |cluster| {
        cluster.member(0).host().and_then(|host| host.status(QUEUE)).is_some_and(|status| status.quiesced)
    });
}

#[test]
fn a_publish_is_refused_with_too_few_replicas_in_sync() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    let mut elsewhere = cluster.client(1);
    elsewhere.confirm_select(&mut cluster);
    cluster.kill(2);
    cluster.run(Duration::from_secs(1));
    client.publish(&mut cluster, "q", "refused");
    elsewhere.publish(&mut cluster, "q", "refused too");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), nack(1));
    assert_eq!(elsewhere.method_within(&mut cluster, Duration::from_millis(50)), nack(1));
    assert_eq!(client.declare(&mut cluster, "q"), (0, 0), "nothing was appended");
    let group = report(&mut cluster, 0);
    assert_eq!((group.in_sync_replicas, group.min_in_sync_replicas), (Some(2), 3));
    // Without confirms there is no nack, so the broker closes the channel with an error.
    let mut plain = cluster.client(1);
    plain.publish(&mut cluster, "q", "refused as well");
    let Method::ChannelClose { reply_code: 406, reply_text, .. } = plain.method(&mut cluster).1 else {
        panic!("the channel ends");
    };
    assert!(reply_text.as_str().contains("2 replicas in sync and needs 3"), "{reply_text}");
}

/// Without a majority, no leader can tell how many replicas are in sync. The gateway then refuses publishes to queues
/// that require copies. Publishes to other queues wait for a leader.
#[test]
fn publishes_wait_for_a_majority_unless_the_queue_requires_copies() {
    for (members, asked_for) in [(3, 2), (3, 0), (5, 2)] {
        let mut cluster = ready(members, asked_for);
        let mut client = publisher(&mut cluster);
        client.publish(&mut cluster, "q", "kept");
        client.wait_confirmed(&mut cluster, 1);
        cluster.kill(1);
        cluster.run(Duration::from_secs(2));
        client.publish(&mut cluster, "q", "kept too");
        client.wait_confirmed(&mut cluster, 2);
        (2..=members / 2 + 1).for_each(|at| cluster.kill(at));
        // The first publish comes before the loss of the majority is noticed, the second one after it.
        client.publish(&mut cluster, "q", "early");
        cluster.run(Duration::from_secs(5));
        client.publish(&mut cluster, "q", "late");
        let nacked = |cluster: &mut Cluster, client: &mut Client| -> Vec<u64> {
            let tag = |method: &Method| match method {
                Method::BasicNack { delivery_tag, .. } => Some(*delivery_tag),
                _ => None,
            };
            client.methods(cluster).iter().filter_map(tag).collect()
        };
        cluster.run(Duration::from_secs(1));
        assert_eq!(nacked(&mut cluster, &mut client), if asked_for > 0 { vec![4] } else { vec![] });
        cluster.run(Duration::from_secs(7));
        assert_eq!(
            nacked(&mut cluster, &mut client),
            if asked_for > 0 { vec![3] } else { vec![] },
            "after ten seconds"
        );
        cluster.restart(1, |_| ());
        cluster.wait("the queue is led", |cluster| cluster.leader_of(QUEUE).is_some());
        cluster.run(Duration::from_secs(3));
        client.publish(&mut cluster, "q", "after");
        let last = |methods: Vec<Method>| matches!(methods.last(), Some(Method::BasicAck { delivery_tag: 5, .. }));
        cluster.run(Duration::from_secs(3));
        assert!(last(client.methods(&mut cluster)), "it goes on by itself");
        let mut bodies = Vec::new();
        while let Some(message) = client.get(&mut cluster, "q") {
            bodies.push(message.body);
        }
        let refused_ones = bodies.iter().filter(|body| *body == "late").count();
        assert_eq!(refused_ones, usize::from(asked_for == 0), "{bodies:?}");
    }
}

/// Regression: after a refused publish, the broker stopped reading from the client, because the client's next
/// acknowledgements waited for the majority.
#[test]
fn a_refused_publish_does_not_stop_reading_from_the_client() {
    let mut cluster = ready(3, 2);
    let mut client = publisher(&mut cluster);
    for number in 1..=3 {
        client.publish(&mut cluster, "q", "kept");
        client.wait_confirmed(&mut cluster, number);
    }
    let received: Vec<u64> = (0..3).map(|_| client.get(&mut cluster, "q").expect("a message").tag).collect();
    [1, 2].into_iter().for_each(|at| cluster.kill(at));
    cluster.run(Duration::from_secs(5));
    for (number, tag) in (4..).zip(received) {
        client.publish(&mut cluster, "q", "refused");
        client.ack(&mut cluster, tag, false);
        assert_eq!(client.method_within(&mut cluster, Duration::from_millis(100)), nack(number));
    }
}

/// The client sends a publish and then an invalid acknowledgement, for which the broker closes the channel. The client
/// can no longer be told that the publish was refused. If it closes its connection later, the broker's close-ok says
/// that everything published is stored. So the message must be stored.
#[test]
fn a_publish_is_stored_when_its_refusal_cannot_be_reported() {
    let mut cluster = ready(3, 3);
    publisher(&mut cluster);
    let mut plain = cluster.client(1);
    cluster.kill(2);
    cluster.run(Duration::from_secs(1));
    let ack_of_nothing = Method::BasicAck { delivery_tag: 7, multiple: false }.to_frame(1);
    plain.send_bytes(&mut cluster, [publish_frames("", "q", false, "kept"), ack_of_nothing].concat().into());
    let Method::ChannelClose { reply_text, .. } = plain.method(&mut cluster).1 else { panic!("the channel ends") };
    assert!(reply_text.as_str().contains("unknown delivery tag"), "{reply_text}");
    cluster.restart(2, |_| ());
    cluster.run(Duration::from_secs(5));
    let mut reader = cluster.client(0);
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("kept"));
}

/// Regression: a member that had died before the leader's start did not count as silent. The leader nacked each publish
/// only after ten seconds.
#[test]
fn a_new_leader_refuses_publishes_that_need_a_dead_member() {
    let mut cluster = ready(3, 3);
    drop(publisher(&mut cluster));
    cluster.kill(2);
    cluster.run(Duration::from_secs(2));
    for at in [0, 1] {
        cluster.kill(at);
    }
    for at in [0, 1] {
        cluster.restart(at, |_| ());
    }
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some() && cluster.member(0).ready());
    cluster.run(Duration::from_secs(4));
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "q", "refused");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), nack(1));
    assert_eq!(client.declare(&mut cluster, "q"), (0, 0), "nothing was appended");
}

#[test]
fn a_gateway_that_was_cut_off_learns_that_enough_replicas_are_back() {
    let mut cluster = ready(3, 3);
    drop(publisher(&mut cluster));
    let mut elsewhere = cluster.client(1);
    elsewhere.confirm_select(&mut cluster);
    cut_off(&mut cluster, 2, 3);
    cluster.run(Duration::from_secs(2));
    elsewhere.publish(&mut cluster, "q", "refused");
    assert_eq!(elsewhere.method_within(&mut cluster, Duration::from_millis(50)), nack(1));
    // The link between the leader and this gateway breaks when the third member comes back.
    cluster.repair();
    cluster.cut(0, 1);
    cluster.run(Duration::from_secs(4));
    cluster.repair();
    cluster.run(Duration::from_secs(1));
    elsewhere.publish(&mut cluster, "q", "on three disks");
    assert_eq!(elsewhere.method_within(&mut cluster, Duration::from_millis(500)), ack(2));
}

#[test]
fn the_default_of_min_in_sync_replicas_can_change_at_runtime() {
    let mut cluster = ready(3, 0);
    let mut client = publisher(&mut cluster);
    cluster.kill(2);
    cluster.run(Duration::from_secs(1));
    client.publish(&mut cluster, "q", "on two disks");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), ack(1));
    let put = |min| AdminAction::PutReplication { default_min_in_sync_replicas: min };
    assert_eq!(cluster.admin(1, put(3)), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(100));
    client.publish(&mut cluster, "q", "refused");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), nack(2));
    assert_eq!(cluster.admin(1, put(2)), Ok(AdminReply::Done));
    client.publish(&mut cluster, "q", "on two disks again");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), ack(3));
    assert!(cluster.admin(1, put(8)).is_err_and(|error| error.error.contains("at most 7 replicas")));
}

#[test]
fn a_publish_on_too_few_disks_is_nacked_after_ten_seconds() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    cut_off(&mut cluster, 2, 3);
    client.publish(&mut cluster, "q", "on two disks");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(9_900)), None, "a majority is not enough");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(300)), nack(1));
    assert_eq!(client.get(&mut cluster, "q").map(|message| message.body).as_deref(), Some("on two disks"));
}

/// Regression: the client got no error for messages that were on too few disks. The broker did not read from it again
/// until the missing replica was back.
#[test]
fn a_client_without_confirms_is_read_again_when_copies_are_missing() {
    let mut cluster = ready(3, 3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cut_off(&mut cluster, 2, 3);
    let body = "x".repeat(60_000);
    for _ in 0..300 {
        client.publish(&mut cluster, "q", &body);
    }
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(12)), None);
    client.publish(&mut cluster, "q", "refused");
    let told = client.method_within(&mut cluster, Duration::from_millis(50));
    assert!(matches!(told, Some(Method::ChannelClose { reply_code: 406, .. })), "{told:?}");
}

#[test]
fn a_confirm_follows_when_the_missing_replica_returns_in_time() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    let mut elsewhere = cluster.client(1);
    elsewhere.confirm_select(&mut cluster);
    cut_off(&mut cluster, 2, 3);
    client.publish(&mut cluster, "q", "from the leader's member");
    elsewhere.publish(&mut cluster, "q", "from another one");
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(4)), None);
    cluster.repair();
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(1)), ack(1));
    assert_eq!(elsewhere.method_within(&mut cluster, Duration::from_secs(1)), ack(1));
    client.publish(&mut cluster, "q", "as before");
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(50)), ack(2));
}

#[test]
fn a_new_leader_sends_the_confirms_its_predecessor_held_back() {
    let mut cluster = ready(5, 4);
    let mut client = publisher(&mut cluster);
    cut_off(&mut cluster, 3, 5);
    cut_off(&mut cluster, 4, 5);
    client.publish(&mut cluster, "q", "on three disks");
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(2)), None);
    let transfer = AdminAction::Transfer { group: QUEUE, to: "m1".into() };
    assert_eq!(cluster.admin(0, transfer), Ok(AdminReply::Done));
    cluster.wait("the other member leads", |cluster| cluster.leader_of(QUEUE) == Some(1));
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(3)), None, "still on three disks");
    cluster.repair();
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(2)), ack(1));
}

#[test]
fn close_ok_waits_for_unconfirmed_publishes() {
    let mut cluster = ready(3, 3);
    drop(publisher(&mut cluster));
    let mut plain = cluster.client(1);
    cut_off(&mut cluster, 2, 3);
    plain.publish(&mut cluster, "q", "without confirms");
    plain.send(&mut cluster, 0, connection_close());
    assert_eq!(plain.method_within(&mut cluster, Duration::from_secs(12)), None);
    cluster.repair();
    assert_eq!(plain.method_within(&mut cluster, Duration::from_secs(3)), Some(Method::ConnectionCloseOk {}));
}

/// Sets a policy that places `q` on the first two members and requires both of them for a confirm.
fn settle_for_two(cluster: &mut Cluster) {
    let names = ["m0", "m1"].map(Value::string).to_vec();
    let definition = Arguments::from([
        ("ha-mode", Value::string("nodes")),
        ("ha-params", Value::Array(names)),
        ("min-in-sync-replicas", Value::I64(2)),
    ]);
    let policy = NewPolicy { pattern: "^q$".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".to_owned(), "p".to_owned());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
}

/// Regression: after a policy had lowered the number of required copies, waiting publishes and dead letters still
/// waited for the old number, which the queue could not reach any more.
#[test]
fn lowering_min_in_sync_replicas_releases_waiting_publishes() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    let mut source = crate::test_cluster::declare("source", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut source {
        let to = [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", "q")];
        *arguments = FieldTable::from_entries(to.map(|(name, to)| (name, FieldValue::text(to)))).expect("short names");
    }
    assert!(matches!(client.call(&mut cluster, 1, source), Method::QueueDeclareOk { .. }));
    client.publish(&mut cluster, "source", "refused");
    client.wait_confirmed(&mut cluster, 1);
    let refused = client.get(&mut cluster, "source").expect("just published");
    let mut plain = cluster.client(1);
    cut_off(&mut cluster, 2, 3);
    client.nack(&mut cluster, refused.tag, false);
    plain.publish(&mut cluster, "q", "without confirms");
    plain.send(&mut cluster, 0, connection_close());
    assert_eq!(plain.method_within(&mut cluster, Duration::from_secs(12)), None);
    let waiting = |cluster: &Cluster| cluster.member(0).metrics().dead_letters_waiting;
    assert_eq!(waiting(&cluster), 1);
    settle_for_two(&mut cluster);
    assert_eq!(plain.method_within(&mut cluster, Duration::from_secs(3)), Some(Method::ConnectionCloseOk {}));
    cluster.run(Duration::from_secs(1));
    assert_eq!(waiting(&cluster), 0, "it is stored");
}

/// A publish to two queues is nacked because of the first queue, before the second one has answered. Regression: the
/// client got no close-ok even after the second queue had stored the message.
#[test]
fn close_ok_after_a_nack_waits_for_the_other_queues() {
    let mut cluster = ready(4, 4);
    let mut client = publisher(&mut cluster);
    cluster.client(1).declare_with_one_replica(&mut cluster, "one");
    for queue in ["q", "one"] {
        let (queue, exchange) = (crate::test_cluster::short(queue), crate::test_cluster::short("amq.fanout"));
        let (routing_key, arguments) = (crate::test_cluster::short(""), FieldTable::default());
        let bind = Method::QueueBind { queue, exchange, routing_key, no_wait: false, arguments };
        assert_eq!(client.call(&mut cluster, 1, bind), Method::QueueBindOk {});
    }
    cut_off(&mut cluster, 1, 4);
    client.publish_to(&mut cluster, "amq.fanout", "", false, "for both");
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(11)), nack(1));
    client.send(&mut cluster, 0, connection_close());
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(1)), None, "one queue has not answered");
    cluster.repair();
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(5)), Some(Method::ConnectionCloseOk {}));
}

#[test]
fn acks_and_declares_need_only_a_majority() {
    let mut cluster = ready(3, 3);
    let mut client = publisher(&mut cluster);
    client.publish(&mut cluster, "q", "one");
    client.wait_confirmed(&mut cluster, 1);
    let received = client.get(&mut cluster, "q").expect("published");
    cluster.kill(2);
    client.ack(&mut cluster, received.tag, false);
    client.qos(&mut cluster, 1);
    assert_eq!(client.declare(&mut cluster, "q"), (0, 0));
}

/// Regression: a follower with a stopped disk still answered heartbeats, and the leader sent it one more entry after
/// each answer. The follower had to keep all of them in memory.
#[test]
fn few_entries_are_sent_to_a_follower_with_a_stalled_disk() {
    const WINDOW: u64 = 64;
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cluster.lead(QUEUE, 0);
    client.confirm_select(&mut cluster);
    let last = |cluster: &Cluster, at: usize| {
        cluster.member(at).host().and_then(|host| host.status(QUEUE)).expect("a replica").last
    };
    cluster.stall_disk(2);
    cluster.run(Duration::from_secs(1));
    let before = last(&cluster, 0);
    for number in 1..=10 * WINDOW {
        client.publish(&mut cluster, "q", "x");
        cluster.run(Duration::from_millis(10));
        client.wait_confirmed(&mut cluster, number);
    }
    cluster.run(Duration::from_secs(60));
    assert!(last(&cluster, 0) >= before + 10 * WINDOW);
    let taken = last(&cluster, 2) - before;
    assert!(taken <= WINDOW + 5, "it has taken {taken} entries");
    cluster.resume_disk(2);
    cluster.run(Duration::from_secs(2));
    assert_eq!(last(&cluster, 2), last(&cluster, 0));
}
