//! Expires the deduplication state of idle Kafka producers.
//!
//! The state normally expires after a day, but after 15 minutes if the producer's user must free memory.
//!
//! The retry of a forgotten producer would be stored twice. So the 15 minutes are not read from the wall clock, which
//! jumps, and which also runs while nobody can retry. Each replica counts the time in which it has seen its partition
//! served, and notes how far the uses have come. After a restart or a restore it starts again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use holdfast_machines::queue::{Producers, QueueCommand, Stream, UseTime};
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::cluster_memory_per_user::Usage;
use super::peer_query_handler::machine_of;
use super::pending_queries::leader_of;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::kafka::KafkaMessage;
use crate::peer_protocol::stream_reads::StreamId;

/// A gateway reports the rejected batches of one producer this often.
const REPORT_EVERY: Duration = Duration::from_secs(15);
const MAX_REPORTED: usize = 10_000;
/// Includes the time for such a report.
const IDLE_FOR: Duration = Duration::from_secs(15 * 60 + 20);
const MARK_EVERY: Duration = Duration::from_secs(20);
/// More time between two looks was a standstill.
const LONGEST_STEP: Duration = Duration::from_secs(2);
/// Kafka's default for `producer.id.expiration.ms`.
const KEPT_MS: u64 = 24 * 3_600_000;
/// A user with more in one partition gives way there, which keeps its snapshots small.
const MANY_BYTES: u64 = 10_000 * Producers::BYTES_OF_ONE;

/// A replica here that has producers or transactions.
struct Partition<'a> {
    id: StreamId,
    vhost: &'a str,
    stream: &'a Stream,
    producers: &'a Producers,
    present: UseTime,
}

fn partitions(cluster: &Cluster) -> impl Iterator<Item = Partition<'_>> {
    let groups = cluster.replicas.hosts().into_iter().flat_map(|hosts| hosts.groups());
    groups.filter_map(|group| Some((group, machine_of(group, cluster)?))).flat_map(|(group, machine)| {
        machine
            .streams()
            .filter(|(_, stream)| stream.producers().count() > 0 || stream.has_had_transactions())
            .filter_map(move |(queue, stream)| {
                let (producers, (vhost, _)) = (stream.producers(), machine.queue_name(queue)?);
                Some(Partition {
                    id: StreamId { group, queue },
                    vhost,
                    stream,
                    producers,
                    present: producers.present(machine.time_ms()),
                })
            })
    })
}

/// What the producers and their transactions take in the replicas here.
pub(super) fn memory_accounts(cluster: &Cluster) -> MemoryAccounts {
    let mut ledger = MemoryAccounts::default();
    for Partition { vhost, stream, producers, .. } in partitions(cluster) {
        producers
            .users()
            .chain(stream.transaction_users())
            .for_each(|(user, bytes)| ledger.charge(Owner { vhost, user }, bytes));
    }
    ledger
}

/// `None` without a replica here.
pub(super) fn is_known(producer: i64, of: StreamId, cluster: &Cluster) -> Option<bool> {
    Some(machine_of(of.group, cluster)?.stream(of.queue)?.producers().knows(producer))
}

pub(super) fn are_owned(cluster: &Cluster) -> bool {
    cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::OWNED_PRODUCERS)
}

struct Mark {
    served: Duration,
    present: UseTime,
}

/// Of one partition.
#[derive(Default)]
struct Watch {
    served: Duration,
    marks: VecDeque<Mark>,
    /// When an administrator has freed the producers of these users.
    freed: BTreeMap<String, UseTime>,
}

impl Watch {
    /// From time to time, returns up to when producers that were not used since may be forgotten.
    fn advance(&mut self, served: Duration, present: UseTime) -> Option<UseTime> {
        // A recovery has set the partition back.
        if self.marks.back().is_some_and(|last| last.present > present) {
            self.marks.clear();
        }
        self.served += served;
        if self.marks.back().is_none_or(|last| self.served >= last.served + MARK_EVERY) {
            self.marks.push_back(Mark { served: self.served, present });
        }
        self.marks.pop_front_if(|first| self.served >= first.served + IDLE_FOR).map(|first| first.present)
    }

    fn command(
        &self,
        of: &Partition<'_>,
        safe: UseTime,
        usage: &Usage,
        cluster: &Cluster,
        cx: &Cx,
    ) -> Option<QueueCommand> {
        let yesterday = UseTime::at_ms(cluster.time.best_time_ms(cx).saturating_sub(KEPT_MS));
        let has_memory_alarm = cluster.alarms.waits_for_memory(of.vhost);
        let oldest = of.producers.oldest_uses();
        let due = |(user, bytes): (&str, u64)| {
            let owner = Owner { vhost: of.vhost, user };
            let since = match bytes > MANY_BYTES || usage.must_free_memory(owner, has_memory_alarm) {
                true => safe,
                false => yesterday.max(self.freed.get(user).copied().unwrap_or_default()).min(safe),
            };
            (*oldest.get(user)? <= since).then(|| (user.to_owned(), since))
        };
        let idle_since: BTreeMap<_, _> = of.producers.users().filter_map(due).collect();
        (!idle_since.is_empty()).then_some(QueueCommand::ForgetProducers { queue: of.id.queue, idle_since })
    }
}

#[derive(Default)]
pub(super) struct IdleProducers {
    watches: BTreeMap<StreamId, Watch>,
    reported: BTreeSet<(StreamId, i64)>,
    reported_since: Instant,
}

impl IdleProducers {
    /// `passed` is the time since the last look.
    pub(super) fn scan(
        &mut self,
        passed: Duration,
        usage: &Usage,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &Cx,
    ) {
        let serves = are_owned(cluster) && cluster.takes_requests(cx) && !cluster.is_frozen(cx);
        let (mut before, mut commands) = (std::mem::take(&mut self.watches), Vec::new());
        for partition in partitions(cluster) {
            let (mut watch, group) = (before.remove(&partition.id).unwrap_or_default(), partition.id.group);
            if let Some(leader) = leader_of(group, cluster).filter(|_| serves)
                && let Some(safe) = watch.advance(passed.min(LONGEST_STEP), partition.present)
            {
                if leader.member == cluster.me() {
                    commands.extend(watch.command(&partition, safe, usage, cluster, cx).map(|it| (group, it)));
                }
                watch.freed.retain(|_, at| *at > safe);
            }
            self.watches.insert(partition.id, watch);
        }
        commands.into_iter().for_each(|(group, command)| clients.commands.notify(group, command, cluster));
    }

    /// The producers that a user or all users have now are forgotten as soon as they have been idle for long enough.
    pub(super) fn free(&mut self, vhost: &str, user: Option<&str>, cluster: &Cluster) {
        for Partition { id, producers, present, .. } in partitions(cluster).filter(|it| it.vhost == vhost) {
            let users = producers.users().filter(|(name, _)| user.is_none_or(|user| user == *name));
            self.watches.entry(id).or_default().freed.extend(users.map(|(name, _)| (name.to_owned(), present)));
        }
    }

    /// Called for a batch that this gateway rejects. It may be the retry of a stored one, throughout a long alarm.
    pub(super) fn rejected(&mut self, producer: i64, of: StreamId, cluster: &mut Cluster, cx: &mut Cx) {
        if cx.now.since(self.reported_since) >= REPORT_EVERY || self.reported.len() >= MAX_REPORTED {
            (self.reported, self.reported_since) = (BTreeSet::new(), cx.now);
        }
        if let Some(leader) = leader_of(of.group, cluster).filter(|_| are_owned(cluster))
            && self.reported.insert((of, producer))
        {
            let message = KafkaMessage::Rejected { of, producer };
            cluster.network.send_or_take(leader.member, PeerMessage::Kafka(message.into()), cx);
        }
    }
}

/// Called at a partition's leader. An unknown producer writes nothing, since the disk may be full.
pub(super) fn keep(producer: i64, of: StreamId, clients: &mut Clients, cluster: &mut Cluster, cx: &Cx) {
    if is_known(producer, of, cluster) == Some(true) && !cluster.is_frozen(cx) {
        clients.commands.notify(of.group, QueueCommand::KeepProducer { queue: of.queue, producer }, cluster);
    }
}
