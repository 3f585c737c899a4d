//! Finds out which other members have a lease of the metadata while this one has none, and the reverse.
//!
//! A member without a lease says so, and those with a steady one respond. Nothing is sent while all have one.

use std::collections::BTreeMap;

use holdfast_machines::MachineVersion;
use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::HEARTBEAT_EVERY;
use crate::cx::Cx;

/// A lease is steady if the member has had it for this long, and has renewed it within this time. When the metadata
/// lose or regain their quorum, the leases of the members end or begin at slightly different times, and none is steady.
const STEADY: Duration = Duration::from_secs(1);
const BELIEVE_FOR: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(crate) struct PeerLeases {
    own_since: Option<Instant>,
    next_question: Instant,
    /// When each member last said that it has a steady lease.
    holders: BTreeMap<MemberId, Instant>,
    /// When each member last said that it has none.
    lacking: BTreeMap<MemberId, Instant>,
}

impl PeerLeases {
    /// The members with a steady lease. Empty while this member has a lease itself.
    pub(crate) fn holders(&self) -> impl Iterator<Item = MemberId> {
        self.holders.keys().copied()
    }

    /// Whether a member that was ready is known to have no lease. It may be this one.
    pub(crate) fn is_lacking(&self, member: MemberId) -> bool {
        self.lacking.contains_key(&member)
    }

    pub(crate) fn holder_responded(&mut self, from: MemberId, now: Instant) {
        if self.own_since.is_none() {
            self.holders.insert(from, now);
        }
    }
}

pub(crate) fn tick(cluster: &mut Cluster, cx: &mut Cx) {
    let (now, me, has_lease) = (cx.now, cluster.me(), cluster.lease_fresh(cx));
    let leases = &mut cluster.peer_leases;
    leases.own_since = has_lease.then(|| leases.own_since.unwrap_or(now));
    leases.holders.retain(|_, said| !has_lease && now.since(*said) < BELIEVE_FOR);
    leases.lacking.retain(|_, said| now.since(*said) < BELIEVE_FOR);
    if has_lease || !cluster.readiness.was_ready() || now < leases.next_question {
        return;
    }
    leases.next_question = now + HEARTBEAT_EVERY;
    leases.lacking.insert(me, now);
    let asked = cluster.network.peers.iter().filter(|(_, peer)| peer.supports >= MachineVersion::LEASE_HANDOVERS);
    for member in asked.map(|(member, _)| member).collect::<Vec<_>>() {
        cluster.network.send(member, PeerMessage::LacksLease, cx);
    }
}

/// Called when another member says that it has no lease.
pub(crate) fn peer_lacks_lease(from: MemberId, cluster: &mut Cluster, cx: &mut Cx) {
    cluster.peer_leases.lacking.insert(from, cx.now);
    let since = cx.now.before(STEADY);
    let is_renewed = cluster.freshness.lease().fresh_since(since, cx.now, cluster.freshness.applied());
    if is_renewed && cluster.peer_leases.own_since.is_some_and(|began| began <= since) {
        cluster.network.send(from, PeerMessage::HasLease, cx);
    }
}
