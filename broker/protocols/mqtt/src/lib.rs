//! The protocol adapter for MQTT 3.1, 3.1.1 and 5. A client's session is one queue, and its subscriptions are the
//! bindings of that queue.
//!
//! # State machine
//!
//! ```text
//!  LoggingIn ──CONNECT, LoggedIn──► Claiming ──CONNACK──► Connected ──DISCONNECT──► Leaving ──► end
//!      │                               │                      │
//!      └──error: CONNACK with a code───┴──► end ◄─────────────┘ error: DISCONNECT with a code (version 5)
//!
//!  from the client:  codec ─► publish ─► waiting ─► engine ─► confirm ─► barrier ─► PUBACK, PUBREC
//!  to the client:    queues and retained messages ─► delivery ─────────► barrier ─► PUBLISH
//! ```
//!
//! [`Mqtt`] does no I/O. The engine gives bytes to the session's `Connection::handle_bytes`, takes requests from
//! `poll_request` and responds to them, and sends what `poll_transmit` returns. Within these calls, the session passes
//! each of the engine's results to `ProtocolAdapter::event`, and then calls `ProtocolAdapter::step` until it waits or
//! needs input. A step performs one task or reads one packet. The last step sends deliveries, and starts to store
//! packet ids.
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
//! | properties of `PUBLISH` | message properties and headers; `message_conversion` converts both ways |
//! | client id, will, retained messages | state of the engine, reached through `MqttCall` |
//!
//! # Files
//!
//! Section numbers (§) in them are those of MQTT 5.0.
//! | file | holds |
//! |---|---|
//! | `codec`, `packet_fixups`, `reason_codes` | packets of all versions as those of version 5; reason codes |
//! | `topics_to_routing_keys`, `message_conversion` | topics as routing keys; `PUBLISH` as a stored message |
//! | `connection`, `connect_disconnect` | the order of packets and their tasks; `CONNECT` and `DISCONNECT` |
//! | `publish`, `publishes_awaiting_routing`, `inbound_qos2` | messages from the client; those that wait to be routed; their QoS 2 |
//! | `subscriptions`, `delivery` | `SUBSCRIBE`; live and retained messages to the client |
//! | `bulk_subscriptions`, `filter_search`, `retained_searches` | packets with many filters; the filters of a topic; the retained messages of a filter |
//! | `durability_barrier` | packets that wait until packet ids are durable |
//! | `packets_allowed_while_blocked` | the packets that are still read during an alarm |
//! | `sys_topics` | the topics below `$SYS` |

mod bulk_subscriptions;
mod codec;
mod connect_disconnect;
mod connection;
mod delivery;
mod durability_barrier;
mod filter_search;
mod inbound_qos2;
mod message_conversion;
mod packet_fixups;
mod packets_allowed_while_blocked;
mod publish;
mod publishes_awaiting_routing;
mod reason_codes;
mod retained_searches;
mod subscriptions;
mod sys_topics;
mod topics_to_routing_keys;

#[cfg(test)]
#[path = "../tests/unit/tables.rs"]
mod tables;

pub use connection::{Limits, Mqtt};
pub use message_conversion::QOS as QOS_HEADER;
pub use subscriptions::{is_owed_by_binding, is_owed_by_sorted_bindings};
pub use topics_to_routing_keys::swap;
