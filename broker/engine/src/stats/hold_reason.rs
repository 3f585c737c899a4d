//! The reasons for which a member slows or blocks a client.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldReason {
    MemoryAlarm,
    DiskSpace,
    TransientQueues,
    StorageQuota,
    RateQuota,
    /// The member has no lease of the metadata.
    NoQuorum,
    /// A queue has not stored the client's earlier messages yet.
    SlowQueue,
    FanOut,
    UnreadOutput,
    UnconfirmedMessages,
    PendingRequests,
}

impl HoldReason {
    pub const ALL: [Self; 11] = [
        Self::MemoryAlarm,
        Self::DiskSpace,
        Self::TransientQueues,
        Self::StorageQuota,
        Self::RateQuota,
        Self::NoQuorum,
        Self::SlowQueue,
        Self::FanOut,
        Self::UnreadOutput,
        Self::UnconfirmedMessages,
        Self::PendingRequests,
    ];

    /// In metrics and the management API.
    pub fn name(self) -> &'static str {
        match self {
            Self::MemoryAlarm => "memory-alarm",
            Self::DiskSpace => "disk-space",
            Self::TransientQueues => "transient-queues",
            Self::StorageQuota => "storage-quota",
            Self::RateQuota => "rate-quota",
            Self::NoQuorum => "no-quorum",
            Self::SlowQueue => "slow-queue",
            Self::FanOut => "fan-out",
            Self::UnreadOutput => "unread-output",
            Self::UnconfirmedMessages => "unconfirmed-messages",
            Self::PendingRequests => "pending-requests",
        }
    }
}
