//! Sockets: listeners, AMQP clients, links between members and HTTP, with the limits that all of them share.

pub mod clients;
pub mod descriptors;
mod framing;
pub mod http_server;
pub mod listen;
mod outgoing;
pub(crate) mod peers;
mod socket_details;
mod strangers;
mod unanswered;
