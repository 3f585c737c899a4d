//! The type for the position in a Raft group's log up to which a backup includes that group.

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{Incarnation, RaftGroupId};

/// The place where the barrier cuts a group. The backup has all entries up to `index`, and none above.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftGroupCut {
    pub group: RaftGroupId,
    pub incarnation: Incarnation,
    /// The term of the leader that gave this place. The entry itself may be of an earlier term.
    pub term: u64,
    pub index: u64,
}

impl Codec for RaftGroupCut {
    fn encode(&self, out: &mut Writer) {
        self.group.encode(out);
        self.incarnation.encode(out);
        self.term.encode(out);
        self.index.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            group: Codec::decode(input)?,
            incarnation: Codec::decode(input)?,
            term: Codec::decode(input)?,
            index: Codec::decode(input)?,
        })
    }
}
