//! The list of a virtual host's temporary JMS destinations, for clients that must know those of other connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_amqp_codec::ShortStr;

use super::amqp1_links::LinkEvent;
use crate::Connection;

/// The list has the exclusive queues whose names begin with this.
pub const TEMPORARY_PREFIX: &str = "jms-temp-";

/// How messages reach the temporary destination of one queue.
#[derive(Debug)]
pub struct Listing {
    /// The name that its client has chosen, or an alias if that name is another client's.
    pub name: String,
    pub routing_key: ShortStr,
}

/// All connections of a member and virtual host share one.
#[derive(Debug, Default)]
pub struct TemporaryQueues {
    /// The routing keys of each destination, the oldest first. A stem is `jms-temp-KIND:NAME`, with the listed name.
    pub by_stem: BTreeMap<String, Vec<ShortStr>>,
    pub by_queue: BTreeMap<String, Listing>,
    /// The stems that have come or gone since the last list.
    pub changed: Vec<String>,
}

impl Connection {
    pub fn set_temporary_queues(&mut self, queues: Arc<TemporaryQueues>) {
        self.shared.notify_link(0, LinkEvent::TemporaryQueues(queues));
        self.drive();
    }
}
