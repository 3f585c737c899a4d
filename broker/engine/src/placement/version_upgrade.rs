//! Decides when the whole cluster switches to a new version of its Raft state machines: once all members have supported
//! that version for a while.

use holdfast_machines::meta::{MemberLifecycle, MetaCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::placement::Placer;

/// All members must have been up with a build that supports the new version for this long. After the change, no member
/// can return to its previous build. A fault that requires a return usually shows earlier.
const CALM_FOR: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct VersionUpgrade {
    next_look: Instant,
}

impl Placer {
    /// The newest version that every member supports, or the reason why it is not known. A leaving member that does not
    /// answer does not count: it may never come back.
    fn common_version(&self, cluster: &Cluster, cx: &Cx) -> Result<MachineVersion, String> {
        if let Some(why) = self.why_nothing_moves(CALM_FOR, cluster, cx) {
            return Err(why);
        }
        let Some(meta) = cluster.metadata() else { return Err("there is no metadata yet".into()) };
        let expected = meta.cluster().map(|cluster| cluster.expected.as_slice()).unwrap_or_default();
        if let Some(absent) = expected.iter().find(|it| !meta.members().any(|(_, info)| info.name == it.name)) {
            return Err(format!("member '{}' has not joined yet", absent.name));
        }
        let mut common = cx.config.supports;
        let fenced = |lifecycle: MemberLifecycle| matches!(lifecycle, MemberLifecycle::Replaced { .. });
        for (id, _) in meta.members().filter(|(id, info)| *id != cluster.me() && !fenced(info.lifecycle)) {
            if let Some(peer) = cluster.network.peers.get(id).filter(|peer| !peer.suspected) {
                common = common.min(peer.supports);
            }
        }
        Ok(common)
    }

    /// On the leader of group 0: raises the version of the metadata when all members support a newer one.
    pub(crate) fn raise_version(&mut self, cluster: &mut Cluster, cx: &Cx) {
        if cx.config.holds_version || cx.now < self.versions.next_look {
            return;
        }
        self.versions.next_look = cx.now + LOOK_EVERY;
        let present = cluster.metadata().map(|meta| meta.version());
        // The metadata already have the newest version that this build supports.
        if present.is_none_or(|present| present >= cx.config.supports) {
            return;
        }
        if let Some(version) = self.common_version(cluster, cx).ok().filter(|common| Some(*common) > present) {
            cluster.ask_metadata(MetaCommand::RaiseVersion { version }, Waiter::Nobody);
        }
    }
}
