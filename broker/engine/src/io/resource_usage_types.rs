//! The type for measurements of CPU and disk usage, which the server passes as input to the broker's deterministic
//! core.

/// What the process has used since the last report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResourceUsage {
    pub cpu_millicores: u64,
    /// The CPU limit of its container, if it has one.
    pub cpu_limit_millicores: Option<u64>,
    /// The finished writes of the journal.
    pub writes: u64,
    /// Their mean time with the sync, without the wait for earlier writes.
    pub write_us: u64,
    /// Read from the disk and written to it.
    pub disk_bytes_per_second: u64,
    /// The garbage that the journal has now.
    pub reclaimable_bytes: u64,
    /// The rest of the journal.
    pub live_bytes: u64,
}
