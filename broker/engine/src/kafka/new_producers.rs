//! Gives idempotent producers their ids, and slows down the clients that create too many.
//!
//! A client waits here before it has sent a record, so nothing can time out halfway or be stored twice.

use holdfast_kafka::Code;
use holdfast_kafka::messages::InitProducerIdResponse;
use holdfast_kafka::supported_apis::Response;
use holdfast_machines::time::{Duration, Instant};

use super::cluster_memory_per_user::ProducerStatus;
use super::leaking_clients::{ClientName, safe_interval};
use super::limit_warnings::Warning;
use super::request_context::RequestContext;
use crate::clients::connections::client_activity::{ClientKey, count_producer, count_throttled_leak};

/// It is well below the request timeouts of clients. After it, the client is told to ask again.
const MAX_WAIT: Duration = Duration::from_secs(5);

pub(super) struct PendingProducerId {
    until: Instant,
    is_granted: bool,
}

/// `None` for the member's own requests, and once the socket is gone.
pub(super) fn client_name(context: &RequestContext<'_>) -> Option<ClientName> {
    let raw = context.clients.connections.raw.get(context.conn).filter(|raw| raw.endpoint.caller.is_limited())?;
    Some(ClientName::new(ClientKey::of(&raw.endpoint), &raw.stats.client_id))
}

/// Whether the client leaks producers while their memory runs short. If so, it is named in the log and in a finding.
fn is_culprit(context: &mut RequestContext<'_>) -> bool {
    let limit_bytes = context.cx.config.budgets.producer_bytes;
    let is_culprit = context.shared.usage.is_filling(context.user.holder.owner())
        && client_name(context).is_some_and(|name| context.shared.leaks.is_leaking(&name, limit_bytes));
    if is_culprit {
        context.warn(&Warning::LeakedProducers);
        count_throttled_leak(context.conn, &mut context.clients.connections);
    }
    is_culprit
}

/// Of a producer that this connection has not written with yet.
pub(super) fn status_of_new(context: &mut RequestContext<'_>) -> ProducerStatus {
    if is_culprit(context) { ProducerStatus::Leaked } else { ProducerStatus::New }
}

impl PendingProducerId {
    pub(super) fn begin(context: &mut RequestContext<'_>) -> Self {
        let (now, latest) = (context.cx.now, context.cx.now + MAX_WAIT);
        let limits = context.cluster.metadata().map(|meta| meta.user_limits(&context.user.holder.user));
        let per_second = limits.and_then(|limits| limits.new_producers_per_second);
        let of_limit = per_second.map(|it| Duration::from_micros(1_000_000 / it.max(1)));
        let of_memory = is_culprit(context).then(|| safe_interval(context.cx.config.budgets.producer_bytes));
        let at = match of_limit.max(of_memory).and_then(|interval| Some((interval, client_name(context)?))) {
            None => Some(now),
            Some(_) if per_second == Some(0) => None,
            Some((interval, name)) => context.shared.leaks.book(&name, interval, now, latest),
        };
        if at != Some(now) && of_limit > of_memory {
            context.warn(&Warning::ProducerRate);
        }
        Self { until: at.unwrap_or(latest), is_granted: at.is_some() }
    }

    /// Ids are random, so that nothing has to be stored. A producer that asks for a new epoch gets a new id, as in Kafka.
    pub(super) fn poll(&self, client_id: &str, context: &mut RequestContext<'_>) -> Option<Response> {
        if context.cx.now < self.until {
            return None;
        }
        let mut response = InitProducerIdResponse::default();
        if self.is_granted {
            count_producer(context.conn, client_id, &mut context.clients.connections);
            response.producer = (context.cx.rng.next_u64() >> 1) as i64;
        } else {
            response.code = Code::COORDINATOR_LOAD_IN_PROGRESS;
        }
        Some(Response::InitProducerId(response))
    }
}
