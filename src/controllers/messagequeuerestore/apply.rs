//! Step 5: creates and deletes the planned Jobs. A finalizer keeps the `MessageQueueRestore` while the cluster may hold
//! partial data.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{
    super::{Context, Doing, Error, delete_jobs, object::Object, ownership},
    build,
    observe::{ObservedRestore, loaders_of},
    plan::{RestorePlan, RestoreStep},
};
use crate::api::v1alpha1::{MANAGER, MessageQueueRestore, RESTORE_FINALIZER};

pub async fn apply(
    ctx: &Context,
    restore: &MessageQueueRestore,
    observed: &ObservedRestore,
    plan: &RestorePlan,
) -> Result<(), Error> {
    let cluster = observed.cluster.as_ref().and_then(|cluster| cluster.built.as_ref().ok());
    match &plan.step {
        // Finished Jobs are kept until the status has their result. Otherwise they would be created again.
        RestoreStep::Wait(_)
        | RestoreStep::GiveUp(_)
        | RestoreStep::Await
        | RestoreStep::Complete(_)
        | RestoreStep::End(_) => Ok(()),
        RestoreStep::Choose(_) => keep(ctx, restore, true).await,
        RestoreStep::Load { readings, create, remove, .. } => {
            delete(ctx, restore, remove).await?;
            let (Some(cluster), Ok(copies)) = (cluster, &observed.copies) else { return Ok(()) };
            for reading in create {
                if let Some(job) = build::loader(restore, cluster, &copies.source, readings, reading) {
                    make(ctx, restore, &job, restore.controller_owner_ref(&())).await?;
                }
            }
            Ok(())
        }
        RestoreStep::Stop(jobs) => delete(ctx, restore, jobs).await,
        RestoreStep::Abandon(name) => match cluster {
            Some(cluster) => make(ctx, restore, &build::abandoner(restore, cluster, name), cluster.owner.clone()).await,
            None => Ok(()),
        },
    }
}

async fn make(
    ctx: &Context,
    restore: &MessageQueueRestore,
    job: &Object,
    owner: Option<OwnerReference>,
) -> Result<(), Error> {
    let namespace = restore.namespace().unwrap_or_default();
    ownership::write(ctx, &namespace, job, &owner.unwrap_or_default()).await.map(drop)
}

async fn delete(
    ctx: &Context,
    restore: &MessageQueueRestore,
    jobs: impl IntoIterator<Item = &String>,
) -> Result<(), Error> {
    delete_jobs(ctx, &restore.namespace().unwrap_or_default(), jobs).await
}

/// Deletes the Jobs of a restore that has ended, and removes the finalizer.
pub async fn let_go(ctx: &Context, restore: &MessageQueueRestore, now: Timestamp) -> Result<(), Error> {
    delete(ctx, restore, loaders_of(ctx, restore, now).await?.jobs.keys()).await?;
    keep(ctx, restore, false).await
}

/// Sets or removes the finalizer, if needed.
async fn keep(ctx: &Context, restore: &MessageQueueRestore, wanted: bool) -> Result<(), Error> {
    if restore.is_kept() == wanted {
        return Ok(());
    }
    let name = restore.name_any();
    let finalizers: &[&str] = if wanted { &[RESTORE_FINALIZER] } else { &[] };
    let patch = json!({
        "apiVersion": MessageQueueRestore::api_version(&()),
        "kind": MessageQueueRestore::kind(&()),
        // With the UID, the patch fails if the object was deleted, even if a new one has its name.
        "metadata": { "name": name, "uid": restore.uid(), "finalizers": finalizers },
    });
    let api = Api::<MessageQueueRestore>::namespaced(ctx.client.clone(), &restore.namespace().unwrap_or_default());
    match api.patch(&name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(patch)).await {
        Err(kube::Error::Api(status)) if !wanted && matches!(status.code, 404 | 409) => Ok(()),
        other => other.map(drop).doing(|| format!("cannot set the finalizer of restore {name}")),
    }
}
