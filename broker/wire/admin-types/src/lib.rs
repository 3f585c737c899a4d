//! The request and response types of the brokers' admin API.
//!
//! The broker's engine fills some of them itself, so this crate has no I/O. `holdfast-admin` has the calls and the
//! client, and exports all of these types.
//!
//! Callers and brokers of different releases talk to each other:
//!
//! - A field of a reply is never renamed or removed. A field that an older broker does not send gets its default, and
//!   one that only a newer broker sends is ignored.
//! - Brokers refuse a body with an unknown field. So a new field of a body is left out unless it is set.

mod archive;
mod backup;
mod canary;
mod disk_capacity;
mod health;
mod live_settings;
mod membership;
mod memory_watermark;
mod offset_gap;
mod policies;
mod queues;
mod raft_groups;
mod recovery;
mod restore;
mod restore_from_archive;
mod slow_members;
mod standby_settings_comparison;
mod users;

pub use archive::{
    ArchiveBackup, ArchiveBackupRequest, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver,
    HandOverRequest, HandOverStage, NamedQueues, Promotion, Superseded,
};
pub use backup::{Barrier, BarrierRequest, BarrierTotals, Hold, HoldRenewal, Holds, MissingRaftGroup};
pub use canary::{CANARY_FEATURE, Canary, CanaryState};
pub use disk_capacity::{MemberData, SpaceShortage};
pub use health::{
    Alarm, CatchingUp, Failover, Health, KnownMember, MemberState, ProviderHealth, RaftGroupCounts, ZoneFault,
};
pub use live_settings::{CappedSetting, LIVE_SETTINGS_FILE, LiveLimits, LiveSettings, Reloaded, SettingsStatus};
pub use membership::{
    Bootstrap, ExpectedMember, ExpectedMembers, KnownMembers, Move, MoveState, Rebalance, Replication,
};
pub use memory_watermark::{WantedWatermark, Watermark};
pub use offset_gap::{InvalidOffsetGap, OFFSET_GAP_FEATURE, OffsetGap};
pub use policies::{ListedPolicy, Policies, Policy};
pub use queues::{ClosedQueues, Queue, QueueAction, QueueReplica, Queues};
pub use raft_groups::{Drain, Drained, RaftGroupInfo, RaftGroupList, Replica, StopImpact, Transfer};
pub use recovery::{
    ApprovalNeeded, Freeze, Frozen, PartDone, PartRequest, PlanRequest, PlannedCluster, PlannedPosition, PlannedQueue,
    PlannedRaftGroup, QueueRecovery, QueueRecoveryPlan, RawInventory, RecoveryPlan, begun_under,
};
pub use restore::{
    LostProgress, ReceivedFile, ReceivedFiles, RestoreId, RestoreProgress, RestoreState, StepDone, StreamsProgress,
};
pub use restore_from_archive::{ApplySourceRequest, SourceOrder, SourceProblem, SourceProgress, SourceStage, Until};
pub use slow_members::{SLOW_MEMBERS_FEATURE, SlowCause, SlowMember};
pub use standby_settings_comparison::{Profile, Profiles};
pub use users::{Credentials, Password, User, Users};
