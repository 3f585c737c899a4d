//! Rewrites the Secret with a `User`'s connection details after a tool such as Velero has copied it from another
//! namespace, so that applications do not connect to the original cluster.
//!
//! This happens whether or not the copied cluster ever serves clients.

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, runtime::events::EventType};

use super::{
    MAX_CHANGED, Pass, SOON,
    compact_resource::{Stage, TopologyResource},
    status_writer::Interruption,
    user_credentials,
};
use crate::{
    api::v1alpha1::{MADE_FOR_ANNOTATION, Names, Reason},
    reconciler::Error,
    resources::ownership::{Ownership, controller_of, ownership_of},
    secrets::repoint_after_namespace_copy,
};

pub(super) async fn redirect(pass: &Pass<'_>) -> Result<(), Error> {
    let mut users = pass.of_stage(Stage::Users);
    // New objects are read in portions, as they are declared.
    let mut new = 0..MAX_CHANGED;
    users.retain(|user| !user.is_deleting() && (user.is_observed() || new.next().is_some()));
    pass.each(users, |user| report(pass, user)).await
}

/// The object's status is left to the rest of the pass.
async fn report(pass: &Pass<'_>, user: &TopologyResource) -> Result<(), Error> {
    let name = user_credentials::secret_name(user);
    let secret = match pass.secret(user, &name).await {
        Ok(Some(secret)) if is_copy(pass, user, &secret) => secret,
        Err(failed @ Interruption::Failed(_)) => return pass.report_interruption(user, failed).await,
        _ => return Ok(()),
    };
    let names = Names { cluster: user.cluster().name, namespace: user.namespace.clone() };
    match repoint_after_namespace_copy::redirect(pass.ctx, &secret, &names).await {
        Ok(None) => return Ok(()),
        Ok(Some(note)) => pass.publish_event(user, EventType::Warning, Reason::MadeElsewhere, &note).await,
        Err(error) => pass.report_interruption(user, Interruption::Failed(error)).await?,
    }
    pass.secrets.record_write(user, &name, None);
    Ok(())
}

fn is_copy(pass: &Pass, user: &TopologyResource, secret: &Secret) -> bool {
    let ownership = ownership_of(&secret.metadata, &user_credentials::owner(user), &user_credentials::labels());
    if matches!(ownership, Ownership::Foreign(_)) {
        return false;
    }
    if let Some(made_for) = secret.annotations().get(MADE_FOR_ANNOTATION) {
        return *made_for != user_credentials::made_for(user);
    }
    // Earlier releases wrote no annotation. A copy has lost its owner, and its object the status.
    if controller_of(&secret.metadata).is_some() || user.status().credentials.is_some() {
        return false;
    }
    // So has a retained Secret. That of a team keeps its address unless the cluster rejects the namespace.
    if !user.is_observed() {
        pass.next_within(SOON);
    }
    user.cluster().namespace == user.namespace || user.has_ready_reason(Reason::NotAllowed)
}
