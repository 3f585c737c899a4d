//! The server-side assignors `uniform` and `range`, which compute the target assignment of each member of a consumer
//! group.

use std::collections::{BTreeMap, BTreeSet};

use super::consumer_protocol::{Member, Shape, Share};
use crate::messages::TopicId;

/// Balances the partitions of all topics together, and moves as few as possible.
pub(super) const UNIFORM: &str = "uniform";
/// Gives each member a range of each topic, so that topics of the same size are split alike.
pub(super) const RANGE: &str = "range";

/// A topic, and the positions of the members that subscribe to it.
struct SubscribedTopic {
    shape: Shape,
    by: Vec<usize>,
}

impl SubscribedTopic {
    fn shares(&self) -> impl Iterator<Item = Share> {
        (0..self.shape.partitions).map(|index| Share { topic: self.shape.id, index })
    }
}

/// Replaces each member's target. Every partition of a subscribed topic ends up in exactly one.
pub(super) fn assign(assignor: &str, topics: &BTreeMap<String, Shape>, mut members: Vec<&mut Member>) {
    // Static members keep their order when they get new ids.
    members.sort_by(|one, other| one.metadata.instance.cmp(&other.metadata.instance));
    let mut wanted: BTreeMap<TopicId, SubscribedTopic> = BTreeMap::new();
    // Starts with the old targets, as far as their partitions still exist and are still wanted.
    let mut owners: BTreeMap<Share, usize> = BTreeMap::new();
    for (at, member) in members.iter_mut().enumerate() {
        for &shape in member.metadata.names().filter_map(|name| topics.get(name)) {
            wanted.entry(shape.id).or_insert(SubscribedTopic { shape, by: Vec::new() }).by.push(at);
            let of_topic = Share { topic: shape.id, index: 0 }..Share { topic: shape.id, index: shape.partitions };
            owners.extend(member.target.range(of_topic).map(|share| (*share, at)));
        }
        member.target.clear();
    }
    match assignor {
        RANGE => wanted.values().for_each(|topic| split(topic, &mut owners)),
        _ => balance(&wanted, members.len(), &mut owners),
    }
    for (share, owner) in owners {
        members[owner].target.insert(share);
    }
}

/// Cuts a topic into consecutive ranges, whoever had its partitions before.
fn split(topic: &SubscribedTopic, owners: &mut BTreeMap<Share, usize>) {
    let owner = |share: Share| topic.by[share.index as usize * topic.by.len() / topic.shape.partitions as usize];
    owners.extend(topic.shares().map(|share| (share, owner(share))));
}

/// Gives each free partition to the subscriber with the fewest. Then moves partitions from those with the most, while
/// another subscriber has at least two fewer.
fn balance(wanted: &BTreeMap<TopicId, SubscribedTopic>, members: usize, owners: &mut BTreeMap<Share, usize>) {
    let mut held: Vec<Vec<Share>> = vec![Vec::new(); members];
    owners.iter().for_each(|(share, owner)| held[*owner].push(*share));
    let poorest =
        |share: &Share, held: &[Vec<Share>]| wanted[&share.topic].by.iter().copied().min_by_key(|at| held[*at].len());
    for share in wanted.values().flat_map(SubscribedTopic::shares).filter(|share| !owners.contains_key(share)) {
        poorest(&share, &held).into_iter().for_each(|at| held[at].push(share));
    }
    // This ends, since each round either evens the counts out or removes a giver.
    let mut givers: BTreeSet<usize> = (0..members).collect();
    while let Some(from) = givers.iter().copied().max_by_key(|at| held[*at].len()) {
        let taker = |share: &Share| poorest(share, &held).filter(|to| held[*to].len() + 1 < held[from].len());
        match held[from].iter().enumerate().find_map(|(place, share)| Some((place, taker(share)?))) {
            Some((place, to)) => {
                let share = held[from].swap_remove(place);
                held[to].push(share);
            }
            None => drop(givers.remove(&from)),
        }
    }
    for (owner, shares) in held.into_iter().enumerate() {
        owners.extend(shares.into_iter().map(|share| (share, owner)));
    }
}
