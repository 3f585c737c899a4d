//! Commands that this member sends to groups for its sessions and for itself, and who waits for the answers.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::codec::Message;
use holdfast_queue::ids::{ChannelRef, GroupId, MemberId, SessionId};
use holdfast_queue::meta::first_term_of;
use holdfast_queue::queue::{QueueCommand, QueueEffect, QueueReply};
use holdfast_queue::time::Instant;

use crate::amqp::reply_address::ReplyAddress;
use crate::clients::Clients;
use crate::clients::pacing::Pacing;
use crate::clients::sequences::Sequences;
use crate::cluster::Cluster;
use crate::cluster::gateway::Gateway;
use crate::cluster::peer_message::{GatewayEffect, PeerMessage};
use crate::cluster::sequence::{Attachment, GatewaySequence};
use crate::cluster::to_self::ToSelf;
use crate::cx::Cx;
use crate::protocol::groups::{FIRST_LATER_TERM, incarnation_of_term};
use crate::waiting::{Tracked, Waiter};

pub(crate) type QueueSequence = GatewaySequence<QueueCommand, Tracked, Waiter>;

/// The commands that this member, as a gateway, sends to groups.
#[derive(Default)]
pub(crate) struct Commands {
    pub(super) sequences: Sequences,
    pub(super) dirty_sequences: BTreeSet<GroupId>,
    /// The last report of each group's leader on its voters in sync: the leader's term, their number, and when the
    /// report arrived.
    pub(super) in_sync: BTreeMap<GroupId, (u64, u32, Instant)>,
    pub(super) pacing: Pacing,
    /// The bytes of copies for message tracing that are under way.
    pub(super) traces_bytes: usize,
}

impl Gateway for Clients {
    fn tell_sized(&mut self, group: GroupId, command: QueueCommand, size: usize, cluster: &mut Cluster) {
        self.commands.sequence(group, cluster).push(command, size, None);
    }

    fn ask(&mut self, group: GroupId, command: QueueCommand, waiter: Waiter, cluster: &mut Cluster) {
        self.commands.ask(group, command, waiter, cluster);
    }

    fn track(
        &mut self,
        group: GroupId,
        command: QueueCommand,
        size: usize,
        tracked: Tracked,
        copies: u8,
        cluster: &mut Cluster,
    ) {
        self.commands.track(group, command, size, tracked, copies, cluster);
    }

    fn track_request(
        &mut self,
        group: GroupId,
        command: QueueCommand,
        size: usize,
        awaited: (Tracked, Waiter),
        copies: u8,
        cluster: &mut Cluster,
    ) {
        self.commands.track_request(group, command, size, awaited, copies, cluster);
    }

    fn withdraw_dead_letters(&mut self, from: GroupId) {
        self.commands
            .withdraw_tracked(|tracked| matches!(tracked, Tracked::DeadLetter { group, .. } if *group == from));
    }

    fn send_as_reply(&mut self, address: ReplyAddress, message: Message, cluster: &mut Cluster, cx: &mut Cx) {
        self.connections.send_reply(address, message, cluster, cx);
    }
}

impl Commands {
    pub(crate) fn ask(&mut self, group: GroupId, command: QueueCommand, waiter: Waiter, cluster: &mut Cluster) {
        self.sequence(group, cluster).push(command, 128, Some(waiter));
    }

    pub(crate) fn track(
        &mut self,
        group: GroupId,
        command: QueueCommand,
        size: usize,
        tracked: Tracked,
        copies: u8,
        cluster: &mut Cluster,
    ) {
        let sequence = self.sequence(group, cluster);
        sequence.push_tracked(command, size, tracked, copies);
        if tracked.is_paced() {
            sequence.pace_last();
        }
    }

    pub(crate) fn track_request(
        &mut self,
        group: GroupId,
        command: QueueCommand,
        size: usize,
        (tracked, waiter): (Tracked, Waiter),
        copies: u8,
        cluster: &mut Cluster,
    ) {
        let sequence = self.sequence(group, cluster);
        let seq = sequence.push_tracked(command, size, tracked, copies);
        sequence.expect_answer(seq, waiter);
        if tracked.is_paced() {
            sequence.pace_last();
        }
    }

    fn sequence(&mut self, group: GroupId, cluster: &mut Cluster) -> &mut QueueSequence {
        self.dirty_sequences.insert(group);
        let announced = cluster.announced.get(&group).copied();
        let leader = match self.sequences.contains(group) {
            true => None,
            false => cluster.transient_owner(group).map(|owner| (owner, 0)).or(announced),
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
    pub(crate) fn waits_for_leader(&self, group: GroupId, cluster: &Cluster) -> bool {
        let Some(sequence) = self.sequences.get(group) else { return false };
        let is_reachable = |leader| leader == cluster.me() || cluster.peers.is_reachable(leader);
        sequence.attachment() != Attachment::Attached
            || !sequence.leader().is_some_and(|(leader, _)| is_reachable(leader))
    }

    /// Sends a command whose answer nobody needs.
    pub(crate) fn tell(&mut self, group: GroupId, command: QueueCommand, cluster: &mut Cluster) {
        self.sequence(group, cluster).push(command, 64, None);
    }

    /// The number that the next command to a group gets.
    pub(crate) fn next_command(&mut self, group: GroupId, cluster: &mut Cluster) -> u64 {
        self.sequence(group, cluster).next_seq()
    }

    /// Makes the group apply all commands from number `from` to the newest one, or none of them.
    pub(crate) fn keep_together(&mut self, group: GroupId, from: u64, cluster: &mut Cluster) {
        self.sequence(group, cluster).keep_together(from);
    }

    /// Called when `from` says that it does not lead the group. If it names the leader, this member turns to that
    /// leader at once, because the leader's announcement may have been lost.
    pub(crate) fn not_leading(
        &mut self,
        group: GroupId,
        from: MemberId,
        leader: Option<MemberId>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let was_asked = |known: Option<(MemberId, u64)>| known.is_some_and(|(leader, _)| leader == from);
        if group == GroupId::META {
            if !was_asked(cluster.asked_metadata_of()) {
                return;
            }
            cluster.detach_from_metadata();
        } else {
            let Some(sequence) = self.sequences.get_mut(group).filter(|sequence| was_asked(sequence.leader())) else {
                return;
            };
            sequence.detach();
        }
        if let Some(leader) = leader.filter(|leader| *leader != from && *leader != cluster.me()) {
            let boot = cluster.boot;
            cluster.send(leader, PeerMessage::Attach { group, boot }, cx);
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
        cluster.ask_anew_from(member);
    }

    /// Attaches again to groups whose answers are overdue.
    pub(crate) fn tick_sequences(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, lease, applied) = (cx.now, &cluster.lease, cluster.meta_applied);
        let (metrics, dirty) = (&mut cx.metrics, &mut self.dirty_sequences);
        self.sequences.visit_busy(|group, sequence| {
            if sequence.check_overdue(now) || (lease.fresh_for(group, now, applied) && sequence.ask_for_missed()) {
                metrics.resent += 1;
            }
            if sequence.attachment() == Attachment::Detached || sequence.offer_again(now) {
                dirty.insert(group);
            }
        });
        self.tick_pacing();
        cluster.tick_questions(now);
    }

    /// The bytes of commands that groups have not accepted yet.
    pub(crate) fn retained_bytes(&self) -> usize {
        self.sequences.busy().map(|(_, sequence)| sequence.retained_bytes()).sum()
    }

    /// Called when a group has a new incarnation, and an earlier one has accepted commands of this gateway. Sends the
    /// end of a channel that never existed. This changes nothing, but the group's answer shows whether the new
    /// incarnation lacks some of the earlier commands.
    ///
    /// The gateway must not wait until a session has something to send. Until then, a consumer that the new incarnation
    /// does not know would get nothing.
    pub(crate) fn greet_next_incarnation(&mut self, group: GroupId, cluster: &mut Cluster) {
        let nobody = SessionId { boot: cluster.boot, conn: u64::MAX };
        let channel = ChannelRef { session: nobody, channel: 0, generation: 0 };
        self.tell(group, QueueCommand::ChannelClosed { channel }, cluster);
    }

    /// Tells whether a message of `from` may belong to an earlier incarnation of the group. This is possible if the
    /// group has a new incarnation in the metadata, and `from` is not known to lead that incarnation. Confirms of the
    /// earlier incarnation prove nothing about the new one.
    pub(crate) fn is_of_an_incarnation_that_is_over(&self, group: GroupId, from: MemberId, cluster: &Cluster) -> bool {
        let leader = self.sequences.get(group).and_then(|sequence| sequence.leader());
        // Read the metadata only if needed, because this check is done for every message.
        let begun = cluster.has_new_incarnation(group);
        let info = cluster.metadata().filter(|_| begun).and_then(|meta| meta.group(group));
        let least = info.map_or(0, |info| first_term_of(info.incarnation.counter));
        leader.is_some_and(|(leader, term)| term < least || (term >= FIRST_LATER_TERM && leader != from))
    }

    /// Called when the group's leader accepts commands of this gateway.
    pub(crate) fn sequence_attached(&mut self, group: GroupId, from: MemberId, term: u64, cx: &Cx) {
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

    pub(crate) fn groups_told(&self) -> impl Iterator<Item = GroupId> {
        self.sequences.groups()
    }
}

impl Clients {
    /// Sends the commands that wait in the sequences. Returns true if there were any.
    pub(crate) fn send_sequences(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let mut any = !self.commands.dirty_sequences.is_empty();
        while let Some(group) = self.commands.dirty_sequences.pop_first() {
            self.send_sequence(group, false, cluster, cx);
        }
        while let Some(group) = self.commands.pacing.next_turn(&cx.config.budgets) {
            self.send_sequence(group, true, cluster, cx);
            any = true;
        }
        any
    }

    /// With `has_turn`, the first batch leaves without asking for the budget.
    fn send_sequence(&mut self, group: GroupId, mut has_turn: bool, cluster: &mut Cluster, cx: &mut Cx) {
        let (boot, now, me) = (cluster.boot, cx.now, cluster.me());
        let has_consumers = self.consumers.consumes_from(group);
        let Some(sequence) = self.commands.sequences.get_mut(group) else { return };
        let Some((leader, _)) = sequence.leader() else { return };
        if leader != me && !cluster.peers.is_reachable(leader) {
            return;
        }
        if sequence.begin_attach(has_consumers, now) {
            return cluster.send_or_take(leader, PeerMessage::Attach { group, boot }, cx);
        }
        if !has_turn && group == cluster.transient_group() && self.commands.pacing.puts_off(sequence) {
            return;
        }
        while std::mem::take(&mut has_turn) || self.commands.pacing.admits(group, sequence, &cx.config.budgets) {
            let Some(batch) = sequence.next_batch(boot, now) else { return };
            self.commands.pacing.count(group, sequence);
            cx.metrics.commands += batch.commands.len() as u64;
            if leader == me {
                cluster.to_self.push_back(ToSelf::Commands(group, batch));
            } else {
                let batch = batch.to_bytes_within(batch.about_bytes());
                cluster.send(leader, PeerMessage::Commands { group, batch }, cx);
            }
        }
    }

    /// Calls [`Clients::check_barriers`] for each connection that had a publish or a settlement end in this round.
    /// Returns true if there was such a connection.
    pub(crate) fn check_all_barriers(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if self.connections.barriers.is_empty() {
            return false;
        }
        for conn in std::mem::take(&mut self.connections.barriers) {
            self.check_barriers(conn, cluster, cx);
        }
        true
    }

    pub(crate) fn gateway_effect(&mut self, group: GroupId, effect: GatewayEffect, cluster: &mut Cluster, cx: &mut Cx) {
        let now = cx.now;
        if effect.effect.gateway() != Some(cluster.boot) {
            return; // The effect is for an earlier boot of this member.
        }
        match effect.effect {
            // Without a fresh lease, a new incarnation of the group may have begun that lacks the command. Ignore the
            // effect, and request it again once the lease is fresh.
            QueueEffect::Confirm { .. }
            | QueueEffect::Reply {
                reply:
                    QueueReply::Got { .. }
                    | QueueReply::Taken
                    | QueueReply::HadIt
                    | QueueReply::Full
                    | QueueReply::Produced { .. },
                ..
            } if !cluster.lease_fresh_for(group, cx) => {
                if let Some(sequence) = self.commands.sequences.get_mut(group) {
                    sequence.missed();
                }
            }
            QueueEffect::Confirm { seq, .. } => {
                let copies = cluster.copies_that_count(group, effect.copies);
                let Some(sequence) = self.commands.sequences.get_mut(group) else { return };
                let ended = sequence.confirmed(seq, copies, now);
                self.commands.pacing.count(group, sequence);
                for tracked in ended {
                    self.tracked_ended(tracked, cluster, cx);
                }
            }
            QueueEffect::SequenceGap { expected, .. } => {
                let Some(sequence) = self.commands.sequences.get_mut(group) else { return };
                cx.metrics.resent += 1;
                if !sequence.gap(expected, now) {
                    cluster.lost_sequence(group, expected, cx);
                }
                self.commands.dirty_sequences.insert(group);
            }
            QueueEffect::Ended { boot } => cluster.to_self.push_back(ToSelf::BootIsOver(boot)),
            QueueEffect::Reply { seq, reply, .. } => {
                let waiter = self.commands.sequences.get_mut(group).and_then(|sequence| sequence.replied(seq, now));
                if let Some(waiter) = waiter {
                    self.replied(waiter, reply, effect.content, cluster, cx);
                }
            }
            QueueEffect::Deliver { delivery } => {
                if let Some(content) = effect.content {
                    self.consumers.deliver(
                        group,
                        (delivery, content),
                        &mut self.connections,
                        &mut self.commands,
                        cluster,
                        cx,
                    );
                }
            }
            QueueEffect::ConsumerCancelled { consumer, .. } => self.consumer_cancelled(consumer, cluster, cx),
            QueueEffect::ConsumerAt { consumer, queue, last } => self.consumers.consumer_at(
                (group, queue, consumer),
                last,
                &mut self.connections,
                &self.commands,
                cluster,
                cx,
            ),
            QueueEffect::StreamTurn { consumer, turn, stored, ends, .. } => {
                self.streams.turn_told(consumer, turn, stored, ends)
            }
            QueueEffect::QueueDeleted { .. }
            | QueueEffect::QueueUnknown { .. }
            | QueueEffect::DeadLetters { .. }
            | QueueEffect::PackDue { .. }
            | QueueEffect::Deadline { .. } => {}
        }
    }

    pub(crate) fn tracked_ended(&mut self, tracked: Tracked, cluster: &mut Cluster, cx: &mut Cx) {
        match tracked {
            Tracked::Publish { conn, channel, seq, size, .. } => {
                self.connections.publish_ended(conn, channel, seq, size, cx)
            }
            Tracked::DeadLetter { .. } | Tracked::HandedOver { .. } | Tracked::Kafka(_) => {
                cluster.to_self.push_back(ToSelf::Stored(tracked));
            }
            Tracked::Trace { size } => self.commands.traces_bytes = self.commands.traces_bytes.saturating_sub(size),
            Tracked::End { .. } => {}
            Tracked::Will { of } => of.into_iter().for_each(|of| self.mqtt.absences.will_stored(of)),
            Tracked::Settle { conn, channel, number } => {
                let Some(client) = self.connections.connected.get_mut(&conn) else { return };
                let open = client.channels.get_mut(&channel).map(|open| &mut open.settles);
                let settles = open.or(client.failed.get_mut(&channel).map(|failed| &mut failed.settles));
                if let Some(settles) = settles {
                    settles.end_part(number);
                    self.connections.barriers.insert(conn);
                }
            }
        }
    }

    /// Called when a group is gone with all its queues. Publishes to it end as if they were stored. Requests get the
    /// answer that the queue does not exist.
    pub(crate) fn end_sequence(&mut self, group: GroupId, cluster: &mut Cluster, cx: &mut Cx) {
        cluster.announced.remove(&group);
        let Some(sequence) = self.commands.sequences.remove(group) else { return };
        let (tracked, waiters) = sequence.into_unfinished();
        for tracked in tracked {
            match tracked {
                // No queue has stored the dead letter, so it is routed again.
                Tracked::DeadLetter { group, number, attempt } => {
                    cluster.to_self.push_back(ToSelf::NotStored { group, number, attempt });
                }
                _ => self.tracked_ended(tracked, cluster, cx),
            }
        }
        for waiter in waiters {
            self.replied(waiter, QueueReply::NoSuchQueue, None, cluster, cx);
        }
    }

    fn replied(
        &mut self,
        waiter: Waiter,
        reply: QueueReply,
        content: Option<Message>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match waiter {
            Waiter::Call { conn, channel, then } => {
                self.call_answered((conn, channel), then, reply, content, cluster, cx)
            }
            Waiter::Offer { conn, channel, seq, queue, exchange } => {
                let is_refused = reply == QueueReply::Full;
                if reply == QueueReply::HadIt {
                    self.connections.tell_of_duplicate(conn, channel);
                } else if !is_refused {
                    let exchange = std::str::from_utf8(&exchange).unwrap_or_default();
                    self.publishers.count_accepted((conn, channel), exchange, queue, cx.wall_ms, &mut self.connections);
                }
                self.connections.offer_answered(conn, channel, seq, is_refused, cx)
            }
            _ => cluster.to_self.push_back(ToSelf::Reply(waiter, reply)),
        }
    }

    pub(crate) fn sequence_led_by(
        &mut self,
        group: GroupId,
        leader: MemberId,
        term: u64,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(sequence) = self.commands.sequences.get_mut(group) else { return };
        let before = sequence.leader();
        if sequence.led_by(leader, term) {
            let is_confirmed = sequence.has_confirmed();
            self.commands.dirty_sequences.insert(group);
            if is_confirmed && before.is_some_and(|(_, before)| incarnation_of_term(before) < incarnation_of_term(term))
            {
                self.commands.greet_next_incarnation(group, cluster);
            }
            if before.is_some_and(|(before, _)| before != leader) {
                self.leader_replaced(group, cluster, cx);
            }
        }
    }

    /// Ends the sequences to all groups that are not in `kept`, because these groups no longer exist.
    pub(crate) fn keep_sequences(&mut self, kept: &BTreeSet<GroupId>, cluster: &mut Cluster, cx: &mut Cx) {
        let ended: Vec<GroupId> = self.commands.sequences.groups().filter(|group| !kept.contains(group)).collect();
        for group in ended {
            self.end_sequence(group, cluster, cx);
        }
    }
}
