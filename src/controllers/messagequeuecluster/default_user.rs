//! The default user. The connection Secret decides on its name and password, whatever the definitions say. With
//! `spec.defaultUser`, the operator first copies both from that Secret into the connection Secret.

use serde_json::json;

use super::{
    super::{Context, Error},
    apply::ApplyOutcome,
    observe::{ObservedCluster, text},
    plan::ClusterPlan,
};
use crate::{
    api::v1alpha1::{Binding, MessageQueueCluster, MessageQueueClusterStatus, Reason},
    broker_admin::{AdminError, Credentials, Endpoint},
};

/// What happens to former default users. While the definitions cannot be read, nothing does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerUsers {
    pub remove: Vec<String>,
    /// The definitions name these. They are imported again, because they were left out while they were the default user.
    pub defined: Vec<String>,
}

/// The user that the brokers were given, and the version of the Secret that holds it.
#[derive(Clone, Debug)]
pub struct Given {
    name: String,
    version: Option<String>,
}

/// Has the Secret changed since the brokers got its user? If the status records no name, an earlier operator may have
/// imported definitions over that user.
pub fn is_due(status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> bool {
    let Some(secret) = &observed.secrets.user else { return false };
    let is_copied = observed.secrets.default_user() == observed.secrets.connection_user();
    let Some(binding) = status.binding.as_ref().filter(|_| is_copied) else { return true };
    let is_overwritten = || text(secret, "username").is_some_and(|name| is_defined(&name, observed) == Some(true));
    binding.resource_version != secret.metadata.resource_version || (binding.username.is_none() && is_overwritten())
}

/// Do the definitions name this user? None if they are missing or cannot be read.
fn is_defined(name: &str, observed: &ObservedCluster) -> Option<bool> {
    observed.definitions.as_ref().map_or(Some(false), |file| file.as_ref().ok()?.names_user(name))
}

/// Former users wait until the brokers have the present one.
pub fn former(status: &MessageQueueClusterStatus, observed: &ObservedCluster) -> FormerUsers {
    let mut former = FormerUsers::default();
    let binding = status.binding.as_ref().filter(|_| observed.secrets.user.is_some() && !is_due(status, observed));
    for name in binding.iter().flat_map(|binding| &binding.former_usernames) {
        match is_defined(name, observed) {
            Some(true) => former.defined.push(name.clone()),
            Some(false) => former.remove.push(name.clone()),
            None => {}
        }
    }
    former
}

/// Gives the brokers the user of this version of the Secret.
pub async fn give(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    endpoint: &Endpoint,
    user: &Credentials,
    version: Option<String>,
) -> Result<Given, Error> {
    ctx.brokers.put_user(endpoint, user).await?;
    // A user that exists keeps its tags, and definitions or an administrator may have made this one without any.
    let status = mqc.status_or_default();
    let former = status.binding.as_ref().and_then(|binding| binding.username.as_ref());
    let is_imported = status.definitions.is_some() && is_defined(&user.name, observed) == Some(true);
    if is_imported || former.is_some_and(|former| *former != user.name) {
        let file = json!({ "users": [{ "name": user.name, "password": user.password, "tags": "administrator" }] });
        match ctx.brokers.import_definitions(endpoint, user, file.to_string().as_bytes()).await {
            Err(error @ AdminError::Refused { status: 400..500, .. }) => {
                tracing::warn!(%error, "cannot make the default user an administrator");
            }
            other => other?,
        }
    }
    Ok(Given { name: user.name.clone(), version })
}

/// Removes former default users. A failure holds up nothing else.
pub async fn remove_former(ctx: &Context, endpoint: &Endpoint, plan: &ClusterPlan, outcome: &mut ApplyOutcome) {
    for name in &plan.former_users.remove {
        match ctx.brokers.delete_user(endpoint, name).await {
            Ok(()) | Err(AdminError::Refused { status: 404, .. }) => {
                outcome.did(Reason::SettingUser, format!("the former default user '{name}' is removed"));
                outcome.settled_users.push(name.clone());
            }
            Err(error) => {
                outcome.hold(Reason::SettingUser, format!("cannot remove the former default user '{name}': {error}"));
            }
        }
    }
}

/// The next `status.binding`.
pub fn binding(mqc: &MessageQueueCluster, observed: &ObservedCluster, outcome: &ApplyOutcome) -> Option<Binding> {
    let status = mqc.status_or_default();
    let before = status.binding.as_ref();
    let mut former = before.map(|binding| binding.former_usernames.clone()).unwrap_or_default();
    former.retain(|name| !outcome.settled_users.contains(name));
    let known = before.and_then(|binding| binding.username.clone());
    let (name, username, resource_version) = match &outcome.user {
        Some(Given { name, version }) => {
            former.extend(known.or_else(|| unrecorded_name(before?, observed)));
            former.retain(|former| former != name);
            (mqc.connection_secret(), Some(name.clone()), version.clone())
        }
        None => {
            // Earlier versions of the operator recorded no name.
            let unchanged = || observed.secrets.user.as_ref().filter(|_| !is_due(&status, observed));
            (before?.name.clone(), known.or_else(|| text(unchanged()?, "username")), before?.resource_version.clone())
        }
    };
    Some(Binding { name, resource_version, username, former_usernames: former })
}

/// The user that an earlier version of the operator gave the brokers, if the connection Secret has not changed since.
fn unrecorded_name(binding: &Binding, observed: &ObservedCluster) -> Option<String> {
    let secret = observed.secrets.user.as_ref();
    text(secret.filter(|secret| secret.metadata.resource_version == binding.resource_version)?, "username")
}
