//! Management API routes about the connected clients: their connections, channels, consumers, message flow and memory
//! usage.

pub(crate) mod close_connections;
pub(crate) mod connections;
mod message_flow_stats;
pub(crate) mod tenant_memory_usage;
