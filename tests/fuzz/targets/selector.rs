//! JMS selectors in both syntaxes. An input is a selector, a zero byte, and the properties of a message.
#![no_main]

use bytes::Bytes;
use holdfast_amqp_codec::Properties;
use holdfast_fuzz::protocols::sample_properties;
use holdfast_fuzz::seeds;
use holdfast_machines::selector::{CONVERT_STRINGS, Selector};

const TESTS: &str = include_str!("../../../broker/state/machines/tests/it/selector_cases.rs");

libfuzzer_sys::fuzz_target!(init: seeds::write(selectors_of_tests), |input: &[u8]| check(input));

/// The tests list their selectors between semicolons.
fn selectors_of_tests() -> Vec<Vec<u8>> {
    let is_valid = |text: &&str| Selector::parse(text).is_ok() || Selector::parse_erlang(text).is_ok();
    let texts: Vec<&str> = TESTS.split(';').map(str::trim).filter(is_valid).collect();
    assert!(texts.len() > 50, "selector_cases.rs has another layout now");
    let converting = format!("{CONVERT_STRINGS}s > 1");
    texts.into_iter().chain([&*converting]).map(|text| [text.as_bytes(), &[0], &sample_properties()].concat()).collect()
}

fn check(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let message = Properties::parse(Bytes::copy_from_slice(parts.next().unwrap_or_default())).unwrap_or_default();
    let selects = |text: &str| Selector::parse(text).is_ok_and(|selector| selector.matches(&message, 1));
    assert!(!(selects(&text) && selects(&format!("NOT ({text}\n)"))), "{text:?} and its negation are both true");
    if let Ok(selector) = Selector::parse_erlang(&text) {
        selector.matches(&message, u32::MAX);
    }
}
