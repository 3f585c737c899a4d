//! Limits the total memory that this member's queue replicas use for MQTT state: retained topics, unfinished QoS 2
//! handshakes, and deduplication records. OpenWire's producers leave such records too.
//!
//! Each queue also has its own limits for them. The memory is charged to the queue's owner.
//!
//! A queue is counted when a client here changes it. A slow walk through all queues finds what other members' clients
//! have done.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{MetaMachine, Placement};
use holdfast_machines::queue::mqtt_state::{
    EXCHANGE_BYTES, LastQos2Mark, MANY_MARKS_BYTES, MqttBytes, MqttRequest, RETAINED_BYTES,
};
use holdfast_machines::queue::{QueueCommand, QueueMachine};
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};
use holdfast_session::Refusal;
use holdfast_session::mqtt_engine_calls::{FEW_EXCHANGES, PacketId};

use crate::clients::Commands;
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::Severity;
use crate::peer_protocol::raft_group_ids::group_of;

const QUEUES_IN_A_TICK: usize = 128;
const FORGOTTEN_AT_ONCE: usize = 4096;
const BETWEEN_WALKS: Duration = Duration::from_secs(1);
const WARN_EVERY: Duration = Duration::from_secs(60);

struct Counted {
    vhost: String,
    user: String,
    bytes: MqttBytes,
}

impl Counted {
    fn owner(&self) -> Owner<'_> {
        Owner { vhost: &self.vhost, user: &self.user }
    }
}

#[derive(Default)]
pub(crate) struct ReplicaMemory {
    queues: BTreeMap<QueueId, Counted>,
    pub(crate) retained: MemoryAccounts,
    exchanges: MemoryAccounts,
    marks: MemoryAccounts,
    /// Of the marks that the present walk has seen, those of publishers that may repeat a message.
    needed_marks: MemoryAccounts,
    /// The last queue that the walk has seen.
    cursor: QueueId,
    next_walk: Instant,
    has_jms_producers: bool,
    warning: Option<String>,
    next_warning: Instant,
}

pub(super) fn own_replica(queue: QueueId, cluster: &Cluster) -> Option<&QueueMachine> {
    let Placement::Replicated { group } = cluster.metadata()?.queue(queue)?.placement else { return None };
    cluster.replicas.hosts()?.machine(group)?.queue()
}

fn owner_of(queue: QueueId, meta: Option<&MetaMachine>) -> Option<Owner<'_>> {
    let info = meta?.queue(queue)?;
    Some(meta?.owner_of_queue(&info.vhost, &info.name))
}

/// Whether a session will repeat none of its messages. A member without a replica of it cannot tell.
fn is_settled(session: QueueId, cluster: &Cluster) -> bool {
    match own_replica(session, cluster) {
        Some(replica) => !replica.may_publish_again(session),
        None => cluster.metadata().is_some_and(|meta| meta.queue(session).is_none()),
    }
}

impl ReplicaMemory {
    /// Counts all queues at once, for a report.
    pub(crate) fn of(transient: &QueueMachine, cluster: &Cluster) -> Self {
        let mut memory = Self::default();
        for (queue, _) in cluster.metadata().into_iter().flat_map(MetaMachine::queues) {
            memory.count(queue, own_replica(queue, cluster).or(Some(transient)), cluster);
        }
        memory
    }

    /// The metadata do not show that there are any.
    pub(crate) fn expect_jms_producers(&mut self) {
        self.has_jms_producers = true;
    }

    pub(crate) fn of_qos_2(mut self) -> MemoryAccounts {
        self.marks.owners().for_each(|(owner, bytes)| self.exchanges.charge(owner, bytes));
        self.exchanges
    }

    fn count(&mut self, queue: QueueId, machine: Option<&QueueMachine>, cluster: &Cluster) -> MqttBytes {
        let bytes = machine.map(|machine| machine.mqtt_bytes(queue)).unwrap_or_default();
        if self.queues.get(&queue).map(|counted| counted.bytes).unwrap_or_default() == bytes {
            return bytes;
        }
        if let Some(old) = self.queues.remove(&queue) {
            self.book(MemoryAccounts::release, old.owner(), old.bytes);
        }
        if let Some(owner) = owner_of(queue, cluster.metadata()).filter(|_| bytes != MqttBytes::default()) {
            self.book(MemoryAccounts::charge, owner, bytes);
            self.queues.insert(queue, Counted { vhost: owner.vhost.to_owned(), user: owner.user.to_owned(), bytes });
        }
        bytes
    }

    fn book(&mut self, book: fn(&mut MemoryAccounts, Owner<'_>, u64), owner: Owner<'_>, bytes: MqttBytes) {
        book(&mut self.retained, owner, bytes.retained);
        book(&mut self.exchanges, owner, bytes.exchanges);
        book(&mut self.marks, owner, bytes.marks);
    }

    /// A topic that has a retained message may always get another. `planned` adds up the new ones of a batch.
    pub(super) fn admits_retained(
        &mut self,
        queue: QueueId,
        key: &[u8],
        planned: &mut u64,
        cluster: &Cluster,
        cx: &Cx,
    ) -> bool {
        // Without a replica here, the limit of the virtual host and the memory alarm remain.
        let Some(replica) = own_replica(queue, cluster).filter(|it| !it.is_retained(queue, key)) else { return true };
        self.count(queue, Some(replica), cluster);
        *planned += RETAINED_BYTES + key.len() as u64;
        let (owner, max) = (owner_of(queue, cluster.metadata()).unwrap_or_default(), cx.config.budgets.retained_bytes);
        let has_capacity = self.retained.admits(owner, *planned, max);
        if !has_capacity && self.warning.is_none() {
            self.warning = Some(format!(
                "{owner} cannot retain messages for new topics, since the {} MiB for them are used up: delete retained \
                 messages, or give the members more memory",
                max >> 20
            ));
        }
        has_capacity
    }

    /// A session may always have a few exchanges, and finish those that it has.
    pub(super) fn admit_steps(
        &mut self,
        queue: QueueId,
        steps: &[PacketId],
        cluster: &Cluster,
        cx: &Cx,
    ) -> Result<(), Refusal> {
        let open = self.count(queue, own_replica(queue, cluster), cluster).exchanges;
        let opened = steps.iter().filter(|step| matches!(step, PacketId::Opened(..))).count();
        let released = steps.iter().filter(|step| matches!(step, PacketId::Released(_))).count();
        let more = opened.saturating_sub(released) as u64 * EXCHANGE_BYTES;
        if open + more <= FEW_EXCHANGES as u64 * EXCHANGE_BYTES {
            return Ok(());
        }
        let (owner, max) = (owner_of(queue, cluster.metadata()).unwrap_or_default(), cx.config.budgets.qos_2_bytes);
        if self.exchanges.admits(owner, more, max) {
            return Ok(());
        }
        let text = format!(
            "the {} MiB for open QoS 2 exchanges are used up, and {owner} has too many: keep at most {FEW_EXCHANGES} \
             in flight, or delete abandoned sessions",
            max >> 20
        );
        Err(Refusal::new(ReplyCode::PreconditionFailed, text))
    }

    /// `transient` has the transient queues of this member.
    pub(crate) fn tick(
        &mut self,
        transient: &QueueMachine,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        for queue in self.next_queues(cluster, cx) {
            let machine = own_replica(queue, cluster).unwrap_or(transient);
            if self.count(queue, Some(machine), cluster).marks > 0
                && let Some(group) = cluster.metadata().and_then(|meta| group_of(meta, queue))
                // Without a leader, the commands of each walk would add up.
                && !commands.waits_for_leader(group, cluster)
                && let Some(request) = self.limit_marks(queue, machine, cluster, cx)
            {
                commands.notify(group, QueueCommand::Mqtt { queue, request }, cluster);
            }
        }
        if let Some(text) = self.warning.take().filter(|_| cx.now >= self.next_warning) {
            self.next_warning = cx.now + WARN_EVERY;
            cx.event(Severity::Warning, text);
        }
    }

    /// The next part of the walk, including counted queues that were deleted since.
    fn next_queues(&mut self, cluster: &Cluster, cx: &Cx) -> BTreeSet<QueueId> {
        let is_used = |meta: &&MetaMachine| {
            meta.mqtt_memory_accounts().total() > 0 || !self.queues.is_empty() || self.has_jms_producers
        };
        let Some(meta) = cluster.metadata().filter(is_used).filter(|_| cx.now >= self.next_walk) else {
            return BTreeSet::new();
        };
        if self.cursor == QueueId::default() {
            self.needed_marks = MemoryAccounts::default();
        }
        let mut queues: BTreeSet<QueueId> = meta.queues_after(self.cursor).take(QUEUES_IN_A_TICK).collect();
        let last = queues.last().copied().filter(|_| queues.len() == QUEUES_IN_A_TICK);
        let passed = (Bound::Excluded(self.cursor), last.map_or(Bound::Unbounded, Bound::Included));
        queues.extend(self.queues.range(passed).map(|(queue, _)| queue));
        self.cursor = last.unwrap_or_default();
        if last.is_none() {
            self.next_walk = cx.now + BETWEEN_WALKS;
        }
        queues
    }

    /// A mark comes with a stored message, and cannot be refused. From half of the limit on, a queue forgets the
    /// publishers that need no marks. The others give way only if they alone exceed the limit.
    fn limit_marks(
        &mut self,
        queue: QueueId,
        machine: &QueueMachine,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Option<MqttRequest> {
        let (counted, max) = (self.queues.get(&queue)?, cx.config.budgets.qos_2_bytes);
        let held = counted.bytes.marks;
        if held < MANY_MARKS_BYTES && self.marks.admits(counted.owner(), 1, max / 2) {
            return None;
        }
        // Nobody says when a JMS producer is done, so the half that was silent longest counts as settled.
        let (producers, sessions): (Vec<_>, Vec<_>) =
            machine.last_marks(queue).partition(LastQos2Mark::is_of_jms_producer);
        let sessions = sessions.into_iter().filter(|last| is_settled(last.session, cluster));
        let all = sessions.chain(producers[..producers.len() / 2].iter().copied());
        let settled: Vec<LastQos2Mark> = all.take(FORGOTTEN_AT_ONCE).collect();
        let needed = held.saturating_sub(settled.iter().map(LastQos2Mark::bytes).sum());
        if settled.len() < FORGOTTEN_AT_ONCE {
            self.needed_marks.charge(counted.owner(), needed);
        }
        if self.needed_marks.admits(counted.owner(), 1, max) {
            return (!settled.is_empty()).then_some(MqttRequest::ForgetMarks { settled });
        }
        self.warning = Some(format!(
            "the queues of {} forget unfinished QoS 2 exchanges, since the {} MiB for them are used up, so a late retry \
             can be a duplicate: delete abandoned sessions, or give the members more memory",
            counted.owner(),
            max >> 20
        ));
        Some(MqttRequest::TrimMarks { to_bytes: needed / 2 })
    }
}
