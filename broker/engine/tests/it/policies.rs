//! Policies that change while their queues are in use.

use crate::test_cluster::timing::Timing;
use crate::test_cluster::{Cluster, bind, declare, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminErrorKind, AdminReply, QueueReport};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);

fn put(kind: PolicyKind, pattern: &str, definition: Arguments) -> AdminAction {
    let policy = NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    AdminAction::PutPolicy { kind, vhost: "/".into(), name: "p".into(), policy }
}

fn copies(count: i64) -> Arguments {
    Arguments::from([("min-in-sync-replicas", Value::I64(count))])
}

fn queue(cluster: &mut Cluster, member: usize) -> QueueReport {
    match cluster.admin(member, AdminAction::Queues { limit: 10 }) {
        Ok(AdminReply::Queues(queues)) => queues.into_iter().find(|queue| queue.name == "q").expect("declared"),
        other => panic!("{other:?} instead of queues"),
    }
}

#[test]
fn confirms_follow_a_changed_min_in_sync_replicas_policy() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    let mut published = 0;
    let mut publish = |client: &mut crate::test_cluster::Client, cluster: &mut Cluster| {
        published += 1;
        client.publish(cluster, "q", &published.to_string());
        let outcome = client.method_within(cluster, Duration::from_millis(200));
        match outcome {
            Some(Method::BasicAck { delivery_tag, .. }) if delivery_tag == published => true,
            Some(Method::BasicNack { delivery_tag, .. }) if delivery_tag == published => false,
            other => panic!("{other:?} for publish {published}"),
        }
    };
    assert!(publish(&mut client, &mut cluster));
    assert_eq!(cluster.admin(2, put(PolicyKind::User, "q", copies(3))), Ok(AdminReply::Done));
    assert!(publish(&mut client, &mut cluster), "all three are here");
    let dead = (0..3).find(|at| *at != 1 && cluster.leader_of(QUEUE) != Some(*at)).expect("a follower elsewhere");
    cluster.kill(dead);
    cluster.run(Duration::from_secs(1));
    assert!(!publish(&mut client, &mut cluster), "the policy asks for three");
    assert_eq!(cluster.admin(1, put(PolicyKind::User, "q", copies(2))), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(100));
    assert!(publish(&mut client, &mut cluster));
    assert_eq!(cluster.admin(1, put(PolicyKind::Operator, "", copies(3))), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(100));
    assert!(!publish(&mut client, &mut cluster), "an operator's promise is kept above the user's");
    let delete = AdminAction::DeletePolicy { kind: PolicyKind::Operator, vhost: "/".into(), name: "p".into() };
    assert_eq!(cluster.admin(1, delete.clone()), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(100));
    assert!(publish(&mut client, &mut cluster));
    assert!(cluster.admin(1, delete).is_err_and(|error| error.kind == AdminErrorKind::NotFound));
    assert_eq!(client.declare(&mut cluster, "q"), (4, 0), "what was confirmed, and nothing of what was refused");
}

fn dead_letter_policy() -> AdminAction {
    let target = [("dead-letter-exchange", Value::string("")), ("dead-letter-routing-key", Value::string("dead"))];
    put(PolicyKind::User, "^q", target.into())
}

#[test]
fn a_dead_letter_policy_applies_to_the_very_next_rejection() {
    for at in 0..3 {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(at);
        client.declare(&mut cluster, "q");
        client.declare(&mut cluster, "dead");
        cluster.lead(QUEUE, 0);
        client.publish(&mut cluster, "q", "poison");
        client.consume(&mut cluster, "q", "c", false);
        let tag = client.receive(&mut cluster).tag;
        assert_eq!(cluster.admin(at, dead_letter_policy()), Ok(AdminReply::Done));
        client.nack(&mut cluster, tag, false);
        cluster.settle();
        cluster.run(Duration::from_secs(1));
        assert_eq!(client.declare(&mut cluster, "dead"), (1, 0), "with the client at member {at}");
    }
}

/// The declarations are spread out, so that the policy finds their queues in each stage of their creation.
#[test]
fn a_policy_reaches_queues_whose_creation_is_under_way() {
    const QUEUES: u32 = 16;
    let mut cluster = Cluster::ready(3);
    let mut counter = cluster.client(0);
    counter.declare(&mut cluster, "dead");
    let mut clients: Vec<_> = (0..QUEUES).map(|number| (format!("q{number}"), cluster.client(0))).collect();
    cluster.timing = Some(Timing::new(Duration::from_millis(40), 500));
    for (queue, client) in &mut clients {
        client.send(&mut cluster, 1, declare(queue, true, false));
        client.publish(&mut cluster, queue, "poison");
        cluster.run(Duration::from_millis(15));
    }
    assert_eq!(cluster.admin(0, dead_letter_policy()), Ok(AdminReply::Done));
    for (queue, client) in &mut clients {
        assert!(matches!(client.method(&mut cluster).1, Method::QueueDeclareOk { .. }));
        client.consume(&mut cluster, queue, "c", false);
        let tag = client.receive(&mut cluster).tag;
        client.nack(&mut cluster, tag, false);
    }
    cluster.run(Duration::from_secs(1));
    assert_eq!(counter.declare(&mut cluster, "dead"), (QUEUES, 0));
}

fn alternate(exchange: &str) -> AdminAction {
    let definition = Arguments::from([("alternate-exchange", Value::string(exchange))]);
    let policy = NewPolicy { pattern: "^amq.direct$".into(), apply_to: ApplyTo::Exchanges, priority: 0, definition };
    AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "rescue".into(), policy }
}

#[test]
fn every_member_follows_a_policys_alternate_exchange_at_once() {
    let mut cluster = Cluster::ready(3);
    let mut clients = [0, 1, 2].map(|at| cluster.client(at));
    clients[0].declare(&mut cluster, "q");
    assert_eq!(clients[0].call(&mut cluster, 1, bind("q", "amq.fanout", "")), Method::QueueBindOk {});
    let delete = AdminAction::DeletePolicy { kind: PolicyKind::User, vhost: "/".into(), name: "rescue".into() };
    let steps = [(alternate("amq.fanout"), true), (alternate("missing"), false), (alternate("amq.fanout"), true)];
    for (action, routed) in steps.into_iter().chain([(delete, false)]) {
        assert_eq!(cluster.admin(1, action.clone()), Ok(AdminReply::Done));
        for client in &mut clients {
            client.publish_to(&mut cluster, "amq.direct", "nowhere", true, "m");
            if routed {
                client.expect_silence(&mut cluster);
            } else {
                assert_eq!(client.returned(&mut cluster), (312, "m".into()), "{action:?}");
            }
        }
    }
    assert_eq!(clients[0].declare(&mut cluster, "q"), (6, 0), "two from each client");
}

#[test]
fn an_alternate_exchange_is_refused_while_a_member_would_ignore_it() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion::OLDEST; 3]);
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.wait("it is ready again", |cluster| cluster.member(0).ready());
    let refused = cluster.admin(0, alternate("amq.fanout")).expect_err("the other members are old");
    assert_eq!(refused.kind, AdminErrorKind::BadRequest);
    assert!(refused.error.ends_with("and would ignore alternate-exchange"), "{refused:?}");
}

#[test]
fn the_queue_list_shows_the_policy_and_synchronised_replicas() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let plain = queue(&mut cluster, 0);
    assert_eq!((plain.policy, plain.replicas_wanted, plain.min_in_sync_replicas), (None, 3, 0));
    let two = Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(2))]);
    assert_eq!(cluster.admin(1, put(PolicyKind::User, "^q$", two)), Ok(AdminReply::Done));
    cluster.kill(2);
    cluster.run(Duration::from_secs(1));
    let listed = queue(&mut cluster, 0);
    assert_eq!(listed.policy.and_then(|policy| policy.user).as_deref(), Some("p"));
    assert_eq!((listed.leader.as_deref(), listed.replicas_wanted), (Some("m0"), 2));
    let of = |name: &str| listed.replicas.iter().find(|it| it.name == name).and_then(|it| it.synchronised);
    assert_eq!((of("m0"), of("m1")), (Some(true), Some(true)));
    assert_ne!(of("m2"), Some(true), "it is dead, or has left already");
    assert!(queue(&mut cluster, 1).replicas.iter().all(|replica| replica.synchronised.is_none()), "the leader knows");
}

#[test]
fn a_balanced_queue_is_not_led_by_the_declaring_member() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "here");
    assert_eq!(cluster.leader_of(QUEUE), Some(0));
    let locator = FieldValue::LongStr(bytes::Bytes::from_static(b"balanced"));
    let declare = Method::QueueDeclare {
        queue: short("there"),
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        no_wait: false,
        arguments: FieldTable::from_entries([("x-queue-leader-locator", locator)]).expect("short names"),
    };
    assert!(matches!(client.call(&mut cluster, 1, declare), Method::QueueDeclareOk { .. }));
    cluster.wait("the queue is led", |cluster| cluster.leader_of(RaftGroupId(2)).is_some());
    assert_ne!(cluster.leader_of(RaftGroupId(2)), Some(0));
    client.confirm_select(&mut cluster);
    client.publish(&mut cluster, "there", "message");
    client.wait_confirmed(&mut cluster, 1);
}
