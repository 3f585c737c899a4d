//! The types of the stats that members collect and exchange, and that the management API shows.
//!
//! | file | holds |
//! |---|---|
//! | `queues`, `clients`, `members`, `message_flow`, `shovels_and_federation`, `quotas`, `streams` | the stats of each of these |
//! | `extended_stats` | the stats that members of machine version 8 do not know |
//! | `memory_usage` | who holds what |
//! | `queue_inspection` | the unacknowledged messages and the message groups of a queue |
//! | `rate` | a count, and how fast it grows |

mod clients;
mod extended_stats;
mod members;
mod memory_usage;
mod message_flow;
mod queue_inspection;
mod queues;
mod quotas;
mod rate;
mod shovels_and_federation;
mod streams;

pub(crate) use clients::ConnectionCounts;
pub use clients::{ChannelDeliveries, ChannelPublishes, ChannelReport, ClientReport, ConsumerReport, SessionReport};
pub use extended_stats::{
    CertificateDetails, ClientDetails, ConsumerActivity, ConsumerDetails, Growth, MemberCounters, QueueUsage,
    SocketDetails, TlsDetails,
};
pub use holdfast_admin_types::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, NamedQueues,
    Promotion, Superseded,
};
pub use members::{MemberStats, RepairReport, ZoneRisk};
pub use memory_usage::{MemoryKind, OwnerMemoryUsage};
pub use message_flow::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd};
pub use queue_inspection::{Inspection, InspectionResult};
pub use queues::{ExchangeStats, LeaderQueueStats, SHOWN_BYTES, Sample, WaitingMessage};
pub use quotas::{QuotaUse, Tenant};
pub use rate::Rate;
pub use shovels_and_federation::{LinkReport, LinkTotals, OwnLink};
pub use streams::{LagSummary, ProducerStats, ReaderCounts, ReaderPosition, StreamDiskUsage};
