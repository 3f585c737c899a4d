//! Validates the settings for login by client certificate (`listeners.certificateLogin`), and configures a broker pod
//! for it.

use k8s_openapi::api::core::v1::SecretVolumeSource;
use serde::Serialize;
use serde_json::json;

use super::{observe::ObservedCluster, validate::invalid};
use crate::{
    api::v1alpha1::{CertificateLoginMode, ClientIdRule, ListenersSpec, UsernameFrom},
    pods::env_and_volumes::{PodParts, only_key, secret_source},
    reconciler::blocked_reason::Blocker,
};

const VOLUME: &str = "client-authorities";
const PATH: &str = "/etc/holdfast/client-authorities";

/// The setting, as an input of the pod template.
#[derive(Clone, Debug, Serialize)]
pub struct CertificateLogin {
    mode: CertificateLoginMode,
    /// The Secret of the CAs, and the user whom they cannot name. Both are None if the mode is `Off`.
    secret: Option<String>,
    default_user: Option<String>,
    /// The broker's `clients.tls.loginFrom`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_from: Option<&'static str>,
}

impl CertificateLogin {
    pub fn of(listeners: &ListenersSpec, observed: &ObservedCluster) -> Option<Self> {
        let spec = listeners.certificate_login.as_ref()?;
        let secret = spec.ca_secret().map(str::to_owned);
        let login_from = match spec.username_from.filter(|_| secret.is_some()) {
            None | Some(UsernameFrom::CommonName) => None,
            Some(UsernameFrom::DistinguishedName) => Some("distinguishedName"),
            Some(UsernameFrom::Dns) => Some("dns"),
            Some(UsernameFrom::Email) => Some("email"),
            Some(UsernameFrom::Uri) => Some("uri"),
        };
        Some(Self {
            mode: spec.mode,
            default_user: secret.as_ref().map(|_| observed.secrets.user_name()),
            secret,
            login_from,
        })
    }

    /// Adds the variables and the CAs to a member's pod.
    pub fn add_to(&self, pod: &mut PodParts) {
        pod.add_env("HOLDFAST_CERTIFICATE_LOGIN", format!("{:?}", self.mode));
        let (Some(secret), Some(user)) = (&self.secret, &self.default_user) else { return };
        pod.add_env("HOLDFAST_CLIENT_AUTHORITIES", format!("{PATH}/ca.crt"));
        if let Some(part) = self.login_from {
            pod.add_env("HOLDFAST_CERTIFICATE_LOGIN_FROM", part);
        }
        // Kubernetes expands `$(NAME)` in a value, and reads `$$` as `$`.
        pod.add_env("HOLDFAST_DEFAULT_USER", user.replace('$', "$$"));
        // The Secret may also hold the CA's key, which stays out of the pod.
        let items = Some(only_key("ca.crt", "ca.crt"));
        pod.add_secret(VOLUME, PATH, SecretVolumeSource { items, ..secret_source(secret) });
    }
}

/// Rejects a listener that compares client IDs with certificates, and gets none.
pub fn check(listeners: &ListenersSpec) -> Option<Blocker> {
    let has_cas = listeners.certificate_login.as_ref().is_some_and(|it| it.ca_secret().is_some());
    let wrong = listeners.extra().into_iter().find(|it| {
        let gets_certificates = has_cas && ["mqtts", "webMqttTLS"].contains(&it.key);
        it.settings["clientIdMustMatch"] == json!(ClientIdRule::Certificate) && !gets_certificates
    })?;
    Some(invalid(format!(
        "listeners.{}.clientIdMustMatch is Certificate, but no client is asked for one: use a listener with TLS, and set listeners.certificateLogin",
        wrong.key
    )))
}
