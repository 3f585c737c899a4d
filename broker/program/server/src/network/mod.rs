//! The broker's network I/O: listeners, AMQP client connections, HTTP, and connections to other members and to remote
//! brokers.
//!
//! The limits that all these sockets share are also here.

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
pub(crate) mod socket_reader;
mod socket_writer;
mod timer_coalescing;
mod tls_handshake_limiter;
mod unauthenticated_limit;
