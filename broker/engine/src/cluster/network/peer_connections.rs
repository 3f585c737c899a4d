//! Manages peer connections: handshakes, heartbeats, and the refusal and fencing of members.

use bytes::Bytes;
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::meta::{MemberLifecycle, MetaMachine};
use holdfast_machines::{Machine, invariant};
use holdfast_replica::EnvelopeError;

use crate::cluster::Cluster;
use crate::cluster::disk_owner::next_space_report;
use crate::cluster::member_identity::MemberUuid;
use crate::cluster::membership::forced_recovery_fencing::other_epoch;
use crate::cluster::membership::local_identity::LocalMember;
use crate::cluster::membership::version_checks::too_old;
use crate::cluster::network::handshake::{Hello, PROTOCOL_VERSION};
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::{Heartbeat, PeerMessage};
use crate::cluster::network::peers::PeerChange;
use crate::cluster::time::ask_for_clock;
use crate::cluster::volume_usage::next_volume_report;
use crate::cx::Cx;
use crate::io::{LinkId, LinkOrigin, Output, Severity};

impl Cx {
    /// Sends a message at once, even before the other side has said hello.
    pub(crate) fn send_on(&mut self, link: LinkId, message: &PeerMessage) {
        let frame = holdfast_machines::codec::Codec::to_bytes(message).into();
        self.outputs.push_back(Output::LinkSend { link, frame });
    }

    pub(crate) fn bad_envelope(&mut self, from: MemberId, error: &EnvelopeError) {
        self.event_about(from, Severity::Error, format!("the member sent a malformed envelope: {error}"));
    }
}

impl Cluster {
    fn own_hello(&self, cx: &Cx) -> Hello {
        let membership = self.local.identity().membership.as_ref();
        Hello {
            protocol: PROTOCOL_VERSION,
            cluster_id: membership.map(|membership| membership.cluster_id.clone()),
            cluster_epoch: membership.map_or(0, |membership| membership.cluster_epoch),
            meta_incarnation: self.local.metadata_incarnation(),
            uuid: self.local.identity().uuid.0,
            member: membership.map(|membership| membership.member),
            boot: self.local.boot(),
            name: cx.config.name.clone(),
            supports: cx.config.supports,
            address: cx.config.advertise_peer.clone(),
            awaits: self.local.awaited_disks(self.metadata(), cx),
            knows_fences: true,
            provenance: self.duplicates.provenance(&self.local, cx),
        }
    }

    pub(crate) fn link_up(&mut self, link: LinkId, origin: LinkOrigin, cx: &mut Cx) {
        self.network.peers.link_up(link, origin);
        let hello = PeerMessage::Hello(self.own_hello(cx));
        cx.send_on(link, &hello);
    }

    /// Sends the hello again on all links, after a change of this member's identity or boot.
    pub(crate) fn resend_hello(&self, cx: &mut Cx) {
        let hello = PeerMessage::Hello(self.own_hello(cx));
        let links: Vec<LinkId> = self.network.peers.all_links().collect();
        for link in links {
            cx.send_on(link, &hello);
        }
    }

    pub(crate) fn link_down(&mut self, link: LinkId, cx: &Cx) {
        self.duplicates.forget(link);
        if let Some(member) = self.network.peers.link_down(link, cx.now) {
            self.network.backlog.forget(member);
            // Messages may have been lost with the link.
            self.network.send_to_self(ToSelf::Resend(member));
        }
    }

    /// Closes the links with a member if another disk has taken its place.
    pub(crate) fn fence_replaced(&mut self, member: MemberId, cx: &mut Cx) {
        let lifecycle = self.metadata().and_then(|meta| meta.member(member)).map(|info| info.lifecycle);
        if matches!(lifecycle, Some(MemberLifecycle::Replaced { .. })) {
            self.fence(member, "another disk has taken its place", cx);
        }
    }

    pub(crate) fn fence(&mut self, member: MemberId, why: &str, cx: &mut Cx) {
        let with = |(link, hello): (LinkId, &Hello)| (hello.member == Some(member)).then_some(link);
        let links: Vec<LinkId> = self.network.peers.greeted().filter_map(with).collect();
        for link in links {
            self.refuse_link(link, why.to_owned(), cx);
        }
    }

    /// Closes a link, and tells the other side why.
    pub(crate) fn refuse_link(&mut self, link: LinkId, why: String, cx: &mut Cx) {
        cx.send_on(link, &PeerMessage::Refused { reason: why.clone() });
        self.close_link(link, why, cx);
    }

    pub(crate) fn close_link(&mut self, link: LinkId, reason: String, cx: &mut Cx) {
        let with = match self.network.peers.link(link).map(|link| &link.origin) {
            Some(LinkOrigin::Dialled { address }) => format!("to {address}"),
            Some(LinkOrigin::Accepted { from }) => format!("from {from}"),
            None => return,
        };
        cx.event(Severity::Warning, format!("closing the peer connection {with}: {reason}"));
        cx.outputs.push_back(Output::LinkClose { link, reason });
        self.link_down(link, cx);
    }

    pub(crate) fn hello(&mut self, link: LinkId, hello: Hello, cx: &mut Cx) {
        if let Some(reason) = refusal(&hello, self.metadata(), &self.local, cx) {
            return self.refuse_link(link, reason, cx);
        }
        self.believe_or_ignore(link, hello, cx);
    }

    pub(super) fn accept_hello(&mut self, link: LinkId, hello: Hello, cx: &mut Cx) {
        let (member, boot) = (hello.member, hello.boot);
        let known = self.network.peers.link(link).and_then(|known| known.hello.as_ref()?.member);
        let first = known.is_none();
        if let Some(change) = self.network.peers.hello(link, hello, cx.now) {
            self.peer_changed(change, cx);
        }
        if let Some(member) = member
            && first
        {
            self.close_links_of_earlier_boots(member, boot, cx);
            // The member may have a new boot, or may have missed messages on an earlier link.
            self.network.send_to_self(ToSelf::Resend(member));
        }
        self.joining.greeted();
    }

    /// Closes links with earlier boots of the member. After a power failure, the other machine cannot reset its
    /// connections, and an idle link would stay open for ever.
    fn close_links_of_earlier_boots(&mut self, member: MemberId, boot: BootId, cx: &mut Cx) {
        let is_earlier = |hello: &Hello| hello.member == Some(member) && hello.boot != boot;
        let earlier: Vec<LinkId> =
            self.network.peers.greeted().filter(|(_, hello)| is_earlier(hello)).map(|(link, _)| link).collect();
        for link in earlier {
            self.close_link(link, "the peer has restarted".into(), cx);
        }
    }

    fn peer_changed(&mut self, change: PeerChange, cx: &mut Cx) {
        self.network.send_to_self(ToSelf::MembersChanged(change));
        match change {
            PeerChange::Returned { member, fresh_boot } => {
                if let Some(host) = self.replicas.hosts_mut() {
                    let boot = self.network.peers.get(member).map(|peer| peer.boot).unwrap_or_default();
                    host.member_returned(member, boot, cx.now);
                }
                ask_for_clock(member, self.replicas.metadata(), &self.local, &mut self.network, cx);
                if fresh_boot {
                    self.network.backlog.forget(member);
                    cx.event_about(member, Severity::Info, "the member is connected");
                }
            }
            PeerChange::Suspected { member } => {
                cx.event_about(member, Severity::Warning, "the member is silent");
                if let Some(host) = self.replicas.hosts_mut() {
                    host.member_suspected(member, cx.now);
                }
            }
        }
    }

    pub(crate) fn heartbeat(&mut self, from: MemberId, heartbeat: &Heartbeat, cx: &mut Cx) {
        let change = self.network.peers.heard(from, heartbeat.boot, cx.now);
        if heartbeat.draining && self.network.peers.get(from).is_some_and(|peer| !peer.draining) {
            self.network.send_to_self(ToSelf::MemberDrains);
        }
        if let Some(peer) = self.network.peers.get_mut(from) {
            peer.ready = heartbeat.ready;
            peer.draining = heartbeat.draining;
            peer.write_age_ms = heartbeat.write_age_ms;
            peer.alarms = heartbeat.alarms;
        }
        let was_direct = self.network.peers.is_direct(from);
        self.network.peers.record_heard_peers(from, &heartbeat.hears, self.me());
        if was_direct && !self.network.peers.is_direct(from) {
            // The link has failed in one direction. Messages since then are lost, and are sent again through a third
            // member.
            self.network.send_to_self(ToSelf::Resend(from));
        }
        if let Some(change) = change {
            self.peer_changed(change, cx);
            self.network.send_to_self(ToSelf::Resend(from));
        }
    }

    /// Sends due heartbeats, and finds silent members.
    pub(crate) fn tick_peers(&mut self, cx: &mut Cx) {
        invariant!(self.network.me() == self.me(), "messages are sent under the id in this member's identity");
        if self.network.peers.heartbeat_due(cx.now) {
            let write_age_ms = self.replicas.oldest_write_age_ms(cx);
            let ready = self.readiness.was_ready();
            let draining =
                self.network.peers.is_shutting_down() || self.replicas.hosts().is_some_and(|host| host.is_draining());
            let members: Vec<MemberId> = self.network.peers.iter().map(|(member, _)| member).collect();
            let hears: Vec<MemberId> = self.network.peers.linked_and_heard(cx.now).collect();
            let reports = [self.slowness.take_report(), next_volume_report(self, cx), next_space_report(self, cx.now)];
            for member in members {
                let heartbeat = Heartbeat {
                    boot: self.local.boot(),
                    hears: hears.clone(),
                    write_age_ms,
                    ready,
                    draining,
                    alarms: self.alarms.own,
                };
                let heartbeat = PeerMessage::Heartbeat(heartbeat);
                if !self.network.peers.is_direct(member) {
                    // The heartbeat also goes out on the failed link. The other member then notices when the link works
                    // again.
                    self.network.peers.send(member, heartbeat.lane(), &heartbeat, &mut cx.outputs);
                }
                self.network.send(member, heartbeat, cx);
                self.duplicates.send_disk_progress(member, &self.local, &mut self.network, cx);
                for report in reports.iter().flatten() {
                    self.network.send(member, report.clone(), cx);
                }
            }
            for member in self.network.peers.due_for_resend(cx.now) {
                self.network.send_to_self(ToSelf::Resend(member));
            }
        }
        for change in self.network.peers.check_silence(cx.now) {
            self.peer_changed(change, cx);
        }
        self.record_boot(cx);
        self.review_suspicions(cx);
    }

    pub(crate) fn envelope(&mut self, from: MemberId, bytes: Bytes, cx: &mut Cx) {
        if self.effect_barrier.leaves_unread(from) {
            return self.effect_barrier.keep(from, PeerMessage::Envelope(bytes));
        }
        let now = cx.now;
        cx.metrics.envelopes += 1;
        if let Some(Err(error)) = self.replicas.hosts_mut().map(|host| host.arrived(from, bytes, now)) {
            cx.bad_envelope(from, &error);
        }
    }
}

/// Returns the reason if this member refuses another one (docs/internals/decisions.md, "Identity and incarnation").
pub(super) fn refusal(hello: &Hello, metadata: Option<&MetaMachine>, local: &LocalMember, cx: &Cx) -> Option<String> {
    if hello.protocol != PROTOCOL_VERSION {
        return Some(format!(
            "member {} speaks version {} of the peer protocol, this one speaks {PROTOCOL_VERSION}",
            hello.name, hello.protocol
        ));
    }
    if hello.uuid == local.identity().uuid.0 {
        return Some(format!("{} is this member itself, or a copy of its data directory", hello.address));
    }
    if let Some(reason) = metadata.and_then(|meta| too_old(hello, meta.version())) {
        return Some(reason);
    }
    let (own, theirs) = (local.identity().membership.as_ref()?, hello.cluster_id.as_ref()?);
    if own.cluster_id != *theirs {
        return Some(format!("member {} belongs to cluster {theirs}, this one to {}", hello.name, own.cluster_id));
    }
    let awaited =
        hello.awaits.contains(&local.identity().uuid.0) || local.awaited_disks(metadata, cx).contains(&hello.uuid);
    if let Some(reason) = other_epoch(own, hello, awaited) {
        return Some(reason);
    }
    let replaced = |member: MemberId| {
        let info = metadata?.member(member)?;
        matches!(info.lifecycle, MemberLifecycle::Replaced { .. }).then(|| info.name.clone())
    };
    if let Some(name) = hello.member.and_then(replaced) {
        return Some(format!("another disk has taken the place of this one under the name {name}"));
    }
    if let Some(id) = hello.member.filter(|id| metadata.is_some_and(|meta| meta.was_removed(*id))) {
        return Some(format!("member {} ({id}) was removed from the cluster", hello.name));
    }
    let uuid_of = metadata.and_then(|meta| meta.member(hello.member?)).map(|member| member.uuid.clone());
    let shown = MemberUuid(hello.uuid).to_string();
    uuid_of
        .filter(|known| *known != shown)
        .map(|known| format!("member {} shows the UUID {shown}, but the cluster knows it as {known}", hello.name))
}
