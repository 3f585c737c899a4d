//! Tells gateways the counts of a queue from the leader's state machine, without a log entry.
//!
//! Like any effect, they leave only under the leader's lease, and while the effect barrier is open. See
//! docs/internals/decisions.md, "Repeated declarations".

use std::task::Poll;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::queue::QueueStats;
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::peer_protocol::queue_counts::{CountMessage, CountQuery};

/// How long a query waits for the lease, usually because it has just woken its group.
const PROVEN_WITHIN: Duration = Duration::from_millis(250);

struct WaitingQuery {
    from: MemberId,
    query: CountQuery,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct CountQueries {
    waiting: Vec<WaitingQuery>,
    has_new: bool,
}

impl CountQueries {
    pub(crate) fn push(&mut self, from: MemberId, query: CountQuery, now: Instant) {
        self.has_new = true;
        self.waiting.push(WaitingQuery { from, query, until: now + PROVEN_WITHIN });
    }
}

impl Leaders {
    /// Returns true if a query got its response, or is new and may have woken its group.
    pub(crate) fn send_counts(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let mut any = std::mem::take(&mut self.count_queries.has_new);
        for waiting in std::mem::take(&mut self.count_queries.waiting) {
            let stats = match self.read_counts(waiting.query, cluster, cx) {
                Poll::Ready(stats) => stats,
                Poll::Pending if cx.now >= waiting.until => None,
                Poll::Pending => {
                    self.count_queries.waiting.push(waiting);
                    continue;
                }
            };
            let response = CountMessage::Response { query: waiting.query, stats };
            cluster.network.send_or_take(waiting.from, PeerMessage::Count(response), cx);
            any = true;
        }
        any
    }

    fn read_counts(&mut self, query: CountQuery, cluster: &mut Cluster, cx: &mut Cx) -> Poll<Option<QueueStats>> {
        let CountQuery { group, queue, boot, confirmed, .. } = query;
        let is_current =
            cluster.freshness.lease_fresh_for(group, cx) && !cluster.replicas.is_of_earlier_incarnation(group);
        if !is_current || !self.leaderships.is_adopted(group) {
            return Poll::Ready(None);
        }
        self.propose_paced_changes(group, cluster, cx);
        let now_ms = self.stamp(group, cluster, cx).time_ms();
        let machine = self.queue_machine(group, cluster).filter(|machine| machine.last_seq(boot) >= confirmed);
        let stats = machine.and_then(|machine| machine.stats_without_entry(queue, now_ms));
        if stats.is_none() || self.leaderships.is_changing_queues(group) {
            return Poll::Ready(None);
        }
        if cluster.effect_barrier.holds_back(group, cx.now) || !is_proven(group, cluster, cx) {
            return Poll::Pending;
        }
        // The lease of a quiesced group runs out, and the next query would have to wait.
        if let Some(host) = cluster.replicas.hosts_mut().map(|hosts| hosts.host_mut(group)) {
            host.set_time(cx.now);
            host.wake(group);
        }
        Poll::Ready(stats)
    }
}

/// The lease alone is not enough: followers whose links are reset elect another leader before it ends.
fn is_proven(group: RaftGroupId, cluster: &Cluster, cx: &Cx) -> bool {
    let is_in_touch = |voter: &&MemberId| {
        **voter == cluster.me() || cluster.network.peers.get(**voter).is_some_and(|peer| peer.is_in_touch(cx.now))
    };
    let has_majority = |voters: &Vec<MemberId>| voters.iter().filter(is_in_touch).count() > voters.len() / 2;
    cluster
        .replicas
        .hosts()
        .is_some_and(|hosts| hosts.may_emit(group, cx.now) && hosts.voter_sets(group).iter().all(has_majority))
}
