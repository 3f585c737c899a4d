//! The report on disk usage and replica sizes that members exchange once a second.

use std::collections::BTreeMap;

use holdfast_machines::codec_struct;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::Volume;

/// Each report covers the next page of groups, so its cost does not grow with their number.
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
