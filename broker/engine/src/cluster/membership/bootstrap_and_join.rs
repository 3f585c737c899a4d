//! Lets a member with an empty disk bootstrap a new cluster or join an existing one.
//!
//! Also registers each start of this member's process (a *boot*) in the cluster's metadata.

use holdfast_journal::BatchId;
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId};
use holdfast_machines::meta::{MetaCommand, MetaReply};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::member_identity::Membership;
use crate::cluster::membership::local_identity::{AfterIdentity, LocalMember};
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::{Invite, PeerMessage};
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::{LinkId, Severity};

const MAINTAIN_EVERY: Duration = Duration::from_millis(250);
const FIRST_EPOCH: u64 = 1;

pub(crate) struct JoinState {
    /// See [`crate::Input::JoinsOnly`].
    joins_only: Option<Vec<String>>,
    /// The cluster whose invitation was last declined.
    declined: Option<String>,
    /// The boot that the metadata were last asked to register.
    boot_asked: Option<BootId>,
    /// When [`Cluster::maintain_membership`] is next due.
    next_maintenance: Instant,
}

impl JoinState {
    pub(crate) fn new(now: Instant) -> Self {
        Self { joins_only: None, declined: None, boot_asked: None, next_maintenance: now }
    }

    pub(crate) fn join_only(&mut self, clusters: Option<Vec<String>>) {
        self.joins_only = clusters;
    }

    /// Called after a hello. The next tick checks the members, because a blank one may now be admitted.
    pub(crate) fn greeted(&mut self) {
        self.next_maintenance = Instant(0);
    }

    pub(crate) fn asks_for_boot(&mut self, local: &LocalMember) {
        self.boot_asked = Some(local.boot());
    }
}

impl Cluster {
    /// Takes the steps that waited for a durable identity, if the batch contains one.
    pub(crate) fn identity_written(&mut self, batch: BatchId, cx: &mut Cx) {
        let done = self.local.written(batch);
        if done.contains(&AfterIdentity::Joined) {
            self.resend_hello(cx);
            self.dial_members(cx);
        }
        if done.contains(&AfterIdentity::Settled) {
            self.joining.next_maintenance = cx.now;
        }
    }

    pub(crate) fn bootstrap_cluster(&mut self, cluster_id: String, peers: Vec<String>, cx: &mut Cx) {
        let member = MemberId(1);
        self.local.become_member(Membership {
            cluster_id,
            cluster_epoch: FIRST_EPOCH,
            meta_incarnation: Incarnation::default(),
            member,
            joining: true,
            meta_generation: 0,
            peers,
        });
        self.start_host(cx);
        self.write_identity(AfterIdentity::Joined, cx);
        self.replicas.create_metadata(&self.local, cx);
    }

    pub(crate) fn invited(&mut self, link: LinkId, invite: Invite, cx: &mut Cx) {
        if let Some(own) = &self.local.identity().membership {
            if own.cluster_id != invite.cluster_id || own.member != invite.member {
                let reason = format!("this member belongs to cluster {} as member {}", own.cluster_id, own.member);
                cx.send_on(link, &PeerMessage::Refused { reason });
            }
            return;
        }
        if self.joining.joins_only.as_ref().is_some_and(|clusters| !clusters.contains(&invite.cluster_id)) {
            if self.joining.declined.replace(invite.cluster_id.clone()).as_ref() != Some(&invite.cluster_id) {
                let text = format!(
                    "cluster {} invites this member, which reads an archive and stays out; DELETE /v1/source lets it join",
                    invite.cluster_id
                );
                cx.event(Severity::Warning, text);
            }
            return;
        }
        cx.event(Severity::Info, format!("joining cluster {} as member {}", invite.cluster_id, invite.member));
        self.local.become_member(Membership {
            cluster_id: invite.cluster_id,
            cluster_epoch: invite.cluster_epoch,
            meta_incarnation: invite.incarnation,
            member: invite.member,
            joining: true,
            meta_generation: invite.generation,
            peers: invite.peers,
        });
        self.start_host(cx);
        self.write_identity(AfterIdentity::Joined, cx);
        self.join_metadata(invite.incarnation, cx);
    }

    /// Joins group 0 again if this member crashed after it wrote its identity, but before it had a replica of group 0.
    /// Other members then have the metadata.
    fn join_again(&mut self, cx: &mut Cx) {
        if self.local.is_settled()
            || self.is_metadata_lost()
            || !self.local.has_connected_peer(&self.network.peers)
            || self.replicas.hosts().is_none_or(|host| host.key(RaftGroupId::META).is_some())
        {
            return;
        }
        self.join_metadata(self.local.metadata_incarnation(), cx);
    }

    /// Registers this boot, once this member is in the metadata.
    fn register_boot(&mut self) {
        let (me, boot) = (self.me(), self.local.boot());
        let shown = self.metadata().and_then(|meta| meta.member(me)).map(|member| member.boot);
        if self.joining.boot_asked == Some(boot) || shown.is_none() || shown == Some(Some(boot)) {
            return;
        }
        if !self.freshness.is_replaying() && self.local.is_settled() {
            self.joining.asks_for_boot(&self.local);
            self.ask_metadata(MetaCommand::BootStarted { member: me, boot }, Waiter::BootStarted(boot));
        }
    }

    /// Begins a new boot if this one was already declared ended.
    pub(crate) fn boot_registered(&mut self, boot: BootId, reply: MetaReply) {
        if boot == self.local.boot() && matches!(reply, MetaReply::Refused { .. }) {
            return self.network.send_to_self(ToSelf::BootIsOver(boot));
        }
        self.freshness.hurry();
    }

    /// On every member: continues joining, and registers the boot. On the leader of group 0: admits expected members,
    /// and declares silent boots ended. Returns true on that leader if the check was due.
    pub(crate) fn maintain_membership(&mut self, cx: &mut Cx) -> bool {
        if cx.now < self.joining.next_maintenance {
            return false;
        }
        self.joining.next_maintenance = cx.now + MAINTAIN_EVERY;
        self.join_again(cx);
        self.local.settle_in(&mut self.replicas, cx);
        self.register_boot();
        if !self.leaders.leads(RaftGroupId::META) || !self.lease_fresh(cx) {
            return false;
        }
        self.name_members(cx);
        self.admissions.admit_blank_members(
            self.replicas.metadata(),
            &self.local,
            &mut self.metadata_requests,
            &mut self.network,
            cx,
        );
        self.admissions.end_silent_boots(self.replicas.metadata(), &mut self.metadata_requests, &mut self.network, cx);
        true
    }

    pub(crate) fn begin_new_run(&mut self, cx: &mut Cx) {
        self.local.begin_boot(BootId(cx.rng.next_u64()));
        self.metadata_requests.forget(&self.leaders);
        // Requests that the old boot sent to the metadata may be lost, so they must be made again.
        self.admissions.forget_requests();
        self.joining.boot_asked = None;
    }
}
