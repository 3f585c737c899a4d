//! Tracks this member's unanswered queries to the leaders of Kafka partitions, and to group and transaction
//! coordinators.
//!
//! A query about a partition is repeated until it has a response. A request for a coordinator is sent once, and its
//! sender retries.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::kafka::{KafkaMessage, KafkaQuery, QueryRequest, QueryResponse};
use crate::peer_protocol::stream_reads::StreamId;

pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// For JoinGroup and SyncGroup, whose clients have their own time limits.
const REBALANCE_WITHIN: Duration = Duration::from_secs(24 * 3600);
const ASK_AGAIN: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Leader {
    pub member: MemberId,
    term: u64,
}

/// A group's leader, if it is known and can be reached.
pub(super) fn leader_of(group: RaftGroupId, cluster: &Cluster) -> Option<Leader> {
    let (member, term) = cluster.leaders.announced(group)?;
    let is_there =
        if member == cluster.me() { cluster.leaders.leads(group) } else { cluster.network.peers.is_reachable(member) };
    is_there.then_some(Leader { member, term })
}

#[derive(Clone, Copy)]
pub(super) enum Addressee {
    Leader,
    /// It is awaited only while it can be reached.
    Gateway(MemberId),
}

struct PendingQuery {
    to: Addressee,
    conn: ConnId,
    of: StreamId,
    query: KafkaQuery,
    asked: Option<Leader>,
    asked_at: Instant,
    until: Instant,
    response: Option<QueryResponse>,
}

#[derive(Default)]
pub(super) struct PendingQueries {
    /// Starts at random, so that an answer to an earlier process fits no question.
    last: Option<u64>,
    open: BTreeMap<u64, PendingQuery>,
    by_conn: BTreeMap<ConnId, BTreeSet<u64>>,
}

impl PendingQuery {
    fn recipient(&self, cluster: &Cluster) -> Option<Leader> {
        match self.to {
            Addressee::Leader => leader_of(self.of.group, cluster),
            Addressee::Gateway(member) => {
                cluster.network.peers.is_reachable(member).then_some(Leader { member, term: 0 })
            }
        }
    }

    fn send(&mut self, number: u64, cluster: &mut Cluster, cx: &mut Cx) {
        (self.asked, self.asked_at) = (self.recipient(cluster), cx.now);
        if let Some(Leader { member, term }) = self.asked {
            let ask = QueryRequest { boot: cluster.local.boot(), number, of: self.of, term, query: self.query.clone() };
            cluster.network.send_or_take(member, PeerMessage::Kafka(KafkaMessage::Ask { ask }.into()), cx);
        }
    }

    fn is_repeated(&self) -> bool {
        matches!(self.query, KafkaQuery::Bounds { .. } | KafkaQuery::Producers { .. })
    }
}

impl PendingQueries {
    pub(super) fn ask(
        &mut self,
        conn: ConnId,
        to: Addressee,
        of: StreamId,
        query: KafkaQuery,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> u64 {
        let number = self.last.map_or_else(|| cx.rng.next_u64() >> 1, |last| last + 1);
        let within =
            if matches!(query, KafkaQuery::Group { may_wait: true, .. }) { REBALANCE_WITHIN } else { ANSWER_WITHIN };
        let mut open =
            PendingQuery { to, conn, of, query, asked: None, asked_at: cx.now, until: cx.now + within, response: None };
        open.send(number, cluster, cx);
        // It is never sent again, and may wait for a whole rebalance.
        if let KafkaQuery::Group { frame, access, .. } = &mut open.query {
            (*frame, *access) = Default::default();
        }
        self.by_conn.entry(conn).or_default().insert(number);
        self.open.insert(number, open);
        *self.last.insert(number)
    }

    /// Returns the connection that waits for the answer.
    pub(super) fn record_response(&mut self, number: u64, response: QueryResponse) -> Option<ConnId> {
        let open = self.open.get_mut(&number)?;
        open.response.get_or_insert(response);
        Some(open.conn)
    }

    pub(super) fn poll(&mut self, number: u64) -> Poll<QueryResponse> {
        match self.open.get(&number) {
            Some(PendingQuery { response: None, .. }) => Poll::Pending,
            _ => Poll::Ready(self.remove(number).and_then(|open| open.response).unwrap_or(QueryResponse::Unavailable)),
        }
    }

    fn remove(&mut self, number: u64) -> Option<PendingQuery> {
        let open = self.open.remove(&number)?;
        self.by_conn.get_mut(&open.conn)?.remove(&number);
        Some(open)
    }

    pub(super) fn count_of(&self, conn: ConnId) -> usize {
        self.by_conn.get(&conn).map_or(0, BTreeSet::len)
    }

    pub(super) fn forget_those_of(&mut self, conn: ConnId) {
        for number in self.by_conn.remove(&conn).unwrap_or_default() {
            self.open.remove(&number);
        }
    }

    pub(super) fn handle_message_loss(&mut self, member: MemberId, now: Instant) {
        let is_lost =
            |open: &&mut PendingQuery| !open.is_repeated() && open.asked.is_some_and(|it| it.member == member);
        self.open.values_mut().filter(is_lost).for_each(|open| open.until = now);
    }

    /// Returns the connections whose questions were given up.
    pub(super) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> Vec<ConnId> {
        for (number, open) in self.open.iter_mut().filter(|(_, open)| open.response.is_none()) {
            let has_moved = open.recipient(cluster) != open.asked;
            if open.is_repeated() && (has_moved || cx.now.since(open.asked_at) >= ASK_AGAIN) {
                open.send(*number, cluster, cx);
            } else if has_moved {
                open.until = cx.now;
            }
        }
        let late: Vec<u64> =
            self.open.iter().filter(|(_, open)| cx.now >= open.until).map(|(number, _)| *number).collect();
        late.into_iter().filter_map(|number| Some(self.remove(number)?.conn)).collect()
    }
}
