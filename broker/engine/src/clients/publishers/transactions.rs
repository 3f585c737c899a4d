//! Commits the AMQP transactions of a channel.
//!
//! The session keeps publishes and settlements until the client commits them.
//!
//! A queue stores either all messages of a commit or none, because they arrive in one batch and become one part of a
//! log entry. This holds for up to [`crate::cluster::command_sequence::TOGETHER_BYTES`]. As in RabbitMQ, a commit to several
//! queues is not atomic.
//!
//! The settlements are sent once all publishes are durable. If the commit fails before that, the acknowledged messages
//! are delivered again.
//!
//! A large commit takes several rounds, so that the member goes on serving others. First all its publishes are routed,
//! then all are counted, and then each group gets all of its own at once.

use std::collections::{BTreeMap, VecDeque};

use holdfast_amqp_codec::{Properties, ReplyCode};
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::planted_bug;
use holdfast_machines::queue::QueueCommand;
use holdfast_session::{ChannelId, Publish, Refusal, Reply, Settle};

use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::clients::commands::min_in_sync_replicas::PublishTarget;
use crate::clients::consumers::ConsumerContext;
use crate::clients::publishers::selectors_in_turns::SelectorEvaluation;
use crate::clients::publishers::{AcceptedPublish, RoutedPublish};
use crate::clients::{Commands, Connections, Publishers};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::Destination;
use crate::cx::Cx;
use crate::io::ConnId;
use crate::peer_protocol::raft_group_ids::group_of;

/// The work of one step of a commit. Each publish and each of its copies counts 1, and so do [`WORK_BYTES`].
const STEP_WORK: usize = 8_192;
/// What routing may take in one step, in the units of a [`holdfast_session::Turn`].
const STEP_ROUTING: usize = 24_000;
/// Headers of this size take about as long to read as a message to route.
const WORK_BYTES: usize = 128;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Commit {
    /// The number of the commit's first publish.
    first: u64,
    /// Whether a queue has refused a publish of the commit.
    is_refused: bool,
}

impl Commit {
    /// Tells whether a publish of the channel belongs to its last commit. Publishes are numbered from 1.
    pub(crate) fn has(&self, seq: u64) -> bool {
        self.first > 0 && seq >= self.first
    }

    /// Called when a queue has refused a publish of the channel.
    pub(crate) fn refused(&mut self, seq: u64) {
        self.is_refused |= seq >= self.first;
    }
}

/// A publish of a transaction with its target queues.
type Routed = (Publish, Properties, Vec<PublishTarget>);

/// A commit whose publishes have not all reached their sequences. Each publish passes through the fields in their
/// order.
#[derive(Debug)]
pub(in crate::clients) struct PendingCommit {
    conn: ConnId,
    channel: ChannelId,
    unrouted: std::vec::IntoIter<Publish>,
    routed: VecDeque<Routed>,
    accepted: Vec<AcceptedPublish>,
    /// For each group that has not got its messages yet, their places in `accepted` and their queues.
    unsent: BTreeMap<RaftGroupId, Vec<(usize, PublishTarget)>>,
    settles: Vec<Settle>,
    /// The number of target queues of all routed publishes.
    copies: usize,
    state: CommitState,
}

/// The messages of a commit that go to one Raft group.
struct RaftGroupBatch {
    group: RaftGroupId,
    /// The index of each in [`PendingCommit::accepted`], and its queue.
    copies: Vec<(usize, PublishTarget)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitState {
    /// No queue has got anything yet.
    Open,
    /// The channel ended before a queue got anything. None gets anything.
    Dropped,
    /// A group has got its messages. The others get theirs too, even if the channel ends.
    Sent,
}

impl PendingCommit {
    fn drop_rest(&mut self) {
        (self.unrouted, self.routed, self.state) = (Default::default(), VecDeque::new(), CommitState::Dropped);
    }
}

/// What a commit touches, since it both publishes and settles.
pub(in crate::clients) struct Committer<'a> {
    pub(in crate::clients) publishers: &'a mut Publishers,
    pub(in crate::clients) consuming: ConsumerContext<'a>,
}

impl Committer<'_> {
    /// Carries out a commit. Its answer waits until everything is durable. If this member refuses a publish, for
    /// example because the exchange does not exist, nothing is carried out, and the channel is closed with an error. A
    /// queue can refuse messages only later: `finish_commit` handles that.
    pub(in crate::clients) fn commit(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        publishes: Vec<Publish>,
        settles: Vec<Settle>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if let Some(open) = self.consuming.connections.channel_mut(conn, channel) {
            let first = publishes.first().map_or(u64::MAX, |publish| publish.seq);
            open.commit = Commit { first, is_refused: false };
        }
        let commit = PendingCommit {
            conn,
            channel,
            routed: VecDeque::with_capacity(publishes.len()),
            accepted: Vec::with_capacity(publishes.len()),
            unrouted: publishes.into_iter(),
            unsent: BTreeMap::new(),
            settles,
            copies: 0,
            state: CommitState::Open,
        };
        let rest = self.commit_step(commit, cluster, cx);
        self.publishers.commits.extend(rest);
    }

    /// Takes one step of the oldest commit. Called once in each round.
    pub(in crate::clients) fn advance_commits(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if self.publishers.has_commit_step(cluster, cx)
            && let Some(commit) = self.publishers.commits.pop_front()
            && let Some(rest) = self.commit_step(commit, cluster, cx)
        {
            let (conn, is_routing) = (rest.conn, rest.unrouted.len() > 0);
            self.publishers.commits.push_front(rest);
            // Selectors can make this take long, so the commits of other connections go first.
            if is_routing && cluster.metadata().is_some_and(|meta| meta.has_binding_selectors()) {
                self.publishers.commits.make_contiguous().sort_by_key(|commit| commit.conn == conn);
            }
        }
    }

    /// Returns the commit if it needs another step.
    fn commit_step(&mut self, mut commit: PendingCommit, cluster: &mut Cluster, cx: &mut Cx) -> Option<PendingCommit> {
        let (conn, channel) = (commit.conn, commit.channel);
        let spent =
            |connections: &Connections| connections.connected.get(&conn).map_or(0, |it| it.session.turn().spent());
        let (mut work, spent_before) = (0, spent(self.consuming.connections));
        while work < STEP_WORK {
            if commit.state == CommitState::Open && has_left(conn, channel, self.consuming.connections) {
                commit.drop_rest();
            }
            if let Some(publish) = commit.unrouted.as_slice().first() {
                let (publishers, connections) = (&*self.publishers, &*self.consuming.connections);
                let left = STEP_ROUTING.saturating_sub(spent(connections).saturating_sub(spent_before));
                let evaluation = SelectorEvaluation { conn, publishers, connections, cluster, cx };
                if left == 0 || !evaluation.finish_committed(publish, left) {
                    break;
                }
            }
            if let Some(publish) = commit.unrouted.next() {
                work += 1 + publish.properties.as_bytes().len() / WORK_BYTES;
                work += self.publishers.route_committed(
                    &mut commit,
                    publish,
                    self.consuming.connections,
                    self.consuming.commands,
                    cluster,
                    cx,
                );
            } else if let Some((publish, properties, targets)) = commit.routed.pop_front() {
                work += 1 + targets.len();
                leave_out_publishes(conn, channel, publish.seq, self.consuming.connections);
                let Some(outgoing) = self.publishers.accept_publish(
                    conn,
                    RoutedPublish { publish, properties, targets: &targets },
                    self.consuming.connections,
                    self.consuming.commands,
                    cluster,
                    cx,
                ) else {
                    continue;
                };
                for target in targets {
                    commit.unsent.entry(target.group).or_default().push((commit.accepted.len(), target));
                }
                commit.accepted.push(outgoing);
            } else if let Some((group, copies)) = commit.unsent.pop_first() {
                work += copies.len();
                self.publishers.send_committed(
                    &mut commit,
                    RaftGroupBatch { group, copies },
                    self.consuming.connections,
                    self.consuming.commands,
                    cluster,
                    cx,
                );
            } else {
                if commit.state != CommitState::Dropped {
                    self.settle_committed(conn, channel, commit.settles, cluster, cx);
                }
                return None;
            }
        }
        Some(commit)
    }

    /// Called when all publishes of a commit are in their sequences.
    fn settle_committed(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        settles: Vec<Settle>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        planted_bug!(AckedBeforeStored => self.settle_at_once(conn, &settles, cluster, cx));
        if !self.consuming.connections.settles_when_stored(conn, channel, &settles) {
            self.finish_commit(conn, channel, settles, cluster, cx);
        }
    }

    /// Carries out the settlements of a commit after all its publishes have ended. If a queue has refused a publish,
    /// the channel is closed with an error instead, and its unacknowledged messages return to their queues.
    pub(in crate::clients) fn finish_commit(
        &mut self,
        conn: ConnId,
        channel: ChannelId,
        settles: Vec<Settle>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let Some(open) = self.consuming.connections.channel_mut(conn, channel) else { return };
        if open.commit.is_refused {
            let text = "partial tx completion: a queue refused a message, and nothing was acknowledged";
            let refusal = Refusal::new(ReplyCode::PreconditionFailed, text);
            return self.consuming.connections.reply_now(conn, channel, Reply::Failed(refusal), cx);
        }
        for settle in settles {
            self.consuming.settle(conn, settle, cluster, cx);
        }
        self.consuming.streams.store_offsets(
            conn,
            channel,
            self.consuming.connections,
            self.consuming.commands,
            cluster,
        );
        self.consuming.connections.reply(conn, channel, Reply::Done, cx);
    }
}

impl Publishers {
    /// An alarm blocks a connection at a publish in a transaction too, since a whole commit could overrun a disk.
    pub(in crate::clients) fn block_before_commit(
        &self,
        conn: ConnId,
        connections: &mut Connections,
        cluster: &Cluster,
        cx: &Cx,
    ) {
        let count = connections.connected.get_mut(&conn).map_or(0, |client| client.session.take_kept_count());
        if count == 0 || !cluster.alarms.cluster.any() {
            return;
        }
        let on_full_disk = |publish: &Publish| {
            let (gate, mut targets) = (connections.gate(conn, cluster, cx), Vec::new());
            match gate.and_then(|it| self.route(it.unrecorded(), publish, None, &mut targets, connections, cluster)) {
                Ok(_) => {
                    targets.iter().map(|it| Destination::Queue(it.queue)).find(|to| cluster.full_disks().block(*to))
                }
                Err(_) => Some(Destination::Unknown),
            }
        };
        let client = connections.connected.get(&conn).filter(|_| cluster.alarms.cluster.disk);
        let found = client.and_then(|client| client.session.last_kept(count).find_map(on_full_disk));
        connections.block_publisher(conn, found, cluster);
    }

    /// Tells whether a commit can take its next step. Routes are looked up only in fresh metadata.
    pub(in crate::clients) fn has_commit_step(&self, cluster: &Cluster, cx: &Cx) -> bool {
        self.commits.front().is_some_and(|commit| commit.unrouted.len() == 0 || cluster.lease_fresh(cx))
    }

    pub(in crate::clients) fn is_committing(&self, conn: ConnId) -> bool {
        self.commits.iter().any(|commit| commit.conn == conn)
    }

    /// Routes one publish, and returns the number of its queues. A refusal ends the commit and the channel.
    fn route_committed(
        &mut self,
        commit: &mut PendingCommit,
        publish: Publish,
        connections: &mut Connections,
        commands: &Commands,
        cluster: &Cluster,
        cx: &Cx,
    ) -> usize {
        let mut targets = Vec::new();
        let gate = connections.gate(commit.conn, cluster, cx);
        let routed = gate.and_then(|gate| self.route(gate, &publish, None, &mut targets, connections, cluster));
        let count = targets.len();
        commit.copies += count;
        let max = cx.config.budgets.assembling_bytes / OVERHEAD_BYTES;
        let too_many = || {
            let text = "copies of its messages, one for each message and queue; commit more often";
            (commit.copies > max).then(|| format!("a commit may make {max} {text}"))
        };
        let why_not = too_many().or_else(|| commands.too_few_replicas(&targets, cluster, cx));
        let why_not = why_not.or_else(|| self.closed_target(&targets, cluster, cx));
        let checked = |properties| match why_not {
            Some(text) => Err(Refusal::new(ReplyCode::PreconditionFailed, text)),
            None => Ok(properties),
        };
        match routed.and_then(checked) {
            Ok(properties) => commit.routed.push_back((publish, properties, targets)),
            Err(refusal) => {
                connections.fail_publish(commit.conn, &publish, refusal, cx);
                commit.drop_rest();
            }
        }
        count
    }

    /// Gives one group all its messages of a commit, so that no other command comes between them.
    fn send_committed(
        &mut self,
        commit: &mut PendingCommit,
        RaftGroupBatch { group, mut copies }: RaftGroupBatch,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if commit.state == CommitState::Open {
            commit.state = CommitState::Sent;
        }
        // A large commit takes several steps, between which a queue may have been closed.
        if copies.iter().any(|(_, target)| self.closed_target(&[*target], cluster, cx).is_some())
            && let Some(open) = connections.channel_mut(commit.conn, commit.channel)
        {
            open.commit.is_refused = true;
        }
        // A queue may have been deleted since the message was routed. Its group would then never answer.
        let meta = cluster.metadata().filter(|_| commit.state == CommitState::Sent);
        let is_gone = |(_, target): &mut (usize, PublishTarget)| {
            meta.and_then(|meta| group_of(meta, target.queue)) != Some(group)
        };
        for (at, target) in copies.extract_if(.., is_gone) {
            connections.skip_publish(&commit.accepted[at], &target, cx);
        }
        if copies.is_empty() {
            return;
        }
        let first = commands.next_command(group, cluster);
        commands.check_capacity(group, &copies, &commit.accepted, cluster);
        let is_paced = commit.copies > commit.accepted.len().min(STEP_WORK);
        for (at, target) in &copies {
            commands.send_publish(commit.accepted[*at].clone(), target, is_paced, connections, cluster);
        }
        commands.keep_together(group, first, cluster);
    }
}

impl Commands {
    /// Tells each queue that may refuse messages how many the commit has for it. The queue then refuses all or none.
    fn check_capacity(
        &mut self,
        group: RaftGroupId,
        copies: &[(usize, PublishTarget)],
        accepted: &[AcceptedPublish],
        cluster: &mut Cluster,
    ) {
        let mut offered: BTreeMap<QueueId, (u64, u64)> = BTreeMap::new();
        for (at, target) in copies.iter().filter(|(_, target)| target.may_refuse) {
            let (messages, bytes) = offered.entry(target.queue).or_default();
            (*messages, *bytes) = (*messages + 1, *bytes + accepted[*at].message.body.len() as u64);
        }
        for (queue, (messages, bytes)) in offered.into_iter().filter(|(_, (messages, _))| *messages > 1) {
            self.notify(group, QueueCommand::CheckCapacity { queue, messages, bytes }, cluster);
        }
    }
}

fn has_left(conn: ConnId, channel: ChannelId, connections: &Connections) -> bool {
    connections.connected.get(&conn).is_none_or(|client| client.has_ended() || client.session.has_failed(channel))
}

/// Marks the publishes of rolled back transactions as ended. The session has numbered them, but they never arrived
/// here.
fn leave_out_publishes(conn: ConnId, channel: ChannelId, seq: u64, connections: &mut Connections) {
    if let Some(open) = connections.channel_mut(conn, channel) {
        while open.publishes.next() + 1 < seq {
            open.publishes.begin(0);
        }
    }
}
