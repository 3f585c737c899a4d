//! The error for an operation that a client is not authorized to perform.
//!
//! The wording is RabbitMQ's wherever RabbitMQ has the same error.

use std::fmt;

use holdfast_machines::meta::{Permission, Refusal, TOPICS_EXCHANGE};

/// A key in a `CC` header can be longer than a routing key.
const MAX_KEY_BYTES: usize = 255;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    pub user: String,
    pub vhost: String,
    pub reason: DenialReason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DenialReason {
    Vhost,
    Queue {
        permission: Permission,
        name: String,
    },
    Exchange {
        permission: Permission,
        name: String,
    },
    Name {
        permission: Permission,
        name: String,
    },
    Topic {
        permission: Permission,
        exchange: String,
        key: String,
    },
    /// The permissions to read and delete a session's queue.
    Session {
        queue: String,
    },
    /// The queue is a shovel's backlog.
    Administrator {
        queue: String,
    },
    /// The queue has messages of all topics.
    AllTopics {
        queue: String,
        on_queue: Permission,
        on_all_topics: Permission,
    },
    /// No permission allows this with an internal queue.
    Nobody(Refusal),
    /// A decision of the HTTP back end.
    Undecided,
}

impl DenialReason {
    pub(super) fn topic(permission: Permission, exchange: &str, key: &[u8]) -> Self {
        let key = String::from_utf8_lossy(key);
        let key = key[..key.floor_char_boundary(MAX_KEY_BYTES)].to_owned();
        Self::Topic { permission, exchange: exchange.to_owned(), key }
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { user, vhost, reason } = self;
        let mut refused = |permission: &Permission, what: fmt::Arguments<'_>| {
            write!(out, "{} access to {what} in vhost '{vhost}' refused for user '{user}'", permission.name())
        };
        match reason {
            DenialReason::Queue { permission, name } => refused(permission, format_args!("queue '{name}'")),
            DenialReason::Exchange { permission, name } => refused(permission, format_args!("exchange '{name}'")),
            DenialReason::Name { permission, name } => refused(permission, format_args!("'{name}'")),
            DenialReason::Topic { permission, exchange, key } => {
                refused(permission, format_args!("topic '{key}' in exchange '{exchange}'"))
            }
            DenialReason::Vhost => write!(out, "access to vhost '{vhost}' refused for user '{user}'"),
            DenialReason::Session { queue } => {
                write!(out, "user '{user}' needs configure and read access to queue '{queue}' in vhost '{vhost}'")
            }
            DenialReason::Administrator { queue } => write!(
                out,
                "queue '{queue}' in vhost '{vhost}' holds the backlog of a shovel: only administrators may use it"
            ),
            DenialReason::AllTopics { queue, on_queue, on_all_topics } => write!(
                out,
                "user '{user}' needs {} access to queue '{queue}' in vhost '{vhost}', and {} access to all topics of \
                 exchange '{TOPICS_EXCHANGE}'",
                on_queue.name(),
                on_all_topics.name()
            ),
            DenialReason::Undecided => {
                write!(out, "access in vhost '{vhost}' refused for user '{user}': no decision of the HTTP back end")
            }
            DenialReason::Nobody(refusal) => out.write_str(&refusal.text),
        }
    }
}

impl std::error::Error for Denial {}
