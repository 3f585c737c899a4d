//! Incidents on a simulated clock: each is named within a minute, and its finding ends after its cause.

use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{AdminAction, Finding, FindingSeverity, HoldReason, ManagementAction, ManagementReply};
use holdfast_engine::{Budgets, ConnId, Input, QueueLimit};
use holdfast_journal::{MaintenanceReport, Space};
use holdfast_kafka::messages::*;
use holdfast_kafka::supported_apis::Request;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Limits, Quotas};
use holdfast_machines::queue::DeathReason;
use holdfast_machines::time::Duration;

use crate::management::{ask, clients};
use crate::test_cluster::kafka::KafkaClient;
use crate::test_cluster::streams::from;
use crate::test_cluster::{Client, Cluster, bind, declare};

const QUEUE: RaftGroupId = RaftGroupId(1);

fn findings_at(cluster: &mut Cluster, at: usize) -> Vec<Finding> {
    match ask(cluster, at, ManagementAction::Findings) {
        ManagementReply::Findings(all) => all,
        other => panic!("{other:?} instead of findings"),
    }
}

pub(crate) fn find(cluster: &mut Cluster, kind: &str) -> Option<Finding> {
    let at = cluster.first_alive();
    findings_at(cluster, at).into_iter().find(|it| it.kind == kind)
}

/// Does `work` every second until the kind is found.
#[track_caller]
fn named_within(seconds: u64, cluster: &mut Cluster, kind: &str, mut work: impl FnMut(&mut Cluster)) -> Finding {
    for _ in 0..seconds {
        work(cluster);
        cluster.run_s(1);
        if let Some(finding) = find(cluster, kind) {
            return finding;
        }
    }
    panic!("no {kind} within {seconds} s, but {:#?}", findings_at(cluster, 0));
}

#[track_caller]
fn assert_ends(cluster: &mut Cluster, kind: &str) {
    cluster.run_s(60);
    assert_eq!(find(cluster, kind), None);
}

fn figure(finding: &Finding, name: &str) -> Option<u64> {
    finding.figures.iter().find(|(own, _)| own == name).map(|(_, value)| *value)
}

fn manage(cluster: &mut Cluster, action: ManagementAction) {
    cluster.admin(cluster.first_alive(), AdminAction::Manage(action)).expect("carried out");
}

fn purge(cluster: &mut Cluster, name: &str) {
    manage(cluster, ManagementAction::Purge { vhost: "/".into(), name: name.into() });
}

fn with_queue(cluster: &mut Cluster, name: &str, is_durable: bool, with: &[(&str, FieldValue)]) -> Client {
    let (mut client, mut method) = (cluster.client(0), declare(name, is_durable, false));
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries(with.iter().cloned()).expect("short names");
    }
    assert!(matches!(client.call(cluster, 1, method), Method::QueueDeclareOk { .. }));
    client
}

fn publish(client: &mut Client, cluster: &mut Cluster, queue: &str, count: usize) {
    (0..count).for_each(|_| client.publish(cluster, queue, &"x".repeat(1_000)));
}

fn crash_on_first_message(cluster: &mut Cluster) {
    let mut worker = cluster.client(cluster.first_alive());
    worker.qos(cluster, 1);
    worker.consume(cluster, "q", "w", false);
    worker.receive(cluster);
    worker.break_connection(cluster);
}

#[test]
fn a_poison_message_stays_named_when_its_leader_dies() {
    let cluster = &mut Cluster::ready(3);
    publish(&mut with_queue(cluster, "q", true, &[]), cluster, "q", 5);
    let before = named_within(30, cluster, "redelivery-loop", crash_on_first_message);
    assert_eq!((&*before.object.name, before.severity), ("q", FindingSeverity::Warning));
    let sessions = [before.consumer.expect("the consumer")].into();
    let ManagementReply::Sessions(named) = ask(cluster, 1, ManagementAction::Sessions { sessions }) else {
        panic!("no sessions")
    };
    assert_eq!(named.len(), 1, "a consumer that has crashed is still known");
    // Followers look at other moments.
    cluster.run_s(5);
    let exported =
        |cluster: &Cluster, at: usize| cluster.member(at).own_findings().iter().any(|it| it.kind == before.kind);
    let exporters =
        |cluster: &Cluster| (0..3).filter(|at| cluster.is_alive(*at) && exported(cluster, *at)).collect::<Vec<_>>();
    let leader = cluster.leader_of(QUEUE).expect("a leader");
    assert_eq!(exporters(cluster), [leader]);
    cluster.kill(leader);
    for _ in 0..50 {
        let since_ms = find(cluster, "redelivery-loop").expect("it does not flap").since_ms;
        assert!(since_ms.abs_diff(before.since_ms) <= 5_000);
        cluster.run(Duration::from_millis(200));
    }
    assert_eq!(exporters(cluster), [cluster.leader_of(QUEUE).expect("a new leader")]);
    assert_eq!(find(cluster, "member-unreachable").expect("a finding").object.name, format!("m{leader}"));
    purge(cluster, "q");
    assert_ends(cluster, "redelivery-loop");
    cluster.kill(cluster.first_alive());
    let dead: Vec<String> = (0..3).filter(|at| !cluster.is_alive(*at)).map(|at| format!("m{at}")).collect();
    assert_eq!(named_within(15, cluster, "quorum-lost", |_| {}).advice, format!("Start {}.", dead.join(" or ")));
}

#[test]
fn a_client_that_connects_for_each_message_and_returns_the_rest_is_no_loop() {
    let cluster = &mut Cluster::ready(1);
    publish(&mut with_queue(cluster, "q", true, &[]), cluster, "q", 80);
    for _ in 0..70 {
        let mut worker = cluster.client(0);
        worker.consume(cluster, "q", "w", false);
        let tag = worker.receive(cluster).tag;
        worker.ack(cluster, tag, false);
        cluster.run_s(1);
        worker.break_connection(cluster);
        assert_eq!(find(cluster, "redelivery-loop"), None);
    }
}

#[test]
fn a_consumer_is_stuck_only_while_it_acknowledges_nothing() {
    let cluster = &mut Cluster::ready(1);
    let mut client = with_queue(cluster, "q", true, &[]);
    publish(&mut client, cluster, "q", 9);
    client.consume(cluster, "q", "w", false);
    for tag in 2..6 {
        cluster.run_s(30);
        assert_eq!(find(cluster, "stuck-consumer"), None, "it holds its first message, but settles others");
        client.ack(cluster, tag, false);
    }
    let finding = named_within(75, cluster, "stuck-consumer", |_| {});
    assert_eq!(
        (figure(&finding, "messages_unacknowledged"), finding.consumer.map(|it| it.conn)),
        (Some(5), Some(client.conn.0))
    );
    client.ack(cluster, 9, true);
    assert_ends(cluster, "stuck-consumer");
}

#[test]
fn drops_are_counted_once_for_each_queue_and_reason() {
    for is_durable in [true, false] {
        let cluster = &mut Cluster::ready(3);
        let limits = [("x-max-length", FieldValue::I64(5)), ("x-message-ttl", FieldValue::I64(2_000))];
        let mut client = with_queue(cluster, "q", is_durable, &limits);
        publish(&mut client, cluster, "q", 12);
        let tag = client.get(cluster, "q").expect("a message").tag;
        client.nack(cluster, tag, false);
        cluster.run_s(10);
        let finding = find(cluster, "messages-dropped").expect("a finding");
        assert_eq!(finding.summary, "has dropped 12 messages: 1 rejected, 4 expired and 7 over the length limit");
        assert_ends(cluster, "messages-dropped");
        let counted = |reason| (0..3).map(|at| cluster.member(at).metrics().dropped_by_queues.of(reason)).sum::<u64>();
        assert_eq!([DeathReason::Rejected, DeathReason::Expired, DeathReason::MaxLength].map(counted), [1, 4, 7]);
    }
}

#[test]
fn unroutable_messages_name_the_exchange_a_key_and_the_bindings() {
    let cluster = &mut Cluster::ready(1);
    let mut client = with_queue(cluster, "q", true, &[]);
    client.call(cluster, 1, bind("q", "amq.direct", "order.created"));
    client.publish_to(cluster, "amq.fanout", "", true, "its publisher is told");
    (0..3).for_each(|_| client.publish_to(cluster, "amq.direct", "order.craeted", false, "m"));
    let finding = named_within(10, cluster, "unroutable", |_| {});
    assert_eq!(findings_at(cluster, 0).len(), 1);
    assert_eq!(finding.summary, "has dropped 3 unroutable messages; it has bindings for 'order.created'");
    assert_eq!(finding.client.and_then(|it| it.routing_key).as_deref(), Some("order.craeted"));
    assert_ends(cluster, "unroutable");
}

#[test]
fn a_backlog_is_named_before_the_alarm_and_during_it() {
    let cluster = &mut Cluster::ready(1);
    let mut client = with_queue(cluster, "q", true, &[]);
    let mut free_bytes = 1_000_000;
    let report = |cluster: &mut Cluster, free_bytes| {
        let space = Space {
            total_bytes: 1_000_000,
            free_bytes,
            unwritten_bytes: 1 << 30,
            low: free_bytes == 0,
            ..Space::default()
        };
        cluster.input(0, Input::Maintenance(MaintenanceReport { space: Some(space), ..MaintenanceReport::default() }));
    };
    let finding = named_within(45, cluster, "disk-filling", |cluster| {
        publish(&mut client, cluster, "q", 10);
        free_bytes -= 10_000;
        report(cluster, free_bytes);
    });
    assert_eq!(finding.object.name, "q");
    assert!((50..90).contains(&figure(&finding, "seconds_left").expect("a forecast")), "{finding:?}");
    report(cluster, 0);
    client.publish(cluster, "q", "m");
    cluster.run_s(90);
    let during = find(cluster, "disk-filling").expect("it stays named");
    assert_eq!((during.severity, during.since_ms), (FindingSeverity::Critical, finding.since_ms));
    assert!(find(cluster, "publishers-blocked").is_some());
    assert_eq!(clients(cluster, 0).clients[0].1.hold_reason(), Some("disk-space"));
    assert_eq!(cluster.member(0).metrics().held_connections[HoldReason::DiskSpace as usize], 1);
    report(cluster, 900_000);
    assert_ends(cluster, "disk-filling");
}

#[test]
fn limits_and_quotas_are_named_before_they_are_reached() {
    let cluster = &mut Cluster::ready(1);
    let quotas = Quotas { stored_bytes: Some(150_000), ..Quotas::default() };
    manage(
        cluster,
        ManagementAction::SetVhostLimits { vhost: "/".into(), limits: Limits { quotas, ..Limits::default() } },
    );
    let limit = [("x-max-length", FieldValue::I64(100)), ("x-overflow", FieldValue::text("reject-publish"))];
    let mut client = with_queue(cluster, "q", true, &limit);
    for (kind, seconds) in [("queue-filling", 35), ("quota-filling", 15), ("queue-full", 90)] {
        assert_eq!(
            named_within(seconds, cluster, kind, |cluster| publish(&mut client, cluster, "q", 1)).object.name,
            "q"
        );
    }
    purge(cluster, "q");
    cluster.run_s(60);
    assert_eq!(findings_at(cluster, 0), []);
}

#[test]
fn queues_that_wait_say_why() {
    let cluster = &mut Cluster::ready(1);
    let to = |queue| {
        let key = ("x-dead-letter-routing-key", FieldValue::text(queue));
        [("x-message-ttl", FieldValue::I64(1)), ("x-dead-letter-exchange", FieldValue::text("")), key]
    };
    let mut client = with_queue(cluster, "failed", true, &[]);
    with_queue(cluster, "retry", true, &to("failed"));
    with_queue(cluster, "source", true, &to("retry"));
    with_queue(cluster, "unread", true, &[]);
    publish(&mut client, cluster, "source", 4);
    let unread = named_within(75, cluster, "no-consumer", |cluster| publish(&mut client, cluster, "unread", 1));
    assert_eq!(unread.object.name, "unread");
    let others = findings_at(cluster, 0).into_iter().filter(|it| it.kind != unread.kind);
    assert_eq!(
        others.map(|it| format!("{} {}", it.object.name, it.summary)).collect::<Vec<_>>(),
        ["failed holds 4 dead letters"]
    );
    let value = r#"[{"pattern": "^unread$", "max-age-seconds": 30}, {"mute": ["dead-letters"]}]"#.into();
    manage(cluster, ManagementAction::SetGlobalParameter { name: "findings".into(), value });
    assert_eq!(named_within(6, cluster, "old-messages", |_| {}).severity, FindingSeverity::Warning);
    assert!(find(cluster, "dead-letters").expect("it is still listed").is_muted);
    assert_eq!(cluster.member(0).own_findings().len(), 1, "muted findings are not exported");
}

#[test]
fn retention_that_overtakes_a_consumer_is_foreseen_and_then_counted() {
    let cluster = &mut Cluster::ready(3);
    let mut publisher = cluster.stream("s", &[("x-max-age", FieldValue::text("60s"))]);
    let tracked = ("x-stream-automatic-offset-tracking", FieldValue::Bool(true));
    let _stuck = cluster.reader(1, ("s", "w"), 1, &[from("first"), tracked]);
    let mut append = |cluster: &mut Cluster| publisher.append(cluster, "s", 0..1);
    let risk = named_within(35, cluster, "retention-risk", &mut append);
    assert_eq!((&*risk.object.name, risk.stream.as_deref(), risk.severity), ("w", Some("s"), FindingSeverity::Warning));
    assert!((25..45).contains(&figure(&risk, "seconds_left").expect("a forecast")), "{risk:?}");
    named_within(75, cluster, "retention-loss", &mut append);
    cluster.run_s(90);
    let loss = find(cluster, "retention-loss").expect("a finding");
    assert_eq!((figure(&loss, "lost"), loss.severity), (Some(publisher.confirmed), FindingSeverity::Critical));
    assert!(!loss.summary.contains("up to"), "{loss:?}");
}

#[test]
fn a_kafka_group_that_has_stopped_is_named_by_each_replica() {
    let cluster = &mut Cluster::ready(3);
    let mut publisher = cluster.stream("t", &[("x-max-length-bytes", FieldValue::I64(1_000))]);
    publisher.append(cluster, "t", 0..2);
    let topics = vec![OfTopic { name: "t".into(), partitions: vec![ToCommit { offset: 1, ..Default::default() }] }];
    let commit = Request::OffsetCommit(OffsetCommitRequest { group: "g".into(), topics, ..Default::default() });
    KafkaClient::connect(cluster, 0).call(cluster, &commit);
    let loss = named_within(45, cluster, "retention-loss", |cluster| publisher.append(cluster, "t", 0..50));
    assert_eq!((&*loss.object.name, loss.severity), ("g", FindingSeverity::Critical));
    cluster.run_s(5);
    cluster.kill(cluster.leader_of(QUEUE).expect("a leader"));
    let at = cluster.first_alive();
    let after = findings_at(cluster, at);
    assert!(after.iter().any(|it| it.kind == loss.kind), "{after:#?}");
}

fn connect_from_one_host(cluster: &mut Cluster) -> Client {
    let peer = |conn: ConnId| format!("10.0.0.7:{}", conn.0);
    let mut client = cluster.connect_with(0, |conn, _| Input::ClientConnected {
        conn,
        peer: peer(conn),
        tls_subject: None,
        plain_port: true,
    });
    client.log_in(cluster, "guest", "guest", "/");
    client
}

#[test]
fn leaking_clients_are_named() {
    let cluster = &mut Cluster::ready_with(
        1,
        Budgets { connections: 100, queues: QueueLimit::Queues(100), ..Budgets::default() },
    );
    let (kafka, mut client, mut number) = (KafkaClient::connect(cluster, 0), cluster.client(0), 0);
    let mut leak = |cluster: &mut Cluster| {
        (0..3).for_each(|_| drop(kafka.call(cluster, &Request::InitProducerId(InitProducerIdRequest::default()))));
        (0..15).for_each(|_| connect_from_one_host(cluster).drop_connection(cluster));
        connect_from_one_host(cluster);
        client.declare(cluster, &format!("q{number}"));
        (0..9).for_each(|more| client.open_channel(cluster, 2 + 9 * number + more));
        number += 1;
    };
    for kind in ["producer-leak", "connection-churn", "connection-leak", "channel-leak", "queue-leak"] {
        assert!(named_within(35, cluster, kind, &mut leak).object.name.starts_with("guest@"), "{kind}");
    }
    cluster.run_s(60);
    assert_eq!(findings_at(cluster, 0), []);
}

#[test]
fn a_publisher_under_a_rate_quota_is_told_why() {
    let cluster = &mut Cluster::ready(1);
    let quotas = Quotas { messages_per_second: Some(1), ..Quotas::default() };
    manage(
        cluster,
        ManagementAction::SetVhostLimits { vhost: "/".into(), limits: Limits { quotas, ..Limits::default() } },
    );
    publish(&mut with_queue(cluster, "q", true, &[]), cluster, "q", 100);
    assert!(named_within(45, cluster, "publishers-slowed", |_| {}).summary.ends_with("rate-quota"));
}

#[test]
fn a_member_of_an_earlier_release_is_not_asked_and_a_follower_stands_in() {
    let cluster = &mut Cluster::ready_of(vec![MachineVersion(13), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    publish(&mut with_queue(cluster, "q", true, &[]), cluster, "q", 5);
    named_within(30, cluster, "redelivery-loop", crash_on_first_message);
    cluster.run_s(5);
    let leader = cluster.leader_of(QUEUE).filter(|leader| *leader == 0).expect("the old member leads");
    let found = findings_at(cluster, leader + 1);
    assert!(matches!(&found[..], [only] if only.object.name == "q" && only.in_place_of.is_some()), "{found:?}");
}

#[test]
fn looking_for_findings_wakes_no_queue() {
    let cluster = &mut Cluster::ready(3);
    publish(&mut with_queue(cluster, "q", true, &[]), cluster, "q", 5);
    cluster.run_s(30);
    let woken = |cluster: &Cluster| [0, 1, 2].map(|at| cluster.member(at).metrics().queues_woken);
    let before = woken(cluster);
    cluster.run_s(30);
    assert_eq!((findings_at(cluster, 1), woken(cluster)), (Vec::new(), before));
}

#[test]
#[ignore = "it prints times, and takes a minute"]
#[allow(clippy::disallowed_methods, reason = "it measures the time")]
fn the_cost_of_a_look_at_many_queues() {
    for queues in [1_000, 10_000] {
        let cluster = &mut Cluster::ready(1);
        let mut client = cluster.client(0);
        let names: Vec<String> = (0..queues).map(|number| format!("q{number}")).collect();
        names.iter().for_each(|name| client.send(cluster, 1, declare(name, true, false)));
        cluster.run_s(50);
        let measure = |cluster: &mut Cluster, state: &str| {
            let mut times = [(); 21].map(|()| {
                let began = std::time::Instant::now();
                cluster.member_mut(0).look_for_findings();
                began.elapsed()
            });
            times.sort();
            println!("{queues} {state} queues: a look takes {:.1?} ({:.1?} to {:.1?})", times[10], times[0], times[20]);
        };
        measure(cluster, "idle");
        names.iter().for_each(|name| client.publish(cluster, name, "m"));
        let value = r#"[{"max-age-seconds": 1}]"#.into();
        manage(cluster, ManagementAction::SetGlobalParameter { name: "findings".into(), value });
        cluster.run_s(10);
        measure(cluster, "busy");
        assert_eq!(findings_at(cluster, 0).len(), 50, "the list is bounded");
    }
}
