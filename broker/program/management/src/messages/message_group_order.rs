//! Keeps messages with the same group key (a *message group*) in order while the management API moves them to another
//! queue or exchange.
//!
//! A destination can reject one message and accept the next. So a batch is moved in rounds with at most one message of
//! each group, and a message that stays in its queue keeps the rest of its group there.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_machines::codec::Message;
use holdfast_machines::meta;
use holdfast_machines::queue::GroupBy;

use crate::messages::amqp_session::Content;
use crate::messages::move_in_batches::Destination;
use crate::messages::moved_message_routing::Mover;
use crate::responses::errors::Refusal;

/// A message group of the source or of a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageGroup {
    queue: String,
    name: Bytes,
}

/// What one move knows about message groups.
#[derive(Default)]
pub(super) struct MessageGroupOrder {
    /// How each queue that the move has met groups its messages.
    queues: BTreeMap<String, Option<GroupBy>>,
    /// For the destination exchange: one of its queues for each way in which they group messages.
    behind_exchange: Option<Vec<String>>,
    /// The groups with a message that could not be moved.
    blocked: BTreeSet<MessageGroup>,
}

impl MessageGroupOrder {
    /// The group in `queue` of a message with this address.
    pub(super) async fn group_in(
        &mut self,
        queue: &str,
        address: &Destination,
        content: &Content,
        mover: &Mover<'_>,
    ) -> Result<Option<MessageGroup>, Refusal> {
        if !self.queues.contains_key(queue) {
            let found = mover.management.queues(mover.caller.sees(mover.vhost)?, Some(queue.to_owned()), false).await?;
            self.queues.insert(queue.to_owned(), found.iter().find_map(|it| GroupBy::of(&it.info.arguments)));
        }
        let Some(Some(by)) = self.queues.get(queue) else { return Ok(None) };
        let message = Message {
            exchange: address.exchange.clone().into(),
            routing_key: address.routing_key.clone().into_bytes(),
            properties: content.properties.clone().into_bytes(),
            body: Bytes::new(),
        };
        Ok(by.group_of(&message).map(|name| MessageGroup { queue: queue.to_owned(), name }))
    }

    /// The queues whose groups a message to this address may join. A move has at most one destination exchange.
    pub(super) async fn targets_of(
        &mut self,
        address: &Destination,
        mover: &Mover<'_>,
    ) -> Result<Vec<String>, Refusal> {
        if let Some(queue) = address.queue() {
            return Ok(vec![queue.to_owned()]);
        }
        if self.behind_exchange.is_none() {
            self.behind_exchange = Some(grouped_queues_behind(&address.exchange, mover).await?);
        }
        Ok(self.behind_exchange.clone().unwrap_or_default())
    }

    pub(super) fn block(&mut self, groups: Vec<MessageGroup>) {
        self.blocked.extend(groups);
    }

    pub(super) fn is_blocked(&self, groups: &[MessageGroup]) -> bool {
        groups.iter().any(|group| self.blocked.contains(group))
    }
}

/// Follows all bindings, whatever their keys. Of queues that group alike, it returns one.
async fn grouped_queues_behind(exchange: &str, mover: &Mover<'_>) -> Result<Vec<String>, Refusal> {
    let vhosts = mover.caller.sees(mover.vhost)?;
    let mut bound: BTreeMap<String, Vec<meta::Destination>> = BTreeMap::new();
    for (_, binding) in mover.management.bindings(vhosts.clone(), None).await? {
        bound.entry(binding.source).or_default().push(binding.destination);
    }
    let (mut open, mut reached) = (bound.remove(exchange).unwrap_or_default(), BTreeSet::new());
    while let Some(destination) = open.pop() {
        match destination {
            meta::Destination::Queue { name } => reached.extend([name]),
            meta::Destination::Exchange { name } => open.extend(bound.remove(&name).unwrap_or_default()),
        }
    }
    let (mut queues, mut seen) = (Vec::new(), Vec::new());
    for queue in mover.management.queues(vhosts, None, false).await?.iter().filter(|it| reached.contains(&it.info.name))
    {
        if let Some(by) = GroupBy::of(&queue.info.arguments).filter(|by| !seen.contains(by)) {
            seen.push(by);
            queues.push(queue.info.name.clone());
        }
    }
    Ok(queues)
}

/// Puts each message into the round after that of the last message with which it shares a group.
pub(super) fn rounds<T>(messages: Vec<T>, groups_of: impl Fn(&T) -> &[MessageGroup]) -> Vec<Vec<T>> {
    let mut rounds: Vec<Vec<T>> = Vec::new();
    let mut next_round: BTreeMap<MessageGroup, usize> = BTreeMap::new();
    for message in messages {
        let groups = groups_of(&message);
        let round = groups.iter().filter_map(|group| next_round.get(group).copied()).max().unwrap_or(0);
        next_round.extend(groups.iter().map(|group| (group.clone(), round + 1)));
        match rounds.get_mut(round) {
            Some(round) => round.push(message),
            None => rounds.push(vec![message]),
        }
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_one_message_of_each_group() {
        // The letters of a message are its groups.
        for (batch, expected) in [
            ("1 2 3", "1 2 3"),
            ("a1 a2 a3", "a1 | a2 | a3"),
            ("a1 a2 b1 4 b2", "a1 b1 4 | a2 b2"),
            ("a1 ax2 bx3 c4", "a1 c4 | ax2 | bx3"),
        ] {
            let group = |letter| MessageGroup { queue: "q".into(), name: vec![letter].into() };
            let groups = |text: &str| text.bytes().filter(u8::is_ascii_alphabetic).map(group).collect();
            let messages: Vec<(&str, Vec<MessageGroup>)> = batch.split(' ').map(|it| (it, groups(it))).collect();
            let found: Vec<String> = rounds(messages, |(_, groups)| groups)
                .iter()
                .map(|round| round.iter().map(|(text, _)| *text).collect::<Vec<_>>().join(" "))
                .collect();
            assert_eq!(found.join(" | "), expected);
        }
    }
}
