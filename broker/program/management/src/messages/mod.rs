//! Publishing, getting, moving and deleting messages, through an AMQP session inside this process. Pausing and
//! inspecting the deliveries of a queue.

pub(crate) mod amqp_session;
mod batches;
pub(crate) mod browse_move_delete;
pub(crate) mod delivery_control;
mod message_group_order;
mod move_routing;
pub(crate) mod publish_get_purge;
mod selection;
