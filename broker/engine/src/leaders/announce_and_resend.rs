//! Tells other members which Raft groups this member leads, and resends any publisher confirms, replies and deliveries
//! that they have missed.
//!
//! The recipients are the members that clients are connected to (gateways).

use holdfast_machines::ids::{BootId, MemberId, RaftGroupId};
use holdfast_machines::queue::{Delivery, Outstanding};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::command_sequence::MAX_BATCH_BYTES;
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::{ContentUnavailable, delivery_with};
use crate::leaders::disk_reads::{DeferredRequest, DeliveriesRequest};

/// The most deliveries in one answer to [`PeerMessage::DeliveriesAfter`], and roughly the most bytes of their messages.
/// The first delivery is always sent.
const OUTSTANDING_LIMIT: usize = 256;
const OUTSTANDING_BYTES: usize = MAX_BATCH_BYTES;
/// How long an attach waits for the leader's lease. The gateway asks again soon after.
const PROVEN_WITHIN: Duration = Duration::from_millis(450);

/// An attach that waits until the leader has heard a majority, usually because it has just woken the group.
pub(super) struct UnprovenAttach {
    group: RaftGroupId,
    boot: BootId,
    from: MemberId,
    until: Instant,
}

/// Answers a gateway that has asked the wrong member about a group. The replica here may already know the new
/// leader.
pub(super) fn reply_not_leader(group: RaftGroupId, cluster: &Cluster) -> PeerMessage {
    let is_other = |leader: &MemberId| *leader != cluster.me();
    let followed = cluster.replicas.hosts().and_then(|host| host.leader(group)).filter(is_other);
    let announced = || cluster.leaders.leader_of(group).filter(is_other);
    PeerMessage::NotLeading { group, leader: followed.or_else(announced) }
}

impl Leaders {
    /// Repeats all confirms and replies of a group that a gateway may have missed. Of the deliveries, the gateway gets
    /// only the number of each consumer's last one, and then asks for those that it lacks.
    pub(crate) fn attach(
        &mut self,
        group: RaftGroupId,
        boot: BootId,
        from: MemberId,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if group == cluster.local.transient_group() {
            self.owe(group, boot, cluster, cx);
            return cluster.network.send_or_take(from, PeerMessage::Attached { group, term: 0 }, cx);
        }
        let Some(term) = cluster.leaders.own_term(group) else {
            return cluster.network.send_or_take(from, reply_not_leader(group, cluster), cx);
        };
        if cluster.effect_barrier.is_paused() {
            return cluster.effect_barrier.keep(from, PeerMessage::Attach { group, boot });
        }
        if !self.leaderships.is_adopted(group) || cluster.effect_barrier.is_closed(cx.now) {
            return; // The gateway asks again when this leader announces that it serves the group.
        }
        let now = cx.now;
        if !cluster.replicas.hosts().is_some_and(|host| host.may_emit(group, now)) {
            return self.unproven.push(UnprovenAttach { group, boot, from, until: now + PROVEN_WITHIN });
        }
        if group == RaftGroupId::META {
            cluster.resend_metadata_effects(boot, cx);
        } else {
            self.owe(group, boot, cluster, cx);
        }
        cluster.network.send_or_take(from, PeerMessage::Attached { group, term }, cx);
    }

    /// Handles the attaches whose groups have a lease now. Returns true if there were any.
    pub(crate) fn attach_proven(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let Some(host) = cluster.replicas.hosts().filter(|_| !self.unproven.is_empty()) else { return false };
        self.unproven.retain(|attach| cx.now < attach.until);
        let proven: Vec<_> = self.unproven.extract_if(.., |attach| host.may_emit(attach.group, cx.now)).collect();
        proven.iter().for_each(|it| self.attach(it.group, it.boot, it.from, cluster, cx));
        !proven.is_empty()
    }

    pub(super) fn owe(&mut self, group: RaftGroupId, boot: BootId, cluster: &mut Cluster, cx: &mut Cx) {
        let owed = self.queue_machine(group, cluster).map(|machine| machine.state_enter()).unwrap_or_default();
        // A confirm tells how many disks have its entry. The index of this entry is not in the group's state, so the
        // last applied index is used instead: a disk with the last applied entry has all earlier ones, too.
        let index = cluster.replicas.hosts().map_or(0, |host| host.applied(group));
        for effect in owed.into_iter().filter(|effect| effect.gateway() == Some(boot)) {
            self.route_effect(group, index, effect, cluster, cx);
        }
    }

    /// Sends a gateway the deliveries after `after`, which it may have missed.
    pub(crate) fn send_outstanding(&mut self, request: DeliveriesRequest, cluster: &mut Cluster, cx: &mut Cx) {
        let DeliveriesRequest { group, queue, consumer, after, from } = request;
        if cluster.effect_barrier.is_paused() {
            return cluster.effect_barrier.keep(from, PeerMessage::DeliveriesAfter { group, queue, consumer, after });
        }
        let is_over_budget = from != cluster.me() && !self.push_budget.may_push(from, 0);
        if is_over_budget || cluster.effect_barrier.holds_back(group, cx.now) {
            return; // The gateway asks again.
        }
        let serves = group == cluster.local.transient_group() || cluster.leaders.leads(group);
        if !serves {
            return cluster.network.send_or_take(from, reply_not_leader(group, cluster), cx);
        }
        let Some(machine) = self.queue_machine(group, cluster) else { return };
        let Some(outstanding) = machine.deliveries_after(queue, consumer, after, OUTSTANDING_LIMIT) else { return };
        let has_more = outstanding.deliveries.len() >= OUTSTANDING_LIMIT;
        let all = outstanding.through;
        let Outstanding { mut through, deliveries: missed } = first_of(outstanding, OUTSTANDING_BYTES);
        let mut deliveries: Vec<GatewayEffect> = Vec::new();
        let mut bytes = 0;
        for (at, delivery) in missed.iter().enumerate() {
            let content = match self.content(group, delivery.message, cluster, cx) {
                Ok(content) => content,
                Err(ContentUnavailable::Lost) => return,
                Err(ContentUnavailable::OnDisk) => {
                    let rest = missed[at..].iter().map(|delivery| delivery.message);
                    if deliveries.is_empty() {
                        return self.read_for(DeferredRequest::Deliveries(request), rest, cluster, cx);
                    }
                    // The gateway asks for the rest, beginning with this delivery.
                    self.read_ahead(group, rest, cluster, cx);
                    through = delivery.number - 1;
                    break;
                }
            };
            bytes += delivery.size as usize;
            deliveries.push(delivery_with(*delivery, content, cluster));
        }
        if through == all && !has_more {
            self.reads.caught_up(&consumer);
        }
        self.push_budget.may_push(from, bytes);
        let answer = PeerMessage::Outstanding { group, queue, consumer, through, deliveries };
        let answer = self.misses.by_reference(answer, from, cluster, cx);
        cluster.network.send_or_take(from, answer, cx);
    }

    /// Tells all other members which groups this member has begun to lead.
    pub(crate) fn announce(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let me = cluster.me();
        let led = |group: RaftGroupId| Some((group, (me, cluster.leaders.own_term(group)?)));
        let groups: Vec<_> = self.leaderships.take_updates().into_iter().filter_map(led).collect();
        if groups.is_empty() {
            return;
        }
        let members: Vec<MemberId> = cluster.network.peers.iter().map(|(member, _)| member).collect();
        for member in members {
            cluster.network.send(member, PeerMessage::Leaders { groups: groups.clone() }, cx);
        }
    }

    /// Tells a member all known leaders, because it may have missed announcements.
    pub(crate) fn announce_all_to(&self, member: MemberId, cluster: &mut Cluster, cx: &mut Cx) {
        let known = cluster.leaders.all_announced();
        let groups: Vec<_> = known.map(|(group, leader)| (*group, *leader)).collect();
        if !groups.is_empty() {
            cluster.network.send(member, PeerMessage::Leaders { groups }, cx);
        }
        self.send_all_in_sync_to(member, cluster, cx);
    }
}

/// Keeps the first deliveries, with at most `max_bytes` of messages, but at least one. The gateway asks for the rest.
fn first_of(mut all: Outstanding, max_bytes: usize) -> Outstanding {
    let mut bytes = 0;
    let too_much = |(at, delivery): (usize, &Delivery)| {
        bytes += delivery.size as usize;
        at > 0 && bytes > max_bytes
    };
    if let Some(at) = all.deliveries.iter().enumerate().position(too_much) {
        all.through = all.deliveries[at].number - 1;
        all.deliveries.truncate(at);
    }
    all
}
