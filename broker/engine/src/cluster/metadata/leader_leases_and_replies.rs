//! Grants read leases to members, on the leader of the metadata Raft group. Also delays the reply to each metadata
//! write until all lease holders have applied the write.
//!
//! A lease thus proves that a member's copy of the metadata is up to date.

use std::collections::VecDeque;

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::meta::{MemberInfo, MetaEffect, MetaMachine};
use holdfast_machines::{impossible, invariant, planted_bug};

use crate::cluster::Cluster;
use crate::cluster::membership::admit_and_declare_dead::Admissions;
use crate::cluster::metadata::freshness_leases::LeaseGranter;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::replicas::Replicas;
use crate::cx::Cx;
use crate::io::Severity;

pub(crate) struct MetaLeader {
    granter: LeaseGranter,
    /// Effects of group 0 that gateways have not been sent yet, each with the index of its log entry. `release_visible`
    /// sends them.
    owed_effects: VecDeque<(u64, MetaEffect)>,
}

impl MetaLeader {
    pub(crate) fn new(boot: BootId) -> Self {
        Self { granter: LeaseGranter::of(boot), owed_effects: VecDeque::new() }
    }

    /// Asks the voters whether they still follow this leader. Leadership is handed over if they answer too slowly,
    /// because the clients of all members would have to wait.
    pub(super) fn prove_leases(&mut self, replicas: &mut Replicas, network: &mut Network, cx: &mut Cx) {
        if self.granter.is_round_due(cx.now) {
            let voters = replicas.metadata_voters();
            let is_heard = |voter: MemberId| network.peers.get(voter).is_none_or(|peer| !peer.suspected);
            let in_touch = voters.iter().filter(|voter| is_heard(**voter)).count() > voters.len() / 2;
            if let Some(round) = self.granter.begin_round(cx.now, in_touch) {
                for voter in voters {
                    network.send_or_take(voter, PeerMessage::LeaseProbe { round }, cx);
                }
            }
        }
        let left_slow_links = replicas.hosts().and_then(|host| host.left_slow_links());
        let is_too_slow = self.granter.is_too_slow(left_slow_links, cx.now);
        if is_too_slow && replicas.hosts_mut().is_some_and(|host| host.hand_over(RaftGroupId::META)) {
            self.granter.hands_over(cx.now);
            let text =
                "the other members respond too slowly to this one: transferring leadership of the metadata group";
            cx.event(Severity::Warning, text.into());
        }
    }

    /// Queues a request for a lease, but only if it comes from the registered boot of a member. Changes of the metadata
    /// do not wait for other boots, so other boots must not get a lease.
    pub(crate) fn lease_request(
        &mut self,
        from: MemberId,
        round: u64,
        applied: u64,
        boot: BootId,
        metadata: Option<&MetaMachine>,
    ) {
        if metadata.and_then(|meta| meta.member(from)).is_some_and(|member| member.boot == Some(boot)) {
            self.granter.request(from, round, applied);
        }
    }

    /// Keeps an effect until [`Cluster::release_visible`] sends it to its gateway.
    pub(crate) fn defer_effect(&mut self, index: u64, effect: MetaEffect) {
        invariant!(!matches!(effect, MetaEffect::Changed { .. }), "each member learns of changes from its own replica");
        self.owed_effects.push_back((index, effect));
    }

    pub(crate) fn member_has_applied(&mut self, member: MemberId, index: u64) {
        self.granter.report_applied(member, index);
    }
}

impl Cluster {
    /// Sends a gateway the confirms and answers of group 0 that it may have missed.
    pub(crate) fn resend_metadata_effects(&mut self, boot: BootId, cx: &mut Cx) {
        let index = self.freshness.applied();
        let Some(meta) = self.replicas.hosts().and_then(|host| host.machine(RaftGroupId::META)?.meta()) else {
            return;
        };
        for effect in meta.state_enter() {
            match effect {
                MetaEffect::Confirm { boot: of, .. } if of == boot => self.route_meta_effect(effect, index, cx),
                MetaEffect::Reply { boot: of, .. } if of == boot => {
                    self.meta_leader.owed_effects.push_back((index, effect))
                }
                _ => {}
            }
        }
    }

    /// Answers requests whose changes every member with a usable lease has applied. Returns true if any answer was
    /// sent.
    pub(crate) fn release_visible(&mut self, cx: &mut Cx) -> bool {
        if !self.leaders.leads(RaftGroupId::META) {
            self.meta_leader.owed_effects.clear();
            return false;
        }
        if self.effect_barrier.is_closed(cx.now) {
            return false; // Wait: a barrier is about to record the place of each group in its log.
        }
        invariant!(
            self.leaders.own_term(RaftGroupId::META) == Some(self.meta_leader.granter.term()),
            "responses wait for the leases of the present term"
        );
        let (now, me, applied) = (cx.now, self.me(), self.freshness.applied());
        self.meta_leader.granter.report_applied(me, applied);
        if self.meta_leader.owed_effects.is_empty() {
            return false;
        }
        // Only members with a registered boot can still have a lease of an earlier leader.
        let runs = |(id, info): (MemberId, &MemberInfo)| info.boot.is_some().then_some(id);
        let members: Vec<MemberId> =
            self.metadata().map(|meta| meta.members().filter_map(runs).collect()).unwrap_or_default();
        let mut any = false;
        while let Some((index, effect)) = self.meta_leader.owed_effects.front() {
            let holds_back = matches!(effect, MetaEffect::Reply { .. })
                && !self.meta_leader.granter.visible_everywhere(*index, members.iter().copied(), now);
            planted_bug!(AnsweredTooEarly => let holds_back = false);
            if holds_back {
                break;
            }
            let Some((index, effect)) = self.meta_leader.owed_effects.pop_front() else { break };
            self.route_meta_effect(effect, index, cx);
            any = true;
        }
        any
    }

    fn route_meta_effect(&mut self, effect: MetaEffect, index: u64, cx: &mut Cx) {
        let boot = match &effect {
            MetaEffect::Confirm { boot, .. }
            | MetaEffect::SequenceGap { boot, .. }
            | MetaEffect::Ended { boot }
            | MetaEffect::Reply { boot, .. } => *boot,
            MetaEffect::Changed { .. } => return impossible!("no gateway is owed a change of the metadata"),
        };
        if let Some(member) = self.member_of_boot(boot) {
            self.network.send_or_take(member, PeerMessage::MetaEffect { effect, index }, cx);
        }
    }

    pub(crate) fn lease_probe_ack(
        &mut self,
        from: MemberId,
        round: u64,
        term: u64,
        fenced: &[RaftGroupId],
        cx: &mut Cx,
    ) {
        let Some(status) = self.replicas.hosts().and_then(|host| host.status(RaftGroupId::META)) else { return };
        if !status.me_leading || status.term != self.meta_leader.granter.term() {
            return;
        }
        let voter_sets = self.replicas.hosts().map_or_else(Vec::new, |host| host.voter_sets(RaftGroupId::META));
        for (member, round) in
            self.meta_leader.granter.acknowledged(from, round, term, &voter_sets, status.commit, cx.now)
        {
            let knows_fences = self.network.peers.get(member).map_or(Some(true), |peer| peer.knows_fences);
            let fenced = match knows_fences {
                // Wait for the member's hello, which tells whether its build understands leases with fenced groups.
                None if !fenced.is_empty() => continue,
                None | Some(false) => Vec::new(),
                Some(true) => fenced.to_vec(),
            };
            self.network.send_or_take(member, PeerMessage::LeaseGrant { round, commit: status.commit, fenced }, cx);
        }
    }

    pub(crate) fn lead_metadata(&mut self, term: u64, cx: &Cx) {
        invariant!(self.leaders.own_term(RaftGroupId::META) == Some(term), "only the leader of group 0 grants leases");
        self.meta_leader.granter.lead(term, cx.now);
        self.meta_leader.owed_effects.clear();
        self.admissions = Admissions::default();
    }
}
