//! JMS selectors in both syntaxes, and the filters of jobs. An input is a selector, a zero byte, and the properties of a message.
#![no_main]

use bytes::Bytes;
use holdfast_amqp_codec::Properties;
use holdfast_fuzz::protocols::sample_properties;
use holdfast_fuzz::seeds;
use holdfast_machines::codec::Message;
use holdfast_machines::selector::{CONVERT_STRINGS, MessageFilter, QueuedMessage, Selection, Selector, position_in};

const TESTS: &str = include_str!("../../../broker/state/machines/tests/it/selector_cases.rs");
const WITH_FIELDS: [&str; 3] = [
    "holdfast_position = '00000000000300000036' OR holdfast_message_id LIKE '_%'",
    "holdfast_exchange <> holdfast_routing_key AND holdfast_delivery_count * holdfast_age_seconds > 1",
    "holdfast_death_reason IN ('expired') OR holdfast_death_queue IS NULL",
];

libfuzzer_sys::fuzz_target!(init: seeds::write(selectors_of_tests), |input: &[u8]| check(input));

/// The tests list their selectors between semicolons.
fn selectors_of_tests() -> Vec<Vec<u8>> {
    let is_valid = |text: &&str| Selector::parse(text).is_ok() || Selector::parse_erlang(text).is_ok();
    let texts: Vec<&str> = TESTS.split(';').map(str::trim).filter(is_valid).collect();
    assert!(texts.len() > 50, "selector_cases.rs has another layout now");
    let converting = format!("{CONVERT_STRINGS}s > 1");
    let texts = texts.into_iter().chain([&*converting]).chain(WITH_FIELDS);
    texts.map(|text| [text.as_bytes(), &[0], &sample_properties()].concat()).collect()
}

fn check(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let properties = Bytes::copy_from_slice(parts.next().unwrap_or_default());
    check_filter(&text, &properties);
    let message = Properties::parse(properties).unwrap_or_default();
    let selects = |text: &str| Selector::parse(text).is_ok_and(|selector| selector.matches(&message, 1));
    assert!(!(selects(&text) && selects(&format!("NOT ({text})"))), "{text:?} and its negation are both true");
    if let Ok(selector) = Selector::parse_erlang(&text) {
        selector.matches(&message, u32::MAX);
    }
}

fn check_filter(text: &str, properties: &Bytes) {
    let message = &Message { properties: properties.clone(), routing_key: "key".into(), ..Message::default() };
    let at = position_in(text).unwrap_or_default();
    let queued = QueuedMessage { at, message, delivery_count: u32::MAX, age_ms: Some(u64::MAX) };
    let selects = |selector: String| {
        let filter = MessageFilter::new(&Selection { selector: Some(selector), body_text: None });
        filter.is_ok_and(|filter| filter.matches(queued))
    };
    assert!(!(selects(text.into()) && selects(format!("NOT ({text})"))), "{text:?} and its negation both select");
}
