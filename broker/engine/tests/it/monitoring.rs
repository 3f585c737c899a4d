//! The stats that monitoring tools read of queues, consumers and members.

use crate::management::{ask, clients, queues};
use crate::test_cluster::{Client, Cluster, consume, declare, short};
use bytes::BytesMut;
use holdfast_access::Identity;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method};
use holdfast_engine::admin::{
    ClientsReport, ConsumerActivity, ManagementAction, ManagementReply, MemberCounters, QueueDetail, QueueUsage, Vhosts,
};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::time::Duration;

/// Adds arguments to a `queue.declare` or a `basic.consume`.
fn with<const N: usize>(mut method: Method, entries: [(&str, FieldValue); N]) -> Method {
    if let Method::QueueDeclare { arguments, .. } | Method::BasicConsume { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries(entries).expect("short names");
    }
    method
}

/// Publishes a message without a body to the queue `q`, and waits until it is stored.
fn publish(client: &mut Client, cluster: &mut Cluster, properties: BasicProperties) {
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short(""), short("q"));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, 0, properties.encode().as_bytes(), &mut out);
    client.send_bytes(cluster, out.freeze());
    cluster.run(Duration::from_millis(20));
}

fn stamped(timestamp: u64) -> BasicProperties {
    BasicProperties { timestamp: Some(timestamp), ..BasicProperties::default() }
}

/// The queue `q`, as a member sees it that does not lead it.
fn queue(cluster: &mut Cluster) -> QueueDetail {
    let other = cluster.leader_of(RaftGroupId(1)).map_or(1, |leader| (leader + 1) % cluster.size());
    queues(cluster, other, Some("q")).remove(0)
}

fn usage(cluster: &mut Cluster) -> QueueUsage {
    queue(cluster).usage.expect("the leader answers")
}

fn activities(report: ClientsReport) -> Vec<(String, Option<ConsumerActivity>)> {
    let channels = report.clients.into_iter().flat_map(|(_, client)| client.channels);
    let mut all: Vec<_> = channels.flat_map(|it| it.consumers).map(|it| (it.tag, it.activity)).collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

fn consumers_of_q(cluster: &mut Cluster, at: usize) -> ClientsReport {
    match ask(cluster, at, ManagementAction::Consumers { vhost: "/".into(), name: "q".into() }) {
        ManagementReply::Clients(report) => report,
        other => panic!("{other:?} instead of clients"),
    }
}

fn counters(cluster: &mut Cluster, at: usize) -> Vec<(String, MemberCounters)> {
    match ask(cluster, at, ManagementAction::Counters) {
        ManagementReply::Counters(counters) => counters,
        other => panic!("{other:?} instead of counters"),
    }
}

#[test]
fn the_bytes_of_a_queue_are_those_of_its_bodies() {
    for durable in [true, false] {
        let mut cluster = Cluster::ready(3);
        let mut client = cluster.client(0);
        client.call(&mut cluster, 1, declare("q", durable, false));
        (0..30).for_each(|_| client.publish(&mut cluster, "q", &"x".repeat(100)));
        publish(&mut client, &mut cluster, stamped(7));
        let bytes = |cluster: &mut Cluster| queue(cluster).stats.map(|it| (it.ready_bytes, it.unacked_bytes));
        assert_eq!(bytes(&mut cluster), Some((3000, 0)));
        let tags = [(); 2].map(|()| client.get(&mut cluster, "q").expect("a message").tag);
        assert_eq!(bytes(&mut cluster), Some((2800, 200)));
        client.ack(&mut cluster, tags[0], false);
        client.nack(&mut cluster, tags[1], true);
        cluster.run(Duration::from_millis(100));
        assert_eq!(bytes(&mut cluster), Some((2900, 0)));
        assert_eq!((0..3).map(|at| cluster.member(at).metrics().ready_body_bytes).sum::<u64>(), 2900);
    }
}

#[test]
fn one_consumer_is_the_single_active_one_and_the_others_wait() {
    use ConsumerActivity::{SingleActive, Up, Waiting};
    let mut cluster = Cluster::ready(3);
    let [mut a, mut b, mut c] = [0, 1, 2].map(|at| cluster.client(at));
    a.call(&mut cluster, 1, with(declare("q", true, false), [("x-single-active-consumer", FieldValue::Bool(true))]));
    a.declare(&mut cluster, "plain");
    assert_eq!(usage(&mut cluster).single_active_tag, None);
    b.consume(&mut cluster, "q", "b", false);
    a.consume(&mut cluster, "q", "a", false);
    a.consume(&mut cluster, "plain", "plain", false);
    let expect = |cluster: &mut Cluster, expected: &[(&str, ConsumerActivity)]| {
        let mut expected: Vec<_> = expected.iter().map(|(tag, it)| (tag.to_string(), Some(*it))).collect();
        let active = expected.iter().find(|(_, it)| *it == Some(SingleActive)).map(|(tag, _)| tag.clone());
        assert_eq!(usage(cluster).single_active_tag, active);
        (0..3).for_each(|at| assert_eq!(activities(consumers_of_q(cluster, at)), expected));
        expected.push(("plain".into(), Some(Up)));
        (0..3).for_each(|at| assert_eq!(activities(clients(cluster, at)), expected));
    };
    // No message has come yet.
    expect(&mut cluster, &[("a", Waiting), ("b", SingleActive)]);
    a.publish(&mut cluster, "q", "m");
    let tag = b.receive(&mut cluster).tag;
    // A consumer with a higher priority takes over once the active one has settled its messages.
    c.call(&mut cluster, 1, with(consume("q", "c", false), [("x-priority", FieldValue::I32(5))]));
    expect(&mut cluster, &[("a", Waiting), ("b", SingleActive), ("c", Waiting)]);
    b.ack(&mut cluster, tag, false);
    cluster.run(Duration::from_millis(100));
    expect(&mut cluster, &[("a", Waiting), ("b", Waiting), ("c", SingleActive)]);
    let (_, of_c) = consumers_of_q(&mut cluster, 0).clients.into_iter().find(|(member, _)| member == "m2").expect("c");
    let arguments = of_c.channels[0].consumers[0].details.clone().and_then(|it| it.arguments).expect("they are kept");
    assert_eq!(arguments.get("x-priority").and_then(|it| it.as_integer()), Some(5));
    assert_eq!(of_c.details.map(|it| it.mechanism).as_deref(), Some("PLAIN"));
}

#[test]
fn the_first_message_counts_until_it_is_acknowledged_and_is_read_from_the_disk() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    assert_eq!(usage(&mut cluster).head_timestamp, Some(None));
    for properties in [BasicProperties::default(), stamped(100), stamped(200)] {
        publish(&mut client, &mut cluster, properties);
    }
    for expected in [None, Some(100)] {
        assert_eq!(usage(&mut cluster).head_timestamp, Some(expected));
        let tag = client.get(&mut cluster, "q").expect("a message").tag;
        assert_eq!(usage(&mut cluster).head_timestamp, Some(expected));
        client.ack(&mut cluster, tag, false);
        cluster.run(Duration::from_millis(100));
    }
    (0..3).for_each(|at| cluster.kill(at));
    (0..3).for_each(|at| cluster.restart(at, |_| {}));
    cluster.wait("all members are ready", |cluster| (0..3).all(|at| cluster.member(at).ready()));
    cluster.wait("the queue is led", |cluster| cluster.leader_of(RaftGroupId(1)).is_some());
    (0..3).for_each(|at| cluster.disk(at).cool_down());
    assert_ne!(usage(&mut cluster).head_timestamp, Some(None), "what is unknown is not said to be missing");
    cluster.run(Duration::from_millis(100));
    assert_eq!(usage(&mut cluster).head_timestamp, Some(Some(200)));
}

#[test]
fn capacity_and_growth_follow_a_consumer_that_falls_behind_and_catches_up() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let after = |cluster: &mut Cluster, seconds| {
        cluster.run(Duration::from_secs(seconds));
        let queue = queue(cluster);
        let growth = queue.stats.and_then(|it| it.growth).expect("it is reported");
        (
            (queue.usage.expect("it is reported").capacity() * 10.0).round(),
            growth.ready.signum(),
            growth.unacked.signum(),
        )
    };
    assert_eq!(after(&mut cluster, 0), (0.0, 0, 0), "there is no consumer");
    client.qos(&mut cluster, 1);
    client.consume(&mut cluster, "q", "c", false);
    assert_eq!(after(&mut cluster, 1), (10.0, 0, 0));
    (0..20).for_each(|_| client.publish(&mut cluster, "q", "m"));
    assert_eq!(after(&mut cluster, 1), (5.0, 1, 1));
    assert_eq!(after(&mut cluster, 10), (0.0, 0, 0));
    let mut other = cluster.client(1);
    other.call(&mut cluster, 1, Method::QueuePurge { queue: short("q"), no_wait: false });
    assert_eq!(after(&mut cluster, 1), (5.0, -1, 0));
    assert_eq!(after(&mut cluster, 10), (10.0, 0, 0));
}

#[test]
fn each_member_counts_what_its_clients_do() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.confirm_select(&mut cluster);
    client.publish_to(&mut cluster, "", "nowhere", true, "returned");
    client.returned(&mut cluster);
    client.publish(&mut cluster, "q", "m");
    client.wait_confirmed(&mut cluster, 2);
    client.drop_connection(&mut cluster);
    cluster.run(Duration::from_secs(2));
    let all = counters(&mut cluster, 0);
    let (_, it) = all.iter().find(|(name, _)| name == "m1").expect("it answers");
    let counts = [it.connections_opened, it.connections_closed, it.channels_closed, it.queues_created, it.returned];
    assert_eq!((all.len(), counts.map(|it| it.total), it.confirmed.total), (3, [1; 5], 2));
    assert!(it.uptime_ms >= 2000 && it.confirmed.per_1000_s > 0, "{it:?}");
    assert_eq!(cluster.member(1).metrics().logins_accepted(), 1);
}

#[test]
fn a_page_of_queues_costs_no_reports_of_the_others() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    for number in 0..100 {
        client.call(&mut cluster, 1, declare(&format!("q{number:02}"), false, false));
    }
    client.publish(&mut cluster, "q07", "m");
    let ManagementReply::QueueNames(names) = ask(&mut cluster, 0, ManagementAction::QueueNames { vhosts: Vhosts::All })
    else {
        panic!("no names")
    };
    // A report of all queues would be lost, because it is large.
    cluster.losses.push((1, 0, 1000));
    let queues = vec![names[7].queue, names[3].queue];
    let ManagementReply::Queues(page) = ask(&mut cluster, 0, ManagementAction::SomeQueues { queues, counted: true })
    else {
        panic!("no queues")
    };
    let page: Vec<_> = page.iter().map(|it| (it.info.name.as_str(), it.stats.map(|it| it.ready))).collect();
    assert_eq!((names.len(), page), (100, vec![("q07", Some(1)), ("q03", Some(0))]));
}

#[test]
fn pages_of_waiting_messages_follow_each_other_across_priorities() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.call(&mut cluster, 1, with(declare("q", true, false), [("x-max-priority", FieldValue::I32(2))]));
    for number in 0..30u8 {
        publish(
            &mut client,
            &mut cluster,
            BasicProperties { priority: Some(number % 3), ..BasicProperties::default() },
        );
    }
    let mut page = |skip, count| {
        let action = ManagementAction::Messages {
            vhost: "/".into(),
            name: "q".into(),
            user: Identity::stored("guest", &[]),
            skip,
            count,
        };
        let ManagementReply::Messages(found) = ask(&mut cluster, 0, action) else { panic!("no messages") };
        found
    };
    let all = page(0, 100);
    assert_eq!(all.len(), 30);
    assert_eq!((0..40).step_by(7).flat_map(|skip| page(skip, 7)).collect::<Vec<_>>(), all);
    assert_eq!(page(u64::MAX, 7), []);
}

/// A member of the previous release would close a link on which it gets a question or a report that it does not know.
#[test]
fn details_pass_between_members_only_once_all_know_them() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion::MANAGEMENT; 3]);
    cluster.restart_as(0, MachineVersion::NEWEST);
    cluster.wait("it is ready again", |cluster| cluster.member(0).ready());
    let mut client = cluster.client(1);
    client.declare(&mut cluster, "q");
    client.qos(&mut cluster, 1);
    client.consume(&mut cluster, "q", "c", false);
    (0..2).for_each(|_| client.publish(&mut cluster, "q", "four"));
    cluster.run(Duration::from_millis(100));
    let found = queue(&mut cluster);
    assert_eq!((found.usage, found.stats.map(|it| (it.ready_bytes, it.growth))), (None, Some((7, None))));
    let report = consumers_of_q(&mut cluster, 0);
    assert_eq!(report.clients[0].1.details, None);
    assert_eq!(activities(report), [("c".to_owned(), Some(ConsumerActivity::Up))]);
    assert_eq!(counters(&mut cluster, 0), []);
    for at in 1..3 {
        cluster.restart_as(at, MachineVersion::NEWEST);
        cluster.wait("it is ready again", |cluster| cluster.member(at).ready());
    }
    cluster.run(Duration::from_secs(60));
    cluster.client(0).publish(&mut cluster, "q", "four");
    cluster.run(Duration::from_millis(100));
    let found = queue(&mut cluster);
    // The two earlier messages still count with their properties.
    assert_eq!((found.usage.is_some(), found.stats.map(|it| it.ready_bytes)), (true, Some(7 + 7 + 4)));
    assert_eq!(counters(&mut cluster, 0).len(), 3);
}
