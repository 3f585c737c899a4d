//! What only one protocol needs of the engine. Nothing else in `clients` asks which protocol it serves.
//!
//! | file | holds |
//! |---|---|
//! | `dialects` | makes a session speak STOMP, MQTT or AMQP 1.0 |
//! | `mqtt` | client ids, wills and retained messages |
//! | `link_calls`, `plain_text` | AMQP 1.0: what its links ask of the metadata; its string bodies for other protocols |
//! | `forwarding` | the marks by which links between Holdfast clusters avoid duplicates |

pub(super) mod dialects;
pub(crate) mod forwarding;
pub(super) mod link_calls;
pub(crate) mod mqtt;
pub(crate) mod plain_text;
