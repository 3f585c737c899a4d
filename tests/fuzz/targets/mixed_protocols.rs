//! Clients of several protocols that exchange messages through a whole member.
#![no_main]

use holdfast_fuzz::{member, seeds};

libfuzzer_sys::fuzz_target!(init: seeds::write(member::mixed_seeds), |input: &[u8]| {
    member::play(input);
});
