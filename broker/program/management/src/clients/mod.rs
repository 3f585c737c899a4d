//! Routes for clients: their connections, channels, consumers, message flow and memory usage.

pub(crate) mod close_connections;
pub(crate) mod connections;
pub(crate) mod memory_usage;
mod message_flow_stats;
