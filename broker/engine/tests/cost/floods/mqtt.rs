//! The packets of MQTT.

use holdfast_engine::Protocol;

use super::member::BusyMember;
use super::{Flood, Login, search};

fn packet(first: u8, parts: &[&[u8]]) -> Vec<u8> {
    let (content, mut bytes) = (parts.concat(), vec![first]);
    let mut length = content.len();
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    [bytes, vec![length as u8], content].concat()
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

fn id(number: u32) -> [u8; 2] {
    ((number % 65_535 + 1) as u16).to_be_bytes()
}

pub fn connect(client_id: &str) -> Vec<u8> {
    packet(0x10, &[b"\0\x04MQTT\x04\x02\0\0", &text(client_id)])
}

pub fn publish(first: u8, topic: &str, rest: &[u8]) -> Vec<u8> {
    packet(first, &[&text(topic), rest])
}

fn subscribe(number: u32, filter: &str, qos: u8) -> Vec<u8> {
    packet(0x82, &[&id(number), &text(filter), &[qos]])
}

/// A packet's type has four bits, so there can be no others.
fn floods_of(kind: u8) -> Vec<Flood> {
    let acknowledging = |name: &str, first, qos| {
        vec![Flood::of(name, move |number| packet(first, &[&id(number)])).after([subscribe(1, "kept/#", qos)])]
    };
    match kind {
        3 => vec![
            Flood::same("PUBLISH", publish(0x30, "own", b"m")).after([subscribe(1, "own", 0)]),
            Flood::of("PUBLISH with QoS 1", |number| publish(0x32, "bound/1/x", &id(number))),
            Flood::of("PUBLISH with QoS 2", |number| publish(0x34, "bound/1/x", &id(number))),
            Flood::of("PUBLISH to retain", |number| publish(0x31, &format!("own/{number}"), b"m")),
        ],
        4 => acknowledging("PUBACK", 0x40, 1),
        5 => acknowledging("PUBREC", 0x50, 2),
        6 => acknowledging("PUBREL", 0x62, 2),
        7 => acknowledging("PUBCOMP", 0x70, 2),
        8 => vec![
            Flood::of("SUBSCRIBE to retained topics", |number| subscribe(number, "kept/#", 0)),
            Flood::of("SUBSCRIBE to new filters", |number| subscribe(number, &format!("+/{number}"), 1)),
            Flood::of("SUBSCRIBE to a share", |number| subscribe(number, &format!("$share/{number}/own"), 1)),
            Flood::of("SUBSCRIBE to $SYS", |number| subscribe(number, "$SYS/#", 0)),
        ],
        10 => vec![Flood::of("UNSUBSCRIBE", |number| packet(0xa2, &[&id(number), &text("own")]))],
        12 => vec![Flood::same("PINGREQ", packet(0xc0, &[]))],
        // These end an open connection.
        1 => vec![Flood::same("CONNECT", connect("again"))],
        0 | 2 | 9 | 11 | 13..=15 => vec![Flood::same(format!("type {kind}"), packet(kind << 4, &[]))],
        16.. => Vec::new(),
    }
}

#[test]
fn no_packet_takes_the_member_from_others() {
    let login = Login { listener: Some(Protocol::Mqtt), steps: vec![connect("flooder")] };
    search(BusyMember::new(), &login, (0..16).flat_map(floods_of).collect());
}
