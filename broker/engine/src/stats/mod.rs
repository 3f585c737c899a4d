//! The types of the stats that members collect and exchange, and that the management API shows.
//!
//! | file | holds |
//! |---|---|
//! | `queues_and_exchanges`, `client_report_types`, `member_stats_types`, `message_flow_types`, `shovels_and_federation`, `quotas`, `streams` | the stats of each of these |
//! | `version_gated_stats` | the stats that members of machine version 8 do not know |
//! | `client_memory_usage` | who holds what |
//! | `queue_inspection_types` | the unacknowledged messages and the message groups of a queue |
//! | `findings`, `hold_reason` | what is in trouble; why a client is slowed or blocked |
//! | `per_protocol` | a value for each protocol |
//! | `rate` | a count, and how fast it grows |

mod client_memory_usage;
mod client_report_types;
mod findings;
mod hold_reason;
mod jobs_and_searches;
mod member_stats_types;
mod message_flow_types;
mod per_protocol;
mod queue_inspection_types;
mod queues_and_exchanges;
mod quotas;
mod rate;
mod shovels_and_federation;
mod streams;
mod version_gated_stats;

pub use client_memory_usage::{MemoryKind, OwnerMemoryUsage};
pub(crate) use client_report_types::ConnectionCounts;
pub use client_report_types::{
    ChannelDeliveries, ChannelPublishes, ChannelReport, ClientReport, ConsumerReport, SessionReport,
};
pub use findings::{Finding, FindingClient, FindingKind, FindingObject, FindingSeverity, ObjectType};
pub use hold_reason::HoldReason;
pub use holdfast_admin_types::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, NamedQueues,
    Promotion, Superseded,
};
pub use jobs_and_searches::{
    FindRequest, FoundMessage, FoundPage, JobReport, JobWait, RateLimitedDelivery, UnfinishedJob,
};
pub use member_stats_types::{LoginCounts, LoginReport, MemberStats, RepairReport, ZoneRisk};
pub use message_flow_types::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd};
pub use per_protocol::{ClientProtocol, PerProtocol};
pub use queue_inspection_types::{Inspection, InspectionResult};
pub use queues_and_exchanges::{ExchangeStats, LeaderQueueStats, SHOWN_BYTES, Sample, WaitingMessage};
pub use quotas::{QuotaUse, Tenant};
pub use rate::Rate;
pub use shovels_and_federation::{LinkReport, LinkTotals, OwnLink};
pub use streams::{LagSummary, ProducerStats, ReaderCounts, ReaderPosition, StreamDiskUsage};
pub use version_gated_stats::{
    CertificateDetails, ClientDetails, ConsumerActivity, ConsumerDetails, Growth, MemberCounters, MemberResources,
    ProcessStats, QueueUsage, SocketDetails, ThreadStats, TlsDetails, Uncommitted,
};
