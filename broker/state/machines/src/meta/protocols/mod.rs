//! Protocol-specific metadata: MQTT sessions, shared subscriptions, Kafka topics and temporary destinations.
//!
//! | file | holds |
//! |---|---|
//! | `mqtt_sessions` | client ids and wills |
//! | `mqtt_shared_subscriptions` | who has each of MQTT's shared subscriptions |
//! | `kafka_topic_settings` | the settings of Kafka's topics, and the queue of its consumer groups |
//! | `temporary_destinations` | whose OpenWire's temporary queues and topics are |

pub(super) mod kafka_topic_settings;
pub mod mqtt_sessions;
mod mqtt_shared_subscriptions;
pub mod temporary_destinations;
