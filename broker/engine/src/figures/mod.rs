//! The figures that the parts count, that members tell each other, and that the management API shows.
//!
//! | file | holds |
//! |---|---|
//! | `queues`, `clients`, `members`, `paths`, `links`, `quotas`, `streams` | the figures of each of these |
//! | `details` | the figures that members of machine version 8 do not know |
//! | `holdings` | who holds what |
//! | `inspections` | the unacknowledged messages and the message groups of a queue |
//! | `rate` | a count, and how fast it grows |

mod clients;
mod details;
mod holdings;
mod inspections;
mod links;
mod members;
mod paths;
mod queues;
mod quotas;
mod rate;
mod streams;

pub(crate) use clients::Uses;
pub use clients::{ChannelDeliveries, ChannelPublishes, ChannelReport, ClientReport, ConsumerReport, SessionReport};
pub use details::{
    CertificateDetails, ClientDetails, ConsumerActivity, ConsumerDetails, Growth, MemberCounters, QueueUsage,
    SocketDetails, TlsDetails,
};
pub use holdfast_admin_types::{
    ArchiveBackup, ArchiveGap, ArchivePoint, ArchiveState, ArchiveStatus, HandOver, HandOverStage, NamedQueues,
    Promotion, Superseded,
};
pub use holdings::{Held, Holding};
pub use inspections::{Findings, Inspection};
pub use links::{LinkReport, LinkSums, OwnLink};
pub use members::{MemberFigures, RepairReport, ZoneRisk};
pub use paths::{ChannelPlace, MessagePaths, PathDeliveries, PathEnd};
pub use queues::{ExchangeFigures, QueueFigures, SHOWN_BYTES, Sample, WaitingMessage};
pub use quotas::{QuotaUse, Tenant};
pub use rate::Rate;
pub use streams::{LagSums, ProducerStats, ReaderCounts, ReaderPlace, StreamRoom};
