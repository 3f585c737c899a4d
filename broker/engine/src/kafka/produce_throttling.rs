//! Delays Kafka Produce requests that exceed a quota.
//!
//! A request waits before anything is stored, and its connection is not read meanwhile. So a client that ignores the
//! throttle time gains nothing.

use holdfast_kafka::records::CheckedProduce;
use holdfast_machines::codec::Message;
use holdfast_machines::tenant_memory_accounts::Owner;

use super::request_context::RequestContext;
use crate::peer_protocol::quotas::Amount;

/// The throttle time for the response, or `None` while the request must wait.
pub(super) fn admit(request: &CheckedProduce, context: &mut RequestContext<'_>) -> Option<i32> {
    let quotas = &context.clients.publishers.quotas;
    if !quotas.is_in_use() {
        return Some(0);
    }
    let amount = if quotas.has_ticket(context.conn) { Amount::default() } else { amount_of(request) };
    let RequestContext { conn, user, clients, cx, .. } = context;
    let owner = Owner { vhost: &user.vhost, user: &user.identity.name };
    let pause = clients.publishers.quotas.ask(*conn, owner, amount, cx)?;
    Some(i32::try_from(pause.as_millis()).unwrap_or(i32::MAX))
}

/// Batches that are invalid or forbidden do not count, so they use up nobody's quota.
fn amount_of(request: &CheckedProduce) -> Amount {
    let batches = request.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|it| &it.batch);
    batches
        .map(|batch| Amount { messages: Message::of_batch(batch.clone()).offsets().into(), bytes: batch.len() as u64 })
        .fold(Amount::default(), Amount::plus)
}
