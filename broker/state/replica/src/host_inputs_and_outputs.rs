//! The input and output types of [`crate::Host`], which runs a member's replicas of many Raft groups.

use bytes::Bytes;
use holdfast_journal::{Batch, Incarnation as JournalIncarnation, Location, RaftGroupKey, ReadError};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId, ReplicaId};

use crate::log::background_snapshot_codec::Encoding;
use crate::wire_messages::Envelope;

pub fn group_key(group: RaftGroupId, incarnation: Incarnation) -> RaftGroupKey {
    let incarnation = JournalIncarnation { counter: incarnation.counter, nonce: incarnation.nonce };
    RaftGroupKey { group: group.0, incarnation }
}

/// A new group, as the metadata describe it. All initial voters and learners create their replicas from the same
/// value. The value names the first leader, so that declaring a queue needs no election (docs/internals/decisions.md, "One Raft
/// group for each queue").
#[derive(Clone, Debug)]
pub struct RaftGroupSpec<M> {
    pub key: RaftGroupKey,
    /// The initial voters, never those of a later membership. Replicas that are added later join by
    /// [`crate::Host::join_group`].
    pub voters: Vec<MemberId>,
    pub learners: Vec<MemberId>,
    /// The voter that leads term 1 without an election. If `None`, the voters elect a leader.
    pub leader: Option<MemberId>,
    /// The machine's state before the first command, the same on every member.
    pub machine: M,
}

/// Identifies an entry of a Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryId {
    pub index: u64,
    pub term: u64,
}

/// The position of a proposed entry. Another entry may be applied at `index` instead. It then has another `term`, and
/// the proposal is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalId {
    pub index: u64,
    pub term: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CreateError {
    /// This member already has a group of this number, under this or another incarnation.
    #[error("group {} is already here under incarnation {}", .present.group, .present.incarnation.counter)]
    Exists { present: RaftGroupKey },
    /// This member is neither among the initial voters nor the learners.
    #[error("this member is not in the new group")]
    NotAMember,
    #[error("the chosen leader {leader} is not among the voters")]
    LeaderNotAVoter { leader: MemberId },
    #[error("a group needs at least one voter")]
    NoVoters,
}

/// The reason for a refused proposal. Nothing was appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    #[error("this member does not lead the group")]
    NotLeader {
        /// As far as this member knows.
        leader: Option<MemberId>,
    },
    /// Too many proposed bytes are not committed yet, or leadership is being handed over. Try again soon.
    #[error("the group is overloaded at the moment")]
    Busy,
    #[error("this member has no such group")]
    UnknownGroup,
    /// The replica takes no part in the group until it is repaired or copied again.
    #[error("this member's replica is quarantined")]
    Quarantined,
    /// The payload is empty, or begins with byte 255. This byte is reserved for the replica host's own entries.
    #[error("a payload must not be empty or begin with byte 255")]
    BadPayload,
    /// The previous membership change is not applied yet.
    #[error("another membership change is under way")]
    ChangePending,
    /// The change does not fit the present membership.
    #[error("{0}")]
    BadChange(String),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    #[error("this member does not lead the group")]
    NotLeader,
    #[error("member {0} is not a voter of the group")]
    NotAVoter(MemberId),
    #[error("member {0} does not answer")]
    NotLive(MemberId),
    #[error("the disk of member {0} is stalled")]
    DiskStalled(MemberId),
    #[error("member {to} lags {entries} entries behind")]
    Lagging { to: MemberId, entries: u64 },
    #[error("a membership change or a transfer is under way")]
    Busy,
}

/// One membership change. A change of at most one voter is simple (Raft §4.1). [`MembershipChange::Swap`] goes through
/// joint consensus (Raft §4.3). Until [`MembershipChange::LeaveJoint`], every decision then needs a majority of the old
/// *and* of the new voters.
///
/// A change is refused if less than a majority of the new voters are live and have nearly all committed entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a replica that gets the log but has no vote. Refused while its member has another replica of the group.
    AddLearner(ReplicaId),
    /// Makes a learner a voter. Refused while the learner lags.
    Promote(ReplicaId),
    /// Removes a voter or learner. A leader cannot remove itself: transfer leadership first.
    Remove(ReplicaId),
    /// Several changes in one step. The membership stays joint until [`MembershipChange::LeaveJoint`].
    Swap {
        /// Learners that become voters. Refused while they lag.
        promote: Vec<ReplicaId>,
        /// Voters that become learners.
        demote: Vec<ReplicaId>,
        /// Voters or learners to remove. They stay in the group until the joint membership is left.
        remove: Vec<ReplicaId>,
    },
    /// Ends a joint membership: the old voters no longer count.
    LeaveJoint,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    #[error("this member has no such group")]
    UnknownGroup,
    /// The entry was compacted, is not written yet, or holds no live message.
    #[error("there is no payload at index {0}")]
    NoPayload(u64),
    /// The payload is not in memory, and reading it would wait for the disk.
    #[error("the payload is on the disk")]
    OnDisk(Location),
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// An action that the caller must carry out. Actions of one kind must be carried out in order. A `Write` and a `Send`
/// need not wait for each other.
#[derive(Debug)]
pub enum HostOutput<E> {
    /// Send the envelope to the member. It may be lost, delayed, duplicated or reordered.
    Send { to: MemberId, envelope: Envelope },
    /// Hand the batch to the journal, in the order of these outputs.
    Write(Batch),
    /// Run the encoding on any thread, and pass the result to [`crate::Host::handle_encoded`].
    Encode(Encoding),
    /// The entry at this index was applied.
    Applied {
        group: RaftGroupId,
        index: u64,
        term: u64,
        /// Whether the effects may be carried out. This member then leads, has applied the first entry of its own term,
        /// and heard a majority within the election timeout.
        ///
        /// If false, the effects are for information only. The next leader derives from its machine which effects
        /// clients still need.
        leading: bool,
        effects: Vec<E>,
    },
    /// The group's leadership has changed, as far as this member knows. `me_leading` is true only after this member has
    /// applied the first entry of its own term. Its machine is then complete, and the caller can derive from it which
    /// effects clients still need.
    LeaderChanged { group: RaftGroupId, leader: Option<MemberId>, term: u64, me_leading: bool },
    /// A Raft snapshot at this index replaced the machine.
    SnapshotInstalled { group: RaftGroupId, index: u64 },
    /// The entry at this index changed the membership. For a joint membership, `voters` holds those of both halves.
    ///
    /// On the leader, the change may now be acted upon, for example by destroying a removed replica (see
    /// [`RaftGroupStatus::change_durable`]). On another member, the output means that its own replica will still know the
    /// change after a restart.
    MembershipChanged { group: RaftGroupId, index: u64, voters: Vec<ReplicaId>, learners: Vec<ReplicaId> },
    /// A peer sent an envelope of a later incarnation, or of a different incarnation with the same counter. Either this
    /// replica is outdated, or the two groups were created or recovered independently (docs/internals/decisions.md, "Identity and
    /// incarnation").
    OtherIncarnation { group: RaftGroupId, from: MemberId, theirs: Incarnation },
    /// Records of a running replica are damaged. The replica takes no part in the group until its peers have sent the
    /// records again.
    Repairing { group: RaftGroupId, why: String },
    /// A replica has recovered the records that its disk had lost, and takes part again. Its peers have sent `entries`
    /// of these records.
    Repaired { group: RaftGroupId, entries: usize },
    /// The replica's code panicked. The replica is about to start again from its disk.
    Panicked { group: RaftGroupId, why: String },
    /// The replica has started again after a panic.
    Rebuilt { group: RaftGroupId },
    /// The replica no longer takes part in the group, because its disk or its state cannot be trusted.
    Quarantined { group: RaftGroupId, why: String },
    /// The member's replica of a group that is led here has made no progress for [`crate::STUCK_AFTER`].
    Stuck { group: RaftGroupId, member: MemberId },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    /// In the pre-vote or the vote round.
    Candidate,
    Learner,
    /// A new replica whose first records are not durable yet.
    Forming,
    Quarantined,
}

/// One replica of a group, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub replica: ReplicaId,
    pub voter: bool,
    /// The last index that is known to be on the replica's disk.
    pub matched: u64,
    /// The number of entries that the replica lacks.
    pub lag: u64,
    /// The replica is too far behind to acknowledge a new entry within seconds, or its disk has stalled.
    pub lagging: bool,
    /// The replica's member is not suspected, and has answered since its last restart. The replica is not stuck.
    pub live: bool,
    /// A Raft snapshot is being sent to the replica.
    pub snapshot: bool,
    /// How much of that snapshot was sent.
    pub snapshot_percent: Option<u8>,
}

impl PeerStatus {
    /// Whether the replica could acknowledge a new entry within seconds.
    pub fn is_caught_up(&self) -> bool {
        self.live && !self.lagging
    }
}

/// The state of a group, as this member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftGroupStatus {
    pub key: RaftGroupKey,
    /// The generation of this member's replica. `None` if the replica is quarantined and too damaged to tell.
    pub generation: Option<u32>,
    pub role: Role,
    pub term: u64,
    pub leader: Option<MemberId>,
    /// This member leads, and has applied the first entry of its own term.
    pub me_leading: bool,
    pub commit: u64,
    pub applied: u64,
    pub last: u64,
    /// The log starts after this index.
    pub compacted: u64,
    /// The index of the last durable checkpoint.
    pub checkpoint: u64,
    /// The size of the payloads in the log.
    pub log_bytes: u64,
    /// Ascending. For a joint membership, the voters of both halves.
    pub voters: Vec<ReplicaId>,
    pub learners: Vec<ReplicaId>,
    pub joint: bool,
    /// The index of the last membership change that was applied; 0 for the initial membership.
    pub changed_at: u64,
    /// Whether it is safe to act on the change at `changed_at`, for example to destroy a removed replica. While this is
    /// false, the group may still need a removed replica, for its vote or for an entry that no other replica has.
    ///
    /// Only the leader's answer covers the whole group. On other members, the value only means that their own disk
    /// shows the change as committed.
    pub change_durable: bool,
    /// All replicas of the group, ascending, this replica included. Filled only on the leader.
    pub peers: Vec<PeerStatus>,
    pub quiesced: bool,
    pub quarantined: Option<String>,
}

impl RaftGroupStatus {
    /// Fields that only a running replica can fill are 0 or empty.
    pub(crate) fn quarantined(key: RaftGroupKey, generation: Option<u32>, why: &str) -> Self {
        RaftGroupStatus {
            key,
            generation,
            role: Role::Quarantined,
            term: 0,
            leader: None,
            me_leading: false,
            commit: 0,
            applied: 0,
            last: 0,
            compacted: 0,
            checkpoint: 0,
            log_bytes: 0,
            voters: Vec::new(),
            learners: Vec::new(),
            joint: false,
            changed_at: 0,
            change_durable: true,
            peers: Vec::new(),
            quiesced: false,
            quarantined: Some(why.to_owned()),
        }
    }
}

/// The first byte of payloads that the replica host writes for itself: membership changes.
pub(crate) const HOST_PAYLOAD: u8 = 0xff;

/// Tells whether a payload is a command for the machine. The replica host's own payloads never reach machines.
pub fn is_machine_payload(payload: &Bytes) -> bool {
    payload.first().is_some_and(|first| *first != HOST_PAYLOAD)
}

/// Sums over all groups of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogTotals {
    pub term: u64,
    pub commit: u64,
    pub last: u64,
    pub snapshot: u64,
}

/// The compacted part of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedLog {
    pub up_to: u64,
    /// The size of the payloads that are kept for their live messages.
    pub kept_bytes: u64,
    /// The size of the entries after `up_to`.
    pub tail_bytes: u64,
}
