//! Handles the responses that this member receives from queues: passes each confirm, delivery or reply to the client
//! that waits for it.
//!
//! The responses are outputs of the queues' state machines, and are called *effects*.

use std::collections::BTreeSet;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId};
use holdfast_machines::queue::{QueueCommand, QueueEffect, QueueReply};

use crate::amqp::reply_address::ReplyAddress;
use crate::clients::Clients;
use crate::clients::commands::min_in_sync_replicas::copies_that_count;
use crate::clients::connections::ClientChannel;
use crate::clients::connections::flow_control::is_full_transient;
use crate::clients::consumers::{ConsumerAddress, IncomingDelivery, link_credit};
use crate::cluster::Cluster;
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::GatewayEffect;
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::{Tracked, TrackedRequest, Waiter};
use crate::cx::Cx;
use crate::peer_protocol::raft_group_ids::{group_of, incarnation_of_term};

impl Clients {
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

    pub(crate) fn gateway_effect(
        &mut self,
        group: RaftGroupId,
        effect: GatewayEffect,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let now = cx.now;
        if effect.effect.gateway() != Some(cluster.local.boot()) {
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
                    | QueueReply::Job { .. }
                    | QueueReply::ProducedAt { .. }
                    | QueueReply::Full
                    | QueueReply::Produced { .. },
                ..
            } if !cluster.freshness.lease_fresh_for(group, cx) => {
                if let Some(sequence) = self.commands.sequences.get_mut(group) {
                    sequence.missed();
                }
            }
            QueueEffect::Confirm { seq, .. } => {
                let copies = copies_that_count(group, effect.copies, cluster.metadata());
                let Some(sequence) = self.commands.sequences.get_mut(group) else { return };
                let ended = sequence.confirmed(seq, copies, now);
                self.commands.pacing.count(group, sequence);
                for tracked in ended {
                    self.tracked_ended(tracked, cluster, cx);
                }
                if let Some(sequence) = self.commands.sequences.get(group) {
                    self.commands.congestion.confirmed(group, sequence, &mut self.connections, now);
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
            QueueEffect::Ended { boot } => cluster.network.send_to_self(ToSelf::BootIsOver(boot)),
            QueueEffect::Reply { seq, reply, .. } => {
                let waiter = self.commands.sequences.get_mut(group).and_then(|sequence| sequence.replied(seq, now));
                if let Some(waiter) = waiter {
                    self.replied(waiter, reply, effect.content, cluster, cx);
                }
            }
            QueueEffect::Deliver { delivery } => {
                if let Some(content) = effect.content {
                    self.consumers.deliver(
                        IncomingDelivery { group, delivery, content },
                        &mut self.connections,
                        &mut self.commands,
                        cluster,
                        cx,
                    );
                }
            }
            QueueEffect::ConsumerCancelled { consumer, .. } => {
                self.consumer_context().consumer_cancelled(consumer, cluster, cx)
            }
            QueueEffect::ConsumerAt { consumer, queue, last } => self.consumers.consumer_at(
                ConsumerAddress { group, queue, id: consumer },
                last,
                &mut self.connections,
                &self.commands,
                cluster,
                cx,
            ),
            QueueEffect::DrainEnded { consumer, ticket, last, is_final } => {
                if link_credit::awaits_search(consumer, ticket, &mut self.connections, cluster) {
                    let reply = QueueReply::Drained { last, is_final };
                    link_credit::drain_answered(self.consumer_context(), consumer, &reply, cluster, cx);
                }
            }
            QueueEffect::StreamConsumerEpoch { consumer, epoch, stored, ends, .. } => {
                self.streams.epoch_announced(consumer, epoch, stored, ends)
            }
            QueueEffect::QueueDeleted { .. }
            | QueueEffect::QueueUnknown { .. }
            | QueueEffect::DeadLetters { .. }
            | QueueEffect::AssignmentDue { .. }
            | QueueEffect::JobDue { .. }
            | QueueEffect::PackDue { .. }
            | QueueEffect::Deadline { .. } => {}
        }
    }

    pub(crate) fn tracked_ended(&mut self, tracked: Tracked, cluster: &mut Cluster, cx: &mut Cx) {
        match tracked {
            Tracked::Publish { conn, channel, seq, size, .. } => {
                self.connections.publish_ended(conn, channel, seq, size, cx)
            }
            Tracked::DeadLetter { .. } | Tracked::HandedOver { .. } | Tracked::Kafka(_) | Tracked::Job(_) => {
                cluster.network.send_to_self(ToSelf::Stored(tracked));
            }
            Tracked::Trace { size } => self.commands.traces_bytes = self.commands.traces_bytes.saturating_sub(size),
            Tracked::End { .. } => {}
            Tracked::Will { of } => of.into_iter().for_each(|of| self.mqtt.expiry_scan.will_stored(of)),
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
    pub(crate) fn end_sequence(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        cluster.leaders.forget(group);
        let Some(sequence) = self.commands.sequences.remove(group) else { return };
        let (tracked, waiters) = sequence.into_unfinished();
        for tracked in tracked {
            match tracked {
                // No queue has stored the dead letter, so it is routed again.
                Tracked::DeadLetter { group, number, attempt } => {
                    cluster.network.send_to_self(ToSelf::NotStored { group, number, attempt });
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
            Waiter::Call { conn, channel, continuation: then } => {
                self.call_answered(ClientChannel { conn, channel }, then, reply, content, cluster, cx)
            }
            Waiter::Offer { conn, channel, seq, queue, exchange } => {
                let is_refused = reply == QueueReply::Full;
                if reply == QueueReply::HadIt {
                    self.connections.notify_duplicate(conn, channel);
                } else if !is_refused {
                    let exchange = std::str::from_utf8(&exchange).unwrap_or_default();
                    self.publishers.count_accepted(conn, channel, exchange, queue, cx.wall_ms, &mut self.connections);
                }
                self.connections.offer_answered(conn, channel, seq, is_refused, cx)
            }
            _ => cluster.network.send_to_self(ToSelf::Reply(waiter, reply)),
        }
    }

    pub(crate) fn sequence_led_by(
        &mut self,
        group: RaftGroupId,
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
                self.consumer_context().leader_replaced(group, cluster, cx);
            }
        }
    }

    /// Ends the sequences to all groups that are not in `kept`, because these groups no longer exist.
    pub(crate) fn keep_sequences(&mut self, kept: &BTreeSet<RaftGroupId>, cluster: &mut Cluster, cx: &mut Cx) {
        let ended: Vec<RaftGroupId> = self.commands.sequences.groups().filter(|group| !kept.contains(group)).collect();
        for group in ended {
            self.end_sequence(group, cluster, cx);
        }
    }
}

impl Gateway for Clients {
    fn notify_sized(&mut self, group: RaftGroupId, command: QueueCommand, size: usize, cluster: &mut Cluster) {
        self.commands.sequence_for(&command, group, cluster).push(command, size, None);
    }

    fn ask(&mut self, group: RaftGroupId, command: QueueCommand, waiter: Waiter, cluster: &mut Cluster) {
        self.commands.ask(group, command, waiter, cluster);
    }

    fn track(
        &mut self,
        group: RaftGroupId,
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
        group: RaftGroupId,
        command: QueueCommand,
        size: usize,
        awaited: TrackedRequest,
        copies: u8,
        cluster: &mut Cluster,
    ) {
        self.commands.track_request(group, command, size, awaited, copies, cluster);
    }

    fn holds_back_messages_for(&self, queue: QueueId, cluster: &Cluster, cx: &Cx) -> bool {
        let group = cluster.metadata().and_then(|meta| group_of(meta, queue));
        self.publishers.is_queue_closed(queue, cluster, cx) || group.is_some_and(|it| is_full_transient(it, cluster))
    }

    fn withdraw_dead_letters(&mut self, from: RaftGroupId) {
        self.commands
            .withdraw_tracked(|tracked| matches!(tracked, Tracked::DeadLetter { group, .. } if *group == from));
    }

    fn send_as_reply(&mut self, address: ReplyAddress, message: Message, cluster: &mut Cluster, cx: &mut Cx) {
        self.connections.send_reply(address, message, cluster, cx);
    }
}
