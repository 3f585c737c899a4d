//! The controllers, one folder each.

use std::sync::Arc;

use futures::FutureExt;

use crate::{
    api::v1alpha1::{
        MessageQueueBackup, MessageQueueBackupSchedule, MessageQueueCluster, MessageQueueRecovery, MessageQueueRestore,
    },
    reconciler::Runner,
};

pub mod messagequeuebackup;
pub mod messagequeuebackupschedule;
pub mod messagequeuecluster;
pub mod messagequeuerecovery;
pub mod messagequeuerestore;
pub mod topology;

/// Adds the controllers of all kinds to the runner.
pub fn all_kinds(runner: Runner) -> Runner {
    runner
        .with_nodes()
        .with::<MessageQueueCluster>()
        .with::<MessageQueueBackup>()
        .with::<MessageQueueBackupSchedule>()
        .with::<MessageQueueRestore>()
        .with::<MessageQueueRecovery>()
}

impl Runner {
    /// Adds the reconciler of the kinds of topology, whose CRDs are optional.
    pub fn with_topology(self) -> Self {
        let objects = Arc::new(topology::Objects::default());
        let listed = objects.clone();
        self.with_controller(
            |ctx, namespaces, shutdown| topology::run(ctx, namespaces, objects, shutdown).boxed(),
            move || listed.uids(),
        )
    }
}
