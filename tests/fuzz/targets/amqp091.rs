//! AMQP 0-9-1 through its session.
#![no_main]

use holdfast_fuzz::protocols::Amqp091;
use holdfast_fuzz::{seeds, session};

libfuzzer_sys::fuzz_target!(init: seeds::write(session::seeds::<Amqp091>), |input: &[u8]| {
    session::play::<Amqp091>(input);
});
