//! A connection as tables: bytes in, requests and bytes out. They are built with the unit tests, which saves a binary.

#[path = "../../../session/tests/scripted/engine.rs"]
mod engine;

use engine::Act::{self, *};
use engine::{Engine, MAX_MESSAGE_BYTES};
use holdfast_amqp_codec::FieldValue;

use crate::Stomp;

/// Each frame's command, and the headers that tell it from others.
fn read(bytes: &[u8]) -> Vec<String> {
    let describe = |frame: &str| {
        let command = frame.lines().next().unwrap();
        let shown: &[&str] = match command {
            "CONNECTED" => &["heart-beat", "version"],
            "MESSAGE" => &["subscription", "destination"],
            _ => &["message", "receipt-id"],
        };
        let values = frame.lines().filter_map(|line| line.split_once(':')).filter(|(name, _)| shown.contains(name));
        values.fold(command.to_owned(), |text, (_, value)| text + " " + value)
    };
    str::from_utf8(bytes).unwrap().split_terminator("\0\n").map(describe).collect()
}

/// A frame without a body. Spaces separate its lines.
fn frame(head: &str) -> Act {
    Client(format!("{}\n\n\0", head.replace(' ', "\n")).into())
}

fn connected(version: &str) -> Engine {
    let mut engine = Engine::new(Stomp::default(), read);
    engine.run(frame(&format!("CONNECT login:ann passcode:pw accept-version:{version}")));
    engine
}

/// With two unacknowledged messages, whose ids are [`ID`] with 1 and 2.
fn subscribed(version: &str, ack: &str) -> Engine {
    let mut engine = connected(version);
    engine.play([
        (frame(&format!("SUBSCRIBE id:s destination:/amq/queue/q ack:{ack}")), "consume q", ""),
        (Deliver("a.b"), "", "MESSAGE s /topic/a.b"),
        (Deliver("a/b"), "", "MESSAGE s /topic/a%2Fb"),
    ]);
    engine
}

const ID: &str = "session-0000000000000000@@3@@1@@";
const INVALID: &str = "ERROR command_invalid";

#[test]
fn connect_negotiates_or_is_refused() {
    const LOGIN: &str = "login ann; vhost /";
    for (head, requests, frames) in [
        ("CONNECT", LOGIN, "CONNECTED 0,0 1.0"),
        ("STOMP accept-version:1.0,1.2,1.1", LOGIN, "CONNECTED 0,0 1.2"),
        ("CONNECT accept-version:1.1,2.0", LOGIN, "CONNECTED 0,0 1.1"),
        ("CONNECT heart-beat:10,5000", LOGIN, "CONNECTED 5000,1000 1.0"),
        ("CONNECT host:eu", "login ann; vhost eu", "CONNECTED 0,0 1.0"),
        ("CONNECT host:denied", "login ann; vhost denied; lost", "ERROR access_refused"),
        ("CONNECT passcode:wrong", "login ann; lost", "ERROR access_refused"),
        ("CONNECT accept-version:2.0", "lost", INVALID),
        ("CONNECT heart-beat:1000", "lost", INVALID),
        ("CONNECT content-length:1025", "lost", INVALID),
        ("SEND destination:q", "lost", INVALID),
    ] {
        Engine::new(Stomp::default(), read).play([(frame(&format!("{head} login:ann passcode:pw")), requests, frames)]);
    }
}

#[test]
fn destinations_of_send() {
    for (destination, requests) in [
        ("q", "declare 'q' durable; publish :q mandatory"),
        ("/queue/a%2Fb", "declare 'a/b' durable; publish :a/b mandatory"),
        ("/queue/q x-max-length:5", "declare 'q' durable x-max-length=5; publish :q mandatory"),
        ("/amq/queue/q", "publish :q"),
        ("/reply-queue/a/b%2F", "publish :a/b%2F"),
        ("/topic/a.b", "publish amq.topic:a.b"),
        ("/exchange/x", "publish x:"),
        ("/exchange/x/k", "publish x:k"),
        (
            "/exchange/x reply-to:/temp-queue/t",
            "declare '' exclusive auto-delete; consume amq.gen-1 no-ack; publish x:",
        ),
    ] {
        connected("1.2").play([(frame(&format!("SEND destination:{destination}")), requests, "")]);
    }
}

#[test]
fn destinations_of_subscribe() {
    for (destination, requests) in [
        ("/queue/q", "declare 'q' durable; consume q no-ack"),
        ("/amq/queue/q ack:client prefetch-count:7", "sync; consume q prefetch=7"),
        ("/amq/queue/q ack:client x-stream-offset:offset=5", "consume q x-stream-offset=5"),
        ("/topic/a.* x-queue-name:n", "declare 'n' auto-delete; bind amq.topic:a.*; consume n no-ack"),
        (
            "/exchange/x/k x-queue-name:n durable:true auto-delete:false",
            "declare 'n' durable; bind x:k; consume n no-ack",
        ),
    ] {
        connected("1.2").play([(
            frame(&format!("SUBSCRIBE id:s receipt:r destination:{destination}")),
            requests,
            "RECEIPT r",
        )]);
    }
}

#[test]
fn unsubscribe_deletes_only_the_subscriptions_own_queue() {
    for (destination, durable, requests) in [
        ("/topic/t", true, "close channel; delete n"),
        ("/topic/t", false, "close channel"),
        ("/queue/n", true, "close channel"),
    ] {
        let mut engine = connected("1.2");
        engine.run(frame(&format!("SUBSCRIBE id:s durable:true x-queue-name:n destination:{destination}")));
        engine.play([
            (frame(&format!("UNSUBSCRIBE id:s durable:{durable}")), requests, ""),
            (frame("UNSUBSCRIBE id:s receipt:r"), "", "RECEIPT r"),
        ]);
    }
}

#[test]
fn headers_become_properties_and_return() {
    let headers = r"content-type:a/b persistent:true priority:3 amqp-message-id:i timestamp:9 own:a\cb\n";
    let mut engine = subscribed("1.2", "client");
    engine.run(frame(&format!("SEND destination:/topic/t {headers} own:second message-id:forged")));
    let stored = engine.last_properties();
    assert_eq!((stored.delivery_mode, stored.priority, stored.timestamp), (Some(2), Some(3), Some(9)));
    assert_eq!(stored.message_id.unwrap().as_str(), "i");
    assert_eq!(Vec::from_iter(stored.headers.unwrap().iter().map(|(_, value)| value)), [FieldValue::text("a:b\n")]);
    engine.run(Echo);
    let start = format!("MESSAGE subscription:s destination:/topic/t message-id:{ID}3 redelivered:false");
    let expected = format!("{start} content-length:0 ack:{ID}3 {headers}\n\n\0\n").replace(' ', "\n");
    assert_eq!(String::from_utf8_lossy(&engine.output), expected);
}

#[test]
fn receipts_follow_confirms_in_order_and_end_at_a_failure() {
    for (first, requests, frames) in [
        (Confirm(0), "close", "RECEIPT a; RECEIPT b; RECEIPT c"),
        (Reject(0), "lost", "ERROR precondition_failed a"),
        (NoRoute(0), "lost", "ERROR not_found a"),
    ] {
        connected("1.2").play([
            (frame("SEND destination:q receipt:a"), "declare 'q' durable; publish :q mandatory", ""),
            (frame("SEND destination:q receipt:b"), "publish :q mandatory", ""),
            (frame("DISCONNECT receipt:c"), "", ""),
            (Confirm(1), "", ""),
            (first, requests, frames),
        ]);
    }
}

#[test]
fn acknowledgements() {
    for (version, mode, head, requests, frames) in [
        ("1.2", "client", "ACK id", "Ack 0-1", ""),
        ("1.2", "client-individual", "ACK id", "Ack 1-1", ""),
        ("1.2", "client", "NACK id", "Nack 0-1", ""),
        ("1.2", "client-individual", "NACK requeue:false id", "Reject 1-1", ""),
        ("1.1", "client", "ACK message-id", "Ack 0-1", ""),
        ("1.2", "client", "ACK message-id", "lost", INVALID),
    ] {
        subscribed(version, mode).play([(frame(&format!("{head}:{ID}2")), requests, frames)]);
    }
}

#[test]
fn a_late_ack_does_not_settle_a_message_of_the_next_subscription() {
    subscribed("1.2", "client").play([
        (frame("UNSUBSCRIBE id:s"), "close channel", ""),
        (frame("SUBSCRIBE id:s destination:/amq/queue/q ack:client"), "consume q", ""),
        (Deliver("t"), "", "MESSAGE s /topic/t"),
        (frame(&format!("ACK id:{ID}1")), "lost", INVALID),
    ]);
}

#[test]
fn a_commit_publishes_then_settles_then_gets_its_receipt() {
    subscribed("1.2", "client").play([
        (frame("BEGIN transaction:t"), "", ""),
        (frame("SEND destination:/topic/aborted transaction:t"), "", ""),
        (frame("ABORT transaction:t"), "", ""),
        (frame("BEGIN transaction:t"), "", ""),
        (frame(&format!("ACK id:{ID}1 transaction:t")), "", ""),
        (frame("SEND destination:/topic/t transaction:t"), "", ""),
        (Hold, "", ""),
        (frame("COMMIT transaction:t receipt:r"), "tx", ""),
        (Respond, "commit 1", ""),
        (Respond, "Ack 0-0; sync", ""),
        (Respond, "", "RECEIPT r"),
    ]);
}

#[test]
fn transactions_and_subscriptions_are_limited() {
    let large =
        || Client(format!("SEND\ndestination:/topic/t\ntransaction:t\n\n{}\0", "x".repeat(MAX_MESSAGE_BYTES)).into());
    connected("1.2").play([
        (frame("BEGIN transaction:t"), "", ""),
        (large(), "", ""),
        (large(), "lost", "ERROR resource_error"),
    ]);

    let subscribe = |id| frame(&format!("SUBSCRIBE destination:/amq/queue/q id:{id}"));
    let mut engine = connected("1.2");
    (0..6).for_each(|id| engine.play([(subscribe(id), "consume q no-ack", "")]));
    engine.play([(subscribe(6), "lost", "ERROR resource_error")]);
}

#[test]
fn a_missing_queue_closes_the_connection() {
    let subscribe = frame("SUBSCRIBE destination:/amq/queue/missing receipt:r");
    connected("1.2").play([(subscribe, "consume missing no-ack; lost", "ERROR not_found r")]);
    subscribed("1.2", "client").play([(QueueDeleted, "lost", "ERROR not_found")]);
}

#[test]
fn a_repeated_schedule_is_rejected_and_not_published() {
    let mut engine = subscribed("1.2", "client");
    let send = frame("SEND destination:q AMQ_SCHEDULED_REPEAT:5");
    engine.play([(send, "lost", "ERROR not_implemented")]);
    assert!(String::from_utf8_lossy(&engine.output).contains("repeated messages") && engine.connection.is_closed());
}

#[test]
fn bad_input_is_explained_and_closes_the_connection() {
    let many: Vec<_> = (0..257).map(|number| format!("h{number}:v")).collect();
    for (act, reason) in [
        (frame("CONNECT"), "not a command for an open connection"),
        (frame("SEND"), "needs the header 'destination'"),
        (frame("SEND destination"), "no colon"),
        (frame(r"SEND a:\t"), "unknown escape"),
        (frame("SEND destination:/queue/"), "not a valid destination"),
        (frame("SEND destination:/topic/a/b"), "not a valid destination"),
        (frame("SEND destination:q priority:256"), "'priority' cannot be"),
        (frame("SEND content-length:2001"), "limit of 2000 bytes"),
        (frame(&format!("SEND destination:{}", "q".repeat(256))), "longer than 255"),
        (frame(&format!("SEND {}", many.join(" "))), "256 headers"),
        (frame("SUBSCRIBE id:s destination:q"), "in use"),
        (frame("SUBSCRIBE destination:q selector:a="), "invalid selector at position 3"),
        (frame("SUBSCRIBE destination:q ack:never"), "write auto"),
        (frame(&format!("ACK id:{ID}0")), "not a message of this connection"),
        (frame("COMMIT transaction:t"), "has not begun"),
        (Client(b"SEND\ncontent-length:1\n\nab\0".into()), "longer than its content-length"),
        (Client(b"SEND\0".into()), "not STOMP"),
        (Client(b"\xff\n".into()), "UTF-8"),
    ] {
        let mut engine = subscribed("1.2", "client");
        engine.play([(act, "lost", INVALID)]);
        let error = String::from_utf8_lossy(&engine.output);
        assert!(error.contains(reason) && engine.connection.is_closed(), "{reason}: {error}");
    }
}
