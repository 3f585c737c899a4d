//! The types of the stats that members collect and exchange, and that the management API shows.
//!
//! | file | holds |
//! |---|---|
//! | `queues_and_exchanges`, `clients`, `members`, `message_flow`, `shovels_and_federation`, `quotas`, `streams` | the stats of each of these |
//! | `version_gated_stats` | the stats that members of machine version 8 do not know |
//! | `client_memory_usage` | who holds what |
//! | `unacked_and_message_groups` | the unacknowledged messages and the message groups of a queue |
//! | `rate` | a count, and how fast it grows |

mod client_memory_usage;
mod clients;
mod members;
mod message_flow;
mod queues_and_exchanges;
mod quotas;
mod rate;
mod shovels_and_federation;
mod streams;
mod unacked_and_message_groups;
mod version_gated_stats;

pub use client_memory_usage::{MemoryKind, OwnerMemoryUsage};
pub(crate) use clients::ConnectionCounts;
pub use clients::{ChannelDeliveries, ChannelPublishes, ChannelReport, ClientReport, ConsumerReport, SessionReport};
pub use holdfast_admin_types::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, NamedQueues,
    Promotion, Superseded,
};
pub use members::{MemberStats, RepairReport, ZoneRisk};
pub use message_flow::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd};
pub use queues_and_exchanges::{ExchangeStats, LeaderQueueStats, SHOWN_BYTES, Sample, WaitingMessage};
pub use quotas::{QuotaUse, Tenant};
pub use rate::Rate;
pub use shovels_and_federation::{LinkReport, LinkTotals, OwnLink};
pub use streams::{LagSummary, ProducerStats, ReaderCounts, ReaderPosition, StreamDiskUsage};
pub use unacked_and_message_groups::{Inspection, InspectionResult};
pub use version_gated_stats::{
    CertificateDetails, ClientDetails, ConsumerActivity, ConsumerDetails, Growth, MemberCounters, QueueUsage,
    SocketDetails, TlsDetails,
};
