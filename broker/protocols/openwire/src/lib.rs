//! The protocol adapter for OpenWire, which ActiveMQ Classic's own clients speak.
//!
//! # State machine
//!
//! ```text
//!  negotiating ─WireFormatInfo─► negotiated ─ConnectionInfo─► logged in ─client id claimed─► open ─Remove─► end
//!                                                                  ▲                          │
//!                                                                  └─Remove, with a client id─┘
//! ```
//!
//! Commands are carried out in order, and one that calls the engine keeps the next waiting. Only sends and commits
//! overlap. A command that fails gets an exception, and the connection stays open.
//!
//! # Mapping to channels
//!
//! One channel carries all sends outside transactions, and one all declarations. Each consumer, each browser and each
//! running commit has its own. JMS sessions need no state, since ids and transactions say all that the broker needs.
//! Destinations mean what [`holdfast_session::jms`] says.
//!
//! # Files
//! | file | holds |
//! |---|---|
//! | `codec` | frames and commands |
//! | `frame_reader` | splits the input, within its limits |
//! | `connection`, `handshake`, `error` | the order of commands; negotiation and login; exceptions |
//! | `logout` | ends a connection whose socket may be used again |
//! | `destinations`, `temporary_destinations` | finds, creates and deletes destinations; advisories |
//! | `producers`, `replayed_sends` | sends; the marks by which a queue stores a replayed one once |
//! | `consumer_lifecycle`, `consumer`, `unacked` | starts and ends consumers; prefetch and pulls; acknowledged ranges |
//! | `transactions` | local transactions, and acknowledgements |
//! | `replay` | recognises a commit whose acknowledgements a failover has lost |
//! | `message_conversion` | to and from the stored form |

pub mod codec;
mod connection;
mod consumer;
mod consumer_lifecycle;
mod destinations;
mod error;
mod frame_reader;
mod handshake;
mod logout;
mod message_conversion;
mod producers;
mod replay;
mod replayed_sends;
mod temporary_destinations;
mod transactions;
mod unacked;

#[cfg(test)]
#[path = "../tests/unit/tables.rs"]
mod tables;

pub use connection::OpenWire;
pub use message_conversion::REQUEUED;
