//! The brokers of a cluster under test: their addresses for clients, and calls of their admin API.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::kubernetes::{Kubernetes, Pod, run};
use crate::port_forward::Forwards;
use crate::producers_and_consumers::Endpoints;

/// Without TLS.
pub const AMQP_PORT: u16 = 5672;
pub const ADMIN_PORT: u16 = 5690;

/// A running cluster, accessed from outside.
#[derive(Clone)]
pub struct Brokers {
    /// The namespace of the cluster's pods.
    pub kubernetes: Kubernetes,
    pub cluster: String,
    user: String,
    password: String,
    certificates: Arc<tempfile::TempDir>,
    /// `None` if this process is in the pods' network.
    forwards: Option<Arc<Forwards>>,
    /// The address of the client Service, once clients use only that.
    service: Arc<OnceLock<String>>,
}

impl Brokers {
    /// Reads the generated user and the certificates for the admin API.
    ///
    /// # Errors
    /// If a Secret is missing.
    pub async fn connect(kubernetes: &Kubernetes, cluster: &str) -> Result<Self> {
        let user_secret = format!("{cluster}-default-user");
        let tls_secret = format!("{cluster}-tls");
        let certificates = tempfile::tempdir().context("a directory for certificates")?;
        for key in ["ca.crt", "tls.crt", "tls.key"] {
            let value = kubernetes.secret(&tls_secret, key).await?;
            std::fs::write(certificates.path().join(key), value)?;
        }
        Ok(Self {
            kubernetes: kubernetes.clone(),
            cluster: cluster.to_owned(),
            user: kubernetes.secret(&user_secret, "username").await?,
            password: kubernetes.secret(&user_secret, "password").await?,
            certificates: Arc::new(certificates),
            forwards: None,
            service: Arc::default(),
        })
    }

    /// From now on, connects to the pods through the API server (`kubectl port-forward`). This is necessary outside the
    /// pods' network.
    ///
    /// # Errors
    /// If the pods cannot be listed, or no local port is free.
    pub async fn through_the_api_server(mut self) -> Result<Self> {
        let pods = self.kubernetes.broker_pods(&self.cluster).await?;
        let names: Vec<String> = pods.into_iter().map(|pod| pod.name).collect();
        self.forwards = Some(Arc::new(Forwards::start(&self.kubernetes, &names)?));
        Ok(self)
    }

    /// From now on, connects clients to the Service, like applications. Clients that are already connected use it when
    /// they connect again.
    ///
    /// # Errors
    /// If the Service has no address.
    pub async fn through_the_service(self) -> Result<Self> {
        let service = self.kubernetes.get(&["service", &self.cluster]).await?;
        let address = service["spec"]["clusterIP"].as_str().context("the Service has no address")?;
        self.service.get_or_init(|| address.to_owned());
        Ok(self)
    }

    /// The AMQP URIs of the pods that have an address at the time of each call, or the URI of the Service.
    #[must_use]
    pub fn endpoints(&self) -> Endpoints {
        let this = self.clone();
        Arc::new(move || {
            let this = this.clone();
            Box::pin(async move {
                // A producer sends nothing while it waits for the API server.
                let answer = tokio::time::timeout(Duration::from_secs(10), this.uris()).await;
                answer.ok().and_then(Result::ok).unwrap_or_default()
            })
        })
    }

    async fn uris(&self) -> Result<Vec<String>> {
        if let Some(address) = self.service.get() {
            return Ok(vec![self.uri_at(&format!("{address}:{AMQP_PORT}"))]);
        }
        let pods = self.kubernetes.broker_pods(&self.cluster).await?;
        Ok(pods.iter().filter(|pod| !pod.ip.is_empty()).map(|pod| self.uri(pod)).collect())
    }

    /// The AMQP URI of a pod, for the virtual host `/`.
    #[must_use]
    pub fn uri(&self, pod: &Pod) -> String {
        let address = match &self.forwards {
            Some(forwards) => forwards.amqp(&pod.name).to_string(),
            None => format!("{}:{AMQP_PORT}", pod.ip),
        };
        self.uri_at(&address)
    }

    fn uri_at(&self, address: &str) -> String {
        format!("amqp://{}:{}@{address}/%2f", self.user, self.password)
    }

    /// Sends a `GET` request to the admin API of a pod.
    ///
    /// # Errors
    /// If it does not answer in time.
    pub async fn admin(&self, pod: &Pod, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.ask(pod, path, &[]).await?)?)
    }

    /// Sends a `PUT` request to the admin API of a pod.
    ///
    /// # Errors
    /// If it refuses, or does not answer in time.
    pub async fn put(&self, pod: &Pod, path: &str, body: &Value) -> Result<()> {
        self.ask(pod, path, &["--request", "PUT", "--data", &body.to_string()]).await.map(drop)
    }

    async fn ask(&self, pod: &Pod, path: &str, request: &[&str]) -> Result<String> {
        let directory = self.certificates.path();
        let file = |name: &str| Path::join(directory, name).display().to_string();
        let host = format!("{}.{}-nodes.{}.svc", pod.name, self.cluster, self.kubernetes.namespace);
        let address = match &self.forwards {
            Some(forwards) => forwards.admin(&pod.name).to_string(),
            None => format!("{}:{ADMIN_PORT}", pod.ip),
        };
        let connect_to = format!("{host}:{ADMIN_PORT}:{address}");
        let url = format!("https://{host}:{ADMIN_PORT}{path}");
        let (ca, cert, key) = (file("ca.crt"), file("tls.crt"), file("tls.key"));
        let args = [
            "--silent",
            "--show-error",
            "--fail",
            "--max-time",
            "3",
            "--connect-to",
            &connect_to,
            "--cacert",
            &ca,
            "--cert",
            &cert,
            "--key",
            &key,
            &url,
        ];
        run("curl", &[&args, request].concat(), None).await
    }

    /// The pod that leads the group of `queue`, as reported by any reachable member.
    ///
    /// # Errors
    /// If no member reports a leader.
    pub async fn leader_of(&self, queue: &str) -> Result<Pod> {
        let pods = self.kubernetes.broker_pods(&self.cluster).await?;
        for pod in pods.iter().filter(|pod| !pod.ip.is_empty()) {
            let Ok(report) = self.admin(pod, "/v1/groups").await else {
                continue;
            };
            let Some(leader) = leader_in_report(&report, queue) else {
                continue;
            };
            if let Some(found) = pods.iter().find(|candidate| candidate.name == leader) {
                return Ok(found.clone());
            }
        }
        bail!("no member reports a leader of queue {queue}")
    }

    /// Returns the replicas of each queue, as the leader of its group reports them.
    ///
    /// # Errors
    /// If a member does not answer.
    pub async fn replicas(&self) -> Result<BTreeMap<String, Replicas>> {
        let mut found = BTreeMap::new();
        for pod in self.kubernetes.broker_pods(&self.cluster).await? {
            found.extend(replicas_in_report(&self.admin(&pod, "/v1/groups").await?));
        }
        Ok(found)
    }
}

impl From<&Brokers> for Endpoints {
    fn from(brokers: &Brokers) -> Self {
        brokers.endpoints()
    }
}

/// The replicas of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replicas {
    /// The names of their members.
    pub on: Vec<String>,
    /// How many of them have all that was confirmed.
    pub in_sync: usize,
}

/// Reads the replicas of the queues whose groups the reporting member leads.
fn replicas_in_report(report: &Value) -> Vec<(String, Replicas)> {
    let groups = report["groups"].as_array().into_iter().flatten().filter(|group| group["leading"] == true);
    let replicas = |group: &Value| {
        let on = group["replicas"].as_array().into_iter().flatten().filter_map(|it| it["name"].as_str());
        let in_sync = group["inSyncReplicas"].as_u64().and_then(|count| usize::try_from(count).ok());
        Replicas { on: on.map(str::to_owned).collect(), in_sync: in_sync.unwrap_or_default() }
    };
    let of_queues = |group: &Value| {
        let queues = group["queues"].as_array().into_iter().flatten().filter_map(Value::as_str);
        queues.map(|queue| (queue.to_owned(), replicas(group))).collect::<Vec<_>>()
    };
    groups.flat_map(of_queues).collect()
}

/// Reads the leader of a queue from a member's report. Queues are reported as `vhost/name`, and the cases use the
/// virtual host `/`.
fn leader_in_report(report: &Value, queue: &str) -> Option<String> {
    let full_name = format!("//{queue}");
    let groups = report["groups"].as_array()?;
    let holds = |group: &Value| group["queues"].as_array().is_some_and(|queues| queues.iter().any(|q| *q == full_name));
    groups.iter().find(|group| holds(group))?["leader"].as_str().map(str::to_owned)
}
