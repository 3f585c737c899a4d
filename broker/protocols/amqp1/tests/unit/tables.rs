//! A connection as tables: bytes in, requests and bytes out. They are built with the unit tests, which saves a binary.

#[path = "../../../session/tests/scripted/engine.rs"]
mod engine;

use engine::Act::{self, *};
use engine::{Engine, MAX_MESSAGE_BYTES};

use crate::Amqp1;
use crate::codec::OutValue::{self, Binary, Bool, Composite, Described, Map, Null, Symbol, Text, Ubyte, Uint, Ulong};
use crate::codec::{AMQP_HEADER, EMPTY_FRAME, Frame, Kind, SASL_HEADER, Value, write_frame};
use crate::message_conversion::Sections;

const BODY: OutValue = Described(Kind::Data, &Binary(b"m"));
const ACCEPTED: OutValue = Composite(Kind::Accepted, &[]);
const QUEUE: &[OutValue] = &[Text("/queues/q")];

fn condition(error: Value<'_>) -> &str {
    error.fields::<1>()[0].text().unwrap_or_default().trim_start_matches("amqp:")
}

/// A performative with the fields that matter. A `flow` shows `delivery-count+link-credit`.
fn describe(performative: Value) -> String {
    let fields: [Value; 9] = performative.fields();
    let number = |at: usize| fields[at].uint().unwrap();
    let flag = |at: usize, name| if fields[at].is_true() { name } else { "" };
    let kind = performative.kind().unwrap();
    let details = match kind {
        Kind::SaslMechanisms => fields[0].items().filter_map(Value::text).collect(),
        Kind::SaslOutcome => number(0).to_string(),
        Kind::Attach if fields[5].is_null() || fields[6].is_null() => "refused".into(),
        Kind::Flow => format!("{}+{}{}", number(5), number(6), flag(8, " drained")),
        Kind::Transfer => format!("{}{}{}", number(1), flag(4, " settled"), flag(5, " more")),
        Kind::Disposition => {
            let ([error], last) = (fields[4].fields(), fields[2].uint().unwrap_or(number(1)));
            format!("{}-{last} {:?} {}", number(1), fields[4].kind().unwrap(), condition(error))
        }
        Kind::Detach => condition(fields[2]).into(),
        Kind::Close => condition(fields[0]).into(),
        _ => String::new(),
    };
    format!("{kind:?} {details}").trim_end().into()
}

fn read(mut bytes: &[u8]) -> Vec<String> {
    let mut frames = Vec::new();
    while let Some(size) = Frame::size(bytes) {
        let size = if bytes.starts_with(b"AMQP") { 8 } else { size };
        frames.push(match bytes.split_off(..size).unwrap() {
            SASL_HEADER => "SASL".into(),
            AMQP_HEADER => "AMQP".into(),
            frame => describe(Frame::parse(frame).unwrap().performative),
        });
    }
    frames
}

fn with_payload(kind: Kind, fields: &[OutValue], sections: &[OutValue]) -> Act {
    let payload: Vec<u8> = sections.iter().flat_map(|it| it.to_vec()).collect();
    let mut bytes = Vec::new();
    write_frame(0, kind, fields, payload.len(), &mut bytes);
    Client([bytes, payload].concat())
}

fn frame(kind: Kind, fields: &[OutValue]) -> Act {
    with_payload(kind, fields, &[])
}

/// Attaches handle 0, on which the client sends.
fn sender(target: &[OutValue]) -> Act {
    let (source, target) = (Composite(Kind::Source, &[]), Composite(Kind::Target, target));
    frame(Kind::Attach, &[Text("l"), Uint(0), Bool(false), Null, Null, source, target])
}

/// Attaches handle 1, on which it receives.
fn receiver(source: &[OutValue]) -> Act {
    let (source, target) = (Composite(Kind::Source, source), Composite(Kind::Target, &[]));
    frame(Kind::Attach, &[Text("l"), Uint(1), Bool(true), Null, Null, source, target])
}

/// The fields of a terminus, of which most are null.
fn terminus<'a>(address: &'a str, others: &[(usize, OutValue<'a>)]) -> [OutValue<'a>; 11] {
    let mut fields = [Null; 11];
    fields[0] = Text(address);
    others.iter().for_each(|(at, value)| fields[*at] = *value);
    fields
}

fn transfer(id: u32, sections: &[OutValue]) -> Act {
    with_payload(Kind::Transfer, &[Uint(0), Uint(id)], sections)
}

/// Counts from the start of the link, as a client does that has seen no delivery yet.
fn credit(credit: u32) -> Act {
    frame(Kind::Flow, &[Uint(0), Uint(99), Uint(0), Uint(99), Uint(1), Uint(0), Uint(credit)])
}

fn settle(first: u32, last: u32, state: OutValue) -> Act {
    frame(Kind::Disposition, &[Bool(true), Uint(first), Uint(last), Bool(true), state])
}

fn new() -> Engine {
    Engine::new(Amqp1::new("m1", 0, 0), read)
}

fn authenticated() -> Engine {
    let mut engine = new();
    engine.play([
        (Client(SASL_HEADER.into()), "", "SASL; SaslMechanisms PLAIN"),
        (frame(Kind::SaslInit, &[Symbol("PLAIN"), Binary(b"\0ann\0pw")]), "login ann", "SaslOutcome 0"),
        (Client(AMQP_HEADER.into()), "", "AMQP"),
    ]);
    engine
}

/// A connection with frames of 512 bytes and one lane, after these acts.
fn after(acts: impl IntoIterator<Item = Act>) -> Engine {
    let mut engine = authenticated();
    engine.play([
        (frame(Kind::Open, &[Text("c"), Null, Uint(512)]), "vhost /", "Open"),
        (frame(Kind::Begin, &[Null, Uint(0), Uint(99), Uint(99)]), "", "Begin"),
        (Client(EMPTY_FRAME.into()), "", ""),
    ]);
    for act in acts {
        engine.run(act);
    }
    engine
}

#[test]
fn sasl_cannot_be_failed_or_skipped() {
    new().play([(Client(AMQP_HEADER.into()), "lost", "SASL")]);
    for (act, requests) in [
        (frame(Kind::SaslInit, &[Symbol("PLAIN"), Binary(b"\0ann\0wrong")]), "login ann; lost"),
        (frame(Kind::SaslInit, &[Symbol("ANONYMOUS")]), "lost"),
        (frame(Kind::Open, &[Text("c")]), "lost"),
        (Client(8193_u32.to_be_bytes().into()), "lost"),
    ] {
        new().play([(Client(SASL_HEADER.into()), "", "SASL; SaslMechanisms PLAIN"), (act, requests, "SaslOutcome 1")]);
    }
}

#[test]
fn open_names_the_virtual_host_or_is_refused() {
    for (fields, requests, frames) in [
        (&[Text("c"), Text("vhost:eu")][..], "vhost eu", "Open"),
        (&[Text("c"), Text("broker.test")], "vhost /", "Open"),
        (&[Text("c"), Text("vhost:denied")], "vhost denied; lost", "Open; Close unauthorized-access"),
        (&[Text("c"), Null, Uint(511)], "lost", "Open; Close invalid-field"),
        (&[Text("c"), Null, Null, Null, Uint(199)], "lost", "Open; Close invalid-field"),
        (&[], "lost", "Open; Close invalid-field"),
    ] {
        authenticated().play([(frame(Kind::Open, fields), requests, frames)]);
    }
}

#[test]
fn addresses_of_targets() {
    let properties = Composite(Kind::Properties, &[Null, Null, Text("/exchanges/to/k"), Text("subject")]);
    for (target, attaching, publishing) in [
        (QUEUE, "check ''; describe q", "publish :q mandatory"),
        (&[Text("new")], "check ''; ensure new", "ensure new; publish :new mandatory"),
        (&[Text("/exchanges/x/a%20b")], "check 'x'", "publish x:a b mandatory"),
        (&[Text("/exchanges/x")], "check 'x'", "publish x: mandatory"),
        (&[Text("/exchange/x")], "check 'x'", "publish x:subject mandatory"),
        (&[Text("/topic/a%2Fb")], "check 'amq.topic'", "publish amq.topic:a/b mandatory"),
        (&terminus("t", &[(6, Symbol("topic"))]), "check 'amq.topic'", "publish amq.topic:t"),
        (&terminus("", &[(4, Bool(true))]), "declare '' exclusive", "publish :amq.gen-1 mandatory"),
        (&[], "", "publish to:k mandatory"),
    ] {
        after([]).play([
            (sender(target), attaching, "Attach; Flow 0+4096"),
            (transfer(0, &[properties, BODY]), publishing, ""),
        ]);
    }
}

#[test]
fn addresses_of_sources_and_what_ends_with_the_link() {
    let durable = terminus("/topic/t", &[(1, Uint(1)), (2, Symbol("never"))]);
    let subscribing = "describe jms-durable:c:l; bindings; declare 'jms-durable:c:l' durable; bind amq.topic:t; \
                       consume jms-durable:c:l exclusive";
    for (source, attaching, closed, detaching) in [
        (QUEUE, "describe q; consume q", true, "close channel"),
        (&[Text("queue://q")], "ensure q; describe q; consume q", true, "close channel"),
        (
            &[Text("topic://a.>")],
            "declare '' exclusive; bind amq.topic:a.#; consume amq.gen-1",
            false,
            "delete amq.gen-1; close channel",
        ),
        (&durable, subscribing, false, "close channel"),
        (&durable, subscribing, true, "cancel; delete jms-durable:c:l; close channel"),
    ] {
        after([]).play([
            (receiver(source), attaching, "Attach"),
            (frame(Kind::Detach, &[Uint(1), Bool(closed)]), detaching, "Detach"),
        ]);
    }
}

#[test]
fn a_refused_link_leaves_the_connection_open() {
    for (act, requests, error) in [
        (sender(&[Text("/queues/other")]), "check ''; describe other; close channel", "not-found"),
        (sender(&[Text("/exchanges/denied")]), "check 'denied'; close channel", "unauthorized-access"),
        (sender(&[Text("/queues/")]), "", "invalid-field"),
        (sender(&[Text("/queues/a%0Ab")]), "", "invalid-field"),
        (sender(&[Text("/typo/q")]), "", "invalid-field"),
        (receiver(&[Text("/exchange/x")]), "", "invalid-field"),
        (receiver(&terminus("q", &[(7, Map(&[Symbol("jms-selector"), Text("a =")]))])), "", "invalid-field"),
    ] {
        after([]).play([
            (act, requests, &format!("Attach refused; Detach {error}")),
            (frame(Kind::Close, &[]), "close", "Close"),
        ]);
    }
}

#[test]
fn a_browser_asks_for_pages_within_its_credit_and_settles_nothing() {
    after([]).play([
        (receiver(&terminus("/queues/q", &[(6, Symbol("copy"))])), "describe q; browse 0 after 0", "Attach"),
        (credit(2), "browse 2 after 0", "Transfer 0; Transfer 1"),
        (settle(0, 1, ACCEPTED), "", ""),
        (credit(9), "browse 7 after 2; browse 6 after 3", "Transfer 2"),
    ]);
}

#[test]
fn outcomes_of_publishes() {
    let later = Described(Kind::MessageAnnotations, &Map(&[Symbol("x-opt-delivery-repeat"), Uint(5)]));
    after([sender(QUEUE), transfer(5, &[BODY]), transfer(6, &[BODY]), transfer(7, &[BODY])]).play([
        (Confirm(2), "", "Disposition 7-7 Accepted"),
        (Reject(0), "", "Disposition 5-5 Rejected resource-limit-exceeded"),
        (NoRoute(1), "", "Disposition 6-6 Released"),
        (transfer(8, &[BODY, Composite(Kind::Header, &[])]), "", "Disposition 8-8 Rejected decode-error"),
        (transfer(9, &[later, BODY]), "", "Disposition 9-9 Rejected not-implemented"),
        (Alarm(Some("disk")), "", "Flow 5+0"),
        (Alarm(None), "", "Flow 5+4096"),
        (
            transfer(10, &[Described(Kind::Data, &Binary(&[0; MAX_MESSAGE_BYTES]))]),
            "close channel",
            "Detach link:message-size-exceeded",
        ),
    ]);
}

#[test]
fn a_message_in_two_frames_is_stored_with_its_properties() {
    let head = [
        Composite(Kind::Header, &[Bool(true), Ubyte(3), Uint(900)]),
        Composite(Kind::Properties, &[Ulong(7), Null, Null, Null, Text("/queues/a%20b"), Binary(b"\xff")]),
        Described(
            Kind::ApplicationProperties,
            &Map(&[Text("own"), Uint(1), Text("CC"), Text("q"), Text("x-death"), Uint(1)]),
        ),
    ];
    let mut engine = after([sender(QUEUE)]);
    engine.play([
        (with_payload(Kind::Transfer, &[Uint(0), Uint(0), Null, Null, Null, Bool(true)], &head), "", ""),
        (with_payload(Kind::Transfer, &[Uint(0)], &[BODY]), "publish :q mandatory", ""),
    ]);
    let stored = engine.last_properties();
    assert_eq!((stored.delivery_mode, stored.priority), (Some(2), Some(3)));
    assert_eq!(
        [stored.expiration, stored.message_id, stored.reply_to].map(|it| it.unwrap().to_string()),
        ["900", "7", "a b"]
    );
    let names: Vec<_> = stored.headers.unwrap().iter().map(|(name, _)| name.to_string()).collect();
    assert_eq!(names, ["x-holdfast-origin", "x-correlation-id", "own"]);
    assert_eq!(engine.publishes[0].body, "m");
}

#[test]
fn outcomes_of_deliveries() {
    for (act, requests, frames) in [
        (settle(0, 0, ACCEPTED), "Ack 0-0", ""),
        (settle(u32::MAX, 0, ACCEPTED), "Ack 0-0", ""),
        (settle(1, u32::MAX, ACCEPTED), "Ack 1-1", ""),
        (settle(0, 0, Composite(Kind::Rejected, &[])), "Reject 0-0", ""),
        (settle(0, 0, Composite(Kind::Released, &[])), "Release 0-0", ""),
        (settle(0, 0, Composite(Kind::Modified, &[])), "Release 0-0", ""),
        (
            settle(
                0,
                0,
                Composite(Kind::Modified, &[Bool(true), Null, Map(&[Symbol("x-opt-delivery-time"), Uint(7)])]),
            ),
            "Delay { until_ms: 7, has_failed: true } 0-0",
            "",
        ),
        (frame(Kind::Detach, &[Uint(1), Bool(true)]), "Detach 0-1; close channel", "Detach"),
        (settle(0, 0, Composite(Kind::Modified, &[Bool(true)])), "Requeue 0-0", ""),
        (settle(0, 0, Composite(Kind::Modified, &[Bool(true), Bool(true)])), "Reject 0-0", ""),
        (settle(0, 0, Null), "Requeue 0-0", ""),
        (
            frame(Kind::Disposition, &[Bool(true), Uint(1), Null, Bool(false), ACCEPTED]),
            "Ack 1-1",
            "Disposition 1-1 Accepted",
        ),
        (settle(1, 0, ACCEPTED), "lost", "Close invalid-field"),
        (QueueDeleted, "close channel", "Detach resource-deleted"),
        (frame(Kind::End, &[]), "close channel", "End"),
    ] {
        after([receiver(QUEUE), credit(2), Deliver("k"), Deliver("k")]).play([(act, requests, frames)]);
    }
}

#[test]
fn a_drain_uses_up_the_credit() {
    let drain = [Uint(0), Uint(99), Uint(0), Uint(99), Uint(1), Uint(0), Uint(5), Null, Bool(true)];
    after([receiver(QUEUE)]).play([
        (frame(Kind::Flow, &drain), "credit 5 drain", ""),
        (Deliver("k"), "", "Transfer 0"),
        (Drained, "", "Flow 5+0 drained"),
    ]);
}

#[test]
fn a_delivery_beyond_lowered_credit_returns_to_its_queue() {
    after([receiver(QUEUE)]).play([
        (credit(2), "credit 2", ""),
        (Deliver("k"), "", "Transfer 0"),
        (credit(1), "credit 1", ""),
        (Deliver("k"), "credit 2 drain", ""),
        (Drained, "Return 1-1; credit 2", ""),
    ]);
}

#[test]
fn the_window_counts_frames() {
    let window = |seen, frames| frame(Kind::Flow, &[Uint(seen), Uint(frames), Uint(0), Uint(99)]);
    let large = transfer(0, &[Described(Kind::Data, &Binary(&[0; 1000]))]);
    after([sender(QUEUE), large, receiver(QUEUE), credit(1), window(0, 1)]).play([
        (Echo, "", "Transfer 0 more"),
        (window(0, 1), "", ""),
        (window(1, 2), "", "Transfer 0 more; Transfer 0"),
    ]);
}

#[test]
fn a_commit_publishes_before_it_settles_and_a_rollback_requeues() {
    let id = Binary(&[0, 0, 0, 0, 0, 0, 0, 1]);
    let control = |number, kind, fields: &[OutValue]| {
        with_payload(Kind::Transfer, &[Uint(2), Uint(number)], &[Described(Kind::Value, &Composite(kind, fields))])
    };
    let prepared = || {
        let coordinator = [Text("tx"), Uint(2), Bool(false), Null, Null, Null, Composite(Kind::Coordinator, &[])];
        let publish = [Uint(0), Uint(1), Null, Null, Null, Null, Null, Composite(Kind::TransactionalState, &[id])];
        let mut engine =
            after([sender(QUEUE), receiver(QUEUE), credit(1), Deliver("k"), frame(Kind::Attach, &coordinator), Hold]);
        engine.play([
            (control(0, Kind::Declare, &[]), "", "Disposition 0-0 Declared"),
            (settle(0, 0, Composite(Kind::TransactionalState, &[id, ACCEPTED])), "", ""),
            (with_payload(Kind::Transfer, &publish, &[BODY]), "", "Disposition 1-1 TransactionalState"),
        ]);
        engine
    };
    prepared().play([
        (control(2, Kind::Discharge, &[id]), "tx", ""),
        (Respond, "commit 1", ""),
        (Respond, "Ack 0-0; sync", ""),
        (Respond, "", "Disposition 2-2 Accepted"),
    ]);
    prepared().play([
        (control(2, Kind::Discharge, &[id, Bool(true)]), "Requeue 0-0", "Disposition 2-2 Accepted"),
        (control(3, Kind::Discharge, &[id]), "", "Disposition 3-3 Rejected transaction:unknown-id"),
    ]);
}

#[test]
fn management_requests() {
    for (verb, path, body, requests, status) in [
        ("PUT", "/queues/q", &[][..], "describe q; declare 'q' durable; describe q", "200"),
        ("DELETE", "/queues/denied", &[], "delete denied", "403"),
        ("POST", "/bindings", &["source", "x", "destination_queue", "q"], "bind x:", "204"),
        ("POST", "/bindings", &["source", "x", "destination_exchange", "y"], "bind exchange y to x", "204"),
        ("DELETE", "/bindings/src=x;dstq=q;key=k;args=", &[], "unbind x:k", "204"),
        ("DELETE", "/bindings/src=x;dste=y;key=k;args=", &[], "unbind exchange y from x", "204"),
        ("PUT", "/queues/", &[], "", "400"),
        ("PATCH", "/queues/q", &[], "", "400"),
    ] {
        let body: Vec<_> = body.iter().copied().map(Text).collect();
        let request = [
            Composite(Kind::Properties, &[Ulong(7), Null, Text(path), Text(verb)]),
            Described(Kind::Value, &Map(&body)),
        ];
        let mut engine = after([sender(&[Text("/management")]), receiver(&[Text("/management")])]);
        engine.play([
            (transfer(0, &request), requests, "Disposition 0-0 Accepted"),
            (credit(1), "", "Transfer 0 settled"),
        ]);
        let response = Sections::parse(Frame::parse(&engine.output).unwrap().payload).unwrap();
        let [_, _, _, subject, _, correlation] = response.properties.fields();
        assert_eq!((subject.text(), correlation.unsigned()), (Some(status), Some(7)), "{verb} {path}");
    }
}

#[test]
fn frames_that_break_the_protocol_close_the_connection() {
    for (act, error) in [
        (frame(Kind::Open, &[Text("c")]), "illegal-state"),
        (frame(Kind::Begin, &[Null, Uint(0), Uint(1)]), "illegal-state"),
        (receiver(QUEUE), "illegal-state"),
        (transfer(0, &[BODY]), "illegal-state"),
        (frame(Kind::Transfer, &[Uint(1), Uint(0)]), "illegal-state"),
        (frame(Kind::Detach, &[Text("1")]), "invalid-field"),
        (Client(vec![0, 0, 0, 8, 1, 0, 0, 0]), "decode-error"),
        (Client(vec![0, 2, 0, 1]), "connection:framing-error"),
        // A `begin` on channel 9.
        (Client(vec![0, 0, 0, 12, 2, 0, 0, 9, 0, 0x53, 0x11, 0x45]), "resource-limit-exceeded"),
    ] {
        after([receiver(QUEUE)]).play([(act, "lost", &format!("Close {error}"))]);
    }
}

#[test]
fn after_a_clean_close_the_client_closes_the_socket() {
    let mut engine = after([]);
    engine.play([(frame(Kind::Close, &[]), "close", "Close")]);
    assert!(engine.connection.client_closes_socket());
}
