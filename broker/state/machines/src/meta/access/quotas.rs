//! Stores the storage quotas of virtual hosts, and the rate quotas of virtual hosts and users.
//!
//! The members that clients are connected to (gateways) enforce them.

/// They hold for all members together, and exist from [`crate::MachineVersion::QUOTAS`] on. `None` = no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quotas {
    /// Only virtual hosts have it. Replicas do not count.
    pub stored_bytes: Option<u64>,
    pub bytes_per_second: Option<u64>,
    pub messages_per_second: Option<u64>,
    /// From [`crate::MachineVersion::CLIENT_QUOTAS`] on.
    pub read_bytes_per_second: Option<u64>,
}

impl Quotas {
    /// The names of the limits in the management API, metrics and logs.
    pub const STORED_BYTES: &str = "max-stored-bytes";
    pub const BYTE_RATE: &str = "max-publish-bytes-per-second";
    pub const MESSAGE_RATE: &str = "max-publish-messages-per-second";
    pub const READ_RATE: &str = "max-read-bytes-per-second";

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
