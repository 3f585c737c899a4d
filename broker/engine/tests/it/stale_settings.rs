//! A queue's leader misses a change of its policy, of which the clients of another member already know.

use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Client, Cluster, short};
use crate::ttl_and_max_length::{count, expect_declared, publish_for};

const METADATA_LEADER: usize = 0;
const STALE: usize = 1;
const THIRD: usize = 2;

/// Where the queue `q` is. With one replica, or with none, its leader has nobody to hand over to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Replicated,
    OneReplica,
    Transient,
}

const KINDS: [Kind; 3] = [Kind::Replicated, Kind::OneReplica, Kind::Transient];

type Policy<'a> = &'a [(&'a str, Value)];

/// Its name and pattern are long, so that [`lose_lease`] keeps it from the stale member.
fn set_policy(cluster: &mut Cluster, keys: Policy<'_>) {
    let definition = Arguments(keys.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect());
    let pattern = format!("^q$|{}", "x".repeat(240));
    let policy = NewPolicy { pattern, apply_to: ApplyTo::All, priority: 0, definition };
    let put = AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "p".repeat(200), policy };
    assert_eq!(cluster.admin(THIRD, put), Ok(AdminReply::Done));
}

/// Returns a client of the third member in confirm mode. The stale member leads `q`, and still has its lease.
fn with_queue(kind: Kind, arguments: &[(&str, FieldValue)], policy: Policy<'_>) -> (Cluster, Client) {
    let mut cluster = Cluster::ready(3);
    cluster.lead(RaftGroupId::META, METADATA_LEADER);
    set_policy(&mut cluster, policy);
    let mut arguments = arguments.to_vec();
    if kind == Kind::OneReplica {
        let is_stream = arguments.contains(&("x-queue-type", FieldValue::text("stream")));
        let size = if is_stream { "x-initial-cluster-size" } else { "x-quorum-initial-group-size" };
        arguments.push((size, FieldValue::I64(1)));
    }
    expect_declared(&mut cluster.client(STALE), &mut cluster, "q", kind != Kind::Transient, &arguments);
    assert!(kind == Kind::Transient || cluster.leader_of(QUEUE) == Some(STALE));
    let mut client = cluster.client(THIRD);
    client.declare(&mut cluster, "dead");
    client.confirm_select(&mut cluster);
    (cluster, client)
}

/// Changes the policy while only short messages of the metadata's leader reach the stale member. Its heartbeats do, so
/// nothing is relayed. The response comes once the stale member's lease has ended.
fn lose_lease(cluster: &mut Cluster, policy: Policy<'_>) {
    cluster.losses.push((METADATA_LEADER, STALE, 440));
    set_policy(cluster, policy);
    assert!(!cluster.member(STALE).has_lease() && cluster.member(THIRD).has_lease());
}

fn regain_lease(cluster: &mut Cluster) {
    cluster.losses.clear();
    cluster.wait("it has a lease again", |cluster| cluster.member(STALE).has_lease());
    cluster.run(Duration::from_secs(1));
}

fn dead_letter_exchange() -> [(&'static str, Value); 2] {
    [("dead-letter-exchange", Value::string("")), ("dead-letter-routing-key", Value::string("dead"))]
}

/// Regression: the leader dropped confirmed messages under the old limit.
#[test]
fn a_raised_length_limit_drops_nothing_although_the_leader_has_missed_it() {
    for (kind, key) in KINDS.into_iter().flat_map(|kind| [(kind, "max-length"), (kind, "max-length-bytes")]) {
        let (mut cluster, mut client) = with_queue(kind, &[], &[(key, Value::I64(10))]);
        lose_lease(&mut cluster, &[(key, Value::I64(1_000))]);
        client.append(&mut cluster, "q", 0..50);
        assert_eq!(count(&mut client, &mut cluster, "q"), 50, "{kind:?}, {key}");
        regain_lease(&mut cluster);
        assert_eq!(count(&mut client, &mut cluster, "q"), 50, "{kind:?}, {key}");
    }
}

#[test]
fn length_limits_apply_again_when_the_leader_has_a_lease() {
    for kind in KINDS {
        let (mut cluster, mut client) = with_queue(kind, &[], &[("max-length-bytes", Value::I64(10))]);
        lose_lease(&mut cluster, &[("max-length-bytes", Value::I64(20))]);
        client.append(&mut cluster, "q", 10..60);
        regain_lease(&mut cluster);
        assert_eq!(count(&mut client, &mut cluster, "q"), 10, "{kind:?}: each body has two bytes");
    }
}

/// No policy can raise the limit of an argument.
#[test]
fn the_limits_of_arguments_hold_without_a_lease() {
    let arguments = [("x-max-length", FieldValue::I64(20)), ("x-message-ttl", FieldValue::I64(2_000))];
    let (mut cluster, mut client) = with_queue(Kind::OneReplica, &arguments, &[("max-length", Value::I64(10))]);
    lose_lease(&mut cluster, &[("max-length", Value::I64(1_000))]);
    client.append(&mut cluster, "q", 0..50);
    assert_eq!(count(&mut client, &mut cluster, "q"), 20);
    cluster.run(Duration::from_secs(3));
    assert_eq!(count(&mut client, &mut cluster, "q"), 0);
}

#[test]
fn no_message_gets_a_ttl_that_a_policy_has_raised() {
    for kind in KINDS {
        let (mut cluster, mut client) = with_queue(kind, &[], &[("message-ttl", Value::I64(500))]);
        lose_lease(&mut cluster, &[("message-ttl", Value::I64(60_000))]);
        (0..5).for_each(|_| client.publish(&mut cluster, "q", "kept"));
        cluster.run(Duration::from_secs(2));
        regain_lease(&mut cluster);
        client.wait_confirmed(&mut cluster, 5);
        assert_eq!(count(&mut client, &mut cluster, "q"), 5, "{kind:?}");
        cluster.run(Duration::from_secs(61));
        assert_eq!(count(&mut client, &mut cluster, "q"), 0, "{kind:?}");
    }
}

#[test]
fn rejected_and_expired_messages_reach_a_dead_letter_exchange_that_the_leader_has_missed() {
    for kind in KINDS {
        let (mut cluster, mut client) = with_queue(kind, &[], &[("max-length", Value::I64(10))]);
        client.publish(&mut cluster, "q", "rejected");
        publish_for(&mut client, &mut cluster, "q", "5000", "expired");
        client.wait_confirmed(&mut cluster, 2);
        let first = client.get(&mut cluster, "q").expect("it is there");
        lose_lease(&mut cluster, &dead_letter_exchange());
        client.nack(&mut cluster, first.tag, false);
        cluster.run(Duration::from_secs(4));
        regain_lease(&mut cluster);
        assert_eq!(count(&mut client, &mut cluster, "dead"), 2, "{kind:?}");
    }
}

#[test]
fn a_raised_delivery_limit_and_a_raised_queue_ttl_keep_a_message() {
    let limits = |deliveries, ms| [("delivery-limit", Value::I64(deliveries)), ("expires", Value::I64(ms))];
    for kind in [Kind::Replicated, Kind::OneReplica] {
        let quorum = [("x-queue-type", FieldValue::text("quorum"))];
        let (mut cluster, mut client) = with_queue(kind, &quorum, &limits(1, 6_000));
        client.append(&mut cluster, "q", 0..1);
        lose_lease(&mut cluster, &limits(100, 600_000));
        for round in 0..4 {
            let message = client.get(&mut cluster, "q").unwrap_or_else(|| panic!("{kind:?}: gone in round {round}"));
            client.send(&mut cluster, 1, Method::BasicReject { delivery_tag: message.tag, requeue: true });
        }
        cluster.run(Duration::from_secs(8));
        regain_lease(&mut cluster);
        assert_eq!(count(&mut client, &mut cluster, "q"), 1, "{kind:?}");
    }
}

#[test]
fn a_stream_keeps_what_its_raised_retention_keeps() {
    let policies = [
        ("max-age", Value::string("5s"), Value::string("1h")),
        ("max-length-bytes", Value::I64(100), Value::I64(1 << 30)),
    ];
    for kind in [Kind::Replicated, Kind::OneReplica] {
        for (key, old, new) in policies.clone() {
            let (mut cluster, mut client) =
                with_queue(kind, &[("x-queue-type", FieldValue::text("stream"))], &[(key, old)]);
            client.append(&mut cluster, "q", 0..1);
            lose_lease(&mut cluster, &[(key, new)]);
            cluster.run(Duration::from_secs(4));
            (1..40).for_each(|number| client.append(&mut cluster, "q", number..number + 1));
            regain_lease(&mut cluster);
            assert_eq!(count(&mut client, &mut cluster, "q"), 40, "{kind:?}, {key}");
        }
    }
}

/// An entry expires messages before it applies its commands, among which are the new settings.
#[test]
fn the_first_entry_after_an_outage_expires_nothing_by_the_old_retention() {
    let stream = [("x-queue-type", FieldValue::text("stream"))];
    let (mut cluster, mut client) = with_queue(Kind::OneReplica, &stream, &[("max-age", Value::string("5s"))]);
    client.append(&mut cluster, "q", 0..3);
    cluster.kill(STALE);
    set_policy(&mut cluster, &[("max-age", Value::string("1h"))]);
    cluster.run(Duration::from_secs(6));
    cluster.restart(STALE, |_| ());
    assert_eq!(count(&mut client, &mut cluster, "q"), 3);
}

fn term_of_queue(cluster: &Cluster) -> u64 {
    cluster.member(STALE).host().and_then(|host| host.status(QUEUE)).expect("a replica").term
}

#[test]
fn a_leader_without_a_lease_hands_over_once_and_gets_the_queue_back_with_its_lease() {
    let (mut cluster, _client) = with_queue(Kind::Replicated, &[], &[("max-length", Value::I64(10))]);
    cluster.run(Duration::from_secs(15));
    let term = term_of_queue(&cluster);
    lose_lease(&mut cluster, &[("max-length", Value::I64(20))]);
    cluster.run(Duration::from_millis(500));
    assert!(cluster.leader_of(QUEUE).is_some_and(|leader| leader != STALE));
    cluster.run(Duration::from_secs(40));
    assert_eq!(term_of_queue(&cluster), term + 1);
    regain_lease(&mut cluster);
    cluster.wait("it leads again", |cluster| cluster.leader_of(QUEUE) == Some(STALE));
}

/// The leases of the queue's two voters end at different times. The later one would be useless as a leader.
#[test]
fn a_leader_stays_and_accepts_acknowledgements_while_the_metadata_have_no_quorum() {
    for (leader, other) in [(STALE, THIRD), (THIRD, STALE)] {
        let mut cluster = Cluster::ready(5);
        let names = Value::Array(vec![Value::string("m1"), Value::string("m2")]);
        let policy = [("ha-mode", Value::string("nodes")), ("ha-params", names), ("max-length", Value::I64(10))];
        set_policy(&mut cluster, &policy);
        cluster.client(leader).declare(&mut cluster, "q");
        let mut client = cluster.client(other);
        client.confirm_select(&mut cluster);
        client.append(&mut cluster, "q", 0..1);
        let message = client.get(&mut cluster, "q").expect("it is there");
        cluster.run(Duration::from_secs(2));
        let term = term_of_queue(&cluster);
        [0, 3, 4].into_iter().for_each(|at| cluster.kill(at));
        cluster.run(Duration::from_secs(8));
        client.ack(&mut cluster, message.tag, false);
        cluster.run(Duration::from_secs(1));
        let machine = cluster.member(leader).host().and_then(|host| host.machine(QUEUE)?.queue()).expect("a replica");
        assert_eq!(machine.queues().map(|(_, stats)| stats.ready + stats.unacked).sum::<u64>(), 0);
        assert_eq!((cluster.leader_of(QUEUE), term_of_queue(&cluster)), (Some(leader), term));
    }
}

#[test]
fn a_queue_whose_only_replica_has_no_lease_can_be_purged() {
    let (mut cluster, mut client) = with_queue(Kind::OneReplica, &[], &[("message-ttl", Value::I64(60_000))]);
    client.append(&mut cluster, "q", 0..3);
    lose_lease(&mut cluster, &[("message-ttl", Value::I64(90_000))]);
    let purged = client.call(&mut cluster, 1, Method::QueuePurge { queue: short("q"), no_wait: false });
    assert_eq!(purged, Method::QueuePurgeOk { message_count: 3 });
}
