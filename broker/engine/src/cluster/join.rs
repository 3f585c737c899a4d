//! How a blank member joins a cluster, and how a member registers its boot. The leader of group 0 also admits expected
//! members here, and declares silent boots ended.

use bytes::Bytes;
use holdfast_journal::{Batch, BatchId, Op};
use holdfast_queue::AnyMachine;
use holdfast_queue::ids::{BootId, GroupId, Incarnation, MemberId};
use holdfast_queue::meta::{ExpectedMember, MemberInfo, MetaCommand, MetaMachine, MetaReply, NewMember, Standing};
use holdfast_queue::time::{Duration, Instant};
use holdfast_replica::{GroupBirth, HostConfig, group_key};

use crate::cluster::Cluster;
use crate::cluster::hosts::Hosts;
use crate::cluster::identity::{MemberUuid, Membership};
use crate::cluster::peer_message::{Invite, PeerMessage};
use crate::cluster::peers::Peer;
use crate::cluster::to_self::ToSelf;
use crate::cx::Cx;
use crate::seam::{LinkId, Output, Severity};
use crate::waiting::Waiter;

/// A boot that was silent for this long is declared ended.
pub(crate) const ENDED_AFTER: Duration = Duration::from_secs(10);
const CARE_EVERY: Duration = Duration::from_millis(250);
/// This bit marks the batches that the member writes before it has [`Hosts`]. Batch numbers from `Hosts` never have the
/// bit, so the two kinds cannot be confused.
const OWN_BATCH: u64 = 1 << 63;
const FIRST_EPOCH: u64 = 1;

/// The next step once an identity is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterIdentity {
    Nothing,
    /// Announce the new membership on all links.
    Joined,
    /// Register the boot, because the member now counts as one that has had the metadata.
    Settled,
}

/// The hash of the cluster's id in envelopes.
fn cluster_hash(cluster_id: &str) -> u64 {
    // FNV-1a is the same in all builds. A collision does no harm, since the hello compares the ids themselves.
    cluster_id.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

impl Cluster {
    /// This member's Raft id, or 0 if it belongs to no cluster.
    pub(crate) fn me(&self) -> MemberId {
        self.identity.membership.as_ref().map_or(MemberId(0), |own| own.member)
    }

    /// Group 0 has one incarnation for each cluster epoch.
    pub(crate) fn metadata_incarnation(&self) -> Incarnation {
        self.identity.membership.as_ref().map_or(Incarnation::default(), |own| own.meta_incarnation)
    }

    /// Creates the [`Hosts`], once the cluster and this member's id are known.
    pub(crate) fn start_host(&mut self, cx: &mut Cx) {
        let Some(own) = self.identity.membership.as_ref() else { return };
        let keeps_for_archive = cx.config.archive.as_ref().is_some_and(|archive| archive.continuous);
        let config =
            HostConfig { cluster: cluster_hash(&own.cluster_id), keeps_for_archive, ..cx.config.replication.clone() };
        let seed = cx.rng.next_u64();
        let mut host = Hosts::new(cx.config.workers, config, own.member, seed, &self.reader, cx.now);
        // Tell the replica hosts which members are known already. Otherwise, the hosts would take another member's next
        // restart for its first start, and would not notice that it leads no group any more.
        for (member, peer) in self.peers.iter() {
            host.member_returned(member, peer.boot, cx.now);
            if peer.suspected {
                host.member_suspected(member, cx.now);
            }
        }
        self.host = Some(host);
    }

    pub(crate) fn write_identity(&mut self, after: AfterIdentity, cx: &mut Cx) {
        let bytes = Bytes::from(self.identity.encode());
        let batch = match self.host.as_mut() {
            Some(host) => host.write_identity(bytes),
            None => {
                self.own_batches += 1;
                let id = BatchId(OWN_BATCH | self.own_batches);
                cx.outputs.push_back(Output::Journal(Batch { id, ops: vec![Op::Identity(bytes)] }));
                id
            }
        };
        self.identity_writes.push((batch, after));
    }

    /// Takes the steps that waited for a durable identity, if the batch contains one.
    pub(crate) fn identity_written(&mut self, batch: BatchId, cx: &mut Cx) {
        let writes = std::mem::take(&mut self.identity_writes);
        let (done, waiting): (Vec<_>, Vec<_>) = writes.into_iter().partition(|(id, _)| *id == batch);
        self.identity_writes = waiting;
        if done.iter().any(|(_, after)| *after == AfterIdentity::Joined) {
            self.greet_again(cx);
            self.dial_members(cx);
        }
        if done.iter().any(|(_, after)| *after == AfterIdentity::Settled) {
            self.next_care = cx.now;
        }
    }

    /// Records in the identity that this member has the metadata. From then on, a disk without group 0 counts as one
    /// that has lost its log. The boot is registered only once this record is durable, because other members then rely
    /// on the disk.
    fn settle_in(&mut self, cx: &mut Cx) {
        let has_metadata = self.metadata().is_some();
        if let Some(own) = self.identity.membership.as_mut().filter(|own| own.joining && has_metadata) {
            own.joining = false;
            self.write_identity(AfterIdentity::Settled, cx);
        }
    }

    /// Tells whether the durable identity records that this member has had the metadata.
    fn is_settled(&self) -> bool {
        self.identity.membership.as_ref().is_some_and(|own| !own.joining)
            && !self.identity_writes.iter().any(|(_, after)| *after == AfterIdentity::Settled)
    }

    pub(crate) fn found_cluster(&mut self, cluster_id: String, peers: Vec<String>, cx: &mut Cx) {
        let member = MemberId(1);
        self.identity.membership = Some(Membership {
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
        self.create_metadata(cx);
    }

    /// Creates group 0 with this member as its only voter, in the same batch as the identity.
    pub(crate) fn create_metadata(&mut self, cx: &mut Cx) {
        let me = self.me();
        let birth = GroupBirth {
            key: group_key(GroupId::META, self.metadata_incarnation()),
            voters: vec![me],
            learners: Vec::new(),
            leader: Some(me),
            machine: AnyMachine::Meta(MetaMachine::new().of_version(cx.config.supports)),
        };
        let now = cx.now;
        if let Some(host) = self.host.as_mut()
            && let Err(error) = host.create_group(birth, now)
        {
            cx.event(Severity::Error, format!("group 0 cannot be made: {error}"));
        }
    }

    pub(crate) fn join_only(&mut self, clusters: Option<Vec<String>>) {
        self.joins_only = clusters;
    }

    pub(crate) fn invited(&mut self, link: LinkId, invite: Invite, cx: &mut Cx) {
        if let Some(own) = &self.identity.membership {
            if own.cluster_id != invite.cluster_id || own.member != invite.member {
                let reason = format!("this member belongs to cluster {} as member {}", own.cluster_id, own.member);
                cx.send_on(link, &PeerMessage::Refused { reason });
            }
            return;
        }
        if self.joins_only.as_ref().is_some_and(|clusters| !clusters.contains(&invite.cluster_id)) {
            if self.declined.replace(invite.cluster_id.clone()).as_ref() != Some(&invite.cluster_id) {
                let text = format!(
                    "cluster {} invites this member, which reads an archive and stays out; DELETE /v1/source lets it join",
                    invite.cluster_id
                );
                cx.event(Severity::Warning, text);
            }
            return;
        }
        cx.event(Severity::Info, format!("joining cluster {} as member {}", invite.cluster_id, invite.member));
        self.identity.membership = Some(Membership {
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
        if self.is_settled()
            || self.is_metadata_lost()
            || !self.cluster_is_there()
            || self.host.as_ref().is_none_or(|host| host.key(GroupId::META).is_some())
        {
            return;
        }
        self.join_metadata(self.metadata_incarnation(), cx);
    }

    /// Tells whether another member of this cluster is linked.
    pub(crate) fn cluster_is_there(&self) -> bool {
        let own = self.identity.membership.as_ref().map(|own| &own.cluster_id);
        own.is_some() && self.peers.greeted().any(|(_, hello)| hello.cluster_id.as_ref() == own)
    }

    /// Registers this boot, once this member is in the metadata.
    pub(crate) fn register_boot(&mut self) {
        let (me, boot) = (self.me(), self.boot);
        let shown = self.metadata().and_then(|meta| meta.member(me)).map(|member| member.boot);
        if self.boot_asked == Some(boot) || shown.is_none() || shown == Some(Some(boot)) {
            return;
        }
        if self.meta_replay_until.is_none() && self.is_settled() {
            self.asks_for_boot();
            self.ask_metadata(MetaCommand::BootStarted { member: me, boot }, Waiter::BootStarted(boot));
        }
    }

    /// Begins a new boot if this one was already declared ended.
    pub(crate) fn boot_registered(&mut self, boot: BootId, reply: MetaReply) {
        if boot == self.boot && matches!(reply, MetaReply::Refused { .. }) {
            return self.to_self.push_back(ToSelf::BootIsOver(boot));
        }
        self.lease.hurry();
    }

    /// Called after a hello. The next tick checks the members, because a blank one may now be admitted.
    pub(crate) fn greeted(&mut self) {
        self.next_care = Instant(0);
    }

    /// On every member: continues joining, and registers the boot. On the leader of group 0: admits expected members,
    /// and declares silent boots ended. Returns true on that leader if the check was due.
    pub(crate) fn care_for_members(&mut self, cx: &mut Cx) -> bool {
        if cx.now < self.next_care {
            return false;
        }
        self.next_care = cx.now + CARE_EVERY;
        self.join_again(cx);
        self.settle_in(cx);
        self.register_boot();
        if !self.led.contains_key(&GroupId::META) || !self.lease_fresh(cx) {
            return false;
        }
        self.name_members(cx);
        self.admit_blank_members(cx);
        self.end_silent_boots(cx);
        true
    }

    /// Renames members whose disks were moved, for example after a forced recovery. The disk decides which member a
    /// process is, but the name comes from the configuration of the process. If that name is expected and no member in
    /// the metadata has it, the member gets this name with its address and zone. A blank disk can then join under the
    /// member's previous name.
    fn name_members(&mut self, cx: &Cx) {
        let Some(meta) = self.metadata() else { return };
        let Some(cluster) = meta.cluster() else { return };
        let names = self.peers.greeted().filter_map(|(_, hello)| Some((hello.member?, hello.boot, &hello.name)));
        let renamed = names.chain([(self.me(), self.boot, &cx.config.name)]).filter_map(|(member, boot, name)| {
            // Only the registered boot counts, because another boot may run on a copy of the disk.
            let info = meta.member(member).filter(|info| info.boot == Some(boot) && info.name != *name)?;
            let wanted = cluster.expected.iter().find(|wanted| wanted.name == *name)?;
            let is_free = info.standing == Standing::Present && meta.members().all(|(_, other)| other.name != *name);
            let (uuid, ExpectedMember { name, address, zone }) = (info.uuid.clone(), wanted.clone());
            is_free.then_some(NewMember { uuid, name, zone, address, boot: None })
        });
        for member in renamed.collect::<Vec<_>>() {
            self.ask_metadata(MetaCommand::AddMember { member }, Waiter::Nobody);
        }
    }

    fn admit_blank_members(&mut self, cx: &mut Cx) {
        let Some(meta) = self.metadata() else { return };
        let expected = meta.cluster().map(|cluster| cluster.expected.clone()).unwrap_or_default();
        let mut admit = Vec::new();
        let mut invite = Vec::new();
        for (link, hello) in self.peers.greeted().filter(|(_, hello)| hello.cluster_id.is_none()) {
            let uuid = MemberUuid(hello.uuid).to_string();
            let Some(wanted) = expected.iter().find(|member| member.name == hello.name) else { continue };
            match meta.member_by_uuid(&uuid) {
                Some(member) => invite.push((link, member)),
                None if self.admitting.contains(&hello.uuid) => {}
                // If two processes have the same name, the one that belongs to the cluster keeps the name while it
                // answers.
                None if self.is_name_taken(&hello.name, cx) => {}
                None => admit.push((link, hello.uuid, wanted.clone(), uuid)),
            }
        }
        for (link, member) in invite {
            self.invite(link, member, cx);
        }
        for (link, raw, wanted, uuid) in admit {
            self.admitting.insert(raw);
            let member = NewMember { uuid, name: wanted.name, zone: wanted.zone, address: wanted.address, boot: None };
            self.ask_metadata(MetaCommand::AddMember { member }, Waiter::Admit(link));
        }
    }

    /// Tells whether the name belongs to a member that answers, or whose boot may still deliver messages. A new member
    /// must not replace such a member.
    fn is_name_taken(&self, name: &str, cx: &Cx) -> bool {
        let Some(meta) = self.metadata() else { return false };
        let answers = |id: MemberId| id == self.me() || self.peers.get(id).is_some_and(|peer| !peer.suspected);
        let may_serve = |id: MemberId, boot: BootId| {
            let heard = self.runs_heard.get(&id).filter(|(run, _)| *run == boot);
            heard.is_none_or(|(_, heard)| cx.now.since(*heard) < ENDED_AFTER)
        };
        let is_named = |(id, info): &(MemberId, &MemberInfo)| {
            let says =
                if *id == self.me() { Some(&cx.config.name) } else { self.peers.get(*id).map(|peer| &peer.name) };
            info.standing == Standing::Present && (info.name == name || says.is_some_and(|says| says == name))
        };
        let mut named = meta.members().filter(is_named);
        named.any(|(id, info)| answers(id) || info.boot.is_some_and(|boot| may_serve(id, boot)))
    }

    pub(crate) fn admitted(&self, link: LinkId, reply: MetaReply, cx: &mut Cx) {
        match reply {
            MetaReply::MemberAdded { member } => self.invite(link, member, cx),
            other => cx.event(Severity::Error, format!("a member could not be admitted: {other:?}")),
        }
    }

    fn invite(&self, link: LinkId, member: MemberId, cx: &mut Cx) {
        let Some(meta) = self.metadata() else { return };
        let Some(cluster) = meta.cluster() else { return };
        let wanted = meta.group(GroupId::META).and_then(|group| group.target.replica_on(member));
        let Some(replica) = wanted else { return };
        let invite = Invite {
            cluster_id: cluster.cluster_id.clone(),
            cluster_epoch: cluster.epoch,
            member,
            incarnation: self.metadata_incarnation(),
            generation: replica.generation,
            peers: meta.members().map(|(_, member)| member.address.clone()).collect(),
        };
        cx.send_on(link, &PeerMessage::Invite(invite));
    }

    /// Declares registered boots ended that were silent for [`ENDED_AFTER`]. Heartbeats of a later boot of the same
    /// member do not count, because they show that the registered boot is over.
    fn end_silent_boots(&mut self, cx: &mut Cx) {
        let (now, me) = (cx.now, self.me());
        let Some(meta) = self.metadata() else { return };
        let runs = meta.members().filter_map(|(member, info)| Some((member, info.boot?)));
        let runs: Vec<(MemberId, BootId)> = runs.filter(|(member, _)| *member != me).collect();
        self.runs_heard.retain(|member, _| runs.iter().any(|(other, _)| other == member));
        for (member, boot) in runs {
            let heard = self.peers.get(member).filter(|peer| peer.boot == boot).map(Peer::last_heard);
            let run = self.runs_heard.entry(member).or_insert((boot, now));
            if run.0 != boot {
                *run = (boot, now);
            }
            run.1 = heard.map_or(run.1, |heard| heard.max(run.1));
            if now.since(run.1) >= ENDED_AFTER && self.ending.insert(boot) {
                cx.event(Severity::Warning, format!("boot {boot} was not heard for 10 s: declaring it over"));
                self.ask_metadata(MetaCommand::BootEnded { boot }, Waiter::Nobody);
            }
        }
    }

    /// Sets the member ready once it is registered and its replicas have applied the commit index that they had at the
    /// start.
    pub(crate) fn check_ready(&mut self, cx: &mut Cx) {
        if self.was_ready || !self.lease_fresh(cx) || self.is_asking_store(cx) {
            return;
        }
        let Some(host) = self.host.as_ref() else { return };
        self.ready_at.retain(|group, commit| host.is_present(*group) && host.applied(*group) < *commit);
        if self.registered() && self.ready_at.is_empty() {
            self.was_ready = true;
            cx.event(Severity::Info, "ready".into());
        }
    }

    /// How long a write takes until it is durable: the usual time, or the age of the oldest unfinished write if that is
    /// more.
    pub(crate) fn write_time(&self, cx: &Cx) -> Duration {
        self.host.as_ref().map_or(Duration::ZERO, |host| host.usual_write_time().max(host.oldest_write_age(cx.now)))
    }

    pub(crate) fn oldest_write_age_ms(&self, cx: &Cx) -> u64 {
        self.host.as_ref().map_or(0, |host| host.oldest_write_age(cx.now).as_millis() as u64)
    }

    pub(crate) fn begin_new_run(&mut self, cx: &mut Cx) {
        self.boot = BootId(cx.rng.next_u64());
        self.forget_questions();
        // Requests that the old boot sent to the metadata may be lost, so they must be made again.
        self.ending.clear();
        self.admitting.clear();
        self.boot_asked = None;
    }

    pub(crate) fn asks_for_boot(&mut self) {
        self.boot_asked = Some(self.boot);
    }
}
