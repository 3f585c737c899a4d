//! MQTT 3.1, 3.1.1 and 5 as a dialect of the session. A client's session is one queue, and its subscriptions are the
//! bindings of that queue.
//!
//! # State machine
//!
//! ```text
//!  LoggingIn ──CONNECT, LoggedIn──► Claiming ──CONNACK──► Connected ──DISCONNECT──► Leaving ──► end
//!      │                               │                      │
//!      └──error: CONNACK with a code───┴──► end ◄─────────────┘ error: DISCONNECT with a code (version 5)
//!
//!  from the client:  codec ─► publishing ─► line ─► engine ─► confirm ─► barrier ─► PUBACK, PUBREC
//!  to the client:    queues and retained messages ─► delivering ───────► barrier ─► PUBLISH
//! ```
//!
//! [`Mqtt`] does no I/O. The engine gives bytes to the session's `Connection::handle_bytes`, takes requests from
//! `poll_request` and responds to them, and sends what `poll_transmit` returns. Within these calls, the session passes
//! each of the engine's results to `Dialect::event`, and then calls `Dialect::step` until it waits or needs input.
//! A step performs one task or reads one packet. The last step sends deliveries, and starts to store packet ids.
//!
//! # Mapping to queues
//!
//! | MQTT | broker |
//! |---|---|
//! | topic `a/b` | routing key `a.b` at the exchange `amq.topic` |
//! | filter `a/+/#` | binding key `a.*.#`, with the subscription's options as arguments |
//! | clean session; persistent session | an exclusive queue; a durable queue |
//! | `$share/GROUP/FILTER` | a consumer of the durable queue `mqtt-shared-GROUP/FILTER` |
//! | QoS 1 | publisher confirms, and consumer acknowledgements |
//! | QoS 2 | the same, and packet ids that are stored in a persistent session's queue |
//! | properties of `PUBLISH` | message properties and headers; `message` converts both ways |
//! | client id, will, retained messages | state of the engine, reached through `MqttCall` |
//!
//! # Files
//!
//! Section numbers (§) in them are those of MQTT 5.0.
//! | file | holds |
//! |---|---|
//! | `codec`, `fixups`, `reason` | packets of all versions as those of version 5; reason codes |
//! | `topic`, `message` | topics as routing keys; `PUBLISH` as a stored message |
//! | `connection`, `login` | the order of packets and their tasks; `CONNECT` and `DISCONNECT` |
//! | `publishing`, `line`, `exchanges` | messages from the client; those that wait to be routed; their QoS 2 |
//! | `subscriptions`, `delivering` | `SUBSCRIBE`; live and retained messages to the client |
//! | `barrier` | packets that wait until packet ids are durable |
//! | `blocked` | the packets that are still read during an alarm |
//! | `sys` | the topics below `$SYS` |

mod barrier;
mod blocked;
mod codec;
mod connection;
mod delivering;
mod exchanges;
mod fixups;
mod line;
mod login;
mod message;
mod publishing;
mod reason;
mod subscriptions;
mod sys;
mod topic;

#[cfg(test)]
#[path = "../tests/unit/tables.rs"]
mod tables;

pub use connection::{Limits, Mqtt};
pub use message::QOS as QOS_HEADER;
pub use subscriptions::is_owed_by_binding;
pub use topic::swap;
