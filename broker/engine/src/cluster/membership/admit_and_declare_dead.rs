//! Lets the leader of the metadata Raft group admit expected new members to the cluster, and declare a member's process
//! dead after a long silence.
//!
//! One run of a member's process is called a *boot*.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::meta::{
    ExpectedMember, MemberInfo, MemberLifecycle, MetaCommand, MetaMachine, MetaReply, NewMember,
};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{impossible, invariant};

use crate::cluster::Cluster;
use crate::cluster::member_identity::MemberUuid;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::metadata::requests::MetadataRequests;
use crate::cluster::network::Network;
use crate::cluster::network::peer_message::{Invite, PeerMessage};
use crate::cluster::network::peers::{Peer, Peers};
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::{LinkId, Severity};

/// A boot that was silent for this long is declared ended.
pub(crate) const ENDED_AFTER: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Admissions {
    /// The UUIDs of the blank disks that the metadata were asked to add.
    admitting: BTreeSet<u128>,
    /// The boots that the metadata were asked to end.
    ending: BTreeSet<BootId>,
    /// Each member's registered boot, and when it was last heard.
    runs_heard: BTreeMap<MemberId, (BootId, Instant)>,
}

impl Admissions {
    pub(super) fn forget_requests(&mut self) {
        self.ending.clear();
        self.admitting.clear();
    }

    pub(super) fn admit_blank_members(
        &mut self,
        metadata: Option<&MetaMachine>,
        local: &LocalMember,
        requests: &mut MetadataRequests,
        network: &mut Network,
        cx: &mut Cx,
    ) {
        let Some(meta) = metadata else { return };
        let expected = meta.cluster().map(|cluster| cluster.expected.clone()).unwrap_or_default();
        let mut admit = Vec::new();
        let mut invite = Vec::new();
        for (link, hello) in network.peers.greeted().filter(|(_, hello)| hello.cluster_id.is_none()) {
            let uuid = MemberUuid(hello.uuid).to_string();
            let Some(wanted) = expected.iter().find(|member| member.name == hello.name) else { continue };
            match meta.member_by_uuid(&uuid) {
                Some(member) => invite.push((link, member)),
                None if self.admitting.contains(&hello.uuid) => {}
                // If two processes have the same name, the one that belongs to the cluster keeps the name while it
                // answers.
                None if self.is_name_taken(&hello.name, local.me(), metadata, &network.peers, cx) => {}
                None => admit.push((link, hello.uuid, wanted.clone(), uuid)),
            }
        }
        for (link, member) in invite {
            send_invite(link, member, metadata, local, cx);
        }
        for (link, raw, wanted, uuid) in admit {
            self.admitting.insert(raw);
            let member = NewMember { uuid, name: wanted.name, zone: wanted.zone, address: wanted.address, boot: None };
            requests.ask(MetaCommand::AddMember { member }, Waiter::Admit(link), network);
        }
    }

    /// Tells whether the name belongs to a member that answers, or whose boot may still deliver messages. A new member
    /// must not replace such a member.
    fn is_name_taken(&self, name: &str, me: MemberId, metadata: Option<&MetaMachine>, peers: &Peers, cx: &Cx) -> bool {
        let Some(meta) = metadata else { return false };
        let answers = |id: MemberId| id == me || peers.get(id).is_some_and(|peer| !peer.suspected);
        let may_serve = |id: MemberId, boot: BootId| {
            let heard = self.runs_heard.get(&id).filter(|(run, _)| *run == boot);
            heard.is_none_or(|(_, heard)| cx.now.since(*heard) < ENDED_AFTER)
        };
        let is_named = |(id, info): &(MemberId, &MemberInfo)| {
            let says = if *id == me { Some(&cx.config.name) } else { peers.get(*id).map(|peer| &peer.name) };
            info.lifecycle == MemberLifecycle::Present && (info.name == name || says.is_some_and(|says| says == name))
        };
        let mut named = meta.members().filter(is_named);
        named.any(|(id, info)| answers(id) || info.boot.is_some_and(|boot| may_serve(id, boot)))
    }

    /// Declares registered boots ended that were silent for [`ENDED_AFTER`]. Heartbeats of a later boot of the same
    /// member do not count, because they show that the registered boot is over.
    pub(super) fn end_silent_boots(
        &mut self,
        metadata: Option<&MetaMachine>,
        requests: &mut MetadataRequests,
        network: &mut Network,
        cx: &mut Cx,
    ) {
        let (now, me) = (cx.now, network.me());
        let Some(meta) = metadata else { return };
        let runs = meta.members().filter_map(|(member, info)| Some((member, info.boot?)));
        let runs: Vec<(MemberId, BootId)> = runs.filter(|(member, _)| *member != me).collect();
        self.runs_heard.retain(|member, _| runs.iter().any(|(other, _)| other == member));
        for (member, boot) in runs {
            let heard = network.peers.get(member).filter(|peer| peer.boot == boot).map(Peer::last_heard);
            let run = self.runs_heard.entry(member).or_insert((boot, now));
            if run.0 != boot {
                *run = (boot, now);
            }
            run.1 = heard.map_or(run.1, |heard| heard.max(run.1));
            if now.since(run.1) >= ENDED_AFTER && self.ending.insert(boot) {
                let name = meta.member(member).map_or("", |info| info.name.as_str());
                let text =
                    format!("member {name} has been silent for 10 s: declaring it dead, which ends its sessions");
                cx.event(Severity::Warning, text);
                requests.ask(MetaCommand::BootEnded { boot }, Waiter::Nobody, network);
            }
        }
    }
}

impl Cluster {
    /// Renames members whose disks were moved, for example after a forced recovery. The disk decides which member a
    /// process is, but the name comes from the configuration of the process. If that name is expected and no member in
    /// the metadata has it, the member gets this name with its address and zone. A blank disk can then join under the
    /// member's previous name.
    pub(super) fn name_members(&mut self, cx: &Cx) {
        invariant!(
            self.leaders.leads(RaftGroupId::META) && self.lease_fresh(cx),
            "only a proven leader renames members"
        );
        let Some(meta) = self.metadata() else { return };
        let Some(cluster) = meta.cluster() else { return };
        let names =
            self.network.peers.greeted().filter_map(|(_, hello)| Some((hello.member?, hello.boot, &hello.name)));
        let renamed =
            names.chain([(self.me(), self.local.boot(), &cx.config.name)]).filter_map(|(member, boot, name)| {
                // Only the registered boot counts, because another boot may run on a copy of the disk.
                let info = meta.member(member).filter(|info| info.boot == Some(boot) && info.name != *name)?;
                let wanted = cluster.expected.iter().find(|wanted| wanted.name == *name)?;
                let is_free =
                    info.lifecycle == MemberLifecycle::Present && meta.members().all(|(_, other)| other.name != *name);
                let (uuid, ExpectedMember { name, address, zone }) = (info.uuid.clone(), wanted.clone());
                is_free.then_some(NewMember { uuid, name, zone, address, boot: None })
            });
        for member in renamed.collect::<Vec<_>>() {
            self.ask_metadata(MetaCommand::AddMember { member }, Waiter::Nobody);
        }
    }
}

pub(crate) fn admitted(
    link: LinkId,
    reply: MetaReply,
    metadata: Option<&MetaMachine>,
    local: &LocalMember,
    cx: &mut Cx,
) {
    match reply {
        MetaReply::MemberAdded { member } => send_invite(link, member, metadata, local, cx),
        other => cx.event(Severity::Error, format!("a member could not be admitted: {other:?}")),
    }
}

fn send_invite(link: LinkId, member: MemberId, metadata: Option<&MetaMachine>, local: &LocalMember, cx: &mut Cx) {
    let Some(meta) = metadata else { return };
    let Some(cluster) = meta.cluster() else {
        impossible!("metadata are used only once they describe a cluster");
        return;
    };
    let wanted = meta.group(RaftGroupId::META).and_then(|group| group.target.replica_on(member));
    let Some(replica) = wanted else { return };
    let invite = Invite {
        cluster_id: cluster.cluster_id.clone(),
        cluster_epoch: cluster.epoch,
        member,
        incarnation: local.metadata_incarnation(),
        generation: replica.generation,
        peers: meta.members().map(|(_, member)| member.address.clone()).collect(),
    };
    cx.send_on(link, &PeerMessage::Invite(invite));
}
