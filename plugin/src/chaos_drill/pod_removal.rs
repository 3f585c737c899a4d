//! Evicts or deletes one broker pod for the chaos test (`kubectl holdfast drill`).

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, PostParams, Preconditions};
use serde::Serialize;
use serde_json::{Value, json};

use crate::kube_client::{Connection, describe_error};

#[derive(ValueEnum, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Method {
    /// As `kubectl drain` does: respects the PodDisruptionBudget
    #[default]
    Evict,
    /// As `kubectl delete pod` does
    Delete,
}

pub enum Removed {
    Yes,
    /// The disruption budget does not allow it, or the pod was replaced since the last look.
    NotNow(String),
}

impl Method {
    pub fn done(self) -> &'static str {
        match self {
            Self::Evict => "evicted",
            Self::Delete => "deleted",
        }
    }

    /// Removes the pod only if it has this UID.
    pub async fn remove(self, connection: &Connection, pod: &str, uid: &str, grace: Option<u32>) -> Result<Removed> {
        let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None });
        let options = DeleteParams { grace_period_seconds: grace, preconditions, ..DeleteParams::default() };
        let api = connection.api::<Pod>();
        let answer = match self {
            Self::Delete => api.delete(pod, &options).await.map(drop),
            // `Api::evict` of kube 5.0 writes the options to a field that the API server ignores.
            Self::Evict => {
                let eviction = json!({
                    "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": pod }, "deleteOptions": options,
                });
                api.create_subresource::<_, Value>("eviction", pod, &PostParams::default(), &eviction).await.map(drop)
            }
        };
        match answer {
            Ok(()) => Ok(Removed::Yes),
            Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409 | 429) => {
                Ok(Removed::NotNow(status.message))
            }
            Err(error) => Err(describe_error(error)).with_context(|| format!("{pod} cannot be {}", self.done())),
        }
    }
}
