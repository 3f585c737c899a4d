//! Admin API types that report members which are much slower than their peers, and have therefore given up leading Raft
//! groups.

use serde::{Deserialize, Serialize};

/// In [`crate::Health::features`] of a broker that knows the setting `avoidSlowMembers`.
pub const SLOW_MEMBERS_FEATURE: &str = "avoidSlowMembers";

/// A slow member, as reported by itself or by a member that heard of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SlowMember {
    pub member: String,
    pub cause: SlowCause,
    /// The stats when the member was found slow: `a write takes 98.0 ms, compared with 0.4 ms on its peers`.
    pub detail: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SlowCause {
    Disk,
    Cpu,
    Network,
    /// One that only a newer broker knows.
    #[default]
    #[serde(other)]
    Unknown,
}

impl SlowCause {
    pub const KNOWN: [Self; 3] = [Self::Disk, Self::Cpu, Self::Network];

    /// As in JSON and in the labels of metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::Cpu => "cpu",
            Self::Network => "network",
            Self::Unknown => "unknown",
        }
    }

    pub fn advice(self) -> &'static str {
        match self {
            Self::Disk => "check the IOPS and throughput limits of its volume",
            Self::Cpu => "check its CPU limit, and what else runs on its node",
            Self::Network => "check the network of its node and zone",
            Self::Unknown => "check its log",
        }
    }
}
