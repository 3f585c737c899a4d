//! Publishing, getting, moving and deleting messages, through an AMQP session inside this process.

pub(crate) mod amqp;
mod batches;
mod chosen;
pub(crate) mod messages;
pub(crate) mod moving;
