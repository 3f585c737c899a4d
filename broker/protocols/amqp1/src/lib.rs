//! AMQP 1.0 as a dialect of the session, with RabbitMQ's addresses and the conventions of Qpid JMS. Each link is a
//! channel of the session. Section numbers are those of the OASIS standard.
//!
//! | file | holds |
//! |---|---|
//! | `codec` | values and frames |
//! | `message` | a message's sections as a stored message, and back |
//! | `address`, `fault` | what addresses mean; error conditions |
//! | `connection`, `login` | who gets which frame and event; SASL and `open` |
//! | `transport` | sessions, their windows, and the frames that leave |
//! | `links`, `sources` | `attach` and `detach`; the queues and filters of consumers |
//! | `inbound`, `outbound` | transfers from the client; transfers to it, with credit, drains and outcomes |
//! | `requests`, `management`, `transactions` | messages to the broker itself, and their two kinds |

mod address;
pub mod codec;
mod connection;
mod fault;
mod inbound;
mod links;
mod login;
mod management;
mod message;
mod outbound;
mod requests;
mod sources;
mod transactions;
mod transport;

pub use connection::Amqp1;
pub use message::{plain_text, text_properties};
