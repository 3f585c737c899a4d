//! Tells monitoring how often groups rebalance, and who has joined them last.

use super::Coordinator;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Joiner {
    /// Its `client.id`.
    pub client: String,
    pub host: String,
}

pub struct Rebalances<'a> {
    pub group: &'a str,
    /// It grows with each rebalance.
    pub count: u64,
    pub last_joined: &'a Joiner,
}

impl Coordinator {
    /// Of the groups that have members, or expect some.
    pub fn rebalances(&self) -> impl Iterator<Item = Rebalances<'_>> {
        self.active.iter().filter_map(|id| {
            let group = self.groups.get(id)?;
            let (count, last_joined) = match group.has_consumer_protocol {
                true => (group.consumers.epoch, &group.consumers.last_joined),
                false => (group.classic.generation, &group.classic.last_joined),
            };
            Some(Rebalances { group: id, count: count.unsigned_abs().into(), last_joined })
        })
    }
}
