//! Handles the requests of the admin API and of the RabbitMQ-compatible management API.
//!
//! The request types are in `api` and are exported here. `requests` carries them out; `reports` and
//! `queue_and_policy_reports` build the responses that describe the cluster. `management_requests` carries out the
//! requests of the management API. `scatter_gather` asks the other members for data that only they have;
//! `queue_and_client_stats` collects these data, and `last_known_member_stats` keeps their stats for a while.
//! `zone_risks` finds what would stop without a zone, and `zone_risk_text` puts this into words.
//! `match_imported_bindings` recognises a binding that exists already, and `conditional_delete` deletes a queue if it
//! is empty or unused. `access_reports` describes users, virtual hosts and permissions, and
//! `list_runtime_parameters` lists what defines shovels and federation. `request_cost` tells the driver which
//! requests are much work, and `request_reply_pairs` which reply each request gets. `import_dry_run` makes changes in a
//! copy of the metadata. `browse_stream` checks a request for the messages of a stream, `stream_trim_and_offsets` trims
//! one or moves a stored offset, and `stream_disk_and_lag` finds the lags of streams and the disk space that they take.
//! `super_streams_and_topics` checks the requests that create and delete super streams. `canary_queues` prepares the
//! queue of this member's canary. `memory_by_tenant` reports memory by owner, and frees it. `pause_and_inspect_queue`
//! pauses and inspects a queue. `storable_password_hashes` checks what is stored of a password.
//! `authorize_queue_access` looks up a queue and checks the user's permission. `message_flow_report` reports the paths
//! from publishers to consumers, and `login_counts` a member's logins. `kafka_acls` lists and changes ACLs.
//! `list_topics` lists Kafka topics. `capacity_for_moves` tells a move how much its target queues take.
//! `jobs` checks, starts, resumes and cancels jobs, and searches queues.

mod access_reports;
mod authorize_queue_access;
pub(crate) mod availability;
mod browse_stream;
mod canary_queues;
mod capacity_for_moves;
mod conditional_delete;
mod import_dry_run;
mod jobs;
mod kafka_acls;
mod last_known_member_stats;
mod list_runtime_parameters;
mod list_topics;
mod login_counts;
mod management_requests;
mod match_imported_bindings;
mod memory_by_tenant;
mod message_flow_report;
mod pause_and_inspect_queue;
pub(crate) mod queue_and_client_stats;
pub(crate) mod queue_and_policy_reports;
pub(crate) mod rankings;
mod reports;
mod request_cost;
pub mod request_reply_pairs;
pub(crate) mod requests;
pub(crate) mod scatter_gather;
mod storable_password_hashes;
pub(crate) mod stream_disk_and_lag;
mod stream_trim_and_offsets;
mod super_streams_and_topics;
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
pub use crate::api::{AclRecord, JobRequest};
pub use crate::api::{
    CanaryNeeds, CanaryReadiness, DesiredTopic, MoveRoute, PartitionStream, StreamChange, StreamPage,
    StreamPageMessage, StreamStart, TopicLayout,
};
pub use crate::findings::next_steps::close_connection_command;
pub use crate::findings::settings::{FINDINGS_PARAMETER, FindingSettings, InvalidFindingSettings};
pub use crate::kafka::KAFKA_GROUP_PREFIX;
pub use crate::stats::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, CertificateDetails, ChannelDeliveries,
    ChannelPlace, ChannelPublishes, ChannelReport, ClientDetails, ClientReport, ConsumerActivity, ConsumerDetails,
    ConsumerReport, ExchangeStats, Growth, HandOver, HandOverStage, LeaderQueueStats, LinkReport, LinkTotals,
    LoginCounts, LoginReport, MemberCounters, MemberResources, MemberStats, MessagePaths, NamedQueues, OwnLink,
    PathDeliveries, PathEnd, ProcessStats, Promotion, QueueUsage, Rate, RepairReport, SHOWN_BYTES, Sample,
    SocketDetails, Superseded, ThreadStats, TlsDetails, Uncommitted, WaitingMessage, ZoneRisk,
};
pub use crate::stats::{FindRequest, FoundMessage, FoundPage, JobReport, JobWait, RateLimitedDelivery, UnfinishedJob};
pub use crate::stats::{Finding, FindingClient, FindingKind, FindingObject, FindingSeverity, HoldReason, ObjectType};
pub use crate::stats::{
    Inspection, InspectionResult, LagSummary, MemoryKind, OwnerMemoryUsage, ProducerStats, QuotaUse, ReaderPosition,
    SessionReport, StreamDiskUsage, Tenant,
};
pub use holdfast_machines::queue::{NamedConsumer, StreamSummary};
pub use import_dry_run::DryRun;
pub use request_cost::RequestCost;
pub use request_reply_pairs::TypedRequest;
