//! Passes each message from another member, or from this member to itself, to the module that handles it.

use bytes::Bytes;
use holdfast_machines::ids::MemberId;
use holdfast_machines::queue::QueueEffect;

use crate::admin::scatter_gather::IncomingReport;
use crate::backup_recovery::queue_recovery::QueueRecovery;
use crate::clients::consumers::{ConsumerAddress, MissedDeliveries, place_of};
use crate::clients::publishers::direct_reply_to::ReplyOutcome;
use crate::cluster::backup_effect_barrier::EndedPause;
use crate::cluster::metadata::freshness::lease_probe;
use crate::cluster::metadata::peer_leases::peer_lacks_lease;
use crate::cluster::network::handshake::Hello;
use crate::cluster::network::loopback::{AppliedEffect, ToSelf};
use crate::cluster::network::peer_message::{Frame, PeerMessage};
use crate::cluster::network::peers::Lane;
use crate::command_waiters::Tracked;
use crate::io::{ConnId, LinkId, Output, Severity};
use crate::leaders::disk_reads::DeliveriesRequest;
use crate::member::Member;
use crate::peer_protocol::queue_counts::CountMessage;

impl Member {
    /// Handles a whole frame. A link that sends messages before its hello is closed.
    pub(crate) fn link_frame(&mut self, link: LinkId, bytes: Bytes) {
        let bytes = match self.cluster.network.compressor.expand(bytes) {
            Ok(bytes) => bytes.unwrap_or_default(),
            Err(error) => {
                return self.cluster.close_link(link, format!("it sent a malformed frame: {error}"), &mut self.cx);
            }
        };
        for message in Frame::new(bytes) {
            let message = match message {
                Ok(message) => message,
                Err(error) => {
                    return self.cluster.close_link(link, format!("it sent a malformed frame: {error}"), &mut self.cx);
                }
            };
            let Some(known) = self.cluster.network.peers.link(link) else { return };
            let from = known.hello.as_ref().map(|hello| hello.member);
            match (message, from) {
                (PeerMessage::Hello(hello), _) if self.cluster.may_be_recovered_copy(link, &hello, &self.cx) => {
                    return self.cluster.refuse_recovered_copy(link, &hello, &mut self.cx);
                }
                (PeerMessage::Hello(hello), _) => {
                    self.look_at_epoch(&hello);
                    self.cluster.hello(link, hello, &mut self.cx);
                }
                (PeerMessage::Refused { reason }, _) => {
                    self.cx.event(Severity::Warning, format!("another member refuses this one: {reason}"));
                }
                (PeerMessage::Denounced, _) => self.cluster.denounced(&mut self.cx),
                // A blank member dials nobody, so it cannot resolve a doubt before it has joined.
                (PeerMessage::Invite(invite), _) if from.is_some() || self.cluster.duplicates.suspects(link) => {
                    self.cluster.invited(link, invite, &mut self.cx)
                }
                (message, Some(Some(member))) => {
                    self.cluster.network.peers.heard_directly(member, self.cx.now);
                    self.peer_message(member, message);
                }
                (_, Some(None)) => {} // Ignore other messages of a member without a cluster.
                (_, None) if self.cluster.duplicates.suspects(link) => self.cluster.duplicates.ignore_message(link),
                (_, None) => {
                    return self.cluster.close_link(
                        link,
                        "it sent a message before the handshake".into(),
                        &mut self.cx,
                    );
                }
            }
        }
    }

    /// Passes messages on to a member that their sender cannot reach. The messages may also be for this member.
    fn relayed(&mut self, from: MemberId, to: MemberId, messages: Bytes) {
        if to != self.cluster.me() {
            if self.cluster.network.peers.is_linked(to) {
                self.cluster.network.peers.send(
                    to,
                    Lane::InOrder,
                    &PeerMessage::Relay { from, to, messages },
                    &mut self.cx.outputs,
                );
            }
            return;
        }
        for message in Frame::new(messages).map_while(Result::ok) {
            if !matches!(message, PeerMessage::Relay { .. }) {
                self.peer_message(from, message);
            }
        }
    }

    /// `from` may be this member.
    pub(crate) fn peer_message(&mut self, from: MemberId, message: PeerMessage) {
        match message {
            PeerMessage::Hello(_) | PeerMessage::Refused { .. } | PeerMessage::Invite(_) | PeerMessage::Denounced => {}
            PeerMessage::DiskProgress(disk) => {
                self.cluster.duplicates.disk_progress_reported(from, disk, &self.cluster.network.peers)
            }
            PeerMessage::Heartbeat(heartbeat) => self.cluster.heartbeat(from, &heartbeat, &mut self.cx),
            PeerMessage::HealthSample(report) => self.cluster.slowness.heard(from, *report, &self.cx),
            PeerMessage::Space(report) => self.cluster.disk_owner.heard(from, *report),
            PeerMessage::Volume(report) => self.cluster.volumes.heard(from, &report, self.cx.now),
            PeerMessage::AskClock(question) => {
                self.cluster.time.handle_clock_query(from, question, &mut self.cluster.network, &mut self.cx)
            }
            PeerMessage::Clock { query: question, wall_ms, agreed_ms } => {
                if question.boot == self.cluster.local.boot() {
                    self.cluster.slowness.sampler.responded(from, self.cx.now.since(question.asked));
                }
                self.cluster.time.handle_clock_response(
                    from,
                    question,
                    wall_ms,
                    agreed_ms,
                    &self.cluster.local,
                    &self.cx,
                )
            }
            PeerMessage::Envelope(bytes) => self.cluster.envelope_arrived(from, bytes, &mut self.cx),
            PeerMessage::Commands { group, batch } => self.take_commands(group, from, &batch),
            PeerMessage::Attach { group, boot } => {
                self.leaders.attach(group, boot, from, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Attached { group, term } => self.attached(group, from, term),
            PeerMessage::Leaders { groups } => {
                for (group, (leader, term)) in groups {
                    self.group_led_by(group, leader, term);
                }
            }
            PeerMessage::Relay { from, to, messages } => self.relayed(from, to, messages),
            PeerMessage::NotLeading { group, leader } => {
                self.clients.commands.not_leading(group, from, leader, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::DeliveriesAfter { group, queue, consumer, after } => {
                let request = DeliveriesRequest { group, queue, consumer, after, from };
                self.leaders.send_outstanding(request, &mut self.cluster, &mut self.cx);
            }
            PeerMessage::Outstanding { group, queue, consumer, through, deliveries } => {
                if !self.clients.commands.is_from_stale_incarnation(group, from, &self.cluster) {
                    self.clients.consumers.outstanding(
                        ConsumerAddress { group, queue, id: consumer },
                        MissedDeliveries { through, deliveries },
                        &mut self.clients.connections,
                        &mut self.clients.commands,
                        &mut self.cluster,
                        &mut self.cx,
                    );
                }
            }
            PeerMessage::QueueEffect { group, effect } => {
                if !self.clients.commands.is_from_stale_incarnation(group, from, &self.cluster) {
                    self.clients.gateway_effect(group, effect, &mut self.cluster, &mut self.cx);
                }
            }
            PeerMessage::MetaEffect { effect, index } => self.cluster.metadata_effect(effect, index, &mut self.cx),
            PeerMessage::LeaseRequest { round, applied, boot } => {
                self.cluster.meta_leader.lease_request(from, round, applied, boot, self.cluster.replicas.metadata())
            }
            PeerMessage::LeaseProbe { round } => {
                lease_probe(from, round, &self.cluster.replicas, &mut self.cluster.network, &mut self.cx)
            }
            PeerMessage::LeaseProbeAck { round, term } => {
                let fenced = self.backup_recovery.queue_recovery.fenced(term);
                self.cluster.lease_probe_ack(from, round, term, &fenced, &mut self.cx);
            }
            PeerMessage::LeaseGrant { round, commit, fenced } => {
                self.cluster.freshness.lease_granted(round, commit, fenced)
            }
            PeerMessage::LacksLease => peer_lacks_lease(from, &mut self.cluster, &mut self.cx),
            PeerMessage::HasLease => self.cluster.peer_leases.holder_responded(from, self.cx.now),
            PeerMessage::MetaApplied { index } => self.cluster.meta_leader.member_has_applied(from, index),
            PeerMessage::InSync { group, term, replicas } => {
                self.clients.commands.record_in_sync(group, term, replicas, &self.cx)
            }
            PeerMessage::Permit { group } => self.placement.take_permit(from, group, &mut self.cluster, &mut self.cx),
            PeerMessage::MoveStatus { group, note } => self.placement.move_reported(group, note, &self.cx),
            PeerMessage::Lead { group, to } => self.cluster.replicas.take_lead(group, to),
            PeerMessage::MetadataDamaged { generation } => {
                self.placement.metadata_damaged(from, generation, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::RejoinMetadata { generation } => {
                self.placement.rejoin_metadata(generation, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::AskCopies { round } => {
                QueueRecovery::copies_asked(from, round, &self.placement, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Copies { round, copies } => self.backup_recovery.queue_recovery.copies_reported(
                from,
                round,
                copies,
                &mut self.cluster,
                &mut self.cx,
            ),
            PeerMessage::DirectReply { address, message } => {
                self.clients.connections.take_reply(address, message, &self.cluster, &mut self.cx);
            }
            PeerMessage::OfferReply { number, address, message } => {
                let is_refused = self.clients.connections.take_reply(address, message, &self.cluster, &mut self.cx)
                    == ReplyOutcome::Refused;
                self.cluster.network.send_or_take(from, PeerMessage::ReplyTaken { number, is_refused }, &mut self.cx);
            }
            PeerMessage::ReplyTaken { number, is_refused } => {
                self.clients.publishers.reply_taken(number, is_refused, &mut self.clients.connections, &mut self.cx)
            }
            PeerMessage::AskCapacity(wanted) => {
                self.leaders.dead_letters.capacity_waiters.asked(from, wanted, self.cx.now)
            }
            PeerMessage::Capacity { from, queue, capacity } => {
                self.leaders.dead_letters.capacity_reported(from, queue, capacity)
            }
            PeerMessage::AskReplyConsumer { address } => {
                let is_there = self.clients.connections.awaits_reply(&address, &self.cluster);
                self.cluster.network.send(from, PeerMessage::ReplyConsumer { address, is_there }, &mut self.cx);
            }
            PeerMessage::ReplyConsumer { address, is_there } => self.clients.publishers.reply_consumer_reported(
                address,
                is_there,
                &mut self.clients.connections,
                &mut self.cx,
            ),
            PeerMessage::AskReport { number, query: question } => self.handle_report_query(from, number, question),
            PeerMessage::Report { number, is_last, part } | PeerMessage::DetailedReport { number, is_last, part } => {
                self.admin.handle_report_part(
                    IncomingReport { from, number, is_last, part: *part },
                    &mut self.shovels,
                    &mut self.cluster,
                    &mut self.cx,
                )
            }
            PeerMessage::AlarmCauses(causes) => self.cluster.alarms.causes_reported(from, causes, self.cx.now),
            PeerMessage::CloseClient { conn, reason } => {
                self.clients.connections.close_client(ConnId(conn), &reason, &self.cx);
            }
            PeerMessage::ArchiveBroadcast(broadcast) => {
                self.backup_recovery.archive.handle_broadcast(from, *broadcast, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::ArchiveBroadcastAck(receipt) => {
                self.backup_recovery.archive.coordinator.handle_ack(from, receipt)
            }
            PeerMessage::Kafka(message) => {
                self.kafka.message(from, *message, &mut self.clients, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Stream(message) => self.handle_stream_message(from, message),
            PeerMessage::Reference(message) => self.handle_reference_message(from, message),
            PeerMessage::Pack(message) => {
                self.leaders.handle_pack_message(from, message, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Count(CountMessage::Ask { query }) => {
                self.leaders.count_queries.push(from, query, self.cx.now)
            }
            PeerMessage::Count(CountMessage::Response { query, stats }) => {
                self.clients.counts_arrived(query, stats, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::AcksWait { group, prefetch } => {
                self.clients.commands.congestion.acks_wait(group, from, prefetch, self.cx.now)
            }
            PeerMessage::Quota(message) => {
                self.clients.publishers.quotas.receive(from, message, &mut self.clients.connections.reads, &self.cx)
            }
            PeerMessage::Ship(message) => {
                self.backup_recovery.archive.shipping.message(from, message, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::RecoveryDeclined { nonce, groups } => {
                self.backup_recovery.queue_recovery.recovery_declined(nonce, &groups, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Point(message) => {
                self.backup_recovery.archive.points.message(from, message, &mut self.cluster, &mut self.cx)
            }
            PeerMessage::Barrier(message) => {
                self.backup_recovery.backup.barrier_message(from, message, &mut self.cluster, &mut self.cx)
            }
        }
    }

    /// Opens the effect barrier after a point: first sends the effects that it held back, then handles the messages
    /// that it kept. Returns true if it did.
    pub(crate) fn end_pause(&mut self) -> bool {
        let Some(EndedPause { took, kept }) = self.cluster.effect_barrier.end_pause(self.cx.now) else { return false };
        self.cx.metrics.archive_pause_us = took.as_micros() as u64;
        self.leaders.release_held_back(&mut self.cluster, &mut self.cx);
        for (from, message) in kept {
            self.peer_message(from, message);
        }
        true
    }

    /// Returns true if there were any messages.
    pub(crate) fn take_to_self(&mut self) -> bool {
        let any = self.cluster.network.has_messages_to_self();
        while let Some(said) = self.cluster.network.next_to_self() {
            match said {
                ToSelf::Message(message) => self.peer_message(self.cluster.me(), message),
                ToSelf::Commands(group, batch) => {
                    self.leaders.take_own_commands(group, batch, &mut self.cluster, &mut self.cx)
                }
                ToSelf::MetadataRequests(batch) => self.leaders.take_own_meta_commands(&batch),
                ToSelf::Effect(applied) => self.take_own_effect(applied),
                // Ignore this, because the member already leads the group's next incarnation.
                ToSelf::StopLeading(group) if self.cluster.leaders.leads(group) => {}
                ToSelf::StopLeading(group) => self.leaders.no_longer_leads(group, &mut self.cluster),
                ToSelf::Response(waiter, reply) => self.handle_metadata_response(waiter, reply),
                ToSelf::BootIsOver(boot) if boot == self.cluster.local.boot() => self.declared_dead(),
                ToSelf::BootIsOver(_) => {}
                ToSelf::Stored(Tracked::Kafka(number)) => self.kafka.command_ended(number, None),
                ToSelf::Stored(Tracked::Job(request)) => self.leaders.jobs.target_answered(request, None),
                ToSelf::Stored(tracked) => self.leaders.dead_letter_stored(tracked, &self.cluster, &self.cx),
                ToSelf::NotStored { group, number, attempt } => {
                    self.leaders.dead_letters.send_again(group, number, attempt)
                }
                ToSelf::SessionClosed(session, waiter) => self.publisher().session_closed(session, waiter),
                ToSelf::Reply(waiter, reply) => self.handle_response(waiter, reply),
                ToSelf::Resend(member) => {
                    self.kafka.handle_message_loss(member, &self.cx);
                    self.leaders.announce_all_to(member, &mut self.cluster, &mut self.cx);
                    self.clients.commands.detach_from(member, &mut self.cluster);
                }
                ToSelf::MembersChanged(change) => {
                    self.leaders.recheck_copies();
                    self.placement.peer_changed(change, &self.cx);
                }
                ToSelf::AlarmsOver => self.clients.connections.unblock_publishers(&self.cluster),
                ToSelf::MemberDrains => self.placement.clear_recent_backoffs(&self.cx),
            }
        }
        any
    }

    fn take_own_effect(&mut self, applied: AppliedEffect) {
        let group = applied.group;
        let has_capacity = match &applied.effect {
            QueueEffect::Deliver { delivery } => {
                !self.leaders.comes_from_disk(&delivery.consumer)
                    && self.clients.connections.wants_deliveries(place_of(&delivery.consumer).0, &self.cx)
            }
            _ => true,
        };
        if let Some(effect) = self.leaders.for_gateway(applied, has_capacity, &mut self.cluster, &mut self.cx) {
            self.clients.gateway_effect(group, effect, &mut self.cluster, &mut self.cx);
        }
    }

    /// Stops this member if another member has a later epoch, because the cluster has then continued without this disk.
    /// Several such members could otherwise form a majority, and confirm messages that the cluster never gets.
    ///
    /// The member keeps running if the forced recovery relies on this disk. The recovery can then be applied here too,
    /// through the admin API. The member confirms nothing meanwhile.
    fn look_at_epoch(&mut self, hello: &Hello) {
        let Some(own) = &self.cluster.local.identity().membership else { return };
        if hello.cluster_id.as_ref() != Some(&own.cluster_id) || hello.cluster_epoch <= own.cluster_epoch {
            return;
        }
        if hello.awaits.contains(&self.cluster.local.identity().uuid.0) {
            let text = format!(
                "a forced recovery has begun epoch {} of cluster {} (as {} says) and needs this disk, which is still \
                 of epoch {}: this member stays idle until the same plan is applied here too. Keep the disk",
                hello.cluster_epoch, own.cluster_id, hello.name, own.cluster_epoch
            );
            self.cx.event(Severity::Error, text);
            self.cx.outputs.push_back(Output::StandStill);
            return;
        }
        let reason = format!(
            "this data directory is of epoch {} of cluster {}, which was recovered without it and is at epoch {} (as \
             {} says): move it away and start with an empty one, so that the member rejoins",
            own.cluster_epoch, own.cluster_id, hello.cluster_epoch, hello.name
        );
        self.cx.event(Severity::Error, reason.clone());
        self.stop_left_behind(reason);
    }
}
