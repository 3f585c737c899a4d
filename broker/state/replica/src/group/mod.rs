//! One replica of one Raft group.
//!
//! | file | holds |
//! |---|---|
//! | `receive` | envelopes from peers |
//! | `ready_loop` | the Ready loop |
//! | `in_flight_writes` | batches handed to the journal, and the actions that follow once they are durable |
//! | `in_sync_replicas` | counts the voters that have an entry on disk |
//! | `lagging_replicas` | finds the replicas that could not acknowledge an entry within seconds |
//! | `ticks` | ticks and quiescence |
//! | `replica_without_backlog` | replicas that follow a group without its older messages |
//! | `invariants` | checks of a replica between two calls |

pub(crate) mod in_flight_writes;
pub(crate) mod in_sync_replicas;
pub(crate) mod invariants;
pub(crate) mod lagging_replicas;
pub(crate) mod ready_loop;
pub(crate) mod receive;
pub(crate) mod replica_without_backlog;
pub(crate) mod ticks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_journal::{BatchId, EntryReader, RaftGroupKey};
use holdfast_machines::Machine;
use holdfast_machines::ids::{MemberId, RaftGroupId, ReplicaId};
use holdfast_machines::time::Instant;
use raft::eraftpb::{ConfState, HardState, MessageType};
use raft::{Config, ProgressState, RawNode, StateRole};

use crate::archive::export::Pin;
use crate::archive::log_retention::Floor;
use crate::elections::leader_failover::LateVotes;
use crate::elections::slow_network_handover::ReplicationWait;
use crate::group::lagging_replicas::CommitSamples;
use crate::host::context::{Context, Header, mix};
use crate::host::replica_lifecycle::INITIAL_INDEX;
use crate::host_inputs_and_outputs::{
    EntryId, HostOutput, PeerStatus, ProposalId, ProposeError, RaftGroupStatus, Role, is_machine_payload,
};
use crate::log::GroupLog;
use crate::log::background_snapshot_codec::Preparing;
use crate::log::fork_detection::TermHistory;
use crate::log::replay_budget::Tail;
use crate::membership::await_durable_change::ChangeDurability;
use crate::membership::encoding::StoredConf;
use crate::repair::quarantine_too_new_data::QuarantineCause;
use crate::repair::stuck_replicas::LaggingReplica;
use crate::snapshot::disk_reservation::SpaceBackoff;
use crate::snapshot::receive::{Incoming, Install, Received};
use crate::snapshot::send::{Outgoing, Prepared};
use crate::wire_messages::{Body, entry};

/// The leadership as it was last announced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub leader: u64,
    pub term: u64,
    pub me_leading: bool,
}

/// A replica that takes part in its group. Invariants:
/// - `applied` is the index up to which the machine has applied the log. raft-rs' own applied index can be lower in two
///   cases: while a snapshot is being written, and on a follower of group 0 that has applied entries before they are on
///   its disk.
/// - Messages of a term are sent only after that term and vote are durable, except for heartbeat responses.
/// - Messages that a Ready marks as "after persisting" are sent only after its batch and all earlier batches are
///   reported written.
pub(crate) struct Group<M: Machine, R: EntryReader> {
    pub key: RaftGroupKey,
    pub id: RaftGroupId,
    pub me: ReplicaId,
    pub raw: RawNode<GroupLog<R>>,
    pub machine: M,
    pub applied: u64,
    /// The last term and vote that are known to be durable.
    pub durable_vote: (u64, u64),
    /// The hard state that was last handed to the journal.
    pub written_state: HardState,
    /// The last unfinished batch that holds a record of this group.
    pub last_write: Option<BatchId>,

    /// The last leader that was heard, its term, and the newest `sent_at` of its envelopes.
    pub echo: Option<(ReplicaId, u64, Instant)>,
    /// For a joint membership, one list for each half.
    pub voter_sets: Vec<Vec<u64>>,
    /// The index of the last membership change that was applied; 0 for the initial membership.
    pub changed_at: u64,
    pub change_durability: ChangeDurability,
    /// On the leader: when it sent the newest envelope that each peer has echoed.
    pub heard: BTreeMap<u64, Instant>,
    /// On the leader: when it last sent entries to each peer in raft-rs' probe state.
    pub probed: BTreeMap<u64, Instant>,
    /// The rounds of votes that ended without a leader.
    pub late_votes: LateVotes,
    /// How long this leader has waited for its followers to get an entry.
    pub waiting: ReplicationWait,
    /// How long this leader has waited for its first commit, during a disk alarm.
    pub ticks_without_commit: u32,
    pub announced: Leadership,
    pub announced_at: Instant,
    /// Outputs that wait until this leader can prove its lease.
    pub withheld: VecDeque<HostOutput<M::Effect>>,

    pub quiesced: bool,
    /// Ticks since the last event other than a heartbeat.
    pub idle_ticks: u64,
    /// The time of that event.
    pub worked_at: Instant,
    /// When this leader last sent heartbeats.
    pub pinged_at: Instant,
    /// The Raft id of a leader that is known to have given up its leadership, and the term that it led.
    pub gone: Option<(u64, u64)>,
    /// How many scheduled campaigns ([`Context::campaigns`]) this replica has begun since the group last had a leader.
    pub campaigns: u32,
    /// This leader quiesced the group while a member was suspected. The replica on that member may lack entries.
    pub quiesced_without: bool,
    /// On the leader: replicas that have not answered since their member restarted, or since they resigned.
    pub unheard: BTreeSet<u64>,
    /// On the leader: replicas that lacked entries at the last tick.
    pub behind: BTreeMap<u64, LaggingReplica>,
    pub commit_samples: CommitSamples,
    /// Up to `applied`.
    pub history: TermHistory,
    /// The highest term of any envelope.
    pub highest_term_heard: u64,
    /// Whether a candidate of another history was logged.
    pub has_denied_vote: bool,
    /// Since the last leader, a candidate has shown committed entries or a term that this log lacks.
    pub may_lack_entries: bool,

    /// The index of the last durable checkpoint.
    pub checkpoint: u64,
    /// The encoding id and the index of the checkpoint that is being encoded or stored.
    pub checkpoint_pending: Option<(u64, u64)>,
    /// The size of the machine's state in the last checkpoint, which may be from before the start; 0 for a new replica.
    pub checkpoint_size: u64,
    /// Entries and bytes applied since the last checkpoint that was not an early one.
    pub applied_since: (u64, u64),
    /// What a start would have to replay: see [`crate::log::replay_budget`].
    pub tail: Tail,
    /// The commit index in the last append of a leader. Only for reports.
    pub leaders_commit: u64,
    /// After early checkpoints, the index of the last regular one. The log is compacted only up to there.
    pub regular_checkpoint: Option<u64>,
    /// How often the journal has reported that this log keeps old segments, since the log was last compacted.
    pub pinning: u32,
    /// The last durable checkpoint is damaged.
    pub checkpoint_lost: bool,
    /// Take a checkpoint even if few entries were applied since the last one. Set if the log keeps old segments, if the
    /// machine's version was raised, or if the last checkpoint was lost or found no space.
    pub checkpoint_wanted: bool,
    /// The earliest time for a checkpoint that is taken only because of `checkpoint_wanted`.
    pub forced_after: Instant,
    /// The index up to which all live replicas hold the log, as the leader said.
    pub floor: u64,
    /// Indexes of dead payloads below the prefix that were not reported to the journal yet. The report waits while a
    /// backup is about to begin, or if there are too many for one tick.
    pub deferred_dead: Vec<u64>,
    /// Indexes of dead payloads that a snapshot still has to send, or a pinned state.
    pub dead_but_needed: BTreeSet<u64>,

    pub archived: Floor,
    /// The encoded machine at the group's creation, while the archive may need it.
    pub initial_machine: Option<Bytes>,
    /// The states that are being shipped to the archive.
    pub pins: Vec<Pin<M>>,
    /// The commit index that the replica began with.
    pub started_commit: u64,
    pub started_commit_term: u64,
    /// Peers whose terms are below `started_commit_term`. `None` unless a leader of such a term was heard.
    pub in_earlier_terms: Option<BTreeSet<u64>>,
    /// The last index that the replica began with.
    pub started_last: u64,

    /// The next snapshot to send, while its state is being encoded.
    pub preparing: Option<Box<Preparing>>,
    pub prepared: Option<Prepared>,
    pub outgoing: BTreeMap<ReplicaId, Outgoing>,
    /// The snapshot that is being received. Boxed because there are thousands of groups, and few of them receive a
    /// snapshot.
    pub incoming: Option<Box<Incoming<M>>>,
    /// What is here of a snapshot that was not installed yet.
    pub received: Option<Received>,
    /// Set after an incoming snapshot was given up for lack of disk space.
    pub space_backoff: Option<SpaceBackoff>,
    /// The received snapshot that raft-rs is about to hand out in a Ready.
    pub install: Option<Box<Install<M>>>,
    /// The log position of an installed snapshot is still being written. Until it is durable, raft-rs must not
    /// campaign: it would look for entries that are gone, and panic.
    pub installing: bool,
    /// An entry is being applied. If that panics, the machine's state may be neither the old nor the new one.
    pub applying: bool,
    /// Until then, this member is expected to deliver messages from this replica.
    pub delivers_until: Instant,
    /// The next snapshot must bring all payloads, because a payload was missing here.
    pub distrust_bodies: bool,
    /// Payloads at or below this index may be missing here; see [`crate::group::replica_without_backlog`]. The index is 0 for a complete
    /// replica, and `u64::MAX` for a partial replica that has received nothing yet.
    pub missing_up_to: u64,
    /// The last entry of the Raft snapshot for which bodies were freed, until it is applied; see
    /// [`crate::snapshot::obsolete_bodies`].
    pub freed_for: Option<EntryId>,
    /// Set when the replica has read something that only a newer build understands, or has diverged. It is about to
    /// be quarantined.
    pub outdated: Option<QuarantineCause>,
}

/// The state that a replica starts from.
pub(crate) struct Start<M, R> {
    pub key: RaftGroupKey,
    pub generation: u32,
    /// The index of the membership change that is in force.
    pub changed_at: u64,
    pub log: GroupLog<R>,
    pub machine: M,
    /// The index up to which the machine has applied the log.
    pub applied: u64,
    /// The term and vote that are on disk or being written.
    pub vote: (u64, u64),
    pub commit: u64,
    /// See [`Group::missing_up_to`].
    pub missing_up_to: u64,
    /// See [`Group::freed_for`].
    pub freed_for: Option<EntryId>,
    pub history: TermHistory,
}

impl<M: Machine, R: EntryReader> Group<M, R> {
    pub fn new<E>(start: Start<M, R>, cx: &Context<E>) -> raft::Result<Self> {
        let me = ReplicaId { member: cx.me, generation: start.generation };
        let config = Config {
            id: me.raft_id(),
            election_tick: ticks(cx.config.election_ticks),
            heartbeat_tick: ticks(cx.config.heartbeat_ticks),
            applied: start.applied,
            max_size_per_msg: cx.config.max_append_bytes,
            max_inflight_msgs: cx.config.max_inflight_appends,
            check_quorum: true,
            pre_vote: true,
            max_uncommitted_size: cx.config.max_uncommitted_bytes,
            max_committed_size_per_ready: cx.config.max_apply_bytes,
            ..Config::default()
        };
        let (term, vote) = start.vote;
        let written_state = HardState { term, vote, commit: start.commit, ..HardState::default() };
        let started_last = start.log.last();
        let raw = RawNode::new(&config, start.log, &cx.raft_warnings.logger(RaftGroupId(start.key.group)))?;
        let started_commit_term = raw.raft.raft_log.term(start.commit).unwrap_or(0);
        let initial_snapshot = (cx.archived.is_on && start.applied == INITIAL_INDEX).then(|| start.machine.snapshot());
        let mut group = Self {
            key: start.key,
            id: RaftGroupId(start.key.group),
            me,
            raw,
            machine: start.machine,
            applied: start.applied,
            durable_vote: start.vote,
            written_state,
            last_write: None,
            echo: None,
            voter_sets: Vec::new(),
            changed_at: start.changed_at,
            change_durability: ChangeDurability::new(start.changed_at),
            heard: BTreeMap::new(),
            probed: BTreeMap::new(),
            late_votes: LateVotes::default(),
            waiting: ReplicationWait::default(),
            ticks_without_commit: 0,
            announced: Leadership { term, ..Leadership::default() },
            announced_at: cx.now,
            withheld: VecDeque::new(),
            quiesced: false,
            idle_ticks: 0,
            worked_at: cx.now,
            pinged_at: Instant(0),
            gone: None,
            campaigns: 0,
            quiesced_without: false,
            unheard: BTreeSet::new(),
            behind: BTreeMap::new(),
            commit_samples: CommitSamples::settled(start.commit, cx.now),
            history: start.history,
            highest_term_heard: 0,
            has_denied_vote: false,
            may_lack_entries: false,
            checkpoint: start.applied,
            checkpoint_pending: None,
            checkpoint_size: 0,
            applied_since: (0, 0),
            tail: Tail::default(),
            leaders_commit: 0,
            regular_checkpoint: None,
            pinning: 0,
            checkpoint_lost: false,
            checkpoint_wanted: false,
            forced_after: Instant(0),
            floor: 0,
            deferred_dead: Vec::new(),
            dead_but_needed: BTreeSet::new(),
            archived: Floor::default(),
            initial_machine: initial_snapshot,
            pins: Vec::new(),
            started_commit: start.commit,
            started_commit_term,
            in_earlier_terms: None,
            started_last,
            preparing: None,
            prepared: None,
            outgoing: BTreeMap::new(),
            incoming: None,
            received: None,
            space_backoff: None,
            install: None,
            installing: false,
            applying: false,
            delivers_until: Instant(0),
            distrust_bodies: false,
            missing_up_to: start.missing_up_to,
            freed_for: start.freed_for,
            outdated: None,
        };
        group.update_membership();
        group.set_election_timeout(cx);
        Ok(group)
    }

    /// Updates `voter_sets` after a possible change of the membership.
    pub fn update_membership(&mut self) {
        let conf = self.conf();
        self.voter_sets = vec![conf.voters, conf.voters_outgoing];
        self.voter_sets.retain(|half| !half.is_empty());
    }

    pub fn log(&self) -> &GroupLog<R> {
        self.raw.store()
    }

    pub fn log_mut(&mut self) -> &mut GroupLog<R> {
        self.raw.mut_store()
    }

    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    pub fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Returns the leader if it is known here. It may be this replica.
    pub fn leader(&self) -> Option<ReplicaId> {
        (self.raw.raft.leader_id != 0).then_some(ReplicaId::from_raft_id(self.raw.raft.leader_id))
    }

    /// Tells whether this replica leads, and its machine has applied everything that earlier terms committed (Raft §8).
    pub fn is_leading(&self) -> bool {
        // Applying the creation record, the log's first entry, is not enough. It has term 1 too, but the leader of term
        // 1 did not propose it.
        self.is_leader() && self.applied > INITIAL_INDEX && self.raw.raft.apply_to_current_term()
    }

    pub fn commit(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    pub fn last(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    pub fn conf(&self) -> ConfState {
        self.raw.raft.prs().conf().to_conf_state()
    }

    pub fn stored_conf(&self) -> StoredConf {
        let (changed_at, generation) = (self.changed_at, self.me.generation);
        let history = self.shared_history().cloned().unwrap_or_default();
        let (missing_up_to, freed_for) = (self.missing_up_to, self.freed_for);
        StoredConf { conf: self.conf(), changed_at, generation, missing_up_to, freed_for, history }
    }

    /// Returns the voters of both halves of the membership, ascending.
    pub fn voters(&self) -> Vec<ReplicaId> {
        let conf = self.raw.raft.prs().conf();
        let mut voters: Vec<_> = conf.voters().ids().iter().map(ReplicaId::from_raft_id).collect();
        voters.sort_unstable();
        voters
    }

    pub fn learners(&self) -> Vec<ReplicaId> {
        let conf = self.raw.raft.prs().conf();
        let mut learners: Vec<_> = conf.learners().iter().copied().map(ReplicaId::from_raft_id).collect();
        learners.sort_unstable();
        learners
    }

    /// Returns all other replicas, ascending.
    pub fn peers(&self) -> Vec<ReplicaId> {
        let all = self.raw.raft.prs().iter().map(|(id, _)| ReplicaId::from_raft_id(*id));
        let mut peers: Vec<_> = all.filter(|replica| *replica != self.me).collect();
        peers.sort_unstable();
        peers
    }

    /// Returns the member's replica. A member has at most one.
    pub fn replica_on(&self, member: MemberId) -> Option<ReplicaId> {
        let mut all = self.raw.raft.prs().iter().map(|(id, _)| ReplicaId::from_raft_id(*id));
        all.find(|replica| replica.member == member)
    }

    pub fn header<E>(&self, to: ReplicaId, cx: &Context<E>) -> Header {
        self.header_in(self.term(), to, cx)
    }

    /// As `header`, for a message of an earlier term that was held back.
    pub fn header_in<E>(&self, term: u64, to: ReplicaId, cx: &Context<E>) -> Header {
        let echo = match self.echo {
            Some((from, heard_in, at)) if from == to && heard_in == term => at,
            _ => Instant(0),
        };
        let floor = if self.is_leader() { self.matched_by_live(cx) } else { 0 };
        Header { key: self.key, from: self.me.generation, to, term, echo, floor }
    }

    /// On the leader, returns the index up to which every live replica holds the log.
    pub fn matched_by_live<E>(&self, cx: &Context<E>) -> u64 {
        self.raw
            .raft
            .prs()
            .iter()
            .filter(|(id, _)| cx.is_up(**id))
            .map(|(_, progress)| progress.matched)
            .min()
            .unwrap_or(0)
    }

    /// Sets raft-rs' election timeout to a value that the seed determines. raft-rs itself draws it from the thread's
    /// random numbers. So this must be called after every call that may have drawn a new timeout.
    ///
    /// After the leader was lost, the surviving voters campaign one after the other (see [`Group::leader_lost`]). The
    /// timeout is then as long as possible, so that it does not change who campaigns first.
    pub fn set_election_timeout<E>(&mut self, cx: &Context<E>) {
        let lost = self.is_leader_lost(cx);
        let raft = &mut self.raw.raft;
        let shortest = cx.config.election_ticks;
        let extra = if lost {
            // raft-rs refuses to vote while it has recently heard its leader. Late messages of a dead leader must not
            // prevent this replica's vote.
            raft.election_elapsed = raft.election_elapsed.max(raft.election_timeout());
            shortest - 1
        } else {
            let role = raft.state as u64;
            mix(&[cx.seed, cx.me.0, self.key.group, raft.term, role, raft.leader_id]) % shortest
        };
        raft.set_randomized_election_timeout(ticks(shortest + extra));
    }

    pub fn propose<E>(&mut self, payload: Bytes, cx: &mut Context<E>) -> Result<ProposalId, ProposeError> {
        if !is_machine_payload(&payload) {
            return Err(ProposeError::BadPayload);
        }
        // raft-rs would forward a follower's proposal to its leader. This crate never forwards proposals.
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        self.wake(cx);
        let mut message = raft::eraftpb::Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.raw.raft.id;
        message.set_entries(vec![entry(0, 0, payload)].into());
        self.raw.step(message).map_err(|_| ProposeError::Busy)?;
        Ok(ProposalId { index: self.last(), term: self.term() })
    }

    /// Resumes the ticks of a quiesced group. A leader immediately sends heartbeats to its followers, and restarts its
    /// election clock.
    pub fn wake<E>(&mut self, cx: &mut Context<E>) {
        (self.idle_ticks, self.worked_at) = (0, cx.now);
        if !self.quiesced {
            return;
        }
        self.quiesced = false;
        self.quiesced_without = false;
        cx.active.insert(self.id);
        cx.woken += u64::from(self.id != RaftGroupId::META);
        self.raw.raft.election_elapsed = 0;
        if self.is_leader() {
            self.raw.ping();
        } else if self.is_leader_lost(cx) {
            // A candidate may wake this replica before its own turn, and must get its vote.
            self.set_election_timeout(cx);
        }
    }

    /// Wakes this replica, and asks the leader to wake. Without heartbeats, this replica would campaign against the
    /// leader.
    pub fn wake_with_leader<E>(&mut self, cx: &mut Context<E>) {
        let was_quiesced = self.quiesced;
        self.wake(cx);
        if let Some(leader) = self.leader()
            && was_quiesced
            && leader != self.me
        {
            let header = self.header(leader, cx);
            cx.send(header, Body::Wake);
        }
    }

    pub fn status<E>(&self, cx: &Context<E>) -> RaftGroupStatus {
        let role = match self.raw.raft.state {
            StateRole::Leader => Role::Leader,
            StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
            StateRole::Follower if self.raw.raft.promotable() => Role::Follower,
            StateRole::Follower => Role::Learner,
        };
        RaftGroupStatus {
            key: self.key,
            generation: Some(self.me.generation),
            role,
            term: self.term(),
            leader: self.leader().map(|leader| leader.member),
            me_leading: self.is_leading(),
            commit: self.commit(),
            applied: self.applied,
            last: self.last(),
            compacted: self.log().prefix().index,
            checkpoint: self.checkpoint,
            log_bytes: self.log().bytes(),
            voters: self.voters(),
            learners: self.learners(),
            joint: self.is_joint(),
            changed_at: self.changed_at,
            change_durable: self.is_change_durable(),
            peers: if self.is_leader() { self.peer_status(cx) } else { Vec::new() },
            quiesced: self.quiesced,
            quarantined: None,
        }
    }

    fn peer_status<E>(&self, cx: &Context<E>) -> Vec<PeerStatus> {
        let prs = self.raw.raft.prs();
        let mut peers: Vec<_> = prs
            .iter()
            .map(|(id, progress)| PeerStatus {
                replica: ReplicaId::from_raft_id(*id),
                voter: prs.conf().voters().contains(*id),
                matched: progress.matched,
                lag: self.last().saturating_sub(progress.matched),
                lagging: self.is_lagging(*id, cx),
                live: cx.is_up(*id) && !self.unheard.contains(id) && !self.is_stuck(*id),
                snapshot: progress.state == ProgressState::Snapshot,
                snapshot_percent: self.outgoing.get(&ReplicaId::from_raft_id(*id)).map(Outgoing::percent),
            })
            .collect();
        peers.sort_unstable_by_key(|peer| peer.replica);
        peers
    }
}

fn ticks(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}
