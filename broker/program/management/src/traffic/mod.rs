//! Publishing, getting, moving and deleting messages, through an AMQP session inside this process. Pausing and
//! inspecting the deliveries of a queue.

mod addresses;
pub(crate) mod amqp;
mod batches;
mod chosen;
mod group_order;
pub(crate) mod messages;
pub(crate) mod moving;
pub(crate) mod steering;
