//! Deliberate bugs in the publish path, which tests switch on to check that the simulator detects them.

use holdfast_machines::ids::MemberId;
use holdfast_session::{ChannelId, Settle};

use super::AcceptedPublish;
use super::transactions::Committer;
use crate::amqp::reply_address::ReplyAddress;
use crate::clients::Connections;
use crate::clients::connections::session_state::Client;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::ConnId;

impl AcceptedPublish {
    /// Whether it comes through a protocol adapter whose confirms wait for all queues.
    pub(super) fn awaits_receipt(&self, connections: &Connections) -> bool {
        !self.is_prompt && connections.connected.get(&self.conn).is_some_and(|it| !it.session.has_own_channels())
    }
}

/// The open channel that has this one's number, whatever its generation.
pub(super) fn latest_with_number(channel: ChannelId, client: &Client) -> ChannelId {
    client.channels.keys().rfind(|id| id.number == channel.number).copied().unwrap_or(channel)
}

/// Confirms a direct reply that was never sent, if it is for another member. Returns whether it did.
pub(super) fn confirm_if_remote(to: MemberId, number: u64, cluster: &mut Cluster, cx: &mut Cx) -> bool {
    let is_remote = to != cluster.me();
    if is_remote {
        cluster.network.send_or_take(cluster.me(), PeerMessage::ReplyTaken { number, is_refused: false }, cx);
    }
    is_remote
}

impl Connections {
    /// The client may have closed the channel of this address, and opened a later one with the same
    /// number. Returns the address of the later channel, which then wrongly gets the answer.
    pub(super) fn by_number(&self, address: ReplyAddress) -> ReplyAddress {
        let channels = self.connected.get(&ConnId(address.conn)).into_iter().flat_map(|client| &client.channels);
        let mut present = channels.filter(|(id, _)| id.number == address.channel);
        let found = present.find_map(|(id, open)| Some((id.generation, open.replies.as_ref()?.key)));
        found.map_or(address, |(generation, key)| ReplyAddress { generation, key, ..address })
    }
}

impl Committer<'_> {
    /// Carries out a commit's settlements before its publishes are stored.
    pub(super) fn settle_at_once(&mut self, conn: ConnId, settles: &[Settle], cluster: &mut Cluster, cx: &mut Cx) {
        for settle in settles {
            self.consuming.settle(conn, *settle, cluster, cx);
        }
    }
}
