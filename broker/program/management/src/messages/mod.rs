//! Publishing, getting, moving and deleting messages, through an AMQP session inside this process. Pausing and
//! inspecting the deliveries of a queue.

pub(crate) mod amqp_session;
pub(crate) mod browse_move_delete;
mod message_group_order;
mod move_in_batches;
mod moved_message_routing;
pub(crate) mod pause_and_inspect_deliveries;
pub(crate) mod publish_get_purge;
mod select_by_id;
