//! The fixture of cases that change the rules of a namespace, and so need one of their own.

use anyhow::{Result, ensure};
use serde_json::Value;

use super::two_region_fixture::Cluster;
use crate::install;
use crate::kubernetes::Kubernetes;

/// Runs a case in a new namespace, and deletes that afterwards. If the case fails, prints the state first.
pub(super) async fn in_namespace(name: &str, case: impl AsyncFnOnce(&Kubernetes) -> Result<()>) -> Result<()> {
    let kubernetes = Kubernetes { namespace: format!("{}-{name}", super::NAMESPACE) };
    remove(&kubernetes).await?;
    install::namespace(&kubernetes).await?;
    let outcome = case(&kubernetes).await;
    if outcome.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    outcome.and(remove(&kubernetes).await)
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["delete", "namespace", &kubernetes.namespace, "--ignore-not-found", "--timeout=150s"]).await?;
    install::offer_released_volumes().await
}

impl Cluster {
    /// Applies the manifest with this field, or without it if `value` is null.
    pub(super) async fn set(&mut self, field: &str, value: Value) -> Result<()> {
        self.spec[field] = value;
        self.spec.as_object_mut().into_iter().for_each(|spec| spec.retain(|_, value| !value.is_null()));
        self.apply().await
    }

    /// Waits for a condition, as [`Cluster::is`] does, and checks that its message has these words.
    pub(super) async fn says(&self, kind: &str, wanted: &str, words: &[&str]) -> Result<()> {
        let message = self.is(kind, wanted).await?;
        println!("e2e: {kind}: {message}");
        ensure!(words.iter().all(|it| message.contains(it)), "the message lacks some of {words:?}");
        Ok(())
    }

    /// The UIDs of the pods that are not being deleted.
    pub(super) async fn pod_uids(&self) -> Result<Vec<String>> {
        let pods = self.region.broker_pods(self.name).await?;
        Ok(pods.into_iter().filter(|pod| !pod.terminating).map(|pod| pod.uid).collect())
    }
}
