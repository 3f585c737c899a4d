//! STOMP 1.0 to 1.2 as a dialect of the session, with RabbitMQ's destinations and headers.
//!
//! | file | holds |
//! |---|---|
//! | `frame` | parsing and encoding |
//! | `destination` | destinations, and the queues that they declare |
//! | `headers` | headers as message properties and as arguments |
//! | `connection` | login, the order of frames and receipts, errors |
//! | `sending`, `subscriptions` | `SEND` and transactions; `SUBSCRIBE`, `MESSAGE` and `ACK` |

mod connection;
mod destination;
pub mod frame;
mod headers;
mod sending;
mod subscriptions;

pub use connection::Stomp;
