//! The network layer between the cluster's members: their connections, and the sending of RPCs.
//!
//! A member can also send to itself.
//!
//! | file | holds |
//! |---|---|
//! | `inbound_backlog` | envelopes that wait for a later round |
//! | `peers` | `Peers`: peer connections, suspicion, relays |
//! | `choose_peer_addresses`, `peer_connections` | which addresses are dialled; hellos, heartbeats and refusals |
//! | `handshake`, `peer_message`, `loopback` | the peer protocol; the messages of this member to itself |
//! | `frame_compression` | compression; packs that are not sent, because their receiver has built them too |
//! | `cloned_member_fencing`, `cloned_member_detection` | `DuplicateProcesses`: ignores a copy of a member; how it is told from a restart |

mod choose_peer_addresses;
mod cloned_member_detection;
pub(crate) mod cloned_member_fencing;
pub(crate) mod frame_compression;
pub(crate) mod handshake;
mod inbound_backlog;
pub(crate) mod loopback;
mod peer_connections;
pub(crate) mod peer_message;
pub(crate) mod peers;

use std::collections::VecDeque;

use holdfast_machines::codec::Pieces;
use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{MemberInfo, MemberLifecycle, MetaMachine};

use crate::cluster::network::frame_compression::FrameCompressor;
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::{Lane, Peers};
use crate::cluster::replicas::workers::Shape;
use crate::cx::Cx;

/// All that is needed to send a message to any member.
pub(crate) struct Network {
    pub(crate) backlog: inbound_backlog::InboundBacklog,
    /// The sender of all messages: this member's id, or 0 while it belongs to no cluster.
    me: MemberId,
    pub(crate) peers: Peers,
    pub(crate) compressor: FrameCompressor,
    to_self: VecDeque<ToSelf>,
}

impl Network {
    pub(super) fn new(me: MemberId) -> Self {
        Self {
            backlog: inbound_backlog::InboundBacklog::default(),
            me,
            peers: Peers::default(),
            compressor: FrameCompressor::default(),
            to_self: VecDeque::new(),
        }
    }

    pub(crate) fn me(&self) -> MemberId {
        self.me
    }

    pub(super) fn joined_as(&mut self, member: MemberId) {
        self.me = member;
    }

    /// Queues a message that `Member` hands to another of its parts.
    pub(crate) fn send_to_self(&mut self, message: ToSelf) {
        self.to_self.push_back(message);
    }

    pub(crate) fn next_to_self(&mut self) -> Option<ToSelf> {
        self.to_self.pop_front()
    }

    pub(crate) fn has_messages_to_self(&self) -> bool {
        !self.to_self.is_empty()
    }

    /// Frees the memory that a burst of messages to this member has taken.
    pub(crate) fn shrink_to(&mut self, messages: usize) {
        self.to_self.shrink_to(messages);
    }

    /// Registers all members as peers. A member that was never heard is then noticed as silent.
    pub(super) fn expect_members(&mut self, metadata: Option<&MetaMachine>, cx: &Cx) {
        let (me, now) = (self.me(), cx.now);
        let is_other = |(member, info): &(MemberId, &MemberInfo)| {
            *member != me && !matches!(info.lifecycle, MemberLifecycle::Replaced { .. })
        };
        let others = metadata.into_iter().flat_map(|meta| meta.members()).filter(is_other);
        let others: Vec<(MemberId, String)> = others.map(|(member, info)| (member, info.name.clone())).collect();
        for (member, name) in others {
            self.peers.expect(member, &name, now);
        }
    }

    /// Queues a message for a member. All messages of a round to the same member share a frame.
    pub(crate) fn send(&mut self, to: MemberId, message: PeerMessage, cx: &mut Cx) {
        if self.compressor.compresses()
            && self.peers.is_direct(to)
            && let Some(frame) = self.compressor.of_message(&message, &mut cx.metrics.savings)
        {
            return self.peers.send_frame(to, frame.into(), &mut cx.outputs);
        }
        self.send_in(message.lane(), to, &message, cx);
    }

    fn send_in(&mut self, lane: Lane, to: MemberId, message: &PeerMessage, cx: &mut Cx) {
        self.peers.send_or_relay(self.me(), to, lane, message, &mut cx.outputs);
    }

    /// Sends a Raft envelope. A large one is already encoded as a frame, which saves a copy.
    pub(crate) fn send_envelope(&mut self, to: MemberId, bytes: Pieces, shape: Shape, cx: &mut Cx) {
        if self.compressor.may_shorten_envelopes()
            && self.peers.is_direct(to)
            && let Some(frame) = self.compressor.of_envelope(to, &bytes, shape, &mut cx.metrics.savings)
        {
            return self.peers.send_frame(to, frame.into(), &mut cx.outputs);
        }
        match shape {
            Shape::Frame if self.peers.is_direct(to) => self.peers.send_frame(to, bytes, &mut cx.outputs),
            // The envelope must go through a third member, as a message. Leave out the first byte, which only marks a
            // frame.
            Shape::Frame => self.send(to, PeerMessage::Envelope(bytes.into_bytes().slice(1..)), cx),
            Shape::Message(lane) => self.send_in(lane, to, &PeerMessage::Envelope(bytes.into_bytes()), cx),
        }
    }

    /// Sends a message to a member, which may be this one.
    pub(crate) fn send_or_take(&mut self, to: MemberId, message: PeerMessage, cx: &mut Cx) {
        if to == self.me() {
            self.to_self.push_back(ToSelf::Message(message));
        } else {
            self.send(to, message, cx);
        }
    }
}
