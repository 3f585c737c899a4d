//! The RPCs between members about dead-lettered messages that have yet to reach their target queue, for example because
//! it is full.
//!
//! One requests capacity in a full target queue. Another tells how many dead letters a queue must still send before it
//! is deleted.

use bytes::Bytes;
use holdfast_machines::codec::{Codec, DecodeError, Message, Reader, Writer};
use holdfast_machines::ids::{QueueId, RaftGroupId};

/// The group `from` has a dead letter with a body of `bytes` for `queue` in `group`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CapacityRequest {
    pub(crate) group: RaftGroupId,
    pub(crate) queue: QueueId,
    pub(crate) from: RaftGroupId,
    pub(crate) bytes: u64,
}

impl Codec for CapacityRequest {
    fn encode(&self, out: &mut Writer) {
        self.group.encode(out);
        self.queue.encode(out);
        self.from.encode(out);
        self.bytes.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            group: Codec::decode(input)?,
            queue: Codec::decode(input)?,
            from: Codec::decode(input)?,
            bytes: Codec::decode(input)?,
        })
    }
}

/// Reads the answer of `Leaders::pending_dead_letters`. Returns how many dead letters a delete of their queue must
/// wait for. The delete does not wait if all letters were unroutable at the index `metadata` or a later one.
pub(crate) fn count_of(told: Option<&Message>, metadata: u64) -> u64 {
    let number = |bytes: &Bytes| bytes.as_ref().try_into().map_or(0, u64::from_be_bytes);
    told.filter(|told| number(&told.routing_key) < metadata).map_or(0, |told| number(&told.body))
}

/// Reads the answer of `Leaders::pending_dead_letters`. Tells whether dead letters wait for capacity in a full queue.
pub(crate) fn wait_for_capacity(told: Option<&Message>) -> bool {
    told.is_some_and(|told| !told.exchange.is_empty())
}
