//! The reports on disk usage and replica sizes that members exchange.

use std::collections::BTreeMap;

use holdfast_journal::Space;
use holdfast_machines::codec_struct;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::Volume;

/// It is sent once a second. Each report covers the next page of groups, so its cost does not grow with their number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VolumeReport {
    /// `None` until the journal has measured it.
    pub(crate) volume: Option<Volume>,
    /// What all replicas take in the journal.
    pub(crate) live_bytes: u64,
    /// The page begins after this group.
    pub(crate) after: RaftGroupId,
    /// The page's last group; `None` on the last page.
    pub(crate) through: Option<RaftGroupId>,
    /// The bytes of the sender's replicas in the page, without the empty ones.
    pub(crate) sizes: BTreeMap<RaftGroupId, u64>,
    /// The coordinator's estimate for the whole cluster. Other members send 0.
    pub(crate) bytes_to_move: u64,
}

codec_struct! {
    VolumeReport { volume, live_bytes, after, through, sizes, bytes_to_move }
}

/// A member's [`Space`], which is sent whenever it has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SpaceReport {
    total_bytes: u64,
    free_bytes: u64,
    limit_bytes: u64,
    reserve_bytes: u64,
    full_reserve_bytes: u64,
    unwritten_bytes: u64,
    low: bool,
}

codec_struct! {
    SpaceReport { total_bytes, free_bytes, limit_bytes, reserve_bytes, full_reserve_bytes, unwritten_bytes, low }
}

impl From<Space> for SpaceReport {
    fn from(space: Space) -> Self {
        let Space { total_bytes, free_bytes, limit_bytes, reserve_bytes, full_reserve_bytes, unwritten_bytes, low } =
            space;
        Self { total_bytes, free_bytes, limit_bytes, reserve_bytes, full_reserve_bytes, unwritten_bytes, low }
    }
}

impl From<SpaceReport> for Space {
    fn from(report: SpaceReport) -> Self {
        let SpaceReport {
            total_bytes,
            free_bytes,
            limit_bytes,
            reserve_bytes,
            full_reserve_bytes,
            unwritten_bytes,
            low,
        } = report;
        Self { total_bytes, free_bytes, limit_bytes, reserve_bytes, full_reserve_bytes, unwritten_bytes, low }
    }
}
