//! Deduplicates the commands that members send to a Raft group, by sequence number. A command that arrives several
//! times is applied once, in order, and always gets the same response.
//!
//! **Rule.** All commands of a gateway to a group form one sequence, numbered 1, 2, 3 … for each pair of boot and
//! group. The group's state contains the last applied number of each boot. The next number is applied. An older one is
//! not applied again, but its confirm and stored reply are sent again. After a gap, the batch is refused with the
//! expected number. An unknown sequence starts at 1.
//!
//! **Why by boot, not by channel.** The end of a channel is a command in the same sequence, and no command of the
//! channel can follow it. The group therefore need not remember closed channels to refuse late copies.
//! Acknowledgements, subscriptions and closes are protected by the same numbers as publishes.
//!
//! **End of a sequence.** `BootEnded` removes the sequence. The group remembers the last [`ENDED_KEPT`] ended boots and
//! refuses their late batches, which would otherwise start a new sequence and store messages twice. Older ended boots
//! can be forgotten: boot ids are never reused, and a leader refuses batches from boots that its metadata do not show
//! as running.
//!
//! Replies are kept until the gateway acknowledges them ([`Origin::answered`]), like the client sessions in §6.3 of the
//! Raft dissertation.

use crate::codec::{Codec, DecodeError, Origin, Reader, Writer};
use crate::ids::BootId;
use crate::{invariant, planted_bug};
use std::collections::{BTreeMap, VecDeque};

/// Number of ended boots that a group remembers.
pub const ENDED_KEPT: usize = 256;

/// The command sequences of all gateways, as part of a group's state.
#[derive(Clone, Debug)]
pub struct Sequences<R> {
    boots: BTreeMap<BootId, Sequence<R>>,
    /// Ended boots, in the order in which they ended.
    ended: VecDeque<BootId>,
    /// Not part of the state; see [`Sequences::take_gaps`].
    takes_gaps: bool,
}

#[derive(Clone, Debug)]
struct Sequence<R> {
    last: u64,
    replies: BTreeMap<u64, R>,
}

/// What to do with a batch of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Apply the batch without its first `skip` commands, which were applied before.
    Apply {
        /// Number of commands to skip.
        skip: usize,
    },
    /// Apply nothing, because earlier commands are missing.
    Gap {
        /// The number that must come next.
        expected: u64,
    },
    /// Apply nothing, because the boot has ended.
    Ended,
}

impl<R> Default for Sequences<R> {
    fn default() -> Sequences<R> {
        Sequences { boots: BTreeMap::new(), ended: VecDeque::new(), takes_gaps: false }
    }
}

impl<R: Clone> Sequences<R> {
    /// Decides what to do with a batch of `count` commands and records their numbers. Also forgets the replies that the
    /// gateway has received.
    pub fn admit(&mut self, origin: &Origin, count: usize) -> Admission {
        if self.ended.contains(&origin.boot) {
            return Admission::Ended;
        }
        let last = self.last(origin.boot);
        if origin.first > last.saturating_add(1) && !self.takes_gaps {
            return Admission::Gap { expected: last + 1 };
        }
        let sequence = self.boots.entry(origin.boot).or_insert_with(|| Sequence { last: 0, replies: BTreeMap::new() });
        while sequence.replies.first_key_value().is_some_and(|(seq, _)| *seq <= origin.answered) {
            sequence.replies.pop_first();
        }
        let end = origin.first.saturating_add(count as u64).saturating_sub(1);
        sequence.last = sequence.last.max(end);
        let skip = usize::try_from((last + 1).saturating_sub(origin.first)).unwrap_or(usize::MAX);
        planted_bug!(ResendNotDeduplicated => let skip = 0);
        Admission::Apply { skip: skip.min(count) }
    }

    /// Accepts gaps from now on. Used after data loss, when the missing commands were in lost log entries and will not
    /// come again.
    pub(crate) fn take_gaps(&mut self) {
        self.takes_gaps = true;
    }

    /// Takes back the admission of a batch's commands from number `seq` on, because they were not applied. The gateway
    /// will send them again.
    pub fn refuse_from(&mut self, boot: BootId, seq: u64) {
        if let Some(sequence) = self.boots.get_mut(&boot) {
            sequence.last = sequence.last.min(seq.saturating_sub(1));
        }
    }

    /// Stores the reply to a request until its gateway has received it.
    pub fn remember(&mut self, boot: BootId, seq: u64, reply: R) {
        if let Some(sequence) = self.boots.get_mut(&boot) {
            invariant!(seq <= sequence.last, "only an admitted request has a reply");
            let earlier = sequence.replies.insert(seq, reply);
            invariant!(earlier.is_none(), "a request is applied once, and so has one reply");
        }
    }

    /// The stored reply to a request, or `None` if there was none or the gateway has received it.
    pub fn remembered(&self, boot: BootId, seq: u64) -> Option<&R> {
        self.boots.get(&boot)?.replies.get(&seq)
    }

    /// The highest number applied from this boot; 0 if none was.
    pub fn last(&self, boot: BootId) -> u64 {
        self.boots.get(&boot).map_or(0, |sequence| sequence.last)
    }

    /// Ends the sequence of a boot for good.
    pub fn end(&mut self, boot: BootId) {
        self.boots.remove(&boot);
        if self.ended.contains(&boot) {
            return;
        }
        if self.ended.len() == ENDED_KEPT {
            self.ended.pop_front();
        }
        self.ended.push_back(boot);
    }

    /// True if this boot is remembered as ended.
    pub fn has_ended(&self, boot: BootId) -> bool {
        self.ended.contains(&boot)
    }

    /// All boots with a sequence, each with its last applied number.
    pub fn boots(&self) -> impl Iterator<Item = (BootId, u64)> {
        self.boots.iter().map(|(boot, sequence)| (*boot, sequence.last))
    }

    /// All replies that gateways have not acknowledged yet.
    pub fn unanswered(&self) -> impl Iterator<Item = (BootId, u64, &R)> {
        self.boots.iter().flat_map(|(boot, sequence)| sequence.replies.iter().map(|(seq, reply)| (*boot, *seq, reply)))
    }
}

impl<R: Codec> Codec for Sequence<R> {
    fn encode(&self, out: &mut Writer) {
        self.last.encode(out);
        self.replies.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Sequence { last: Codec::decode(input)?, replies: Codec::decode(input)? })
    }
}

impl<R: Codec> Codec for Sequences<R> {
    fn encode(&self, out: &mut Writer) {
        self.boots.encode(out);
        out.varint(self.ended.len() as u64);
        for boot in &self.ended {
            boot.encode(out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let boots = Codec::decode(input)?;
        let ended: Vec<BootId> = Codec::decode(input)?;
        Ok(Sequences { boots, ended: ended.into(), takes_gaps: false })
    }
}
