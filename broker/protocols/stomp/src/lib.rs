//! The protocol adapter for STOMP 1.0 to 1.2, with RabbitMQ's destinations and headers.
//!
//! # State machine
//!
//! ```text
//!  new ──CONNECT──► logging in ──LoggedIn──► ready ──DISCONNECT──► closing ──Closed──► RECEIPT, end
//!                                            │   ▲
//!                 a frame calls the engine   ▼   │   its calls have ended: RECEIPT
//!                                           waiting
//!
//!  any state ──a bad frame, or a refusal──► ERROR, end
//! ```
//!
//! [`Stomp`] does no I/O. The engine gives bytes to the session's `Connection::handle_bytes`, takes requests from
//! `poll_request` and responds to them, and sends what `poll_transmit` returns. Within these calls, the session passes
//! each of the engine's results to `ProtocolAdapter::event`, and then calls `ProtocolAdapter::step` until it waits or
//! needs input. A step reads at most one frame. An error from either method closes the connection, as STOMP requires of
//! `ERROR`.
//!
//! # Mapping to queues
//!
//! | destination | `SEND` | `SUBSCRIBE` |
//! |---|---|---|
//! | `/queue/NAME`, `NAME` | declares a durable queue, and publishes to it | declares it, and consumes |
//! | `/amq/queue/NAME`, `/reply-queue/NAME` | publishes to an existing queue | consumes from it |
//! | `/topic/KEY` | publishes to `amq.topic` | binds a queue of its own |
//! | `/exchange/NAME/KEY` | publishes to that exchange | binds a queue of its own |
//! | `/temp-queue/ID`, in `reply-to` | declares an exclusive queue for replies | is implied |
//!
//! A subscription is a consumer on its own channel. A receipt is a publisher confirm, and covers all earlier frames.
//!
//! # Files
//! | file | holds |
//! |---|---|
//! | `frame` | parsing and encoding |
//! | `destination` | destinations, and the queues that they declare |
//! | `activemq` | ActiveMQ's meaning of destinations and headers |
//! | `headers` | headers as message properties and as arguments |
//! | `connection` | login, the order of frames and receipts, errors |
//! | `send_and_transactions`, `subscriptions` | `SEND` and transactions; `SUBSCRIBE`, `MESSAGE` and `ACK` |

mod activemq;
mod connection;
mod destination;
pub mod frame;
mod headers;
mod send_and_transactions;
mod subscriptions;

#[cfg(test)]
#[path = "../tests/unit/tables.rs"]
mod tables;

pub use connection::Stomp;
