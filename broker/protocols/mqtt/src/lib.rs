//! MQTT 3.1, 3.1.1 and 5 as a dialect of the session. A client's session is one queue, and its subscriptions are the
//! bindings of that queue.
//!
//! | file | holds |
//! |---|---|
//! | `codec`, `fixups`, `reason` | packets of all versions as those of version 5; reason codes |
//! | `topic`, `message` | topics as routing keys; `PUBLISH` as a stored message |
//! | `connection`, `login` | the order of packets and their tasks; `CONNECT` and `DISCONNECT` |
//! | `publishing`, `line`, `exchanges` | messages from the client; those that wait to be routed; their QoS 2 |
//! | `subscriptions`, `delivering` | `SUBSCRIBE`; live and retained messages to the client |
//! | `gate` | packets that wait until packet ids are durable |
//! | `sys` | the topics below `$SYS` |

mod codec;
mod connection;
mod delivering;
mod exchanges;
mod fixups;
mod gate;
mod line;
mod login;
mod message;
mod publishing;
mod reason;
mod subscriptions;
mod sys;
mod topic;

pub use connection::{Limits, Mqtt};
pub use topic::swap;
