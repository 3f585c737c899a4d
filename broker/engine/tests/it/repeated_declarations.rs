//! Declarations that change nothing take no log entry, and promise as much as those that do.

use crate::test_cluster::timing::{STEP, Timing};
use crate::test_cluster::{Client, Cluster, bind, declare, exchange, short};
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

const QUEUE: RaftGroupId = RaftGroupId(1);
const ROUND_TRIP: Duration = Duration::from_millis(10);

fn declarations() -> [Method; 3] {
    [exchange("x", "direct", false, true), declare("q", true, false), bind("q", "x", "k")]
}

/// The first member leads everything, and has the client. The queue has one message.
fn declared(mut cluster: Cluster) -> (Cluster, Client) {
    let mut client = cluster.client(0);
    for method in declarations() {
        client.call(&mut cluster, 1, method);
    }
    client.publish(&mut cluster, "q", "m");
    cluster.lead(QUEUE, 0);
    cluster.lead(RaftGroupId::META, 0);
    cluster.run(Duration::from_secs(7));
    (cluster, client)
}

fn entries(cluster: &Cluster) -> u64 {
    cluster.member(0).counters().proposals
}

fn round_trips(cluster: &mut Cluster, client: &mut Client, method: Method) -> u128 {
    let (began, expected) = (cluster.now, format!("{}-ok", method.name()));
    client.send(cluster, 1, method);
    let response = (0..10_000).find_map(|_| client.method_within(cluster, STEP));
    assert_eq!(response.expect("a response").name(), expected);
    cluster.now.since(began).as_micros() / ROUND_TRIP.as_micros()
}

#[test]
fn repeated_declarations_take_no_entry_and_no_round_trip_at_the_leader() {
    let (mut cluster, mut near) = declared(Cluster::ready(3));
    let (mut far, before) = (cluster.client(1), entries(&cluster));
    cluster.timing = Some(Timing::new(ROUND_TRIP, 125));
    assert_eq!(declarations().map(|it| round_trips(&mut cluster, &mut near, it)), [0, 1, 0], "the queue was idle");
    for _ in 0..5 {
        assert_eq!(declarations().map(|it| round_trips(&mut cluster, &mut near, it)), [0, 0, 0]);
        assert_eq!(declarations().map(|it| round_trips(&mut cluster, &mut far, it)), [0, 1, 0]);
        cluster.run(Duration::from_millis(500));
    }
    assert_eq!(far.declare(&mut cluster, "q"), (1, 0));
    assert_eq!(entries(&cluster), before);
}

#[test]
fn a_stopped_member_delays_only_what_it_lacks_and_only_for_one_lease() {
    let (mut cluster, mut client) = declared(Cluster::ready(3));
    let (mut creator, mut repeater) = (cluster.client(0), cluster.client(1));
    cluster.stand_still(2);
    let began = cluster.now;
    for binder in [&mut creator, &mut repeater] {
        binder.send(&mut cluster, 1, bind("q", "x", "new"));
        assert_eq!(binder.method_within(&mut cluster, Duration::from_millis(200)), None);
    }
    assert_eq!(declarations().map(|it| round_trips(&mut cluster, &mut client, it) <= 1), [true; 3]);
    assert_eq!(repeater.method(&mut cluster).1, Method::QueueBindOk {});
    assert!(cluster.now.since(began) <= Duration::from_millis(3_200));
}

#[test]
fn a_repeated_declaration_waits_for_earlier_acknowledgements() {
    for method in declarations() {
        let (mut cluster, mut client) = declared(Cluster::ready(3));
        let message = client.get(&mut cluster, "q").expect("a message");
        (1..3).for_each(|at| cluster.stall_disk(at));
        client.ack(&mut cluster, message.tag, false);
        client.send(&mut cluster, 1, method);
        assert_eq!(client.method_within(&mut cluster, Duration::from_millis(200)), None);
        cluster.resume_disk(1);
        assert!(client.method(&mut cluster).1.name().ends_with("-ok"));
    }
}

#[test]
fn a_declaration_does_not_overtake_a_deletion_through_its_member() {
    let (mut cluster, mut deleter) = declared(Cluster::ready(3));
    let mut client = cluster.client(0);
    deleter.send(&mut cluster, 1, Method::ExchangeDelete { exchange: short("x"), if_unused: false, no_wait: false });
    for passive in [false, true] {
        assert_eq!(client.call(&mut cluster, 1, exchange("x", "direct", passive, true)), Method::ExchangeDeclareOk {});
    }
}

#[test]
fn a_queue_that_its_leader_is_deleting_is_declared_again() {
    let (mut cluster, mut client) = declared(Cluster::ready(3));
    let mut deleter = cluster.client(1);
    (1..3).for_each(|at| cluster.stall_disk(at));
    deleter.send(
        &mut cluster,
        1,
        Method::QueueDelete { queue: short("q"), if_unused: false, if_empty: false, no_wait: false },
    );
    cluster.settle();
    client.send(&mut cluster, 1, declare("q", true, false));
    assert_eq!(client.method_within(&mut cluster, Duration::from_millis(100)), None);
    (1..3).for_each(|at| cluster.resume_disk(at));
    assert!(matches!(client.method(&mut cluster).1, Method::QueueDeclareOk { message_count: 0, .. }));
    assert_eq!(client.get(&mut cluster, "q"), None);
}

#[test]
fn a_leader_that_is_cut_off_tells_no_counts() {
    let (mut cluster, mut client) = declared(Cluster::ready(3));
    client.declare(&mut cluster, "q");
    cluster.stopped.extend([(1, 0), (2, 0)]);
    cluster.run(Duration::from_millis(160));
    assert!(cluster.member(0).has_leader_lease(QUEUE));
    client.send(&mut cluster, 1, declare("q", true, false));
    client.expect_silence(&mut cluster);
}

#[test]
fn a_read_that_is_lost_with_its_leader_becomes_a_command() {
    let (mut cluster, _) = declared(Cluster::ready(3));
    let mut client = cluster.client(1);
    cluster.lose_power(0);
    assert_eq!(client.declare(&mut cluster, "q"), (1, 0));
}

#[test]
fn an_older_leader_gets_a_command_instead_of_a_read() {
    let (mut cluster, _) =
        declared(Cluster::ready_of(vec![MachineVersion(12), MachineVersion::NEWEST, MachineVersion::NEWEST]));
    let (mut client, before) = (cluster.client(1), entries(&cluster));
    assert_eq!(client.declare(&mut cluster, "q"), (1, 0));
    assert_eq!(entries(&cluster), before + 1);
}

#[test]
fn a_repeated_declaration_counts_earlier_publishes_and_renews_the_expiry() {
    let (mut cluster, mut client) = declared(Cluster::ready(3));
    client.publish(&mut cluster, "q", "m");
    assert_eq!(client.declare(&mut cluster, "q"), (2, 0));
    let mut expiring = declare("expiring", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut expiring {
        *arguments = FieldTable::from_entries([("x-expires", FieldValue::I64(1_000))]).expect("a short name");
    }
    for count in 0..5 {
        let response = client.call(&mut cluster, 1, expiring.clone());
        assert!(matches!(response, Method::QueueDeclareOk { message_count, .. } if message_count == count));
        client.publish(&mut cluster, "expiring", "m");
        cluster.run(Duration::from_millis(600));
    }
}
