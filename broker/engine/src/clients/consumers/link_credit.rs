//! Tracks the link credit that an AMQP 1.0 client grants, and handles its drain requests.
//!
//! A grant counts the deliveries that reached the session, so delivery numbers that were skipped use up nothing.
//!
//! A drain goes through the queue's log, so it sees every message that was confirmed before it. The response names the
//! last delivery, because it may overtake deliveries, for example after a change of leader.

use holdfast_machines::ids::ConsumerId;
use holdfast_machines::planted_bug;
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_session::adapter::amqp1_links::Credit;

use crate::clients::connections::session_state::Client;
use crate::clients::consumers::{Consumer, ConsumerAddress, ConsumerContext, place_of};
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, Waiter};
use crate::cx::Cx;

#[derive(Debug, Default)]
pub(in crate::clients) struct CreditGrant {
    total: u64,
    pub(in crate::clients) used: u64,
    drain: Option<Drain>,
    /// Credit was taken back, so only the queue knows which deliveries are still on their way.
    pub(super) was_lowered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Drain {
    Asked,
    /// The queue's leader looks for messages that the consumer selects.
    Searching {
        ticket: u64,
    },
    /// Deliveries up to `last` are on their way. A large credit takes several rounds.
    Arriving {
        last: u64,
        is_final: bool,
    },
    /// The reader of a stream goes on to this offset.
    Reading {
        end: u64,
    },
}

impl CreditGrant {
    pub(in crate::clients) fn left(&self) -> u64 {
        self.total.saturating_sub(self.used)
    }

    pub(super) fn is_draining(&self) -> bool {
        self.drain.is_some()
    }
}

pub(in crate::clients) fn granted(
    consuming: ConsumerContext<'_>,
    id: ConsumerId,
    credit: Credit,
    cluster: &mut Cluster,
) {
    let ConsumerContext { connections, commands, streams, .. } = consuming;
    let Some(Consumer { grant: Some(grant), group, queue, last, credit_to, .. }) =
        connections.consumer_mut(&id, cluster)
    else {
        return;
    };
    grant.total = credit.total;
    grant.drain = credit.drains.then_some(Drain::Arriving { last: 0, is_final: false });
    if streams.has(&id) {
        streams.wake_reader(id);
    } else if *credit_to > *last + grant.left() {
        (*credit_to, grant.was_lowered) = (*last, true);
        commands.notify(*group, QueueCommand::Credit { queue: *queue, consumer: id, up_to: 0 }, cluster);
    }
    if let Some(client) = connections.connected.get_mut(&place_of(&id).0) {
        client.wants_credit = true;
    }
    continue_drain(id, connections, commands, cluster);
}

/// Called when deliveries have reached the session, and when it is the consumer's turn under a quota.
pub(in crate::clients) fn continue_drain(
    id: ConsumerId,
    connections: &mut Connections,
    commands: &mut Commands,
    cluster: &mut Cluster,
) {
    let Some(consumer) = connections.consumer_mut(&id, cluster) else { return };
    let Some(grant) = &consumer.grant else { return };
    let Some(Drain::Arriving { last, is_final }) = grant.drain else { return };
    planted_bug!(DrainedTooEarly => let last = 0);
    if consumer.last < last {
        return;
    }
    if is_final || (grant.left() == 0 && !grant.was_lowered) {
        return end_drain(id, connections, cluster);
    }
    let (conn, channel) = place_of(&id);
    let Some(Client { channels, endpoint, .. }) = connections.connected.get_mut(&conn) else { return };
    let Some(consumer) = channels.get_mut(&channel).and_then(|open| open.consumers.get_mut(&id.number)) else { return };
    let Some(up_to) = consumer.drain_within_quota(id, endpoint, &mut connections.reads) else { return };
    if let Some(grant) = &mut consumer.grant {
        (grant.drain, grant.was_lowered) = (Some(Drain::Asked), false);
    }
    let waiter = Waiter::Call { conn, channel, continuation: Continuation::Drain { consumer: id.number } };
    commands.ask(consumer.group, QueueCommand::Drain { queue: consumer.queue, consumer: id, up_to }, waiter, cluster);
}

pub(in crate::clients) fn drain_answered(
    mut consuming: ConsumerContext<'_>,
    id: ConsumerId,
    reply: &QueueReply,
    cluster: &mut Cluster,
    cx: &mut Cx,
) {
    if let QueueReply::Searching { ticket } = *reply {
        if let Some(Consumer { grant: Some(grant), .. }) = consuming.connections.consumer_mut(&id, cluster) {
            grant.drain = Some(Drain::Searching { ticket });
        }
        return;
    }
    let QueueReply::Drained { last, is_final } = *reply else { return consuming.consumer_cancelled(id, cluster, cx) };
    let ConsumerContext { connections, commands, consumers, streams } = consuming;
    let Some(Consumer { grant: Some(grant), group, queue, credit_to, .. }) = connections.consumer_mut(&id, cluster)
    else {
        return;
    };
    if streams.has(&id) {
        grant.drain = Some(Drain::Reading { end: last });
        return streams.wake_reader(id);
    }
    (grant.drain, *credit_to) = (Some(Drain::Arriving { last, is_final }), last);
    consumers.consumer_at(
        ConsumerAddress { group: *group, queue: *queue, id },
        last,
        connections,
        commands,
        cluster,
        cx,
    );
    continue_drain(id, connections, commands, cluster);
}

/// Whether the consumer waits for the end of this search. A leader may repeat that of an earlier one.
pub(in crate::clients) fn awaits_search(
    id: ConsumerId,
    ticket: u64,
    connections: &mut Connections,
    cluster: &Cluster,
) -> bool {
    connections.consumer_mut(&id, cluster).and_then(|it| it.grant.as_ref()?.drain) == Some(Drain::Searching { ticket })
}

/// Called when the reader of a stream has delivered all before the offset `next`.
pub(in crate::clients) fn read_up_to(id: ConsumerId, next: u64, connections: &mut Connections, cluster: &Cluster) {
    let Some(Consumer { grant: Some(grant), .. }) = connections.consumer_mut(&id, cluster) else { return };
    if matches!(grant.drain, Some(Drain::Reading { end }) if next >= end || grant.left() == 0) {
        end_drain(id, connections, cluster);
    }
}

fn end_drain(id: ConsumerId, connections: &mut Connections, cluster: &Cluster) {
    let Some(Consumer { grant: Some(grant), .. }) = connections.consumer_mut(&id, cluster) else { return };
    (grant.total, grant.drain) = (grant.used, None);
    let (conn, channel) = place_of(&id);
    if let Some(client) = connections.connected.get_mut(&conn) {
        client.session.drained(channel);
        connections.touch(conn);
    }
}
