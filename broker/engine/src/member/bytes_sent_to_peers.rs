//! Reports the bytes that this member has sent to each peer.

use holdfast_machines::meta::MemberLifecycle;

use crate::member::Member;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTraffic {
    pub peer: String,
    pub from_zone: String,
    pub to_zone: String,
    /// Since this member's start, without the headers of frames, TLS and TCP.
    pub sent_bytes: u64,
}

impl Member {
    pub fn peer_traffic(&self) -> Vec<PeerTraffic> {
        let Some(meta) = self.cluster.metadata() else { return Vec::new() };
        let Some(own) = meta.member(self.cluster.me()) else { return Vec::new() };
        // A replaced member has the name of its successor.
        let present = meta.members().filter(|(_, info)| !matches!(info.lifecycle, MemberLifecycle::Replaced { .. }));
        let traffic = present.filter_map(|(member, info)| {
            let sent_bytes = self.cluster.network.peers.get(member)?.sent_bytes;
            Some(PeerTraffic {
                peer: info.name.clone(),
                from_zone: own.zone.clone(),
                to_zone: info.zone.clone(),
                sent_bytes,
            })
        });
        traffic.collect()
    }
}
