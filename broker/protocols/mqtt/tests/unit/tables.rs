//! A connection as tables: bytes in, requests and bytes out. They are built with the unit tests, which saves a binary.

#[path = "../../../session/tests/scripted/engine.rs"]
mod engine;

use engine::Act::{self, *};
use engine::{Engine, MAX_MESSAGE_BYTES};
use holdfast_amqp_codec::{FieldValue, ReplyCode};
use holdfast_session::Refusal;
use rmqtt_codec::v5;
use tokio_util::codec::Decoder;

use crate::{Limits, Mqtt};

/// The first bytes of packets. The digit of a `PUBLISH` is its QoS.
const TYPES: [(&str, u8); 19] = [
    ("CONNECT", 0x10),
    ("CONNACK", 0x20),
    ("PUBLISH0", 0x30),
    ("PUBLISH1", 0x32),
    ("PUBLISH1+RETAIN", 0x33),
    ("PUBLISH2", 0x34),
    ("PUBLISH3", 0x36),
    ("PUBLISH2+DUP", 0x3c),
    ("PUBACK", 0x40),
    ("PUBREC", 0x50),
    ("PUBREL", 0x62),
    ("PUBCOMP", 0x70),
    ("SUBSCRIBE", 0x82),
    ("SUBACK", 0x90),
    ("UNSUBSCRIBE", 0xa2),
    ("UNSUBACK", 0xb0),
    ("PINGREQ", 0xc0),
    ("PINGRESP", 0xd0),
    ("DISCONNECT", 0xe0),
];

/// A packet from its type and fields: `'text'` is a string with its length, and the rest is hexadecimal.
fn bytes_of(text: &str) -> Vec<u8> {
    let mut words = text.split(' ');
    let kind = words.next().unwrap();
    let mut bytes = vec![TYPES.iter().find(|(name, _)| *name == kind).unwrap().1, 0];
    for word in words {
        match word.strip_prefix('\'').and_then(|it| it.strip_suffix('\'')) {
            Some(text) => bytes.extend([0, text.len() as u8].into_iter().chain(text.bytes())),
            None => {
                bytes.extend((0..word.len()).step_by(2).map(|at| u8::from_str_radix(&word[at..at + 2], 16).unwrap()))
            }
        }
    }
    bytes[1] = i8::try_from(bytes.len() - 2).expect("a length of one byte").cast_unsigned();
    bytes
}

fn packet(text: &str) -> Act {
    Client(bytes_of(text))
}

/// Packets in the same notation, without the properties of acknowledgements, and without the payload `m`.
fn read(mut bytes: &[u8]) -> Vec<String> {
    let mut packets = Vec::new();
    while let [first, rest @ ..] = bytes {
        let length = crate::codec::varint(rest).unwrap().unwrap();
        let (content, rest) = rest[length.bytes..].split_at(length.value);
        let mut text = TYPES.iter().find(|(_, byte)| byte == first).unwrap().0.to_owned();
        let shown = match text.as_str() {
            "CONNACK" => &content[..2],
            "DISCONNECT" => &content[..1],
            "PUBACK" => &content[..content.len().min(3)],
            name if name.starts_with("PUBLISH") => {
                let (topic, rest) = content[2..].split_at(content[1].into());
                text += &format!(" '{}'", topic.escape_ascii());
                rest.strip_suffix(b"m").unwrap()
            }
            _ => content,
        };
        for (at, byte) in shown.iter().enumerate() {
            text += &format!("{}{byte:02x}", if at == 1 { "" } else { " " });
        }
        packets.push(text);
        bytes = rest;
    }
    packets
}

// The protocol's name and level, flags, Keep Alive, in version 5 properties, and the client id.
const V3: &str = "'MQTT' 04 c2 0000 'c'";
const V3_PERSISTENT: &str = "'MQTT' 04 c0 0000 'c'";
const V5: &str = "'MQTT' 05 c2 0000 00 'c'";

fn new() -> Engine {
    Engine::new(Mqtt::new(Limits { max_expiry_s: 60, max_backlog_bytes: 1 << 20, ..Limits::default() }, 0, 0), read)
}

fn connected(connect: &str) -> Engine {
    let mut engine = new();
    engine.run(packet(&format!("CONNECT {connect} 'ann' 'pw'")));
    assert_eq!(read(&engine.output), ["CONNACK 0000"]);
    engine
}

fn subscribed(connect: &str, fields: &str) -> Engine {
    let mut engine = connected(connect);
    engine.run(packet(&format!("SUBSCRIBE 0001 {fields}")));
    engine
}

#[test]
fn connect_logs_in_and_claims_the_client_id() {
    for (connect, claim) in [
        ("'MQIsdp' 03 c2 0000 'c'", "c for 0 s"),
        (V3, "c for 0 s"),
        (V3_PERSISTENT, "c for 60 s"),
        ("'MQTT' 84 c2 0000 'bridge'", "bridge for 0 s"),
        ("'MQTT' 04 c6 0000 'c' 'topic' 'gone'", "c for 0 s will"),
        ("'MQTT' 05 c0 0000 05 11 00000009 'c'", "c for 9 s"),
        ("'MQTT' 05 c0 0000 00 ''", "auto-0000000000000000 for 0 s"),
    ] {
        new().play([
            (
                packet(&format!("CONNECT {connect} 'eu:ann' 'pw'")),
                &format!("login ann; vhost eu; claim {claim}"),
                "CONNACK 0000",
            ),
            (packet("PINGREQ"), "", "PINGRESP"),
        ]);
    }
}

#[test]
fn a_refusal_has_the_code_of_the_clients_version() {
    for (sent, requests, packets) in [
        ("CONNECT 'MQTT' 04 c2 0000 'c' 'ann' 'wrong'", "login ann; lost", "CONNACK 0004"),
        ("CONNECT 'MQTT' 05 c2 0000 00 'c' 'ann' 'wrong'", "login ann; lost", "CONNACK 0086"),
        ("CONNECT 'MQTT' 06 02 0000 'c'", "lost", "CONNACK 0001"),
        ("CONNECT 'MQTT' 04 00 0000 ''", "lost", "CONNACK 0002"),
        ("CONNECT 'MQTT' 05 02 0000 00 'a\nb'", "lost", "CONNACK 0085"),
        ("CONNECT 'MQTT' 05 02 0000 04 15 'x' 'c'", "lost", "CONNACK 008c"),
        ("CONNECT 'MQTT' 05 06 0000 00 'c' 00 'will/#' ''", "lost", "CONNACK 0090"),
        ("PINGREQ", "lost", ""),
    ] {
        new().play([(packet(sent), requests, packets)]);
    }
}

#[test]
fn a_temporary_refusal_only_closes_the_socket() {
    for connect in [V3, V5] {
        let mut engine = new();
        engine.run(Hold);
        engine.run(packet(&format!("CONNECT {connect} 'ann' 'pw'")));
        engine.connection.close(Refusal::new(ReplyCode::ConnectionForced, "this cluster has handed over"), 0);
        engine.play([(Alarm(None), "lost", "")]);
    }
}

#[test]
fn topics_and_aliases_become_routing_keys() {
    connected(V5).play([
        (packet("PUBLISH0 'a/b' 00"), "publish amq.topic:a.b", ""),
        (packet("PUBLISH0 'fw/v1.2' 00"), "publish amq.topic:fw.v1/2", ""),
        (packet("PUBLISH0 '/a/' 03 23 0010"), "publish amq.topic:.a.", ""),
        (packet("PUBLISH0 '' 03 23 0010"), "publish amq.topic:.a.", ""),
        (Confirm(0), "", ""),
    ]);
}

#[test]
fn filters_become_bindings() {
    let first = "declare 'own' exclusive x-queue-type=classic; sync; consume own exclusive prefetch=128; \
                 bind amq.topic:a.*.#; find a.*.#";
    let shared = "declare 'mqtt-shared-g/t' durable x-expires=86400000 x-queue-type=classic; bind amq.topic:t; \
                  sync; consume mqtt-shared-g/t prefetch=32";
    connected(V5).play([
        (packet("SUBSCRIBE 0001 00 'a/+/#' 01"), first, "SUBACK 0001 00 01"),
        // The options 2_ ask for no retained messages.
        (
            packet("SUBSCRIBE 0002 00 'denied' 20 't' 22"),
            "bind amq.topic:denied; bind amq.topic:t",
            "SUBACK 0002 00 87 02",
        ),
        (packet("SUBSCRIBE 0003 00 't' 20"), "bind amq.topic:t; unbind amq.topic:t", "SUBACK 0003 00 00"),
        (packet("SUBSCRIBE 0004 00 '#/a' 00 'a+' 00 '$share/g' 00 '$queue/t' 00"), "", "SUBACK 0004 00 8f 8f 8f 8f"),
        (packet("SUBSCRIBE 0005 00 '$share/g/t' 02"), shared, "SUBACK 0005 00 01"),
        (packet("UNSUBSCRIBE 0006 00 't' 'other'"), "unbind amq.topic:t", "UNSUBACK 0006 00 00 11"),
        (packet("UNSUBSCRIBE 0007 00 '$share/g/t'"), "close channel; leave mqtt-shared-g/t", "UNSUBACK 0007 00 00"),
    ]);
}

#[test]
fn a_delivery_must_match_a_filter() {
    for (filters, key, requests, packets) in [
        ("'a/+' 01", "a.b", "", "PUBLISH1 'a/b' 0001"),
        ("'a/#' 02", "a", "", "PUBLISH1 'a' 0001"),
        ("'a' 00", "a", "Sent 0-0", "PUBLISH0 'a'"),
        ("'#' 00 'a' 01", "a", "", "PUBLISH1 'a' 0001"),
        ("'a/+' 01", "a.b.c", "Sent 0-0", ""),
        ("'a/*' 01", "a.b", "Sent 0-0", ""),
        ("'#' 01", "$own.a", "Sent 0-0", ""),
        ("'#' 01", "a.+", "Sent 0-0", ""),
        ("'$SYS/x' 01", "$SYS.x", "Sent 0-0", ""),
    ] {
        subscribed(V3, filters).play([(Deliver(key), requests, packets)]);
    }
}

#[test]
fn subscription_options_shape_a_delivery() {
    for (subscription, requests, packets) in [
        ("00 't' 01", "", "PUBLISH1 't' 0001 00"),
        // Retain As Published, No Local, and a Subscription Identifier.
        ("00 't' 09", "", "PUBLISH1+RETAIN 't' 0001 00"),
        ("00 't' 05", "Sent 0-0", ""),
        ("02 0b 07 't' 01", "", "PUBLISH1 't' 0001 02 0b 07"),
    ] {
        subscribed(V5, subscription).play([
            (Hold, "", ""),
            (packet("PUBLISH1+RETAIN 't' 0009 00 6d"), "retain 1", ""),
            (Respond, "publish amq.topic:t", ""),
            (Echo, requests, packets),
        ]);
    }
}

#[test]
fn properties_are_stored_and_return() {
    let decode = |bytes: &[u8]| v5::Codec::default().decode(&mut bytes.into()).unwrap().unwrap().0;
    for (properties, header, value) in [
        ("02 01 01", "x-mqtt-utf8", Some(FieldValue::Bool(true))),
        ("05 02 00000009", "x-mqtt-expires-at", Some(FieldValue::I64(9000))),
        ("06 03 'a/b'", "x-mqtt-content-type", None),
        ("06 08 'a/b'", "x-reply-to-topic", Some(FieldValue::text("a.b"))),
        ("04 09 'i'", "x-correlation-id", None),
        ("04 09 0001 ff", "x-correlation-id", Some(FieldValue::LongStr(vec![0xff].into()))),
        ("0e 26 'k' '2' 26 'k' '1'", "k", Some(FieldValue::text("2"))),
        ("08 26 'CC' 'q'", "CC", None),
    ] {
        let sent = bytes_of(&format!("PUBLISH1 't' 0001 {properties} 6d"));
        let mut engine = subscribed(V5, "00 't' 01");
        engine.run(Client(sent.clone()));
        assert_eq!(engine.last_properties().headers.unwrap_or_default().get(header), value, "{properties}");
        engine.run(Echo);
        assert_eq!(decode(&engine.output), decode(&sent));
    }
}

#[test]
fn acknowledgements_keep_the_order_of_the_publishes() {
    for (connect, first, requests, packets) in [
        (V3, Confirm(0), "", "PUBACK 0007; PUBACK 0008"),
        (V3, Reject(0), "lost", ""),
        (V5, Reject(0), "", "PUBACK 0007 97; PUBACK 0008 00"),
    ] {
        connected(connect).play([
            (packet("PUBLISH1 't' 0007 00"), "publish amq.topic:t", ""),
            (packet("PUBLISH1 't' 0008 00"), "publish amq.topic:t", ""),
            (Confirm(1), "", ""),
            (first, requests, packets),
        ]);
    }
}

#[test]
fn qos_2_stores_each_step_before_its_packet() {
    subscribed(V3_PERSISTENT, "'t' 02").play([
        (Hold, "", ""),
        (packet("PUBLISH2 't' 0007 6d"), "store [Opened(7)]", ""),
        (Respond, "publish amq.topic:t once", ""),
        (Confirm(0), "store [Received(7)]", ""),
        (packet("PINGREQ"), "", "PINGRESP"),
        (Respond, "", "PUBREC 0007"),
        (packet("PUBLISH2+DUP 't' 0007 6d"), "", "PUBREC 0007"),
        (packet("PUBREL 0007"), "store [Released(7)]", ""),
        (Respond, "", "PUBCOMP 0007"),
        (Echo, "store [Sent(1)]", ""),
        (Respond, "", "PUBLISH2 't' 0001"),
        (packet("PUBACK 0001"), "", ""),
        (packet("PUBREC 0001"), "Ack 0-0; store []", ""),
        (Respond, "", "PUBREL 0001"),
        (packet("PUBCOMP 0001"), "store [Completed(1)]", ""),
    ]);
}

#[test]
fn an_alarm_blocks_only_what_would_take_memory() {
    subscribed(V5, "00 't' 01 'u' 01").play([
        (Deliver("t"), "", "PUBLISH1 't' 0001 00"),
        (Alarm(Some("low on memory")), "", ""),
        (packet("PUBLISH1+RETAIN 'old' 0006 00"), "retain 1; publish amq.topic:old", ""),
        // An acknowledgement takes the publishes before it along.
        (packet("PUBLISH0 'result' 00"), "", ""),
        (packet("PUBACK 0001"), "publish amq.topic:result; Ack 0-0", ""),
        (packet("PUBLISH1+RETAIN 'a' 0007 00 6d"), "", ""),
        (packet("PUBLISH0 'b' 00"), "", ""),
        (packet("UNSUBSCRIBE 0002 00 't'"), "unbind amq.topic:t", "UNSUBACK 0002 00 00"),
        (packet("SUBSCRIBE 0003 00 'u' 21"), "", ""),
        (packet("UNSUBSCRIBE 0004 00 'u'"), "", ""),
        (packet("PUBREL 0009"), "", ""),
        (packet("PINGREQ"), "", "PINGRESP"),
        (
            Alarm(None),
            "retain 1; publish amq.topic:a; publish amq.topic:b; bind amq.topic:u; unbind amq.topic:u",
            "SUBACK 0003 00 01; UNSUBACK 0004 00 00; PUBCOMP 0009 92 00",
        ),
    ]);
}

#[test]
fn many_unreleased_exchanges_count_as_incomplete_input() {
    let mut engine = connected(V3);
    for id in 1..=40 {
        engine.run(packet(&format!("PUBLISH2 't' {id:04x}")));
        assert_eq!(engine.connection.assembling_bytes() > 0, id > 32);
    }
}

#[test]
fn the_clients_limits_hold() {
    // Receive Maximum 1, and Maximum Packet Size 40.
    subscribed("'MQTT' 05 c2 0000 08 21 0001 27 00000028 'c'", "00 '#' 01").play([
        (Deliver("a.topic.that.makes.the.packet.too.large"), "Sent 0-0", ""),
        (Deliver("a"), "", "PUBLISH1 'a' 0001 00"),
        (Deliver("b"), "", ""),
        (packet("PUBACK 0009"), "", ""),
        (packet("PUBACK 0001"), "Ack 1-1", "PUBLISH1 'b' 0002 00"),
    ]);
}

#[test]
fn disconnect_decides_the_will_and_waits_for_publishes() {
    for (sent, requests) in [("DISCONNECT", "release"), ("DISCONNECT 04 00", "release will")] {
        let mut engine = connected(V5);
        engine.play([
            (packet("PUBLISH0 't' 00"), "publish amq.topic:t", ""),
            (packet(sent), requests, ""),
            (Confirm(0), "close", ""),
        ]);
        assert!(!engine.connection.client_closes_socket(), "clients wait for the end of the socket");
    }
}

#[test]
fn errors_close_the_connection_with_their_reason() {
    let too_large = MAX_MESSAGE_BYTES + 1;
    for (act, code) in [
        (packet("PUBLISH3 't' 0001 00"), "81"),
        (packet("PUBLISH0 0001 ff 00"), "81"),
        (Client(vec![0x30, 0xff, 0xff, 0xff, 0xff]), "81"),
        (packet("CONNECT"), "82"),
        (packet("PINGRESP"), "82"),
        (packet("SUBSCRIBE 0001 00 '$share/g/t' 04"), "82"),
        (packet("DISCONNECT 00 05 11 00000001"), "82"),
        (packet("PUBLISH0 '$SYS/x' 00"), "87"),
        (packet("PUBLISH0 'a/+' 00"), "90"),
        (packet("PUBLISH0 '' 03 23 0001"), "94"),
        (packet("PUBLISH0 't' 03 23 0011"), "94"),
        (Client(vec![0x30, too_large as u8 | 0x80, (too_large >> 7) as u8]), "95"),
        (QueueDeleted, "98"),
    ] {
        subscribed(V5, "00 't' 01").play([(act, "lost", &format!("DISCONNECT {code}"))]);
    }
}
