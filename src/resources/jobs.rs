//! Observes and deletes Jobs.

use k8s_openapi::api::batch::v1::Job;
use kube::{Api, api::DeleteParams};

use crate::reconciler::{Context, Error, ErrorContext};

pub(super) mod limit_ranges;
pub mod observe;

/// The container that does a Job's work.
pub const CONTAINER: &str = "loader";
/// The init container that some Jobs have. Any other container was injected, for example by a service mesh.
pub const INIT_CONTAINER: &str = "verifier";

/// Deletes Jobs with their pods. A missing Job is no error.
pub(crate) async fn delete_jobs(
    ctx: &Context,
    namespace: &str,
    names: impl IntoIterator<Item = &String>,
) -> Result<(), Error> {
    let api = Api::<Job>::namespaced(ctx.client.clone(), namespace);
    for name in names {
        match api.delete(name, &DeleteParams::background()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            other => drop(other.doing(|| format!("cannot delete Job {name}"))?),
        }
    }
    Ok(())
}
