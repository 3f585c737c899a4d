//! Finds the id of a queue's Raft group, and the incarnation of the group to which a Raft term belongs. The incarnation
//! changes whenever the group is forcibly recovered from quorum loss.

use holdfast_journal::RaftGroupKey;
use holdfast_machines::ids::{BootId, Incarnation, QueueId, RaftGroupId};
use holdfast_machines::meta::{MetaMachine, Placement};
pub(crate) use holdfast_manifests::forced_recovery_types::GroupIncarnation;

/// The bit that is set in the ids of [`transient_group_of`].
pub(crate) const TRANSIENT: u64 = 1 << 63;

/// If an incarnation began while the cluster ran, its first term is its counter times this number (see
/// [`holdfast_machines::meta::first_term_of`]). All other incarnations have lower terms.
pub(crate) const FIRST_LATER_TERM: u64 = 1 << 32;

/// The group id by which members address the transient queues of a boot. No Raft group has such an id. The next boot of
/// the member has other queues, and another id.
pub(crate) fn transient_group_of(boot: BootId) -> RaftGroupId {
    RaftGroupId(TRANSIENT | boot.0)
}

pub(crate) fn group_of(meta: &MetaMachine, queue: QueueId) -> Option<RaftGroupId> {
    Some(match meta.queue(queue)?.placement {
        Placement::Replicated { group } => group,
        Placement::Transient { owner } => transient_group_of(owner.boot),
    })
}

/// The counter of the incarnation to which a term belongs, or 0 if it did not begin while the cluster ran.
pub(crate) fn incarnation_of_term(term: u64) -> u64 {
    term / FIRST_LATER_TERM
}

pub(crate) fn incarnation_of(key: RaftGroupKey) -> Incarnation {
    Incarnation { counter: key.incarnation.counter, nonce: key.incarnation.nonce }
}
