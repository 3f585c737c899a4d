//! Access to the Kubernetes cluster under test, with `kubectl` and through the processes of this machine.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

/// [`run`] gives up on a program after three times this time.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct Kubernetes {
    pub namespace: String,
}

#[derive(Clone, Debug)]
pub struct Pod {
    /// Also the member's name.
    pub name: String,
    /// A part of the names of the pod's cgroups.
    pub uid: String,
    /// Empty until the pod has an address.
    pub ip: String,
    pub node: String,
    /// Whether the condition `Ready` is true.
    pub ready: bool,
    /// Whether the pod is being deleted.
    pub terminating: bool,
}

/// The path of a program that `.ci/install` puts into the project's cache.
#[must_use]
pub fn cached_program(path: &str) -> PathBuf {
    let cache = std::env::var_os("HOLDFAST_CACHE").map_or_else(
        || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache/holdfast"),
        PathBuf::from,
    );
    cache.join(path)
}

/// Runs a program and returns its output.
///
/// # Errors
/// If it fails or does not end in time. The error contains its output on stderr.
pub async fn run(program: &str, args: &[&str], input: Option<&str>) -> Result<String> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().with_context(|| format!("start {program}"))?;
    let mut stdin = child.stdin.take().context("stdin")?;
    if let Some(input) = input {
        stdin.write_all(input.as_bytes()).await.with_context(|| format!("write to {program}"))?;
    }
    drop(stdin);
    let what = || format!("{program} {}", args.join(" "));
    let output = tokio::time::timeout(CALL_TIMEOUT * 3, child.wait_with_output()).await.with_context(what)??;
    if !output.status.success() {
        bail!("{}: {}", what(), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Calls `probe` until it succeeds, for at most `limit`.
///
/// # Errors
/// If the time is up. Includes `what` and the last error.
pub async fn eventually<T, F>(what: &str, limit: Duration, mut probe: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let began = Instant::now();
    loop {
        match probe().await {
            Ok(value) => return Ok(value),
            Err(error) if began.elapsed() >= limit => {
                return Err(error.context(format!("{what}: not within {} s", limit.as_secs())));
            }
            Err(_) => tokio::time::sleep(pause_after(began.elapsed())).await,
        }
    }
}

/// Most probes start kubectl, and ten of those a second would take a core from the cluster. A longer wait therefore
/// probes less often, which adds at most a twentieth to it.
fn pause_after(waited: Duration) -> Duration {
    (waited / 20).clamp(Duration::from_millis(100), Duration::from_secs(1))
}

impl Kubernetes {
    /// Runs `kubectl` in the namespace.
    ///
    /// # Errors
    /// The error output of `kubectl`.
    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        let mut all = vec!["--namespace", self.namespace.as_str(), "--request-timeout=30s"];
        all.extend_from_slice(args);
        run("kubectl", &all, None).await
    }

    /// Applies a manifest with `kubectl apply --server-side`.
    ///
    /// # Errors
    /// The error output of `kubectl`.
    pub async fn apply(&self, manifest: &str) -> Result<String> {
        let args = ["--namespace", self.namespace.as_str(), "apply", "--server-side", "--filename=-"];
        run("kubectl", &args, Some(manifest)).await
    }

    /// Runs `kubectl get … -o json`.
    ///
    /// # Errors
    /// The error output of `kubectl`.
    pub async fn get(&self, args: &[&str]) -> Result<Value> {
        let mut all = vec!["get", "--output=json"];
        all.extend_from_slice(args);
        Ok(serde_json::from_str(&self.kubectl(&all).await?)?)
    }

    /// The broker pods of a cluster, sorted by name.
    ///
    /// # Errors
    /// The error output of `kubectl`.
    pub async fn broker_pods(&self, cluster: &str) -> Result<Vec<Pod>> {
        let selector = format!("--selector=app.kubernetes.io/instance={cluster},app.kubernetes.io/component=broker");
        let list = self.get(&["pods", &selector]).await?;
        let items = list["items"].as_array().cloned().unwrap_or_default();
        let mut pods: Vec<Pod> = items.iter().map(Pod::from_json).collect();
        pods.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(pods)
    }

    /// The pod with this name.
    ///
    /// # Errors
    /// The error output of `kubectl`.
    pub async fn pod(&self, name: &str) -> Result<Pod> {
        Ok(Pod::from_json(&self.get(&["pod", name]).await?))
    }

    /// The decoded value of a key in a Secret.
    ///
    /// # Errors
    /// If the Secret or its key is missing.
    pub async fn secret(&self, name: &str, key: &str) -> Result<String> {
        let template = format!("--output=go-template={{{{index .data \"{key}\" | base64decode}}}}");
        self.kubectl(&["get", "secret", name, &template]).await.with_context(|| format!("Secret {name}, key {key}"))
    }

    /// Waits until a condition of a `MessageQueueCluster` has this status.
    ///
    /// # Errors
    /// If the time is up. Includes the present conditions.
    pub async fn wait_for_condition(&self, cluster: &str, kind: &str, status: &str, limit: Duration) -> Result<Value> {
        eventually(&format!("mqc/{cluster} {kind}={status}"), limit, || async move {
            let object = self.get(&["mqc", cluster]).await?;
            let generation = &object["metadata"]["generation"];
            let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let found = conditions.iter().any(|condition| {
                condition["type"] == kind
                    && condition["status"] == status
                    && &object["status"]["observedGeneration"] == generation
            });
            if found {
                return Ok(object);
            }
            bail!("conditions are {}", describe_conditions(&conditions))
        })
        .await
    }
}

fn describe_conditions(conditions: &[Value]) -> String {
    let text = |value: &Value| value.as_str().unwrap_or("?").to_owned();
    conditions
        .iter()
        .map(|c| {
            format!("{}={} ({}: {})", text(&c["type"]), text(&c["status"]), text(&c["reason"]), text(&c["message"]))
        })
        .collect::<Vec<_>>()
        .join("; ")
}

impl Pod {
    fn from_json(item: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let conditions = item["status"]["conditions"].as_array().cloned().unwrap_or_default();
        Self {
            name: text(&item["metadata"]["name"]),
            uid: text(&item["metadata"]["uid"]),
            ip: text(&item["status"]["podIP"]),
            node: text(&item["spec"]["nodeName"]),
            ready: conditions.iter().any(|c| c["type"] == "Ready" && c["status"] == "True"),
            terminating: item["metadata"]["deletionTimestamp"].is_string(),
        }
    }

    /// The ids of the pod's processes on this machine whose command line contains `program`. They are found by the
    /// pod's UID in their cgroups.
    #[must_use]
    pub fn process_ids(&self, program: &str) -> Vec<u32> {
        let Ok(entries) = std::fs::read_dir("/proc") else {
            return Vec::new();
        };
        entries
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .filter(|pid| self.owns(*pid, program))
            .collect()
    }

    fn owns(&self, pid: u32, program: &str) -> bool {
        let read = |file: &str| std::fs::read(PathBuf::from(format!("/proc/{pid}/{file}"))).unwrap_or_default();
        let cgroup = String::from_utf8_lossy(&read("cgroup")).into_owned();
        let command = String::from_utf8_lossy(&read("cmdline")).into_owned();
        cgroup.contains(&self.uid) && command.contains(program)
    }

    /// Sends SIGKILL to the broker process, which ends it like a crash.
    ///
    /// # Errors
    /// If the process is not on this machine.
    pub async fn sigkill(&self) -> Result<()> {
        self.signal("KILL").await
    }

    /// Sends a signal, named without `SIG`, to the broker process.
    ///
    /// # Errors
    /// If the process is not on this machine.
    pub async fn signal(&self, signal: &str) -> Result<()> {
        let pids = self.process_ids("holdfast-broker");
        let Some(pid) = pids.first() else {
            bail!("no broker process of pod {} is visible on this machine", self.name);
        };
        run("kill", &["-s", signal, &pid.to_string()], None).await.map(|_| ())
    }
}
