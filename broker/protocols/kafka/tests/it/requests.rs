//! Whatever bytes a client sends, nothing panics.

use bytes::Bytes;
use holdfast_kafka::Code;
use holdfast_kafka::audit::{Event, abridged};
use holdfast_kafka::frames::Frames;
use holdfast_kafka::groups::{Access, respond_alone};
use holdfast_kafka::messages::{OfTopic, OffsetDeleteRequest};
use holdfast_kafka::sasl_credential_parsing::Mechanism;
use holdfast_kafka::supported_apis::{BadRequest, Header, Request, Response};
use proptest::collection::vec;
use proptest::prelude::*;

fn frame(key: i16, version: i16, body: &[u8]) -> Bytes {
    [&key.to_be_bytes()[..], &version.to_be_bytes()[..], &[0_u8; 6][..], body].concat().into()
}

proptest! {
    #[test]
    fn arbitrary_requests_are_rejected_or_survive_a_round_trip(
        body in vec(prop_oneof![8 => Just(0_u8), 6 => 1..4_u8, 1 => any::<u8>()], 0..120),
    ) {
        let Response::ApiVersions(offered) = Header::default().api_versions(holdfast_machines::MachineVersion::NEWEST) else { unreachable!() };
        for api in offered.apis {
            for version in api.lowest..=api.highest {
                let Ok((header, request)) = Request::decode(frame(api.key, version, &body)) else { continue };
                let encoded = request.encode(&header);
                assert_eq!(Request::decode(encoded.slice(4..)).expect("valid").1.encode(&header), encoded);
                if let Some(response) = respond_alone(&header, request, &Access::default(), Code::NONE) {
                    Response::decode(response.encode(&header).into_bytes().slice(4..), &header).expect("valid");
                }
            }
        }
    }

    #[test]
    fn frames_are_found_however_they_are_split(sizes in vec(0..3000_u32, 1..5), piece in 1..2000_usize) {
        let framed = |size: &u32| size.to_be_bytes().into_iter().chain(std::iter::repeat_n(7, *size as usize));
        let (mut frames, mut found) = (Frames::default(), Vec::new());
        for bytes in sizes.iter().flat_map(framed).collect::<Vec<u8>>().chunks(piece) {
            frames.push(Bytes::copy_from_slice(bytes));
            found.extend(std::iter::from_fn(|| frames.pop()).map(|frame| frame.len() as u32));
        }
        assert_eq!(found, sizes);
    }
}

#[test]
fn huge_counts_and_share_groups_are_rejected() {
    assert!(Request::decode(frame(3, 1, &i32::MAX.to_be_bytes())).is_err());
    assert_eq!(Request::decode(frame(76, 0, &[])).err(), Some(BadRequest::Unsupported { key: 76, version: 0 }));
}

#[test]
fn sasl_messages_may_name_a_virtual_host() {
    let read = |mechanism: Mechanism, text: &'static str| {
        mechanism
            .credentials(&text.into())
            .map(|it| format!("{} {} {}", it.vhost.unwrap_or_default(), it.user, it.secret.len()))
    };
    assert_eq!(read(Mechanism::Plain, "\0shop:ann\0pw").as_deref(), Some("shop ann 2"));
    assert_eq!(read(Mechanism::Plain, "root\0ann\0pw"), None);
    assert_eq!(
        read(Mechanism::OAuthBearer, "n,,\x01auth=Bearer abc\x01vhost=shop\x01\x01").as_deref(),
        Some("shop  3")
    );
}

#[test]
fn a_name_that_is_too_long_counts_for_each_of_its_partitions() {
    for (name_bytes, elements) in [(249, Some(1_001)), (2_560, Some(11_001)), (30_000, None)] {
        let topics = vec![OfTopic { name: "x".repeat(name_bytes), partitions: vec![0; 1_000] }];
        let request = Request::OffsetDelete(OffsetDeleteRequest { topics, ..Default::default() });
        let frame = request.encode(&request.header(0)).slice(4..);
        assert!(Request::decode_if_small(frame.clone(), 1_000).is_none());
        assert_eq!(Request::decode(frame).ok().map(|(header, _)| header.elements), elements);
    }
}

#[test]
fn the_audit_log_gets_every_change_of_a_request_and_a_thousand_denials() {
    let codes = std::iter::repeat_n(Code::TOPIC_AUTHORIZATION_FAILED, 10_000).chain([Code::NONE]);
    let events = abridged(codes.map(|code| Event::new("topic.delete", "t", code)).collect());
    assert_eq!((events.len(), events[1_000].code), (1_001, Code::NONE));
    assert_eq!(events[999].detail, "and 9000 more of the same request");
}
