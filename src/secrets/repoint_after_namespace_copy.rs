//! Corrects the broker addresses in a connection Secret that a tool such as Velero has copied from another namespace,
//! and removes its outdated keys.
//!
//! The copy has the original cluster's addresses and password, so an application that was copied with it would consume
//! that cluster's messages.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Map, Value, json};

use super::kafka_mqtt_credentials;
use crate::{
    api::v1alpha1::{LISTENER_SECRET_KEYS, Names},
    reconciler::{Context, Error, ErrorContext},
    resources::rendered_object::Object,
    secrets::text,
};

const URIS: [&str; 3] = ["uri", "httpUri", "managementUri"];

/// Points all addresses at the Service of `names`, which need not exist. An advertised address would not do, since the
/// spec is a copy too. Returns a note for an Event if the Secret has changed.
pub async fn redirect(ctx: &Context, secret: &Secret, names: &Names) -> Result<Option<String>, Error> {
    let (name, host) = (secret.name_any(), format!("{}.{}.svc", names.client_service(), names.namespace));
    let changed = |key: &'static str| {
        let before = text(secret, key)?;
        let after = if key == "host" { host.clone() } else { with_host(&before, &host) };
        (after != before).then(|| (key, ByteString(after.into_bytes())))
    };
    let data: BTreeMap<_, _> =
        ["host"].into_iter().chain(URIS).chain(LISTENER_SECRET_KEYS).filter_map(changed).collect();
    if data.is_empty() {
        return Ok(None);
    }
    let patch = Patch::Merge(json!({ "metadata": { "resourceVersion": secret.resource_version() }, "data": data }));
    let api = Api::<Secret>::namespaced(ctx.client.clone(), &names.namespace);
    api.patch(&name, &PatchParams::default(), &patch)
        .await
        .doing(|| format!("cannot change the copied Secret {name}"))?;
    Ok(Some(format!(
        "the copied Secret {name} now points at {host}. Restart the pods that have read it: they may be connected to the original"
    )))
}

/// Removes the addresses, logins and `more` keys, that the Secret had `before` and `rendered` lacks. An apply leaves them if the
/// tool that made the copy owns them. Returns whether there were any.
pub async fn drop_former(
    ctx: &Context,
    before: &Secret,
    rendered: &Object,
    more: &[&'static str],
) -> Result<bool, Error> {
    let is_former = |key: &&str| text(before, key).is_some() && rendered.body["data"][key].is_null();
    let keys = more
        .iter()
        .copied()
        .chain(URIS)
        .chain(LISTENER_SECRET_KEYS)
        .chain(kafka_mqtt_credentials::KEYS)
        .filter(is_former);
    let data: Map<String, Value> = keys.map(|key| (key.to_owned(), Value::Null)).collect();
    if data.is_empty() {
        return Ok(false);
    }
    let (name, patch) = (&rendered.name, Patch::Merge(json!({ "data": data })));
    let api = Api::<Secret>::namespaced(ctx.client.clone(), &before.namespace().unwrap_or_default());
    api.patch(name, &PatchParams::default(), &patch).await.doing(|| format!("cannot change Secret {name}"))?;
    Ok(true)
}

/// `address` is `host:port`, or a URI with a port, whose login and path are percent-encoded.
fn with_host(address: &str, host: &str) -> String {
    let start = address.rfind('@').map(|at| at + 1).or_else(|| Some(address.find("://")? + "://".len()));
    let (before, rest) = address.split_at(start.unwrap_or(0));
    format!("{before}{host}{}", rest.rfind(':').map_or("", |colon| &rest[colon..]))
}
