//! Encodes and parses direct reply-to addresses, which identify the channel that awaits a reply.

use std::fmt;

use bytes::Bytes;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::BootId;

pub(crate) const REPLY_QUEUE: &str = "amq.rabbitmq.reply-to";

/// The most clients that get one message as their answer. Each gets a copy of its own.
pub(crate) const MAX_REPLY_NAMES: usize = 16;

/// Where the answers to a request go: the gateway's boot, the client's connection and its channel. The key is partly
/// random, so that nobody can guess the address, and also marks its virtual host: see [`reply_key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReplyAddress {
    pub(crate) boot: BootId,
    pub(crate) conn: u64,
    pub(crate) channel: u16,
    pub(crate) generation: u32,
    pub(crate) key: u64,
}

/// Replaces the low 24 bits of a random number by a hash of the other bits and the virtual host. The sender's member checks
/// that hash, and the receiver's member the whole key, so an address is useless in another virtual host.
pub(crate) fn reply_key(random: u64, vhost: &str) -> u64 {
    const MARK_BITS: u32 = 24;
    let secret = random >> MARK_BITS;
    let mix = |hash: u64, byte: u8| (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    secret << MARK_BITS | vhost.bytes().fold(secret, mix) >> (u64::BITS - MARK_BITS)
}

impl fmt::Display for ReplyAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { boot, conn, channel, generation, key } = self;
        write!(f, "{REPLY_QUEUE}.{:x}-{conn:x}-{channel:x}-{generation:x}-{key:016x}", boot.0)
    }
}

impl ReplyAddress {
    /// Reads an address from a routing key or the name of a queue.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix(REPLY_QUEUE)?.strip_prefix('.')?.split('-');
        let mut next = || u64::from_str_radix(parts.next()?, 16).ok();
        let (boot, conn) = (BootId(next()?), next()?);
        let (channel, generation) = (u16::try_from(next()?).ok()?, u32::try_from(next()?).ok()?);
        let address = Self { boot, conn, channel, generation, key: next()? };
        parts.next().is_none().then_some(address)
    }

    /// Whether a message of this virtual host may go to the address. Members of older builds do not mark their keys.
    pub(crate) fn is_in(&self, vhost: &str, version: MachineVersion) -> bool {
        version < MachineVersion::REPLIES_WITHIN_VHOST || self.key == reply_key(self.key, vhost)
    }

    /// The addresses among a message's routing key and the keys of its `CC` and `BCC` headers, each once. Like the
    /// names of queues, they count only for the default exchange.
    pub(crate) fn among(exchange: &[u8], key: &[u8], copies: &[Bytes]) -> Vec<Self> {
        let keys = std::iter::once(key).chain(copies.iter().map(|key| &key[..]));
        let keys = keys.filter(|key| exchange.is_empty() && key.starts_with(REPLY_QUEUE.as_bytes()));
        let mut addresses: Vec<Self> = keys.filter_map(|key| Self::parse(std::str::from_utf8(key).ok()?)).collect();
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }
}

impl Codec for ReplyAddress {
    fn encode(&self, out: &mut Writer) {
        self.boot.encode(out);
        self.conn.encode(out);
        self.channel.encode(out);
        self.generation.encode(out);
        self.key.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            boot: Codec::decode(input)?,
            conn: Codec::decode(input)?,
            channel: Codec::decode(input)?,
            generation: Codec::decode(input)?,
            key: Codec::decode(input)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_address_is_parsed_and_other_names_are_not() {
        let address = ReplyAddress { boot: BootId(0xfeed), conn: 12, channel: 3, generation: 4, key: 5 };
        let name = address.to_string();
        assert_eq!(name, "amq.rabbitmq.reply-to.feed-c-3-4-0000000000000005");
        assert_eq!(ReplyAddress::parse(&name), Some(address));
        let others = [REPLY_QUEUE, "amq.rabbitmq.reply-to.", "amq.rabbitmq.reply-to.nobody", "q"];
        for other in others.into_iter().chain([name.replace("-3-", "-10000-").as_str(), &format!("{name}-1")]) {
            assert_eq!(ReplyAddress::parse(other), None, "{other}");
        }
    }
}
