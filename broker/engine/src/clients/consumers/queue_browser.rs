//! Fetches batches of messages for clients that browse a queue without consuming.
//!
//! Each batch (*page*) is requested as a `basic.get` is, and under the same limits. Only the client's session remembers
//! the position between two pages.

use holdfast_amqp_codec::{Properties, ReplyCode, ShortStr};
use holdfast_machines::codec::Message;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::{Bookmark, QueueCommand, WantedPage};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::adapter::amqp1_links::{Browse, Browsed, BrowserPosition};
use holdfast_session::{ChannelId, QueuePosition, Refusal, Reply, adapter};

use crate::clients::consumers::ConsumerContext;
use crate::clients::consumers::delivery_count_headers::with_delivery_count;
use crate::clients::gate::PermittedQueue;
use crate::cluster::Cluster;
use crate::command_waiters::{Continuation, Waiter};
use crate::io::ConnId;
use crate::peer_protocol::queue_browsing::{BrowsedMessage, BrowsedPage};

impl ConsumerContext<'_> {
    pub(in crate::clients) fn browse(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        permitted: PermittedQueue<'_>,
        browse: &Browse,
        cluster: &mut Cluster,
    ) -> Result<(), Refusal> {
        let PermittedQueue { name, queue, group, .. } = permitted;
        if cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::MESSAGE_OPERATIONS) {
            let text = "queue browsers work once all members run this release: finish the upgrade first";
            return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
        }
        if let Some(client) = self.connections.connected.get_mut(&conn) {
            *client.gets_in_flight.entry(group).or_default() += 1;
        }
        let bookmark = |BrowserPosition { priority, position: QueuePosition { index, sub } }| Bookmark {
            priority,
            at: MessageRef { index, sub },
        };
        let wanted = WantedPage { queue, after: browse.after.map(bookmark), count: browse.count };
        let waiter = Waiter::Call { conn, channel, continuation: Continuation::Get { name: name.to_owned(), group } };
        self.commands.ask(group, QueueCommand::Browse { wanted }, waiter, cluster);
        Ok(())
    }
}

/// `None` if the leader's page cannot be read.
pub(in crate::clients) fn reply_with(page: &Message) -> Option<Reply> {
    let browsed = |BrowsedMessage { place: Bookmark { priority, at }, delivery_count, message }| {
        let Message { exchange, routing_key, mut properties, body } = message;
        if delivery_count > 0 {
            properties = with_delivery_count(properties, delivery_count);
        }
        Browsed {
            place: BrowserPosition { priority, position: QueuePosition { index: at.index, sub: at.sub } },
            redelivered: delivery_count > 0,
            message: adapter::Message {
                exchange: ShortStr::new(exchange).unwrap_or_default(),
                routing_key: ShortStr::new(routing_key).unwrap_or_default(),
                properties: Properties::parse(properties).unwrap_or_default(),
                body,
            },
        }
    };
    Some(Reply::Browsed(BrowsedPage::from_content(page).ok()?.messages.into_iter().map(browsed).collect()))
}
