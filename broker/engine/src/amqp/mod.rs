//! AMQP message handling that gateways and queue leaders share, since both publish messages.
//!
//! | file | holds |
//! |---|---|
//! | `arguments` | converts tables and refusals |
//! | `routing_headers` | what a message costs; the headers and properties that decide its routes |
//! | `reply_address` | the names that stand for the client of a direct reply |

pub(crate) mod arguments;
pub(crate) mod reply_address;
pub(crate) mod routing_headers;
