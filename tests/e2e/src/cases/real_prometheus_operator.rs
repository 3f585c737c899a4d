//! Tests the chart's `PodMonitor`s and `PrometheusRule` with the Prometheus Operator itself. A Prometheus on this machine
//! runs the configuration that it generates.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::namespace_fixture::in_namespace;
use super::two_region_fixture::slowly;
use super::{CLUSTER, Context, alerts};
use crate::install::Release;
use crate::kubernetes::{Kubernetes, run as run_program};
use crate::neighbour::Neighbour;
use crate::prometheus::Prometheus;

/// It selects what kube-prometheus-stack selects. There is no image for its pods.
const PROMETHEUS: &str = "apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata: {name: main}
spec:
  replicas: 0
  version: v2.42.0
  podMonitorNamespaceSelector: {}
  podMonitorSelector: {matchLabels: {release: kube-prometheus-stack}}
  ruleNamespaceSelector: {}
  ruleSelector: {matchLabels: {release: kube-prometheus-stack}}
";

pub(super) async fn run(context: &Context) -> Result<()> {
    context.brokers().await?;
    let _operator = Neighbour::start("prometheus-operator", &["--web.listen-address=127.0.0.1:0"]).await?;
    alerts::switch_on().await?;
    let outcome = in_namespace("prometheus", async |monitoring| observe(&context.kubernetes, monitoring).await).await;
    Release::of_the_local_cluster().install(&context.images).await?;
    outcome
}

async fn observe(kubernetes: &Kubernetes, monitoring: &Kubernetes) -> Result<()> {
    monitoring.apply(PROMETHEUS).await?;
    let rules = slowly("the rules are accepted", || rules(monitoring)).await?;
    let monitors = monitoring.get(&["podmonitors", "--all-namespaces"]).await?["items"].as_array().map_or(0, Vec::len);
    let jobs = slowly("each PodMonitor is accepted", || async {
        let jobs = jobs(monitoring).await?;
        ensure!(jobs.len() == monitors, "there are {} jobs for {monitors}", jobs.len());
        Ok(jobs)
    })
    .await?;
    let prometheus = Prometheus::start_with(kubernetes, &rules, jobs).await?;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    alerts::every_pod_is_scraped(&prometheus, &pods).await?;
    // A recording rule of the chart, over the labels that its PodMonitor adds.
    let query = format!("messagequeuecluster:holdfast_groups:sum{{messagequeuecluster=\"{CLUSTER}\"}} > 0");
    slowly("the rules find the cluster", || async {
        ensure!(prometheus.query(&query).await?.len() == 1, "{query} has no result");
        Ok(())
    })
    .await
}

async fn rules(monitoring: &Kubernetes) -> Result<Value> {
    let files = monitoring.get(&["configmap/prometheus-main-rulefiles-0"]).await?["data"].take();
    let file = files.as_object().and_then(|files| files.values().next()?.as_str()).context("there is no rule file")?;
    Ok(serde_saphyr::from_str(file)?)
}

async fn jobs(monitoring: &Kubernetes) -> Result<Vec<Value>> {
    let secret = monitoring.get(&["secret/prometheus-main"]).await?;
    let packed = secret["data"]["prometheus.yaml.gz"].as_str().context("there is no configuration")?;
    // The reloader in a pod of Prometheus would fill in the variable.
    let text = run_program("sh", &["-c", "base64 -d | gunzip"], Some(packed)).await?.replace("$(SHARD)", "0");
    let mut jobs: Vec<Value> =
        serde_json::from_value(serde_saphyr::from_str::<Value>(&text)?["scrape_configs"].take())?;
    for job in &mut jobs {
        // Debian's Prometheus cannot ask an API server, and gets the pods of all namespaces from a file.
        let discovery = job.as_object_mut().and_then(|job| job.remove("kubernetes_sd_configs")).context("discovery")?;
        if let Some(names) = discovery[0]["namespaces"]["names"].as_array() {
            let names = names.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("|");
            let keep = json!({ "action": "keep", "source_labels": ["__meta_kubernetes_namespace"], "regex": names });
            job["relabel_configs"].as_array_mut().context("relabelings")?.insert(0, keep);
        }
        (job["scrape_interval"], job["scrape_timeout"]) = (json!("2s"), json!("2s"));
    }
    Ok(jobs)
}
