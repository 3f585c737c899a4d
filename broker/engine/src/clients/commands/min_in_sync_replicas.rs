//! Enforces `min-in-sync-replicas` by rejecting a publish if too few replicas would store it.
//!
//! The check runs on the member that the publisher is connected to (its gateway).

use holdfast_machines::ids::{QueueId, RaftGroupId, ReplicaId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::Duration;

use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::metadata::freshness_leases::LEASE;
use crate::cluster::network::peers::Peer;
use crate::command_waiters::Tracked;
use crate::cx::Cx;

/// A publish that is on fewer disks than its queue requires is nacked after this time. A member can restart within it,
/// and clients such as Kafka's producers and RabbitMQ's PerfTest wait longer for a confirm (30 s).
pub(crate) const COPIES_WITHIN: Duration = Duration::from_secs(10);
/// How long gateways rely on a leader's report that too few voters are in sync. The report that there are enough again
/// may be lost.
const BELIEVE_FOR: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
pub(crate) struct PublishTarget {
    pub(crate) queue: QueueId,
    pub(crate) group: RaftGroupId,
    /// A confirm needs this many durable copies; 0 and 1 mean a majority.
    pub(crate) copies: u8,
    /// Whether the queue refuses this message while it is full, or may have had the message that a link repeats.
    pub(crate) may_refuse: bool,
}

/// Called when a group's leader confirms commands that are on `named` disks. Publishes among them are confirmed to
/// their clients if they require at most the returned number of copies.
///
/// A publish requires as many copies as its queue did when the publish arrived. If the group's queues now require
/// at most `named`, the older number no longer matters. The result is then `u8::MAX`, which confirms all of them.
pub(crate) fn copies_that_count(group: RaftGroupId, named: u8, metadata: Option<&MetaMachine>) -> u8 {
    let enough = metadata.is_some_and(|meta| u32::from(named) >= meta.group_copies_to_confirm(group));
    if enough { u8::MAX } else { named }
}

impl Commands {
    /// Records the leader's report of how many voters are in sync.
    pub(crate) fn record_in_sync(&mut self, group: RaftGroupId, term: u64, replicas: u32, cx: &Cx) {
        let said = (term, replicas, cx.now);
        let told = self.in_sync.entry(group).or_insert(said);
        if term >= told.0 {
            *told = said;
        }
    }

    /// If too few voters are in sync for the queue or for a majority, returns their number and the required number. A
    /// leader's report counts until there is a later leader or the report is too old.
    fn lacking(&self, group: RaftGroupId, wanted: u8, cluster: &Cluster, cx: &Cx) -> Option<(u32, u32)> {
        let voters = &cluster.metadata()?.group(group)?.voters;
        // The leader counts more reliably than this gateway, which may have lost contact to some voters. Count here
        // only if there may be no leader.
        let counts = !cluster.lease_fresh(cx) || self.waits_for_leader(group, cluster);
        // Count a voter as silent only after [`LEASE`], because a broken link is usually back soon.
        let is_gone = |peer: &Peer| peer.suspected && cx.now.since(peer.last_heard()) >= LEASE;
        let is_silent = |voter: &&ReplicaId| cluster.network.peers.get(voter.member).is_some_and(is_gone);
        let silent = if counts { voters.iter().filter(is_silent).count() } else { 0 };
        let majority = if counts { voters.len() as u32 / 2 + 1 } else { 0 };
        let voters = (voters.len() - silent) as u32;
        let announced = cluster.leaders.announced(group).map_or(0, |(_, term)| term);
        let told = self.in_sync.get(&group);
        let told = told.filter(|(term, _, at)| *term >= announced && cx.now.since(*at) < BELIEVE_FOR);
        let in_sync = told.map_or(voters, |(_, replicas, _)| voters.min(*replicas));
        let needed = majority.max(u32::from(wanted));
        (in_sync < needed).then_some((in_sync, needed))
    }

    /// Returns the reason if a publish to these queues must be refused before it is stored anywhere.
    pub(crate) fn too_few_replicas(&self, targets: &[PublishTarget], cluster: &Cluster, cx: &Cx) -> Option<String> {
        let why = |target: &PublishTarget| {
            // The first copies after a switchover are waited for: only the queue's own setting refuses.
            let wanted = u8::try_from(cluster.metadata()?.min_in_sync_replicas(target.queue)).unwrap_or(u8::MAX);
            let wanted = Some(wanted.min(target.copies)).filter(|wanted| *wanted > 1)?;
            if let Some((in_sync, needed)) = self.lacking(target.group, wanted, cluster, cx) {
                return Some(format!(
                    "has {in_sync} replicas in sync and needs {needed} (min-in-sync-replicas is {wanted})"
                ));
            }
            // If a group accepts no commands, do not queue more for it.
            let is_stuck = self.sequences.get(target.group).is_some_and(|it| it.is_stuck(cx.now, COPIES_WITHIN));
            is_stuck.then(|| format!("has accepted no messages for {} s", COPIES_WITHIN.as_secs()))
        };
        let mut wanting = targets.iter().filter(|target| target.copies > 1);
        let (queue, why) = wanting.find_map(|target| Some((target.queue, why(target)?)))?;
        let info = cluster.metadata()?.queue(queue)?;
        Some(format!("queue '{}' in vhost '{}' {why}", info.name, info.vhost))
    }

    /// Nacks publishes that have been on too few disks for too long. Publishes without confirms and those of a closing
    /// client cannot be nacked, and continue to wait. They no longer count as unconfirmed bytes, because their group
    /// has stored them.
    pub(crate) fn fail_overdue_publishes(&mut self, connections: &mut Connections, cluster: &Cluster, cx: &mut Cx) {
        let (now, clients) = (cx.now, &connections.connected);
        let (mut failed, mut stored) = (Vec::new(), Vec::new());
        let hears = |tracked: &Tracked| match tracked {
            Tracked::Publish { conn, channel, confirm: true, .. } => {
                clients.get(conn).is_some_and(|client| client.can_receive_confirms(*channel))
            }
            _ => false,
        };
        let mut is_told = |tracked: &mut Tracked| {
            let is_told = hears(tracked);
            let Tracked::Publish { conn, size, .. } = tracked else { return false };
            if !is_told && *size > 0 {
                stored.push((*conn, std::mem::take(size)));
            }
            is_told
        };
        self.sequences.visit_busy(|group, sequence| {
            // After a switchover, a long queue may take longer to get its first copies.
            if cluster.metadata().is_some_and(|meta| meta.initial_copies_awaited(group) > 0) {
                return;
            }
            failed.extend(sequence.take_unconfirmed(now, COPIES_WITHIN, &hears));
            if sequence.waits_for_copies() {
                failed.extend(sequence.take_overdue_copies(now, COPIES_WITHIN, &mut is_told));
            }
        });
        for (conn, size) in stored {
            if let Some(client) = connections.connected.get_mut(&conn) {
                client.unconfirmed_bytes = client.unconfirmed_bytes.saturating_sub(size as usize);
                connections.touch(conn);
            }
        }
        for tracked in failed {
            if let Tracked::Publish { conn, channel, seq, size, .. } = tracked {
                connections.publish_failed(conn, channel, seq, size, cx);
            }
        }
    }

    pub(crate) fn forget_in_sync(&mut self, group: RaftGroupId) {
        self.in_sync.remove(&group);
    }
}
