//! Reads the TLS certificate that the brokers are to present to clients.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::SecretFacts;
use crate::{
    api::v1alpha1::MessageQueueCluster,
    certificates::{certificates_in, fingerprint},
    reconciler::{Context, Error, ErrorContext},
    secrets::text,
};

#[derive(Clone, Debug, Default)]
pub struct ClientTlsFacts {
    /// The Secret of `listeners.clientTLS`.
    pub secret: Option<String>,
    /// The certificates in `ca.crt` of that Secret, as PEM.
    pub cas: Vec<String>,
    /// Of that Secret's certificate, or without the field of the cluster's own.
    pub fingerprint: Option<String>,
}

pub async fn read(ctx: &Context, mqc: &MessageQueueCluster, own: &SecretFacts) -> Result<ClientTlsFacts, Error> {
    let fingerprint_in = |secret: &Option<Secret>| fingerprint(&text(secret.as_ref()?, "tls.crt")?);
    let Some(name) = mqc.spec.listeners.client_tls.as_ref().map(|tls| &tls.secret_name) else {
        return Ok(ClientTlsFacts { secret: None, cas: Vec::new(), fingerprint: fingerprint_in(&own.tls) });
    };
    let secrets = Api::<Secret>::namespaced(ctx.client.clone(), &mqc.namespace_or_default());
    let secret = secrets.get_opt(name).await.doing(|| format!("cannot read Secret {name}"))?;
    let file = secret.as_ref().and_then(|secret| text(secret, "ca.crt")).unwrap_or_default();
    Ok(ClientTlsFacts { secret: Some(name.clone()), cas: certificates_in(&file), fingerprint: fingerprint_in(&secret) })
}
