//! Keeps the brokers' default user in sync with the Secret with which applications connect, and removes former default
//! users.
//!
//! This connection Secret decides the name and password, whatever an imported definitions file says. With
//! `spec.defaultUser`, the operator first copies both into it from the Secret that this field names.

use holdfast_admin::percent_encoded;
use http::Method;
use serde_json::{Value, json};

use super::{
    apply::ApplyOutcome,
    observe::{ObservedCluster, SecretFacts},
    plan::ClusterPlan,
};
use crate::{
    api::v1alpha1::{Binding, MessageQueueCluster, MessageQueueClusterStatus, Reason},
    broker_admin::{AdminError, Credentials, Endpoint, ManagementRequest},
    cluster_view::authentication_settings::stores_verifiers,
    reconciler::{Context, Error},
    secrets::text,
};

/// Follows the Secret's version in the status if the password has got SCRAM verifiers.
const WITH_VERIFIERS: &str = "+scram";

/// What happens to former default users. While the definitions cannot be read, nothing does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerUsers {
    pub remove: Vec<String>,
    /// The definitions name these. They are imported again, because they were left out while they were the default user.
    pub defined: Vec<String>,
}

/// The user that the brokers were given, and the version of the Secret that holds it.
#[derive(Clone, Debug)]
pub struct SyncedUser {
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
    let given = binding.resource_version.as_deref();
    let with_verifiers = given.and_then(|version| version.strip_suffix(WITH_VERIFIERS));
    with_verifiers.or(given) != secret.metadata.resource_version.as_deref()
        || (with_verifiers.is_none() && stores_verifiers(observed))
        || (binding.username.is_none() && is_overwritten())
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
pub async fn sync(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    endpoint: &Endpoint,
    user: &Credentials,
    version: Option<String>,
) -> Result<SyncedUser, Error> {
    ctx.brokers.put_user(endpoint, user).await?;
    // A user that exists keeps its tags, and definitions or an administrator may have made this one without any.
    let status = mqc.status_or_default();
    let former = status.binding.as_ref().and_then(|binding| binding.username.as_ref());
    let is_imported = status.definitions.is_some() && is_defined(&user.name, observed) == Some(true);
    if is_imported || inherited_user(mqc, &user.name).is_some() || former.is_some_and(|former| *former != user.name) {
        let file = json!({ "users": [{ "name": user.name, "password": user.password, "tags": "administrator" }] });
        match ctx.brokers.import_definitions(endpoint, user, file.to_string().as_bytes()).await {
            Err(error @ AdminError::Refused { status: 400..500, .. }) => {
                tracing::warn!(%error, "cannot make the default user an administrator");
            }
            other => other?,
        }
    }
    let suffix = if stores_verifiers(observed) { WITH_VERIFIERS } else { "" };
    Ok(SyncedUser { name: user.name.clone(), version: version.map(|version| version + suffix) })
}

/// The original's generated user, if a cluster that has just been restored has another default user.
fn inherited_user(mqc: &MessageQueueCluster, own: &str) -> Option<String> {
    let is_new = is_restored(mqc) && mqc.status.as_ref()?.binding.is_none();
    (is_new && own != SecretFacts::GENERATED_USER).then(|| SecretFacts::GENERATED_USER.to_owned())
}

fn is_restored(mqc: &MessageQueueCluster) -> bool {
    mqc.status.as_ref().is_some_and(|status| status.restore.is_some() && status.standby.is_none())
}

/// Makes `to` the author of the links of `from`, which would stop with that user. False if `from` must stay for them.
async fn pass_links(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    endpoint: &Endpoint,
    from: &str,
    to: &str,
) -> Result<bool, AdminError> {
    let (path, body) = (format!("/api/holdfast/users/{}/transfer-links", percent_encoded(from)), json!({ "to": to }));
    let transfer = ManagementRequest { method: &Method::POST, path: &path, body: Some(&body), user: None };
    match ctx.brokers.manage(endpoint, transfer).await {
        // Older brokers lack the route.
        Err(AdminError::Refused { status: 401 | 404, .. }) => {}
        other => return other.map(|_| true),
    }
    // Renaming the default user always removes the former one.
    if !is_restored(mqc) || from != SecretFacts::GENERATED_USER {
        return Ok(true);
    }
    let list = ManagementRequest { method: &Method::GET, path: "/api/parameters", body: None, user: None };
    let listed = match ctx.brokers.manage(endpoint, list).await {
        Err(AdminError::Refused { status: 400..500, .. }) => return Ok(false),
        listed => serde_json::from_slice::<Vec<Value>>(&listed?),
    };
    let is_link = |it: &Value| it["component"] == "shovel" || it["component"] == "federation-upstream";
    Ok(listed.is_ok_and(|parameters| !parameters.iter().any(is_link)))
}

/// Removes former default users. A failure holds up nothing else.
pub async fn remove_former(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    endpoint: &Endpoint,
    user: &Credentials,
    plan: &ClusterPlan,
    outcome: &mut ApplyOutcome,
) {
    for name in &plan.former_users.remove {
        let result = match pass_links(ctx, mqc, endpoint, name, &user.name).await {
            Ok(true) => ctx.brokers.delete_user(endpoint, name).await.map(|()| "is removed"),
            Ok(false) => Ok(
                "stays, since these brokers are too old to transfer its links: set them again as another user, then delete it",
            ),
            Err(error) => Err(error),
        };
        match result {
            Ok(what) => {
                outcome.did(Reason::SettingUser, format!("the former default user '{name}' {what}"));
                outcome.settled_users.push(name.clone());
            }
            Err(AdminError::Refused { status: 404, .. }) => outcome.settled_users.push(name.clone()),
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
        Some(SyncedUser { name, version }) => {
            former.extend(known.or_else(|| unrecorded_name(before?, observed)));
            former.extend(inherited_user(mqc, name));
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
