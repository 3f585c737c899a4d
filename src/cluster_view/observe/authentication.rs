//! Fetches from Kubernetes what the brokers need to authenticate clients: the Secrets named in `spec.authentication`,
//! and the public keys that verify ServiceAccount tokens.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::missing_references::{Kind, read_keys, secrets_come_with_pods};
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueClusterSpec, Reason},
    api_error::describe_error,
    cluster_view::authentication_settings::{Authentication, SecretKey},
    reconciler::{Context, Error, blocked_reason::Blocker, elapsed},
};

const READ_EVERY: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub struct AuthenticationFacts {
    /// The API server's JSON Web Key Set with its issuer. None if the cluster does not need it.
    pub keys: Option<Result<String, KeysUnreadable>>,
    /// What a person has to fix. Pods start nevertheless.
    pub blockers: Vec<Blocker>,
}

#[derive(Clone, Debug)]
pub struct KeysUnreadable {
    pub message: String,
    is_refused: bool,
}

/// The last read of the keys, which all clusters share.
#[derive(Default)]
pub struct ApiServerKeys(Mutex<Option<LastRead>>);

struct LastRead {
    at: Timestamp,
    keys: Result<String, KeysUnreadable>,
}

pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    now: Timestamp,
) -> Result<AuthenticationFacts, Error> {
    let mut facts = AuthenticationFacts::default();
    // Pods keep the last good template while an update waits, and get it back if that fails.
    let last_good = mqc.status.as_ref().and_then(|status| status.rollout.as_ref()?.last_good_spec.as_ref());
    let last_good: Option<MessageQueueClusterSpec> = last_good.and_then(|text| serde_json::from_str(text).ok());
    if !mqc.spec.hibernate && last_good.iter().chain([&mqc.spec]).any(|spec| spec.accepts_service_accounts()) {
        facts.keys = Some(ctx.memory.api_server_keys.get(ctx, now).await);
    }
    let Some(wanted) = Authentication::of(mqc).filter(|_| !mqc.spec.hibernate) else { return Ok(facts) };
    let (namespace, mut missing) = (mqc.namespace_or_default(), BTreeSet::new());
    let secrets = if secrets_come_with_pods(&mqc.spec) { BTreeSet::new() } else { wanted.secrets };
    for SecretKey { name, key, field } in secrets {
        missing.extend(match read_keys(ctx, &namespace, Kind::Secret, &name).await? {
            None => Some(format!("Secret {name} ({field}) does not exist")),
            Some(keys) => (!keys.contains(key)).then(|| format!("Secret {name} ({field}) has no key {key}")),
        });
    }
    if !missing.is_empty() {
        let all = Vec::from_iter(missing).join("; ");
        let message =
            format!("authentication: {all}. Create what is missing in namespace {namespace}, or correct the spec");
        facts.blockers.push(Blocker { reason: Reason::SecretMissing, message });
    }
    if let Some(Err(KeysUnreadable { message, is_refused: true })) = &facts.keys {
        facts.blockers.push(Blocker { reason: Reason::ProviderUnavailable, message: message.clone() });
    }
    Ok(facts)
}

impl ApiServerKeys {
    async fn get(&self, ctx: &Context, now: Timestamp) -> Result<String, KeysUnreadable> {
        let mut last = self.0.lock().await;
        match &*last {
            Some(LastRead { at, keys }) if elapsed(*at, now) < keys.as_ref().map_or(RETRY_AFTER, |_| READ_EVERY) => {
                keys.clone()
            }
            _ => {
                let keys = read(ctx).await;
                last.insert(LastRead { at: (ctx.clock)(), keys }).keys.clone()
            }
        }
    }
}

async fn read(ctx: &Context) -> Result<String, KeysUnreadable> {
    let issuer = read_field(ctx, "/.well-known/openid-configuration", "issuer").await?;
    Ok(json!({ "issuer": issuer, "keys": read_field(ctx, "/openid/v1/jwks", "keys").await? }).to_string())
}

async fn read_field(ctx: &Context, path: &'static str, field: &str) -> Result<Value, KeysUnreadable> {
    let mut request = http::Request::new(Vec::new());
    *request.uri_mut() = http::Uri::from_static(path);
    let (why, is_refused) = match ctx.client.request::<Value>(request).await {
        Ok(document) if !document[field].is_null() => return Ok(document[field].clone()),
        Ok(_) => (format!("the response has no `{field}`"), false),
        Err(kube::Error::Api(status)) if status.code == 403 => {
            ("forbidden. Bind the ClusterRole system:service-account-issuer-discovery to the operator".into(), true)
        }
        Err(kube::Error::Api(status)) if status.code == 404 => {
            ("not found. The API server's --service-account-issuer must be an HTTPS URL".into(), true)
        }
        Err(error) => (describe_error(&error), false),
    };
    let message = format!("authentication.serviceAccounts: the operator cannot read {path} of the API server: {why}");
    Err(KeysUnreadable { message, is_refused })
}
