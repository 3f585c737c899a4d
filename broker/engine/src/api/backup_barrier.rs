//! The admin API's types for a backup barrier: a short pause in which the members agree on a consistent log position
//! for every Raft group.

use crate::peer_protocol::backup_barrier::RaftGroupCut;
pub use holdfast_admin_types::BarrierRequest;
use holdfast_manifests::manifest::Manifest;

/// The result of a barrier, for the admin API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BarrierReport {
    /// Sorted by group.
    pub places: Vec<RaftGroupCut>,
    /// SHA-256 of the manifest's file, which is in the hold of every member that it lists.
    pub manifest_sha256: String,
    pub manifest: Manifest,
}
