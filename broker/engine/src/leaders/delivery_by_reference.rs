//! Saves traffic when a consumer's member has its own replica of the queue: the leader sends a reference to the message
//! instead of the message itself.

use std::collections::BTreeMap;

use holdfast_machines::ids::{ConsumerId, MemberId, RaftGroupId};
use holdfast_machines::queue::{Delivery, QueueEffect};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cx::Cx;
use crate::peer_protocol::payload_references::{Checksum, Reference, ReferenceMessage};

/// A smaller message takes less time to send than to look up.
const MIN_BYTES: u64 = 256;
/// A miss costs a round trip, and is seldom alone. So its consumer gets whole messages for this long.
const AFTER_MISS: Duration = Duration::from_millis(500);
/// Forgetting a miss only causes another one.
const MAX_MISSES: usize = 10_000;

struct Miss {
    /// This delivery gets its message however late that is read, so that each miss leads to progress.
    number: u64,
    until: Instant,
}

/// For each consumer, the last reference that its gateway could not resolve.
#[derive(Default)]
pub(crate) struct Misses(BTreeMap<ConsumerId, Miss>);

impl Misses {
    pub(crate) fn record(&mut self, consumer: ConsumerId, number: u64, now: Instant) {
        if self.0.len() >= MAX_MISSES {
            self.0.clear();
        }
        self.0.insert(consumer, Miss { number, until: now + AFTER_MISS });
    }

    /// The message to send in place of one with deliveries: the same with references, if the gateway can probably
    /// resolve them all.
    pub(super) fn by_reference(&self, message: PeerMessage, to: MemberId, cluster: &Cluster, cx: &Cx) -> PeerMessage {
        let shorter = match message {
            PeerMessage::QueueEffect { group, ref effect }
                if self.may_refer(group, std::slice::from_ref(effect), to, cluster, cx) =>
            {
                reference_to(effect).map(|reference| ReferenceMessage::Deliver { group, reference })
            }
            PeerMessage::Outstanding { group, queue, consumer, through, ref deliveries }
                if self.may_refer(group, deliveries, to, cluster, cx) =>
            {
                let references: Option<_> = deliveries.iter().map(reference_to).collect();
                references.map(|references| ReferenceMessage::Outstanding {
                    group,
                    queue,
                    consumer,
                    through,
                    references,
                })
            }
            _ => None,
        };
        shorter.map_or(message, PeerMessage::Reference)
    }

    fn may_refer(
        &self,
        group: RaftGroupId,
        effects: &[GatewayEffect],
        to: MemberId,
        cluster: &Cluster,
        cx: &Cx,
    ) -> bool {
        let deliveries = || effects.iter().filter_map(delivery_in);
        let Some(first) = deliveries().next() else { return false };
        let is_worth_it = deliveries().map(|it| u64::from(it.size)).sum::<u64>() >= MIN_BYTES * effects.len() as u64;
        if !is_worth_it
            || to == cluster.me()
            || self.0.get(&first.consumer).is_some_and(|miss| first.number <= miss.number || cx.now < miss.until)
            || cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::LOCAL_DELIVERIES)
        {
            return false;
        }
        // Entries take the same link as deliveries, so those that were sent arrive first.
        let replicated = cluster.replicas.hosts().map_or(0, |host| host.replicated_to(group, to));
        replicated > 0 && deliveries().all(|delivery| delivery.message.index <= replicated)
    }
}

fn delivery_in(effect: &GatewayEffect) -> Option<&Delivery> {
    if let QueueEffect::Deliver { delivery } = &effect.effect { Some(delivery) } else { None }
}

fn reference_to(effect: &GatewayEffect) -> Option<Reference> {
    Some(Reference { delivery: *delivery_in(effect)?, checksum: Checksum::of_message(effect.content.as_ref()?) })
}
