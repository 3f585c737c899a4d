//! The parts of backup, continuous backup (the archive), restore and recovery from quorum loss that run inside a live
//! member.
//!
//! The parts that need no running member are in `holdfast-recovery`.
//!
//! | file | holds |
//! |---|---|
//! | `archive` | writes the cluster's archive |
//! | `backup` | makes backups |
//! | `in_place_restore` | restores a virtual host, a queue or a failover's lost messages into a running cluster |
//! | `in_place_stream_restore` | the steps of that for a topic or for streams |
//! | `deleted_stream_report` | tells the metadata where a deleted stream ended |
//! | `queue_recovery` | forced recovery of single queues |
//! | `forced_raft_group_restart` | continues a recovered group from a single copy |

pub(crate) mod archive;
pub mod backup;
pub(crate) mod deleted_stream_report;
pub(crate) mod forced_raft_group_restart;
pub(crate) mod in_place_restore;
mod in_place_stream_restore;
pub mod queue_recovery;

use holdfast_machines::ids::BootId;

use archive::Archiver;
use backup::Backup;
use forced_raft_group_restart::NextIncarnations;
use queue_recovery::QueueRecovery;

pub(crate) struct BackupRecovery {
    pub(crate) archive: Archiver,
    pub(crate) backup: Backup,
    pub(crate) queue_recovery: QueueRecovery,
    pub(crate) next_incarnations: NextIncarnations,
}

impl BackupRecovery {
    pub(crate) fn of(boot: BootId) -> Self {
        Self {
            archive: Archiver::default(),
            backup: Backup::default(),
            queue_recovery: QueueRecovery::of(boot),
            next_incarnations: NextIncarnations::default(),
        }
    }
}
