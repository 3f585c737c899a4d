//! Finds Secrets, ConfigMaps and claims that the cluster's spec references for its pods but that do not exist. A pod
//! does not start without them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret};
use kube::Api;
use serde_json::Value;

use super::super::validate_shovel_settings;
use crate::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueClusterSpec},
    reconciler::{Context, Error, ErrorContext},
};

/// This driver creates Secrets only when a pod mounts its volume.
const SECRETS_STORE: &str = "secrets-store.csi.k8s.io";
/// Values that this field references may be empty, unlike the certificates and keys of the other fields.
const POD_FIELD: &str = "pod";

/// The values of a Secret or ConfigMap, by key.
type Entries = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Secret,
    ConfigMap,
    PersistentVolumeClaim,
}

/// An object that must exist, with these keys.
#[derive(Debug, PartialEq, Eq)]
struct Reference<'a> {
    /// The field of the spec that names it.
    field: &'static str,
    kind: Kind,
    name: &'a str,
    keys: Vec<&'a str>,
}

/// Says what is missing; None if nothing is, or if no pod is to run.
pub(super) async fn missing(ctx: &Context, mqc: &MessageQueueCluster) -> Result<Option<String>, Error> {
    if mqc.spec.hibernate {
        return Ok(None);
    }
    let names = mqc.names();
    // The operator writes these before any pod.
    let own = [mqc.connection_secret(), names.tls_secret(), names.ca_secret()];
    let new_keys = Vec::from_iter(mqc.spec.listeners.extra().into_iter().filter_map(|it| it.secret_key));
    let (mut found, mut missing) = (BTreeMap::new(), BTreeSet::new());
    for Reference { field, kind, name, keys } in references(&mqc.spec) {
        let is_own = kind == Kind::Secret && own.iter().any(|own| own == name);
        let present: Option<Entries> = match found.remove(&(kind, name)) {
            Some(present) => present,
            None => read_entries(ctx, &names.namespace, kind, name).await?,
        };
        let lack = match &present {
            None if is_own => None,
            None => Some("does not exist".to_owned()),
            Some(entries) => keys.iter().find_map(|key| match entries.get(*key) {
                None if is_own && new_keys.contains(key) => None,
                None => Some(format!("has no key {key}")),
                Some(value) if field != POD_FIELD && value.trim_ascii().is_empty() => {
                    Some(format!("has an empty {key}"))
                }
                Some(_) => None,
            }),
        };
        missing.extend(lack.map(|lack| format!("{kind:?} {name} ({field}) {lack}")));
        found.insert((kind, name), present);
    }
    Ok((!missing.is_empty()).then(|| {
        let all = Vec::from_iter(missing).join("; ");
        format!("{all}. No pod could start, so no member is created or restarted: create what is missing in namespace {}, or correct the spec", names.namespace)
    }))
}

/// As [`missing`], for the Secrets of links.
pub(super) async fn missing_for_links(ctx: &Context, mqc: &MessageQueueCluster) -> Result<Option<String>, Error> {
    if mqc.spec.hibernate || secrets_come_with_pods(&mqc.spec) {
        return Ok(None);
    }
    let (namespace, mut missing) = (mqc.namespace_or_default(), Vec::new());
    // The operator writes the connection Secret before any pod.
    for name in
        validate_shovel_settings::needed_secrets(&mqc.spec).into_iter().filter(|name| *name != mqc.connection_secret())
    {
        if read_keys(ctx, &namespace, Kind::Secret, name).await?.is_none() {
            missing.push(format!("Secret {name} (shovels.secretNames) does not exist"));
        }
    }
    Ok((!missing.is_empty()).then(|| {
        let all = missing.join("; ");
        format!("{all}. Links that name its files cannot connect: create what is missing in namespace {namespace}, or correct the spec")
    }))
}

/// No object has another name, which would also not be one part of a request's path.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.')
}

pub(super) fn secrets_come_with_pods(spec: &MessageQueueClusterSpec) -> bool {
    let mut volumes = spec.pod.iter().flat_map(|pod| items(&pod["spec"]["volumes"]));
    volumes.any(|volume| volume["csi"]["driver"] == SECRETS_STORE)
}

/// None if the object does not exist.
pub(super) async fn read_keys(
    ctx: &Context,
    namespace: &str,
    kind: Kind,
    name: &str,
) -> Result<Option<BTreeSet<String>>, Error> {
    Ok(read_entries(ctx, namespace, kind, name).await?.map(|entries| entries.into_keys().collect()))
}

async fn read_entries(ctx: &Context, namespace: &str, kind: Kind, name: &str) -> Result<Option<Entries>, Error> {
    if !is_name(name) {
        return Ok(None);
    }
    let found = match kind {
        Kind::Secret => {
            let entries = |secret: Secret| secret.data.into_iter().flatten().map(|(key, it)| (key, it.0)).collect();
            Api::<Secret>::namespaced(ctx.client.clone(), namespace).get_opt(name).await.map(|it| it.map(entries))
        }
        Kind::ConfigMap => {
            let entries = |map: ConfigMap| {
                let binary = map.binary_data.into_iter().flatten().map(|(key, it)| (key, it.0));
                map.data.into_iter().flatten().map(|(key, it)| (key, it.into_bytes())).chain(binary).collect()
            };
            Api::<ConfigMap>::namespaced(ctx.client.clone(), namespace).get_opt(name).await.map(|it| it.map(entries))
        }
        Kind::PersistentVolumeClaim => {
            // No new pod can use a claim that is being deleted.
            let entries = |claim: PersistentVolumeClaim| claim.metadata.deletion_timestamp.is_none().then(Entries::new);
            Api::namespaced(ctx.client.clone(), namespace).get_opt(name).await.map(|it| it.and_then(entries))
        }
    };
    found.doing(|| format!("cannot read {kind:?} {name}"))
}

/// Secrets for pulling images are left out, because a pod may start without them.
fn references(spec: &MessageQueueClusterSpec) -> Vec<Reference<'_>> {
    let client_tls = spec.listeners.client_tls.iter().map(|tls| Reference {
        field: "listeners.clientTLS",
        kind: Kind::Secret,
        name: &tls.secret_name,
        keys: vec!["tls.crt", "tls.key"],
    });
    let login = spec.listeners.certificate_login.iter().filter_map(|login| login.ca_secret());
    let login = login.map(|name| Reference {
        field: "listeners.certificateLogin",
        kind: Kind::Secret,
        name,
        keys: vec!["ca.crt"],
    });
    let of_pod = spec.pod.iter().flat_map(|pod| of_pod(&pod["spec"]));
    let mut all: Vec<Reference<'_>> = client_tls.chain(login).chain(of_pod).collect();
    if secrets_come_with_pods(spec) {
        all.retain(|it| it.kind != Kind::Secret);
    }
    all
}

fn of_pod(pod: &Value) -> Vec<Reference<'_>> {
    let containers = || items(&pod["containers"]).chain(items(&pod["initContainers"]));
    let volumes = items(&pod["volumes"]).flat_map(|volume| items(&volume["projected"]["sources"]).chain([volume]));
    let variables = containers().flat_map(|container| items(&container["env"])).map(|variable| &variable["valueFrom"]);
    let sources = containers().flat_map(|container| items(&container["envFrom"]));
    let fields = [
        ("secret", Kind::Secret),
        ("secretRef", Kind::Secret),
        ("secretKeyRef", Kind::Secret),
        ("configMap", Kind::ConfigMap),
        ("configMapRef", Kind::ConfigMap),
        ("configMapKeyRef", Kind::ConfigMap),
        ("persistentVolumeClaim", Kind::PersistentVolumeClaim),
    ];
    let holders = volumes.chain(variables).chain(sources);
    holders.filter_map(|holder| fields.iter().find_map(|(field, kind)| reference(&holder[field], *kind))).collect()
}

fn reference(source: &Value, kind: Kind) -> Option<Reference<'_>> {
    let name = ["secretName", "claimName", "name"]
        .iter()
        .find_map(|key| source[key].as_str())
        .filter(|_| source["optional"] != true)?;
    let keys = items(&source["items"]).chain([source]).filter_map(|it| it["key"].as_str()).collect();
    Some(Reference { field: POD_FIELD, kind, name, keys })
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
