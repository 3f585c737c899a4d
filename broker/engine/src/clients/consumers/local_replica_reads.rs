//! Reads the messages for consumers from this member's own replica of the queue, so that the queue's leader need not
//! send them over the network.
//!
//! The leader has sent only a [`Reference`].
//!
//! Nothing here waits for the replica or its disk. After a miss, the delivery counts as one that was lost on its way:
//! later ones are dropped, and the leader is asked for all of them in order.

use std::collections::VecDeque;

use bytes::Bytes;
use holdfast_machines::codec::{Message, message_at};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{Delivery, QueueEffect};

use crate::clients::consumers::{ConsumerAddress, Consumers, IncomingDelivery, MissedDeliveries};
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cluster::replicas::payload_cache::MessageGroupPayloads;
use crate::cx::Cx;
use crate::peer_protocol::payload_references::{Checksum, Reference, ReferenceMessage};

/// Each leader sends the deliveries of one entry together, but the frames of several leaders alternate.
const KEPT_PAYLOADS: usize = 2;

pub(super) struct Payload {
    group: RaftGroupId,
    index: u64,
    pub(super) bytes: Bytes,
}

/// The payloads that were used last. The next delivery is usually in one of them.
#[derive(Default)]
pub(crate) struct LocalPayloadCache {
    pub(super) last: VecDeque<Payload>,
    message_group_payloads: MessageGroupPayloads,
}

impl LocalPayloadCache {
    pub(crate) fn forget_payloads(&mut self) {
        self.last.clear();
        self.message_group_payloads = MessageGroupPayloads::default();
    }

    /// The message, if the replica here has the same one as the leader, and has it in memory.
    fn message(
        &mut self,
        group: RaftGroupId,
        reference: &Reference,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<Message> {
        let at = cluster.replicas.stored_at(group, reference.delivery.message);
        planted_bug!(OtherEntryDelivered if self.other_message(at.sub).is_some() => return self.other_message(at.sub));
        planted_bug!(MissOvertaken if super::planted_bugs::is_forced_miss(at.index) => return None);
        let is_it = |payload: &Payload| payload.group == group && payload.index == at.index;
        if !self.last.iter().any(is_it) {
            let read = || cluster.replicas.hosts_mut()?.host_mut(group).unverified_payload(group, at.index, cx.now);
            let bytes = self.message_group_payloads.get(group, at.index).or_else(read)?;
            self.message_group_payloads.offer(group, at.index, &bytes, &cluster.replicas, cx);
            self.last.truncate(KEPT_PAYLOADS - 1);
            self.last.push_front(Payload { group, index: at.index, bytes });
        }
        let message = message_at(&self.last.iter().find(|payload| is_it(payload))?.bytes, at.sub).ok()?;
        if Checksum::of_message(&message) != reference.checksum {
            return None;
        }
        cx.metrics.savings.local_delivery_bytes += u64::from(reference.delivery.size);
        Some(message)
    }
}

/// What it takes to turn the references of `leader` into deliveries.
pub(crate) struct ReferenceResolver<'a> {
    pub(crate) leader: MemberId,
    pub(crate) replicas: &'a mut LocalPayloadCache,
    pub(crate) consumers: &'a mut Consumers,
    pub(crate) connections: &'a mut Connections,
    pub(crate) commands: &'a mut Commands,
}

impl ReferenceResolver<'_> {
    /// As [`Consumers::deliver`].
    pub(crate) fn deliver(&mut self, group: RaftGroupId, reference: &Reference, cluster: &mut Cluster, cx: &mut Cx) {
        let delivery = reference.delivery;
        let Some(consumer) = self.connections.consumer_mut(&delivery.consumer, cluster) else { return };
        if delivery.number == consumer.last + 1 {
            if let Some(message) = self.replicas.message(group, reference, cluster, cx) {
                return self.consumers.deliver(
                    IncomingDelivery { group, delivery, content: message },
                    self.connections,
                    self.commands,
                    cluster,
                    cx,
                );
            }
            self.report_miss(&delivery, cluster, cx);
        }
        self.ask_up_to(group, &delivery, cluster, cx);
    }

    /// As [`Consumers::outstanding`]. The answer ends before the first miss.
    pub(crate) fn outstanding(
        &mut self,
        address: ConsumerAddress,
        through: u64,
        references: &[Reference],
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let ConsumerAddress { group, id, .. } = address;
        let Some(last) = self.connections.consumer_mut(&id, cluster).map(|consumer| consumer.last) else { return };
        let (mut found, mut missed) = (Vec::new(), None);
        for reference in references.iter().filter(|reference| reference.delivery.number > last) {
            let (delivery, content) = (reference.delivery, self.replicas.message(group, reference, cluster, cx));
            if content.is_none() {
                self.report_miss(&delivery, cluster, cx);
                missed = Some(delivery);
                break;
            }
            found.push(GatewayEffect { effect: QueueEffect::Deliver { delivery }, content, copies: 0 });
        }
        let through = missed.map_or(through, |delivery| delivery.number - 1);
        self.consumers.outstanding(
            address,
            MissedDeliveries { through, deliveries: found },
            self.connections,
            self.commands,
            cluster,
            cx,
        );
        if let Some(newest) = missed.and(references.last()) {
            self.ask_up_to(group, &newest.delivery, cluster, cx);
        }
    }

    /// Makes the leader answer the next request with messages, and lets that request leave at once.
    fn report_miss(&mut self, delivery: &Delivery, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(consumer) = self.connections.consumer_mut(&delivery.consumer, cluster) else { return };
        consumer.asked = None;
        planted_bug!(MissOvertaken => consumer.last = delivery.number);
        cx.metrics.savings.local_delivery_misses += 1;
        let miss = ReferenceMessage::Miss { consumer: delivery.consumer, number: delivery.number };
        cluster.network.send(self.leader, PeerMessage::Reference(miss), cx);
    }

    fn ask_up_to(&mut self, group: RaftGroupId, delivery: &Delivery, cluster: &mut Cluster, cx: &mut Cx) {
        let Delivery { queue, consumer: id, number, .. } = *delivery;
        if self.connections.is_closing(&id) {
            return;
        }
        if let Some(consumer) = self.connections.consumer_mut(&id, cluster).filter(|consumer| consumer.last < number) {
            consumer.known_last = consumer.known_last.max(number);
            self.consumers.ask_missed(
                ConsumerAddress { group, queue, id },
                self.connections,
                self.commands,
                cluster,
                cx,
            );
        }
    }
}
