//! AMQP 1.0.

use holdfast_amqp1::codec::OutValue::{self, *};
use holdfast_amqp1::codec::{AMQP_HEADER, Frame, Kind, SASL_HEADER, Value, write_frame};
use holdfast_session::adapter::ProtocolAdapter;

use super::{Protocol, sample_properties, with_size};
use crate::script::Step;
use crate::session::SessionProtocol;

const BODY: OutValue = Described(Kind::Data, &Binary(b"m"));
const ACCEPTED: OutValue = Composite(Kind::Accepted, &[]);

pub struct Amqp1;

impl SessionProtocol for Amqp1 {
    fn adapter() -> Option<Box<dyn ProtocolAdapter>> {
        Some(Box::new(holdfast_amqp1::Amqp1::new("m1", 1_700_000_000_000, 0)))
    }

    fn check_output(mut output: &[u8]) {
        while !output.is_empty() {
            let is_header = output.starts_with(b"AMQP");
            let size = if is_header { AMQP_HEADER.len() } else { Frame::size(output).expect("a size") };
            let frame = output.split_off(..size).expect("a whole frame");
            assert!(is_header || Frame::parse(frame).is_some(), "malformed: {}", frame.escape_ascii());
        }
    }
}

impl Protocol for Amqp1 {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        with_size(frame, 0, 0)
    }

    fn check_codec(frame: &[u8]) {
        let Some(frame) = Frame::parse(frame).filter(|it| it.performative.is_list()) else { return };
        let fields: Vec<_> = frame.performative.items().map(|field| Raw(field.raw)).collect();
        let encoded = List(&fields).to_vec();
        let again = Value::take(&mut &encoded[..]).expect("a list");
        assert!(again.items().map(|it| it.raw).eq(frame.performative.items().map(|it| it.raw)));
    }

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        let start = [
            Step::Raw.with(SASL_HEADER),
            send(Kind::SaslInit, &[Symbol("PLAIN"), Binary(format!("\0guest\0{password}").as_bytes())], &[]),
            Step::Raw.with(AMQP_HEADER),
            send(Kind::Open, &[Text("c"), Text("vhost:/"), Uint(512), Ushort(7), Uint(60_000)], &[]),
            send(Kind::Begin, &[Null, Uint(0), Uint(999), Uint(999)], &[]),
            sender(0, Composite(Kind::Target, &[Text("/exchanges/amq.topic/a.b")])),
            transfer(0, 0, &[BODY]),
        ];
        [conversion(), transaction(), management(), browser(), subscription()]
            .map(|rest| [start.concat(), rest.concat()].concat())
            .into()
    }
}

fn send(kind: Kind, fields: &[OutValue], sections: &[OutValue]) -> Vec<u8> {
    let payload: Vec<u8> = sections.iter().flat_map(|it| it.to_vec()).collect();
    let mut frame = Vec::new();
    write_frame(0, kind, fields, payload.len(), &mut frame);
    Step::Frame.with([frame, payload].concat())
}

fn sender(handle: u32, target: OutValue) -> Vec<u8> {
    let (name, source) = (handle.to_string(), Composite(Kind::Source, &[]));
    send(Kind::Attach, &[Text(&name), Uint(handle), Bool(false), Ubyte(2), Ubyte(0), source, target], &[])
}

/// Attaches handle 1, and gives it credit. It has the name of sender 2, as management needs.
fn receiver(source: &[OutValue]) -> Vec<u8> {
    let (source, target) = (Composite(Kind::Source, source), Composite(Kind::Target, &[]));
    let flow = [Uint(0), Uint(999), Uint(0), Uint(999), Uint(1), Uint(0), Uint(300), Null, Bool(false), Bool(true)];
    let attach = [Text("2"), Uint(1), Bool(true), Ubyte(0), Ubyte(0), source, target];
    [send(Kind::Attach, &attach, &[]), send(Kind::Flow, &flow, &[])].concat()
}

fn transfer(handle: u32, id: u32, sections: &[OutValue]) -> Vec<u8> {
    send(Kind::Transfer, &[Uint(handle), Uint(id), Binary(b"t"), Uint(0), Bool(false), Bool(false)], sections)
}

fn settle(state: OutValue) -> Vec<u8> {
    send(Kind::Disposition, &[Bool(true), Uint(0), Uint(300), Bool(true), state], &[])
}

fn conversion() -> Vec<Vec<u8>> {
    let (time, id) = (Timestamp(1 << 42), Uuid(7));
    let properties = [
        id,
        Null,
        Text("/queues/q"),
        Text("s"),
        Text("/queues/a%20b"),
        Binary(b"\xff"),
        Symbol("a/b"),
        Null,
        time,
        time,
        Text("g"),
        Uint(1),
    ];
    let sections = [
        Composite(Kind::Header, &[Bool(true), Ubyte(3), Uint(9000)]),
        Described(Kind::MessageAnnotations, &Map(&[Symbol("x-a"), List(&[Array(&[Text("b")]), Map(&[])])])),
        Composite(Kind::Properties, &properties),
        Described(Kind::ApplicationProperties, &Map(&[Text("n"), Ulong(1 << 40), Text("s"), Text("t")])),
        Described(Kind::Value, &Text("m")),
    ];
    vec![
        receiver(&[Text("topic://a.>")]),
        transfer(0, 1, &sections),
        Step::Confirm.alone(),
        Step::Echo.alone(),
        Step::Deliver.with(sample_properties()),
        settle(ACCEPTED),
    ]
}

fn transaction() -> Vec<Vec<u8>> {
    let id = Binary(&[0, 0, 0, 0, 0, 0, 0, 1]);
    let publish = [Uint(0), Uint(2), Null, Null, Null, Null, Null, Composite(Kind::TransactionalState, &[id])];
    vec![
        receiver(&[Text("queue://q")]),
        Step::Echo.alone(),
        sender(2, Composite(Kind::Coordinator, &[])),
        transfer(2, 1, &[Described(Kind::Value, &Composite(Kind::Declare, &[]))]),
        settle(Composite(Kind::TransactionalState, &[id, ACCEPTED])),
        send(Kind::Transfer, &publish, &[BODY]),
        transfer(2, 3, &[Described(Kind::Value, &Composite(Kind::Discharge, &[id, Bool(false)]))]),
    ]
}

fn management() -> Vec<Vec<u8>> {
    let request = |id, verb, path, body: &[OutValue]| {
        let properties = [Ulong(7), Null, Text(path), Text(verb)];
        transfer(2, id, &[Composite(Kind::Properties, &properties), Described(Kind::Value, &Map(body))])
    };
    vec![
        sender(2, Composite(Kind::Target, &[Text("/management")])),
        receiver(&[Text("/management")]),
        request(1, "PUT", "/queues/q", &[Text("arguments"), Map(&[Text("x-max-length"), Uint(5)])]),
        request(2, "PUT", "/exchanges/x", &["type", "topic"].map(Text)),
        request(3, "POST", "/bindings", &["source", "x", "destination_queue", "q"].map(Text)),
        request(4, "GET", "/bindings?src=x&dstq=q&key=", &[]),
        request(5, "DELETE", "/bindings/src=x;dstq=q;key=k;args=", &[]),
    ]
}

fn browser() -> Vec<Vec<u8>> {
    let delay = Described(Kind::MessageAnnotations, &Map(&[Symbol("x-opt-delivery-delay"), Ulong(1 << 20)]));
    vec![
        sender(2, Composite(Kind::Target, &[Null, Null, Null, Null, Bool(false), Null, Symbol("queue")])),
        transfer(2, 1, &[delay, Composite(Kind::Properties, &[Null, Null, Text("q")]), BODY]),
        receiver(&[Text("/queues/q"), Null, Null, Null, Bool(false), Null, Symbol("copy")]),
        send(Kind::End, &[], &[]),
    ]
}

fn subscription() -> Vec<Vec<u8>> {
    let filter = Map(&[Symbol("jms-selector"), Text("n IS NULL")]);
    let later = Map(&[Symbol("x-opt-delivery-time"), Timestamp(1 << 42)]);
    vec![
        receiver(&[Text("/topic/a.b"), Uint(1), Symbol("never"), Null, Null, Null, Null, filter]),
        transfer(0, 1, &[Described(Kind::MessageAnnotations, &later), BODY, BODY]),
        Step::Echo.alone(),
        settle(Composite(Kind::Modified, &[Bool(true), Bool(false), later])),
        send(Kind::Detach, &[Uint(1), Bool(true)], &[]),
        send(Kind::Close, &[], &[]),
    ]
}
