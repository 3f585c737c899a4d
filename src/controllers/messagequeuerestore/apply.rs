//! Creates and deletes the Jobs that are planned for a `MessageQueueRestore`.
//!
//! This is step 5 of a reconcile. A finalizer keeps the resource while the cluster may hold partial data.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt};

use super::{
    build,
    observe::{ObservedRestore, loaders_of},
    plan::{RestorePlan, RestoreStep},
};
use crate::{
    api::v1alpha1::{MessageQueueRestore, RESTORE_FINALIZER},
    reconciler::{Context, Error},
    resources::{finalizer, jobs::delete_jobs, ownership, rendered_object::Object},
};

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
        | RestoreStep::Listed(_)
        | RestoreStep::Serving(_)
        | RestoreStep::Complete(_)
        | RestoreStep::CompleteFromArchive(_)
        | RestoreStep::End(_) => Ok(()),
        // A replay and a history leave nothing to remove but their Jobs, which Kubernetes deletes with them.
        RestoreStep::Choose(_) | RestoreStep::ChooseArchive(_) => {
            keep(ctx, restore, restore.spec.past_messages().is_none()).await
        }
        RestoreStep::ReadArchive { name, create, .. } => {
            let reading = restore.status.as_ref().and_then(|status| status.archive.as_ref());
            let Some((cluster, reading)) = cluster.zip(reading).filter(|_| *create) else { return Ok(()) };
            let job = build::archive_reader(restore, cluster, reading, name);
            make(ctx, restore, &job, restore.controller_owner_ref(&())).await
        }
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
            Some(cluster) => {
                make(ctx, restore, &build::cleanup_job(restore, cluster, name), cluster.owner.clone()).await
            }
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
pub async fn finalize(ctx: &Context, restore: &MessageQueueRestore, now: Timestamp) -> Result<(), Error> {
    delete(ctx, restore, loaders_of(ctx, restore, now).await?.jobs.keys()).await?;
    keep(ctx, restore, false).await
}

async fn keep(ctx: &Context, restore: &MessageQueueRestore, wanted: bool) -> Result<(), Error> {
    finalizer::set(ctx, restore, RESTORE_FINALIZER, wanted).await
}
