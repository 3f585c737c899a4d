//! A real Prometheus that monitors the cluster under test as the objects of the Helm chart ask for it.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;

use crate::kubernetes::{Kubernetes, cached_program, eventually, run};
use crate::prometheus_operator as operator;

/// Time limit for the start, and for an evaluation of the rules. Both take about a second.
const STEP: Duration = Duration::from_secs(60);
/// Time between two updates of the file from which Prometheus reads the pods to scrape. It notices a change within some
/// seconds.
const TARGETS_EVERY: Duration = Duration::from_secs(1);

/// It ends when the value is dropped.
pub struct Prometheus {
    address: String,
    targets: JoinHandle<()>,
    _process: Child,
    _folder: tempfile::TempDir,
}

/// A series at the time of a query.
#[derive(Debug, Deserialize)]
pub struct Sample {
    #[serde(rename = "metric")]
    pub labels: BTreeMap<String, String>,
    /// The time, and the value as text.
    value: (f64, String),
}

impl Sample {
    /// Whether a panel of Grafana would show it.
    #[must_use]
    pub fn is_finite(&self) -> bool {
        self.value.1.parse().is_ok_and(f64::is_finite)
    }
}

/// An alert whose expression is true.
#[derive(Clone, Debug, Deserialize)]
pub struct Alert {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// `pending` or `firing`.
    pub state: String,
}

/// A rule with all its alerts.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AlertRule {
    name: String,
    /// `unknown` before the first evaluation, then `ok` or `err`.
    health: String,
    last_error: Option<String>,
    last_evaluation: String,
    alerts: Vec<Alert>,
}

impl Prometheus {
    /// Starts it with the `PodMonitor`s and `PrometheusRule`s that have the label `selected`, such as `release=…`.
    ///
    /// # Errors
    /// If there are no such objects, or Prometheus is not installed or does not start.
    pub async fn start(kubernetes: &Kubernetes, selected: &str) -> Result<Self> {
        let rules = operator::rules(kubernetes, selected).await?;
        Self::start_with(kubernetes, &rules, operator::scrape_configs(kubernetes, selected).await?).await
    }

    /// Starts it with this rule file. Each job chooses from all pods.
    ///
    /// # Errors
    /// If Prometheus is not installed or does not start.
    pub async fn start_with(kubernetes: &Kubernetes, rule_file: &Value, mut jobs: Vec<Value>) -> Result<Self> {
        let folder = tempfile::tempdir().context("a directory for Prometheus")?;
        let file = |name: &str| folder.path().join(name);
        let (targets, rules, log) = (file("targets.json"), file("rules.json"), file("log"));
        std::fs::write(&rules, rule_file.to_string())?;
        for job in &mut jobs {
            job["file_sd_configs"] = json!([{ "files": [targets] }]);
        }
        let configuration = json!({
            "global": { "evaluation_interval": "1s" },
            "rule_files": [rules],
            "scrape_configs": jobs,
        });
        std::fs::write(file("prometheus.json"), configuration.to_string())?;
        let program = cached_program("prometheus/usr/bin/prometheus");
        let process = Command::new(&program)
            .arg(format!("--config.file={}", file("prometheus.json").display()))
            .arg(format!("--storage.tsdb.path={}", file("data").display()))
            .arg("--web.listen-address=127.0.0.1:0")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(&log)?)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("{} is missing: run .ci/install prometheus", program.display()))?;
        let address = eventually("Prometheus starts", STEP, || async { address_in(&log) }).await?;
        let targets = tokio::spawn(renew_targets(kubernetes.clone(), targets));
        Ok(Self { address, targets, _process: process, _folder: folder })
    }

    /// # Errors
    /// If Prometheus refuses the query.
    pub async fn query(&self, expression: &str) -> Result<Vec<Sample>> {
        let mut answer = self.ask("query", &format!("query={expression}")).await?;
        part(&mut answer, "result")
    }

    /// Returns the alert with this name if it fires now.
    ///
    /// # Errors
    /// If it does not. Names the alerts that are there instead.
    pub async fn fires(&self, name: &str) -> Result<Alert> {
        let alerts = self.alerts().await?;
        let found = alerts.iter().find(|alert| alert.labels["alertname"] == name && alert.state == "firing");
        found.cloned().with_context(|| format!("the alerts are {alerts:?}"))
    }

    /// Waits until no alert fires or is about to. `ignored` is the name of an alert that does not matter.
    ///
    /// # Errors
    /// If that takes longer than `limit`. Contains the alerts.
    pub async fn no_alerts(&self, ignored: &str, limit: Duration) -> Result<()> {
        eventually("no alert fires", limit, || async {
            let mut alerts = self.alerts().await?;
            alerts.retain(|alert| alert.labels["alertname"] != ignored);
            ensure!(alerts.is_empty(), "the alerts are {alerts:?}");
            Ok(())
        })
        .await
    }

    /// Waits until all rules are evaluated again, since earlier results may be based on older data. Returns the alerts.
    async fn alerts(&self) -> Result<Vec<Alert>> {
        let before = self.alert_rules().await?;
        let rules = eventually("all rules are evaluated again", STEP, || async {
            let now = self.alert_rules().await?;
            let is_new = now.iter().zip(&before).all(|(now, before)| now.last_evaluation != before.last_evaluation);
            ensure!(is_new, "some are not");
            Ok(now)
        })
        .await?;
        Ok(rules.into_iter().flat_map(|rule| rule.alerts).collect())
    }

    /// All rules of alerts, which must have been evaluated without an error.
    async fn alert_rules(&self) -> Result<Vec<AlertRule>> {
        let mut answer = self.ask("rules", "type=alert").await?;
        let groups: Vec<Value> = part(&mut answer, "groups")?;
        let mut rules = Vec::new();
        for mut group in groups {
            rules.extend(part::<Vec<AlertRule>>(&mut group, "rules")?);
        }
        ensure!(!rules.is_empty(), "Prometheus has no alerts");
        if let Some(rule) = rules.iter().find(|rule| rule.health != "ok") {
            bail!("the state of {} is {}: {:?}", rule.name, rule.health, rule.last_error);
        }
        Ok(rules)
    }

    /// Sends a `GET` request with one parameter, and returns the data of the answer.
    async fn ask(&self, path: &str, parameter: &str) -> Result<Value> {
        let url = format!("http://{}/api/v1/{path}", self.address);
        let options = ["--silent", "--show-error", "--fail-with-body", "--max-time", "30"];
        let request = ["--get", "--data-urlencode", parameter, &url];
        let answer = run("curl", &[&options[..], &request].concat(), None).await?;
        part(&mut serde_json::from_str(&answer)?, "data")
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        self.targets.abort();
    }
}

fn part<T: DeserializeOwned>(value: &mut Value, key: &str) -> Result<T> {
    serde_json::from_value(value[key].take()).with_context(|| format!("Prometheus' answer has no {key}"))
}

/// Finds the address on which Prometheus listens in its log, once it answers requests.
fn address_in(log: &Path) -> Result<String> {
    let log = std::fs::read_to_string(log)?;
    let listens = log.lines().find(|line| line.contains("Listening on"));
    let address = listens.and_then(|line| line.split("address=").nth(1)).filter(|_| log.contains("ready to receive"));
    let address = address.and_then(|rest| rest.split_whitespace().next());
    address.map(str::to_owned).with_context(|| format!("its log is {log}"))
}

async fn renew_targets(kubernetes: Kubernetes, file: std::path::PathBuf) {
    let written = file.with_extension("new");
    loop {
        // After an error, Prometheus keeps the targets that it has, as it does when the API server does not answer.
        if let Ok(targets) = operator::targets(&kubernetes).await
            && std::fs::write(&written, targets.to_string()).is_ok()
        {
            let _ = std::fs::rename(&written, &file);
        }
        tokio::time::sleep(TARGETS_EVERY).await;
    }
}
