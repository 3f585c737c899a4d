//! When a stream's leader merges small Raft log entries into a large one, its followers build the same entry from their
//! own logs. This avoids replicating the messages twice.
//!
//! The merged entry (a *pack*) then travels without its messages ([`crate::cluster::network::frame_compression`]). A
//! follower that is late, or whose pack differs, gets all of it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{MemberId, MessageRef, QueueId, RaftGroupId};
use holdfast_machines::queue::{Packer, Stream};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use crate::peer_protocol::payload_references::{Checksum, PackMessage};
use crate::peer_protocol::stream_reads::StreamId;

/// Only the pack waits this long for the followers, and no client.
const BUILT_WITHIN: Duration = Duration::from_millis(500);
/// A leader with this many more chunks to pack does without its followers, so that they never limit its pace.
const MAX_CHUNKS_BEHIND: usize = 4;
/// A smaller pack is not worth the question.
const MIN_BYTES: u64 = 1 << 10;
/// The most packs that a follower builds at the same time.
const BUILT_AT_ONCE: usize = 8;

/// The leader's side: the followers that were asked to build one pack.
#[derive(Default)]
pub(super) struct PackBuilders {
    awaited: BTreeSet<MemberId>,
    until: Instant,
    pub(super) built: Vec<(MemberId, Checksum)>,
}

/// Whether it pays to ask the followers for this pack.
pub(super) fn is_worth_asking(stream: &Stream, packer: &Packer) -> bool {
    packer.missing_bytes() >= MIN_BYTES && !is_behind(stream, packer.first())
}

fn is_behind(stream: &Stream, first: u64) -> bool {
    std::iter::successors(Some(first), |first| stream.next_to_pack(first + 1)).nth(MAX_CHUNKS_BEHIND).is_some()
}

impl PackBuilders {
    pub(super) fn ask(stream: StreamId, first: u64, cluster: &mut Cluster, cx: &mut Cx) -> Self {
        let Some(host) = cluster.replicas.hosts().filter(|_| cluster.network.compressor.are_read()) else {
            return Self::default();
        };
        let can_build =
            |member: &MemberId| cluster.network.peers.is_direct(*member) && host.is_in_sync(stream.group, *member);
        let awaited: BTreeSet<MemberId> = cluster.member_view().others_up().filter(can_build).collect();
        cluster.network.compressor.packs.omit_no_more(stream.group);
        for member in &awaited {
            cluster.network.send(*member, PeerMessage::Pack(PackMessage::Build { stream, first }), cx);
        }
        Self { awaited, until: cx.now + BUILT_WITHIN, built: Vec::new() }
    }

    pub(super) fn answered(&mut self, member: MemberId, checksum: Option<Checksum>) {
        if self.awaited.remove(&member) {
            self.built.extend(checksum.map(|checksum| (member, checksum)));
        }
    }

    pub(super) fn are_awaited(&self, stream: &Stream, first: u64, now: Instant) -> bool {
        !self.awaited.is_empty() && now < self.until && !is_behind(stream, first)
    }
}

struct Order {
    leader: MemberId,
    queue: QueueId,
    first: u64,
    until: Instant,
    /// `None` until this replica has applied the entry that closes the chunk.
    packer: Option<Packer>,
}

/// The follower's side: the packs that are being built.
#[derive(Default)]
pub(super) struct FollowerPacks(BTreeMap<RaftGroupId, Order>);

impl FollowerPacks {
    /// An order that waits for the disk keeps its place, so that a slow disk gets no more to read.
    pub(super) fn tick(&mut self, now: Instant) {
        self.0.retain(|_, order| now < order.until || order.packer.is_some());
    }

    /// Called at the end of a term, whose readings are forgotten too.
    pub(super) fn forget(&mut self, group: RaftGroupId) {
        self.0.remove(&group);
    }

    fn has_capacity_for(&self, group: RaftGroupId) -> bool {
        self.0.get(&group).map_or(self.0.len() < BUILT_AT_ONCE, |earlier| earlier.packer.is_none())
    }
}

impl Order {
    fn answer(&self, group: RaftGroupId, checksum: Option<Checksum>, cluster: &mut Cluster, cx: &mut Cx) {
        let built = PackMessage::Built { group, first: self.first, checksum };
        cluster.network.send(self.leader, PeerMessage::Pack(built), cx);
    }
}

impl Leaders {
    pub(crate) fn handle_pack_message(
        &mut self,
        from: MemberId,
        message: PackMessage,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match message {
            PackMessage::Built { group, first, checksum } => {
                if let Some(builders) = self.packing.builders(group, first) {
                    builders.answered(from, checksum);
                    self.propose_pack(group, cluster, cx);
                }
            }
            PackMessage::Build { stream: StreamId { group, queue }, first } => {
                let order = Order { leader: from, queue, first, until: cx.now + BUILT_WITHIN, packer: None };
                if !self.follower_packs.has_capacity_for(group) || cluster.leaders.leads(group) {
                    return order.answer(group, None, cluster, cx);
                }
                self.follower_packs.0.insert(group, order);
                self.begin_follower_pack(group, cluster, cx);
            }
        }
    }

    /// Begins the pack that the group's leader has asked for, if there is one and its chunk is closed here.
    pub(super) fn begin_follower_pack(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(order) = self.follower_packs.0.get_mut(&group).filter(|order| order.packer.is_none()) else { return };
        order.packer = stream_of(group, order.queue, cluster).and_then(|stream| stream.packer(order.first));
        self.advance_follower_pack(group, cluster, cx);
    }

    pub(super) fn advance_follower_pack(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(mut packer) = self.follower_packs.0.get_mut(&group).and_then(|order| order.packer.take()) else {
            return;
        };
        let Some(order) = self.follower_packs.0.remove(&group) else { return };
        // The payloads of a chunk that was packed or dropped meanwhile may be gone, which is no damage.
        if stream_of(group, order.queue, cluster).and_then(|stream| stream.next_to_pack(order.first))
            != Some(order.first)
        {
            return;
        }
        match self.fill(group, &mut packer, cluster, cx) {
            Ok(()) => {
                let checksum = cluster.network.compressor.packs.keep_built(group, packer.finish().contents, cx.now);
                order.answer(group, Some(checksum), cluster, cx);
            }
            Err(ContentUnavailable::Lost) => order.answer(group, None, cluster, cx),
            Err(ContentUnavailable::OnDisk) => {
                let missing = packer.missing().map(|index| MessageRef { index, sub: 0 });
                self.read_for(DeferredRequest::Pack { group }, missing, cluster, cx);
                self.follower_packs.0.insert(group, Order { packer: Some(packer), ..order });
            }
        }
    }
}

pub(super) fn stream_of(group: RaftGroupId, queue: QueueId, cluster: &Cluster) -> Option<&Stream> {
    cluster.replicas.hosts()?.machine(group)?.queue()?.stream(queue)
}
