//! Keeps a Raft group from reusing sequence numbers after a forced recovery from quorum loss.
//!
//! After each such recovery, the group continues from an older state as a new *incarnation*. It may not know all
//! numbers that it assigned before, but other groups and gateways may. The numbers of each incarnation therefore begin
//! above all that earlier incarnations can have assigned.

/// Size of the range of numbers that each incarnation has. It is so large that no group ever assigns half of it. If log
/// entries are lost, nobody knows which numbers they assigned. The group then skips half a range, which is certainly
/// enough to assign none of them again.
pub(super) const NUMBERS_PER_INCARNATION: u64 = 1 << 40;

/// The highest number that can have been assigned before the incarnation with this counter.
pub(super) fn last_number_before(counter: u32) -> u64 {
    u64::from(counter.saturating_sub(1)).min(u64::MAX / NUMBERS_PER_INCARNATION - 1) * NUMBERS_PER_INCARNATION
}
