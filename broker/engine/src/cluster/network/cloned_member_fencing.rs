//! Ignores cluster traffic from a clone: a broker process that was started on a copy of a member's disk, and so
//! duplicates that member's identity.
//!
//! The duplicate's votes and acknowledgements would count for a disk that never made them.
//! [`super::cloned_member_detection`] decides which process is the member.
//!
//! A doubted link stays open, so that its other end need not dial again and again. Its messages are dropped.

use std::collections::BTreeMap;

use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::member_identity::LastBoot;
use crate::cluster::membership::admit_and_declare_dead::ENDED_AFTER;
use crate::cluster::membership::local_identity::{AfterIdentity, LocalMember};
use crate::cluster::network::cloned_member_detection::{IdentitySuspicion, Incumbent, KnownPeer, SeenAt};
use crate::cluster::network::handshake::{DiskProgress, Hello, Provenance};
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::{Peer, Peers};
use crate::cluster::network::{Network, peer_connections};
use crate::cx::Cx;
use crate::io::{LinkId, LinkOrigin, Output, Severity};

/// A shorter doubt is no news. After a power failure, the earlier boot seems to be heard until it is suspected.
const REPORT_AFTER: Duration = Duration::from_millis(1_200);
/// After its start, a member knows too little to recognise a copy. Within this time, it has reached the members that
/// run, or they have denounced the copy.
const TRIED_WITHIN: Duration = Duration::from_millis(1_500);

pub(crate) struct DuplicateProcesses {
    started: Instant,
    /// The last write of this disk. Writes count only in an accepted boot, so that a copy does not catch up by running.
    sequence: u64,
    /// See [`Provenance::is_denounced`].
    is_denounced: bool,
    /// What the other members last said of their disks.
    disks: BTreeMap<MemberId, DiskProgress>,
    doubted: BTreeMap<LinkId, SuspectedDuplicate>,
}

struct SuspectedDuplicate {
    hello: Hello,
    since: Instant,
    reported: Option<IdentitySuspicion>,
    has_lost_messages: bool,
}

impl DuplicateProcesses {
    pub(crate) fn new(sequence: u64, started: Instant) -> Self {
        Self { started, sequence, is_denounced: false, disks: BTreeMap::new(), doubted: BTreeMap::new() }
    }

    pub(super) fn forget(&mut self, link: LinkId) {
        self.doubted.remove(&link);
    }

    pub(super) fn provenance(&self, local: &LocalMember, cx: &Cx) -> Provenance {
        let last = local.identity().last_boot;
        Provenance {
            disk: last.map(|last| DiskProgress { boot: last.boot, sequence: self.sequence }),
            has_moved: last.is_some_and(|last| last.site != cx.config.site),
            is_denounced: self.is_denounced,
        }
    }

    pub(crate) fn disk_advanced(&mut self, sequence: u64, local: &LocalMember) {
        if local.is_boot_recorded() {
            self.sequence = sequence;
        }
    }

    pub(super) fn send_disk_progress(&self, to: MemberId, local: &LocalMember, network: &mut Network, cx: &mut Cx) {
        if local.is_boot_recorded() && local.is_identity_durable() {
            let disk = DiskProgress { boot: local.boot(), sequence: self.sequence };
            network.send(to, PeerMessage::DiskProgress(disk), cx);
        }
    }

    pub(crate) fn disk_progress_reported(&mut self, from: MemberId, disk: DiskProgress, peers: &Peers) {
        if peers.member_of(disk.boot) == Some(from) {
            self.disks.insert(from, disk);
        }
    }

    pub(crate) fn suspects(&self, link: LinkId) -> bool {
        self.doubted.contains_key(&link)
    }

    pub(crate) fn ignore_message(&mut self, link: LinkId) {
        if let Some(doubted) = self.doubted.get_mut(&link) {
            doubted.has_lost_messages = true;
        }
    }

    fn report_suspicion(&mut self, link: LinkId, suspicion: IdentitySuspicion, peers: &Peers, cx: &mut Cx) {
        let (Some(doubted), Some(known)) = (self.doubted.get_mut(&link), peers.link(link)) else { return };
        let has_changed = doubted.reported.is_none_or(|before| suspicion.is_proof() && !before.is_proof());
        if !has_changed || cx.now.since(doubted.since) < REPORT_AFTER {
            return;
        }
        doubted.reported = Some(suspicion);
        let (LinkOrigin::Dialled { address } | LinkOrigin::Accepted { from: address }) = &known.origin;
        let reason = format!(
            "the process at {address} may be a copy of member {}: {}. It is ignored until it responds at the \
             member's address. {}; if the member has moved, store its address with PUT /v1/members",
            doubted.hello.name,
            suspicion.describe(),
            suspicion.advice()
        );
        cx.event(Severity::Warning, reason.clone());
        cx.send_on(link, &PeerMessage::Refused { reason });
        if suspicion.is_proof() && doubted.hello.provenance.disk.is_some() {
            cx.send_on(link, &PeerMessage::Denounced);
        }
    }

    fn suspicion(
        &self,
        link: LinkId,
        hello: &Hello,
        metadata: Option<&MetaMachine>,
        peers: &Peers,
        cx: &Cx,
    ) -> Option<IdentitySuspicion> {
        let member = hello.member?;
        let known = KnownPeer {
            incumbent: self.incumbent(member, metadata, peers, cx),
            heard: peers.get(member).and_then(Peer::heard_boot),
            registered: metadata.and_then(|meta| meta.member(member)?.boot),
            disk: self.disks.get(&member).copied(),
        };
        let mut said = hello.provenance;
        // An older build cannot say this itself.
        said.is_denounced |=
            self.doubted.get(&link).and_then(|it| it.reported).is_some_and(IdentitySuspicion::is_proof);
        let met = if leads_to(link, member, metadata, peers, cx)
            || where_met(member, hello.boot, metadata, peers, cx) == SeenAt::AtAddress
        {
            SeenAt::AtAddress
        } else if is_address_of(member, &hello.address, metadata, cx) {
            SeenAt::Unverified
        } else {
            SeenAt::Elsewhere
        };
        known.suspicion(hello.boot, said, met)
    }

    fn incumbent(&self, member: MemberId, metadata: Option<&MetaMachine>, peers: &Peers, cx: &Cx) -> Incumbent {
        let peer = peers.get(member).filter(|peer| peer.heard_boot().is_some());
        let silence = cx.now.since(peer.map_or(self.started, Peer::last_heard));
        match peer {
            Some(peer) if peer.is_running() => Incumbent::Heard(where_met(member, peer.boot, metadata, peers, cx)),
            None if silence < TRIED_WITHIN && metadata.is_some() => Incumbent::NotTried,
            _ if silence < ENDED_AFTER => Incumbent::Silent,
            _ => Incumbent::Gone,
        }
    }
}

impl Cluster {
    /// Records this boot in the identity, once a lease shows that the cluster has accepted it.
    pub(super) fn record_boot(&mut self, cx: &mut Cx) {
        let has_version = || self.metadata().is_some_and(|meta| meta.version() >= MachineVersion::SECOND_PROCESSES);
        if self.local.is_boot_recorded() || !self.lease_fresh(cx) || !has_version() {
            return;
        }
        let before = self.duplicates.provenance(&self.local, cx);
        self.local.identity_mut().last_boot = Some(LastBoot { boot: self.local.boot(), site: cx.config.site });
        self.duplicates.is_denounced = false;
        self.write_identity(AfterIdentity::Nothing, cx);
        if before.has_moved || before.is_denounced {
            self.resend_hello(cx);
        }
    }

    /// Passes a member's verdict on to the others, which may have restarted and know less.
    pub(crate) fn denounced(&mut self, cx: &mut Cx) {
        if !self.local.is_boot_recorded() && !std::mem::replace(&mut self.duplicates.is_denounced, true) {
            self.resend_hello(cx);
        }
    }

    pub(super) fn believe_or_ignore(&mut self, link: LinkId, hello: Hello, cx: &mut Cx) {
        let before = self.network.peers.link(link).and_then(|link| link.hello.as_ref());
        // A process that was believed on this link may begin a new boot.
        let continues = before.is_some_and(|before| before.member.is_some()) && !hello.provenance.is_denounced;
        match self.duplicates.suspicion(link, &hello, self.metadata(), &self.network.peers, cx).filter(|_| !continues) {
            None => {
                self.believe(link, hello, cx);
                self.review_suspicions(cx);
            }
            Some(suspicion) if before.is_some() => self.close_link(link, suspicion.describe().into(), cx),
            Some(_) => {
                let doubted = match self.duplicates.doubted.remove(&link) {
                    Some(earlier) => SuspectedDuplicate { hello, ..earlier },
                    None => SuspectedDuplicate { hello, since: cx.now, reported: None, has_lost_messages: false },
                };
                self.duplicates.doubted.insert(link, doubted);
            }
        }
    }

    fn believe(&mut self, link: LinkId, hello: Hello, cx: &mut Cx) {
        if let Some(member) = hello.member.filter(|_| self.network.peers.member_of(hello.boot).is_none()) {
            // The disk may have been restored, and is the member's from now on.
            self.duplicates.disks.retain(|other, _| *other != member && self.network.peers.get(*other).is_some());
            self.duplicates.disks.extend(hello.provenance.disk.map(|disk| (member, disk)));
        }
        let doubted = self.duplicates.doubted.remove(&link);
        self.accept_hello(link, hello, cx);
        if doubted.is_some_and(|doubted| doubted.has_lost_messages) {
            // Only a broken link makes the other side repeat its messages.
            cx.outputs.push_back(Output::LinkClose { link, reason: "its first messages were ignored".into() });
            self.link_down(link, cx);
        }
    }

    /// Believes the processes that are no longer in doubt, and reports the others.
    pub(super) fn review_suspicions(&mut self, cx: &mut Cx) {
        for link in self.duplicates.doubted.keys().copied().collect::<Vec<_>>() {
            let Some(hello) = self.duplicates.doubted.get(&link).map(|doubted| doubted.hello.clone()) else { continue };
            match (
                peer_connections::refusal(&hello, self.metadata(), &self.local, cx),
                self.duplicates.suspicion(link, &hello, self.metadata(), &self.network.peers, cx),
            ) {
                (Some(reason), _) => self.refuse_link(link, reason, cx),
                (None, None) => self.believe(link, hello, cx),
                (None, Some(IdentitySuspicion::JustStarted)) => {}
                (None, Some(suspicion)) => self.duplicates.report_suspicion(link, suspicion, &self.network.peers, cx),
            }
        }
    }

    /// A hello of a later epoch stops this member. But a forced recovery may have been rehearsed on copied disks, so the
    /// sender must be at one of the cluster's addresses, or this member must have nothing to lose.
    pub(crate) fn may_be_recovered_copy(&self, link: LinkId, hello: &Hello, cx: &Cx) -> bool {
        let (Some(own), Some(member)) = (&self.local.identity().membership, hello.member) else { return false };
        let is_later = hello.cluster_id.as_ref() == Some(&own.cluster_id) && hello.cluster_epoch > own.cluster_epoch;
        let is_stranded = || {
            self.network.peers.get(member).is_some()
                && self.duplicates.incumbent(member, self.metadata(), &self.network.peers, cx) == Incumbent::Gone
                && !self.lease_fresh(cx)
        };
        is_later && dialled(link, &self.network.peers).is_none() && !is_stranded()
    }

    pub(crate) fn refuse_recovered_copy(&mut self, link: LinkId, hello: &Hello, cx: &mut Cx) {
        let reason = format!(
            "a process of the later epoch {} may be a copy of member {}. It is ignored until it responds at a member's \
             address",
            hello.cluster_epoch, hello.name
        );
        self.refuse_link(link, reason, cx);
    }
}

/// Where a boot that is believed was met.
fn where_met(member: MemberId, boot: BootId, metadata: Option<&MetaMachine>, peers: &Peers, cx: &Cx) -> SeenAt {
    let is_proof = |(link, hello): (LinkId, &Hello)| hello.boot == boot && leads_to(link, member, metadata, peers, cx);
    if peers.greeted().any(is_proof) { SeenAt::AtAddress } else { SeenAt::Unverified }
}

fn dialled(link: LinkId, peers: &Peers) -> Option<&str> {
    let LinkOrigin::Dialled { address } = &peers.link(link)?.origin else { return None };
    Some(address)
}

fn leads_to(link: LinkId, member: MemberId, metadata: Option<&MetaMachine>, peers: &Peers, cx: &Cx) -> bool {
    dialled(link, peers).is_some_and(|address| is_address_of(member, address, metadata, cx))
}

/// Any address may be that of a member which the metadata here do not have.
fn is_address_of(member: MemberId, address: &str, metadata: Option<&MetaMachine>, cx: &Cx) -> bool {
    let Some((meta, info)) = metadata.and_then(|meta| Some((meta, meta.member(member)?))) else {
        return true;
    };
    let mut expected = meta.cluster().into_iter().flat_map(|cluster| &cluster.expected);
    match cx.config.advertise_others.get(&info.name) {
        Some(told) => told == address,
        None => info.address == address || expected.any(|it| it.name == info.name && it.address == address),
    }
}
