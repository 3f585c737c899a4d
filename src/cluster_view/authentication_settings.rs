//! Validates a cluster's `spec.authentication`, and passes these settings to the broker pods.
//!
//! The broker's configuration has the same fields, with files in place of Secrets. They are passed in an environment
//! variable, which older brokers ignore.

use std::collections::BTreeSet;

use holdfast_admin::authentication_config::{
    Authentication as Section, EXTENDED_VARIABLE, HTTP_TIMEOUT_VARIABLE, InvalidSetting, VARIABLE,
};
use k8s_openapi::api::core::v1::{
    ConfigMapProjection, ProjectedVolumeSource, SecretProjection, Volume, VolumeProjection,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    observe::ObservedCluster,
    validate::invalid,
    validate_shovel_settings::{is_secret_name, of_own_broker},
};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    pods::env_and_volumes::{PodParts, SECRET_MODE, only_key},
    reconciler::blocked_reason::Blocker,
};

const VOLUME: &str = "authentication";
const PATH: &str = "/etc/holdfast/authentication";
/// The key of a JSON Web Key Set in a Secret or ConfigMap.
pub const KEYS: &str = "jwks.json";
/// No Secret can have this name.
const API_SERVER_KEYS: &str = "api_server.json";
const HTTP_TIMEOUT: &str = "timeoutSeconds";
/// Linux starts no process with a variable of 128 KiB.
const MAX_VARIABLE_BYTES: usize = 100 << 10;

/// Each field that names a Secret, with its keys and the broker's field for each.
const FILES: [(&str, &[(&str, &str)]); 6] = [
    ("caSecretName", &[("ca.crt", "caFile")]),
    ("keysSecretName", &[(KEYS, "keysFile")]),
    ("clientSecretName", &[("clientSecret", "clientSecretFile")]),
    ("bindSecretName", &[("username", "bindUsernameFile"), ("password", "bindPasswordFile")]),
    ("clientCertSecretName", &[("tls.crt", "clientCertFile"), ("tls.key", "clientKeyFile")]),
    ("basicAuthSecretName", &[("username", "usernameFile"), ("password", "passwordFile")]),
];

/// An input of the pod template. The contents of Secrets and the API server's keys are not part of it.
#[derive(Clone, Debug, Serialize)]
pub struct Authentication {
    section: Value,
    #[serde(skip)]
    pub secrets: BTreeSet<SecretKey>,
    #[serde(skip)]
    keys_config_map: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretKey {
    pub name: String,
    pub key: &'static str,
    pub field: &'static str,
}

impl Authentication {
    /// None if the pods need nothing.
    pub fn of(mqc: &MessageQueueCluster) -> Option<Self> {
        let (spec, names) = (mqc.spec.authentication.as_ref()?, mqc.names());
        let mut secrets = BTreeSet::new();
        let issuers: Vec<Value> = spec.issuers.iter().map(|it| with_files(json!(it), &mut secrets)).collect();
        let ldap = with_files(json!(spec.ldap), &mut secrets);
        let keys_config_map = mqc.spec.accepts_service_accounts().then(|| names.service_account_keys());
        let accounts = keys_config_map.as_ref().map(|_| {
            let audience = format!("holdfast:{}/{}", names.namespace, names.cluster);
            json!({ "audience": audience, "keysFile": format!("{PATH}/{API_SERVER_KEYS}") })
        });
        let scram = spec.scram.as_ref().filter(|it| it.enabled);
        let is_used =
            !issuers.is_empty() || !ldap.is_null() || accounts.is_some() || spec.http.is_some() || scram.is_some();
        let mut section = json!({ "issuers": issuers, "ldap": ldap, "serviceAccounts": accounts });
        if let Some(http) = &spec.http {
            section["http"] = with_files(json!(http), &mut secrets);
        }
        if let Some(scram) = scram {
            section["scram"] = json!(scram);
        }
        is_used.then_some(Self { section, secrets, keys_config_map })
    }

    /// The paths of the fields that are set, and that older brokers do not know.
    pub fn extensions(&self) -> Vec<String> {
        remove_extensions(&mut self.section.clone())
    }

    pub fn has_http_timeout(&self) -> bool {
        !self.section["http"][HTTP_TIMEOUT].is_null()
    }

    /// Adds the variable and the files to a member's pod.
    pub fn add_to(&self, pod: &mut PodParts) {
        // Kubernetes expands `$(NAME)` in a value, and reads `$$` as `$`.
        let mut add_variable = |name: &str, section: &Value| pod.add_env(name, section.to_string().replace('$', "$$"));
        let mut basic = self.section.clone();
        let is_extended = !remove_extensions(&mut basic).is_empty();
        add_variable(VARIABLE, &basic);
        let mut extended = self.section.clone();
        let timeout = extended.get_mut("http").and_then(|http| http.as_object_mut()?.remove(HTTP_TIMEOUT));
        if is_extended {
            add_variable(EXTENDED_VARIABLE, &extended);
        }
        if let Some(seconds) = timeout {
            add_variable(HTTP_TIMEOUT_VARIABLE, &seconds);
        }
        let sources = self.projections();
        if !sources.is_empty() {
            let projected = ProjectedVolumeSource { default_mode: Some(SECRET_MODE), sources: Some(sources) };
            pod.add_volume(PATH, Volume { name: VOLUME.into(), projected: Some(projected), ..Default::default() });
        }
    }

    fn projections(&self) -> Vec<VolumeProjection> {
        // A member must start, and serve its stored users, whatever is missing here.
        let optional = Some(true);
        // Two fields may name the same key of one Secret, and a path can be projected only once.
        let mut paths = BTreeSet::new();
        let secrets = self.secrets.iter().filter(|it| paths.insert(it.path())).map(|it| {
            let secret =
                SecretProjection { name: it.name.clone(), optional, items: Some(only_key(it.key, &it.path())) };
            VolumeProjection { secret: Some(secret), ..Default::default() }
        });
        let keys = self.keys_config_map.iter().map(|name| {
            let keys =
                ConfigMapProjection { name: name.clone(), optional, items: Some(only_key(KEYS, API_SERVER_KEYS)) };
            VolumeProjection { config_map: Some(keys), ..Default::default() }
        });
        secrets.chain(keys).collect()
    }
}

impl SecretKey {
    fn path(&self) -> String {
        format!("{}/{}", self.name, self.key)
    }
}

/// Removes the fields with which an older broker would not start, and returns their paths.
fn remove_extensions(section: &mut Value) -> Vec<String> {
    let mut paths = Vec::new();
    let mut remove = |object: &mut Value, prefix: &str, fields: &[&str]| {
        let removed = fields.iter().filter(|field| object.as_object_mut().and_then(|it| it.remove(**field)).is_some());
        paths.extend(removed.map(|field| format!("authentication.{prefix}{field}")));
    };
    remove(section, "", &["http", "scram"]);
    remove(&mut section["ldap"], "ldap.", &["userBindPattern", "nestedGroupDepth"]);
    for (number, issuer) in section["issuers"].as_array_mut().into_iter().flatten().enumerate() {
        remove(issuer, &format!("issuers[{number}]."), &["additionalAudiences", "audienceClaim", "discoveryUrl"]);
    }
    paths
}

fn with_files(provider: Value, secrets: &mut BTreeSet<SecretKey>) -> Value {
    let Value::Object(mut fields) = provider else { return provider };
    for (field, files) in FILES {
        let Some(Value::String(name)) = fields.remove(field) else { continue };
        for &(key, file_field) in files {
            let secret = SecretKey { name: name.clone(), key, field };
            fields.insert(file_field.to_owned(), format!("{PATH}/{}", secret.path()).into());
            secrets.insert(secret);
        }
    }
    if let Some(console) = fields.get_mut("console") {
        *console = with_files(console.take(), secrets);
    }
    fields.into()
}

/// Rejects what would keep a broker from starting, or have no effect.
pub fn check(mqc: &MessageQueueCluster) -> Option<Blocker> {
    let Authentication { section, secrets, .. } = Authentication::of(mqc)?;
    let problem = if let Some(SecretKey { name, field, .. }) = secrets.iter().find(|it| !is_secret_name(&it.name)) {
        format!("authentication has the {field} '{name}': write the name of a Secret in the cluster's namespace")
    } else if of_own_broker(&mqc.spec, "env").any(|it| it["name"] == VARIABLE || it["name"] == EXTENDED_VARIABLE) {
        format!("authentication has no effect, since pod sets {VARIABLE}: remove one of them")
    } else if section.to_string().len() > MAX_VARIABLE_BYTES {
        format!("authentication has more than {} KiB as JSON: use fewer aliases and groups", MAX_VARIABLE_BYTES >> 10)
    } else {
        match Section::deserialize(section).map(|section| section.check()) {
            Ok(Ok(())) => return None,
            Ok(Err(InvalidSetting { key, problem, remedy })) => format!("{key} {problem}: {remedy}"),
            Err(error) => format!("authentication: {error}"),
        }
    };
    Some(invalid(problem))
}

/// Whether a password that is set now gets SCRAM verifiers, whichever member is asked.
pub fn stores_verifiers(observed: &ObservedCluster) -> bool {
    observed.health().next().is_some() && observed.health().all(|(_, health)| health.stores_verifiers)
}
