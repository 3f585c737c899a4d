//! Tells the metadata where a deleted stream ended, so that a restore under its name can continue there.

use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::meta::{FinalState, MetaCommand, OffsetsCommand};
use holdfast_replica::group_key;

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;

/// `None` unless the metadata await the report, and this member has an intact replica of that incarnation.
fn final_state(group: RaftGroupId, incarnation: Incarnation, cluster: &Cluster) -> Option<FinalState> {
    let (queue, host) = (cluster.metadata()?.awaited_end(group, cluster.me())?, cluster.replicas.hosts()?);
    let status = host.status(group).filter(|it| it.key == group_key(group, incarnation) && it.quarantined.is_none())?;
    // A replica that has joined and received nothing has an empty machine.
    if status.last == 0 || host.awaits_snapshot(group) || cluster.replicas.is_diverged(group) {
        return None;
    }
    Some(FinalState {
        term: status.term,
        was_leader: status.me_leading,
        applied: status.applied,
        last_index: status.last,
        used: host.machine(group)?.queue()?.used_offsets(queue)?,
    })
}

/// Call this immediately before the replica is destroyed.
pub(crate) fn report_if_stream(group: RaftGroupId, incarnation: Incarnation, cluster: &mut Cluster) {
    if let Some(state) = final_state(group, incarnation, cluster) {
        let command = OffsetsCommand::Destroyed { group, member: cluster.me(), state };
        cluster.ask_metadata(MetaCommand::Offsets { command }, Waiter::Nobody);
    }
}
