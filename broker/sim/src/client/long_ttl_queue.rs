//! Defines a queue whose queue TTL and message TTL are far longer than any simulation, to detect early expiry caused by
//! wrong clocks.

use holdfast_amqp_codec::{FieldTable, FieldValue};

/// Only a wrong clock makes this queue lose anything.
pub const TTL_QUEUE: &str = "mortal";
const TTL_MS: i64 = 20 * 60_000;

pub(super) fn arguments() -> FieldTable {
    let arguments = ["x-message-ttl", "x-expires"].map(|name| (name, FieldValue::I64(TTL_MS)));
    FieldTable::from_entries(arguments).unwrap_or_default()
}
