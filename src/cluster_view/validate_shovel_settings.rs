//! Validates a cluster's `spec.shovels`, and passes it to the broker pods. This section lists the remote brokers and
//! Secrets that shovels and federation links may use.
//!
//! The section is passed in an environment variable, which older brokers ignore.

use std::collections::BTreeSet;

use holdfast_shovel::egress_guard::Rule;
use k8s_openapi::api::core::v1::SecretVolumeSource;
use serde::Serialize;
use serde_json::{Value, json};

use super::validate::invalid;
use crate::{
    api::v1alpha1::{BROKER_CONTAINER, MessageQueueCluster, MessageQueueClusterSpec},
    pods::env_and_volumes::{PodParts, secret_source},
    reconciler::blocked_reason::Blocker,
};

/// What a broker lists in its health if it knows shovels.
pub const FEATURE: &str = "shovels";
const VARIABLE: &str = "HOLDFAST_SHOVELS";
/// The brokers' default of `shovels.secretsPath`.
const PATH: &str = "/etc/holdfast/shovels";

/// The section, as an input of the pod template. Another order of its lists restarts no pod.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Shovels {
    allow: BTreeSet<String>,
    secret_names: BTreeSet<String>,
}

impl Shovels {
    /// None if the pods need nothing.
    pub fn of(spec: &MessageQueueClusterSpec) -> Option<Self> {
        let given = spec.shovels.clone().filter(|it| !it.allow.is_empty() || !it.secret_names.is_empty())?;
        Some(Self { allow: given.allow.into_iter().collect(), secret_names: given.secret_names.into_iter().collect() })
    }

    /// Adds the variable and the Secrets to a member's pod.
    pub fn add_to(&self, pod: &mut PodParts) {
        // Kubernetes would expand `$(NAME)`, but no valid entry has a `$`.
        pod.add_env(VARIABLE, json!(self).to_string());
        for (number, name) in self.secret_names.iter().enumerate() {
            // The name of a Secret may be too long for a volume.
            let volume = format!("shovels-{number}");
            // A member must serve whatever happens to a link.
            let secret = SecretVolumeSource { optional: Some(true), ..secret_source(name) };
            pod.add_secret(&volume, &path(name), secret);
        }
    }
}

fn path(secret: &str) -> String {
    format!("{PATH}/{secret}")
}

/// The Secrets that must exist: those in whose place `spec.pod` mounts no volume of its own.
pub(super) fn needed_secrets(spec: &MessageQueueClusterSpec) -> BTreeSet<&str> {
    let names = spec.shovels.iter().flat_map(|it| &it.secret_names).map(String::as_str);
    names.filter(|name| !of_own_broker(spec, "volumeMounts").any(|it| it["mountPath"] == path(name))).collect()
}

/// A list of the broker's container in `spec.pod`.
pub(super) fn of_own_broker<'a>(spec: &'a MessageQueueClusterSpec, list: &'a str) -> impl Iterator<Item = &'a Value> {
    let containers = spec.pod.iter().filter_map(|pod| pod["spec"]["containers"].as_array()).flatten();
    containers.filter(|it| it["name"] == BROKER_CONTAINER).filter_map(move |it| it[list].as_array()).flatten()
}

/// Refuses what would keep a broker from starting, or have no effect.
pub fn check(mqc: &MessageQueueCluster) -> Vec<Blocker> {
    let Some(Shovels { allow, secret_names }) = Shovels::of(&mqc.spec) else { return Vec::new() };
    let entries = allow.iter().filter(|entry| entry.parse::<Rule>().is_err()).map(|entry| {
        format!(
            "shovels.allow has '{entry}': write a name, an address or a network with its ports, such as *.mq.example.com:5671, 10.8.0.0/16:5672-5675 or [fd00::/8]:*"
        )
    });
    let own = [mqc.names().ca_secret(), mqc.names().tls_secret()];
    let secrets = secret_names.iter().filter_map(|name| match own.contains(name) {
        true => Some(format!(
            "shovels.secretNames has {name}, whose key opens this cluster's admin API and could be sent to another host: put what the link needs into a Secret of its own"
        )),
        false => (!is_secret_name(name))
            .then(|| format!("shovels.secretNames has '{name}': write the name of a Secret in the cluster's namespace")),
    });
    let is_overridden = of_own_broker(&mqc.spec, "env").any(|it| it["name"] == VARIABLE);
    let overridden =
        is_overridden.then(|| format!("shovels has no effect, since pod sets {VARIABLE}: remove one of them"));
    entries.chain(secrets).chain(overridden).map(invalid).collect()
}

pub(super) fn is_secret_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.split('.').all(|part| !part.is_empty() && part.trim_matches('-') == part && part.chars().all(is_plain))
}
