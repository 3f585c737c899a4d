//! Read-only views of a connection, its channels and its consumers, for the management API.

use std::collections::BTreeMap;

use crate::ChannelId;
use crate::channel::PendingResponse;
use crate::connection::Connection;

/// What the management API shows of a channel, as far as the session knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChannelView {
    pub confirms: bool,
    pub transactional: bool,
    /// The limit of the next consumer, and the limit that all consumers share; 0 = no limit.
    pub prefetch: (u16, u16),
    pub unacked: u64,
    /// The publishes and the settled deliveries of the open transaction.
    pub uncommitted_messages: u64,
    pub uncommitted_acks: u64,
    pub consumers: Vec<ConsumerView>,
}

/// The same for a consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerView {
    /// As in [`crate::Call::Consume`].
    pub number: u32,
    pub tag: String,
    pub exclusive: bool,
    /// 0 = no limit.
    pub prefetch: u16,
    pub unacked: u64,
}

/// What the client and the broker have agreed on at the start of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandshakeView {
    /// The name of the mechanism of the login.
    pub mechanism: &'static str,
    /// 0 = no heartbeats.
    pub heartbeat_s: u16,
    pub frame_max: u32,
    pub channel_max: u16,
}

impl Connection {
    /// All input that the session keeps: unread bytes, parts of frames and messages, transactions, and waiting requests.
    pub fn input_bytes(&self) -> usize {
        self.undecoded_bytes().max(self.decoder.buffered_bytes()) + self.assembling_bytes() + self.waiting_bytes()
    }

    /// Failed channels count until the client has closed them.
    pub fn channel_count(&self) -> usize {
        self.channels.len()
    }

    pub fn view_handshake(&self) -> HandshakeView {
        HandshakeView {
            mechanism: self.shared.client.mechanism,
            heartbeat_s: self.heartbeat.interval_s(),
            frame_max: self.frame_max,
            channel_max: self.channel_max,
        }
    }

    /// Whether the channel waits for the answer to a `basic.get` with `no-ack` set.
    pub fn gets_without_ack(&self, id: ChannelId) -> bool {
        let channel = self.channels.get(&id.number).filter(|channel| channel.id == id);
        let answer = channel.and_then(|channel| channel.waiting.as_ref()).map(|waiting| &waiting.response);
        matches!(answer, Some(PendingResponse::Get { no_ack: true, .. }))
    }

    /// Returns `None` if the channel does not exist any more.
    pub fn view_channel(&self, id: ChannelId) -> Option<ChannelView> {
        let channel = self.channels.get(&id.number).filter(|channel| channel.id == id)?;
        let mut unacked: BTreeMap<u32, u64> = BTreeMap::new();
        for run in channel.unacked.runs() {
            *unacked.entry(run.handle.consumer).or_default() += run.count;
        }
        let prefetch = self.adapter().and_then(|adapter| adapter.prefetch(id.number));
        let consumers = channel.consumers.iter().map(|(number, consumer)| ConsumerView {
            number: *number,
            tag: consumer.tag.to_string(),
            exclusive: consumer.exclusive,
            prefetch: prefetch.unwrap_or(consumer.prefetch),
            unacked: unacked.get(number).copied().unwrap_or_default(),
        });
        Some(ChannelView {
            confirms: channel.confirms.is_some(),
            transactional: channel.transaction.is_some(),
            prefetch: (channel.consumer_prefetch, channel.channel_prefetch),
            unacked: unacked.values().sum(),
            uncommitted_messages: channel.transaction.as_ref().map_or(0, |it| it.publishes.len() as u64),
            uncommitted_acks: channel.transaction.iter().flat_map(|it| &it.settled).map(|(_, run)| run.count).sum(),
            consumers: consumers.collect(),
        })
    }
}
