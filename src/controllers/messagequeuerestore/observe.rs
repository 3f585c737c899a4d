//! Reads the state needed to reconcile a `MessageQueueRestore`: the cluster, the backup with its snapshots, and the
//! Jobs created so far.
//!
//! This is step 1 of a reconcile. It calls no broker, because the cluster's status says whether it serves clients.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::{Api, ResourceExt};

use crate::{
    api::v1alpha1::{
        ArchiveReading, ConditionType, MemberStatus, MessageQueueCluster, MessageQueueRestore, Names,
        RESTORE_UID_LABEL, Reason, RestorePhase,
    },
    cluster_view::{
        observe::{MemberFacts, ObservedCluster, StatefulSetFacts},
        validate::{ValidatedCluster, validate},
    },
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
    resources::{
        jobs::observe::{Loaders, loaders},
        volume_snapshot_checks::BackupSnapshots,
    },
};

mod find_source_archive;

#[derive(Clone, Debug)]
pub struct ObservedRestore {
    /// None if the cluster is gone or is being deleted.
    pub cluster: Option<TargetFacts>,
    /// The backup in `spec.from`, or why it cannot be used. Empty if the restore no longer needs the backup.
    pub copies: Result<BackupSnapshots, Blocker>,
    /// The archive to read instead of snapshots, or why it cannot be used. Only until the restore has begun.
    pub archive: Option<Result<ArchiveReading, Blocker>>,
    pub loaders: Loaders,
}

#[derive(Clone, Debug)]
pub struct TargetFacts {
    /// The validated cluster for the Jobs, or why its spec is invalid.
    pub built: Result<ValidatedCluster, Blocker>,
    /// Why clients cannot publish; None if they can.
    pub unavailable: Option<String>,
}

/// Returns None if the cluster belongs to another operator.
pub async fn observe(
    ctx: &Context,
    restore: &MessageQueueRestore,
    now: Timestamp,
) -> Result<Option<ObservedRestore>, Error> {
    let namespace = restore.namespace().unwrap_or_default();
    let name = &restore.spec.cluster.name;
    let clusters = Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), &namespace);
    let found = clusters.get_opt(name).await;
    let found = found.doing(|| format!("cannot read cluster {name} for restore {}", restore.name_any()))?;
    if found.as_ref().is_some_and(|cluster| !ctx.manages(cluster)) {
        return Ok(None);
    }
    // The clean-up needs no backup, and must not fail because of one.
    let status = restore.status_or_default();
    let archive = match status.phase {
        RestorePhase::Pending => find_source_archive::find(ctx, restore, found.as_ref()).await?,
        _ => None,
    };
    let reads = matches!(status.phase, RestorePhase::Pending | RestorePhase::Restoring)
        && restore.metadata.deletion_timestamp.is_none()
        && archive.is_none()
        && status.archive.is_none();
    Ok(Some(ObservedRestore {
        cluster: found.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()).map(|mqc| facts(ctx, &mqc)),
        copies: if reads {
            BackupSnapshots::read(ctx, &namespace, &restore.spec.from.snapshots()).await?
        } else {
            Ok(BackupSnapshots::default())
        },
        archive,
        loaders: loaders_of(ctx, restore, now).await?,
    }))
}

/// The Jobs of this restore, not of an earlier one with the same name.
pub async fn loaders_of(ctx: &Context, restore: &MessageQueueRestore, now: Timestamp) -> Result<Loaders, Error> {
    let own = BTreeMap::from([(RESTORE_UID_LABEL.to_owned(), restore.id())]);
    loaders(ctx, &restore.namespace().unwrap_or_default(), &own, now).await
}

fn facts(ctx: &Context, mqc: &MessageQueueCluster) -> TargetFacts {
    let status = mqc.status_or_default();
    // A running cluster whose spec has become invalid keeps running, and can get restored data. `validate` returns it
    // only if some of its members exist. So the members in the status are passed as existing ones.
    let existing = |member: &MemberStatus| {
        let stateful_set = Some(StatefulSetFacts::default());
        Some((Names::number(&member.name).parse().ok()?, MemberFacts { stateful_set, ..MemberFacts::default() }))
    };
    let members = status.members.iter().filter_map(existing).collect();
    let validation = validate(mqc, &ObservedCluster { members, ..ObservedCluster::default() }, &ctx.settings);
    let mut blockers = validation.blockers.into_iter();
    let unmade = || Blocker { reason: Reason::InvalidSpec, message: "its spec is invalid".into() };
    let said = status.condition(ConditionType::Available).map(|c| c.message.clone());
    TargetFacts {
        built: validation.cluster.ok_or_else(|| blockers.next().unwrap_or_else(unmade)),
        unavailable: (!status.is(ConditionType::Available)).then(|| said.unwrap_or_else(|| "it is new".into())),
    }
}
