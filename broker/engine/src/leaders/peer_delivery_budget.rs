//! Limits how many bytes of messages this member sends at a time to the consumers connected to another member.
//!
//! The limit covers all queues that this member leads, and applies per peer and per iteration of the event loop (a
//! *round*). Of further deliveries, the peer gets only the numbers, and asks for the messages later.

use holdfast_machines::ids::MemberId;

/// The most bytes of messages that one round sends to another member. Of further deliveries, that member gets only the
/// numbers that identify them, and asks for the messages later.
const PUSHED_BYTES: usize = 16 << 20;

/// The bytes of messages sent in this round, by member.
#[derive(Debug, Default)]
pub(crate) struct PushBudget(Vec<(MemberId, usize)>);

impl PushBudget {
    /// Counts `bytes` of messages for `member`, and tells whether they may still be sent in this round.
    pub(crate) fn may_push(&mut self, member: MemberId, bytes: usize) -> bool {
        match self.0.iter_mut().find(|(to, _)| *to == member) {
            Some((_, pushed)) => {
                *pushed = pushed.saturating_add(bytes);
                *pushed <= PUSHED_BYTES
            }
            None => {
                self.0.push((member, bytes));
                true
            }
        }
    }

    pub(crate) fn end_round(&mut self) {
        self.0.clear();
    }
}
