//! Creates this member's replica of the metadata Raft group, and arranges a replacement if the replica is damaged or
//! lost.

use holdfast_machines::AnyMachine;
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_replica::{PeerStatus, group_key};

use crate::cluster::Cluster;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::Severity;

impl Cluster {
    /// Tells whether this member's replica of group 0 is damaged, or perhaps lost.
    pub(crate) fn is_metadata_lost(&self) -> bool {
        let Some(host) = self.replicas.hosts() else { return false };
        host.is_quarantined(RaftGroupId::META)
            || (self.local.identity().forgetful && host.key(RaftGroupId::META).is_none())
    }

    /// On the leader of group 0, once the group has replaced a member's damaged replica: tells the member to create the
    /// new replica, until that one answers. Usually the member is told when it reports the damage again
    /// (`Placer::metadata_damaged`). But after a restart, the member may be able to read its damaged replica, and then
    /// reports nothing.
    pub(crate) fn remind_of_metadata(&mut self, cx: &mut Cx) {
        if !self.leaders.leads(RaftGroupId::META) || !self.lease_fresh(cx) {
            return;
        }
        let status = self.replicas.hosts().and_then(|host| host.status(RaftGroupId::META));
        let peers = status.map_or_else(Vec::new, |status| status.peers);
        for PeerStatus { replica, .. } in peers.iter().filter(|peer| peer.matched == 0 && peer.replica.generation > 0) {
            let is_other = |peer: &PeerStatus| peer.replica.member == replica.member && peer.replica != *replica;
            if !peers.iter().any(is_other) {
                self.network.send(replica.member, PeerMessage::RejoinMetadata { generation: replica.generation }, cx);
            }
        }
    }

    /// Creates an empty replica of group 0, which waits for a snapshot from the leader.
    pub(crate) fn join_metadata(&mut self, incarnation: Incarnation, cx: &mut Cx) {
        let now = cx.now;
        let generation = self.local.identity().membership.as_ref().map_or(0, |own| own.meta_generation);
        self.freshness.start_over();
        let machine = AnyMachine::Meta(MetaMachine::new());
        if let Some(host) = self.replicas.hosts_mut()
            && let Err(error) = host.join_group(group_key(RaftGroupId::META, incarnation), generation, machine, now)
        {
            cx.event(Severity::Error, format!("group 0 cannot be joined: {error}"));
        }
    }
}

/// Reports the damage to all members, because this member does not know the leader of group 0. Only that leader
/// acts.
pub(crate) fn report_damaged_metadata(local: &LocalMember, network: &mut Network, cx: &mut Cx) {
    // The replica may be too damaged to tell its generation, so take the generation from the identity.
    let generation = local.identity().membership.as_ref().map_or(0, |own| own.meta_generation);
    let members: Vec<MemberId> = network.peers.linked_and_heard(cx.now).collect();
    for member in members {
        network.send(member, PeerMessage::MetadataDamaged { generation }, cx);
    }
}
