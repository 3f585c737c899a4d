//! The request for the cut of a backup, and its result.

use crate::api::manifest::Manifest;
use crate::protocol::barrier::Place;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BarrierRequest {
    /// The name of the backup: at most 64 letters, digits, `-`, `_` and `.`, beginning with a letter or digit.
    pub id: String,
    /// The files are held for this long, unless the hold is renewed or released.
    pub hold_seconds: u64,
    /// Whether the backup may leave out groups without a quorum. Otherwise, such groups make it fail.
    pub allow_partial: bool,
}

/// The result of a barrier, for the admin API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BarrierReport {
    /// Sorted by group.
    pub places: Vec<Place>,
    /// SHA-256 of the manifest's file, which is in the hold of every member that it lists.
    pub manifest_sha256: String,
    pub manifest: Manifest,
}
