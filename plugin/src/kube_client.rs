//! The plugin's client for the Kubernetes API server, in one namespace.

use std::{fmt::Debug, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail};
use holdfast::{
    api::v1alpha1::{MessageQueueCluster, Names, VERIFICATION_LABEL},
    kube_clients::Clients,
};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, Client, Resource, ResourceExt, api::ListParams, core::NamespaceResourceScope};
use serde::de::DeserializeOwned;
use tokio::process::Command;

use crate::kubectl_flags::KubectlFlags;

/// A kind whose objects are in namespaces.
pub trait Kind: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug {}
impl<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug> Kind for K {}

#[derive(Clone)]
pub struct Connection {
    /// Sends each request once, within `--request-timeout`. It cannot watch or follow logs.
    pub client: Client,
    pub namespace: String,
    /// The address of the API server, for questions that must say where they act.
    pub server: String,
    pub flags: KubectlFlags,
}

impl Connection {
    pub async fn open(flags: &KubectlFlags) -> Result<Self> {
        let config = flags.config().await?;
        let namespace = flags.namespace.clone().filter(|name| !name.is_empty());
        let namespace = object_name(&namespace.unwrap_or(config.default_namespace.clone()));
        let namespace = namespace.map_err(|why| anyhow!("the namespace is not valid: {why}"))?;
        let server = config.cluster_url.authority().map(|it| it.as_str().rsplit('@').take(1).collect());
        let clients = Clients::new(config, flags.request_timeout()).map_err(describe_error);
        let client = clients.context("cannot use the kubeconfig")?.calls;
        Ok(Self { client, namespace, server: server.unwrap_or_default(), flags: flags.clone() })
    }

    /// It also limits forwarded ports and the calls through them, since these go through the API server.
    pub fn request_timeout(&self) -> Duration {
        self.flags.request_timeout()
    }

    pub fn api<K: Kind>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// kubectl with the same API server, user and namespace. It ends when its `Child` is dropped.
    pub fn kubectl(&self) -> Command {
        let mut command = Command::new("kubectl");
        command.args(self.flags.for_kubectl()).arg(format!("--namespace={}", self.namespace)).kill_on_drop(true);
        command
    }

    /// Reads an object that may not exist.
    pub async fn find<K: Kind>(&self, name: &str) -> Result<Option<K>> {
        let found = self.api::<K>().get_opt(name).await.map_err(describe_error);
        found.with_context(|| format!("cannot read the {} '{name}'", K::kind(&())))
    }

    pub async fn get<K: Kind>(&self, name: &str) -> Result<K> {
        let missing = || format!("there is no {} '{name}' in the namespace '{}'", K::kind(&()), self.namespace);
        self.find(name).await?.with_context(missing)
    }

    pub async fn list<K: Kind>(&self, which: &ListParams) -> Result<Vec<K>> {
        let found = self.api::<K>().list(which).await.map_err(describe_error);
        Ok(found
            .with_context(|| format!("cannot list {} in the namespace '{}'", K::plural(&()), self.namespace))?
            .items)
    }

    /// The cluster with this name, or without a name the only one of the namespace.
    pub async fn cluster(&self, name: Option<&str>) -> Result<MessageQueueCluster> {
        if let Some(name) = name {
            return self.get(name).await;
        }
        only_cluster(self.list(&ListParams::default()).await?, &self.namespace)
    }

    /// The pods of a cluster's members.
    pub async fn pods(&self, names: &Names) -> Result<Vec<Pod>> {
        self.list(&ListParams::default().labels(&names.selector_string())).await
    }

    /// The name and the password of the cluster's default user.
    pub async fn default_user(&self, cluster: &MessageQueueCluster) -> Result<holdfast_admin::Credentials> {
        let secret: Secret = self.get(&cluster.connection_secret()).await?;
        let text = |key| Ok::<_, anyhow::Error>(String::from_utf8_lossy(entry(&secret, key)?).into_owned());
        Ok(holdfast_admin::Credentials { name: text("username")?, password: text("password")? })
    }
}

/// The temporary clusters that verify backups do not count.
fn only_cluster(mut all: Vec<MessageQueueCluster>, namespace: &str) -> Result<MessageQueueCluster> {
    all.retain(|cluster| !cluster.labels().contains_key(VERIFICATION_LABEL));
    if all.len() > 1 {
        let names: Vec<String> = all.iter().map(ResourceExt::name_any).collect();
        bail!("the namespace '{namespace}' has several clusters; name one of them: {}", names.join(", "));
    }
    all.pop().with_context(|| {
        format!("there is no MessageQueueCluster in the namespace '{namespace}'; `kubectl get mqc -A` lists all")
    })
}

/// One entry of a Secret.
pub fn entry<'a>(secret: &'a Secret, key: &str) -> Result<&'a [u8]> {
    let found = secret.data.as_ref().and_then(|data| data.get(key));
    Ok(&found.with_context(|| format!("the Secret '{}' has no '{key}'", secret.name_any()))?.0)
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a name has only lower-case letters, digits, and '-' or '.' between them")]
pub struct InvalidName;

/// Checks the name of an object, which becomes a part of a URL. It is a `value_parser` for arguments.
pub fn object_name(text: &str) -> Result<String, InvalidName> {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_valid = text.len() <= 253
        && text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || c == '-' || c == '.');
    is_valid.then(|| text.to_owned()).ok_or(InvalidName)
}

/// Keeps of an error of the client what a person needs. An answer of the API server stays a [`Refusal`].
pub fn describe_error(error: kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) if status.code == 404 && status.message.contains("page not found") => {
            anyhow!("the API server does not know this kind; install Holdfast's CRDs, or check --context")
        }
        kube::Error::Api(status) if status.code == 401 => {
            Refusal { code: 401, message: "the API server does not accept your credentials; log in again".into() }
                .into()
        }
        kube::Error::Api(status) => Refusal { code: status.code, message: status.message.clone() }.into(),
        kube::Error::Service(_) | kube::Error::HyperError(_) => {
            match anyhow::Error::new(error).root_cause().to_string() {
                cause if cause.starts_with("the API server") => anyhow!(cause),
                cause => anyhow!("no answer from the API server: {cause}"),
            }
        }
        other => anyhow!("{other}"),
    }
}

/// The API server has answered with an error.
#[derive(Debug)]
pub struct Refusal {
    pub code: u16,
    message: String,
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.message.trim())
    }
}

impl std::error::Error for Refusal {}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_that_verifies_a_backup_is_never_the_default() {
        let named = |name| json!({ "metadata": { "name": name }, "spec": {} });
        let mut temporary = named("verify-1");
        temporary["metadata"]["labels"] = json!({ VERIFICATION_LABEL: "nightly" });
        let chosen = |all| only_cluster(serde_json::from_value(all).expect("clusters"), "shop");
        assert_eq!(chosen(json!([named("orders"), temporary])).expect("a cluster").name_any(), "orders");
        assert!(chosen(json!([temporary])).is_err());
        let several = chosen(json!([named("a"), named("b"), temporary])).expect_err("two clusters");
        assert!(several.to_string().ends_with("name one of them: a, b"), "{several}");
    }
}
