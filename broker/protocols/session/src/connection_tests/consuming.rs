use super::*;

/// Opens channel 1 with consumer `c` and `count` deliveries from queue 9, numbered from 1.
fn with_deliveries(count: u64) -> (Script, ChannelId, u32) {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    for number in 1..=count {
        script.connection.deliver(channel, consumer, delivery(9, number));
    }
    script.seen();
    (script, channel, consumer)
}

fn delivery_tags(seen: &[Seen]) -> Vec<u64> {
    let tag_of = |seen: &Seen| match seen {
        Seen::Content(_, Method::BasicDeliver { delivery_tag, .. } | Method::BasicGetOk { delivery_tag, .. }, ..) => {
            Some(*delivery_tag)
        }
        _ => None,
    };
    seen.iter().filter_map(tag_of).collect()
}

#[test]
fn a_delivery_carries_tag_origin_properties_and_body() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    let body = Bytes::from(vec![7; 300_000]);
    let sent = Delivery { redelivered: true, body: body.clone(), ..delivery(9, 1) };
    script.connection.deliver(channel, consumer, sent);
    assert!(script.connection.queued_bytes() > 300_000);
    let method = Method::BasicDeliver {
        consumer_tag: short("c"),
        delivery_tag: 1,
        redelivered: true,
        exchange: short("x"),
        routing_key: short("k"),
    };
    assert_eq!(script.seen(), [Seen::Content(1, method, Bytes::from_static(&[0, 0]), body)]);
    assert_eq!(script.connection.queued_bytes(), 0);
}

#[test]
fn acks_name_consumer_queue_and_delivery_numbers() {
    let (mut script, _, consumer) = with_deliveries(7);
    script.send(1, ack(2, false));
    script.send(1, Method::BasicReject { delivery_tag: 3, requeue: true });
    script.send(1, Method::BasicNack { delivery_tag: 5, multiple: true, requeue: false });
    script.send(1, ack(0, true));
    let expected = [
        (consumer, 9, 2, 2, Outcome::Ack),
        (consumer, 9, 3, 3, Outcome::Requeue),
        (consumer, 9, 1, 1, Outcome::Reject),
        (consumer, 9, 4, 5, Outcome::Reject),
        (consumer, 9, 6, 7, Outcome::Ack),
    ];
    assert_eq!(script.settles(), expected);
}

#[test]
fn single_acks_in_a_row_become_one_range() {
    let (mut script, _, consumer) = with_deliveries(5);
    for tag in 1..=5 {
        script.send(1, ack(tag, false));
    }
    assert_eq!(script.settles(), [(consumer, 9, 1, 5, Outcome::Ack)]);
}

#[test]
fn a_multiple_ack_over_two_consumers_is_one_range_for_each() {
    let (mut script, channel) = Script::with_channel();
    let (a, b) = (script.consume(channel, "a", false), script.consume(channel, "b", false));
    for number in 1..=3 {
        script.connection.deliver(channel, a, delivery(9, number));
        script.connection.deliver(channel, b, delivery(10, number + 100));
    }
    script.send(1, ack(6, true));
    assert_eq!(script.settles(), [(a, 9, 1, 3, Outcome::Ack), (b, 10, 101, 103, Outcome::Ack)]);
}

#[test]
fn an_unknown_delivery_tag_closes_the_channel() {
    let cases = [
        (ack(4, false), 4, 80),
        (ack(0, false), 0, 80),
        (ack(9, true), 9, 80),
        (Method::BasicReject { delivery_tag: 5, requeue: true }, 5, 90),
        (Method::BasicNack { delivery_tag: 5, multiple: true, requeue: true }, 5, 120),
    ];
    for (method, tag, id) in cases {
        let (mut script, channel, _) = with_deliveries(3);
        script.send(1, method);
        let text = format!("PRECONDITION_FAILED - unknown delivery tag {tag}");
        script.expect_close(1, ReplyCode::PreconditionFailed, &text, (60, id));
        assert_eq!(script.requests(), [Request::ChannelLost { channel }]);
    }
    let (mut script, ..) = with_deliveries(3);
    script.send(1, ack(1, false));
    script.send(1, ack(1, false));
    script.expect_close(1, ReplyCode::PreconditionFailed, "PRECONDITION_FAILED - unknown delivery tag 1", (60, 80));
}

#[test]
fn an_ack_of_all_without_deliveries_is_accepted() {
    let (mut script, ..) = with_deliveries(0);
    script.send(1, ack(0, true));
    assert_eq!((script.settles(), script.seen()), (vec![], vec![]));
}

#[test]
fn no_ack_deliveries_are_settled_when_they_are_sent() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", true);
    for number in 1..=4 {
        script.connection.deliver(channel, consumer, delivery(9, number));
    }
    assert_eq!(script.requests(), []);
    assert_eq!(delivery_tags(&script.seen()), [1, 2, 3, 4]);
    assert_eq!(script.settles(), [(consumer, 9, 1, 4, Outcome::Sent)]);
    script.send(1, ack(1, false));
    script.expect_close(1, ReplyCode::PreconditionFailed, "PRECONDITION_FAILED - unknown delivery tag 1", (60, 80));
}

#[test]
fn basic_get_delivers_one_message_with_its_own_tag() {
    let (mut script, channel) = Script::with_channel();
    for (no_ack, tag) in [(false, 1), (true, 2)] {
        script.send(1, Method::BasicGet { queue: short("q"), no_ack });
        let consumer = match &script.requests()[..] {
            [Request::Call { call: Call::Get { consumer, queue, no_ack: asked }, .. }] => {
                assert_eq!((queue, *asked), (&short("q"), no_ack));
                *consumer
            }
            other => panic!("not a get: {other:?}"),
        };
        script.reply(channel, Reply::Got { delivery: delivery(9, 1), remaining: 5 });
        assert_eq!(delivery_tags(&script.seen()), [tag]);
        if !no_ack {
            script.send(1, ack(1, false));
        }
        let outcome = if no_ack { Outcome::Sent } else { Outcome::Ack };
        assert_eq!(script.settles(), [(consumer, 9, 1, 1, outcome)]);
    }
}

#[test]
fn after_four_billion_gets_the_numbers_in_use_are_left_out() {
    let (mut script, channel, consumer) = with_deliveries(0);
    let get = |script: &mut Script, no_ack| {
        script.send(1, Method::BasicGet { queue: short("q"), no_ack });
        let [Request::Call { call: Call::Get { consumer, .. }, .. }] = script.requests()[..] else { panic!("no get") };
        script.reply(channel, Reply::Got { delivery: delivery(9, 1), remaining: 0 });
        script.seen();
        script.settles();
        consumer
    };
    let (settled, unacked) = (get(&mut script, true), get(&mut script, false));
    assert_eq!([consumer, settled, unacked], [1, 2, 3]);
    script.connection.channels.get_mut(&1).unwrap().consumer_numbers.last = u32::MAX - 1;
    assert_eq!([(); 3].map(|()| get(&mut script, true)), [u32::MAX, 2, 4]);
}

#[test]
fn a_consumer_without_a_tag_gets_a_generated_one() {
    let (mut script, channel) = Script::with_channel();
    let mut tags = std::collections::BTreeSet::new();
    for _ in 0..3 {
        script.send(1, consume("q", "", false));
        script.reply(channel, Reply::Done);
        match &script.methods()[..] {
            [(1, Method::BasicConsumeOk { consumer_tag })] => {
                assert!(consumer_tag.as_str().starts_with("amq.ctag-"));
                tags.insert(consumer_tag.clone());
            }
            other => panic!("not consuming: {other:?}"),
        }
    }
    assert_eq!(tags.len(), 3);
}

#[test]
fn a_consumer_tag_cannot_be_used_twice_on_a_channel() {
    let (mut script, channel) = Script::with_channel();
    script.consume(channel, "c", false);
    script.send(1, consume("q", "c", false));
    script.expect_close(0, ReplyCode::NotAllowed, "NOT_ALLOWED - attempt to reuse consumer tag 'c'", (60, 20));
}

#[test]
fn basic_qos_sets_the_prefetch_of_new_consumers() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, Method::BasicQos { prefetch_size: 0, prefetch_count: 17, global: false });
    assert!(script.methods().is_empty(), "the reply proves earlier acks, so the engine gives it");
    script.answer_sync(channel);
    assert_eq!(script.methods(), [(1, Method::BasicQosOk {})]);
    script.send(1, consume("q", "c", false));
    assert!(matches!(script.requests()[..], [Request::Call { call: Call::Consume { prefetch: 17, .. }, .. }]));
}

#[test]
fn a_global_prefetch_limits_unacked_deliveries_of_a_channel() {
    let (mut script, channel) = Script::with_shared_prefetch(2);
    let (a, b) = (script.consume(channel, "a", false), script.consume(channel, "b", false));
    for number in 1..=3 {
        script.connection.deliver(channel, a, delivery(9, number));
        script.connection.deliver(channel, b, delivery(10, number));
    }
    assert_eq!(delivery_tags(&script.seen()), [1, 2]);
    script.send(1, ack(1, false));
    assert_eq!(delivery_tags(&script.seen()), [3]);
    script.requests();
    script.send(1, Method::BasicCancel { consumer_tag: short("b"), no_wait: false });
    script.requests();
    script.reply(channel, Reply::Done);
    assert_eq!(script.settles(), [(b, 10, 2, 3, Outcome::Return)]);
    script.send(1, Method::BasicQos { prefetch_size: 0, prefetch_count: 0, global: true });
    assert_eq!(delivery_tags(&script.seen()), [4]);
}

#[test]
fn a_global_prefetch_does_not_count_basic_get() {
    let (mut script, channel) = Script::with_shared_prefetch(1);
    let consumer = script.consume(channel, "c", false);
    for number in 1..=2 {
        script.send(1, Method::BasicGet { queue: short("q"), no_ack: false });
        script.requests();
        script.reply(channel, Reply::Got { delivery: delivery(9, number), remaining: 5 });
    }
    assert_eq!(delivery_tags(&script.seen()), [1, 2]);
    assert_eq!(script.connection.channel_capacity(channel), Some(1));
    for number in 1..=2 {
        script.connection.deliver(channel, consumer, delivery(10, number));
    }
    assert_eq!(delivery_tags(&script.seen()), [3]);
    script.send(1, ack(2, true));
    assert_eq!(delivery_tags(&script.seen()), []);
    script.send(1, ack(3, false));
    assert_eq!(delivery_tags(&script.seen()), [4]);
}

#[test]
fn a_consumer_without_acknowledgements_waits_for_a_global_prefetch() {
    let (mut script, channel) = Script::with_shared_prefetch(1);
    let (acked, unacked) = (script.consume(channel, "a", false), script.consume(channel, "b", true));
    for number in 1..=2 {
        script.connection.deliver(channel, unacked, delivery(10, number));
    }
    assert_eq!(delivery_tags(&script.seen()), [1, 2], "they do not count");
    script.connection.deliver(channel, acked, delivery(9, 1));
    script.connection.deliver(channel, unacked, delivery(10, 3));
    assert_eq!(delivery_tags(&script.seen()), [3]);
    script.send(1, ack(3, false));
    assert_eq!(delivery_tags(&script.seen()), [4]);
}

#[test]
fn acknowledgements_free_a_global_prefetch_when_they_are_committed() {
    let (mut script, channel) = Script::with_shared_prefetch(1);
    script.send(1, Method::TxSelect {});
    script.requests();
    script.reply(channel, Reply::Done);
    script.seen();
    let consumer = script.consume(channel, "c", false);
    for number in 1..=2 {
        script.connection.deliver(channel, consumer, delivery(9, number));
    }
    assert_eq!(delivery_tags(&script.seen()), [1]);
    script.send(1, ack(1, false));
    script.send(1, Method::TxRollback {});
    assert_eq!(delivery_tags(&script.seen()), []);
    script.send(1, ack(1, false));
    script.send(1, Method::TxCommit {});
    script.requests();
    script.reply(channel, Reply::Done);
    assert_eq!(delivery_tags(&script.seen()), [2]);
}

#[test]
fn a_prefetch_for_new_consumers_ends_the_global_one() {
    let (mut script, channel) = Script::with_shared_prefetch(1);
    let consumer = script.consume(channel, "c", false);
    for number in 1..=3 {
        script.connection.deliver(channel, consumer, delivery(9, number));
    }
    assert_eq!(delivery_tags(&script.seen()), [1]);
    script.send(1, Method::BasicQos { prefetch_size: 0, prefetch_count: 10, global: false });
    assert_eq!(delivery_tags(&script.seen()), [2, 3]);
    assert_eq!(script.connection.channel_capacity(channel), None);
}

#[test]
fn basic_recover_requeues_all_unacked_messages() {
    let (mut script, _, consumer) = with_deliveries(4);
    script.send(1, ack(2, false));
    script.send(1, Method::BasicRecover { requeue: true });
    assert_eq!(script.methods(), [(1, Method::BasicRecoverOk {})], "before anything comes again");
    let expected =
        [(consumer, 9, 2, 2, Outcome::Ack), (consumer, 9, 1, 1, Outcome::Nack), (consumer, 9, 3, 4, Outcome::Nack)];
    assert_eq!(script.settles(), expected);
    script.send(1, Method::BasicRecoverAsync { requeue: true });
    assert_eq!((script.settles(), script.seen()), (vec![], vec![]));
}

/// The management API takes messages only to show them, and returns them. If these returns counted, the messages would
/// reach their delivery limit and be dropped.
#[test]
fn messages_returned_by_the_management_api_do_not_count() {
    let config = Config { counts_returns: false, ..Config::default() };
    let nack = |delivery_tag| Method::BasicNack { delivery_tag, multiple: false, requeue: true };
    let ends: [(&[Method], u64); 3] = [
        (&[nack(1), nack(2), nack(3)], 3),
        (&[nack(1), Method::BasicRecoverAsync { requeue: true }], 3),
        (&[Method::BasicAck { delivery_tag: 9, multiple: false }], 3),
    ];
    for (methods, last) in ends {
        let mut script = Script::open_with(config.clone());
        let channel = script.open_channel(1);
        let consumer = script.consume(channel, "c", false);
        (1..=last).for_each(|number| script.connection.deliver(channel, consumer, delivery(9, number)));
        script.seen();
        methods.iter().for_each(|method| script.send(1, method.clone()));
        let returned = Settle { channel, consumer, queue: 9, first: 1, last, outcome: Outcome::Return };
        assert_eq!(script.requests().first(), Some(&Request::Settle(returned)), "{methods:?}");
    }
}

#[test]
fn deliveries_after_a_cancel_return_to_the_queue() {
    let (mut script, channel, consumer) = with_deliveries(1);
    script.send(1, Method::BasicCancel { consumer_tag: short("c"), no_wait: false });
    let call = Call::Cancel { consumer, tag: short("c") };
    assert_eq!(script.requests(), [Request::Call { channel, call }]);
    script.connection.deliver(channel, consumer, delivery(9, 2));
    script.reply(channel, Reply::Done);
    let seen = script.seen();
    assert_eq!(delivery_tags(&seen), [2]);
    assert_eq!(seen.last(), Some(&Seen::Method(1, Method::BasicCancelOk { consumer_tag: short("c") })));
    script.connection.deliver(channel, consumer, delivery(9, 3));
    assert_eq!((script.settles(), script.seen()), (vec![(consumer, 9, 3, 3, Outcome::Return)], vec![]));
    script.send(1, ack(2, true));
    assert_eq!(script.settles(), [(consumer, 9, 1, 2, Outcome::Ack)]);
}

#[test]
fn a_cancel_of_an_unknown_consumer_tag_is_answered() {
    let (mut script, _) = Script::with_channel();
    script.send(1, Method::BasicCancel { consumer_tag: short("none"), no_wait: false });
    assert_eq!(script.methods(), [(1, Method::BasicCancelOk { consumer_tag: short("none") })]);
    assert_eq!(script.requests(), []);
}

#[test]
fn basic_cancel_is_sent_only_to_clients_that_support_it() {
    let (mut script, channel, consumer) = with_deliveries(1);
    script.connection.cancel_consumer(channel, consumer);
    script.connection.cancel_consumer(channel, consumer);
    assert_eq!(script.methods(), [(1, Method::BasicCancel { consumer_tag: short("c"), no_wait: true })]);
    let (mut script, channel, consumer) = with_deliveries(1);
    script.connection.shared.client.reads_cancel = false;
    script.connection.cancel_consumer(channel, consumer);
    assert_eq!(script.methods(), []);
}

#[test]
fn queue_delete_ok_comes_before_the_consumers_cancel() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    let delete = |no_wait| Method::QueueDelete { queue: short("q"), if_unused: false, if_empty: false, no_wait };
    script.send(1, delete(false));
    script.connection.cancel_consumer(channel, consumer);
    assert_eq!(script.methods(), []);
    script.reply(channel, Reply::Messages(3));
    let cancel = |tag| (1, Method::BasicCancel { consumer_tag: short(tag), no_wait: true });
    assert_eq!(script.methods(), [(1, Method::QueueDeleteOk { message_count: 3 }), cancel("c")]);

    script.requests();
    let consumer = script.consume(channel, "d", false);
    script.send(1, delete(true));
    script.connection.cancel_consumer(channel, consumer);
    script.reply(channel, Reply::Messages(0));
    assert_eq!(script.methods(), [cancel("d")], "this one has no answer");
}

#[test]
fn a_refused_consumer_closes_its_channel() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, consume("q", "c", false));
    let refusal = crate::Refusal::new(ReplyCode::AccessRefused, "queue 'q' in vhost '/' in exclusive use");
    script.requests();
    script.reply(channel, Reply::Failed(refusal));
    let text = "ACCESS_REFUSED - queue 'q' in vhost '/' in exclusive use";
    script.expect_close(1, ReplyCode::AccessRefused, text, (60, 20));
}

/// Regression: the settlements were dropped when the connection failed. Messages that the client had received then
/// returned to their queue.
#[test]
fn no_ack_deliveries_sent_just_before_a_close_are_settled() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", true);
    script.connection.deliver(channel, consumer, delivery(9, 1));
    script.connection.close(crate::Refusal::new(ReplyCode::ConnectionForced, "over"), 0);
    let requests = script.requests();
    assert!(
        matches!(
            requests[..],
            [Request::Settle(Settle { first: 1, last: 1, outcome: Outcome::Sent, .. }), Request::ConnectionLost { .. }]
        ),
        "{requests:?}"
    );
    assert_eq!(delivery_tags(&script.seen()), [1]);
}

/// A property list with a publisher's header of this many bytes.
fn with_header(octets: usize) -> Bytes {
    let headers = FieldTable::from_entries([("mine", FieldValue::text(&"x".repeat(octets)))]).expect("a short name");
    let properties = BasicProperties { headers: Some(headers), ..BasicProperties::default() };
    properties.encode().into_bytes()
}

#[test]
fn headers_over_frame_max_close_only_the_consumers_channel() {
    for (no_ack, is_held) in [(false, false), (true, false), (false, true)] {
        let mut script = Script::new(Config::default());
        script.bytes(Bytes::copy_from_slice(&PROTOCOL_HEADER));
        script.send(0, start_ok("PLAIN", b"\0guest\0secret", all_capabilities()));
        script.connection.reply_authenticated(true, 0);
        script.send(0, tune_ok(2047, 4096, 0));
        script.send(0, Method::ConnectionOpen { virtual_host: short("/") });
        script.connection.reply_vhost(Ok(()), 0);
        script.seen();
        script.requests();
        let (id, other) = (script.open_channel(1), script.open_channel(2));
        if is_held {
            script.send(1, Method::BasicQos { prefetch_size: 0, prefetch_count: 1, global: true });
            script.answer_sync(id);
            script.seen();
        }
        let consumer = script.consume(id, "c", no_ack);
        script.connection.deliver(id, consumer, delivery(9, 1));
        script.connection.deliver(id, consumer, Delivery { properties: with_header(4_096), ..delivery(9, 2) });
        script.connection.deliver(id, consumer, delivery(9, 3));
        if is_held {
            script.send(1, ack(1, false));
        }
        let seen = script.seen();
        let Some(Seen::Method(1, Method::ChannelClose { reply_code: 406, reply_text, .. })) = seen.last() else {
            panic!("{seen:?}")
        };
        assert!(reply_text.as_str().ends_with("has negotiated a frame_max of 4096: connect with a larger one"));
        assert_eq!(seen.len(), 2, "the first message, and the close");
        let requests = script.requests();
        let settled = |number: u64| {
            requests.iter().find_map(|request| match request {
                Request::Settle(it) if (it.first..=it.last).contains(&number) => Some(it.outcome),
                _ => None,
            })
        };
        let first = if no_ack { Some(Outcome::Sent) } else { is_held.then_some(Outcome::Ack) };
        assert_eq!([1, 2, 3].map(settled), [first, None, is_held.then_some(Outcome::Return)]);
        assert!(requests.contains(&Request::ChannelLost { channel: id }));
        let consumer = script.consume(other, "c", false);
        script.connection.deliver(other, consumer, delivery(9, 4));
        assert!(matches!(script.seen()[..], [Seen::Content(2, ..)]), "the connection lives");
    }
}

#[test]
fn basic_get_of_headers_over_frame_max_closes_the_channel() {
    let (mut script, id) = Script::with_channel();
    script.send(1, Method::BasicGet { queue: short("q"), no_ack: true });
    script.requests();
    let delivery = Delivery { properties: with_header(131_072), ..delivery(9, 1) };
    script.reply(id, Reply::Got { delivery, remaining: 0 });
    let answer = script.methods();
    assert!(
        matches!(answer[..], [(1, Method::ChannelClose { reply_code: 406, class_id: 60, method_id: 70, .. })]),
        "{answer:?}"
    );
    assert_eq!(script.requests(), [Request::ChannelLost { channel: id }]);
}
