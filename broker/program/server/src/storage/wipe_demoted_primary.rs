//! Discards a member's write-ahead log (journal) at startup if its cluster has been demoted from primary to the standby
//! of another cluster.

use std::fs::File;

use super::data_dir::DataDir;
use crate::backup::restore_from_files::{REPLACED, clean_up, clean_up_at_start};
use crate::fatal_error::{ExitKind, Failure};

/// The id of the cluster whose data may go. The operator sets it once `archive check-demotion` has succeeded.
const VARIABLE: &str = "HOLDFAST_DEMOTED_CLUSTER";

pub(crate) fn is_demoted(cluster_id: &str) -> bool {
    std::env::var(VARIABLE).is_ok_and(|named| !named.is_empty() && named == cluster_id)
}

/// The journal must be closed. It goes by one rename, so a crash leaves all of it or nothing.
pub(crate) fn drop_journal(data_dir: &DataDir, cluster_id: &str) -> Result<(), Failure> {
    let path = data_dir.path();
    clean_up_at_start(path, false)?;
    let renamed = std::fs::rename(data_dir.journal(), path.join(REPLACED)).and_then(|()| File::open(path)?.sync_all());
    renamed.map_err(|error| {
        let problem = format!("cannot drop the data of demoted cluster {cluster_id} in {}: {error}", path.display());
        Failure::new(ExitKind::Io, problem, "check the volume, and start this member again")
    })?;
    tracing::info!("cluster {cluster_id} is demoted: this member has dropped its data");
    clean_up(path)
}
