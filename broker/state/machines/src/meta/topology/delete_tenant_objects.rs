//! Bulk-deletes the MQTT sessions, queues, exchanges or bindings that belong to one user or virtual host.
//!
//! An administrator requests this to free the memory used by their metadata.

use crate::codec::codec_enum;
use crate::meta::command::Destination;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{Change, MetaReply};
use crate::meta::{InternalQueue, TopologyBudget};
use crate::tenant_memory_accounts::{MemoryAccounts, Owner};
use crate::version::MachineVersion;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetaMemoryKind {
    /// Records and wills.
    MqttSessions,
    /// The queues of sessions and of shared subscriptions, with their bindings.
    MqttSubscriptions,
    /// All other queues, exchanges and bindings.
    Topology,
}

codec_enum!(MetaMemoryKind, "kind of holding" { 1 => MqttSessions, 2 => MqttSubscriptions, 3 => Topology });

fn kind_of(object: &Destination) -> MetaMemoryKind {
    match object {
        Destination::Queue { name } if InternalQueue::named(name) == Some(InternalQueue::MqttSession) => {
            MetaMemoryKind::MqttSubscriptions
        }
        _ => MetaMemoryKind::Topology,
    }
}

impl MetaMachine {
    /// Visits all queues and exchanges.
    pub fn memory_accounts_of(&self, kind: MetaMemoryKind, budget: TopologyBudget) -> MemoryAccounts {
        if kind == MetaMemoryKind::MqttSessions {
            return self.mqtt_memory_accounts().clone();
        }
        let mut accounts = MemoryAccounts::default();
        for (owner, _, cost) in self.accounts().filter(|(_, object, _)| kind_of(object) == kind) {
            accounts.charge(owner, self.bytes_of_cost(cost, budget));
        }
        accounts
    }

    pub(in crate::meta) fn free(
        &mut self,
        kind: MetaMemoryKind,
        vhost: &str,
        user: Option<&str>,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let is_meant = |owner: Owner<'_>| owner.vhost == vhost && user.is_none_or(|user| owner.user == user);
        if kind == MetaMemoryKind::MqttSessions {
            self.free_mqtt_sessions(|id, session| is_meant(session.owner(id)));
        }
        // A user owns the partitions that it has added to another's topic.
        let is_needed = |object: &Destination| match object {
            Destination::Queue { name } if self.version >= MachineVersion::WHOLE_TOPICS => {
                self.topic_that_needs(vhost, name).is_some_and(|topic| {
                    !is_meant(self.owner_of(vhost, &Destination::Exchange { name: topic.to_owned() }))
                })
            }
            _ => false,
        };
        let objects = self
            .accounts()
            .filter(|(owner, object, _)| is_meant(*owner) && kind_of(object) == kind && !is_needed(object));
        for object in objects.map(|(_, object, _)| object.clone()).collect::<Vec<_>>() {
            match object {
                // A built-in exchange is refused, and stays.
                Destination::Exchange { name } => drop(self.delete_exchange(vhost, &name, false)),
                Destination::Queue { name } => {
                    let is_brokers = InternalQueue::named(&name).is_some_and(|it| it != InternalQueue::MqttSession);
                    let queue = self.vhost(vhost).and_then(|vhost| vhost.queues.get(&name)).copied();
                    if let Some(queue) = queue.filter(|_| !is_brokers && !self.is_being_restored(vhost, &name)) {
                        self.drop_queue(queue, changes);
                    }
                }
            }
        }
        Ok(MetaReply::Done)
    }
}
