//! Admin API types for the members' disk usage, and for shortages of space that block replica moves.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberData {
    pub member: String,
    /// The size of the messages in all its replicas.
    pub replica_bytes: u64,
}

/// A volume that is too small for replicas which can go nowhere else.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SpaceShortage {
    pub member: String,
    pub missing_bytes: u64,
    /// The size of its file system when these bytes were missing.
    pub volume_bytes: u64,
}

impl SpaceShortage {
    /// None if there is no shortage.
    pub fn describe(all: &[Self]) -> Option<String> {
        let one = |it: &Self| format!("the volume of '{}' lacks {} MiB", it.member, it.missing_bytes.div_ceil(1 << 20));
        (!all.is_empty()).then(|| all.iter().map(one).collect::<Vec<_>>().join(", "))
    }
}
