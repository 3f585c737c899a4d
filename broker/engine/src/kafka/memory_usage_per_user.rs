//! Counts the memory that each user's Kafka clients hold, and lets administrators see and free it.

use holdfast_kafka::groups::BudgetKind;
use holdfast_machines::tenant_memory_accounts::MemoryAccounts;
use holdfast_machines::time::Duration;

use super::cluster_memory_per_user::broadcast;
use super::coordinator_forwarding::consumer_groups_queue;
use super::pending_queries::leader_of;
use super::{Kafka, producer_expiry};
use crate::api::{AdminError, AdminErrorKind, refused};
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::peer_protocol::kafka::{KafkaMessage, KafkaStateKind, Share};
use crate::stats::MemoryKind;

/// A count visits all groups, so it is rare while nobody uses Kafka.
const COUNT_EVERY: Duration = Duration::from_secs(1);
const COUNT_UNUSED_EVERY: Duration = Duration::from_secs(5);

impl Kafka {
    pub(super) fn count(&mut self, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let (passed, shared) = (cx.now.since(self.counted_at), &mut self.shared);
        if passed
            < if self.connections.is_empty() && shared.usage.is_empty() { COUNT_UNUSED_EVERY } else { COUNT_EVERY }
        {
            return;
        }
        self.counted_at = cx.now;
        let producers = producer_expiry::memory_accounts(cluster);
        let shares = producers.owners().map(|(owner, bytes)| Share::new(KafkaStateKind::Producers, owner, bytes));
        shared.usage.counted(shares.chain(self.responder.shares()).collect(), cluster, cx);
        match producers.total() {
            0 => (shared.producers, self.hanging_transactions) = Default::default(),
            _ => {
                shared.producers.scan(passed, &shared.usage, clients, cluster, cx);
                self.hanging_transactions.look(cluster, cx);
            }
        }
    }

    /// Adds what Kafka's clients hold of this kind. Groups count on every member.
    pub(crate) fn add_memory_usage(&self, kind: MemoryKind, to: &mut MemoryAccounts, cluster: &Cluster) {
        let own = match kind {
            MemoryKind::Input => &self.shared.budgets.input,
            MemoryKind::Output => self.shared.budgets.output.accounts(),
            MemoryKind::Unconfirmed => self.shared.in_flight.unstored.accounts(),
            MemoryKind::KafkaProducers => &producer_expiry::memory_accounts(cluster),
            MemoryKind::KafkaGroups => &self.shared.usage.offsets,
            MemoryKind::KafkaMembers => &self.shared.usage.group_members,
            _ => return,
        };
        own.owners().for_each(|(owner, bytes)| to.charge(owner, bytes));
    }

    /// Begins to free what `user` holds in a virtual host, or without one, what all do.
    pub(crate) fn free(
        &mut self,
        kept: KafkaStateKind,
        vhost: &str,
        user: Option<&str>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), AdminError> {
        let queue = cluster
            .metadata()
            .and_then(|meta| consumer_groups_queue(meta, vhost))
            .filter(|_| kept != KafkaStateKind::Producers);
        if queue.is_some_and(|queue| leader_of(queue.group, cluster).is_none()) {
            return Err(refused(AdminErrorKind::Unavailable, "the consumer groups have no coordinator", "try again"));
        }
        broadcast(&KafkaMessage::Free { kept, vhost: vhost.to_owned(), user: user.map(str::to_owned) }, cluster, cx);
        self.free_here(kept, vhost, user, cluster, cx);
        Ok(())
    }

    pub(super) fn free_here(
        &mut self,
        kept: KafkaStateKind,
        vhost: &str,
        user: Option<&str>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        match kept {
            KafkaStateKind::Producers => self.shared.producers.free(vhost, user, cluster),
            KafkaStateKind::Offsets => self.responder.free(BudgetKind::Offsets, vhost, user, cluster, cx),
            KafkaStateKind::Members => self.responder.free(BudgetKind::Members, vhost, user, cluster, cx),
        }
    }
}
