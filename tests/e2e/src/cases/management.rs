//! Tests the management API and the console through the client Service, and definitions that the operator imports.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{CLUSTER, Context};
use crate::kubernetes::{Kubernetes, eventually};

const STEP: Duration = Duration::from_secs(60);
const CONFIG_MAP: &str = "first-definitions";

/// The management API with the address and login from the connection Secret, as a person would use it.
pub(super) struct Management {
    address: String,
    login: String,
}

impl Management {
    pub(super) async fn of(kubernetes: &Kubernetes, secret: &str) -> Result<Self> {
        let uri = kubernetes.secret(secret, "managementUri").await?;
        let (user, password) =
            (kubernetes.secret(secret, "username").await?, kubernetes.secret(secret, "password").await?);
        let address = uri.strip_prefix("http://").context("an http address")?.to_owned();
        Ok(Self { address, login: format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))) })
    }

    /// Returns the body of the answer, whose status must be 200.
    pub(super) async fn get(&self, path: &str) -> Result<String> {
        self.ask("GET", path, "", 200).await
    }

    /// As [`Management::get`], with a request that has a body.
    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<String> {
        self.ask("POST", path, &body.to_string(), 200).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<()> {
        self.ask("DELETE", path, "", 204).await.map(drop)
    }

    async fn ask(&self, method: &str, path: &str, body: &str, status: u16) -> Result<String> {
        let mut stream =
            TcpStream::connect(&self.address).await.with_context(|| format!("connect to {}", self.address))?;
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {}\r\nauthorization: {}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\nconnection: close\r\n\r\n{body}",
            self.address,
            self.login,
            body.len()
        );
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        let (head, body) = answer.split_once("\r\n\r\n").context("an answer")?;
        ensure!(head.starts_with(&format!("HTTP/1.1 {status}")), "{method} {path}: {answer}");
        Ok(body.to_owned())
    }
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    let management = Management::of(kubernetes, &format!("{CLUSTER}-default-user")).await?;
    ensure!(management.get("/").await?.contains("<title>Holdfast</title>"), "the console is not there");
    let overview: Value = serde_json::from_str(&management.get("/api/overview").await?)?;
    ensure!(overview["object_totals"]["queues"].is_u64(), "{overview}");
    let pods = kubernetes.broker_pods(CLUSTER).await?;

    let definitions = json!({
        "vhosts": [{ "name": "shop" }],
        "queues": [{ "name": "from-definitions", "vhost": "shop", "durable": true, "arguments": {} },
                   { "name": "of-no-type", "vhost": "shop", "durable": true, "arguments": { "x-queue-type": "unknown" } }],
    });
    let text = format!("--from-literal=definitions.json={definitions}");
    kubernetes.kubectl(&["delete", "configmap", CONFIG_MAP, "--ignore-not-found"]).await?;
    kubernetes.kubectl(&["create", "configmap", CONFIG_MAP, &text]).await?;
    let patch = json!({ "spec": { "definitions": { "configMapName": CONFIG_MAP } } }).to_string();
    kubernetes.kubectl(&["patch", "mqc", CLUSTER, "--type=merge", "--patch", &patch]).await?;
    let refused = eventually("the definitions are imported", STEP, || async {
        let object = kubernetes.get(&["mqc", CLUSTER]).await?;
        let imported = &object["status"]["definitions"];
        ensure!(imported["digest"].is_string(), "{imported}");
        Ok(imported["refused"].as_str().unwrap_or_default().to_owned())
    })
    .await?;
    ensure!(refused.contains("of-no-type"), "what could not be taken is not named: {refused}");
    kubernetes.wait_for_condition(CLUSTER, "Stalled", "True", STEP).await?;
    management.get("/api/queues/shop/from-definitions").await?;
    let uids = |pods: &[crate::kubernetes::Pod]| pods.iter().map(|pod| pod.uid.clone()).collect::<Vec<_>>();
    let now = kubernetes.broker_pods(CLUSTER).await?;
    ensure!(uids(&now) == uids(&pods), "definitions have restarted a member");

    let patch = json!({ "spec": { "definitions": null } }).to_string();
    kubernetes.kubectl(&["patch", "mqc", CLUSTER, "--type=merge", "--patch", &patch]).await?;
    kubernetes.kubectl(&["delete", "configmap", CONFIG_MAP]).await?;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await.map(drop)
}
