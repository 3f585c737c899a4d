//! Sends commands to the leaders of Raft groups, and tracks who is waiting for each response.
//!
//! The commands come from this member's client sessions, or from the member itself.
//!
//! | file | holds |
//! |---|---|
//! | `sequences_by_raft_group`, `drop_unsent_after_disconnect` | the sequence to each group; what ended sessions leave in it |
//! | `fan_out_pacing` | the budget under which the copies of a message leave |
//! | `background_throttle` | sequences for which no client waits share a few slots |
//! | `publisher_backpressure`, `publish_windows` | slows publishers to the pace of their queues; how much they may have under way |
//! | `queue_counts` | the counts for a `queue.declare`, by a read or by a command |
//! | `min_in_sync_replicas` | refuses publishes that would have too few copies |
//! | `firehose` | copies of messages, for message tracing |
//! | `drain_for_cluster_takeover` | closes all clients of a cluster that is handed over or superseded |

mod background_throttle;
pub(super) mod drain_for_cluster_takeover;
mod drop_unsent_after_disconnect;
pub(crate) mod fan_out_pacing;
pub(super) mod firehose;
pub(crate) mod min_in_sync_replicas;
mod publish_windows;
mod publisher_backpressure;
pub(super) mod queue_counts;
mod sequences_by_raft_group;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::ids::{ChannelRef, MemberId, RaftGroupId, SessionId};
use holdfast_machines::meta::first_term_of;
use holdfast_machines::queue::QueueCommand;
use holdfast_machines::time::Instant;

use crate::clients::commands::fan_out_pacing::FanOutPacing;
use crate::clients::commands::sequences_by_raft_group::Sequences;
use crate::cluster::command_sequence::{Attachment, GatewaySequence};
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::{Cluster, disk_owner};
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::FIRST_LATER_TERM;

pub(crate) type QueueSequence = GatewaySequence<QueueCommand, Tracked, Waiter>;

/// The commands that this member, as a gateway, sends to groups.
#[derive(Default)]
pub(crate) struct Commands {
    pub(super) sequences: Sequences,
    pub(super) dirty_sequences: BTreeSet<RaftGroupId>,
    /// The last report of each group's leader on its voters in sync: the leader's term, their number, and when the
    /// report arrived.
    pub(super) in_sync: BTreeMap<RaftGroupId, (u64, u32, Instant)>,
    pub(super) pacing: FanOutPacing,
    pub(super) background: background_throttle::BackgroundSends,
    pub(crate) congestion: publisher_backpressure::Congestion,
    pub(super) count_reads: queue_counts::CountReads,
    /// The bytes of copies for message tracing that are under way.
    pub(super) traces_bytes: usize,
}

impl Commands {
    pub(crate) fn ask(&mut self, group: RaftGroupId, command: QueueCommand, waiter: Waiter, cluster: &mut Cluster) {
        self.sequence_for(&command, group, cluster).push(command, 128, Some(waiter));
    }

    pub(crate) fn track(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        size: usize,
        tracked: Tracked,
        copies: u8,
        cluster: &mut Cluster,
    ) {
        let sequence = self.sequence_for(&command, group, cluster);
        sequence.push_tracked(command, size, tracked, copies);
        if tracked.is_paced() {
            sequence.pace_last();
        }
    }

    pub(crate) fn track_request(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        size: usize,
        TrackedRequest { tracked, waiter }: TrackedRequest,
        copies: u8,
        cluster: &mut Cluster,
    ) {
        let sequence = self.sequence_for(&command, group, cluster);
        let seq = sequence.push_tracked(command, size, tracked, copies);
        sequence.expect_response(seq, waiter);
        if tracked.is_paced() {
            sequence.pace_last();
        }
    }

    /// Charges a command to where it will be stored, and returns the sequence that is to get it.
    pub(super) fn sequence_for(
        &mut self,
        command: &QueueCommand,
        group: RaftGroupId,
        cluster: &mut Cluster,
    ) -> &mut QueueSequence {
        let effect = command.disk_effect();
        if cluster.transient_overdraft.is_in_use() && cluster.replicas.transient_owner(group).is_some() {
            cluster.transient_overdraft.charge(effect.bytes());
        }
        disk_owner::charge(group, effect, cluster);
        self.sequence(group, cluster)
    }

    pub(super) fn sequence(&mut self, group: RaftGroupId, cluster: &mut Cluster) -> &mut QueueSequence {
        self.dirty_sequences.insert(group);
        let announced = cluster.leaders.announced(group);
        let leader = match self.sequences.contains(group) {
            true => None,
            false => cluster.replicas.transient_owner(group).map(|owner| (owner, 0)).or(announced),
        };
        self.sequences.entry(group, || {
            let mut sequence = QueueSequence::default();
            if let Some((leader, term)) = leader {
                sequence.led_by(leader, term);
            }
            sequence
        })
    }

    /// Tells whether commands cannot be sent to the group now, because its leader is unknown or does not answer.
    pub(crate) fn waits_for_leader(&self, group: RaftGroupId, cluster: &Cluster) -> bool {
        let Some(sequence) = self.sequences.get(group) else { return false };
        let is_reachable = |leader| leader == cluster.me() || cluster.network.peers.is_reachable(leader);
        sequence.attachment() != Attachment::Attached
            || !sequence.leader().is_some_and(|(leader, _)| is_reachable(leader))
    }

    /// Sends a command whose answer nobody needs.
    pub(crate) fn notify(&mut self, group: RaftGroupId, command: QueueCommand, cluster: &mut Cluster) {
        self.sequence_for(&command, group, cluster).push(command, 64, None);
    }

    /// Tells a group that a channel or session has ended. Does nothing without a sequence to the group, because the
    /// group then no longer exists.
    pub(crate) fn notify_ended(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        end: Tracked,
        cluster: &mut Cluster,
    ) {
        if self.sequences.contains(group) {
            self.track(group, command, 64, end, 0, cluster);
        }
    }

    /// The number that the next command to a group gets.
    pub(crate) fn next_command(&mut self, group: RaftGroupId, cluster: &mut Cluster) -> u64 {
        self.sequence(group, cluster).next_seq()
    }

    /// Makes the group apply all commands from number `from` to the newest one, or none of them.
    pub(crate) fn keep_together(&mut self, group: RaftGroupId, from: u64, cluster: &mut Cluster) {
        self.sequence(group, cluster).keep_together(from);
    }

    /// Called when `from` says that it does not lead the group. If it names the leader, this member turns to that
    /// leader at once, because the leader's announcement may have been lost.
    pub(crate) fn not_leading(
        &mut self,
        group: RaftGroupId,
        from: MemberId,
        leader: Option<MemberId>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let was_asked = |known: Option<(MemberId, u64)>| known.is_some_and(|(leader, _)| leader == from);
        if group == RaftGroupId::META {
            if !was_asked(cluster.metadata_requests.leader()) {
                return;
            }
            cluster.metadata_requests.detach();
        } else {
            let Some(sequence) = self.sequences.get_mut(group).filter(|sequence| was_asked(sequence.leader())) else {
                return;
            };
            sequence.detach();
        }
        if let Some(leader) = leader.filter(|leader| *leader != from && *leader != cluster.me()) {
            let boot = cluster.local.boot();
            cluster.network.send(leader, PeerMessage::Attach { group, boot }, cx);
        }
    }

    /// Detaches the sequences to all groups that a member leads, because messages from it may have been lost. The
    /// sequences attach again before they send anything.
    pub(crate) fn detach_from(&mut self, member: MemberId, cluster: &mut Cluster) {
        let dirty = &mut self.dirty_sequences;
        self.sequences.wake(|group, sequence| {
            let concerned = sequence.leader().is_some_and(|(leader, _)| leader == member);
            if concerned {
                sequence.detach();
                dirty.insert(group);
            }
            concerned
        });
        cluster.metadata_requests.resend_to(member, &mut cluster.freshness);
    }

    /// Attaches again to groups whose answers are overdue.
    pub(crate) fn tick_sequences(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, lease, applied) = (cx.now, cluster.freshness.lease(), cluster.freshness.applied());
        // The more sequences wait, the longer each does, so that a tick repeats about one window of them.
        let windows = u32::try_from(self.sequences.busy_count() / cx.window.size()).unwrap_or(u32::MAX);
        let judged_at = now.before(cx.config.replication.tick * windows);
        let (metrics, dirty) = (&mut cx.metrics, &mut self.dirty_sequences);
        self.sequences.visit_busy(|group, sequence| {
            if sequence.check_overdue(judged_at) || (lease.fresh_for(group, now, applied) && sequence.ask_for_missed())
            {
                metrics.resent += 1;
            }
            if sequence.attachment() == Attachment::Detached || sequence.offer_again(now) {
                dirty.insert(group);
            }
        });
        self.hurry_elections(cluster, cx);
        self.tick_pacing();
        cluster.metadata_requests.tick(now);
    }

    /// The bytes of commands that groups have not accepted yet.
    pub(crate) fn retained_bytes(&self) -> usize {
        self.sequences.busy().map(|(_, sequence)| sequence.retained_bytes()).sum()
    }

    /// The same for each group.
    pub(crate) fn bytes_under_way(&self) -> impl Iterator<Item = (RaftGroupId, u64)> {
        self.sequences.busy().map(|(group, sequence)| (group, sequence.retained_bytes() as u64))
    }

    /// Called when a group has a new incarnation, and an earlier one has accepted commands of this gateway. Sends the
    /// end of a channel that never existed. This changes nothing, but the group's answer shows whether the new
    /// incarnation lacks some of the earlier commands.
    ///
    /// The gateway must not wait until a session has something to send. Until then, a consumer that the new incarnation
    /// does not know would get nothing.
    pub(crate) fn greet_next_incarnation(&mut self, group: RaftGroupId, cluster: &mut Cluster) {
        let nobody = SessionId { boot: cluster.local.boot(), conn: u64::MAX };
        let channel = ChannelRef { session: nobody, channel: 0, generation: 0 };
        self.notify(group, QueueCommand::ChannelClosed { channel }, cluster);
    }

    /// Tells whether a message of `from` may belong to an earlier incarnation of the group. This is possible if the
    /// group has a new incarnation in the metadata, and `from` is not known to lead that incarnation. Confirms of the
    /// earlier incarnation prove nothing about the new one.
    pub(crate) fn is_from_stale_incarnation(&self, group: RaftGroupId, from: MemberId, cluster: &Cluster) -> bool {
        let leader = self.sequences.get(group).and_then(|sequence| sequence.leader());
        // Read the metadata only if needed, because this check is done for every message.
        let begun = cluster.replicas.has_new_incarnation(group);
        let info = cluster.metadata().filter(|_| begun).and_then(|meta| meta.group(group));
        let min = info.map_or(0, |info| first_term_of(info.incarnation.counter));
        leader.is_some_and(|(leader, term)| term < min || (term >= FIRST_LATER_TERM && leader != from))
    }

    /// Called when the group's leader accepts commands of this gateway.
    pub(crate) fn sequence_attached(&mut self, group: RaftGroupId, from: MemberId, term: u64, cx: &Cx) {
        let sequence = self.sequences.get_mut(group).filter(|sequence| sequence.leader() == Some((from, term)));
        if let Some(sequence) = sequence {
            sequence.attached(term, cx.now);
            self.dirty_sequences.insert(group);
        }
    }

    /// Drops the tracked commands selected by `is_it`, unless they were sent.
    pub(crate) fn withdraw_tracked(&mut self, is_it: impl Fn(&Tracked) -> bool) {
        self.sequences.visit_busy(|_, sequence| sequence.withdraw(|_, tracked, _| tracked.is_some_and(&is_it)));
    }

    /// Sends the commands that wait in the sequences. Returns true if there were any.
    pub(crate) fn send_sequences(
        &mut self,
        has_consumers: &dyn Fn(RaftGroupId) -> bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        let mut any = !self.dirty_sequences.is_empty();
        while let Some(group) = self.dirty_sequences.pop_first() {
            if !self.put_in_background(group, cx) {
                self.send_sequence(group, false, has_consumers, cluster, cx);
            }
        }
        while let Some(group) = self.next_background_send(cluster, cx) {
            self.send_sequence(group, false, has_consumers, cluster, cx);
            any = true;
        }
        while let Some(group) = self.pacing.next_scheduled(&cx.config.budgets) {
            self.send_sequence(group, true, has_consumers, cluster, cx);
            any = true;
        }
        any
    }

    /// With `has_slot`, the first batch leaves without asking for the budget.
    fn send_sequence(
        &mut self,
        group: RaftGroupId,
        mut has_slot: bool,
        has_consumers: &dyn Fn(RaftGroupId) -> bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let (boot, now, me) = (cluster.local.boot(), cx.now, cluster.me());
        let Some(sequence) = self.sequences.get_mut(group) else { return };
        let Some((leader, _)) = sequence.leader() else { return };
        if leader != me && !cluster.network.peers.is_reachable(leader) {
            return;
        }
        if sequence.begin_attach(has_consumers(group), now) {
            return cluster.network.send_or_take(leader, PeerMessage::Attach { group, boot }, cx);
        }
        if !has_slot && group == cluster.local.transient_group() && self.pacing.defers(sequence) {
            return;
        }
        while std::mem::take(&mut has_slot) || self.pacing.admits(group, sequence, &cx.config.budgets) {
            let Some(batch) = sequence.next_batch(boot, now) else { return };
            self.pacing.count(group, sequence);
            cx.metrics.commands += batch.commands.len() as u64;
            if leader == me {
                cluster.network.send_to_self(ToSelf::Commands(group, batch));
            } else {
                let batch = batch.to_bytes_within(batch.estimated_bytes());
                cluster.network.send(leader, PeerMessage::Commands { group, batch }, cx);
            }
        }
    }

    pub(crate) fn addressed_groups(&self) -> impl Iterator<Item = RaftGroupId> {
        self.sequences.groups()
    }
}
