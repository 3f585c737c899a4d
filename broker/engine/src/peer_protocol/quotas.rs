//! The messages in which members tell each other how much of each quota is in use.
//!
//! Nothing is sent while no quota is set. Messages carry current values rather than deltas, so the next one makes up
//! for one that is lost.

use std::collections::BTreeMap;

use holdfast_machines::ids::QueueId;
use holdfast_machines::{codec_enum, codec_struct};

use crate::stats::Tenant;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { messages: self.messages.saturating_add(other.messages), bytes: self.bytes.saturating_add(other.bytes) }
    }
}

/// Tenants with nothing to tell are left out.
pub(crate) type Amounts = BTreeMap<Tenant, Amount>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QuotaMessage {
    /// The rates that would fill the sender's buckets within one tick.
    Wanted { per_second: Amounts },
    /// What the sender's clients have published in the last seconds.
    Published { lately: Amounts },
    /// The sizes of queues that the sender leads.
    Stored { bytes: BTreeMap<QueueId, u64> },
    /// As `Wanted`, for read quotas. These exist from [`holdfast_machines::MachineVersion::CLIENT_QUOTAS`] on.
    ReadsWanted { per_second: Amounts },
    /// What the sender's clients have read in the last seconds.
    Read { lately: Amounts },
}

codec_struct! {
    Amount { messages, bytes }
}
codec_enum!(Tenant, "tenant" { 1 => Vhost { name }, 2 => User { name } });
codec_enum!(QuotaMessage, "message about quotas" {
    1 => Wanted { per_second },
    2 => Published { lately },
    3 => Stored { bytes },
    4 => ReadsWanted { per_second },
    5 => Read { lately },
});
