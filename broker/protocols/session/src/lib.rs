//! AMQP connection and channel state machines, without I/O.
//!
//! [`Connection`] takes bytes and the time, and returns [`Request`]s for the engine and bytes for the client. It
//! handles everything that is specific to AMQP: handshake, heartbeats, channels, content assembly, delivery tags,
//! confirm numbers, errors. It knows nothing about queues. Requests that concern queues go to the engine, in the
//! client's order.

mod assembly;
mod calls;
mod channel;
mod config;
mod confirms;
mod connection;
pub mod dialect;
mod error;
mod failing;
mod handshake;
mod hang_up;
mod heartbeat;
mod intake;
pub mod mqtt;
mod needs;
pub mod origin;
mod outbox;
mod request;
mod sasl;
mod shortening;
mod unacked;
mod view;

pub use config::Config;
pub use connection::Connection;
pub use error::AmqpError;
pub use needs::Needs;
pub use request::{
    Call, ChannelId, Credentials, Delivery, LostReason, Mechanism, Outcome, Publish, QueuePosition, Refusal, Reply,
    Request, Settle, TaggedPosition,
};
pub use view::{ChannelView, ConsumerView, HandshakeView};
