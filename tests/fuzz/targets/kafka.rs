//! Kafka's requests through a whole member, since the engine owns their connections.
#![no_main]

use holdfast_fuzz::{member, seeds};

libfuzzer_sys::fuzz_target!(init: seeds::write(member::kafka_seeds), |input: &[u8]| {
    member::play(input);
});
