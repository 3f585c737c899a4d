//! MQTT 3.1, 3.1.1 and 5. In a script, a packet has no Remaining Length.

use holdfast_mqtt::Limits;
use holdfast_session::adapter::ProtocolAdapter;

use super::{Protocol, sample_properties};
use crate::script::Step;
use crate::seeds::from_hex;
use crate::session::SessionProtocol;

const CONNECT: u8 = 0x10;
const PUBLISH_0: u8 = 0x30;
const PUBLISH_1_RETAINED: u8 = 0x33;
const PUBLISH_2: u8 = 0x34;
const PUBACK: u8 = 0x40;
const PUBREC: u8 = 0x50;
const PUBREL: u8 = 0x62;
const PUBCOMP: u8 = 0x70;
const SUBSCRIBE: u8 = 0x82;
const UNSUBSCRIBE: u8 = 0xa2;
const PINGREQ: u8 = 0xc0;
const DISCONNECT: u8 = 0xe0;

pub struct Mqtt;

impl SessionProtocol for Mqtt {
    const HAS_WEBSOCKET: bool = true;

    fn adapter() -> Option<Box<dyn ProtocolAdapter>> {
        let limits = Limits { max_expiry_s: 60, max_backlog_bytes: 1 << 20, ..Limits::default() };
        Some(Box::new(holdfast_mqtt::Mqtt::new(limits, 0, 0)))
    }

    fn check_output(mut output: &[u8]) {
        while let [_, rest @ ..] = output {
            let (digits, rest) = rest.split_at(1 + rest.iter().position(|it| *it < 0x80).expect("a length"));
            let length = digits.iter().rfold(0, |length, digit| length << 7 | usize::from(digit & 0x7f));
            output = rest.get(length..).expect("a whole packet");
        }
    }
}

impl Protocol for Mqtt {
    fn repaired(frame: &[u8]) -> Vec<u8> {
        let Some((&kind, content)) = frame.split_first() else { return Vec::new() };
        match content.len() {
            length @ ..0x80 => [&[kind, length as u8], content].concat(),
            length => [&[kind, length as u8 | 0x80, (length >> 7) as u8], content].concat(),
        }
    }

    /// The codec is a library. [`Step::Echo`] encodes what Holdfast has made of a packet.
    fn check_codec(_: &[u8]) {}

    fn seeds(password: &str) -> Vec<Vec<u8>> {
        let connect = |fields: &str| packet(CONNECT, &format!("{fields} 'guest' '{password}'"));
        let delivery = [Step::Confirm.alone(), Step::Echo.alone(), Step::Deliver.with(sample_properties())].concat();
        let version_5 = [
            connect("'MQTT' 05 c6 003c ( 110000003c 210005 2700000400 220002 ) 'c' ( 1800000001 ) 'a/w' 'gone'"),
            packet(SUBSCRIBE, "0001 ( 0b07 ) 'a/+' 01"),
            packet(PUBLISH_1_RETAINED, "'a/b' 0002 ( 0101 0200000009 03 'a/b' 08 'r' 09 'c' 230001 26 'k' 'v' ) 6d"),
            delivery.clone(),
            packet(PUBACK, "0001 00 ( )"),
            packet(PUBLISH_0, "'' ( 230001 ) 6d"),
        ];
        let shared = [
            connect("'MQTT' 05 c2 0000 ( ) ''"),
            packet(SUBSCRIBE, "0001 ( ) '$SYS/#' 00 '$share/g/a/#' 01"),
            packet(PUBLISH_2, "'a/b' 0002 ( ) 6d"),
            delivery.clone(),
            packet(UNSUBSCRIBE, "0003 ( ) '$share/g/a/#'"),
            Step::ToggleAlarm.alone(),
            packet(PUBLISH_0, "'a/b' ( ) 6d"),
            packet(PINGREQ, ""),
            packet(DISCONNECT, "04 ( 1100000000 )"),
        ];
        let exactly_once = [
            packet(SUBSCRIBE, "0001 '#' 02"),
            packet(PUBLISH_2, "'a/b' 0001 6d"),
            delivery,
            [PUBREL, PUBREC, PUBCOMP].map(|kind| packet(kind, "0001")).concat(),
            packet(DISCONNECT, ""),
        ];
        let older = |fields| [connect(fields), exactly_once.concat()].concat();
        vec![version_5.concat(), shared.concat(), older("'MQTT' 04 c0 003c 'c'"), older("'MQIsdp' 03 c2 0000 'c'")]
    }
}

/// `'text'` is a string, parentheses hold properties, and the rest is hexadecimal.
fn packet(kind: u8, fields: &str) -> Vec<u8> {
    let (mut bytes, mut properties_at) = (vec![kind], 0);
    for word in fields.split(' ') {
        match word.as_bytes() {
            b"(" => properties_at = bytes.len(),
            b")" => bytes.insert(properties_at, (bytes.len() - properties_at) as u8),
            [b'\'', text @ .., b'\''] => bytes.extend([&[0, text.len() as u8], text].concat()),
            _ => bytes.extend(from_hex(word)),
        }
    }
    Step::Frame.with(bytes)
}
