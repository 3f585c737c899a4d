//! AMQP connection and channel state machines, without I/O.
//!
//! [`Connection`] takes bytes and the time, and returns [`Request`]s for the engine and bytes for the client. It
//! handles everything that is specific to AMQP: handshake, heartbeats, channels, content assembly, delivery tags,
//! confirm numbers, errors. It knows nothing about queues. Requests that concern queues go to the engine, in the
//! client's order.

pub mod adapter;
pub mod amqp1_preserved_fields;
mod channel;
mod channel_methods;
mod close_channel_on_error;
mod config;
mod confirms;
mod connection;
mod consumer_numbers;
mod consumer_timeouts;
mod drain_after_disconnect;
mod engine_request_types;
mod error;
mod frame_assembly;
mod frame_dispatch;
mod handshake;
mod header_truncation;
mod heartbeat;
pub mod jms;
mod management_view;
pub mod mqtt_engine_calls;
mod outbox;
mod protocol_differences;
mod request_gate;
mod sasl;
mod turn;
mod unacked;

pub use config::{Config, ReportedVersions};
pub use connection::Connection;
pub use engine_request_types::{
    Call, ChannelId, Credentials, Delivery, LostReason, Mechanism, Outcome, Publish, QueuePosition, Refusal, Reply,
    Request, Settle, TaggedPosition,
};
pub use error::AmqpError;
pub use management_view::{ChannelView, ConsumerView, HandshakeView};
pub use protocol_differences::Needs;
pub use turn::Turn;
