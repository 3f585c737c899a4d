//! Bloom filters for RabbitMQ-style stream filtering, which let a consumer skip chunks of a stream that contain no
//! matching message.
//!
//! A chunk is a run of consecutive messages. Each chunk has one Bloom filter over the filter values of its messages.

use crate::codec::{Codec, DecodeError, Message, Reader, Writer};
use crate::queue::message_properties::header;
use crate::snapshot::digest;
use bytes::Bytes;
use holdfast_amqp_codec::FieldValue;

const HEADER: &str = "x-stream-filter-value";
const MIN_BYTES: u8 = 16;

/// The header `x-stream-filter-value` of a message, if it is a text.
pub fn filter_value(message: &Message) -> Option<Bytes> {
    // Most messages have no such header, and searching for its name is much faster than parsing their properties.
    let is_name = |bytes: &[u8]| bytes[0] == b'x' && bytes == HEADER.as_bytes();
    if !message.properties.windows(HEADER.len()).any(is_name) {
        return None;
    }
    match header(&message.properties, HEADER)? {
        FieldValue::LongStr(text) => Some(text),
        _ => None,
    }
}

/// What a chunk knows of the filter values of its messages.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    /// Two bits are set for each value. Empty if no message has one.
    bits: Box<[u8]>,
    has_unfiltered: bool,
}

impl Filter {
    /// Adds a message. The filter gets `size` bytes with its first value.
    pub(super) fn add(&mut self, message: &Message, size: u8) {
        let Some(value) = filter_value(message) else { return self.has_unfiltered = true };
        if self.bits.is_empty() {
            self.bits = vec![0; usize::from(size.max(MIN_BYTES))].into();
        }
        for (byte, bit) in self.places(digest(&value)) {
            self.bits[byte] |= bit;
        }
    }

    /// False if the chunk certainly has no message with a value of one of these digests, and, with `unfiltered`, none
    /// without a value.
    pub(super) fn may_match(&self, digests: &[u64], unfiltered: bool) -> bool {
        let is_set = |digest: &u64| self.places(*digest).iter().all(|(byte, bit)| self.bits[*byte] & bit != 0);
        unfiltered && self.has_unfiltered || !self.bits.is_empty() && digests.iter().any(is_set)
    }

    fn places(&self, digest: u64) -> [(usize, u8); 2] {
        // The digests of short texts differ in few of their bits. The product spreads these over its upper half.
        let mixed = (digest ^ (digest >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        [mixed >> 48, (mixed >> 32) & 0xffff].map(|hash| ((hash as usize / 8) % self.bits.len(), 1 << (hash % 8)))
    }
}

impl Codec for Filter {
    fn encode(&self, out: &mut Writer) {
        out.bytes(&self.bits);
        self.has_unfiltered.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Filter { bits: input.bytes()?[..].into(), has_unfiltered: Codec::decode(input)? })
    }
}
