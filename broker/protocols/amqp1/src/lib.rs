//! Serves AMQP 1.0 clients by translating their protocol to the broker's AMQP 0-9-1 operations. It supports RabbitMQ's
//! addresses and the conventions of Qpid JMS.
//!
//! Each AMQP 1.0 link is a channel of the broker's session. Section numbers are those of the OASIS standard.
//!
//! # State machines
//!
//! ```text
//!  connection:  SaslHeader ─► Sasl ─► Header ─► Opening ─open─► Open ─close, or an error─► Closed
//!                   └──anonymous, without SASL─────▲
//!
//!  link:  attach ─► Attaching ─► Attached ─detach, or an error─► Closing ─channel closed─► Detached
//!                       │            └─detach─► Lingering ──────► ▲ ▲
//!                       └─refused───────────────────────────────────┘
//! ```
//!
//! [`Amqp1`] does no I/O. The engine gives bytes to the session's `Connection::handle_bytes`, takes requests from
//! `poll_request` and responds to them, and sends what `poll_transmit` returns. Within these calls, the session passes
//! each of the engine's results to `ProtocolAdapter::event`, and then calls `ProtocolAdapter::step` until it waits or
//! needs input. A step reads at most one frame. `ProtocolAdapter::deadline_us` asks for a step when a lingering link
//! must end.
//!
//! An error has the smallest scope that can report it: a bad message is rejected, a bad address detaches its link, and
//! only a frame that breaks the protocol closes the connection.
//!
//! # Mapping to queues
//!
//! | AMQP 1.0 | broker |
//! |---|---|
//! | session | nothing; it is called a *lane* here, and `Session` is the broker's |
//! | link on which the client sends | a channel in confirm mode |
//! | link on which it receives | a channel with one consumer, which has the link's credit |
//! | such a link with the distribution mode `copy` | a channel that asks for pages of the queue's ready messages |
//! | `/queues/NAME`; a plain name | an existing queue; one that is declared if it is missing |
//! | `/exchanges/NAME/KEY`, a topic | as a target, an exchange and a routing key; as a source, a queue that is bound so |
//! | dynamic node | an exclusive queue that ends with its link |
//! | the broker's `accepted`; `released`; `rejected` | confirmed; unroutable; refused |
//! | the client's `accepted`; `released`; `rejected` | acknowledged; requeued; dead-lettered |
//! | transaction coordinator | a channel in `tx` mode |
//!
//! # Files
//! | file | holds |
//! |---|---|
//! | `codec` | values and frames |
//! | `message_conversion` | a message's sections as a stored message, and back |
//! | `address`, `error` | what addresses mean; error conditions |
//! | `connection`, `handshake` | who gets which frame and event; SASL and `open` |
//! | `session_flow_control` | sessions, their windows, and the frames that leave |
//! | `link_lifecycle`, `consumer_sources`, `source_filters` | `attach` and `detach`; the queues and filters of consumers |
//! | `inbound_links`, `outbound_links` | transfers from the client; transfers to it, with credit, drains and outcomes |
//! | `publication` | publishes a message to its destinations |
//! | `management_and_txn_requests`, `management`, `transactions` | messages to the broker itself, and their two kinds |

mod address;
pub mod codec;
mod connection;
mod consumer_sources;
mod error;
mod handshake;
mod inbound_links;
mod link_lifecycle;
mod management;
mod management_and_txn_requests;
mod message_conversion;
mod outbound_links;
mod publication;
mod session_flow_control;
mod source_filters;
mod transactions;

#[cfg(test)]
#[path = "../tests/unit/tables.rs"]
mod tables;

pub use connection::Amqp1;
pub use message_conversion::{plain_text, text_properties};
