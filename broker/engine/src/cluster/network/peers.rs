//! The table of peers: their connections, their outgoing messages, and failure detection.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::codec::{Codec, PieceWriter, Pieces};
use holdfast_machines::ids::{BootId, MemberId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{MachineVersion, impossible, invariant};

use crate::api::alarm_types::Alarms;
use crate::cluster::network::handshake::Hello;
use crate::cluster::network::peer_message::PeerMessage;
use crate::io::{LinkId, LinkOrigin, Output};

/// The interval of heartbeats to each peer (docs/internals/decisions.md, "One Raft group for each queue").
pub(crate) const HEARTBEAT_EVERY: Duration = Duration::from_millis(150);
/// A member that was silent for this long is suspected.
pub(crate) const SUSPECT_AFTER: Duration = Duration::from_millis(600);
/// A member whose last link broke is suspected unless it is back within this time.
pub(crate) const SUSPECT_AFTER_RESET: Duration = Duration::from_millis(150);
/// A member that was never heard gets this much more time before it is suspected. Its name must first be resolved, and
/// both sides must say hello.
const GREETS_WITHIN: Duration = Duration::from_secs(2);
/// While a member is reached only through a third one, messages to it may be lost without notice. All messages that are
/// still needed are then repeated at this interval.
pub(crate) const RESEND_EVERY: Duration = Duration::from_secs(5);
/// A member with an unfinished journal write older than this gets no leaderships. It would first have to write its vote
/// to the slow disk, and the queue would wait for that.
pub(crate) const STALLED: Duration = Duration::from_millis(500);
/// At most this many bytes are allocated in advance for the next frame. If a message larger than this makes the frame
/// reach [`FRAME_BYTES`], the message gets a frame of its own.
const KEPT_BYTES: usize = 64 << 10;
/// At least this many bytes are allocated for the next frame: enough for a few envelopes without entries.
const SMALL_FRAME_BYTES: usize = 192;
/// A frame that has reached this size is sent at once, without waiting for [`Peers::flush`].
const FRAME_BYTES: usize = 1 << 20;

/// Each of two members dials the other, so there are two links between them. Most messages use one link, to stay in
/// order. The other link is for small messages that must not wait behind large ones. Late heartbeats would cost a
/// member its leaderships.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// After all earlier messages of this lane.
    InOrder,
    /// In any order with the messages of the other lane.
    Beside,
}

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) origin: LinkOrigin,
    /// The other side's hello, once it has arrived.
    pub(crate) hello: Option<Hello>,
}

pub(crate) struct Peer {
    pub(crate) boot: BootId,
    pub(crate) name: String,
    /// The machine version that the member's build supports: the oldest one until the hello of its present boot
    /// arrives.
    pub(crate) supports: MachineVersion,
    /// [`Hello::knows_fences`] of the present boot, or `None` until its hello arrives.
    pub(crate) knows_fences: Option<bool>,
    pub(crate) ready: bool,
    /// Whether the member is handing its leaderships over.
    pub(crate) draining: bool,
    /// The age of the member's oldest unfinished journal write, in milliseconds.
    pub(crate) write_age_ms: u64,
    /// The link for [`Lane::InOrder`].
    link: Option<LinkId>,
    /// Another link with the same boot, for [`Lane::Beside`].
    beside: Option<LinkId>,
    last_heard: Instant,
    /// When something last arrived on a link, and not through a third member.
    heard_directly: Instant,
    /// Whether the member says that messages on the link arrive. A link may work in one direction only.
    hears_us: bool,
    link_lost: Option<Instant>,
    /// `None` if the peer is reached directly. Otherwise, when everything was last sent to it again, or when relaying
    /// began.
    relayed: Option<Instant>,
    pub(crate) suspected: bool,
    /// The members that the peer hears on its links.
    hears: Vec<MemberId>,
    pub(crate) alarms: Alarms,
    /// The size of all frames to it, over all its boots.
    pub(crate) sent_bytes: u64,
    outbox: PieceWriter,
    outbox_beside: PieceWriter,
}

impl Peer {
    fn new(boot: BootId, now: Instant) -> Self {
        Self {
            boot,
            name: String::new(),
            supports: MachineVersion::OLDEST,
            knows_fences: None,
            ready: false,
            draining: false,
            write_age_ms: 0,
            link: None,
            beside: None,
            last_heard: now,
            heard_directly: now,
            hears_us: true,
            link_lost: None,
            relayed: None,
            suspected: false,
            hears: Vec::new(),
            alarms: Alarms::default(),
            sent_bytes: 0,
            outbox: PieceWriter::default(),
            outbox_beside: PieceWriter::default(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerChange {
    /// The peer is heard for the first time, or again after it was suspected, or has a new boot.
    Returned {
        member: MemberId,
        fresh_boot: bool,
    },
    Suspected {
        member: MemberId,
    },
}

#[derive(Default)]
pub(crate) struct Peers {
    links: BTreeMap<LinkId, Link>,
    peers: BTreeMap<MemberId, Peer>,
    boots: BTreeMap<BootId, MemberId>,
    dialled: BTreeSet<String>,
    next_heartbeat: Instant,
    is_shutting_down: bool,
}

impl Peers {
    /// Sets the addresses to dial. Returns the outputs for new and for removed addresses.
    pub(crate) fn dial_exactly(&mut self, addresses: BTreeSet<String>) -> Vec<Output> {
        let gone = self.dialled.difference(&addresses).map(|address| Output::Undial { address: address.clone() });
        let new = addresses.difference(&self.dialled).map(|address| Output::Dial { address: address.clone() });
        let outputs = gone.chain(new).collect();
        self.dialled = addresses;
        outputs
    }

    pub(crate) fn link_up(&mut self, link: LinkId, origin: LinkOrigin) {
        self.links.insert(link, Link { origin, hello: None });
    }

    pub(crate) fn link(&self, link: LinkId) -> Option<&Link> {
        self.links.get(&link)
    }

    /// The links whose other side has sent a hello, and these hellos.
    pub(crate) fn greeted(&self) -> impl Iterator<Item = (LinkId, &Hello)> {
        self.links.iter().filter_map(|(id, link)| Some((*id, link.hello.as_ref()?)))
    }

    pub(crate) fn all_links(&self) -> impl Iterator<Item = LinkId> {
        self.links.keys().copied()
    }

    /// Stores an accepted hello. Returns how this changes the member that sent it.
    pub(crate) fn hello(&mut self, id: LinkId, hello: Hello, now: Instant) -> Option<PeerChange> {
        let link = self.links.get_mut(&id)?;
        let member = hello.member;
        let (boot, name) = (hello.boot, hello.name.clone());
        link.hello = Some(hello);
        let member = member?;
        let new = !self.peers.contains_key(&member);
        // Replace a link of an earlier boot. The old link is useless, but may stay open for long after the other
        // machine lost its power.
        let in_use = self.peers.get(&member).and_then(|peer| self.links.get(&peer.link?)?.hello.as_ref());
        let is_of_an_earlier_boot = in_use.is_none_or(|hello| hello.boot != boot);
        let peer = self.peers.entry(member).or_insert_with(|| Peer::new(boot, now));
        peer.name = name;
        if is_of_an_earlier_boot {
            peer.link = Some(id);
        }
        peer.link_lost = None;
        (peer.heard_directly, peer.hears_us) = (now, true);
        self.boots.insert(boot, member);
        let change = self.heard(member, boot, now);
        self.recall_build(member);
        self.choose_beside(member);
        if new { Some(PeerChange::Returned { member, fresh_boot: true }) } else { change }
    }

    /// Removes a link. Returns the member at its other end if that is known. Messages to this member may be lost.
    pub(crate) fn link_down(&mut self, id: LinkId, now: Instant) -> Option<MemberId> {
        let member = self.links.remove(&id)?.hello?.member?;
        let other = self.greeted().find(|(_, hello)| hello.member == Some(member)).map(|(id, _)| id);
        let peer = self.peers.get_mut(&member)?;
        if peer.link == Some(id) {
            peer.link = other;
            (peer.outbox, peer.outbox_beside) = Default::default();
        }
        if other.is_none() {
            peer.link_lost = Some(now);
            // Send heartbeats at once, as the member does too. If a third member can pass them on, neither of the two
            // suspects the other.
            self.next_heartbeat = now;
        }
        self.choose_beside(member);
        Some(member)
    }

    fn choose_beside(&mut self, member: MemberId) {
        let Some((link, boot)) = self.peers.get(&member).map(|peer| (peer.link, peer.boot)) else {
            impossible!("links are chosen only for a known peer");
            return;
        };
        let is_other =
            |id: LinkId, hello: &Hello| Some(id) != link && hello.member == Some(member) && hello.boot == boot;
        let beside = self.greeted().find(|(id, hello)| is_other(*id, hello)).map(|(id, _)| id);
        if let Some(peer) = self.peers.get_mut(&member) {
            peer.beside = beside;
        }
    }

    /// Records that a message from this boot has arrived, directly or through a third member.
    pub(crate) fn heard(&mut self, member: MemberId, boot: BootId, now: Instant) -> Option<PeerChange> {
        let peer = self.peers.get_mut(&member)?;
        peer.last_heard = now;
        peer.link_lost = None;
        let fresh_boot = peer.boot != boot;
        if fresh_boot {
            self.boots.remove(&peer.boot);
            self.boots.insert(boot, member);
            peer.boot = boot;
            peer.ready = false;
        }
        let returned = peer.suspected || fresh_boot;
        peer.suspected = false;
        if fresh_boot {
            self.recall_build(member);
        }
        returned.then_some(PeerChange::Returned { member, fresh_boot })
    }

    fn recall_build(&mut self, member: MemberId) {
        let Some(peer) = self.peers.get_mut(&member) else {
            impossible!("only a known peer has a build");
            return;
        };
        let mut hellos = self.links.values().filter_map(|link| link.hello.as_ref());
        let own = hellos.rfind(|hello| hello.member == Some(member) && hello.boot == peer.boot);
        peer.supports = own.map_or(MachineVersion::OLDEST, |hello| hello.supports);
        peer.knows_fences = own.map(|hello| hello.knows_fences);
    }

    /// Adds a member that should be up. It is suspected if it stays silent.
    pub(crate) fn expect(&mut self, member: MemberId, name: &str, now: Instant) {
        self.peers.entry(member).or_insert_with(|| Peer {
            name: name.to_owned(),
            last_heard: now + GREETS_WITHIN,
            hears_us: false,
            ..Peer::new(BootId(0), now)
        });
    }

    /// Called when a frame has arrived on any link with the member. The member is up, even if its heartbeats are late.
    pub(crate) fn heard_directly(&mut self, member: MemberId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&member) {
            (peer.heard_directly, peer.last_heard) = (now, now);
        }
    }

    /// Records which members `member` hears on its links. `me` is this member.
    pub(crate) fn record_heard_peers(&mut self, member: MemberId, hears: &[MemberId], me: MemberId) {
        if let Some(peer) = self.peers.get_mut(&member) {
            peer.hears_us = hears.contains(&me);
            peer.hears = hears.to_vec();
        }
    }

    pub(crate) fn check_silence(&mut self, now: Instant) -> Vec<PeerChange> {
        let mut changes = Vec::new();
        for (member, peer) in &mut self.peers {
            let silent = now.since(peer.last_heard) >= SUSPECT_AFTER;
            let cut = peer.link_lost.is_some_and(|at| now.since(at) >= SUSPECT_AFTER_RESET);
            if !peer.suspected && (silent || cut) {
                peer.suspected = true;
                peer.hears.clear();
                peer.hears_us = false;
                changes.push(PeerChange::Suspected { member: *member });
            }
        }
        changes
    }

    /// Measures silence from now on, because this process has not read anything for a while.
    pub(crate) fn reset_silence_timers(&mut self, now: Instant) {
        for peer in self.peers.values_mut().filter(|peer| !peer.suspected) {
            peer.last_heard = now;
            peer.heard_directly = now;
        }
    }

    pub(crate) fn is_direct(&self, to: MemberId) -> bool {
        self.peers.get(&to).is_some_and(Peer::is_direct)
    }

    /// Returns a member that can pass messages on to `to`, because `to` hears it. If it is not known whom `to` hears,
    /// returns a member that hears `to`.
    fn way_to(&self, to: MemberId) -> Option<MemberId> {
        let heard = self.peers.get(&to).map_or(&[][..], |peer| &peer.hears);
        let ways = || self.peers.iter().filter(|(_, peer)| peer.is_direct());
        let sure = ways().find(|(member, _)| heard.contains(member));
        sure.or_else(|| ways().find(|(_, peer)| peer.hears.contains(&to))).map(|(member, _)| *member)
    }

    /// Tells whether messages to a member can be sent, directly or through another one.
    pub(crate) fn is_reachable(&self, member: MemberId) -> bool {
        self.is_linked(member) || self.way_to(member).is_some()
    }

    /// The members that this member hears on links. Other members can reach them through this one.
    pub(crate) fn linked_and_heard(&self, now: Instant) -> impl Iterator<Item = MemberId> + '_ {
        let is_heard = move |peer: &Peer| now.since(peer.heard_directly) < SUSPECT_AFTER;
        let linked = self.peers.iter().filter(|(_, peer)| peer.link.is_some() && !peer.suspected);
        linked.filter(move |(_, peer)| is_heard(peer)).map(|(member, _)| *member)
    }

    /// Queues a message for a member. If messages on the link do not arrive, the message goes through a third member.
    pub(crate) fn send_or_relay(
        &mut self,
        from: MemberId,
        to: MemberId,
        lane: Lane,
        message: &PeerMessage,
        outputs: &mut impl Extend<Output>,
    ) {
        let way = if self.is_direct(to) { None } else { self.way_to(to) };
        invariant!(way != Some(to), "a message is relayed by a third member");
        match way {
            None => self.send(to, lane, message, outputs),
            Some(way) => {
                let relay = PeerMessage::Relay { from, to, messages: message.to_bytes() };
                self.send(way, Lane::InOrder, &relay, outputs);
            }
        }
    }

    /// Returns the members to which everything must be sent again, because relayed messages may get lost. A relayed
    /// member is due every [`RESEND_EVERY`], and once more when it is reached directly again.
    pub(crate) fn due_for_resend(&mut self, now: Instant) -> Vec<MemberId> {
        let is_silent = |member| self.get(member).is_some_and(|peer| now.since(peer.heard_directly) >= SUSPECT_AFTER);
        let is_relayed =
            |member: &MemberId| (!self.is_direct(*member) || is_silent(*member)) && self.way_to(*member).is_some();
        let relayed: Vec<MemberId> = self.peers.keys().copied().filter(is_relayed).collect();
        let is_due = |(member, peer): (&MemberId, &mut Peer)| {
            let is_relayed = relayed.contains(member);
            let lately = peer.relayed.filter(|since| is_relayed && now.since(*since) < RESEND_EVERY);
            let is_due = peer.relayed.is_some() && lately.is_none();
            peer.relayed = lately.or(is_relayed.then_some(now));
            is_due.then_some(*member)
        };
        self.peers.iter_mut().filter_map(is_due).collect()
    }

    /// Makes a heartbeat due at once. From now on, heartbeats say that this member is draining, so that its peers do
    /// not take its silence for a partition.
    pub(crate) fn announce_shutdown(&mut self) {
        (self.is_shutting_down, self.next_heartbeat) = (true, Instant(0));
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.is_shutting_down
    }

    pub(crate) fn heartbeat_due(&mut self, now: Instant) -> bool {
        if now < self.next_heartbeat {
            return false;
        }
        self.next_heartbeat = now + HEARTBEAT_EVERY;
        true
    }

    pub(crate) fn get(&self, member: MemberId) -> Option<&Peer> {
        self.peers.get(&member)
    }

    pub(crate) fn get_mut(&mut self, member: MemberId) -> Option<&mut Peer> {
        self.peers.get_mut(&member)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (MemberId, &Peer)> {
        self.peers.iter().map(|(member, peer)| (*member, peer))
    }

    /// The members whose disks have stalled, according to their heartbeats.
    pub(crate) fn stalled(&self) -> BTreeSet<MemberId> {
        let is_stalled = |peer: &Peer| Duration::from_millis(peer.write_age_ms) >= STALLED;
        self.iter().filter(|(_, peer)| is_stalled(peer)).map(|(member, _)| member).collect()
    }

    pub(crate) fn remove(&mut self, member: MemberId) {
        if let Some(peer) = self.peers.remove(&member) {
            self.boots.remove(&peer.boot);
        }
    }

    pub(crate) fn member_of(&self, boot: BootId) -> Option<MemberId> {
        self.boots.get(&boot).copied()
    }

    pub(crate) fn is_linked(&self, member: MemberId) -> bool {
        self.peers.get(&member).is_some_and(|peer| peer.link.is_some())
    }

    /// Queues a message for the next frame to a member. Without a link the message is dropped, because every message
    /// that is still needed is sent again later.
    pub(crate) fn send(&mut self, to: MemberId, lane: Lane, message: &PeerMessage, outputs: &mut impl Extend<Output>) {
        let Some(peer) = self.peers.get_mut(&to) else { return };
        if peer.link.is_none() {
            return;
        }
        if lane == Lane::Beside {
            return peer.outbox_beside.push(message);
        }
        let before = peer.outbox.len();
        peer.outbox.push(message);
        if peer.outbox.len() < FRAME_BYTES {
            return;
        }
        let Some(Output::LinkSend { link, mut frame }) = peer.take_frame() else {
            impossible!("a full outbox of a linked peer makes a frame");
            return;
        };
        // If the new message is large, send the earlier ones in a frame of their own. One frame with all of them could
        // exceed the largest size that members accept.
        if before > 0 && frame.len() - before > KEPT_BYTES {
            let earlier;
            (earlier, frame) = frame.split_at(before);
            outputs.extend([Output::LinkSend { link, frame: earlier }]);
        }
        outputs.extend([Output::LinkSend { link, frame }]);
    }

    /// Sends a complete frame after everything that is already queued.
    pub(crate) fn send_frame(&mut self, to: MemberId, frame: Pieces, outputs: &mut impl Extend<Output>) {
        let Some(peer) = self.peers.get_mut(&to) else {
            impossible!("whole frames go only to a known peer");
            return;
        };
        let Some(link) = peer.link else {
            impossible!("whole frames go only to a linked peer");
            return;
        };
        peer.sent_bytes += frame.len() as u64;
        outputs.extend(peer.take_frame());
        outputs.extend([Output::LinkSend { link, frame }]);
    }

    pub(crate) fn flush(&mut self, outputs: &mut impl Extend<Output>) {
        for peer in self.peers.values_mut() {
            outputs.extend(peer.take_frame_beside());
            outputs.extend(peer.take_frame());
        }
    }
}

impl Peer {
    fn is_direct(&self) -> bool {
        self.link.is_some() && self.hears_us && !self.suspected
    }

    /// Whether its present boot was heard, and nothing suggests that it has ended since.
    pub(crate) fn is_running(&self) -> bool {
        self.heard_boot().is_some() && !self.suspected && self.link_lost.is_none()
    }

    /// `None` if the member is only expected.
    pub(crate) fn heard_boot(&self) -> Option<BootId> {
        Some(self.boot).filter(|boot| *boot != BootId(0))
    }

    /// Whether it was heard so recently that it cannot suspect this member yet, even if its links were reset since.
    pub(crate) fn is_in_touch(&self, now: Instant) -> bool {
        self.is_direct() && now.since(self.heard_directly) <= SUSPECT_AFTER_RESET
    }

    pub(crate) fn last_heard(&self) -> Instant {
        self.last_heard
    }

    fn take_frame(&mut self) -> Option<Output> {
        let frame = take_pieces(&mut self.outbox)?;
        self.sent_bytes += frame.len() as u64;
        invariant!(self.link.is_some(), "nothing is queued for a peer without a link");
        Some(Output::LinkSend { link: self.link?, frame })
    }

    fn take_frame_beside(&mut self) -> Option<Output> {
        let frame = take_pieces(&mut self.outbox_beside)?;
        self.sent_bytes += frame.len() as u64;
        invariant!(self.link.is_some(), "nothing is queued for a peer without a link");
        Some(Output::LinkSend { link: self.beside.or(self.link)?, frame })
    }
}

fn take_pieces(outbox: &mut PieceWriter) -> Option<Pieces> {
    if outbox.is_empty() {
        return None;
    }
    let next = PieceWriter::with_capacity(outbox.copied().clamp(SMALL_FRAME_BYTES, KEPT_BYTES));
    Some(std::mem::replace(outbox, next).finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(member: u64, boot: u64) -> Hello {
        Hello {
            protocol: 1,
            cluster_id: None,
            cluster_epoch: 1,
            meta_incarnation: Default::default(),
            uuid: u128::from(member),
            member: Some(MemberId(member)),
            boot: BootId(boot),
            name: format!("m{member}"),
            supports: MachineVersion::NEWEST,
            address: String::new(),
            awaits: Vec::new(),
            provenance: Default::default(),
            knows_fences: true,
        }
    }

    fn accepted() -> LinkOrigin {
        LinkOrigin::Accepted { from: "x".into() }
    }

    const START: Instant = Instant(1_000_000);

    /// Peers with links 1, 2 and so on to these members. Member `n` runs boot `n + 5`.
    fn linked(members: &[u64]) -> Peers {
        let mut peers = Peers::default();
        for (id, member) in (1..).map(LinkId).zip(members) {
            peers.link_up(id, accepted());
            peers.hello(id, hello(*member, member + 5), START);
        }
        peers
    }

    #[test]
    fn a_silent_member_is_suspected_until_it_is_heard_again() {
        let mut peers = Peers::default();
        peers.link_up(LinkId(1), accepted());
        let change = peers.hello(LinkId(1), hello(2, 7), START);
        assert_eq!(change, Some(PeerChange::Returned { member: MemberId(2), fresh_boot: true }));
        assert!(peers.check_silence(START + Duration::from_millis(599)).is_empty());
        let late = START + SUSPECT_AFTER;
        assert_eq!(peers.check_silence(late), [PeerChange::Suspected { member: MemberId(2) }]);
        assert!(peers.check_silence(late).is_empty());
        let back = peers.heard(MemberId(2), BootId(7), late);
        assert_eq!(back, Some(PeerChange::Returned { member: MemberId(2), fresh_boot: false }));
    }

    #[test]
    fn a_member_is_suspected_sooner_when_its_last_link_breaks() {
        let mut peers = linked(&[2, 2]);
        assert_eq!(peers.link_down(LinkId(1), START), Some(MemberId(2)));
        assert!(peers.is_linked(MemberId(2)));
        assert!(peers.check_silence(START + SUSPECT_AFTER_RESET).is_empty());
        peers.link_down(LinkId(2), START);
        assert!(!peers.is_linked(MemberId(2)));
        assert_eq!(peers.check_silence(START + SUSPECT_AFTER_RESET).len(), 1);
    }

    /// The links on which a message to member 2 is sent. Link 1 is to member 2, and link 2 to member 3.
    fn route(peers: &mut Peers) -> Vec<LinkId> {
        let mut outputs = Vec::new();
        peers.send_or_relay(
            MemberId(1),
            MemberId(2),
            Lane::InOrder,
            &PeerMessage::MetaApplied { index: 1 },
            &mut outputs,
        );
        peers.flush(&mut outputs);
        let link = |output| if let Output::LinkSend { link, .. } = output { link } else { panic!("{output:?}") };
        outputs.into_iter().map(link).collect()
    }

    #[test]
    fn messages_are_relayed_when_a_direct_link_does_not_deliver() {
        let mut peers = linked(&[2, 3]);
        let (me, two, three) = (MemberId(1), MemberId(2), MemberId(3));
        peers.record_heard_peers(three, &[me, two], me);
        assert_eq!(route(&mut peers), [LinkId(1)]);
        peers.record_heard_peers(two, &[three], me);
        assert_eq!(route(&mut peers), [LinkId(2)], "member 2 does not hear this one, member 3 reaches it");
        peers.record_heard_peers(three, &[me], me);
        assert_eq!(route(&mut peers), [LinkId(2)], "it hears member 3, which need not hear it");
        peers.record_heard_peers(two, &[], me);
        assert_eq!(route(&mut peers), [LinkId(1)], "nobody reaches it: it is tried");
        peers.record_heard_peers(three, &[me, two], me);
        peers.record_heard_peers(two, &[me, three], me);
        assert_eq!(route(&mut peers), [LinkId(1)]);
    }

    #[test]
    fn a_member_heard_only_through_others_is_not_reported_as_linked() {
        let mut peers = linked(&[2]);
        let later = START + SUSPECT_AFTER;
        assert_eq!(peers.heard(MemberId(2), BootId(7), later), None);
        assert!(peers.check_silence(later).is_empty());
        assert_eq!(peers.linked_and_heard(later).count(), 0);
        peers.heard_directly(MemberId(2), later);
        assert_eq!(peers.linked_and_heard(later).count(), 1);
    }

    /// Regression: a relayed frame was added to a nearly full one, and the result was too large for any member.
    #[test]
    fn a_large_message_gets_a_frame_of_its_own() {
        let mut peers = linked(&[2]);
        let mut outputs = Vec::new();
        for len in [FRAME_BYTES - 100, FRAME_BYTES] {
            peers.send(MemberId(2), Lane::InOrder, &PeerMessage::Envelope(vec![0; len].into()), &mut outputs);
        }
        peers.flush(&mut outputs);
        let len = |output: &Output| if let Output::LinkSend { frame, .. } = output { frame.len() } else { 0 };
        let lens: Vec<usize> = outputs.iter().map(len).collect();
        assert_eq!(lens.len(), 2, "{lens:?}");
        assert!(lens.iter().all(|len| *len < FRAME_BYTES + 100), "{lens:?}");
    }

    #[test]
    fn messages_of_one_round_share_a_frame() {
        let mut peers = linked(&[2]);
        let mut outputs = Vec::new();
        for index in 0..3 {
            peers.send(MemberId(2), Lane::InOrder, &PeerMessage::MetaApplied { index }, &mut outputs);
            peers.send(MemberId(3), Lane::InOrder, &PeerMessage::MetaApplied { index }, &mut outputs);
        }
        peers.flush(&mut outputs);
        assert_eq!(outputs.len(), 1);
    }
}
