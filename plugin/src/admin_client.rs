//! The kubectl plugin's client for the brokers' admin API, which it reaches by port forwarding.
//!
//! The API responds even if the operator is down or the cluster has lost quorum.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Context as _, Result, anyhow};
use holdfast::api::v1alpha1::Names;
use holdfast_admin::jobs::QueueClient;
use holdfast_admin::{ADMIN_PORT, AdminClient, Call, CallError};
use k8s_openapi::api::core::v1::Secret;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};

use crate::{
    kube_client::{Connection, entry},
    port_forward::Forward,
};

/// As the `limit` of a listing, asks for everything.
pub const ALL: usize = 1_000_000;
pub const METRICS_PORT: u16 = 15692;

/// What is needed to call the members of one cluster.
#[derive(Clone)]
pub struct Brokers {
    connection: Connection,
    names: Names,
    tls: Arc<ClientConfig>,
}

/// The admin API of one member. Its forward ends when the value is dropped.
pub struct Broker {
    pub client: AdminClient,
    pod: String,
    forward: Forward,
}

impl Brokers {
    /// Reads the brokers' own certificate, which the admin API accepts from callers.
    pub async fn of(connection: &Connection, names: &Names) -> Result<Self> {
        let secret: Secret = connection.get(&names.tls_secret()).await?;
        let tls = tls(&secret).with_context(|| format!("cannot use the Secret '{}'", names.tls_secret()))?;
        Ok(Self { connection: connection.clone(), names: names.clone(), tls: Arc::new(tls) })
    }

    /// Forwards the admin port of a pod.
    pub async fn connect(&self, pod: &str) -> Result<Broker> {
        let forward = Forward::open(&self.connection, pod, 0, ADMIN_PORT).await?;
        Ok(Broker { client: self.client_at(pod, forward.address), pod: pod.to_owned(), forward })
    }

    /// A client of the pod whose admin port is forwarded to `address`.
    pub fn client_at(&self, pod: &str, address: SocketAddr) -> AdminClient {
        let host = self.names.host(Names::number(pod).parse().unwrap_or_default());
        AdminClient::at(address, host, self.tls.clone())
    }
}

impl Broker {
    pub async fn ask<C: Call>(&self, call: C) -> Result<C::Reply> {
        self.client.request(call, self.forward.timeout).await.map_err(|error| anyhow!("{}: {error}", self.pod))
    }

    /// Reads a route of the admin API or the management API.
    pub async fn get(&self, path: &str) -> Result<serde_json::Value, CallError> {
        self.call(http::Method::GET, path).await
    }

    pub async fn post(&self, path: &str, body: &serde_json::Value) -> Result<serde_json::Value, CallError> {
        self.client.call(http::Method::POST, path, Some(body), self.forward.timeout).await
    }

    pub fn queue<'a>(&'a self, vhost: &'a str, queue: &'a str) -> QueueClient<'a> {
        QueueClient { client: &self.client, timeout: self.forward.timeout, vhost, queue, note: &crate::output::note }
    }

    /// Sends a request without a body.
    pub async fn call(&self, method: http::Method, path: &str) -> Result<serde_json::Value, CallError> {
        self.client.call(method, path, None, self.forward.timeout).await
    }
}

/// Reads a member's metrics through a forward to its [`METRICS_PORT`].
pub async fn metrics(forward: &Forward) -> Result<String> {
    let client = AdminClient::without_tls(forward.address.ip().to_string(), forward.address.port());
    let answer = client.request_raw(http::Request::get("/metrics"), Default::default(), forward.timeout).await?;
    Ok(String::from_utf8_lossy(&answer.accepted()?).into_owned())
}

fn tls(secret: &Secret) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(entry(secret, "ca.crt")?)?)?;
    let chain = vec![CertificateDer::from_pem_slice(entry(secret, "tls.crt")?)?];
    let key = PrivateKeyDer::from_pem_slice(entry(secret, "tls.key")?)?;
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?)
}
