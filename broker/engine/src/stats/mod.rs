//! The types of the stats that members collect and exchange, and that the management API shows.
//!
//! | file | holds |
//! |---|---|
//! | `queues`, `clients`, `members`, `message_paths`, `links`, `quotas`, `streams` | the stats of each of these |
//! | `report_details` | the stats that members of machine version 8 do not know |
//! | `memory_usage` | who holds what |
//! | `queue_inspection` | the unacknowledged messages and the message groups of a queue |
//! | `rate` | a count, and how fast it grows |

mod clients;
mod links;
mod members;
mod memory_usage;
mod message_paths;
mod queue_inspection;
mod queues;
mod quotas;
mod rate;
mod report_details;
mod streams;

pub(crate) use clients::ConnectionCounts;
pub use clients::{ChannelDeliveries, ChannelPublishes, ChannelReport, ClientReport, ConsumerReport, SessionReport};
pub use holdfast_admin_types::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, NamedQueues,
    Promotion, Superseded,
};
pub use links::{LinkReport, LinkTotals, OwnLink};
pub use members::{MemberStats, RepairReport, ZoneRisk};
pub use memory_usage::{MemoryKind, OwnerMemoryUsage};
pub use message_paths::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd};
pub use queue_inspection::{Inspection, InspectionResult};
pub use queues::{ExchangeStats, LeaderQueueStats, SHOWN_BYTES, Sample, WaitingMessage};
pub use quotas::{QuotaUse, Tenant};
pub use rate::Rate;
pub use report_details::{
    CertificateDetails, ClientDetails, ConsumerActivity, ConsumerDetails, Growth, MemberCounters, QueueUsage,
    SocketDetails, TlsDetails,
};
pub use streams::{LagSummary, ProducerStats, ReaderCounts, ReaderPosition, StreamDiskUsage};
