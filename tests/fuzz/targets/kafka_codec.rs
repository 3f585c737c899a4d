//! One Kafka request with its record batches. Without a member, this is much faster than the target `kafka`.
#![no_main]

use holdfast_fuzz::protocols::{Kafka, Protocol};
use holdfast_fuzz::{script, seeds};

libfuzzer_sys::fuzz_target!(init: seeds::write(frames), |input: &[u8]| Kafka::check_codec(&Kafka::repaired(input)));

fn frames() -> Vec<Vec<u8>> {
    script::steps(&Kafka::seeds("pw").concat()).map(|(_, frame)| frame.to_vec()).collect()
}
