//! Requests of the management API for which several members must be asked.

use crate::test_cluster::{Cluster, bind, declare, short};
use holdfast_access::Identity;
use holdfast_amqp_codec::{FieldTable, FieldValue, Method};
use holdfast_engine::admin::{
    AdminAction, AdminErrorKind, AdminReply, ClientsReport, ManagementAction, ManagementReply, NameSelector, PathEnd,
    PermissionRecord, QueueDetail, Vhosts,
};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::NewUser;
use holdfast_machines::time::Duration;

pub(crate) fn ask(cluster: &mut Cluster, at: usize, action: ManagementAction) -> ManagementReply {
    match cluster.admin(at, AdminAction::Manage(action)) {
        Ok(AdminReply::Management(reply)) => *reply,
        other => panic!("{other:?} instead of a report"),
    }
}

pub(crate) fn queues(cluster: &mut Cluster, at: usize, name: Option<&str>) -> Vec<QueueDetail> {
    let (vhosts, name) = (Vhosts::Named(vec!["/".into()]), name.map(str::to_owned));
    match ask(cluster, at, ManagementAction::Queues { vhosts, name, counted: true }) {
        ManagementReply::Queues(queues) => queues,
        other => panic!("{other:?} instead of queues"),
    }
}

pub(crate) fn clients(cluster: &mut Cluster, at: usize) -> ClientsReport {
    match ask(cluster, at, ManagementAction::Clients) {
        ManagementReply::Clients(clients) => clients,
        other => panic!("{other:?} instead of clients"),
    }
}

#[test]
fn every_member_lists_queue_counts_and_names_silent_members() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.confirm_select(&mut cluster);
    client.declare(&mut cluster, "q");
    for number in 1..=3 {
        client.publish(&mut cluster, "q", "m");
        client.wait_confirmed(&mut cluster, number);
    }
    client.get(&mut cluster, "q").expect("a message");
    for at in 0..3 {
        for name in [None, Some("q")] {
            let found = queues(&mut cluster, at, name);
            let stats = found[0].stats.expect("the leader answers");
            assert_eq!((found.len(), stats.ready, stats.unacked), (1, 2, 1), "member {at}, {name:?}");
        }
        assert_eq!(clients(&mut cluster, at).clients.len(), 1);
    }
    let leader = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    let other = (leader + 1) % 3;
    cluster.kill(leader);
    // The other members have not noticed yet that this member is dead. The report lists it because it does not answer.
    let report = clients(&mut cluster, other);
    assert_eq!(report.silent, [format!("m{leader}")]);
    assert_eq!(queues(&mut cluster, other, None).len(), 1);
}

/// A member on a busy machine may be too slow to report, but its queues still have a leader.
#[test]
fn the_last_stats_of_a_slow_member_are_shown_with_their_time() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    for number in 0..100 {
        client.call(&mut cluster, 1, declare(&format!("q{number}"), false, false));
    }
    client.publish(&mut cluster, "q7", "m");
    let of = |cluster: &mut Cluster| {
        let found = queues(cluster, 0, None).into_iter().find(|queue| queue.info.name == "q7").expect("it is listed");
        (found.stats.map(|stats| stats.ready), found.stale_since_ms, found.is_late)
    };
    assert_eq!(of(&mut cluster), (Some(1), None, false));
    let counted_ms = cluster.now.0 / 1000;
    cluster.run(Duration::from_secs(10));
    // The member's reports are lost, because they are large. Its heartbeats still arrive.
    cluster.losses.push((1, 0, 1000));
    let (ready, since_ms, is_late) = of(&mut cluster);
    assert_eq!((ready, is_late), (Some(1), true));
    assert!(since_ms.expect("they are old").abs_diff(counted_ms) < 100, "{since_ms:?} instead of {counted_ms}");
    cluster.run(Duration::from_secs(300));
    assert_eq!(of(&mut cluster), (None, None, true), "very old figures are not shown");
    cluster.losses.clear();
    assert_eq!(of(&mut cluster), (Some(1), None, false));
}

/// A frozen leader reports nothing, and a member can lead more queues than fit into one part of its report.
#[test]
fn every_queue_that_a_zone_failure_would_stop_is_counted_although_its_leader_is_slow() {
    const QUEUES: usize = 240;
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    for number in 0..QUEUES {
        client.call(&mut cluster, 1, declare(&format!("q{number}"), true, false));
    }
    let stops = |cluster: &mut Cluster| {
        let ManagementReply::Members(report) = ask(cluster, 0, ManagementAction::Members) else { panic!() };
        let in_zone = |zone: &str| report.risks.iter().filter(|risk| risk.zone == zone).count();
        (["zone-0", "zone-1"].map(in_zone), report.silent)
    };
    assert_eq!(stops(&mut cluster), ([0, 0], vec![]));
    cluster.kill(2);
    cluster.run(Duration::from_secs(2));
    // The metadata stop, too.
    let all = [QUEUES + 1; 2];
    assert_eq!(stops(&mut cluster), (all, vec!["m2".to_owned()]));
    // The report of m1 is lost, because it is large. Its heartbeats still arrive.
    cluster.losses.push((1, 0, 1000));
    assert_eq!(stops(&mut cluster), (all, vec!["m2".to_owned(), "m1".to_owned()]));
}

/// Without a majority, nobody leads the queue. Its last stats are shown, but nothing is published or delivered.
#[test]
fn the_rates_of_a_queue_without_a_majority_fall() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cluster.lead(RaftGroupId(1), 1);
    client.confirm_select(&mut cluster);
    (0..50).for_each(|_| client.publish(&mut cluster, "q", "m"));
    client.wait_confirmed(&mut cluster, 50);
    let published = |cluster: &mut Cluster| {
        let stats = queues(cluster, 0, None)[0].stats.expect("they are known");
        (stats.ready, stats.published.total, stats.published.per_1000_s > 0)
    };
    assert_eq!(published(&mut cluster), (50, 50, true));
    (1..3).for_each(|at| cluster.kill(at));
    cluster.run(Duration::from_secs(12));
    assert_eq!(published(&mut cluster), (50, 50, false));
    let ManagementReply::Totals(totals) =
        ask(&mut cluster, 0, ManagementAction::Totals { vhosts: Vhosts::Named(vec!["/".into()]), counted: true })
    else {
        panic!("no totals")
    };
    assert_eq!(totals[0].stats.map(|it| (it.ready, it.published.per_1000_s)), Some((50, 0)));
}

#[test]
fn messages_that_a_full_queue_refuses_do_not_count_for_it_and_its_publisher() {
    let mut cluster = Cluster::ready(2);
    let mut client = cluster.client(1);
    let full = [("x-max-length", FieldValue::I32(2)), ("x-overflow", FieldValue::text("reject-publish"))];
    let Method::QueueDeclare { queue, durable, exclusive, passive, auto_delete, no_wait, .. } =
        declare("full", true, false)
    else {
        unreachable!("it declares a queue")
    };
    let arguments = FieldTable::from_entries(full).expect("short names");
    let limited = Method::QueueDeclare { queue, durable, exclusive, passive, auto_delete, no_wait, arguments };
    client.call(&mut cluster, 1, limited);
    client.confirm_select(&mut cluster);
    for number in 0..5 {
        client.publish(&mut cluster, "full", "m");
        let is_stored = matches!(client.method(&mut cluster).1, Method::BasicAck { .. });
        assert_eq!(is_stored, number < 2, "message {number}");
    }
    let (_, listed) = clients(&mut cluster, 0).clients.remove(0);
    // As in RabbitMQ, the channel counts what the client has sent.
    let of_channel = listed.channels[0].publishes.expect("it has published");
    assert_eq!((listed.published.total, of_channel.published.total, of_channel.confirmed.total), (2, 5, 2));
    let end = PathEnd::Queue { vhost: "/".into(), name: "full".into() };
    let ManagementReply::Paths(reports) = ask(&mut cluster, 0, ManagementAction::Paths(end)) else { panic!() };
    let counts = reports.into_iter().flat_map(|(_, paths)| {
        let filled = paths.filled.into_iter().map(|(_, rate)| rate.total);
        filled.chain(paths.routed.into_iter().map(|(_, rate)| rate.total))
    });
    assert_eq!(counts.collect::<Vec<_>>(), [2, 2]);
    assert_eq!(cluster.member(1).metrics().confirmed, 2);
}

#[test]
fn the_messages_of_clients_and_exchanges_are_counted() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(1);
    for queue in ["a", "b"] {
        client.declare(&mut cluster, queue);
        client.call(&mut cluster, 1, bind(queue, "amq.direct", "k"));
    }
    for _ in 0..3 {
        client.publish_to(&mut cluster, "amq.direct", "k", false, "m");
    }
    client.consume(&mut cluster, "a", "c", false);
    let tag = (0..3).map(|_| client.receive(&mut cluster).tag).last().expect("three messages");
    client.ack(&mut cluster, tag, true);
    cluster.run(Duration::from_millis(100));
    let (_, listed) = clients(&mut cluster, 0).clients.remove(0);
    assert_eq!((listed.published.total, listed.delivered.total, listed.acknowledged.total), (3, 3, 3));
    assert!(listed.connected_ms > 0 && listed.received_bytes.total > 100 && listed.sent_bytes.per_1000_s > 0);
    let of = |cluster: &mut Cluster, counted| {
        let vhosts = Vhosts::Named(vec!["/".into()]);
        match ask(cluster, 2, ManagementAction::Exchanges { vhosts, counted }) {
            ManagementReply::Exchanges(found) => found.into_iter().find(|it| it.name == "amq.direct").expect("it"),
            other => panic!("{other:?} instead of exchanges"),
        }
    };
    let stats = of(&mut cluster, true).stats.expect("they were asked for");
    assert_eq!((stats.published.total, stats.routed.total), (3, 6));
    assert_eq!(of(&mut cluster, false).stats, None);
    assert_eq!(cluster.member(1).metrics().confirmed, 0, "the client has not asked for confirms");
}

/// RabbitMQ counts the same after these steps.
#[test]
fn each_channel_counts_its_own_messages() {
    let mut cluster = Cluster::ready(2);
    let (mut publisher, mut reader) = (cluster.client(0), cluster.client(1));
    publisher.declare(&mut cluster, "q");
    publisher.confirm_select(&mut cluster);
    (0..5).for_each(|_| publisher.publish(&mut cluster, "q", "m"));
    publisher.wait_confirmed(&mut cluster, 5);
    publisher.publish_to(&mut cluster, "", "nowhere", true, "returned");
    publisher.returned(&mut cluster);
    publisher.publish(&mut cluster, "nowhere", "dropped");
    publisher.wait_confirmed(&mut cluster, 7);
    let message = reader.get(&mut cluster, "q").expect("a message");
    reader.ack(&mut cluster, message.tag, false);
    let message = reader.get(&mut cluster, "q").expect("a message");
    reader.nack(&mut cluster, message.tag, true);
    let again = reader.call(&mut cluster, 1, Method::BasicGet { queue: short("q"), no_ack: true });
    assert!(matches!(again, Method::BasicGetOk { redelivered: true, .. }), "{again:?}");
    reader.content(&mut cluster);
    reader.consume(&mut cluster, "q", "c", true);
    (0..3).for_each(|_| drop(reader.receive(&mut cluster)));
    assert_eq!(reader.get(&mut cluster, "q").map(|message| message.body), None);
    let mut listed = clients(&mut cluster, 1).clients;
    listed.sort_by(|(member, _), (other, _)| member.cmp(other));
    let [publisher, reader] = [0, 1].map(|at| &listed[at].1.channels[0]);
    assert_eq!((publisher.deliveries, reader.publishes), (None, None));
    let it = publisher.publishes.expect("it has published");
    assert!(it.published.per_1000_s > 0);
    let totals = [it.published, it.confirmed, it.returned, it.dropped].map(|rate| rate.total);
    assert_eq!(totals, [7, 7, 1, 1]);
    let it = reader.deliveries.expect("it has consumed");
    assert!(it.consumed_unacked.per_1000_s > 0);
    let consumed = [it.consumed_acked, it.consumed_unacked, it.got_acked, it.got_unacked, it.got_empty];
    assert_eq!(consumed.map(|rate| rate.total), [0, 3, 2, 1, 1]);
    assert_eq!([it.redelivered, it.acknowledged].map(|rate| rate.total), [1, 1]);
}

/// The publisher, the queue's leader, the consumer and the member that is asked need not be the same member.
#[test]
fn the_clients_that_fill_and_empty_a_queue_are_known() {
    let mut cluster = Cluster::ready(3);
    let (mut direct, mut routed, mut reader) = (cluster.client(0), cluster.client(1), cluster.client(2));
    for queue in ["a", "b"] {
        reader.declare(&mut cluster, queue);
        reader.call(&mut cluster, 1, bind(queue, "amq.direct", "k"));
    }
    (0..2).for_each(|_| direct.publish(&mut cluster, "a", "m"));
    (0..3).for_each(|_| routed.publish_to(&mut cluster, "amq.direct", "k", false, "m"));
    routed.publish_to(&mut cluster, "amq.direct", "nowhere", false, "m");
    reader.consume(&mut cluster, "a", "c", false);
    let tag = (0..5).map(|_| reader.receive(&mut cluster).tag).last().expect("five messages");
    reader.ack(&mut cluster, tag, true);
    cluster.run(Duration::from_millis(100));
    let name = |end: &str| (String::from("/"), String::from(end));
    let ends = [name("a"), name("b")].map(|(vhost, name)| PathEnd::Queue { vhost, name }).into_iter();
    let ends = ends.chain([name("amq.direct"), name("")].map(|(vhost, name)| PathEnd::Exchange { vhost, name }));
    let found = ends.map(|end| {
        let ManagementReply::Paths(reports) = ask(&mut cluster, 0, ManagementAction::Paths(end)) else { panic!() };
        let mut lines = Vec::new();
        for (member, paths) in reports {
            let published = paths.published.into_iter().map(|((_, to), it)| format!("{member} to {to}: {}", it.total));
            let filled = paths.filled.into_iter().map(|((_, to), it)| format!("{member} fills {to}: {}", it.total));
            let routed = paths.routed.into_iter().map(|((from, to), it)| format!("{from} > {to}: {}", it.total));
            let delivered = paths.delivered.into_iter();
            let delivered = delivered.map(|((_, from), it)| {
                format!("{member} from {from}: {}, {} acked", it.delivered.total, it.acknowledged.total)
            });
            lines.extend(published.chain(filled).chain(routed).chain(delivered));
        }
        lines.sort();
        lines.join("; ")
    });
    let expected = [
        " > a: 2; amq.direct > a: 3; m0 fills a: 2; m1 fills a: 3; m2 from a: 5, 5 acked",
        "amq.direct > b: 3; m1 fills b: 3",
        "amq.direct > a: 3; amq.direct > b: 3; m1 to amq.direct: 4",
        " > a: 2; m0 to : 2",
    ];
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

#[test]
fn a_member_that_is_frozen_for_most_of_each_second_says_so() {
    let mut cluster = Cluster::ready(3);
    let still = |cluster: &mut Cluster| {
        let ManagementReply::Members(report) = ask(cluster, 0, ManagementAction::Members) else { panic!() };
        report.members.into_iter().map(|member| member.stats.still_ms).collect::<Vec<_>>()
    };
    cluster.run(Duration::from_secs(10));
    assert_eq!(still(&mut cluster), [0, 0, 0]);
    for _ in 0..10 {
        cluster.stand_still(1);
        cluster.run(Duration::from_millis(700));
        cluster.go_on(1);
        cluster.run(Duration::from_millis(300));
    }
    let found = still(&mut cluster);
    assert!((550..=850).contains(&found[1]) && found[0] == 0 && found[2] == 0, "{found:?}");
    cluster.run(Duration::from_secs(10));
    assert_eq!(still(&mut cluster), [0, 0, 0]);
}

#[test]
fn a_deleted_vhost_closes_its_clients_on_every_member() {
    let mut cluster = Cluster::ready(3);
    let manage = |action| AdminAction::Manage(action);
    let name = || "v".to_owned();
    let (user, all) = ("guest".to_owned(), || ".*".to_owned());
    let record = PermissionRecord { vhost: name(), user, configure: all(), write: all(), read: all() };
    let put = || manage(ManagementAction::SetPermissions(record.clone()));
    let refused = cluster.admin(0, put()).expect_err("there is no such vhost");
    assert_eq!(refused.kind, AdminErrorKind::NotFound);
    assert_eq!(cluster.admin(0, manage(ManagementAction::PutVhost { name: name() })), Ok(AdminReply::Done));
    assert_eq!(cluster.admin(0, put()), Ok(AdminReply::Done));
    let mut client = cluster.connect(2);
    client.log_in(&mut cluster, "guest", "guest", "v");
    let mut stays = cluster.client(2);
    assert_eq!(cluster.admin(0, manage(ManagementAction::DeleteVhost { name: name() })), Ok(AdminReply::Done));
    let closed = client.method(&mut cluster).1;
    let Method::ConnectionClose { reply_code: 320, reply_text, .. } = closed else { panic!("{closed:?}") };
    assert_eq!(reply_text, short("CONNECTION_FORCED - vhost 'v' is deleted"));
    stays.expect_silence(&mut cluster);
}

#[test]
fn a_client_can_be_closed_from_another_member() {
    let mut cluster = Cluster::ready(2);
    let mut client = cluster.client(1);
    let listed = clients(&mut cluster, 0).clients;
    let [(member, report)] = listed.as_slice() else { panic!("{listed:?}") };
    let close = ManagementAction::CloseClient { member: member.clone(), conn: report.conn, reason: "<why>".into() };
    assert_eq!(cluster.admin(0, AdminAction::Manage(close)), Ok(AdminReply::Done));
    let closed = client.method(&mut cluster).1;
    let Method::ConnectionClose { reply_text, .. } = closed else { panic!("{closed:?}") };
    assert_eq!(reply_text, short("CONNECTION_FORCED - <why>"));
}

#[test]
fn a_report_on_one_user_or_virtual_host_has_nothing_of_the_others() {
    let mut cluster = Cluster::ready(1);
    let user = NewUser { name: "app".into(), hash: String::new(), tags: Vec::new() };
    let grant = |vhost: &str| PermissionRecord { vhost: vhost.into(), user: "app".into(), ..Default::default() };
    for action in [
        ManagementAction::PutUser(user),
        ManagementAction::PutVhost { name: "shop".into() },
        ManagementAction::SetPermissions(grant("/")),
        ManagementAction::SetPermissions(grant("shop")),
    ] {
        assert_eq!(cluster.admin(0, AdminAction::Manage(action)), Ok(AdminReply::Done));
    }
    // Each case: what is asked for, and the numbers of users, virtual hosts and permissions in the report.
    let cases = [
        (NameSelector::named("app"), NameSelector::named("shop"), [1, 1, 1]),
        (NameSelector::named("guest"), NameSelector::named("shop"), [1, 1, 0]),
        (NameSelector::named("app"), NameSelector::None, [1, 0, 0]),
        (NameSelector::named("app"), NameSelector::All, [1, 2, 2]),
        (NameSelector::All, NameSelector::named("/"), [2, 1, 2]),
        (NameSelector::named("nobody"), NameSelector::named("nowhere"), [0, 0, 0]),
    ];
    for (users, vhosts, expected) in cases {
        let asked = ManagementAction::AccessOf { users, vhosts };
        let ManagementReply::Access(it) = ask(&mut cluster, 0, asked.clone()) else { panic!("no report") };
        assert_eq!([it.users.len(), it.vhosts.len(), it.permissions.len()], expected, "{asked:?}");
    }
}

#[test]
fn a_replaced_user_keeps_its_permissions() {
    let mut cluster = Cluster::ready(1);
    let user = NewUser { name: "guest".into(), hash: "$other".into(), tags: vec!["monitoring".into()] };
    let put = AdminAction::Manage(ManagementAction::PutUser(user.clone()));
    assert_eq!(cluster.admin(0, put), Ok(AdminReply::Done));
    let ManagementReply::Caller(caller) = ask(
        &mut cluster,
        0,
        ManagementAction::Caller { user: Identity::stored("guest", &[]), vhosts: NameSelector::All },
    ) else {
        panic!("no caller")
    };
    assert_eq!(caller.vhosts, [("/".into(), true)]);
    let guest = ManagementAction::AccessOf { users: NameSelector::named("guest"), vhosts: NameSelector::None };
    assert!(matches!(ask(&mut cluster, 0, guest), ManagementReply::Access(report) if report.users == [user]));
}

#[test]
fn the_last_hour_of_a_queue_is_known_whoever_led_it() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    cluster.run(Duration::from_secs(60));
    for minute in 0..4 {
        if minute == 2 {
            let next = (cluster.leader_of(RaftGroupId(1)).expect("a leader") + 1) % 3;
            cluster.lead(RaftGroupId(1), next);
        }
        (0..10).for_each(|_| client.publish(&mut cluster, "q", "m"));
        cluster.run(Duration::from_secs(60));
    }
    (0..5).for_each(|_| client.publish(&mut cluster, "q", "m"));
    cluster.run(Duration::from_millis(100));
    for queue in [None, Some(("/".to_owned(), "q".to_owned()))] {
        let is_sum = queue.is_none();
        let ManagementReply::History { samples, .. } = ask(&mut cluster, 2, ManagementAction::History { queue }) else {
            panic!("no history")
        };
        let ready: Vec<u64> = samples.iter().map(|(_, sample)| sample.ready).collect();
        assert!(ready.is_sorted() && ready.last() == Some(&40), "{ready:?}");
        let published: u64 = samples.iter().map(|(_, sample)| sample.published).sum();
        // The last sample reaches until now, and so counts the last five messages. A new leader's first sample of a
        // queue counts no published messages, because its predecessor may have counted them.
        assert!(if is_sum { published == 45 } else { (15..=45).contains(&published) }, "{published}");
    }
}

#[test]
fn the_history_of_a_new_queue_has_its_first_minute() {
    let mut cluster = Cluster::ready(3);
    cluster.run(Duration::from_secs(70));
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    (0..10).for_each(|_| client.publish(&mut cluster, "q", "m"));
    cluster.run(Duration::from_secs(65));
    let queue = Some(("/".to_owned(), "q".to_owned()));
    let ManagementReply::History { samples, .. } = ask(&mut cluster, 2, ManagementAction::History { queue }) else {
        panic!("no history")
    };
    let published: Vec<u64> = samples.iter().map(|(_, sample)| sample.published).collect();
    assert_eq!(published[..3], [0, 10, 0]);
}

/// Regression: a member that led the queue again showed everything since its earlier lead as one sample.
#[test]
fn no_message_counts_twice_when_a_member_leads_a_queue_again() {
    let mut cluster = Cluster::ready(3);
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    let first = cluster.leader_of(RaftGroupId(1)).expect("a leader");
    cluster.run(Duration::from_secs(60));
    for leader in [first, first, (first + 1) % 3, (first + 1) % 3, first] {
        cluster.lead(RaftGroupId(1), leader);
        (0..10).for_each(|_| client.publish(&mut cluster, "q", "m"));
        cluster.run(Duration::from_secs(1));
        let queue = Some(("/".to_owned(), "q".to_owned()));
        let ManagementReply::History { samples, .. } = ask(&mut cluster, 2, ManagementAction::History { queue }) else {
            panic!("no history")
        };
        let max = samples.iter().map(|(_, sample)| sample.published).max();
        assert!(max <= Some(10), "ten messages a minute: {samples:?}");
        cluster.run(Duration::from_secs(59));
    }
}
