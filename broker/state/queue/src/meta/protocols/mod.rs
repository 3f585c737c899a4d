//! What single protocols keep in the metadata.
//!
//! | file | holds |
//! |---|---|
//! | `mqtt` | client ids and wills |
//! | `shared_subscriptions` | who has each of MQTT's shared subscriptions |
//! | `topics` | the settings of Kafka's topics, and the queue of its consumer groups |

pub mod mqtt;
mod shared_subscriptions;
pub(super) mod topics;
