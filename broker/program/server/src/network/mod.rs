//! Sockets: listeners, AMQP clients, links between members, connections to other brokers and HTTP, with the limits that
//! all of them share.

pub mod clients;
mod dead_connections;
pub mod fd_budget;
pub mod http_server;
pub mod listen;
mod peer_framing;
mod peer_keepalive;
pub(crate) mod peers;
mod proxy_header;
pub(crate) mod remote_brokers;
mod shared_write_half;
mod socket_details;
mod socket_reader;
mod socket_writer;
mod timer_coalescing;
mod tls_handshake_limiter;
mod unauthenticated_limit;
