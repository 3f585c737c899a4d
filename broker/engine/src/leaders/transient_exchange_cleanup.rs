//! Deletes non-durable exchanges and their bindings after the whole cluster has been down.
//!
//! That means that all members were down at the same time. As in RabbitMQ, such exchanges exist as long as the cluster
//! runs, and so survive a rolling restart.
//!
//! A new leader of the metadata finds out whether this has happened. Every boot is registered before it serves any
//! client. If the leader still hears one of the registered boots, or if its own present boot is one of them, the
//! cluster has kept running.
//!
//! A member that kept running without contact to the majority could not serve clients, and does not count. Its clients
//! are disconnected when it is back, because they must declare their exchanges and bindings again.

use holdfast_machines::codec::Batch;
use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{MemberInfo, MetaCommand};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::network::peers::Peers;
use crate::cx::Cx;
use crate::io::Severity;
use crate::leaders::Leaders;

/// Tells whether a member still runs the boot that is registered for it in the metadata.
fn still_runs(member: MemberId, info: &MemberInfo, peers: &Peers, local: &LocalMember) -> bool {
    let is_heard = || peers.get(member).is_some_and(|peer| !peer.suspected);
    info.boot.is_some_and(|boot| boot == local.boot() || (peers.member_of(boot) == Some(member) && is_heard()))
}

impl Leaders {
    /// Drops the exchanges that are not durable if all members were down. A new leader of the metadata calls this
    /// before it accepts commands of other members.
    pub(crate) fn drop_transient_exchanges(&mut self, cluster: &Cluster, cx: &mut Cx) {
        let Some(meta) = cluster.metadata().filter(|meta| meta.version() >= MachineVersion::TRANSIENT_EXCHANGES) else {
            return;
        };
        if meta.members().any(|(member, info)| still_runs(member, info, &cluster.network.peers, &cluster.local)) {
            return;
        }
        let count = meta.transient_exchanges().len();
        if count == 0 {
            return;
        }
        let text =
            format!("all members were down: {count} exchanges that are not durable are gone, with their bindings");
        cx.event(Severity::Info, text);
        self.take_own_meta_commands(&Batch { origin: None, commands: vec![MetaCommand::DropTransientExchanges] });
    }
}
