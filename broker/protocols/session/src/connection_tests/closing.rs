use super::*;
use crate::{LostReason, Refusal};

#[test]
fn channel_close_ok_waits_for_publishes_to_be_durable() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, Method::ConfirmSelect { no_wait: true });
    script.publish(1, "q");
    script.send(1, channel_close());
    assert!(matches!(script.requests()[..], [Request::Publish(_), Request::CloseChannel { .. }]));
    assert_eq!(script.methods(), []);
    script.connection.confirm(channel, 1);
    script.reply(channel, Reply::Done);
    assert_eq!(script.methods(), [(1, ack(1, false)), (1, Method::ChannelCloseOk {})]);
}

#[test]
fn connection_close_ok_waits_for_calls_and_publishes() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, declare("q"));
    script.publish(1, "q");
    script.send(0, connection_close());
    assert_eq!(script.requests().len(), 1, "the close waits for the declare and for the publish behind it");
    script.reply(channel, Reply::Declared { queue: short("q"), messages: 0, consumers: 0 });
    assert!(matches!(script.requests()[..], [Request::Publish(_), Request::CloseConnection]));
    assert!(!script.connection.is_closed());
    script.connection.reply_connection_closed();
    let seen = script.methods();
    assert!(matches!(seen[..], [(1, Method::QueueDeclareOk { .. }), (0, Method::ConnectionCloseOk {})]), "{seen:?}");
    assert!(script.connection.is_closed() && script.connection.client_closes_socket());
}

#[test]
fn a_closing_client_gets_no_deliveries() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    script.send(0, connection_close());
    script.connection.deliver(channel, consumer, delivery(9, 1));
    assert_eq!(script.seen(), []);
    assert_eq!(script.requests(), [Request::CloseConnection]);
}

fn stops(channel: ChannelId, has_settled: bool) -> Request {
    Request::StopConsuming { channel, has_settled }
}

/// Regression: consumers kept their messages, and got new ones, while an earlier call waited for an unavailable queue.
#[test]
fn a_close_behind_a_waiting_call_stops_consumers_at_once() {
    for connection in [false, true] {
        let (mut script, channel) = Script::with_channel();
        let consumer = script.consume(channel, "c", false);
        (1..=3).for_each(|number| script.connection.deliver(channel, consumer, delivery(9, number)));
        script.seen();
        script.send(1, Method::BasicGet { queue: short("away"), no_ack: true });
        script.requests();
        script.send(1, Method::BasicCancel { consumer_tag: short("c"), no_wait: false });
        script.send(1, ack(2, false));
        script.send(u16::from(!connection), if connection { connection_close() } else { channel_close() });
        let handle = Settle { channel, consumer, queue: 9, first: 2, last: 2, outcome: Outcome::Ack };
        assert_eq!(script.requests(), [Request::Settle(handle), stops(channel, true)]);
        assert!(!script.connection.takes_deliveries(channel));
        script.reply(channel, Reply::Got { delivery: delivery(10, 1), remaining: 0 });
        assert_eq!(script.seen(), [], "nobody looks at it");
        let requests = script.requests();
        let is_returned = |request: &Request| matches!(request, Request::Settle(it) if it.outcome == Outcome::Return);
        assert!(is_returned(&requests[0]), "{requests:?}");
    }
}

/// A client publishes the result of a task, and then acknowledges the task. If the acknowledgement were executed first,
/// a lost connection could lose both the task and its result.
#[test]
fn an_acknowledgement_does_not_overtake_the_publish_before_it() {
    let (mut script, channel) = Script::with_channel();
    let consumer = script.consume(channel, "c", false);
    script.connection.deliver(channel, consumer, delivery(9, 1));
    script.send(1, Method::BasicGet { queue: short("away"), no_ack: true });
    script.requests();
    script.publish(1, "result");
    script.send(1, ack(1, false));
    script.send(1, channel_close());
    assert_eq!(script.requests(), [stops(channel, false)]);
    script.reply(channel, Reply::Empty);
    let requests = script.requests();
    assert!(
        matches!(requests[..], [Request::Publish(_), Request::Settle(_), Request::CloseChannel { .. }]),
        "{requests:?}"
    );
}

#[test]
fn a_failed_call_does_not_delay_a_connection_close() {
    let (mut script, channel) = Script::with_channel();
    script.send(1, declare("q"));
    script.send(0, connection_close());
    script.requests();
    script.reply(channel, Reply::Failed(Refusal::new(ReplyCode::NotFound, "no")));
    assert_eq!(script.requests(), [Request::ChannelLost { channel }, Request::CloseConnection]);
}

#[test]
fn a_close_by_the_broker_waits_a_limited_time_for_close_ok() {
    for answers in [true, false] {
        let mut script = Script::open();
        script.connection.close(Refusal::new(ReplyCode::ConnectionForced, "broker shutting down"), 0);
        script.expect_close(0, ReplyCode::ConnectionForced, "CONNECTION_FORCED - broker shutting down", (0, 0));
        assert!(matches!(script.requests()[..], [Request::ConnectionLost { why: LostReason::Error(_) }]));
        assert!(!script.connection.is_closed());
        if answers {
            script.send(0, Method::ConnectionCloseOk {});
        } else {
            script.wait(10_000_000);
        }
        assert!(script.connection.is_closed());
    }
}

#[test]
fn a_close_that_crosses_the_brokers_gets_no_close_ok() {
    let (mut script, _) = Script::with_channel();
    script.requests();
    script.connection.close(Refusal::new(ReplyCode::ConnectionForced, "bye"), 0);
    script.seen();
    script.publish(1, "dropped");
    script.send(0, connection_close());
    assert_eq!(script.methods(), []);
    assert!(script.connection.is_closed());
}

/// Regression: the client got a second error instead of the close-ok. amqplib then waits for ever.
#[test]
fn a_connection_close_that_crosses_a_channel_error_is_answered() {
    for (closes_first, by_publish) in [(true, false), (false, false), (true, true), (false, true)] {
        let (mut script, channel) = Script::with_channel();
        if !by_publish {
            script.send(1, declare("q"));
        }
        script.publish(1, "q");
        if closes_first {
            script.send(0, connection_close());
        }
        script.requests();
        let refusal = Refusal::new(ReplyCode::NotFound, "no such thing");
        match by_publish {
            true => script.connection.fail_publish(channel, 1, refusal, 0),
            false => script.reply(channel, Reply::Failed(refusal)),
        }
        if !closes_first {
            script.publish(1, "q");
            script.send(0, connection_close());
        }
        script.connection.reply_connection_closed();
        let seen = script.methods();
        assert_eq!(seen.last(), Some(&(0, Method::ConnectionCloseOk {})), "{seen:?}");
        assert!(!seen.iter().any(|(_, method)| matches!(method, Method::ConnectionClose { .. })), "{seen:?}");
    }
}

#[test]
fn a_client_waiting_for_close_ok_gets_the_brokers_close() {
    let mut script = Script::open();
    script.send(0, connection_close());
    assert_eq!(script.requests(), [Request::CloseConnection]);
    script.connection.close(Refusal::new(ReplyCode::ConnectionForced, "declared dead"), 0);
    script.expect_close(0, ReplyCode::ConnectionForced, "CONNECTION_FORCED - declared dead", (0, 0));
    script.connection.reply_connection_closed();
    assert_eq!(script.methods(), [], "what came before is not known to be durable");
    script.send(0, Method::ConnectionCloseOk {});
    assert!(script.connection.is_closed());
}

#[test]
fn an_invalid_frame_closes_the_connection() {
    let too_large = "FRAME_ERROR - frame payload of 131073 octets is over the limit of 131072";
    let cases: [(&'static [u8], &str); 3] = [
        (b"\x03\0\x01\0\x02\0\x01", too_large),
        (b"\x08\0\0\0\0\0\0\xcf", "FRAME_ERROR - frame ends with octet 0xcf instead of 0xce"),
        (b"\x07\0\0\0\0\0\0\xce", "FRAME_ERROR - unknown frame type 7"),
    ];
    for (bytes, text) in cases {
        let mut script = Script::open();
        script.bytes(Bytes::from_static(bytes));
        script.expect_close(0, ReplyCode::FrameError, text, (0, 0));
        script.bytes(Bytes::from_static(b"whatever"));
        assert!(!script.connection.is_closed());
        script.send(0, Method::ConnectionCloseOk {});
        assert!(script.connection.is_closed());
    }
}

#[test]
fn an_undecodable_method_closes_the_connection_with_the_reason() {
    let cases = [
        (
            &b"\x01\0\x01\0\0\0\x04\0\x3c\x03\xe7\xce"[..],
            ReplyCode::NotImplemented,
            "NOT_IMPLEMENTED - unknown method id (60, 999)",
            (60, 999),
        ),
        (
            b"\x01\0\x01\0\0\0\x05\0\x3c\0\x50\0\xce",
            ReplyCode::FrameError,
            "FRAME_ERROR - payload ends inside a field",
            (0, 0),
        ),
        (
            b"\x01\0\x01\0\0\0\x0c\0\x32\0\x0a\0\0\x03a\xffb\0\0\xce",
            ReplyCode::FrameError,
            "FRAME_ERROR - Malformed UTF-8 in shortstr",
            (0, 0),
        ),
    ];
    for (bytes, code, text, blamed) in cases {
        let (mut script, _) = Script::with_channel();
        script.bytes(Bytes::from_static(bytes));
        script.expect_close(0, code, text, blamed);
    }
}

/// Regression: at shutdown the broker sent its own close and also a close-ok. The client then believed that its
/// publishes were durable.
#[test]
fn a_shutdown_sends_no_close_ok_for_waiting_publishes() {
    let (mut script, _) = Script::with_channel();
    script.send(1, declare("q"));
    script.publish(1, "q");
    script.send(0, connection_close());
    script.requests();
    script.connection.close(Refusal::new(ReplyCode::ConnectionForced, "broker shutting down"), 5);
    let seen = script.methods();
    assert!(matches!(seen[..], [(0, Method::ConnectionClose { .. })]), "{seen:?}");
    script.send(0, Method::ConnectionCloseOk {});
    assert!(script.connection.is_closed());
}
