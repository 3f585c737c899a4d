//! The types for the stats that members report about themselves and about the replicas of their Raft groups.

use crate::stats::streams::StreamDiskUsage;

/// The stats that a member reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStats {
    /// The number of groups that the member leads, and of groups that have a replica on it.
    pub leading: u64,
    pub replicas: u64,
    /// Members whose copies of queues led here are far behind or do not answer, with the number of these queues.
    pub behind: Vec<(String, u64)>,
    pub memory_bytes: u64,
    /// Publishers are blocked while more memory than this is in use; 0 means no limit.
    pub memory_limit_bytes: u64,
    pub disk_free_bytes: u64,
    pub disk_total_bytes: u64,
    /// Publishers are blocked while less disk space than this is free.
    pub disk_limit_bytes: u64,
    /// How long a write takes until it is durable: the average of the last writes, or the age of an unfinished write if
    /// that is longer.
    pub write_us: u64,
    /// The longest time that a write of the last minute took until it was durable, or the age of an unfinished write if
    /// that is longer.
    pub slowest_write_us: u64,
    /// For how many milliseconds of each second the member stood still lately. A member that gets too little processor
    /// time does so although it answers in between.
    pub still_ms: u64,
    pub connections: u64,
    /// Dead letters that wait until they can be stored.
    pub dead_letters: u64,
    /// `None` if the member has reported no details.
    pub streams: Option<StreamDiskUsage>,
}

/// A queue, or the metadata, that would have no majority if a zone failed now.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ZoneRisk {
    pub zone: String,
    /// `vhost/name`; empty for the metadata, without which nothing can be declared and nobody can log in.
    pub queue: String,
    /// The number of up-to-date copies that would be left, and the number that a majority needs.
    pub left: u64,
    pub needed: u64,
}

/// Queues whose replicas are being moved or copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepairReport {
    /// The queues, as `vhost/name`; empty if the replicas are those of the metadata.
    pub queues: Vec<String>,
    pub from: Vec<String>,
    pub to: Vec<String>,
    /// The state of the move: `running`, or `held` if something blocks it.
    pub state: String,
    pub why: String,
    /// When the move began, in milliseconds since 1970; 0 if it has not begun yet.
    pub since_ms: u64,
}

/// The logins at one member since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoginReport {
    pub clients: super::PerProtocol<LoginCounts>,
    pub http: LoginCounts,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoginCounts {
    pub accepted: u64,
    pub refused: u64,
}
