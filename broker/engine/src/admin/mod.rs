//! Carries out the requests of the admin API, whose types are in `api` and are exported here. `requests` carries them
//! out; `reports` and `queue_reports` build the answers that describe the cluster. `access` carries out the requests of
//! the management API. `gathering` asks the other members for data that only they have; `member_report` collects these
//! data, and `last_known` keeps their figures for a while. `zone_risks` finds what would stop without a zone, and
//! `zone_faults` puts this into words. `imported_bindings` recognises a binding that exists already, and
//! `conditional_delete` deletes a queue if it is empty or unused. `access_reports` describes users, virtual hosts and
//! permissions, and `link_parameters` lists what defines shovels and federation. `effort` tells the driver
//! which requests are much work, and `ask` which reply each request gets. `dry_run` makes changes in a copy of the
//! metadata. `stream_pages` checks a request for the messages of a stream, `stream_changes` trims one or moves a stored
//! offset, and `stream_watch` finds the lags of streams and the room that they take. `super_streams` checks the requests
//! that create and delete super streams. `canary` prepares the queue of this member's canary. `holdings` says
//! who holds what, and frees it. `steering` pauses and inspects a queue. `passwords` checks what is stored of a password.
//! `gate` finds a queue or stream for a user who has the permission.

mod access;
mod access_reports;
pub mod ask;
mod canary;
mod conditional_delete;
mod dry_run;
mod effort;
mod gate;
pub(crate) mod gathering;
mod holdings;
mod imported_bindings;
mod last_known;
mod link_parameters;
pub(crate) mod member_report;
mod message_paths;
mod passwords;
pub(crate) mod queue_reports;
mod reports;
pub(crate) mod requests;
mod steering;
mod stream_changes;
mod stream_pages;
mod stream_watch;
mod super_streams;
mod zone_faults;
mod zone_risks;

pub use crate::api::{
    AccessReport, AdminAction, AdminError, AdminErrorKind, AdminReply, AdminRequest, Alarm, Caller, ClientsReport,
    Declared, ExchangeDetail, ExpectedMember, Failover, GlobalParametersReport, GroupCounts, GroupReport, Health,
    KnownMember, ManagementAction, ManagementReply, MemberState, MemberStatus, MembersReport, MetadataCopy, MoveReport,
    MoveState, OwnQueue, PermissionRecord, PolicyReport, QueueAction, QueueDetail, QueueName, QueueReplica,
    QueueReport, RebalanceReport, ReplicaReport, UserCredentials, UserReport, VhostReport, VhostTotals, Vhosts, Which,
    ZoneFault,
};
pub use crate::api::{CanaryNeeds, CanaryReadiness, ShownMessage, StreamChange, StreamPage, StreamStart, WantedTopic};
pub use crate::figures::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, CertificateDetails, ChannelDeliveries,
    ChannelPlace, ChannelPublishes, ChannelReport, ClientDetails, ClientReport, ConsumerActivity, ConsumerDetails,
    ConsumerReport, ExchangeFigures, Growth, HandOver, HandOverStage, LinkReport, LinkSums, MemberCounters,
    MemberFigures, MessagePaths, NamedQueues, OwnLink, PathDeliveries, PathEnd, Promotion, QueueFigures, QueueUsage,
    Rate, RepairReport, SHOWN_BYTES, Sample, SocketDetails, Superseded, TlsDetails, WaitingMessage, ZoneRisk,
};
pub use crate::figures::{
    Findings, Held, Holding, Inspection, LagSums, ProducerStats, QuotaUse, ReaderPlace, SessionReport, StreamRoom,
    Tenant,
};
pub use ask::Ask;
pub use dry_run::DryRun;
pub use effort::Effort;
pub use holdfast_queue::queue::{NamedConsumer, StreamSummary};
