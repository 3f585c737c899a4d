//! The authority of the certificate that clients see, if that is not one of the cluster's own.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::{
    super::super::{Context, Doing, Error},
    text,
};
use crate::api::v1alpha1::MessageQueueCluster;

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The certificates in `ca.crt` of the Secret that `listeners.clientTLS` names, as PEM. Empty if there are none.
pub(super) async fn authorities(ctx: &Context, mqc: &MessageQueueCluster) -> Result<String, Error> {
    let Some(name) = mqc.spec.listeners.client_tls.as_ref().map(|tls| &tls.secret_name) else {
        return Ok(String::new());
    };
    let secrets = Api::<Secret>::namespaced(ctx.client.clone(), &mqc.namespace_or_default());
    let secret = secrets.get_opt(name).await.doing(|| format!("cannot read Secret {name}"))?;
    Ok(secret.and_then(|secret| text(&secret, "ca.crt")).map(|file| certificates_in(&file)).unwrap_or_default())
}

/// Leaves out all else, since applications get the result, and a file may also hold a key.
fn certificates_in(file: &str) -> String {
    let contents = file.split(BEGIN).skip(1).filter_map(|rest| rest.split_once(END));
    contents.map(|(inside, _)| [BEGIN, &inside.replace('\r', ""), END, "\n"].concat()).collect()
}
