//! Handles the requests of the admin API, whose types are in `api` and are exported here. `requests` carries them out;
//! `reports` and `queue_reports` build the responses that describe the cluster. `management_requests` carries out the
//! requests of the management API. `scatter_gather` asks the other members for data that only they have;
//! `member_report` collects these data, and `stats_cache` keeps their stats for a while. `zone_risks` finds what would
//! stop without a zone, and `zone_risk_text` puts this into words. `imported_bindings` recognises a binding that exists
//! already, and `conditional_delete` deletes a queue if it is empty or unused. `access_reports` describes users,
//! virtual hosts and permissions, and `link_parameters` lists what defines shovels and federation. `request_cost` tells
//! the driver which requests are much work, and `typed_request` which reply each request gets. `dry_run` makes changes
//! in a copy of the metadata. `stream_pages` checks a request for the messages of a stream, `stream_changes` trims one
//! or moves a stored offset, and `stream_monitor` finds the lags of streams and the disk space that they take.
//! `super_streams` checks the requests that create and delete super streams. `canary` prepares the queue of this
//! member's canary. `memory_usage` reports memory by owner, and frees it. `message_operations` pauses and inspects a
//! queue. `passwords` checks what is stored of a password.

mod access_reports;
mod canary;
mod conditional_delete;
mod dry_run;
mod gate;
mod imported_bindings;
mod link_parameters;
mod management_requests;
pub(crate) mod member_report;
mod memory_usage;
mod message_operations;
mod message_paths;
mod passwords;
pub(crate) mod queue_reports;
mod reports;
mod request_cost;
pub(crate) mod requests;
pub(crate) mod scatter_gather;
mod stats_cache;
mod stream_changes;
mod stream_monitor;
mod stream_pages;
mod super_streams;
pub mod typed_request;
mod zone_risk_text;
mod zone_risks;

pub use crate::api::{
    AccessReport, AdminAction, AdminError, AdminErrorKind, AdminReply, AdminRequest, Alarm, Caller, ClientsReport,
    ExchangeDetail, ExpectedMember, Failover, GlobalParametersReport, GroupReport, Health, ImportedObject, KnownMember,
    ManagementAction, ManagementReply, MemberState, MemberStatus, MembersReport, MetadataCopy, MoveReport, MoveState,
    NameSelector, OwnQueue, PermissionRecord, PolicyReport, QueueAction, QueueDetail, QueueName, QueueReplica,
    QueueReport, RaftGroupCounts, RebalanceReport, ReplicaReport, UserCredentials, UserReport, VhostReport,
    VhostTotals, Vhosts, ZoneFault,
};
pub use crate::api::{
    CanaryNeeds, CanaryReadiness, DesiredTopic, StreamChange, StreamPage, StreamPageMessage, StreamStart,
};
pub use crate::stats::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, CertificateDetails, ChannelDeliveries,
    ChannelPlace, ChannelPublishes, ChannelReport, ClientDetails, ClientReport, ConsumerActivity, ConsumerDetails,
    ConsumerReport, ExchangeStats, Growth, HandOver, HandOverStage, LeaderQueueStats, LinkReport, LinkTotals,
    MemberCounters, MemberStats, MessagePaths, NamedQueues, OwnLink, PathDeliveries, PathEnd, Promotion, QueueUsage,
    Rate, RepairReport, SHOWN_BYTES, Sample, SocketDetails, Superseded, TlsDetails, WaitingMessage, ZoneRisk,
};
pub use crate::stats::{
    Inspection, InspectionResult, LagSummary, MemoryKind, OwnerMemoryUsage, ProducerStats, QuotaUse, ReaderPosition,
    SessionReport, StreamDiskUsage, Tenant,
};
pub use dry_run::DryRun;
pub use holdfast_machines::queue::{NamedConsumer, StreamSummary};
pub use request_cost::RequestCost;
pub use typed_request::TypedRequest;
