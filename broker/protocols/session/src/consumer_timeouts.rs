//! What a connection can do about a consumer timeout without closing its channel.

use crate::adapter::amqp1_links::LinkEvent;
use crate::{ChannelId, Connection};

impl Connection {
    /// Whether the client learns of a cancelled consumer, and can go on using its channel. A transaction must fail with
    /// its channel instead, or its commit would succeed for messages that are delivered again.
    pub fn continues_after_cancel(&self, channel: ChannelId) -> bool {
        let open = self.channels.get(&channel.number).filter(|known| known.id == channel);
        self.driver.is_none() && self.shared.client.reads_cancel && open.is_some_and(|it| it.transaction.is_none())
    }

    /// Tells a link that its deliveries up to the number `through` are back in their queue.
    pub fn deliveries_timed_out(&mut self, channel: ChannelId, consumer: u32, through: u64) {
        let open = self.channels.get(&channel.number).filter(|known| known.id == channel);
        if let Some(through_tag) = open.and_then(|it| it.unacked.last_tag_up_to(consumer, through)) {
            self.shared.notify_link(channel.number, LinkEvent::TimedOut { through_tag });
        }
    }
}
