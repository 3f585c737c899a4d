//! Balances the number of Raft groups that each member leads, by deciding when leaderships move and which members can
//! lead.
//!
//! The metadata determine the better leaders ([`holdfast_machines::meta::MetaMachine::next_leader_move`]).

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{DiskUsage, MetaCommand, Relocation};
use holdfast_machines::planted_bug;
use holdfast_machines::time::Duration;

use super::relocations::CALM_FOR;
use crate::cluster::Cluster;
use crate::cluster::network::peers::STALLED;
use crate::cluster::volume_usage::disk_usage;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::placement::Placer;

impl Placer {
    /// Tells whether a member may get the leadership of a group now.
    pub(super) fn can_take(&self, group: RaftGroupId, member: MemberId, cluster: &Cluster, cx: &Cx) -> bool {
        let own = (member == cluster.me()).then(|| cluster.replicas.oldest_write_age_ms(cx));
        let write_age_ms = own.or_else(|| cluster.network.peers.get(member).map(|peer| peer.write_age_ms));
        let is_well = write_age_ms.is_some_and(|age_ms| Duration::from_millis(age_ms) < STALLED);
        let is_slow = cluster.speed_status_of(member).finding().is_some();
        planted_bug!(BalancedToSlowMember => let is_slow = false);
        let has_lease = !cluster.peer_leases.is_lacking(member);
        is_well && has_lease && !is_slow && !self.rebalance.backoffs.is_refused(group, member)
    }

    /// The next group that should get another leader, so that all members lead about the same number. The error is the
    /// reason why leaders may not move now.
    fn next_lead(&self, cluster: &Cluster, cx: &Cx) -> Result<Option<Relocation>, String> {
        if let Some(why) = self.why_nothing_moves(CALM_FOR, cluster, cx) {
            return Err(why);
        }
        // A member that gave up a group, or did not take it over, gets no additional groups.
        let can_take_more =
            |group, member| self.can_take(group, member, cluster, cx) && !self.rebalance.backoffs.has_member(member);
        let usage = if cluster.volumes.has_large_replicas() { disk_usage(cluster) } else { DiskUsage::default() };
        cluster
            .metadata()
            .map_or(Ok(None), |meta| meta.next_leader_move(&can_take_more, &usage))
            .map_err(|blocked| blocked.to_string())
    }

    /// Called when every group has its preferred leader. If some members lead too many groups, gives one group another
    /// preferred leader. Returns a description for the report.
    pub(super) fn balance_leaders(&mut self, cluster: &mut Cluster, cx: &Cx) -> String {
        let refused = match self.rebalance.backoffs.count() {
            0 => String::new(),
            some => format!(" but {some}, whose leaders gave them up or did not take them"),
        };
        let mut settled = format!("every group{refused} is led where it should be, or cannot be");
        let slow = cluster.slow_members_by_name().into_iter().map(|slow| format!("; member '{}' is slow", slow.member));
        settled.extend(slow);
        match self.next_lead(cluster, cx) {
            Ok(Some(Relocation { group, from, to, why })) => {
                self.rebalance.look_again = cx.now;
                cluster.ask_metadata(MetaCommand::Relocate { group, from, to }, Waiter::Nobody);
                format!("group {group} goes to member {to}, which {why}")
            }
            Ok(None) => format!("{settled}; members lead about as many each, or no other voter can lead"),
            Err(why) => format!("{settled}; leaders are not evened out: {why}"),
        }
    }
}
