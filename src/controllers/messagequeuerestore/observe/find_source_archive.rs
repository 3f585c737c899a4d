//! Finds the backup archive that a `MessageQueueRestore` refers to, and checks the Secrets needed to read that archive.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt};

use crate::{
    api::v1alpha1::{
        ArchiveReading, ArchiveToRestore, MessageQueueCluster, MessageQueueRestore, MessageQueueRestoreSpec, Reason,
    },
    pods::archive_mounts::{Access, MountedArchive, is_same},
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
    resources::volume_snapshot_checks::archived,
};

/// The archive, or why it cannot be read. None if the restore names snapshots, or a backup that is not known to be
/// complete in an archive.
pub async fn find(
    ctx: &Context,
    restore: &MessageQueueRestore,
    cluster: Option<&MessageQueueCluster>,
) -> Result<Option<Result<ArchiveReading, Blocker>>, Error> {
    let namespace = restore.namespace().unwrap_or_default();
    let reading = match (&restore.spec.from.archive, &restore.spec.from.backup) {
        (Some(asked), _) => check_times(&restore.spec, asked).and_then(|()| with_defaults(asked, cluster)),
        (None, Some(backup)) => match archived(ctx, &namespace, &backup.name).await? {
            Some(it) => Ok(ArchiveReading {
                store: it.store,
                encryption: it.encryption,
                backup: Some(it.name),
                ..ArchiveReading::default()
            }),
            None => return Ok(None),
        },
        (None, None) => return Ok(None),
    };
    Ok(Some(match reading {
        Ok(reading) => missing_secret(ctx, &namespace, &reading).await?.map_or(Ok(reading), Err),
        Err(why) => Err(why),
    }))
}

fn check_times(spec: &MessageQueueRestoreSpec, asked: &ArchiveToRestore) -> Result<(), Blocker> {
    let range = spec
        .past_messages()
        .into_iter()
        .flat_map(|(mode, it)| [(mode, "since", &it.since), (mode, "until", &it.until)]);
    for (section, field, time) in range.chain([("from.archive", "time", &asked.time)]) {
        if let Some((time, Err(error))) = time.as_ref().map(|time| (time, time.parse::<Timestamp>())) {
            let message = format!("{section}.{field}: '{time}' is not a time such as 2026-12-24T09:41:07Z: {error}");
            return Err(Blocker { reason: Reason::NotRestorable, message });
        }
    }
    Ok(())
}

/// Takes from the cluster's spec what the restore leaves out. Pure.
fn with_defaults(asked: &ArchiveToRestore, cluster: Option<&MessageQueueCluster>) -> Result<ArchiveReading, Blocker> {
    let own = cluster.and_then(MessageQueueCluster::own_archive);
    let own = own.as_ref().map(|it| (&it.store, &it.encryption));
    let followed = cluster.and_then(|cluster| cluster.spec.standby.as_ref()).map(|it| (&it.store, &it.encryption));
    let (field, default) = if asked.after_failover { ("standby", followed) } else { ("archive", own) };
    let store = asked.store.as_ref().or(default.map(|(store, _)| store)).ok_or_else(|| Blocker {
        reason: Reason::ArchiveMissing,
        message: format!("the cluster has no spec.{field}: make a restore that names the bucket in from.archive.store"),
    })?;
    // The cluster's keys are no default for another store: with keys, an archive that is not encrypted is refused.
    let known = [default, own, followed].into_iter().flatten().find(|(known, _)| is_same(known, store));
    let encryption = asked.encryption.clone().or_else(|| known?.1.clone());
    Ok(ArchiveReading { store: store.clone(), encryption, backup: asked.backup.clone(), ..ArchiveReading::default() })
}

/// A pod without its Secret would wait, and only its Events would say why.
async fn missing_secret(ctx: &Context, namespace: &str, reading: &ArchiveReading) -> Result<Option<Blocker>, Error> {
    let secrets = Api::<Secret>::namespaced(ctx.client.clone(), namespace);
    let source = MountedArchive::new(&reading.store, reading.encryption.as_ref(), Access::Read);
    for needed in source.secrets() {
        let (name, field) = (needed.name, needed.field);
        let found = secrets.get_opt(name).await.doing(|| format!("cannot read Secret {name}"))?;
        let message = match found.map(|secret| secret.data.unwrap_or_default()) {
            None => format!("there is no Secret {name}, which the archive's {field} names: create it"),
            Some(data) => match needed.keys.iter().find(|key| !data.contains_key(**key)) {
                Some(key) => format!("Secret {name}, which the archive's {field} names, has no {key}: add it"),
                None => continue,
            },
        };
        return Ok(Some(Blocker { reason: Reason::SecretMissing, message }));
    }
    Ok(None)
}
