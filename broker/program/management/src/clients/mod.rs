//! Connections, channels and consumers of all members: who publishes, who gets the messages, and closing them.

pub(crate) mod closing;
pub(crate) mod connections;
pub(crate) mod holdings;
mod paths;
