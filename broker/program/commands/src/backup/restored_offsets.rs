//! Tells the cluster where restored streams come from, so that it can decide at which offsets they continue.

use holdfast_admin::OffsetGap;
use holdfast_machines::MachineVersion;
use holdfast_machines::ids::QueueId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{History, StreamOrigin};
use holdfast_machines::queue::StreamOutline;
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::backup::restore_client::RestoreClient;
use crate::backup::restore_into_running_cluster::{Scope, SourceArgs};

/// What all streams of one restore have in common.
#[derive(Clone)]
pub struct RestoredOffsets {
    /// Of the cluster that has made the backup.
    history: History,
    is_renamed: bool,
    gap: Option<OffsetGap>,
    /// Before this version, restored streams always jump.
    version: MachineVersion,
}

impl RestoredOffsets {
    /// # Errors
    /// A gap is chosen, and the cluster is too old for that.
    pub async fn of(
        history: History,
        args: &SourceArgs,
        scope: &Scope<'_>,
        loader: &mut RestoreClient,
    ) -> Result<Self, Failure> {
        let (gap, version) = (args.gap.with_warning(), loader.machine_version().await?);
        if gap.is_some() && version < MachineVersion::OFFSET_GAPS {
            let problem = "the cluster's machine version is too old for --offset-gap (offsetGap)";
            return Err(Failure::new(ExitKind::Config, problem, "finish the upgrade of all members first"));
        }
        let is_renamed = scope.vhost != scope.new_vhost || scope.queue.is_some_and(|(name, new_name)| name != new_name);
        Ok(Self { history, is_renamed, gap, version })
    }

    /// The last step for the copy of a stream.
    pub fn completion(&self, target: RestoreTarget, original: QueueId, outline: StreamOutline) -> RestoreStep {
        if self.version < MachineVersion::OFFSET_GAPS {
            return RestoreStep::CompleteStream { target, outline };
        }
        RestoreStep::CompleteStreamFrom {
            target,
            outline,
            origin: StreamOrigin { history: self.history.clone(), queue: original, is_renamed: self.is_renamed },
            gap: self.gap.map(OffsetGap::size),
        }
    }
}
