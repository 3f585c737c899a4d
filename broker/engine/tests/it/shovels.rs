//! The placement, shutdown and status reports of links. `shovel_guards` has their permissions and limits.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{ContentHeader, FieldArray, FieldTable, FieldValue, Method, Properties};
use holdfast_archive::Target;
use holdfast_engine::admin::{AdminAction, AdminReply, ArchiveState, HandOverStage, LinkReport};
use holdfast_engine::{Input, Memory};
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Author, Component, LinkCommand, LinkParameter, Pause};
use holdfast_machines::time::Duration;
use holdfast_shovel::status::State;
use serde_json::{Value, json};

use crate::test_cluster::recovery::QUEUE;
use crate::test_cluster::{Cluster, Regions, archive_settings, bind, declare, exchange, parameter_name, short};

pub const HERE: &str = "amqp://";

pub fn shovel((source, from): (&str, &str), (destination, to): (&str, &str)) -> Value {
    json!({"src-uri": source, "src-queue": from, "dest-uri": destination, "dest-queue": to})
}

/// Declares a queue that holds one message, and whose dead letters go to `dead`.
pub fn refusing(queue: &str, overflow: &str) -> Method {
    let arguments = FieldTable::from_entries([
        ("x-max-length", FieldValue::I64(1)),
        ("x-overflow", FieldValue::text(overflow)),
        ("x-dead-letter-exchange", FieldValue::text("")),
        ("x-dead-letter-routing-key", FieldValue::text("dead")),
    ]);
    let (queue, arguments) = (short(queue), arguments.unwrap());
    let [passive, exclusive, auto_delete, no_wait] = [false; 4];
    Method::QueueDeclare { queue, passive, durable: true, exclusive, auto_delete, no_wait, arguments }
}

/// Sets the shovel `s` in region 0, from `q` there to `q` in region 1.
fn push(regions: &mut Regions) {
    regions[0].put_link(Component::Shovel, "s", shovel((HERE, "q"), (&Regions::uri(1), "q")));
}

/// Sets the shovel `s` in region 0, from `q` in region 1 to `q` here.
fn pull(regions: &mut Regions) {
    regions[0].put_link(Component::Shovel, "s", shovel((&Regions::uri(1), "q"), (HERE, "q")));
}

/// Waits until the only link of region 0 is as wanted.
pub fn wait_for_link(regions: &mut Regions, is_it: impl Fn(&LinkReport) -> bool) -> LinkReport {
    for _ in 0..600 {
        match regions[0].link_reports().pop() {
            Some(link) if is_it(&link) => return link,
            _ => regions.run(Duration::from_millis(50)),
        }
    }
    panic!("not within 30 s: {:#?}; events: {:#?}", regions[0].link_reports(), regions[0].events);
}

pub fn wait_for_state(regions: &mut Regions, state: State) -> LinkReport {
    wait_for_link(regions, |link| link.status.state == state)
}

pub fn wait_for_messages(regions: &mut Regions, region: usize, queue: &str, count: u32) {
    regions.wait("the messages arrive", |it| it[region].queue_counts(queue).is_some_and(|(ready, _)| ready >= count));
}

fn runs_at(link: &LinkReport, at: usize) -> bool {
    link.status.state == State::Running && link.member == Some(format!("m{at}"))
}

#[test]
fn a_shovel_declares_its_local_queue_and_follows_its_leader() {
    let mut regions = Regions::ready(&[3, 1]);
    regions[1].fill(0, "q", 20);
    pull(&mut regions);
    wait_for_messages(&mut regions, 0, "q", 20);
    assert_eq!(regions[0].take_all("q").len(), 20);
    for to in 0..3 {
        regions[0].lead(QUEUE, to);
        let link = wait_for_link(&mut regions, |link| runs_at(link, to));
        assert_eq!(regions[0].link_reports_at((to + 1) % 3)[0].status, link.status, "each member tells the same");
        regions[1].fill(0, "q", 5);
        wait_for_messages(&mut regions, 0, "q", 5);
        assert_eq!((regions[0].take_all("q").len(), regions.open_connections()), (5, 1));
    }
    let forwarded = (0..3).map(|at| regions[0].member(at).metrics().links.counts.forwarded);
    assert_eq!(forwarded.sum::<u64>(), 35);
}

#[test]
fn a_shovel_fails_over_with_its_queue_within_two_seconds() {
    let mut regions = Regions::ready(&[3, 1]);
    regions[0].fill(0, "q", 10);
    push(&mut regions);
    wait_for_messages(&mut regions, 1, "q", 10);
    regions[1].take_all("q");
    // The runner dies with these messages unacknowledged, and its member leads the metadata too.
    regions.stalled.push((0, 1));
    regions[0].fill(0, "q", 30);
    let leader = regions[0].leader_of(QUEUE).unwrap();
    regions[0].lead(RaftGroupId::META, leader);
    wait_for_link(&mut regions, |link| link.status.pending == 30);
    regions[0].kill(leader);
    regions.repair();
    regions.run(Duration::from_secs(2));
    let successor = regions[0].leader_of(QUEUE).unwrap();
    assert!(runs_at(&regions[0].link_reports()[0], successor));
    wait_for_messages(&mut regions, 1, "q", 30);
    assert_eq!(regions[1].take_all("q").len(), 30);
}

#[test]
fn a_member_without_a_lease_stops_its_links() {
    let mut regions = Regions::ready(&[3, 1]);
    let far = Regions::uri(1);
    regions[0].put_link(Component::Shovel, "s", shovel((&far, "a"), (&far, "b")));
    let leader = regions[0].leader_of(RaftGroupId::META).unwrap();
    wait_for_link(&mut regions, |link| runs_at(link, leader));
    (0..3).filter(|at| *at != leader).for_each(|other| regions[0].cut(leader, other));
    regions.run(Duration::from_secs(8));
    assert_eq!(regions[1].queue_counts("a"), Some((0, 1)));
    assert_eq!(regions.open_connections(), 2);
    assert_ne!(regions.dials.last().unwrap().1, leader);
}

#[test]
fn a_short_lack_of_the_lease_does_not_restart_a_link() {
    let mut regions = Regions::ready(&[3, 1]);
    regions[0].fill(0, "q", 0);
    push(&mut regions);
    regions[0].lead(QUEUE, 0);
    regions[0].lead(RaftGroupId::META, 2);
    wait_for_link(&mut regions, |link| runs_at(link, 0));
    let dials = regions.dials.len();
    regions[0].kill(2);
    regions.run(Duration::from_secs(6));
    assert_eq!((regions.dials.len(), regions.open_connections()), (dials, 1));
}

#[test]
fn a_link_is_paused_resumed_restarted_and_deleted() {
    let mut regions = Regions::ready(&[1, 1]);
    let name = parameter_name(Component::Shovel, "s");
    regions[0].fill(0, "q", 0);
    push(&mut regions);
    wait_for_state(&mut regions, State::Running);
    regions[0].change_links(LinkCommand::Pause { only: None }).unwrap();
    regions.wait("it has disconnected", |it| it.open_connections() == 0);
    regions[0].fill(0, "q", 3);
    regions.run(Duration::from_secs(1));
    let link = wait_for_state(&mut regions, State::Paused);
    assert_eq!((link.paused, regions[0].queue_counts("q")), (Some(Pause::Hand), Some((3, 0))));
    assert!(link.status.destination_uri.contains("r1") && !format!("{link:?}").contains("Password"), "{link:?}");
    regions[0].change_links(LinkCommand::Resume { only: None }).unwrap();
    wait_for_messages(&mut regions, 1, "q", 3);

    push(&mut regions);
    regions[0].fill(0, "other", 0);
    regions.run(Duration::from_secs(1));
    assert_eq!(regions.dials.len(), 2, "nothing of the link has changed");
    regions[0].change_links(LinkCommand::Restart { name: name.clone() }).unwrap();
    regions.wait("it connects again", |it| it.dials.len() == 3);
    regions[0].change_links(LinkCommand::Delete { name, only_revision: None }).unwrap();
    regions.wait("it has disconnected", |it| it.open_connections() == 0);
    assert_eq!((regions[0].link_reports(), regions[0].queue_counts("q")), (vec![], Some((0, 0))));
}

#[test]
fn a_shovel_that_has_done_its_work_is_deleted() {
    let mut regions = Regions::ready(&[3]);
    regions[0].fill(0, "a", 7);
    let mut value = shovel((HERE, "a"), (HERE, "b"));
    value["src-delete-after"] = json!(5);
    regions[0].put_link(Component::Shovel, "s", value);
    regions.wait("it is gone", |it| it[0].link_reports().is_empty());
    regions.run(Duration::from_secs(1));
    assert_eq!(["a", "b"].map(|queue| regions[0].queue_counts(queue)), [Some((2, 0)), Some((5, 0))]);
    assert!(regions.dials.is_empty());
}

#[test]
fn a_circle_of_transient_queues_keeps_no_round_going() {
    let mut cluster = Cluster::ready(1);
    let mut client = cluster.client(0);
    client.call(&mut cluster, 1, declare("t", false, false));
    client.publish(&mut cluster, "t", "again and again");
    let mut value = shovel((HERE, "t"), (HERE, "t"));
    (value["src-predeclared"], value["dest-predeclared"]) = (json!(true), json!(true));
    cluster.put_link(Component::Shovel, "s", value);
    cluster.wait("it goes round", |it| it.member(0).metrics().links.counts.forwarded > 50);
}

#[test]
fn an_alarm_blocks_a_link_at_its_local_destination() {
    let mut regions = Regions::ready(&[1, 1]);
    let memory = |used_bytes| Input::Memory(Memory { used_bytes, high_watermark_bytes: 1 << 30, limit_bytes: 0 });
    regions[0].fill(0, "q", 0);
    pull(&mut regions);
    wait_for_state(&mut regions, State::Running);
    // Its session rests meanwhile.
    regions.run(Duration::from_secs(3));
    regions[0].input(0, memory(2 << 30));
    regions.run(Duration::from_millis(500));
    regions[1].fill(0, "q", 50);
    let link = wait_for_state(&mut regions, State::Blocked);
    assert!(link.status.problem.unwrap().cause.contains("memory"));
    regions.run(Duration::from_secs(20));
    regions[0].input(0, memory(1));
    wait_for_messages(&mut regions, 0, "q", 50);
    wait_for_link(&mut regions, |link| link.status.state == State::Running && link.status.pending == 0);
    assert_eq!((regions[0].take_all("q").len(), regions.dials.len()), (50, 1));
}

/// Region 0 has pushed ten messages to region 1, whose confirms are held up.
fn push_unconfirmed(regions: &mut Regions) {
    regions[0].fill(0, "q", 0);
    push(regions);
    wait_for_state(regions, State::Running);
    regions.stalled.push((1, 0));
    regions[0].fill(0, "q", 10);
    wait_for_messages(regions, 1, "q", 10);
}

#[test]
fn a_member_stops_only_when_its_links_have_acknowledged_what_is_confirmed() {
    let mut regions = Regions::ready(&[1, 1]);
    push_unconfirmed(&mut regions);
    regions[0].input(0, Input::Shutdown);
    regions.run(Duration::from_millis(1_500));
    assert_eq!(regions[0].exits, []);
    regions.repair();
    regions.wait("it exits", |it| !it[0].exits.is_empty());
    assert_eq!((regions[0].member(0).metrics().messages_ready, regions.open_connections()), (0, 0));
    assert_eq!(regions[0].member(0).metrics().messages_unacked, 0);
}

#[test]
fn a_peer_that_says_nothing_does_not_keep_a_member_from_stopping() {
    let mut regions = Regions::ready(&[1, 1]);
    push_unconfirmed(&mut regions);
    regions[0].input(0, Input::Shutdown);
    regions.run(Duration::from_millis(6_500));
    assert_eq!(regions[0].exits.len(), 1);
    assert_eq!(regions[0].member(0).metrics().messages_ready, 10, "nothing unconfirmed is acknowledged");
}

#[test]
fn a_hand_over_waits_for_the_links_and_its_end_starts_them_again() {
    let mut regions = Regions::of(vec![Cluster::archiving(3, archive_settings()), Cluster::ready(1)]);
    regions[0].run_s(3);
    regions[0].wait_for_state(ArchiveState::Healthy);
    push_unconfirmed(&mut regions);
    assert_eq!(regions[0].admin(0, AdminAction::HandOver { id: Some("1".into()) }), Ok(AdminReply::Done));
    regions.run(Duration::from_secs(1));
    regions.repair();
    let is_over =
        |it: &mut Regions| it[0].archive_status(0).hand_over.is_some_and(|it| it.stage == HandOverStage::HandedOver);
    regions.wait("it is handed over", is_over);
    assert_eq!((regions[0].archived_messages(QUEUE, &Target::Latest), regions.open_connections()), (Some(0), 0));
    assert!(regions[0].link_reports().remove(0).status.problem.unwrap().cause.contains("handed over"));
    assert_eq!(regions[0].admin(0, AdminAction::HandOver { id: None }), Ok(AdminReply::Done));
    wait_for_state(&mut regions, State::Running);
}

#[test]
fn links_wait_for_all_members_to_know_them() {
    let mut cluster = Cluster::ready_of(vec![MachineVersion(8), MachineVersion::NEWEST, MachineVersion::NEWEST]);
    let (name, value) = (parameter_name(Component::Shovel, "s"), shovel((HERE, "a"), (HERE, "b")));
    let put = LinkCommand::Put { name, parameter: LinkParameter::new(value.to_string(), Author::System) };
    assert!(cluster.change_links(put.clone()).is_err());
    assert_eq!(cluster.link_reports(), []);
    cluster.restart_as(0, MachineVersion::NEWEST);
    let mut regions = Regions::of(vec![cluster]);
    regions.wait("the version is raised", |it| it[0].change_links(put.clone()).is_ok());
    wait_for_state(&mut regions, State::Running);
}

#[test]
fn idle_links_start_again_with_their_cluster_and_wake_no_queue() {
    let mut regions = Regions::ready(&[3]);
    regions[0].put_link(Component::Shovel, "s", shovel((HERE, "a"), (HERE, "b")));
    wait_for_state(&mut regions, State::Running);
    regions[0].restart_all();
    wait_for_state(&mut regions, State::Running);
    // The leaders are spread again after the start.
    regions.run(Duration::from_secs(15));
    let work = |it: &Regions| [0, 1, 2].map(|at| it[0].member(at).metrics()).map(|it| (it.queues_woken, it.proposals));
    let before = work(&regions);
    regions.run(Duration::from_secs(12));
    assert_eq!(work(&regions), before);
    assert_eq!([0, 1, 2].map(|at| regions[0].member(at).awake_sessions()), [0; 3]);
    regions[0].fill(0, "a", 3);
    wait_for_messages(&mut regions, 0, "b", 3);
}

#[test]
fn a_member_that_was_declared_dead_runs_its_links_again() {
    let mut regions = Regions::ready(&[3, 1]);
    regions[0].fill(0, "q", 0);
    push(&mut regions);
    regions[0].lead(QUEUE, 2);
    wait_for_link(&mut regions, |link| runs_at(link, 2));
    regions.stalled.push((0, 1));
    regions[0].fill(0, "q", 10);
    wait_for_link(&mut regions, |link| link.status.pending == 10);
    let boot = regions[0].member(2).boot();
    regions[0].stand_still(2);
    regions.repair();
    regions.run(Duration::from_secs(13));
    regions[0].go_on(2);
    regions.run(Duration::from_secs(5));
    assert_ne!(regions[0].member(2).boot(), boot);
    regions[0].lead(QUEUE, 2);
    wait_for_link(&mut regions, |link| runs_at(link, 2));
    regions[0].fill(0, "q", 1);
    wait_for_messages(&mut regions, 1, "q", 11);
    regions.wait("one run is left", |it| it.open_connections() == 1 && it[0].queue_counts("q") == Some((0, 1)));
}

#[test]
fn links_that_fail_are_named_in_the_log_and_do_not_fill_it() {
    let mut regions = Regions::ready(&[1]);
    let mut value = shovel(("amqp://u:secret@nowhere", "a"), ("amqp://u:secret@nowhere", "b"));
    value["reconnect-delay"] = json!(1);
    regions[0].put_link(Component::Shovel, "two\nlines", value.clone());
    regions.run(Duration::from_secs(20));
    let lines = regions[0].logged("shovel 'two lines' in vhost '/': ");
    assert!((1..=8).contains(&lines) && regions.dials.len() > 15, "{:#?}", regions[0].events);
    (0..250).for_each(|number| regions[0].put_link(Component::Shovel, &number.to_string(), value.clone()));
    regions.run(Duration::from_secs(2));
    assert_eq!(["shovel '", "are left out", "secret"].map(|text| regions[0].logged(text)), [200, 1, 0]);
    assert!(regions[0].link_reports().iter().all(|link| link.status.state == State::Down));
}

#[test]
fn a_blocked_shovel_that_is_deleted_gives_back_only_what_it_has_not_moved() {
    let mut regions = Regions::ready(&[1]);
    let cluster = &mut regions[0];
    let mut client = cluster.client(0);
    let exchanges = [exchange("before", "fanout", false, true), exchange("after", "direct", false, true)];
    let queues = [declare("in", true, false), declare("out", true, false)];
    for method in exchanges.into_iter().chain(queues).chain([bind("in", "before", ""), bind("out", "after", "good")]) {
        client.call(cluster, 1, method);
    }
    for key in ["bad", "good", "good"] {
        client.publish_to(cluster, "before", key, false, key);
    }
    let value = json!({"src-uri": HERE, "src-queue": "in", "dest-uri": HERE, "dest-exchange": "after"});
    cluster.put_link(Component::Shovel, "s", value);
    wait_for_messages(&mut regions, 0, "out", 2);
    assert_eq!(wait_for_state(&mut regions, State::Blocked).status.pending, 3);
    let delete = LinkCommand::Delete { name: parameter_name(Component::Shovel, "s"), only_revision: None };
    regions[0].change_links(delete).unwrap();
    wait_for_messages(&mut regions, 0, "in", 1);
    assert_eq!(regions[0].take_all("in"), ["bad"]);
}

#[test]
fn a_message_that_a_full_queue_refuses_is_no_dead_letter() {
    let mut regions = Regions::ready(&[1]);
    let cluster = &mut regions[0];
    let mut client = cluster.client(0);
    for method in [refusing("out", "reject-publish-dlx"), declare("dead", true, false)] {
        client.call(cluster, 1, method);
    }
    cluster.fill(0, "in", 2);
    cluster.put_link(Component::Shovel, "s", shovel((HERE, "in"), (HERE, "out")));
    wait_for_state(&mut regions, State::Blocked);
    regions.run(Duration::from_secs(1));
    assert_eq!(regions[0].queue_counts("dead"), Some((0, 0)));
}

#[test]
fn the_header_cc_of_a_shovelled_message_makes_no_copies_again() {
    let mut regions = Regions::ready(&[1]);
    let cluster = &mut regions[0];
    let mut client = cluster.client(0);
    client.declare(cluster, "in");
    let copies = FieldValue::Array(FieldArray::from_values([FieldValue::text("in")]));
    let headers = FieldTable::from_entries([("CC", copies)]).unwrap();
    let properties = Properties::parse(Bytes::from_static(&[0, 0])).unwrap().with_headers(Some(&headers));
    let mut frames = BytesMut::new();
    let (exchange, routing_key) = (short(""), short("elsewhere"));
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut frames);
    ContentHeader::encode(1, 0, properties.as_bytes(), &mut frames);
    client.send_bytes(cluster, frames.freeze());
    cluster.put_link(Component::Shovel, "s", shovel((HERE, "in"), (HERE, "out")));
    wait_for_messages(&mut regions, 0, "out", 1);
    regions.run(Duration::from_millis(500));
    assert_eq!(regions[0].queue_counts("out"), Some((1, 0)));
}

pub fn declare_with(cluster: &mut Cluster, queue: &str, argument: (&str, FieldValue)) {
    let mut method = declare(queue, true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut method {
        *arguments = FieldTable::from_entries([argument]).unwrap();
    }
    assert!(matches!(cluster.client(0).call(cluster, 1, method), Method::QueueDeclareOk { .. }));
}

pub fn publish(cluster: &mut Cluster, (exchange, key): (&str, &str), count: u64) {
    let mut client = cluster.client(0);
    client.confirm_select(cluster);
    (0..count).for_each(|number| client.publish_to(cluster, exchange, key, false, &number.to_string()));
    client.wait_confirmed(cluster, count);
}

#[test]
fn what_a_blocked_shovel_returns_does_not_count_towards_the_delivery_limit() {
    for (source, uri) in [(0, HERE.to_owned()), (1, Regions::uri(1))] {
        let (mut regions, name) = (Regions::ready(&[1, 1]), parameter_name(Component::Shovel, "s"));
        declare_with(&mut regions[source], "q", ("x-delivery-limit", FieldValue::I64(0)));
        publish(&mut regions[source], ("", "q"), 10);
        regions[0].client(0).call(&mut regions[0], 1, refusing("full", "reject-publish"));
        regions[0].put_link(Component::Shovel, "s", shovel((&uri, "q"), (HERE, "full")));
        for command in [None, Some(LinkCommand::Restart { name }), Some(LinkCommand::Pause { only: None })] {
            let problem = wait_for_state(&mut regions, State::Blocked).status.problem.unwrap();
            assert!(!problem.advice.contains("delivery limit"), "{problem:?}");
            match command {
                Some(command) => assert!(regions[0].change_links(command).is_ok()),
                None => regions.cut(0, 1),
            }
            regions.repair();
            regions.run(Duration::from_secs(1));
        }
        assert_eq!(regions[source].queue_counts("q"), Some((9, 0)));
        assert!(regions[source].client(0).get(&mut regions[source], "q").unwrap().redelivered);
    }
}

#[test]
fn only_a_new_shovel_between_exchanges_drops_unroutable_messages_by_default() {
    let mut regions = Regions::of(vec![Cluster::ready_of(vec![MachineVersion::LINKS])]);
    let put = |name: &str, (key, source): (&str, &str), choice: Option<&str>| {
        let mut value = json!({"src-uri": HERE, key: source, "dest-uri": HERE, "dest-exchange": "amq.direct"});
        if let Some(choice) = choice {
            value["on-unroutable"] = choice.into();
        }
        let parameter = LinkParameter::new(value.to_string(), Author::System);
        LinkCommand::Put { name: parameter_name(Component::Shovel, name), parameter }
    };
    let events = ("src-exchange", "amq.fanout");
    regions[0].change_links(put("holds: old", events, None)).unwrap();
    let explicit = put("holds: asked", events, Some("hold"));
    assert!(regions[0].change_links(explicit.clone()).is_err());
    regions[0].restart_as(0, MachineVersion::NEWEST);
    regions.wait("the version is raised", |it| it[0].change_links(explicit.clone()).is_ok());
    let others = [
        put("drops: new", events, None),
        put("drops: asked", ("src-queue", "a"), Some("drop")),
        put("holds: queue", ("src-queue", "b"), None),
    ];
    others.into_iter().for_each(|command| assert!(regions[0].change_links(command).is_ok()));
    regions.wait("all run", |it| it[0].link_reports().iter().all(|link| link.status.state == State::Running));
    [("amq.fanout", ""), ("", "a"), ("", "b")].into_iter().for_each(|to| publish(&mut regions[0], to, 3));
    regions.run(Duration::from_secs(1));
    for LinkReport { name, status, .. } in regions[0].link_reports() {
        let expected = if name.name.starts_with("drops") { (State::Running, 3, 0) } else { (State::Blocked, 0, 3) };
        assert_eq!((status.state, status.counts.dropped, status.pending), expected, "{name:?}");
    }
}

/// A cluster whose stream `log` has this many messages, and a shovel that copies it from its start to `q`.
fn with_stream(messages: u64) -> (Regions, Value) {
    let (mut regions, mut value) = (Regions::ready(&[1]), shovel((HERE, "log"), (HERE, "q")));
    declare_with(&mut regions[0], "log", ("x-queue-type", FieldValue::text("stream")));
    publish(&mut regions[0], ("", "log"), messages);
    value["src-consumer-args"] = json!({"x-stream-offset": "first"});
    (regions, value)
}

#[test]
fn a_shovel_from_a_stream_has_an_offset_of_its_own_without_a_consumer_name() {
    let ((mut regions, mut value), name) = (with_stream(5), parameter_name(Component::Shovel, "s"));
    for (prefetch, is_made_again, copied) in [(1, false, 5), (2, false, 1), (2, true, 7)] {
        if is_made_again {
            regions[0].change_links(LinkCommand::Delete { name: name.clone(), only_revision: None }).unwrap();
            regions.run(Duration::from_secs(1));
            regions[0].take_all("q");
        }
        value["src-prefetch-count"] = prefetch.into();
        regions[0].put_link(Component::Shovel, "s", value.clone());
        regions.run(Duration::from_secs(2));
        assert_eq!(regions[0].take_all("q").len(), copied);
        publish(&mut regions[0], ("", "log"), 1);
    }
}

#[test]
fn each_replay_of_a_stream_under_one_name_ends() {
    let (mut regions, mut value) = with_stream(100);
    (value["src-consumer-name"], value["src-delete-after"]) = ("replay".into(), "queue-length".into());
    for (added, copied) in [(0, 100), (0, 0), (3, 3)] {
        (0..added).for_each(|_| publish(&mut regions[0], ("", "log"), 1));
        regions[0].put_link(Component::Shovel, "s", value.clone());
        regions.wait("the shovel ends", |it| it[0].link_reports().is_empty());
        assert_eq!(regions[0].take_all("q").len(), copied);
    }
    // It also ends while the stream keeps growing.
    regions[0].put_link(Component::Shovel, "s", value);
    for _ in 0..10 {
        publish(&mut regions[0], ("", "log"), 1);
        regions.run(Duration::from_secs(1));
    }
    assert_eq!(regions[0].link_reports(), []);
}
