//! Connections, channels and consumers of all members: who publishes, who gets the messages, and closing them.

pub(crate) mod close_connections;
pub(crate) mod connections;
pub(crate) mod memory_usage;
mod message_flow;
