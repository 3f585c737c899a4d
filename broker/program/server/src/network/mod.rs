//! Sockets: listeners, AMQP clients, links between members, connections to other brokers and HTTP, with the limits that
//! all of them share.

mod beat;
pub mod clients;
pub mod descriptors;
mod framing;
mod handshakes;
pub mod http_server;
mod incoming;
mod keepalive;
pub mod listen;
mod outgoing;
pub(crate) mod peers;
mod proxy_header;
pub(crate) mod remote;
mod shared_socket;
mod socket_details;
mod strangers;
mod unanswered;
