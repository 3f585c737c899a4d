//! AMQP helper functions that convert argument tables and errors, read the headers that affect routing, and handle
//! direct reply-to addresses.
//!
//! They are shared by the two places that publish messages: the member that a client is connected to, and the leader of
//! a queue.
//!
//! | file | holds |
//! |---|---|
//! | `convert_arguments_and_errors` | converts tables and refusals |
//! | `routing_headers` | what a message costs; the headers and properties that decide its routes |
//! | `reply_address` | the names that stand for the client of a direct reply |

pub(crate) mod convert_arguments_and_errors;
pub(crate) mod reply_address;
pub(crate) mod routing_headers;
