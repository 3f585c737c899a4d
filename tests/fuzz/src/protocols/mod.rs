//! What the fuzzer must know of each client protocol. The seeds follow the table tests of the protocols' crates.

mod amqp091;
mod amqp1;
mod kafka;
pub mod kafka_seeds;
mod mqtt;
mod openwire;
mod stomp;

pub use amqp1::Amqp1;
pub use amqp091::{Amqp091, sample_properties};
pub use kafka::Kafka;
pub use mqtt::Mqtt;
pub use openwire::OpenWire;
pub use stomp::Stomp;

pub trait Protocol {
    /// Corrects the size and the checksums of a mutated frame.
    fn repaired(frame: &[u8]) -> Vec<u8>;

    /// Asserts that the frame encodes again, if it decodes.
    fn check_codec(frame: &[u8]);

    /// Scripts of the user `guest`. Except for Kafka, the first one subscribes and publishes to the topic `a.b`, and
    /// stays connected.
    fn seeds(password: &str) -> Vec<Vec<u8>>;
}

/// Writes the frame's size, less `uncounted` bytes, into the four bytes at `offset`.
fn with_size(frame: &[u8], offset: usize, uncounted: usize) -> Vec<u8> {
    let mut repaired = frame.to_vec();
    if let Some(field) = repaired.get_mut(offset..offset + 4) {
        field.copy_from_slice(&(frame.len().saturating_sub(uncounted) as u32).to_be_bytes());
    }
    repaired
}
