//! Changes each live field and the memory under load, and then restarts and replaces a member.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::cluster_under_load::ClusterUnderLoad;
use crate::kubernetes::{self, Pod, eventually};
use crate::{plugin, report};

const CLUSTER: &str = "live";
/// A restart would wait for this window.
const SPEC: &str = "  logLevel: warning
  resources: {requests: {memory: 128Mi}, limits: {memory: 1Gi}}
  inheritedMetadata: {labels: {former: label}}
  maintenance: {windows: [{schedule: '0 3 29 2 *', duration: 1m}]}
";
const TARGET: Duration = Duration::from_secs(15);
const TIMEOUT: Duration = Duration::from_secs(180);
const WATERMARK: &str = "rabbitmq_resident_memory_limit_bytes";

pub(super) async fn run(context: &Context) -> Result<()> {
    let loaded = ClusterUnderLoad::start(&context.kubernetes, CLUSTER, 3, SPEC).await?;
    let pods = context.kubernetes.broker_pods(CLUSTER).await?;
    let (before, began) = (disruptions(&loaded, &pods).await?, Instant::now());
    let seconds = change_settings(&loaded, &pods).await?;
    change_memory(&loaded, &pods).await?;
    let after = disruptions(&loaded, &pods).await?;
    ensure!(before == after, "a member has restarted or closed a connection: {before} became {after}");
    let noticed = loaded.client_impact("settings and memory change", began)?;
    restart_and_replace(&loaded, &pods).await?;
    let verdict = loaded.finish().await?;
    println!("e2e: no live change closed a connection; {verdict:?}");
    report::write("live-changes", &json!({ "ready_after_s": seconds, "noticed": noticed, "verdict": verdict }))
}

/// Returns the seconds until `Ready` for each change.
async fn change_settings(loaded: &ClusterUnderLoad, pods: &[Pod]) -> Result<BTreeMap<String, f64>> {
    let kubernetes = &loaded.brokers.kubernetes;
    let mut seconds = BTreeMap::new();
    // Each change, and the key that the brokers log for it. They do so only with the new log level.
    for (change, key) in [
        (json!({ "logLevel": "info" }), ""),
        (json!({ "audit": { "level": "Changes" } }), "audit.level"),
        (json!({ "limits": { "connections": 1 } }), "limits.connections"),
        (json!({ "limits": { "queues": 1 } }), "limits.queues"),
        (json!({ "limits": { "memoryHighWatermark": "500Mi" } }), "limits.memoryHighWatermarkBytes"),
        (json!({ "limits": { "diskFreeLimit": "200Mi" } }), "limits.diskFreeLimitBytes"),
        (json!({ "limits": { "scrubIntervalSeconds": 3600 } }), "limits.scrubIntervalSeconds"),
        (json!({ "limits": { "copyMibPerSecond": 50 } }), "limits.copyMibPerSecond"),
        (json!({ "limits": { "connections": null, "queues": null, "memoryHighWatermark": null } }), ""),
        (json!({ "kafkaTopics": { "partitions": 3 } }), "clients.kafkaTopics.partitions"),
        (json!({ "replication": { "compression": "zstd" } }), "peerCompression"),
        (json!({ "health": { "avoidSlowMembers": false } }), "avoidSlowMembers"),
        (json!({ "inheritedMetadata": { "labels": { "former": null, "team": "shop" } } }), ""),
    ] {
        let began = Instant::now();
        loaded.change(&change).await?;
        loaded.ready(TIMEOUT).await?;
        let took = began.elapsed().as_secs_f64();
        println!("e2e: {change} is in effect after {took:.1} s (target: {} s)", TARGET.as_secs());
        seconds.insert(change.to_string(), took);
        for pod in pods.iter().filter(|_| !key.is_empty()) {
            let log = kubernetes.kubectl(&["logs", &pod.name]).await?;
            let is_applied = |line: &str| line.contains("the configuration has changed") && line.contains(key);
            ensure!(log.lines().any(is_applied), "the cluster is Ready, but {} has not applied {key}: {log}", pod.name);
        }
    }
    // A busy machine may delay one change. Waiting for the kubelet's periodic sync would delay nearly all.
    let late = seconds.values().filter(|took| **took > TARGET.as_secs_f64()).count();
    ensure!(late <= seconds.len() / 2, "most changes took longer than {TARGET:?}: {seconds:?}");
    for pod in pods {
        let labels = kubernetes.get(&["pod", &pod.name]).await?["metadata"]["labels"].take();
        ensure!(labels["team"] == "shop" && labels["former"].is_null(), "{} has the labels {labels}", pod.name);
    }
    Ok(seconds)
}

async fn change_memory(loaded: &ClusterUnderLoad, pods: &[Pod]) -> Result<()> {
    for mib in [2048_u64, 1536] {
        loaded.change(&json!({ "resources": { "limits": { "memory": format!("{mib}Mi") } } })).await?;
        loaded.ready(TIMEOUT).await?;
        all_report(pods, WATERMARK, (mib << 20) / 10 * 6).await?;
    }
    Ok(())
}

async fn restart_and_replace(loaded: &ClusterUnderLoad, before: &[Pod]) -> Result<()> {
    let kubernetes = &loaded.brokers.kubernetes;
    loaded.change(&json!({ "maintenance": null })).await?;
    loaded.ready(TIMEOUT).await?;
    for (done, command) in ["restart", "replace"].into_iter().enumerate() {
        print!("{}", plugin::run(kubernetes, &[command, CLUSTER, "--member", &before[done].name]).await?);
        loaded.ready(TIMEOUT).await?;
        let pods = eventually("only that member has a new pod", TIMEOUT, || async {
            let pods = kubernetes.broker_pods(CLUSTER).await?;
            let is_as_expected = |(at, old): (usize, &Pod)| pods.iter().any(|pod| pod.uid == old.uid) == (at > done);
            ensure!(pods.len() == 3 && before.iter().enumerate().all(is_as_expected), "the pods are {pods:?}");
            Ok(pods)
        })
        .await?;
        all_report(&pods, WATERMARK, (1536 << 20) / 10 * 6).await?;
        all_report(&pods, "rabbitmq_disk_space_available_limit_bytes", 200 << 20).await?;
    }
    loaded.replicas(3, TIMEOUT).await.map(drop)
}

/// For each member, its process and how many connections that has closed.
async fn disruptions(loaded: &ClusterUnderLoad, pods: &[Pod]) -> Result<Value> {
    let mut all = json!({});
    for pod in pods {
        let boot = loaded.brokers.admin(pod, "/v1/health").await?["bootId"].take();
        all[&pod.name] = json!({ "boot": boot, "closed": metric(pod, "rabbitmq_connections_closed_total").await? });
    }
    Ok(all)
}

async fn all_report(pods: &[Pod], name: &str, expected: u64) -> Result<()> {
    eventually(&format!("{name} is {expected}"), Duration::from_secs(60), || async {
        for pod in pods {
            let found = metric(pod, name).await?;
            ensure!(found == expected, "{} reports {found}", pod.name);
        }
        Ok(())
    })
    .await
}

async fn metric(pod: &Pod, name: &str) -> Result<u64> {
    let url = format!("http://{}:15692/metrics", pod.ip);
    let text = kubernetes::run("curl", &["--silent", "--show-error", "--fail", "--max-time", "10", &url], None).await?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.with_context(|| format!("{} has no metric {name}", pod.name))
}
