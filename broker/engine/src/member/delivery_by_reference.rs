//! Dispatches the RPCs for delivery by reference: a queue's leader sends only a reference to a message, and the member
//! that serves the consumer reads the body from its own replica.

use holdfast_machines::ids::MemberId;

use crate::clients::consumers::ConsumerAddress;
use crate::clients::consumers::local_replica_reads::ReferenceResolver;
use crate::member::Member;
use crate::peer_protocol::payload_references::ReferenceMessage;

impl Member {
    pub(super) fn handle_reference_message(&mut self, from: MemberId, message: ReferenceMessage) {
        let Self { clients, leaders, cluster, cx, .. } = self;
        let mut resolving = ReferenceResolver {
            leader: from,
            replicas: &mut clients.local_replicas,
            consumers: &mut clients.consumers,
            connections: &mut clients.connections,
            commands: &mut clients.commands,
        };
        match message {
            ReferenceMessage::Miss { consumer, number } => leaders.misses.record(consumer, number, cx.now),
            ReferenceMessage::Deliver { group, .. } | ReferenceMessage::Outstanding { group, .. }
                if resolving.commands.is_from_stale_incarnation(group, from, cluster) => {}
            ReferenceMessage::Deliver { group, reference } => resolving.deliver(group, &reference, cluster, cx),
            ReferenceMessage::Outstanding { group, queue, consumer, through, references } => {
                resolving.outstanding(
                    ConsumerAddress { group, queue, id: consumer },
                    through,
                    &references,
                    cluster,
                    cx,
                );
            }
        }
    }
}
