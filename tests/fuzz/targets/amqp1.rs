//! AMQP 1.0 through its session.
#![no_main]

use holdfast_fuzz::protocols::Amqp1;
use holdfast_fuzz::{seeds, session};

libfuzzer_sys::fuzz_target!(init: seeds::write(session::seeds::<Amqp1>), |input: &[u8]| {
    session::play::<Amqp1>(input);
});
