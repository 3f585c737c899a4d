//! Checks whether a certificate would expire if its replacement waited for the next maintenance window.
//!
//! Renewals in the same Secret need no restart, and so never wait.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use crate::{
    api::v1alpha1::{ListenersSpec, MessageQueueCluster, MessageQueueClusterSpec},
    certificates,
    cluster_view::observe::{SecretFacts, client_tls},
    reconciler::{Context, Error, ErrorContext, elapsed},
    secrets::text,
};

/// Time for the rolling restart, and for a person if it fails.
const MARGIN: Duration = Duration::from_secs(24 * 3600);

/// The name of each Secret, and its key with certificates.
fn mounted(listeners: &ListenersSpec) -> Vec<(&str, &'static str)> {
    let served = listeners.client_tls.as_ref().map(|tls| (tls.secret_name.as_str(), "tls.crt"));
    let trusted = listeners.certificate_login.as_ref().and_then(|login| Some((login.ca_secret()?, "ca.crt")));
    served.into_iter().chain(trusted).collect()
}

/// The name of a Secret whose certificate does not last. One that is gone or cannot be loaded counts too, since no pod
/// could start with it.
pub async fn expiring_before(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    running: &MessageQueueClusterSpec,
    opening: Timestamp,
) -> Result<Option<String>, Error> {
    let api = Api::<Secret>::namespaced(ctx.client.clone(), &mqc.namespace_or_default());
    let (mut replaced, wanted) = (mounted(&running.listeners), mounted(&mqc.spec.listeners));
    replaced.retain(|it| !wanted.contains(it));
    if !replaced.is_empty() {
        let running = MessageQueueCluster { spec: running.clone(), ..mqc.clone() };
        let unloadable = client_tls::read(ctx, &running, &SecretFacts::default()).await?.unloadable;
        if let Some(secret) = unloadable.filter(|it| replaced.iter().any(|(name, _)| *name == it.name)) {
            return Ok(Some(secret.name));
        }
    }
    for (name, key) in replaced {
        let secret = api.get_opt(name).await.doing(|| format!("cannot read Secret {name}"))?;
        let expiry = secret.and_then(|secret| certificates::first_expiry(&text(&secret, key)?));
        if expiry.is_none_or(|expiry| elapsed(opening, expiry) < MARGIN) {
            return Ok(Some(name.to_owned()));
        }
    }
    Ok(None)
}
