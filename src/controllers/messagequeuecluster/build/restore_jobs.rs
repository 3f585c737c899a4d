//! Renders the Jobs that restore a backup by sending the contents of its volume snapshots to the first member of a new
//! cluster.
//!
//! These Jobs are called loaders.

use super::{
    super::{
        observe::restore::COMPONENT,
        plan::snapshot_restore::{Loader, Restore},
        validate::ValidatedCluster,
    },
    Object,
};
use crate::{
    api::v1alpha1::object_labels,
    backup_recovery::restore_jobs::{BrokerJob, admin_args, backup_args, data, job, manifest},
    resources::volume_snapshot_checks::Source,
};

/// The Jobs that send the backup's snapshots. Empty without a source.
pub fn objects(cluster: &ValidatedCluster, restore: &Restore, bootstrap_member: u32) -> Vec<Object> {
    let Some(source) = &restore.source else { return Vec::new() };
    restore.loaders.iter().map(|loader| object(cluster, source, loader, bootstrap_member)).collect()
}

fn object(cluster: &ValidatedCluster, source: &Source, loader: &Loader, bootstrap_member: u32) -> Object {
    // Sends only the data that the bootstrap member lacks.
    let mut args = vec!["restore".to_owned(), "push".to_owned()];
    args.extend(backup_args(source));
    args.extend(admin_args(&cluster.names, &[bootstrap_member]));
    // A verification first checks the whole snapshot, because `push` reads only the data that the bootstrap member
    // lacks.
    let verify = || vec!["journal".into(), "verify".into(), "--manifest".into(), manifest(source), data()];
    job(
        cluster,
        BrokerJob {
            name: loader.name.clone(),
            owner: cluster.owner.clone(),
            labels: object_labels(&cluster.names.cluster, COMPONENT),
            reads: Some((source, &loader.snapshot)),
            first: cluster.proves_backup.then(verify),
            args,
            expires: !cluster.proves_backup,
            serves_once: false,
        },
    )
}
