//! Tracks which messages are waiting for delivery in one message group (messages that share an ordering key).
//!
//! It stores their Raft log positions as a sorted set. Most groups have one message, and some have millions.

use crate::ids::MessageRef;
use crate::packed_map::{Packed, PackedMap, Record, difference, follow, put_varint};
use std::collections::VecDeque;

const MAX_UNPACKED: usize = 512;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position(MessageRef);

impl Record for Position {
    type Key = MessageRef;

    fn key(&self) -> MessageRef {
        self.0
    }

    fn pack(&self, before: &Self, out: &mut Vec<u8>) {
        put_varint(difference(before.0.index, self.0.index), out);
        put_varint(difference(u64::from(before.0.sub), u64::from(self.0.sub)), out);
    }

    fn unpack(before: &Self, input: &mut Packed<'_>) -> Option<Self> {
        let index = follow(before.0.index, input.varint()?);
        Some(Position(MessageRef { index, sub: input.follow32(before.0.sub)? }))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) enum Positions {
    #[default]
    None,
    One(MessageRef),
    Few(VecDeque<MessageRef>),
    Many(Box<PackedMap<Position>>),
}

impl Positions {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::None => 0,
            Self::One(_) => 1,
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len(),
        }
    }

    pub(super) fn first(&self) -> Option<MessageRef> {
        match self {
            Self::None => None,
            Self::One(at) => Some(*at),
            Self::Few(few) => few.front().copied(),
            Self::Many(many) => many.first().map(|it| it.0),
        }
    }

    pub(super) fn insert(&mut self, at: MessageRef) {
        match self {
            Self::None => *self = Self::One(at),
            Self::One(other) => *self = Self::Few([at.min(*other), at.max(*other)].into()),
            Self::Few(few) if few.len() >= MAX_UNPACKED => {
                *self = Self::Many(Box::new(few.iter().copied().chain([at]).map(Position).collect()));
            }
            Self::Few(few) if few.back() < Some(&at) => few.push_back(at),
            Self::Few(few) => few.insert(few.partition_point(|other| *other < at), at),
            Self::Many(many) => many.insert(Position(at)),
        }
    }

    /// `at` must be one of the positions.
    pub(super) fn remove(&mut self, at: MessageRef) {
        match self {
            Self::None | Self::One(_) => *self = Self::None,
            Self::Few(few) => {
                if few.pop_front_if(|first| *first == at).is_none() {
                    few.remove(few.partition_point(|other| *other < at));
                }
                if few.len() < few.capacity() / 8 {
                    few.shrink_to(few.len() * 2);
                }
            }
            Self::Many(many) => {
                many.remove(&at);
                if many.len() < MAX_UNPACKED / 2 {
                    *self = Self::Few(many.iter().map(|it| it.0).collect());
                }
            }
        }
    }
}
