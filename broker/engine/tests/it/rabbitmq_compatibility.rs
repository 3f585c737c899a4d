//! The setting `rabbitmqCompatibility`: how it takes effect, and what AMQP 0-9-1 clients see with each value.

use crate::blocked_dead_letters::counts;
use crate::test_cluster::{Client, Cluster, short};
use crate::ttl_and_max_length::{declare, expect_declared};
use holdfast_amqp_codec::{FieldValue, Method};
use holdfast_engine::admin::{AdminAction, AdminReply};
use holdfast_machines::MachineVersion;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::RabbitmqCompatibility::{self, Unset, V3_13, V4_3};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};
use holdfast_machines::time::Duration;

fn imitate(cluster: &mut Cluster, value: RabbitmqCompatibility) {
    cluster.reconfigure(|live| live.rabbitmq_compatibility = value);
    cluster.wait("it is in effect", |cluster| in_effect(cluster, value));
    cluster.run(Duration::from_millis(300));
}

fn in_effect(cluster: &Cluster, value: RabbitmqCompatibility) -> bool {
    (0..cluster.size()).all(|at| !cluster.is_alive(at) || cluster.member(at).rabbitmq_compatibility() == value)
}

/// The queue `q` with one message. The setting comes last, since it must also reach existing queues and connections.
fn with_queue(value: RabbitmqCompatibility, kind: &str, arguments: &[(&str, FieldValue)]) -> (Cluster, Client) {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    let arguments = [arguments, &[("x-queue-type", FieldValue::text(kind))]].concat();
    expect_declared(&mut client, &mut cluster, "q", true, &arguments);
    client.publish(&mut cluster, "q", "m");
    imitate(&mut cluster, value);
    (cluster, client)
}

fn set_policy(cluster: &mut Cluster, key: &str, value: Value) {
    let definition = Arguments::from([(key, value)]);
    let policy = NewPolicy { pattern: "q".into(), apply_to: ApplyTo::Queues, priority: 0, definition };
    let (kind, vhost, name) = (PolicyKind::User, "/".into(), "p".into());
    assert_eq!(cluster.admin(0, AdminAction::PutPolicy { kind, vhost, name, policy }), Ok(AdminReply::Done));
    cluster.run(Duration::from_millis(300));
}

/// Gets the message. Returns its tag, and `x-delivery-count/x-acquired-count` with `-` for a missing header.
fn get(client: &mut Client, cluster: &mut Cluster) -> Option<(u64, String)> {
    let got = client.call(cluster, 1, Method::BasicGet { queue: short("q"), no_ack: false });
    let Method::BasicGetOk { delivery_tag, .. } = got else { return None };
    let headers = client.whole_content(cluster).0;
    let count = |name| headers.get(name).and_then(|it| it.as_i64()).map_or("-".to_owned(), |it| it.to_string());
    Some((delivery_tag, format!("{}/{}", count("x-delivery-count"), count("x-acquired-count"))))
}

/// Returns the message in each of these ways, and lists the counts of each redelivery.
fn counts_after(ways: &str, client: &mut Client, cluster: &mut Cluster) -> String {
    let (mut delivery_tag, first) = get(client, cluster).expect("a message");
    assert_eq!(first, "-/-");
    let mut seen = Vec::new();
    for way in ways.split(' ') {
        match way {
            "nack" => client.nack(cluster, delivery_tag, true),
            "reject" => client.send(cluster, 1, Method::BasicReject { delivery_tag, requeue: true }),
            "recover" => drop(client.call(cluster, 1, Method::BasicRecover { requeue: true })),
            _ => {
                client.drop_connection(cluster);
                *client = cluster.client(0);
            }
        }
        let (tag, counts) = get(client, cluster).unwrap_or((0, "none".into()));
        delivery_tag = tag;
        seen.push(counts);
    }
    seen.join(" ")
}

#[test]
fn one_member_sets_it_for_all_and_others_without_a_value_do_not_clear_it() {
    let mut cluster = Cluster::ready(3);
    let version = |cluster: &mut Cluster| cluster.client(2).server_properties.get("version");
    assert_eq!(version(&mut cluster), Some(FieldValue::text("3.13.0")));
    for (at, value, wanted) in [(0, V4_3, V4_3), (1, Unset, V4_3)] {
        cluster.rabbitmq_compatibility = value;
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
        assert_eq!(cluster.member(at).health().rabbitmq_compatibility.as_deref(), wanted.name());
        cluster.run(Duration::from_secs(2));
    }
    cluster.lead(RaftGroupId::META, 1);
    cluster.run(Duration::from_secs(3));
    assert_eq!(version(&mut cluster), Some(FieldValue::text("4.3.0")));
    imitate(&mut cluster, Unset);
    assert_eq!(version(&mut cluster), Some(FieldValue::text("3.13.0")));
}

#[test]
fn it_waits_until_every_member_is_upgraded() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(12); 3]);
    cluster.rabbitmq_compatibility = V4_3;
    for at in 0..3 {
        assert!(in_effect(&cluster, Unset));
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
        cluster.run(Duration::from_secs(3));
    }
    cluster.run(Duration::from_secs(35));
    assert!(in_effect(&cluster, V4_3));
}

#[test]
fn what_counts_towards_the_delivery_limit_and_which_headers_show_it() {
    for (value, kind, ways, wanted) in [
        (Unset, "classic", "nack nack nack", "1/- 2/- none"),
        (V3_13, "classic", "nack reject nack", "-/- -/- none"),
        (V4_3, "classic", "nack nack nack reject", "-/- -/- -/- -/-"),
        (Unset, "quorum", "nack recover nack", "1/- 2/- none"),
        (V3_13, "quorum", "nack recover nack", "1/- 2/- none"),
        (V4_3, "quorum", "nack nack nack recover", "-/1 -/2 -/3 -/4"),
        (V4_3, "quorum", "reject nack disconnect nack reject", "1/1 1/2 2/3 2/4 none"),
    ] {
        let (mut cluster, mut client) = with_queue(value, kind, &[("x-delivery-limit", FieldValue::I32(2))]);
        assert_eq!(counts_after(ways, &mut client, &mut cluster), wanted, "{value:?}, {kind}, {ways}");
    }
}

#[test]
fn a_policys_delivery_limit_spares_classic_queues_and_there_is_no_default() {
    let ways = ["reject"; 25].join(" ");
    for (value, kind, limit, is_kept) in [
        (Unset, "classic", Some(24), false),
        (V3_13, "classic", Some(24), true),
        (V4_3, "quorum", Some(24), false),
        (V4_3, "quorum", Some(-1), true),
        (V4_3, "quorum", None, true),
    ] {
        let (mut cluster, mut client) = with_queue(value, kind, &[]);
        limit.into_iter().for_each(|limit| set_policy(&mut cluster, "delivery-limit", Value::I64(limit)));
        let seen = counts_after(&ways, &mut client, &mut cluster);
        assert_eq!(!seen.ends_with("none"), is_kept, "{value:?}, {kind}, {limit:?}");
    }
}

#[test]
fn retry_types_and_the_default_of_the_longest_delay() {
    // The type as an argument and in a policy, and how many seconds each return is delayed.
    for (value, argument, policy, wanted) in [
        (Unset, "failed", None, [1, 2, 3]),
        (V4_3, "all", None, [1, 1, 1]),
        (V4_3, "failed", None, [0, 1, 1]),
        (V4_3, "returned", None, [1, 0, 0]),
        (V4_3, "all", Some("disabled"), [0, 0, 0]),
    ] {
        let arguments =
            [("x-delayed-retry-type", FieldValue::text(argument)), ("x-delayed-retry-min", FieldValue::I32(900))];
        let (mut cluster, mut client) = with_queue(value, "quorum", &arguments);
        policy.into_iter().for_each(|kind| set_policy(&mut cluster, "delayed-retry-type", Value::string(kind)));
        let mut delivery_tag = get(&mut client, &mut cluster).expect("a message").0;
        let delays = [true, false, false].map(|is_nack| {
            match is_nack {
                true => client.nack(&mut cluster, delivery_tag, true),
                false => client.send(&mut cluster, 1, Method::BasicReject { delivery_tag, requeue: true }),
            }
            (0..5).find(|_| match get(&mut client, &mut cluster) {
                Some((tag, _)) => std::mem::replace(&mut delivery_tag, tag) != tag,
                None => {
                    cluster.run(Duration::from_secs(1));
                    false
                }
            })
        });
        assert_eq!(delays, wanted.map(Some), "{value:?}, {argument}, {policy:?}");
    }
}

#[test]
fn limits_that_are_text_are_accepted_where_rabbitmq_ignores_them() {
    for (value, accepted) in [(Unset, [false, false]), (V3_13, [true, true]), (V4_3, [true, false])] {
        let mut cluster = Cluster::ready(1);
        imitate(&mut cluster, value);
        let seen = ["x-delivery-limit", "x-consumer-timeout"].map(|name| {
            let mut client = cluster.client(0);
            let answer = declare(&mut client, &mut cluster, name, true, &[(name, FieldValue::text("0"))]);
            matches!(answer, Method::QueueDeclareOk { .. })
        });
        assert_eq!(seen, accepted, "{value:?}");
    }
    let (mut cluster, _) = with_queue(Unset, "quorum", &[]);
    set_policy(&mut cluster, "consumer-disconnected-timeout", Value::I64(60_000));
}

const TIMEOUT: [(&str, FieldValue); 2] =
    [("x-consumer-timeout", FieldValue::I32(2_000)), ("x-delivery-limit", FieldValue::I32(0))];

#[test]
fn a_consumer_timeout_cancels_the_consumer_and_releases_each_message_when_it_is_overdue() {
    let (mut cluster, mut client) = with_queue(V4_3, "quorum", &TIMEOUT);
    let mut other = cluster.client(0);
    client.consume(&mut cluster, "q", "c", false);
    let first = client.receive(&mut cluster);
    cluster.run(Duration::from_millis(1_500));
    ["acknowledged in time", "overdue later"].into_iter().for_each(|body| other.publish(&mut cluster, "q", body));
    let (second, _) = (client.receive(&mut cluster), client.receive(&mut cluster));
    let cancel = Method::BasicCancel { consumer_tag: short("c"), no_wait: true };
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(1)), Some(cancel));
    let (tag, seen) = get(&mut other, &mut cluster).expect("it is back");
    assert_eq!((seen.as_str(), get(&mut other, &mut cluster)), ("-/1", None));
    // The late acknowledgement must not settle the other client's delivery.
    client.ack(&mut cluster, first.tag, false);
    client.ack(&mut cluster, second.tag, false);
    other.nack(&mut cluster, tag, true);
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(3)), None, "the channel stays open");
    let bodies = [(); 3].map(|()| client.get(&mut cluster, "q").map(|it| it.body));
    assert_eq!(bodies, [Some("m".into()), Some("overdue later".into()), None]);
}

#[test]
fn a_consumer_timeout_closes_the_channel_of_a_get_or_a_transaction() {
    for is_get in [true, false] {
        let (mut cluster, mut client) = with_queue(V4_3, "quorum", &TIMEOUT);
        if is_get {
            client.get(&mut cluster, "q").expect("a message");
        } else {
            client.call(&mut cluster, 1, Method::TxSelect {});
            client.consume(&mut cluster, "q", "c", false);
            client.receive(&mut cluster);
        }
        let closed = client.method_within(&mut cluster, Duration::from_secs(3));
        assert!(matches!(closed, Some(Method::ChannelClose { reply_code: 406, .. })), "{closed:?}");
        cluster.run(Duration::from_secs(1));
        assert_eq!(counts(&mut cluster, "q"), (1, 0), "the timeout is no failure");
    }
}

#[test]
fn classic_queues_have_no_consumer_timeout_in_4_3() {
    let (mut cluster, mut client) = with_queue(V4_3, "classic", &TIMEOUT);
    client.consume(&mut cluster, "q", "c", false);
    client.receive(&mut cluster);
    assert_eq!(client.method_within(&mut cluster, Duration::from_secs(5)), None);
    imitate(&mut cluster, V3_13);
    let closed = client.method_within(&mut cluster, Duration::from_secs(1));
    assert!(matches!(closed, Some(Method::ChannelClose { reply_code: 406, .. })), "{closed:?}");
}
