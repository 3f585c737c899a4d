//! The metadata's part in archiving, restores and forced recovery.
//!
//! | file | holds |
//! |---|---|
//! | `archive_state` | who may write to the archive |
//! | `cluster_restore` | turns a backup's metadata into those of a new cluster |
//! | `initial_replication` | restored groups that still have one replica |
//! | `in_place_restore` | restores into a running cluster |
//! | `stream_restore`, `stream_layouts` | the same for topics and streams; what they are made of |
//! | `cluster_recovery` | forced recovery of the whole cluster |
//! | `queue_recovery` | forced recovery of one group |

pub(super) mod archive_state;
pub(super) mod cluster_recovery;
pub(super) mod cluster_restore;
pub(super) mod in_place_restore;
pub(super) mod initial_replication;
pub(super) mod queue_recovery;
pub(super) mod stream_layouts;
pub(super) mod stream_restore;
