//! Builds the volumes, mounts, broker configuration and command-line options with which a pod accesses a backup archive
//! and its keys.
//!
//! Secrets are mounted whole, so that the kubelet renews their files while the pod runs.

use k8s_openapi::api::core::v1::{PersistentVolumeClaimVolumeSource, Volume, VolumeMount};
use serde::Serialize;
use serde_json::{Value, json};

use super::env_and_volumes::{PodParts, only_key, secret_source, volume_mount};
use crate::api::v1alpha1::{ArchiveEncryption, ArchiveStore, StoreCredentials};

/// What a pod does with an archive. A member's pod may have one of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Access {
    /// The cluster's own archive.
    Write,
    /// The source of a restore.
    Read,
    /// The source of a standby, which writes its claim there when it is promoted.
    Claim,
}

/// An archive as a pod reaches it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MountedArchive {
    pub store: ArchiveStore,
    pub encryption: Option<ArchiveEncryption>,
    pub access: Access,
}

/// A Secret that the pod needs.
pub struct NeededSecret<'a> {
    /// The field that names it, below that of the archive.
    pub field: &'static str,
    pub name: &'a str,
    pub keys: Vec<&'a str>,
    part: &'static str,
}

const CREDENTIALS: &str = "credentials";
const CA: &str = "ca";
const KEYS: &str = "keys";
const STORE: &str = "store";
const GOOGLE: &str = "gs://";
const AZURE: &str = "az://";

impl MountedArchive {
    pub fn new(store: &ArchiveStore, encryption: Option<&ArchiveEncryption>, access: Access) -> Self {
        Self { store: store.clone(), encryption: encryption.cloned(), access }
    }

    /// The URL inside the pod.
    pub fn url(&self) -> String {
        match self.store.url.strip_prefix("file://") {
            Some(folder) => format!("file://{}{}", self.path(STORE), folder.trim_end_matches('/')),
            None => self.store.url.clone(),
        }
    }

    /// Does the pod use the identity of its service account?
    pub fn is_ambient(&self) -> bool {
        self.store.credentials == Some(StoreCredentials::Ambient)
    }

    pub fn secrets(&self) -> Vec<NeededSecret<'_>> {
        let (store, encryption) = (&self.store, self.encryption.as_ref());
        let all = [
            ("store.secretName", &store.secret_name.as_ref(), CREDENTIALS),
            ("store.caSecretName", &store.ca_secret_name.as_ref(), CA),
            ("encryption", &encryption.map(|it| &it.secret_name), KEYS),
        ];
        let keys = |part| match part {
            CREDENTIALS if store.url.starts_with(GOOGLE) => vec!["GOOGLE_SERVICE_ACCOUNT_KEY"],
            CREDENTIALS if store.url.starts_with(AZURE) => vec!["AZURE_STORAGE_KEY"],
            CREDENTIALS => vec!["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
            CA => vec!["ca.crt"],
            _ => Vec::from_iter(self.active_key()),
        };
        let named = all.into_iter().filter_map(|(field, name, part)| Some((field, (*name)?, part)));
        named.map(|(field, name, part)| NeededSecret { field, name, keys: keys(part), part }).collect()
    }

    /// Adds the volumes to a pod's spec, and mounts them in each of its containers.
    pub fn add_to(&self, pod: &mut PodParts) {
        self.mount(pod, false);
    }

    /// As [`Self::add_to`], but the pod starts without the Secrets too. A member must serve whatever happens to its
    /// archive.
    pub fn add_to_member(&self, pod: &mut PodParts) {
        self.mount(pod, true);
    }

    fn mount(&self, pod: &mut PodParts, is_optional: bool) {
        for NeededSecret { name, part, .. } in self.secrets() {
            let mut secret = secret_source(name);
            secret.optional = is_optional.then_some(true);
            // The Secret may also hold the CA's key, which stays out of the pod.
            secret.items = (part == CA).then(|| only_key("ca.crt", "ca.crt"));
            pod.add_secret(&self.volume(part), &self.path(part), secret);
        }
        if let Some(claim) = &self.store.claim_name {
            // The kubelet does not start a pod that has one claim in two volumes.
            let has_claim =
                |it: &&Volume| it.persistent_volume_claim.as_ref().is_some_and(|it| it.claim_name == *claim);
            let name = pod.volumes.iter().find(has_claim).map(|it| it.name.clone()).unwrap_or_else(|| {
                let name = self.volume(STORE);
                let source = PersistentVolumeClaimVolumeSource { claim_name: claim.clone(), read_only: None };
                pod.volumes.push(Volume {
                    name: name.clone(),
                    persistent_volume_claim: Some(source),
                    ..Default::default()
                });
                name
            });
            let read_only = Some(self.access == Access::Read);
            pod.mounts.push(VolumeMount { read_only, ..volume_mount(&name, &self.path(STORE)) });
        }
    }

    /// `store` and `encryption`, as the sections `archive` and `source` of a broker's configuration have them.
    pub fn section(&self) -> Value {
        let given = self.settings().filter_map(|(key, _, value)| Some((key, value?)));
        let ambient = self.is_ambient().then(|| ("credentials", "Ambient".to_owned()));
        let store: Value = [("url", self.url())].into_iter().chain(given).chain(ambient).collect();
        let mut section = json!({ "store": store });
        if self.encryption.is_some() {
            section["encryption"] = json!({ "keysPath": self.path(KEYS) });
        }
        if let Some(key) = self.active_key() {
            section["encryption"]["activeKey"] = json!(key);
        }
        section
    }

    /// The keys of `store` that older brokers would reject in [`Self::section`]; `None` if none is set.
    pub fn addressing_section(&self) -> Option<Value> {
        let given: Value = self.addressing().filter_map(|(key, _, value)| Some((key, value?))).collect();
        (given != json!({})).then_some(given)
    }

    /// The options of a command, without [`Self::url`].
    pub fn options(&self) -> Vec<String> {
        let keys = self.encryption.as_ref().map(|_| self.path(KEYS));
        let all = self
            .settings()
            .chain(self.addressing())
            .map(|(_, option, value)| (option, value))
            .chain([("--keys-path", keys)]);
        let given = all.filter_map(|(option, value)| Some(format!("{option}={}", value?)));
        given.chain(self.is_ambient().then(|| "--ambient-credentials".to_owned())).collect()
    }

    /// The store's settings: the key in a configuration, the option of a command, and the value.
    fn settings(&self) -> impl Iterator<Item = (&'static str, &'static str, Option<String>)> {
        let store = &self.store;
        let ca = store.ca_secret_name.as_ref().map(|_| format!("{}/ca.crt", self.path(CA)));
        [
            ("region", "--region", store.region.clone()),
            ("endpoint", "--endpoint", store.endpoint.clone()),
            ("caFile", "--ca-file", ca),
            ("credentialsPath", "--credentials-path", store.secret_name.as_ref().map(|_| self.path(CREDENTIALS))),
        ]
        .into_iter()
    }

    /// As [`Self::settings`], for those that only newer brokers know.
    fn addressing(&self) -> impl Iterator<Item = (&'static str, &'static str, Option<String>)> {
        let style: Option<String> = self.store.addressing_style.map(|style| format!("{style:?}"));
        [("addressingStyle", "--addressing-style", style), ("proxy", "--proxy", self.store.proxy.clone())].into_iter()
    }

    /// A restore writes nothing, so its Secret need not have the key that once wrote.
    fn active_key(&self) -> Option<&str> {
        self.encryption.as_ref()?.active_key.as_deref().filter(|_| self.access != Access::Read)
    }

    fn volume(&self, part: &str) -> String {
        let kind = if self.access == Access::Write { "archive" } else { "source" };
        format!("{kind}-{part}")
    }

    fn path(&self, part: &str) -> String {
        format!("/etc/holdfast/{}", self.volume(part))
    }
}

/// Older brokers know only S3 and directories.
pub fn is_google_or_azure(store: &ArchiveStore) -> bool {
    store.url.starts_with(GOOGLE) || store.url.starts_with(AZURE)
}

/// The name of an archive, for people too. The region is no part of it.
pub fn location(store: &ArchiveStore) -> String {
    let url = store.url.trim_end_matches('/');
    match (&store.claim_name, &store.endpoint) {
        (Some(claim), _) => format!("{url} of claim {claim}"),
        (None, Some(endpoint)) => format!("{url} at {}", endpoint.trim_end_matches('/').to_ascii_lowercase()),
        (None, None) => url.to_owned(),
    }
}

/// Do both name the same archive?
pub fn is_same(one: &ArchiveStore, other: &ArchiveStore) -> bool {
    location(one) == location(other)
}
