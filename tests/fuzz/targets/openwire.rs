//! OpenWire through its session.
#![no_main]

use holdfast_fuzz::protocols::OpenWire;
use holdfast_fuzz::{seeds, session};

libfuzzer_sys::fuzz_target!(init: seeds::write(session::seeds::<OpenWire>), |input: &[u8]| {
    session::play::<OpenWire>(input);
});
