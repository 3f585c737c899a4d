//! Management API routes that publish, get, move and delete messages, and that pause and inspect a queue's deliveries.
//!
//! Jobs and searches run on the queue's leader. The other operations on messages go through an AMQP session inside this
//! process.

pub(crate) mod amqp_session;
pub(crate) mod browse_move_delete;
pub(crate) mod delivery_rate;
pub(crate) mod find;
pub(crate) mod jobs;
mod message_group_order;
mod move_in_batches;
mod moved_message_routing;
pub(crate) mod pause_and_inspect_deliveries;
pub(crate) mod publish_get_purge;
mod select_by_id;
mod target_capacity;
