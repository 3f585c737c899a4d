//! Publishing, getting, moving and deleting messages, through an AMQP session inside this process.

mod addresses;
pub(crate) mod amqp;
mod batches;
mod chosen;
pub(crate) mod messages;
pub(crate) mod moving;
