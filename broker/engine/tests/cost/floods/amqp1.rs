//! The frames of AMQP 1.0, with the requests of its management and its transactions.

use holdfast_amqp1::codec::OutValue::{self, Binary, Bool, Composite, Described, Map, Null, Symbol, Text, Uint, Ulong};
use holdfast_amqp1::codec::{AMQP_HEADER, EMPTY_FRAME, Frame, Kind, SASL_HEADER, write_frame};

use super::member::{BOUND, BusyMember, FULL, USER};
use super::{Flood, Login, search};

const SENDER: u32 = 0;
const RECEIVER: u32 = 1;
const WINDOW: OutValue = Uint(i32::MAX as u32);

fn on_lane(lane: u16, kind: Kind, fields: &[OutValue], sections: &[OutValue]) -> Vec<u8> {
    let (payload, mut bytes) = (Vec::from_iter(sections.iter().flat_map(|it| it.to_vec())), Vec::new());
    write_frame(lane, kind, fields, payload.len(), &mut bytes);
    [bytes, payload].concat()
}

fn frame(kind: Kind, fields: &[OutValue]) -> Vec<u8> {
    on_lane(0, kind, fields, &[])
}

fn begin(lane: u16) -> Vec<u8> {
    on_lane(lane, Kind::Begin, &[Null, Uint(0), WINDOW, WINDOW], &[])
}

pub fn login() -> Login {
    let sasl = frame(Kind::SaslInit, &[Symbol("PLAIN"), Binary(format!("\0{USER}\0{USER}").as_bytes())]);
    Login {
        listener: None,
        steps: vec![SASL_HEADER.into(), sasl, AMQP_HEADER.into(), frame(Kind::Open, &[Text("c")]), begin(0)],
    }
}

fn sender(target: OutValue) -> Vec<u8> {
    frame(Kind::Attach, &[Text("l"), Uint(SENDER), Bool(false), Null, Null, Composite(Kind::Source, &[]), target])
}

fn sender_to(address: &str) -> Vec<u8> {
    sender(Composite(Kind::Target, &[Text(address)]))
}

fn receiver_with(handle: u32, source: &[OutValue]) -> Vec<u8> {
    let (source, target) = (Composite(Kind::Source, source), Composite(Kind::Target, &[]));
    frame(Kind::Attach, &[Text("l"), Uint(handle), Bool(true), Null, Null, source, target])
}

pub fn receiver(address: &str) -> Vec<u8> {
    receiver_with(RECEIVER, &[Text(address)])
}

/// It asks for an echo.
fn credit_of(handle: u32, credit: u32) -> Vec<u8> {
    frame(Kind::Flow, &[Uint(0), WINDOW, Uint(0), WINDOW, Uint(handle), Uint(0), Uint(credit), Null, Null, Bool(true)])
}

pub fn credit(credit: u32) -> Vec<u8> {
    credit_of(RECEIVER, credit)
}

fn transfer(number: u32, sections: &[OutValue]) -> Vec<u8> {
    on_lane(0, Kind::Transfer, &[Uint(SENDER), Uint(number - 1)], sections)
}

/// A link has credit for only 64 requests, so they go to many links in turn.
fn management(verb: &'static str, path: String, body: &'static [OutValue]) -> Flood {
    const PAIRS: u32 = 500;
    let name = format!("{verb} {path}");
    let request = move |number: u32| {
        let properties = Composite(Kind::Properties, &[Ulong(7), Null, Text(&path), Text(verb)]);
        let sections = [properties, Described(Kind::Value, &Map(body))];
        on_lane(0, Kind::Transfer, &[Uint(number % PAIRS * 2), Uint(number - 1)], &sections)
    };
    let pair = |number: u32| {
        let (name, node) = (number.to_string(), [Text("/management")]);
        let (source, target) = (Composite(Kind::Source, &node), Composite(Kind::Target, &node));
        let link = |handle, receives| {
            frame(Kind::Attach, &[Text(&name), Uint(handle), Bool(receives), Null, Null, source, target])
        };
        [link(2 * number, false), link(2 * number + 1, true), credit_of(2 * number + 1, u32::MAX / 2)].concat()
    };
    Flood::of(name, request).after([(0..PAIRS).flat_map(pair).collect()])
}

fn transfers() -> Vec<Flood> {
    let to = |address: &str| {
        let message = |number| transfer(number, &[Described(Kind::Data, &Binary(b"m"))]);
        Flood::of(format!("Transfer to {address}"), message).after([sender_to(address)])
    };
    const BINDING: &[OutValue] = &[Text("source"), Text("amq.topic"), Text("destination_queue"), Text(BOUND)];
    vec![
        to(&format!("/queues/{BOUND}")),
        to("/exchanges/amq.direct/nowhere"),
        management("GET", format!("/queues/{FULL}"), &[]),
        management("PUT", "/queues/own".into(), &[]),
        management("DELETE", "/queues/own/messages".into(), &[]),
        management("DELETE", "/queues/own".into(), &[]),
        management("PUT", "/exchanges/own".into(), &[]),
        management("DELETE", "/exchanges/own".into(), &[]),
        management("POST", "/bindings".into(), BINDING),
        management("GET", format!("/bindings?src=amq.topic&dstq={BOUND}&key=k"), &[]),
        management("DELETE", format!("/bindings/src=amq.topic;dstq={BOUND};key=;args="), &[]),
        management("PUT", "/auth/tokens".into(), &[]),
    ]
}

fn floods_of(kind: Kind) -> Vec<Flood> {
    let (name, full) = (format!("{kind:?}"), format!("/queues/{FULL}"));
    let consuming = [receiver(&full), credit(1_000)];
    let in_transaction = |request: OutValue<'static>| {
        Flood::of(&name, move |number| transfer(number, &[Described(Kind::Value, &request)]))
            .after([sender(Composite(Kind::Coordinator, &[]))])
    };
    match kind {
        Kind::Begin => vec![Flood::of(name, |lane| begin((lane % 2_000 + 1) as u16))],
        Kind::End => vec![Flood::same(name, [frame(Kind::End, &[]), begin(0)].concat())],
        Kind::Attach => {
            let with = |mode: &'static str| {
                let full = full.clone();
                Flood::of(format!("Attach to {mode}"), move |handle| {
                    let source = [Text(&full), Null, Null, Null, Null, Null, Symbol(mode)];
                    // A larger frame keeps the flood below the limit of links.
                    [receiver_with(handle, &source), credit_of(handle, 1_000), EMPTY_FRAME.repeat(100)].concat()
                })
            };
            vec![with("move"), with("copy")]
        }
        Kind::Detach => {
            let detach = frame(Kind::Detach, &[Uint(RECEIVER), Bool(true)]);
            vec![Flood::same(name, [receiver(&full), credit(1_000), detach].concat())]
        }
        Kind::Flow => vec![Flood::same(name, credit(1_000)).after(consuming)],
        Kind::Disposition => {
            let all = [Bool(true), Uint(0), Uint(u32::MAX / 2), Bool(false), Composite(Kind::Released, &[])];
            vec![Flood::same(name, frame(Kind::Disposition, &all)).after(consuming)]
        }
        Kind::Transfer => transfers(),
        Kind::Declare => vec![in_transaction(Composite(Kind::Declare, &[]))],
        Kind::Discharge => vec![in_transaction(Composite(Kind::Discharge, &[Binary(&[0; 8])]))],
        // As a frame, each of these ends an open connection.
        Kind::Open
        | Kind::Close
        | Kind::SaslMechanisms
        | Kind::SaslInit
        | Kind::SaslOutcome
        | Kind::Error
        | Kind::Accepted
        | Kind::Rejected
        | Kind::Released
        | Kind::Modified
        | Kind::Source
        | Kind::Target
        | Kind::Coordinator
        | Kind::Declared
        | Kind::TransactionalState
        | Kind::Header
        | Kind::DeliveryAnnotations
        | Kind::MessageAnnotations
        | Kind::Properties
        | Kind::ApplicationProperties
        | Kind::Data
        | Kind::Sequence
        | Kind::Value
        | Kind::Footer => vec![Flood::same(name, frame(kind, &[]))],
    }
}

#[test]
fn no_frame_takes_the_member_from_others() {
    let kind_of = |code| Frame::parse(&[0, 0, 0, 12, 2, 0, 0, 0, 0, 0x53, code, 0x45])?.performative.kind();
    let floods = Vec::from_iter((0..=u8::MAX).filter_map(kind_of).flat_map(floods_of));
    assert!(floods.len() > 40, "the kinds were not found");
    search(BusyMember::new(), &login(), floods);
}
