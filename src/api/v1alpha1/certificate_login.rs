//! Types for `spec.listeners.certificateLogin` of a cluster: authentication by client certificate.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether AMQP clients on port 5671 authenticate with a certificate (SASL EXTERNAL), as the user whom the
/// certificate names. The default user never can.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.mode == 'Off' || has(self.secretName)")
    .message("certificateLogin needs secretName: a Secret whose ca.crt has the CAs of the clients' certificates"))]
pub struct CertificateLoginSpec {
    /// `Optional`: clients may present a certificate. `Required`: clients without one cannot connect to port 5671.
    /// `Off` (write it in quotes in YAML): no client is asked for one.
    pub mode: CertificateLoginMode,
    /// A Secret whose `ca.crt` has the CAs that sign the clients' certificates. Changes apply without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: Option<String>,
    /// What names the user. `DNS`, `Email` and `URI` are subject alternative names. Default: `CommonName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username_from: Option<UsernameFrom>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsernameFrom {
    CommonName,
    DistinguishedName,
    #[serde(rename = "DNS")]
    Dns,
    Email,
    #[serde(rename = "URI")]
    Uri,
}

/// Whether clients authenticate with a certificate.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateLoginMode {
    Off,
    Optional,
    Required,
}

impl CertificateLoginSpec {
    /// The Secret that the pods mount.
    pub fn ca_secret(&self) -> Option<&str> {
        self.secret_name.as_deref().filter(|_| self.mode != CertificateLoginMode::Off)
    }
}
