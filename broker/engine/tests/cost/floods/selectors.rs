//! Messages that are expensive to route take many short rounds, and still reach exactly their queues.

use bytes::BytesMut;
use holdfast_amqp_codec::{BasicProperties, ContentHeader, FieldArray, FieldTable, FieldValue, Method};
use holdfast_machines::selector::SELECTOR_ARGUMENT;

use super::amqp::{frames, login};
use super::member::{BusyMember, Permissions};
use crate::test_cluster::{Client, bind, declare, short};

const SUBSCRIPTIONS: usize = 60;
const MESSAGES: usize = 3;

fn message(exchange: &str, header: &str, value: FieldValue) -> Vec<u8> {
    let (exchange, routing_key, mut out) = (short(exchange), short("t"), BytesMut::new());
    Method::BasicPublish { exchange, routing_key, mandatory: false, immediate: false }.encode(1, &mut out);
    let headers = FieldTable::from_entries([(header, value)]).ok();
    ContentHeader::encode(1, 0, BasicProperties { headers, ..Default::default() }.encode().as_bytes(), &mut out);
    out.to_vec()
}

/// Only the subscription `s7` selects them.
fn expensive_messages() -> Vec<u8> {
    expensive_messages_to("amq.topic")
}

fn expensive_messages_to(exchange: &str) -> Vec<u8> {
    message(exchange, "text", FieldValue::text(&format!("{}07", "a".repeat(60_000)))).repeat(MESSAGES)
}

fn with_subscriptions() -> BusyMember {
    let mut member = BusyMember::empty();
    member.add_user(Permissions::All);
    let cluster = &mut member.cluster;
    let mut owner = cluster.client(0);
    for number in 0..SUBSCRIPTIONS {
        let (queue, selector) = (format!("s{number}"), format!("text LIKE '%{}{number:02}%'", "a_".repeat(31)));
        let mut binding = bind(&queue, "amq.topic", "t");
        if let Method::QueueBind { arguments, .. } = &mut binding {
            *arguments = FieldTable::from_entries([(SELECTOR_ARGUMENT, FieldValue::text(&selector))]).expect("short");
        }
        owner.call(cluster, 1, declare(&queue, false, false));
        assert_eq!(owner.call(cluster, 1, binding), Method::QueueBindOk {});
    }
    member
}

fn published(member: &BusyMember) -> usize {
    let counters = member.cluster.member(0).counters();
    (counters.published - counters.published_with_confirm) as usize
}

/// Returns the number of rounds that it takes.
fn run_until_published(member: &mut BusyMember, count: usize) -> usize {
    let rounds = (1..5_000).find(|_| {
        member.round();
        published(member) >= count
    });
    let cost = member.take_cost();
    println!("{rounds:?} rounds: {cost}");
    assert!(cost.is_bounded(), "{cost}");
    rounds.expect("it ends")
}

fn assert_routed(member: &mut BusyMember, count: usize) {
    member.cluster.run_s(1);
    for number in 0..SUBSCRIPTIONS {
        let expected = if number == 7 { count as u32 } else { 0 };
        let mut reader = member.cluster.client(0);
        let response = reader.call(&mut member.cluster, 1, declare(&format!("s{number}"), false, false));
        assert!(
            matches!(response, Method::QueueDeclareOk { message_count, .. } if message_count == expected),
            "{response:?}"
        );
    }
}

#[test]
fn a_round_evaluates_few_expensive_selectors_however_the_publisher_ends() {
    let close = Method::ConnectionClose { reply_code: 200, reply_text: short(""), class_id: 0, method_id: 0 };
    let ways = [
        (vec![], vec![], false),
        (vec![], vec![], true),
        (vec![], vec![close], false),
        (vec![Method::TxSelect {}], vec![Method::TxCommit {}], false),
    ];
    for (before, after, hangs_up) in ways {
        let mut member = with_subscriptions();
        let mut client = member.log_in(&login(), &[frames(before)]);
        client.send_bytes(&mut member.cluster, [expensive_messages(), frames(after)].concat().into());
        if hangs_up {
            member.cluster.input(0, holdfast_engine::Input::ClientClosed { conn: client.conn });
        }
        assert!(run_until_published(&mut member, MESSAGES) > MESSAGES * SUBSCRIPTIONS / 4);
        assert_routed(&mut member, MESSAGES);
    }
}

#[test]
fn many_connections_of_one_user_get_no_more_turns_than_another_user() {
    const CONNECTIONS: usize = 20;
    let mut member = with_subscriptions();
    let mut clients: Vec<Client> = (0..CONNECTIONS).map(|_| member.log_in(&login(), &[])).collect();
    let mut other = member.cluster.client(0);
    for client in clients.iter_mut().chain([&mut other]) {
        client.send_bytes(&mut member.cluster, expensive_messages().into());
    }
    let rounds = run_until_published(&mut member, MESSAGES);
    assert!((MESSAGES * SUBSCRIPTIONS / 2..=2 * MESSAGES * SUBSCRIPTIONS).contains(&rounds), "{rounds}");
    other.send(&mut member.cluster, 1, Method::TxSelect {});
    (0..10).for_each(|_| member.round());
    assert_eq!(other.methods(&mut member.cluster), [Method::TxSelectOk {}], "the finished messages were its own");
}

#[test]
fn a_binding_that_changes_while_selectors_are_evaluated_counts_as_it_is_in_the_end() {
    let mut member = with_subscriptions();
    let (mut client, mut owner) = (member.log_in(&login(), &[]), member.cluster.client(0));
    owner.call(&mut member.cluster, 1, declare("late", false, false));
    client.send_bytes(&mut member.cluster, expensive_messages().into());
    member.round();
    owner.send(&mut member.cluster, 1, bind("late", "amq.topic", "t"));
    run_until_published(&mut member, MESSAGES);
    assert_routed(&mut member, MESSAGES);
    assert_eq!(member.cluster.take_all("late").len(), MESSAGES);
}

#[test]
fn a_round_routes_few_dead_letters_that_meet_expensive_selectors() {
    let mut member = with_subscriptions();
    let mut expiring = declare("t", true, false);
    if let Method::QueueDeclare { arguments, .. } = &mut expiring {
        let all = [("x-message-ttl", FieldValue::I64(100)), ("x-dead-letter-exchange", FieldValue::text("amq.topic"))];
        *arguments = FieldTable::from_entries(all).expect("short names");
    }
    let mut client = member.log_in(&login(), &[frames([expiring])]);
    client.send_bytes(&mut member.cluster, expensive_messages_to("").into());
    let mut counts = Vec::from_iter((0..100).map(|_| {
        member.round();
        member.cluster.member(0).counters().dead_lettered_expired
    }));
    counts.dedup();
    assert_eq!(counts, [0, 1, 2, 3]);
    assert_routed(&mut member, MESSAGES);
}

#[test]
fn thousands_of_keys_reach_each_binding_once() {
    let mut member = BusyMember::empty();
    member.add_user(Permissions::All);
    let mut owner = member.cluster.client(0);
    for queue in (0..1_000).map(|number| format!("s{number}")) {
        owner.call(&mut member.cluster, 1, declare(&queue, false, false));
        owner.call(&mut member.cluster, 1, bind(&queue, "amq.topic", "#"));
    }
    let keys = FieldArray::from_values((0..10_000).map(|number| FieldValue::text(&number.to_string())));
    let mut client = member.log_in(&login(), &[]);
    client.send_bytes(&mut member.cluster, message("amq.topic", "BCC", FieldValue::Array(keys)).into());
    run_until_published(&mut member, 1);
}

#[test]
fn a_message_whose_cc_keys_would_stall_the_member_is_refused() {
    let mut member = BusyMember::empty();
    let cluster = &mut member.cluster;
    let mut client = cluster.client(0);
    client.declare(cluster, "q");
    for number in 0..60 {
        client.call(cluster, 1, bind("q", "amq.topic", &format!("{}a.#.b", "#.*.".repeat(number))));
    }
    let with_keys = |count| {
        let keys = (0..count).map(|_| FieldValue::text(&format!("{}b", "a.".repeat(120))));
        message("amq.topic", "CC", FieldValue::Array(FieldArray::from_values(keys)))
    };
    client.send_bytes(cluster, [with_keys(10), with_keys(480)].concat().into());
    cluster.run_s(1);
    let refusal = client.method(cluster).1;
    assert!(matches!(&refusal, Method::ChannelClose { reply_code: 406, .. }), "{refusal:?}");
    assert_eq!(cluster.take_all("q").len(), 1);
}
