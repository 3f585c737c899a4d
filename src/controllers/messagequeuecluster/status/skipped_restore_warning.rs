//! Warns that a cluster was not restored from the backup in `bootstrap.recovery`, because it has started from existing
//! volumes instead.
//!
//! The cluster is still `Ready`: the field may simply have stayed in Git, while the retained volumes are newer than the
//! backup.

use crate::{
    api::v1alpha1::{ConditionType, MessageQueueCluster, MessageQueueClusterStatus, Reason},
    reconciler::conditions::{ConditionState, ConditionStatus},
};

pub fn condition(
    mqc: &MessageQueueCluster,
    status: &MessageQueueClusterStatus,
) -> Option<(ConditionType, ConditionState)> {
    let recovery = mqc.spec.bootstrap.as_ref()?.recovery.as_ref()?;
    if !status.was_bootstrapped() || status.restore.is_some() || status.standby.is_some() {
        return None;
    }
    let source = match (&recovery.backup, &recovery.archive) {
        (Some(backup), _) => format!("backup {}", backup.name),
        (None, Some(_)) => "the archive".to_owned(),
        (None, None) => "the snapshots".to_owned(),
    };
    let message = format!(
        "bootstrap.recovery has no effect, since the volumes had data already, so messages of {source} may be missing. To get them, restore into a cluster of another name. If the volumes have the right data, remove the field"
    );
    Some((ConditionType::RecoverySkipped, ConditionState::new(ConditionStatus::True, Reason::VolumesHaveData, message)))
}
