use bytes::Bytes;
use holdfast_amqp_codec::{BasicProperties, Properties, ShortStr};
use holdfast_session::adapter::Message;
use holdfast_session::amqp1_preserved_fields::without_origin;
use proptest::prelude::*;

use super::{Sections, bytes_of};
use crate::address::AddressStyle;
use crate::codec::{Frame, Kind, MAX_DEPTH, OutValue, Value};

fn encode(message: &Message, redelivered: bool) -> Vec<u8> {
    super::encode(message, redelivered, AddressStyle::Paths)
}

fn stored(bytes: &[u8]) -> Option<Message> {
    let payload = Bytes::copy_from_slice(bytes);
    Sections::read(&payload)?.stored(&payload, ShortStr::EMPTY, ShortStr::EMPTY).ok()
}

fn bare(message: &[u8]) -> Vec<u8> {
    let it = Sections::read(message).expect("well formed");
    [bytes_of(it.properties), bytes_of(it.application), it.body, bytes_of(it.footer)].concat()
}

fn sections() -> Vec<Vec<u8>> {
    let map = [
        OutValue::Symbol("x-a"),
        OutValue::List(&[OutValue::Uuid(7), OutValue::Array(&[OutValue::Text("t")])]),
        OutValue::Text("b"),
        OutValue::Ulong(1),
    ];
    let of = |kind| OutValue::Described(kind, &OutValue::Map(&map)).to_vec();
    vec![
        OutValue::Composite(Kind::Header, &[OutValue::Bool(true), OutValue::Ubyte(3), OutValue::Uint(9)]).to_vec(),
        of(Kind::MessageAnnotations),
        OutValue::Composite(Kind::Properties, &[OutValue::Uuid(1), OutValue::Binary(b"ann"), OutValue::Text("to")])
            .to_vec(),
        of(Kind::ApplicationProperties),
        of(Kind::Footer),
    ]
}

const BODIES: [&[u8]; 8] = [
    b"",
    b"\0\x53\x75\xa0\x01x",
    b"\0\x53\x75\xb0\0\0\0\x01x",
    b"\0\xa3\x10amqp:data:binary\xa0\0",
    b"\0\x53\x75\xa0\x01x\0\x53\x75\xa0\x01y",
    b"\0\x53\x76\x45\0\x53\x76\x45",
    b"\0\x53\x77\xa1\x01x",
    b"\0\x53\x77\0\x53\x01\x40",
];

/// Each body with each choice of the other sections.
fn messages() -> Vec<Vec<u8>> {
    let message = |body: &[u8], choice: usize| {
        let mut all = sections();
        all.iter_mut().enumerate().filter(|(at, _)| choice >> at & 1 == 0).for_each(|(_, it)| it.clear());
        all.insert(4, body.to_vec());
        all.concat()
    };
    BODIES.iter().flat_map(|body| (0..32).map(move |choice| message(body, choice))).collect()
}

#[test]
fn the_bare_message_stays_the_same() {
    for sent in messages() {
        let message = stored(&sent).expect("valid");
        assert_eq!(bare(&encode(&message, false)), bare(&sent));
        assert!(!without_origin(message.properties.into_bytes()).windows(8).any(|it| it == b"holdfast"));
    }
}

#[test]
fn a_forged_origin_names_no_user() {
    let real = stored(&sections()[2]).unwrap();
    assert_eq!(Sections::read(&encode(&real, false)).unwrap().user_id(), Some(&b"ann"[..]));
    let properties = BasicProperties { user_id: None, ..real.properties.view().unwrap() }.encode();
    assert_eq!(Sections::read(&encode(&Message { properties, ..real }, false)).unwrap().user_id(), None);
}

#[test]
fn depth_and_counts_cost_no_more_than_their_bytes() {
    let nested = |depth| (0..depth).fold(vec![0x40], |inner, _| OutValue::List(&[OutValue::Raw(&inner)]).to_vec());
    let is_sound = |mut bytes: &[u8]| Value::take(&mut bytes).is_some_and(|it| it.is_well_formed(MAX_DEPTH));
    assert!(is_sound(&nested(MAX_DEPTH)) && !is_sound(&nested(MAX_DEPTH + 1)) && !is_sound(&nested(5000)));
    assert!(!is_sound(&vec![0; 1 << 20]) && !is_sound(&[0, 0x40].repeat(1 << 18)));
    assert!(!is_sound(b"\xd0\0\0\0\x05\xff\xff\xff\xff\x40"));
    assert_eq!(Value::take(&mut &b"\xf0\0\0\0\x05\xff\xff\xff\xff\x40"[..]).unwrap().items().count(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn arbitrary_bytes_are_an_error_or_a_value(bytes in prop::collection::vec(prop_oneof![any::<u8>(), 0..6u8, Just(0xc0), Just(0xe0), Just(0x40)], 0..48)) {
        let _ = (Frame::parse(&bytes), Frame::parse(&[&[0, 0, 0, 0, 2, 0, 0, 0], &bytes[..]].concat()), stored(&bytes));
        if let Some(value) = Value::take(&mut &bytes[..]) {
            prop_assert!(bytes.starts_with(value.raw));
            let _ = (value.kind(), value.described(), value.fields::<3>(), super::field_of(value));
        }
    }

    #[test]
    fn a_damaged_message_is_rejected_or_stays_the_same(mut sent in prop::sample::select(messages()), at: usize, byte: u8) {
        let at = at % sent.len().max(1);
        sent.get_mut(at).into_iter().for_each(|it| *it = byte);
        if let Some(message) = stored(&sent) {
            prop_assert!(Properties::parse(message.properties.as_bytes().clone()).is_ok());
            prop_assert_eq!(bare(&encode(&message, true)), bare(&sent));
        }
    }
}

#[test]
fn only_a_request_may_have_a_null_body_before_its_properties() {
    let bytes = b"\x00\x53\x77\x40\x00\x53\x73\xc0\x04\x01\xa1\x017";
    let [id] = Sections::of_request(bytes).expect("a request").properties.fields();
    assert_eq!(id.text(), Some("7"));
    assert!(Sections::parse(bytes).is_err());
}
