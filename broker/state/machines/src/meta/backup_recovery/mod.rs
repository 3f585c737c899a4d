//! The parts of the metadata state machine that handle continuous backup, restores, and forced recovery from quorum
//! loss.
//!
//! | file | holds |
//! |---|---|
//! | `archive_writers_and_switchover` | who may have written to the archive |
//! | `metadata_from_backup` | turns a backup's metadata into those of a new cluster |
//! | `replication_after_restore` | restored groups that still have one replica |
//! | `in_place_restore` | restores into a running cluster |
//! | `stream_restore`, `partitions_to_restore` | the same for topics and streams; what they are made of |
//! | `forced_cluster_recovery` | forced recovery of the whole cluster |
//! | `forced_queue_recovery` | forced recovery of one group |
//! | `deleted_stream_ends` | where deleted streams ended, for restores under their names |
//! | `chosen_offset_gaps` | the gap in offsets that a user has chosen for a recovery |

pub(super) mod archive_writers_and_switchover;
pub(super) mod chosen_offset_gaps;
pub(super) mod deleted_stream_ends;
pub(super) mod forced_cluster_recovery;
pub(super) mod forced_queue_recovery;
pub(super) mod in_place_restore;
pub(super) mod metadata_from_backup;
pub(super) mod partitions_to_restore;
pub(super) mod replication_after_restore;
pub(super) mod stream_restore;
