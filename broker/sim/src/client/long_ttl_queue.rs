//! Defines a test queue that reveals premature expiry caused by wrong clocks.
//!
//! Its queue TTL and message TTL are far longer than any simulation.

use holdfast_amqp_codec::{FieldTable, FieldValue};

/// Only a wrong clock makes this queue lose anything.
pub const TTL_QUEUE: &str = "mortal";
const TTL_MS: i64 = 20 * 60_000;

pub(super) fn arguments() -> FieldTable {
    let arguments = ["x-message-ttl", "x-expires"].map(|name| (name, FieldValue::I64(TTL_MS)));
    FieldTable::from_entries(arguments).unwrap_or_default()
}
