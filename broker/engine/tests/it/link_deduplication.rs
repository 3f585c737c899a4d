//! Deduplication of the messages that links forward between Holdfast queues. Most tests play the runner, so that they
//! decide when each copy arrives.

use crate::shovels::{HERE, shovel, wait_for_link, wait_for_messages, wait_for_state};
use crate::test_cluster::recovery::{QUEUE, on_some, plan, recover};
use crate::test_cluster::{Client, Cluster, Regions, bind, consume, declare, exchange, short};
use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldTable, FieldValue, Method, Properties};
use holdfast_engine::SINGLE_CLUSTER_ID;
use holdfast_engine::admin::{AdminAction, AdminReply, UserCredentials};
use holdfast_journal::Recovered;
use holdfast_machines::MachineVersion;
use holdfast_machines::meta::Component;
use holdfast_machines::time::Duration;
use holdfast_shovel::deduplication::{Deduplicator, Mark, Ticket};
use holdfast_shovel::link_config::{AckMode, LinkKind, LinkName};
use holdfast_shovel::status::State;

fn once() -> Deduplicator {
    Deduplicator::new(&LinkName { vhost: "/".into(), name: "link".into(), kind: LinkKind::Shovel }, AckMode::OnConfirm)
}

/// A delivery that a link holds.
struct Held {
    tag: u64,
    mark: Option<Mark>,
    ticket: Ticket,
    properties: Properties,
    body: String,
}

/// Consumes from the queue `q`.
fn source(cluster: &mut Cluster, at: usize, once: &mut Deduplicator) -> Client {
    let mut client = cluster.client(at);
    once.source_opened(&client.server_properties);
    client.qos(cluster, 5);
    let mut method = consume("q", "link", false);
    if let Method::BasicConsume { arguments, .. } = &mut method {
        *arguments = once.consumer_arguments(&FieldTable::default());
    }
    assert!(matches!(client.call(cluster, 1, method), Method::BasicConsumeOk { .. }));
    client
}

fn destination_as(cluster: &mut Cluster, at: usize, user: &str, once: &mut Deduplicator) -> Client {
    let mut client = cluster.connect(at);
    client.property = Some(Deduplicator::client_property());
    client.log_in(cluster, user, user, "/");
    client.open_channel(cluster, 1);
    client.confirm_select(cluster);
    once.destination_opened(&client.server_properties, client.frame_max);
    client
}

fn destination(cluster: &mut Cluster, at: usize, once: &mut Deduplicator) -> Client {
    destination_as(cluster, at, "guest", once)
}

fn take(cluster: &mut Cluster, source: &mut Client, once: &Deduplicator) -> Held {
    let Method::BasicDeliver { delivery_tag: tag, .. } = source.method(cluster).1 else { panic!("no delivery") };
    let (marked, body) = source.properties_and_body(cluster);
    let mark = Mark::take(&marked).map(|(mark, _)| mark);
    let (ticket, properties) = once.delivered(marked);
    Held { tag, mark, ticket, properties, body }
}

fn frames((exchange, key): (&str, &str), properties: &Properties, body: &str) -> Bytes {
    let mut out = BytesMut::new();
    let (exchange, routing_key) = (short(exchange), short(key));
    Method::BasicPublish { exchange, routing_key, mandatory: true, immediate: false }.encode(1, &mut out);
    ContentHeader::encode(1, body.len() as u64, properties.as_bytes(), &mut out);
    holdfast_amqp_codec::write_body_frame(1, body.len(), &mut out);
    out.extend_from_slice(body.as_bytes());
    holdfast_amqp_codec::write_frame_end(&mut out);
    out.freeze()
}

impl Held {
    fn copy(&mut self, to: (&str, &str), once: &Deduplicator) -> Bytes {
        frames(to, &once.publishing(&mut self.ticket, &self.properties), &self.body)
    }
}

const TO: (&str, &str) = ("", "to");
const STORED: (bool, usize) = (true, 0);
const KNOWN: (bool, usize) = (true, 1);

/// Returns whether the copy is confirmed, and the number of notices that a queue had it.
fn send(cluster: &mut Cluster, destination: &mut Client, copy: Bytes) -> (bool, usize) {
    destination.send_bytes(cluster, copy);
    let mut notices = 0;
    loop {
        match destination.method(cluster).1 {
            Method::BasicReturn { reply_code: 200, .. } => notices += 1,
            Method::BasicAck { .. } => return (true, notices),
            Method::BasicNack { .. } => return (false, notices),
            other => panic!("{other:?} instead of a confirm"),
        }
        assert_eq!(destination.content(cluster), "");
    }
}

/// A cluster with the queues `q`, which has these messages, and `to`.
fn filled(mut cluster: Cluster, bodies: &[&str]) -> (Cluster, Client) {
    let mut client = cluster.client(0);
    client.declare(&mut cluster, "q");
    client.declare(&mut cluster, "to");
    bodies.iter().for_each(|body| client.publish(&mut cluster, "q", body));
    cluster.settle();
    (cluster, client)
}

fn drain(cluster: &mut Cluster, client: &mut Client, queue: &str) -> Vec<String> {
    std::iter::from_fn(|| client.get(cluster, queue)).map(|message| message.body).collect()
}

#[test]
fn messages_that_return_from_a_dead_runner_are_not_stored_again() {
    let (mut cluster, mut user) = filled(Cluster::ready(3), &["1", "2", "3", "4", "5"]);
    let mut old = once();
    let (mut from, mut to) = (source(&mut cluster, 1, &mut old), destination(&mut cluster, 1, &mut old));
    // The destination gets only two of the five.
    for _ in 0..2 {
        let copy = take(&mut cluster, &mut from, &old).copy(TO, &old);
        assert_eq!(send(&mut cluster, &mut to, copy), STORED);
    }
    assert!(old.is_duplicate_free());
    cluster.lose_power(1);
    cluster.run(Duration::from_secs(3));
    let mut new = once();
    let (mut from, mut to) = (source(&mut cluster, 2, &mut new), destination(&mut cluster, 2, &mut new));
    for expected in [("6", STORED), ("7", STORED), ("1", KNOWN), ("2", KNOWN), ("3", STORED)] {
        if expected.0 > "5" {
            user.publish(&mut cluster, "q", expected.0);
        }
        let mut held = take(&mut cluster, &mut from, &new);
        let answer = send(&mut cluster, &mut to, held.copy(TO, &new));
        assert_eq!((held.body.as_str(), answer), expected);
        from.ack(&mut cluster, held.tag, true);
    }
    assert_eq!(drain(&mut cluster, &mut user, "to"), ["1", "2", "6", "7", "3"]);
}

#[test]
fn a_copy_that_arrives_after_its_message_is_acknowledged_is_not_stored() {
    for is_source_lost in [false, true] {
        let (mut cluster, mut user) = filled(Cluster::ready(1), &["1"]);
        let mut link = once();
        let (mut from, mut slow) = (source(&mut cluster, 0, &mut link), destination(&mut cluster, 0, &mut link));
        let mut held = take(&mut cluster, &mut from, &link);
        let late = held.copy(TO, &link);
        if is_source_lost {
            from.drop_connection(&mut cluster);
            from = source(&mut cluster, 0, &mut link);
            held = take(&mut cluster, &mut from, &link);
        }
        let mut to = destination(&mut cluster, 0, &mut link);
        for next in ["2", "3"] {
            assert_eq!(send(&mut cluster, &mut to, held.copy(TO, &link)), STORED);
            from.ack(&mut cluster, held.tag, true);
            cluster.settle();
            user.publish(&mut cluster, "q", next);
            held = take(&mut cluster, &mut from, &link);
        }
        assert!(send(&mut cluster, &mut slow, late).0);
        assert_eq!(drain(&mut cluster, &mut user, "to"), ["1", "2"]);
    }
}

#[test]
fn only_durable_acknowledgements_let_the_destination_forget() {
    let (mut cluster, mut user) = filled(Cluster::ready(3), &["1", "2"]);
    cluster.lead(QUEUE, 0);
    let mut link = once();
    let mut from = source(&mut cluster, 1, &mut link);
    let (first, second) = (take(&mut cluster, &mut from, &link), take(&mut cluster, &mut from, &link));
    let mut next_mark = |cluster: &mut Cluster, from: &mut Client| {
        cluster.settle();
        user.publish(cluster, "q", "next");
        take(cluster, from, &link).mark.expect("a mark")
    };
    from.ack(&mut cluster, second.tag, false);
    assert_eq!(next_mark(&mut cluster, &mut from).done_below, 1, "the first one is open");
    cluster.stopped.push((1, 0));
    from.ack(&mut cluster, first.tag, false);
    assert_eq!(next_mark(&mut cluster, &mut from).done_below, 1, "the queue lacks the acknowledgement");
    cluster.let_through(1, 0);
    let before = next_mark(&mut cluster, &mut from);
    assert_eq!(before.done_below, 3);
    from.nack(&mut cluster, 5, true);
    let again = take(&mut cluster, &mut from, &link).mark.expect("a mark");
    assert_eq!((again.source, again.message, again.is_repeated), (before.source, before.message, true));
    assert_ne!(again.run, before.run);
}

#[test]
fn a_retry_reaches_only_the_queue_that_had_refused_the_message() {
    let (mut cluster, mut user) = filled(Cluster::ready(1), &["1", "2"]);
    let mut small = declare("small", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut small {
        let limit = [("x-max-length", FieldValue::I64(1)), ("x-overflow", FieldValue::text("reject-publish"))];
        *arguments = FieldTable::from_entries(limit).expect("short names");
    }
    for method in [small, bind("to", "amq.fanout", ""), bind("small", "amq.fanout", "")] {
        user.call(&mut cluster, 1, method);
    }
    let (mut link, both) = (once(), ("amq.fanout", ""));
    let (mut from, mut to) = (source(&mut cluster, 0, &mut link), destination(&mut cluster, 0, &mut link));
    let (mut first, mut second) = (take(&mut cluster, &mut from, &link), take(&mut cluster, &mut from, &link));
    assert_eq!(send(&mut cluster, &mut to, first.copy(both, &link)), STORED);
    for _ in 0..2 {
        assert_eq!(send(&mut cluster, &mut to, second.copy(both, &link)), (false, 0));
    }
    assert_eq!(drain(&mut cluster, &mut user, "small"), ["1"]);
    let mut to = destination(&mut cluster, 0, &mut link);
    assert_eq!(send(&mut cluster, &mut to, second.copy(both, &link)), KNOWN);
    assert_eq!(drain(&mut cluster, &mut user, "small"), ["2"]);
    assert_eq!(drain(&mut cluster, &mut user, "to"), ["1", "2"]);
}

#[test]
fn a_random_exchange_sends_all_copies_of_a_message_to_the_same_queue() {
    let (mut cluster, mut user) = filled(Cluster::ready(1), &["1"]);
    user.declare(&mut cluster, "other");
    for method in [exchange("any", "x-random", false, true), bind("to", "any", ""), bind("other", "any", "")] {
        user.call(&mut cluster, 1, method);
    }
    let mut link = once();
    let mut from = source(&mut cluster, 0, &mut link);
    let mut held = take(&mut cluster, &mut from, &link);
    for attempt in 0..12 {
        let mut to = destination(&mut cluster, 0, &mut link);
        assert_eq!(send(&mut cluster, &mut to, held.copy(("any", ""), &link)), (true, attempt.min(1)));
    }
}

#[test]
fn properties_arrive_as_they_were_published() {
    let (mut cluster, mut user) = filled(Cluster::ready(1), &[]);
    let with = |headers| BasicProperties { headers, priority: Some(3), ..BasicProperties::default() }.encode();
    let text = |bytes| FieldTable::from_entries([("mine", FieldValue::text(&"x".repeat(bytes)))]).ok();
    let mark = Mark { source: 1, message: 1, run: 1, number: 1, done_below: 1, is_repeated: false };
    let lookalike = mark.put(&with(None), 0);
    let no_capacity_for_a_mark = with(text(131_072 - 60));
    let mut link = once();
    let (mut from, mut to) = (source(&mut cluster, 0, &mut link), destination(&mut cluster, 0, &mut link));
    for own in [
        with(None),
        with(Some(FieldTable::default())),
        with(text(5)),
        lookalike.clone(),
        lookalike,
        no_capacity_for_a_mark,
    ] {
        user.send_bytes(&mut cluster, frames(("", "q"), &own, "body"));
        let mut held = take(&mut cluster, &mut from, &link);
        assert_eq!(send(&mut cluster, &mut to, held.copy(TO, &link)), STORED);
        let got = user.call(&mut cluster, 1, Method::BasicGet { queue: short("to"), no_ack: true });
        assert!(matches!(got, Method::BasicGetOk { .. }), "{got:?}");
        assert!(user.properties_and_body(&mut cluster).0 == own);
        from.ack(&mut cluster, held.tag, true);
    }
}

#[test]
fn a_publishers_header_is_no_mark_even_if_the_source_is_another_broker() {
    let (mut cluster, mut user) = filled(Cluster::ready(1), &[]);
    let mark = Mark { source: 1, message: 1, run: 1, number: 1, done_below: 1, is_repeated: true };
    let mut link = once();
    link.source_opened(&FieldTable::default());
    assert_eq!(link.consumer_arguments(&FieldTable::default()), FieldTable::default());
    let mut to = destination(&mut cluster, 0, &mut link);
    assert!(!link.is_duplicate_free());
    for body in ["1", "2"] {
        let (mut ticket, properties) = link.delivered(mark.put(&Properties::default(), 0));
        assert_eq!(send(&mut cluster, &mut to, frames(TO, &link.publishing(&mut ticket, &properties), body)), STORED);
    }
    assert_eq!(drain(&mut cluster, &mut user, "to"), ["1", "2"]);
}

#[test]
fn the_ids_of_one_user_do_not_count_for_another() {
    let (mut cluster, _) = filled(Cluster::ready(1), &["1"]);
    let other = UserCredentials { name: "other".into(), password_hash: "hash of other".into() };
    assert_eq!(cluster.admin(0, AdminAction::PutUser(other)), Ok(AdminReply::Done));
    let mut link = once();
    let mut from = source(&mut cluster, 0, &mut link);
    let mut held = take(&mut cluster, &mut from, &link);
    for (user, expected) in [("guest", STORED), ("other", STORED), ("guest", KNOWN)] {
        let mut to = destination_as(&mut cluster, 0, user, &mut link);
        assert_eq!(send(&mut cluster, &mut to, held.copy(TO, &link)), expected, "{user}");
    }
}

/// The source and the id of the next message of `q`.
fn next_id(cluster: &mut Cluster, at: usize) -> (u128, u128) {
    let mut link = once();
    let mut from = source(cluster, at, &mut link);
    let mark = take(cluster, &mut from, &link).mark.expect("a mark");
    from.drop_connection(cluster);
    (mark.source, mark.message)
}

#[test]
fn messages_at_the_same_place_of_other_clusters_have_other_ids() {
    let id_in = |cluster_id: &str, is_other_disk: bool, body: &str| {
        let mut cluster = Cluster::blank(1);
        if is_other_disk {
            cluster.kill(0);
            cluster.restart(0, |recovered| *recovered = Recovered::default());
        }
        assert_eq!(cluster.bootstrap(cluster_id), Ok(AdminReply::Done));
        cluster.wait("it is ready", |cluster| cluster.member(0).ready());
        next_id(&mut filled(cluster, &[body]).0, 0)
    };
    let one = id_in("c1", false, "a");
    assert_eq!(id_in("c1", false, "a"), one, "nothing else differs");
    assert_ne!(id_in("c2", false, "a"), one);
    assert_ne!(id_in("c1", false, "b"), one, "as after its disks were set back");
    assert_ne!(id_in(SINGLE_CLUSTER_ID, true, "a"), id_in(SINGLE_CLUSTER_ID, false, "a"));
}

#[test]
fn a_recovered_queue_is_another_source() {
    let mut cluster = on_some(3, 2, "when-synced", 1);
    let before = next_id(&mut cluster, 0);
    assert_eq!(next_id(&mut cluster, 1), before, "on every gateway");
    let leader = cluster.leader_of(QUEUE).expect("led");
    cluster.kill(leader);
    cluster.run(Duration::from_secs(5));
    let at = (leader + 1) % 3;
    let forced = plan(&mut cluster, at, true);
    assert_eq!(recover(&mut cluster, at, true, Some(forced.hash())), Ok(AdminReply::Done));
    cluster.wait("it is led", |cluster| cluster.leader_of(QUEUE).is_some());
    assert_ne!(next_id(&mut cluster, at).0, before.0);
}

#[test]
fn a_cluster_with_older_members_stores_each_copy_without_its_mark() {
    let (mut cluster, mut user) = filled(Cluster::ready_of(vec![MachineVersion(8)]), &["1"]);
    let mut link = once();
    let mut from = source(&mut cluster, 0, &mut link);
    let mut held = take(&mut cluster, &mut from, &link);
    for _ in 0..2 {
        let mut to = destination(&mut cluster, 0, &mut link);
        assert_eq!(send(&mut cluster, &mut to, held.copy(TO, &link)), STORED);
        user.call(&mut cluster, 1, Method::BasicGet { queue: short("to"), no_ack: true });
        assert_eq!(user.properties_and_body(&mut cluster).0, held.properties);
    }
}

#[test]
fn a_shovel_repeats_nothing_after_a_cut_or_the_death_of_its_member() {
    for is_killed in [false, true] {
        let mut regions = Regions::ready(&[3, 1]);
        regions[0].fill(0, "q", 0);
        regions[0].put_link(Component::Shovel, "s", shovel((HERE, "q"), (&Regions::uri(1), "q")));
        assert!(wait_for_state(&mut regions, State::Running).status.repeats_nothing);
        // The messages arrive, and their confirms do not.
        regions.stalled.push((1, 0));
        regions[0].fill(0, "q", 20);
        wait_for_messages(&mut regions, 1, "q", 20);
        let leader = regions[0].leader_of(QUEUE).expect("led");
        if is_killed {
            regions[0].kill(leader);
        }
        regions.cut(0, 1);
        regions.repair();
        wait_for_link(&mut regions, |link| link.status.counts.duplicates == 20 && link.status.pending == 0);
        assert_eq!(regions[1].take_all("q"), Vec::from_iter((0..20).map(|number| number.to_string())));
    }
}
