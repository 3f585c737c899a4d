//! The client against peers that say exactly what a test writes.

use bytes::{Bytes, BytesMut};
use holdfast_amqp_codec::{
    BasicProperties, ContentHeader, FieldTable, FieldValue, FrameDecoder, Method, WireError, write_body_frame,
    write_frame_end,
};
use holdfast_shovel::client::{Client, Content, Credentials, Failure, Incoming, Login, PropertiesTooLong};
use holdfast_shovel::uri::Password;
use proptest::prelude::*;

use crate::fake_brokers::{FRAME_MAX, short, start, write_message};

const MAX_BYTES: u64 = 20_000;

fn login() -> Login {
    Login {
        credentials: Credentials::Plain { user: "u".to_owned(), password: Password(b"p".to_vec()) },
        vhost: short("v"),
        properties: Vec::new(),
        heartbeat_s: 5,
        frame_max: 0,
        channel_max: 0,
        max_message_bytes: MAX_BYTES,
    }
}

fn hear(client: &mut Client, bytes: &[u8]) -> Result<Vec<Incoming>, Failure> {
    client.feed(0, Bytes::copy_from_slice(bytes));
    std::iter::from_fn(|| client.receive().transpose()).collect()
}

/// An open client, and the methods of its handshake.
fn open(login: Login, frame_max: u32) -> (Client, Vec<Method>) {
    let mut client = Client::new(login, 0);
    let tune = Method::ConnectionTune { channel_max: 100, frame_max, heartbeat_s: 60 };
    let script = [start("PLAIN EXTERNAL"), tune, Method::ConnectionOpenOk {}].map(|method| method.to_frame(0));
    assert_eq!(hear(&mut client, &script.concat()), Ok(vec![Incoming::Open]));
    let mut decoder = FrameDecoder::new();
    decoder.feed(client.take_output(0).unwrap());
    decoder.protocol_header().unwrap();
    let frames = std::iter::from_fn(|| decoder.next_frame(0).unwrap());
    (client, frames.map(|frame| Method::decode(frame.payload).unwrap()).collect())
}

fn deliver() -> Method {
    let (consumer_tag, exchange, routing_key) = (short("c"), short("e"), short("k"));
    Method::BasicDeliver { consumer_tag, delivery_tag: 1, redelivered: false, exchange, routing_key }
}

fn header(channel: u16, body_bytes: u64) -> Bytes {
    let mut out = BytesMut::new();
    ContentHeader::encode(channel, body_bytes, &[0, 0], &mut out);
    out.freeze()
}

fn body(channel: u16, bytes: usize) -> Bytes {
    let mut out = BytesMut::new();
    write_body_frame(channel, bytes, &mut out);
    out.extend_from_slice(&vec![7; bytes]);
    write_frame_end(&mut out);
    out.freeze()
}

#[test]
fn the_smaller_limits_are_agreed() {
    for (ours, theirs, frame_max) in [(0, 8192, 8192), (8192, 0, 8192), (0, 0, 0), (9000, 10_000, 9000), (0, 9, 4096)] {
        let (_, sent) = open(Login { frame_max: ours, ..login() }, theirs);
        assert_eq!(sent[1], Method::ConnectionTuneOk { channel_max: 100, frame_max, heartbeat_s: 5 });
    }
}

#[test]
fn a_client_logs_in_by_password_or_certificate() {
    for (credentials, name, secret) in
        [(login().credentials, "PLAIN", "\0u\0p"), (Credentials::External, "EXTERNAL", "")]
    {
        let (_, sent) = open(Login { credentials, ..login() }, FRAME_MAX);
        let Method::ConnectionStartOk { mechanism, response, .. } = &sent[0] else { panic!("{sent:?}") };
        assert_eq!((mechanism.as_str(), &response.as_bytes()[..]), (name, secret.as_bytes()));
        assert_eq!(sent[2], Method::ConnectionOpen { virtual_host: short("v") });
    }
    let refused = hear(&mut Client::new(login(), 0), &start("AMQPLAIN").to_frame(0));
    assert_eq!(refused, Err(Failure::NoMechanism("PLAIN")));
}

#[test]
fn a_peer_that_is_not_amqp_is_not_quoted_and_gets_no_password() {
    let close = Method::ConnectionClose { reply_code: 1, reply_text: short("secret"), class_id: 0, method_id: 0 };
    for greeting in [
        &b"HTTP/1.1 400 Bad Request\r\n"[..],
        b"SSH-2.0-OpenSSH\r\n",
        b"AMQP\x00\x01\x00\x00",
        b"\x15\x03\x03\x00\x02\x02\x50",
        b"\x01\x00\x00\x7f\xff\xff\xff",
        &close.to_frame(0),
        &body(0, 3),
    ] {
        let mut client = Client::new(login(), 0);
        assert_eq!(hear(&mut client, greeting), Err(Failure::NotAmqp), "{greeting:?}");
        assert_eq!(client.take_output(0).unwrap(), b"AMQP\x00\x00\x09\x01"[..]);
    }
}

#[test]
fn frames_out_of_turn_end_the_connection() {
    let deliver = |channel| deliver().to_frame(channel);
    let too_large = WireError::FrameTooLarge { size_bytes: 1 << 24, limit_bytes: 1 << 20 };
    for (frames, failure) in [
        (vec![header(1, 1)], Failure::Unexpected("a content header")),
        (vec![deliver(1), header(2, 1)], Failure::Unexpected("a content header")),
        (vec![deliver(1), body(1, 1)], Failure::Unexpected("a piece of a body")),
        (vec![deliver(1), header(1, 1), body(1, 2)], Failure::Unexpected("a piece of a body")),
        (vec![deliver(1), header(1, 1), body(2, 1)], Failure::Unexpected("a piece of a body")),
        (vec![deliver(1), header(1, 2), body(1, 1), deliver(1)], Failure::Unexpected("basic.deliver")),
        (vec![Bytes::from_static(b"\x03\x00\x01\x01\x00\x00\x00")], Failure::Malformed(too_large)),
    ] {
        assert_eq!(hear(&mut open(login(), FRAME_MAX).0, &frames.concat()), Err(failure));
    }
}

#[test]
fn another_channel_may_speak_in_the_middle_of_a_message() {
    let frames = [deliver().to_frame(1), header(1, 2), body(1, 1), Method::QueueBindOk {}.to_frame(2), body(1, 1)];
    let heard = hear(&mut open(login(), FRAME_MAX).0, &frames.concat()).unwrap();
    assert!(
        matches!(&heard[..], [Incoming::Method { channel: 2, .. }, Incoming::Message { content, .. }] if content.body.len() == 2)
    );
}

#[test]
fn a_body_over_the_limit_is_reported_at_once_and_not_kept() {
    let (mut client, _) = open(login(), FRAME_MAX);
    let heard = hear(&mut client, &[deliver().to_frame(1), header(1, 80_000)].concat());
    assert_eq!(heard, Ok(vec![Incoming::TooLarge { channel: 1, method: deliver(), body_bytes: 80_000 }]));
    for _ in 0..10 {
        assert_eq!((hear(&mut client, &body(1, 8000)), client.input_bytes()), (Ok(vec![]), 0));
    }
    assert_eq!(hear(&mut client, &[deliver().to_frame(1), header(1, 0)].concat()).unwrap().len(), 1);
}

#[test]
fn properties_that_fit_no_frame_are_not_sent() {
    let (mut client, _) = open(login(), FRAME_MAX);
    let headers = FieldTable::from_entries([("long", FieldValue::text(&"x".repeat(FRAME_MAX as usize)))]).ok();
    let content =
        Content { properties: BasicProperties { headers, ..Default::default() }.encode(), body: Bytes::new() };
    assert_eq!((client.publish(1, &deliver(), &content), client.output_bytes()), (Err(PropertiesTooLong), 0));
}

#[test]
fn heartbeats_leave_in_time_and_silence_counts_only_while_the_caller_reads() {
    let (mut client, _) = open(login(), FRAME_MAX);
    assert_eq!(client.next_deadline(), Some(2_500_000));
    assert_eq!((client.tick(2_500_000), client.take_output(2_500_000).unwrap().len()), (Ok(()), 8));
    client.pause(3_000_000, true);
    assert_eq!(client.tick(60_000_000), Ok(()));
    client.pause(60_000_000, false);
    assert_eq!((client.tick(69_999_999), client.tick(70_000_000)), (Ok(()), Err(Failure::Silent(10))));
    assert_eq!(open(Login { heartbeat_s: 0, ..login() }, FRAME_MAX).0.next_deadline(), None);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn messages_arrive_whole_in_pieces_of_any_size(
        sizes in prop::collection::vec(prop_oneof![0..3u64, 8180..8190u64, Just(MAX_BYTES)], 1..4),
        piece in 1..10_000usize,
    ) {
        let (mut client, mut out, mut sent) = (open(login(), FRAME_MAX).0, BytesMut::new(), Vec::new());
        for size in sizes {
            let content = Content { body: (0..size).map(|at| (at % 251) as u8).collect(), ..Content::default() };
            write_message(&deliver(), &content, &mut out);
            sent.push(Incoming::Message { channel: 1, method: deliver(), content });
        }
        let heard: Vec<Incoming> = out.chunks(piece).flat_map(|piece| hear(&mut client, piece).unwrap()).collect();
        prop_assert_eq!(heard, sent);
    }
}
