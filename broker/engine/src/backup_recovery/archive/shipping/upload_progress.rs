//! Tells how well uploads keep up, which decides how much of a nearly full disk their backlog may take.

use holdfast_journal::{Space, SpaceUse};

use crate::cx::config::ArchiveSettings;
use crate::stats::{ArchiveState, ArchiveStatus};

/// Uploads are on time while the last exact point is no older than two intervals and this.
const SLACK_MS: u64 = 3_000;
/// Publishers never wait for a backlog that is older, however long the interval is.
const MAX_CURRENT_AGE_MS: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadProgress {
    /// The backlog is that of the last seconds, and will be gone in a few more.
    Current,
    /// Object storage works, but the backlog stays for longer, for example until a base is stored.
    Working,
    /// Object storage is slow or unavailable.
    Stalled,
}

impl UploadProgress {
    pub(crate) fn of(status: &ArchiveStatus, settings: &ArchiveSettings, now_ms: u64) -> Self {
        let age_ms = status.last_exact_point.as_ref().map_or(u64::MAX, |point| now_ms.saturating_sub(point.time_ms));
        let is_on_time = age_ms <= 2 * settings.interval_ms + SLACK_MS;
        match status.state {
            _ if is_on_time && age_ms <= MAX_CURRENT_AGE_MS => Self::Current,
            ArchiveState::Healthy if is_on_time || !settings.continuous => Self::Working,
            ArchiveState::Starting | ArchiveState::QueuesBehind => Self::Working,
            _ => Self::Stalled,
        }
    }

    /// The largest backlog that the disk allows. `reusable_bytes` are taken now by the backlog itself and by garbage.
    pub(super) fn max_bytes(self, space: Space, reusable_bytes: u64) -> u64 {
        let reused = Space { free_bytes: space.free_bytes.saturating_add(reusable_bytes), ..space };
        match self {
            // A gap would free the space no sooner than the next upload does.
            Self::Current if !space.low || space.reserve_bytes > 0 => u64::MAX,
            Self::Working if !space.low => reused.spare_bytes(SpaceUse::ArchiveBacklog),
            // Compaction needs time to free what is given up.
            Self::Stalled if !space.low => reused.spare_bytes(SpaceUse::StalledArchive) / 2,
            _ => 0,
        }
    }
}
