//! Client handling that is specific to one protocol, such as MQTT's wills and retained messages.
//!
//! This is the engine's side of the protocol adapters. Nothing else in `clients` asks which protocol it serves.
//!
//! | file | holds |
//! |---|---|
//! | `attach_to_session` | makes a session speak STOMP, MQTT, OpenWire or AMQP 1.0 |
//! | `mqtt` | client ids, wills and retained messages |
//! | `amqp1_metadata_requests`, `amqp1_text_bodies` | AMQP 1.0: what its links ask of the metadata; its string bodies for other protocols |
//! | `jms` | client ids, delivery delays and subscriptions of JMS |
//! | `openwire_advisories`, `temporary_owners` | the temporary destinations that OpenWire clients are told of; whose they are |
//! | `shovel_deduplication` | the marks by which links between Holdfast clusters avoid duplicates |

pub(super) mod amqp1_metadata_requests;
pub(crate) mod amqp1_text_bodies;
pub(super) mod attach_to_session;
pub(crate) mod jms;
pub(crate) mod mqtt;
pub(crate) mod openwire_advisories;
pub(crate) mod shovel_deduplication;
pub(super) mod temporary_owners;
