//! The request, reply and error types of the admin API.
//!
//! The HTTP layer maps them to paths and JSON. To add a request, begin with an [`AdminAction`] here. `admin` carries
//! the requests out, and exports the types.
//!
//! | file | holds |
//! |---|---|
//! | `management` | the requests and replies of the management API |
//! | `backup_barrier` | the request for a backup's cut, and its result |
//! | `queue_recovery_types` | the plan for a forced recovery of queues |
//! | `stream_management_types` | messages of a stream, as people see them |
//! | `alarm_types` | the alarms of a member |

pub(crate) mod alarm_types;
pub(crate) mod backup_barrier;
mod management;
pub(crate) mod queue_recovery_types;
mod stream_management_types;

use holdfast_admin_types::LostProgress;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::RestoreStep;
use holdfast_machines::meta::{EffectivePolicy, NewPolicy, PolicyKind};
use holdfast_machines::queue::LostBatch;

use crate::stats::{ArchiveBackup, ArchiveStatus};
use backup_barrier::{BarrierReport, BarrierRequest};
use queue_recovery_types::{QueuePlan, QueueScope};

pub use holdfast_admin_types::{
    Alarm, Failover, Health, KnownMember, MemberState, Move as MoveReport, MoveState, QueueReplica, RaftGroupCounts,
    RaftGroupInfo as GroupReport, Rebalance as RebalanceReport, Replica as ReplicaReport, ZoneFault,
};
pub use holdfast_machines::meta::ExpectedMember;
pub use holdfast_machines::queue::StreamStart;
pub use stream_management_types::{StreamChange, StreamPage, StreamPageMessage};

pub use management::{
    AccessReport, AclRecord, Caller, ClientsReport, DesiredTopic, ExchangeDetail, GlobalParametersReport,
    ImportedObject, JobRequest, ManagementAction, ManagementReply, MemberStatus, MembersReport, MetadataCopy,
    MoveRoute, NameSelector, OwnQueue, PartitionStream, PermissionRecord, QueueDetail, QueueName, TopicLayout,
    VhostReport, VhostTotals, Vhosts,
};

/// A user with a hashed password (PHC string).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserCredentials {
    pub name: String,
    pub password_hash: String,
}

/// One request. `token` is the value of `X-Holdfast-Token`, if the request had one: a member refuses an operator whose
/// successor has already sent a higher one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminRequest {
    pub token: Option<u64>,
    pub action: AdminAction,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminAction {
    /// `GET /v1/health`.
    Health,
    /// `POST /v1/bootstrap`. Repeating it with the same cluster id does no harm.
    Bootstrap {
        cluster_id: String,
        members: Vec<ExpectedMember>,
        user: UserCredentials,
        default_replication_factor: u8,
        /// For queues without a policy: the minimum number of copies before a message is confirmed; 0 means a majority.
        default_min_in_sync_replicas: u8,
    },
    /// `GET /v1/groups`.
    Groups { limit: usize },
    /// `POST /v1/groups/{id}/transfer`.
    Transfer { group: RaftGroupId, to: String },
    /// `POST /v1/drain-leaders`. Answered when this member leads no group any more, or at the deadline.
    DrainLeaders { deadline_ms: u64 },
    /// `POST /v1/diverged/discard`.
    DiscardDiverged,
    /// Returns whether this member's canary can probe now.
    CanaryReadiness { needs: CanaryNeeds },
    /// Gives the canary the queues that it needs, led by this member, and deletes those that it does not need.
    PrepareCanary { needs: CanaryNeeds },
    /// Ends [`crate::MemberConfig::holds_version`].
    ReleaseMachineVersion,
    /// `PUT /v1/users/{name}`. A new user becomes an administrator, and a known user keeps its tags. A user without any
    /// permissions gets all permissions in `/`.
    PutUser(UserCredentials),
    /// `GET /v1/users`.
    Users,
    /// `DELETE /v1/users/{name}`. The user's connections to this member are closed. Other members close theirs as soon
    /// as they have applied the change.
    DeleteUser { name: String },
    /// `GET /v1/members`.
    Members,
    /// `PUT /v1/replication` with `defaultMinInSyncReplicas`: changes this default, for queues without a policy.
    PutReplication { default_min_in_sync_replicas: u8 },
    /// `PUT /v1/replication` with `defaultReplicationFactor`: changes the number of replicas of queues without a
    /// policy.
    PutReplicationFactor { replicas: u8 },
    /// `PUT /v1/policies/{vhost}/{name}` and `/v1/operator-policies/{vhost}/{name}`.
    PutPolicy { kind: PolicyKind, vhost: String, name: String, policy: NewPolicy },
    /// `DELETE` on the paths of [`AdminAction::PutPolicy`].
    DeletePolicy { kind: PolicyKind, vhost: String, name: String },
    /// `GET /v1/policies` and `/v1/operator-policies`.
    Policies { kind: PolicyKind },
    /// `GET /v1/queues`.
    Queues { limit: usize },
    /// `POST /v1/queues/{vhost}/{name}/actions`.
    QueueAction { vhost: String, name: String, action: QueueAction },
    /// `PUT /v1/members`: replaces the list of expected members.
    PutMembers { members: Vec<ExpectedMember> },
    /// `DELETE /v1/members/{name}`: asks a member to leave. The contract:
    ///
    /// - The answer `{}` means that the request is in the metadata. The member is removed from the list of expected
    ///   members and gets no new replicas. Its leaderships and then its replicas move to others, a few groups at a
    ///   time. The member keeps serving clients meanwhile.
    /// - The member has left when it is no longer among `members` in `GET /v1/health` of any other member. From then
    ///   on, the others refuse its process. Stop the process, and only then delete its volume.
    /// - `GET /v1/rebalance` shows the progress and what blocks it (`leaving`, `moves`).
    /// - 409 means a refusal, with the group and the reason: a group would have too few voters left, or no majority
    ///   that answers. A refused request changes nothing.
    /// - Repeating the request does no harm. The request cannot be revoked. A blank disk may join under the member's
    ///   name once this name is in the list of expected members again. 404 means that there is no such member (any
    ///   more).
    RemoveMember { name: String },
    /// `GET /v1/rebalance`: which groups are changing their replicas. Only the leader of group 0 knows this. Other
    /// members answer 503 and name the leader in the hint (it is `metadataLeader` of `GET /v1/health`).
    Rebalance,
    /// `POST /v1/backup/barriers`: makes a consistent cut through all groups, and makes every member keep the files
    /// that belong to the cut. Answered when all members keep them.
    Barrier(BarrierRequest),
    /// `POST /v1/recovery/queues/plan`, and with the plan's hash `POST /v1/recovery/queues/apply`: recovers queues
    /// whose groups have lost their majority for good, while the metadata still have a majority.
    RecoverQueues { scope: QueueScope, plan_hash: Option<String> },
    /// `DELETE /v1/queues/{vhost}/{name}`: deletes the queue with its messages, even if its group has no majority.
    DeleteQueue { vhost: String, name: String },
    /// `POST /v1/restore-in-place`: one step of a restore into this running cluster.
    RestoreStep(Box<RestoreStep>),
    /// `POST /v1/lost-messages`: appends messages that a failover has lost to their queue.
    AppendLost { batch: LostBatch },
    /// `GET /v1/archive`.
    ArchiveStatus,
    /// `PUT /v1/archive/backups/{name}`: begins a backup, or says how far it is. Only the leader of group 0 can answer
    /// this and the next request.
    ArchiveBackup { name: String, allow_partial: bool },
    /// `DELETE /v1/archive/backups/{name}`. Answered once the store no longer keeps the backup.
    ReleaseArchiveBackup { name: String },
    /// `PUT /v1/archive/hand-over`: begins the hand-over with this id; without an id, takes the present one back.
    /// Answered once the metadata have the request.
    HandOver { id: Option<String> },
    /// `GET /v1/restore-in-place/…`: which restore has created a queue or, with an empty name, a virtual host.
    RestoreId { vhost: String, name: String },
    /// A request of the management API.
    Manage(ManagementAction),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminReply {
    CanaryReadiness(CanaryReadiness),
    Health(Box<Health>),
    /// The request took effect, or a transfer was started.
    Done,
    Groups(Vec<GroupReport>),
    Policies(Vec<PolicyReport>),
    Queues(Vec<QueueReport>),
    /// Sorted by name.
    Users(Vec<UserReport>),
    Members(Vec<KnownMember>),
    /// The number of leaderships that this member still has.
    Drained {
        remaining: usize,
    },
    Rebalance(Box<RebalanceReport>),
    Barrier(Box<BarrierReport>),
    QueuePlan(Box<QueuePlan>),
    /// The progress of a queue's restore into the running cluster.
    InPlace {
        /// The number of messages that the queue has so far. 0 if the restore is complete, because clients use the
        /// queue from then on.
        messages: u64,
        complete: bool,
    },
    Archive(Box<ArchiveStatus>),
    ArchiveBackup(Box<ArchiveBackup>),
    RestoreId(String),
    StreamsProgress(Box<holdfast_admin_types::StreamsProgress>),
    LostProgress(Box<LostProgress>),
    Management(Box<ManagementReply>),
}

/// The answer to a request that was refused or failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminError {
    pub kind: AdminErrorKind,
    /// A sentence that says what went wrong.
    pub error: String,
    /// A sentence that says what to do about it, or an empty text.
    pub hint: String,
}

impl AdminError {
    pub(crate) const NO_LEADER: &str = "the queue has no leader now";
    pub(crate) const SILENT_LEADER: &str = "the queue's leader has not answered";

    /// Whether the request has changed nothing, and may succeed once its queue has elected a leader.
    pub fn lacks_leader(&self) -> bool {
        [Self::NO_LEADER, Self::SILENT_LEADER].contains(&self.error.as_str())
    }
}

pub(crate) fn refused(kind: AdminErrorKind, error: impl Into<String>, hint: &str) -> AdminError {
    AdminError { kind, error: error.into(), hint: hint.to_owned() }
}

/// The kinds of failure, by HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdminErrorKind {
    /// 400
    BadRequest,
    /// 400, for lack of a permission.
    Denied,
    /// 404
    NotFound,
    /// 409: for example, the member belongs to another cluster, or the token is outdated.
    Conflict,
    /// 503: no quorum, not started, or no answer in time. The request may be repeated.
    Unavailable,
}

/// One user of `GET /v1/users`, without the password's hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserReport {
    pub name: String,
    pub tags: Vec<String>,
    /// The virtual hosts in which the user has permissions.
    pub vhosts: Vec<String>,
}

/// One policy of `GET /v1/policies`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyReport {
    pub vhost: String,
    pub name: String,
    pub policy: NewPolicy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueAction {
    /// Copies all messages to the replicas that synchronise only on request (`ha-sync-mode: manual`).
    Sync,
    /// Cancels `Sync`: replicas that are not synchronised yet wait for the next request.
    CancelSync,
}

/// One queue of `GET /v1/queues`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueReport {
    pub vhost: String,
    pub name: String,
    /// `None` for a transient queue.
    pub group: Option<RaftGroupId>,
    /// The effective policy, if any policy matches the queue.
    pub policy: Option<EffectivePolicy>,
    /// The member that leads the queue, or that holds a transient queue.
    pub leader: Option<String>,
    /// The number of voters that the queue should have.
    pub replicas_wanted: usize,
    /// The minimum number of copies before a message is confirmed; 0 means a majority.
    pub min_in_sync_replicas: u32,
    pub replicas: Vec<QueueReplica>,
    /// The members to which the queue's replicas will move.
    pub moving_to: Vec<String>,
    /// The members that should also have a replica, but copy the queue only on request (`ha-sync-mode: manual`).
    pub unsynchronised: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CanaryReadiness {
    /// The member is not meant to serve clients now, for this reason.
    Idle(&'static str),
    /// This alarm blocks all publishers.
    Blocked(&'static str),
    /// [`AdminAction::PrepareCanary`] is needed first.
    Unprepared,
    /// The cluster has this version, which decides what can be probed.
    Ready(holdfast_machines::MachineVersion),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CanaryNeeds {
    /// The member runs no canary.
    Nothing,
    Queue,
    /// The member has a listener for Kafka clients.
    QueueAndTopic,
}

impl From<Box<holdfast_access::Denial>> for AdminError {
    fn from(denial: Box<holdfast_access::Denial>) -> Self {
        refused(AdminErrorKind::Denied, denial.to_string(), "")
    }
}
