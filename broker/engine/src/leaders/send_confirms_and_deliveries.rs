//! Sends the results of applied Raft entries, such as confirms and deliveries, from the leader to the members that the
//! clients are connected to.
//!
//! These results are called *effects*, and those members *gateways*.

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::queue::{Delivery, QueueEffect};

use crate::cluster::Cluster;
use crate::cluster::network::loopback::{AppliedEffect, ToSelf};
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::assignments::SearchedQueue;

impl Leaders {
    /// Sends an effect of the entry at `index` to its gateway. Some effects are for the leader itself.
    pub(crate) fn route_effect(
        &mut self,
        group: RaftGroupId,
        index: u64,
        effect: QueueEffect,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.dead_letters.capacity_waiters.mark_changed(group);
        let Some(boot) = effect.gateway() else {
            match effect {
                QueueEffect::QueueDeleted { queue } => cluster.forget_deleted_queue(queue),
                QueueEffect::QueueUnknown { queue } => self.queue_unknown(group, queue, cluster, cx),
                QueueEffect::PackDue { queue } => {
                    self.pack_due(group, queue, cluster, cx);
                    super::topic_compaction::clean(self, cluster, cx);
                }
                QueueEffect::AssignmentDue { queue } => self.searches.wake(SearchedQueue { group, queue }),
                QueueEffect::JobDue { queue } => self.jobs.wake_job(SearchedQueue { group, queue }),
                QueueEffect::DeadLetters { .. } => self.dead_letters.schedule_check(group),
                QueueEffect::Deadline { at_ms } => self.deadlines.record(group, at_ms),
                _ => {}
            }
            return;
        };
        let Some(gateway) = cluster.member_of_boot(boot) else {
            return; // The gateway asks for missed effects when it is back.
        };
        let copies = self.count_copies(group, index, &effect, cluster);
        let applied = AppliedEffect { group, index, effect, copies };
        if gateway == cluster.me() {
            return cluster.network.send_to_self(ToSelf::Effect(applied));
        }
        let has_capacity = match &applied.effect {
            QueueEffect::Deliver { delivery } => {
                !self.reads.is_behind(&delivery.consumer) && self.push_budget.may_push(gateway, delivery.size as usize)
            }
            _ => true,
        };
        if let Some(effect) = self.for_gateway(applied, has_capacity, cluster, cx) {
            let message = self.misses.by_reference(PeerMessage::QueueEffect { group, effect }, gateway, cluster, cx);
            cluster.network.send(gateway, message, cx);
        }
    }

    /// Completes an effect for its gateway. A gateway without capacity for a delivery's message gets only the
    /// delivery's number, and asks for the message later.
    pub(crate) fn for_gateway(
        &mut self,
        applied: AppliedEffect,
        has_capacity: bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<GatewayEffect> {
        let AppliedEffect { group, index, effect, copies } = applied;
        let effect = if has_capacity { effect } else { number_alone(&effect).unwrap_or(effect) };
        let number = number_alone(&effect);
        // If the message cannot be read now, the gateway also gets only the number.
        let unread = || number.map(|effect| GatewayEffect { effect, content: None, copies: 0 });
        let effect = self.with_content(group, index, effect, cluster, cx).or_else(unread)?;
        Some(GatewayEffect { copies, ..effect })
    }

    /// Sends the effects that were held back during a backup's barrier, once the effect barrier has opened. The effects
    /// of a group wait until it is proven that this member still leads the group. Returns true if any were sent.
    pub(crate) fn release_held_back(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        if !cluster.effect_barrier.has_waiting() || cluster.effect_barrier.is_closed(cx.now) {
            return false;
        }
        let mut any = false;
        for group in cluster.effect_barrier.waiting() {
            if !cluster.leaders.leads(group) {
                cluster.effect_barrier.forget(group);
                continue;
            }
            if !cluster.replicas.hosts().is_some_and(|host| host.may_emit(group, cx.now)) {
                continue;
            }
            for (index, effect) in cluster.effect_barrier.take_held(group) {
                self.route_effect(group, index, effect, cluster, cx);
                any = true;
            }
        }
        any
    }
}

/// Reduces a delivery to its number, without the message. Returns `None` for other effects.
fn number_alone(effect: &QueueEffect) -> Option<QueueEffect> {
    let QueueEffect::Deliver { delivery: Delivery { queue, consumer, number, .. } } = effect else { return None };
    Some(QueueEffect::ConsumerAt { consumer: *consumer, queue: *queue, last: *number })
}
