//! Tracks whether this member's copy of the cluster's metadata is up to date.
//!
//! It keeps the last applied Raft index, and the lease that the leader of the metadata Raft group has granted to this
//! member.

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};

use crate::cluster::Cluster;
use crate::cluster::metadata::freshness_leases::{LeaseHolder, OUTAGE};
use crate::cluster::metadata::repeated_declarations::Visibility;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::Severity;

pub(crate) struct Freshness {
    lease: LeaseHolder,
    applied: u64,
    pub(super) visibility: Visibility,
    /// Whether the leader of group 0 has yet to be told of `applied`.
    is_unreported: bool,
    /// The index at which the replay of group 0's log ends. `None` except after a start.
    replay_until: Option<u64>,
}

impl Freshness {
    pub(crate) fn new(boot: BootId) -> Self {
        Self {
            lease: LeaseHolder::of(boot),
            applied: 0,
            visibility: Visibility::default(),
            is_unreported: false,
            replay_until: None,
        }
    }

    /// The index up to which this member has applied group 0.
    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    pub(crate) fn lease(&self) -> &LeaseHolder {
        &self.lease
    }

    /// Makes the next request for a lease due at once.
    pub(crate) fn hurry(&mut self) {
        self.lease.hurry();
    }

    /// Called when an empty replica of group 0 replaces the present one.
    pub(super) fn start_over(&mut self) {
        self.applied = 0;
        self.lease.end_all();
        self.replay_until = None;
    }

    /// Tells whether this member's view of the metadata is proven fresh.
    pub(crate) fn lease_fresh(&self, cx: &Cx) -> bool {
        self.lease.fresh(cx.now, self.applied)
    }

    /// Tells whether confirms and deliveries of the group may be sent to clients. They may not while the group is
    /// fenced ([`crate::cluster::metadata::freshness_leases`]), because the group may have to continue from a single copy.
    pub(crate) fn lease_fresh_for(&self, group: RaftGroupId, cx: &Cx) -> bool {
        self.lease.fresh_for(group, cx.now, self.applied)
    }

    /// Called when a start from disk replays the log of group 0. The replay ends at the present commit index.
    pub(crate) fn replays_metadata(&mut self, replicas: &Replicas) {
        self.replay_until =
            replicas.hosts().and_then(|host| host.status(RaftGroupId::META)).map(|status| status.commit);
    }

    pub(crate) fn record_applied(&mut self, index: u64) {
        self.applied = self.applied.max(index);
        self.is_unreported = true;
    }

    pub(crate) fn is_replaying(&self) -> bool {
        self.replay_until.is_some()
    }

    /// Returns true if the entry at `index` is the last one to replay after a start.
    pub(crate) fn ends_replay(&mut self, index: u64) -> bool {
        let ends = self.replay_until.is_some_and(|until| index >= until);
        if ends {
            self.replay_until = None;
        }
        ends
    }

    /// Like [`Freshness::ends_replay`], with the index that the replica has applied. The last entries may have no
    /// effects, and are then not reported.
    pub(crate) fn is_replayed(&mut self, replicas: &Replicas) -> bool {
        let applied = replicas.hosts().map_or(0, |host| host.applied(RaftGroupId::META));
        if applied > self.applied {
            self.record_applied(applied);
        }
        self.ends_replay(applied)
    }

    pub(crate) fn lease_granted(&mut self, round: u64, commit: u64, fenced: Vec<RaftGroupId>) {
        self.lease.granted(round, commit, fenced);
    }
}

impl Cluster {
    /// Tells group 0's leader how far this member has applied group 0, if that has changed.
    pub(crate) fn report_applied(&mut self, cx: &mut Cx) {
        if !std::mem::take(&mut self.freshness.is_unreported) {
            return;
        }
        self.release_early_meta_effects(cx);
        let index = self.freshness.applied;
        if let Some((leader, _)) = self.leaders.announced(RaftGroupId::META)
            && leader != self.me()
        {
            self.network.send(leader, PeerMessage::MetaApplied { index }, cx);
        }
    }

    pub(crate) fn ask_for_lease(&mut self, cx: &mut Cx) {
        let (now, applied, boot) = (cx.now, self.freshness.applied, self.local.boot());
        if self.metadata().is_none() {
            return; // A lease is of no use without a sound replica of the metadata.
        }
        if let Some((leader, _)) = self.leaders.announced(RaftGroupId::META)
            && let Some(round) = self.freshness.lease.due(now)
        {
            self.network.send_or_take(leader, PeerMessage::LeaseRequest { round, applied, boot }, cx);
        }
    }

    /// On the leader of group 0: runs the rounds that prove leases. On every member: reports gaps between leases.
    pub(crate) fn tick_leases(&mut self, cx: &mut Cx) {
        let (now, applied) = (cx.now, self.freshness.applied);
        if self.metadata().is_none() {
            return; // A lease is of no use without a sound replica of the metadata.
        }
        self.freshness.visibility.tick(applied, now);
        if self.leaders.leads(RaftGroupId::META) {
            self.meta_leader.prove_leases(&mut self.replicas, &mut self.network, cx);
        }
        if !self.freshness.is_replaying() && self.freshness.lease.outage_began(now, applied) {
            let text = format!(
                "this member has had no quorum for {} s, so its clients wait: start the other members, or check the \
                 network and the disks",
                OUTAGE.as_millis() / 1000
            );
            cx.event(Severity::Warning, text);
        }
        if let Some(gap) = self.freshness.lease.gap_that_ended(now, applied) {
            let gap = gap.as_millis();
            let text = format!("clients of this member waited {gap} ms: its metadata lease was not renewed in time");
            cx.event(Severity::Warning, text);
        }
    }
}

pub(crate) fn lease_probe(from: MemberId, round: u64, replicas: &Replicas, network: &mut Network, cx: &mut Cx) {
    let term = replicas.hosts().and_then(|host| host.status(RaftGroupId::META)).map(|status| status.term);
    if let Some(term) = term {
        network.send_or_take(from, PeerMessage::LeaseProbeAck { round, term }, cx);
    }
}
