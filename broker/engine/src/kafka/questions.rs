//! What this gateway has asked the leaders of partitions and the coordinators. A question about a partition is repeated
//! until it is answered. A request for a coordinator is sent once, and its sender retries.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Poll;

use holdfast_queue::ids::{GroupId, MemberId};
use holdfast_queue::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::protocol::kafka::{Ask, Finding, KafkaMessage, Question};
use crate::protocol::streams::StreamId;
use crate::seam::ConnId;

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
pub(super) fn leader_of(group: GroupId, cluster: &Cluster) -> Option<Leader> {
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

struct Open {
    to: Addressee,
    conn: ConnId,
    of: StreamId,
    question: Question,
    asked: Option<Leader>,
    asked_at: Instant,
    until: Instant,
    finding: Option<Finding>,
}

#[derive(Default)]
pub(super) struct Questions {
    /// Starts at random, so that an answer to an earlier process fits no question.
    last: Option<u64>,
    open: BTreeMap<u64, Open>,
    by_conn: BTreeMap<ConnId, BTreeSet<u64>>,
}

impl Open {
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
            let ask = Ask { boot: cluster.local.boot(), number, of: self.of, term, question: self.question.clone() };
            cluster.network.send_or_take(member, PeerMessage::Kafka(KafkaMessage::Ask { ask }.into()), cx);
        }
    }

    fn is_repeated(&self) -> bool {
        matches!(self.question, Question::Bounds { .. } | Question::Producers { .. })
    }
}

impl Questions {
    pub(super) fn ask(
        &mut self,
        conn: ConnId,
        to: Addressee,
        of: StreamId,
        question: Question,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> u64 {
        let number = self.last.map_or_else(|| cx.rng.next_u64() >> 1, |last| last + 1);
        let within =
            if matches!(question, Question::Group { may_wait: true, .. }) { REBALANCE_WITHIN } else { ANSWER_WITHIN };
        let mut open =
            Open { to, conn, of, question, asked: None, asked_at: cx.now, until: cx.now + within, finding: None };
        open.send(number, cluster, cx);
        // It is never sent again, and may wait for a whole rebalance.
        if let Question::Group { frame, access, .. } = &mut open.question {
            (*frame, *access) = Default::default();
        }
        self.by_conn.entry(conn).or_default().insert(number);
        self.open.insert(number, open);
        *self.last.insert(number)
    }

    /// Returns the connection that waits for the answer.
    pub(super) fn answer(&mut self, number: u64, finding: Finding) -> Option<ConnId> {
        let open = self.open.get_mut(&number)?;
        open.finding.get_or_insert(finding);
        Some(open.conn)
    }

    pub(super) fn poll(&mut self, number: u64) -> Poll<Finding> {
        match self.open.get(&number) {
            Some(Open { finding: None, .. }) => Poll::Pending,
            _ => Poll::Ready(self.remove(number).and_then(|open| open.finding).unwrap_or(Finding::Unavailable)),
        }
    }

    fn remove(&mut self, number: u64) -> Option<Open> {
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

    pub(super) fn doubt(&mut self, member: MemberId, now: Instant) {
        let is_lost = |open: &&mut Open| !open.is_repeated() && open.asked.is_some_and(|it| it.member == member);
        self.open.values_mut().filter(is_lost).for_each(|open| open.until = now);
    }

    /// Returns the connections whose questions were given up.
    pub(super) fn tick(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> Vec<ConnId> {
        for (number, open) in self.open.iter_mut().filter(|(_, open)| open.finding.is_none()) {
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
