//! MQTT through its session.
#![no_main]

use holdfast_fuzz::protocols::Mqtt;
use holdfast_fuzz::{seeds, session};

libfuzzer_sys::fuzz_target!(init: seeds::write(session::seeds::<Mqtt>), |input: &[u8]| {
    session::play::<Mqtt>(input);
});
