//! What `listeners.certificateLogin` adds to a pod, and whether the brokers know it.

use serde::Serialize;
use serde_json::{Value, json};

use super::{super::blocker::Blocker, observe::ObservedCluster, validate::ValidatedCluster};
use crate::api::v1alpha1::{CertificateLoginMode, ListenersSpec, Reason};

const VOLUME: &str = "client-authorities";
const PATH: &str = "/etc/holdfast/client-authorities";
/// A broker that knows the setting lists this in its health.
const FEATURE: &str = "certificateLogin";

/// The setting, as an input of the pod template.
#[derive(Clone, Debug, Serialize)]
pub struct CertificateLogin {
    mode: CertificateLoginMode,
    /// The Secret of the authorities, and the user whom they cannot name. Both are None if the mode is `Off`.
    secret: Option<String>,
    default_user: Option<String>,
}

impl CertificateLogin {
    pub fn of(listeners: &ListenersSpec, observed: &ObservedCluster) -> Option<Self> {
        let spec = listeners.certificate_login.as_ref()?;
        let secret = spec.authorities().map(str::to_owned);
        Some(Self { mode: spec.mode, default_user: secret.as_ref().map(|_| observed.secrets.user_name()), secret })
    }

    /// Adds the variables and the authorities to the spec of a pod whose first container is the broker.
    pub fn add_to(&self, pod: &mut Value) {
        let mut push = |list: &str, item: Value| {
            if let Some(list) = pod.pointer_mut(list).and_then(Value::as_array_mut) {
                list.push(item);
            }
        };
        let variables = "/containers/0/env";
        push(variables, json!({ "name": "HOLDFAST_CERTIFICATE_LOGIN", "value": self.mode }));
        let (Some(secret), Some(user)) = (&self.secret, &self.default_user) else { return };
        push(variables, json!({ "name": "HOLDFAST_CLIENT_AUTHORITIES", "value": format!("{PATH}/ca.crt") }));
        // Kubernetes expands `$(NAME)` in a value, and reads `$$` as `$`.
        push(variables, json!({ "name": "HOLDFAST_DEFAULT_USER", "value": user.replace('$', "$$") }));
        push("/containers/0/volumeMounts", json!({ "name": VOLUME, "mountPath": PATH, "readOnly": true }));
        // The Secret may also hold the authority's key, which stays out of the pod.
        let items = json!([{ "key": "ca.crt", "path": "ca.crt" }]);
        let secret = json!({ "secretName": secret, "defaultMode": 0o440, "items": items });
        push("/volumes", json!({ "name": VOLUME, "secret": secret }));
    }
}

/// Reports a broker that would ignore the setting, unless it is about to get another image.
pub fn ignored(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<Blocker> {
    cluster.template.certificate_login.as_ref()?;
    let image = &cluster.template.image;
    let staying =
        observed.members.values().filter(|m| m.pod.as_ref().is_some_and(|it| it.image.as_ref() == Some(image)));
    let old = staying.filter_map(|member| member.health()).find(|it| !it.features.iter().any(|it| it == FEATURE))?;
    let message = format!(
        "listeners.certificateLogin has no effect, since the broker of {} ({image}) is too old for it: set image or version to a newer one, or remove the field",
        old.name
    );
    Some(Blocker { reason: Reason::BrokerTooOld, message })
}
