//! Kafka's protocol, without sockets, files, clocks or randomness.
//!
//! | module | holds |
//! |---|---|
//! | `codec`, `messages`, `api`, `frames` | the wire format: values, each message's fields, versions and headers, frames |
//! | `error` | Kafka's error codes |
//! | `sasl` | the messages of PLAIN and OAUTHBEARER |
//! | `records` | record batches: checks, compression, conversion to and from AMQP |
//! | `topics` | streams as topics; the requests that describe and change them |
//! | `groups` | the coordinator of consumer groups |
//! | `audit` | what a response means for the audit log |
//! | `cleaner` | log compaction |

pub mod api;
pub mod audit;
pub mod cleaner;
pub mod codec;
mod error;
pub mod frames;
pub mod groups;
pub mod messages;
pub mod records;
pub mod sasl;
pub mod topics;

pub use error::{Code, Failure};
