//! Tells why a client is slowed or blocked.

use holdfast_machines::time::{Duration, Instant};

use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::flow_control::{FlowControl, RESUME_AT_BYTES};
use crate::clients::connections::memory_accounting::MemoryCharges;
use crate::clients::connections::non_amqp_connections::RawConnection;
use crate::clients::connections::session_state::Client;
use crate::clients::quotas::Quotas;
use crate::clients::{Clients, Connections};
use crate::cluster::Cluster;
use crate::stats::HoldReason;

/// Kafka's clients are not blocked, but get an error and retry. One counts as held for this long afterwards.
const RETRIES_WITHIN: Duration = Duration::from_secs(5);

pub(crate) fn of_alarm(vhost: &str, cluster: &Cluster) -> HoldReason {
    if cluster.alarms.waits_for_memory(vhost) { HoldReason::MemoryAlarm } else { HoldReason::DiskSpace }
}

/// Why nothing may be read from the client, however little it has under way.
#[inline]
pub(super) fn why_unread(
    client: &Client,
    flow: &FlowControl,
    charges: &MemoryCharges,
    cluster: &Cluster,
) -> Option<HoldReason> {
    Some(if client.blocked.is_some() && !client.restrains_itself() {
        of_alarm(&client.endpoint.vhost, cluster)
    } else if client.waits_for.is_some() && !client.restrains_itself() {
        HoldReason::TransientQueues
    } else if !client.held.is_empty() {
        HoldReason::NoQuorum
    } else if client.has_full_wait_queue() {
        client.wait_queue.hold_reason().unwrap_or(HoldReason::RateQuota)
    } else if client.has_too_many_copies() {
        HoldReason::FanOut
    } else if client.is_held_by_window() {
        HoldReason::SlowQueue
    } else if client.session.unread_bytes() > 0 && charges.has_too_much_output(&client.endpoint) {
        HoldReason::UnreadOutput
    } else if flow.is_over_budget() && client.unconfirmed_bytes > 0 {
        HoldReason::UnconfirmedMessages
    } else if flow.is_waiting_over_budget && client.session.waiting_bytes() > 0 {
        HoldReason::PendingRequests
    } else {
        return None;
    })
}

pub(crate) fn of_session(client: &Client, connections: &Connections, cluster: &Cluster) -> Option<HoldReason> {
    let own_bytes = match client.unconfirmed_bytes > RESUME_AT_BYTES {
        true => HoldReason::UnconfirmedMessages,
        false => HoldReason::UnreadOutput,
    };
    (client.blocked.map(|_| of_alarm(&client.endpoint.vhost, cluster)))
        .or(client.waits_for.map(|_| HoldReason::TransientQueues))
        .or(client.wait_queue.hold_reason())
        .or(why_unread(client, &connections.flow, &connections.charges, cluster))
        .or(client.paused.then_some(own_bytes))
}

pub(crate) fn of_kafka(raw: &RawConnection, quotas: &Quotas, now: Instant) -> Option<HoldReason> {
    let rejected = raw.stats.last_rejection.filter(|(_, at)| now.since(*at) < RETRIES_WITHIN);
    rejected.map(|(reason, _)| reason).or(quotas.has_ticket(raw.conn).then_some(HoldReason::RateQuota))
}

/// The clients that are held now. Idle sessions are not visited: nothing of theirs waits.
pub(crate) fn all<'a>(
    clients: &'a Clients,
    cluster: &'a Cluster,
    now: Instant,
) -> impl Iterator<Item = (&'a Endpoint, HoldReason)> {
    let (connections, quotas) = (&clients.connections, &clients.publishers.quotas);
    let sessions =
        connections.connected.awake().values().map(|it| (&it.endpoint, of_session(it, connections, cluster)));
    let others = connections.raw.values().map(move |raw| (&raw.endpoint, of_kafka(raw, quotas, now)));
    sessions
        .chain(others)
        .filter_map(|(endpoint, reason)| Some((endpoint, reason.filter(|_| endpoint.caller.is_listed())?)))
}
