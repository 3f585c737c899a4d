//! Decides how large a produced Kafka batch may be, by its topic, the machine version and this member's memory.

use holdfast_kafka::Code;
use holdfast_kafka::messages::ProduceRequest;
use holdfast_kafka::records::{BatchLimits, DEFAULT_UNPACKED_BYTES, MAX_UNPACKED_BYTES};
use holdfast_kafka::topics::config_keys::max_message_bytes;
use holdfast_machines::MachineVersion;

use super::request_context::RequestContext;
use crate::cx::memory_budgets::Budgets;

/// The rest of a request may take this part of the budget.
const REQUEST_SHARE: usize = 1024;

/// The largest batch whose request fits into the memory for arriving requests.
pub(super) fn max_received_bytes(budgets: &Budgets) -> usize {
    budgets.assembling_bytes - budgets.assembling_bytes / REQUEST_SHARE
}

/// # Errors
/// The partition does not exist, or the user may not write to it.
pub(super) fn limits_of(topic: &str, index: i32, context: &RequestContext<'_>) -> Result<BatchLimits, Code> {
    let stream = context.partition::<ProduceRequest>(topic, index)?.into_inner();
    let received_bytes = max_received_bytes(&context.cx.config.budgets);
    let topic_bytes = context.cluster.metadata().map_or(0, |meta| max_message_bytes(meta, stream.queue));
    let is_raised = topic_bytes > DEFAULT_UNPACKED_BYTES as u64 && context.version() >= MachineVersion::LARGE_BATCHES;
    let unpacked_bytes = match is_raised {
        true => received_bytes.clamp(DEFAULT_UNPACKED_BYTES, MAX_UNPACKED_BYTES),
        false => DEFAULT_UNPACKED_BYTES,
    };
    Ok(BatchLimits { received_bytes, unpacked_bytes })
}
