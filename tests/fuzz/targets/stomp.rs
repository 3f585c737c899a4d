//! STOMP through its session.
#![no_main]

use holdfast_fuzz::protocols::Stomp;
use holdfast_fuzz::{seeds, session};

libfuzzer_sys::fuzz_target!(init: seeds::write(session::seeds::<Stomp>), |input: &[u8]| {
    session::play::<Stomp>(input);
});
