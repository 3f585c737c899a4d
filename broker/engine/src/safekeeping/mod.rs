//! What keeps data when replication is not enough: backups, restores and forced recovery.
//!
//! | file | holds |
//! |---|---|
//! | `archive` | writes the cluster's archive |
//! | `backup` | makes backups |
//! | `restore`, `in_place` | restores a cluster; restores a virtual host or a queue into a running cluster |
//! | `recovery`, `queue_recovery` | forced recovery of a cluster from the disks that are left, and of single queues |
//! | `next_incarnation` | continues a recovered group from a single copy |

pub(crate) mod archive;
pub mod backup;
pub(crate) mod in_place;
pub(crate) mod next_incarnation;
pub mod queue_recovery;
pub mod recovery;
pub mod restore;

use holdfast_queue::ids::BootId;

use archive::Archiving;
use backup::Backup;
use next_incarnation::NextIncarnations;
use queue_recovery::QueueRecovery;

pub(crate) struct Safekeeping {
    pub(crate) archive: Archiving,
    pub(crate) backup: Backup,
    pub(crate) queue_recovery: QueueRecovery,
    pub(crate) next_incarnations: NextIncarnations,
}

impl Safekeeping {
    pub(crate) fn of(boot: BootId) -> Self {
        Self {
            archive: Archiving::default(),
            backup: Backup::default(),
            queue_recovery: QueueRecovery::of(boot),
            next_incarnations: NextIncarnations::default(),
        }
    }
}
