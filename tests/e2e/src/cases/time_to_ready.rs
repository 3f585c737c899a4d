//! Measures the time from `kubectl apply` to `Ready`, and the memory of an idle cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use super::{CLUSTER, Context};
use crate::install::{OPERATOR_NAMESPACE, READY_WITHIN, leading_operator};
use crate::kubernetes::{Kubernetes, Pod};
use crate::report;

/// The limit for the resident memory of an idle broker and an idle operator. In a test build, unoptimised code alone
/// takes 40 MiB, so only heap and stacks count.
const IDLE_MEMORY_MIB: f64 = if cfg!(debug_assertions) { 11.0 } else { 40.0 };
const MEASURED: &str = if cfg!(debug_assertions) { "RssAnon" } else { "VmRSS" };

#[derive(Serialize)]
struct Report {
    ready_s: f64,
    broker_mib: Vec<f64>,
    operator_mib: f64,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    context.brokers().await?;
    let kubernetes = &context.kubernetes;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let nodes: BTreeSet<&str> = pods.iter().map(|pod| pod.node.as_str()).collect();
    ensure!(pods.len() == 3 && nodes.len() == 3, "three pods on three nodes, found {pods:?}");
    let object = kubernetes.get(&["mqc", CLUSTER]).await?;
    let members = object["status"]["members"].as_array().cloned().unwrap_or_default();
    let zones: BTreeSet<&str> = members.iter().filter_map(|member| member["zone"].as_str()).collect();
    ensure!(zones.len() == 3, "status.members names three zones, found {members:?}");
    println!("{}", kubernetes.kubectl(&["get", "mqc", "-o", "wide"]).await?);

    println!("e2e: one idle minute before memory is read");
    tokio::time::sleep(Duration::from_secs(60)).await;
    let broker_mib: Vec<f64> =
        pods.iter().map(|pod| memory_mib(pod, "holdfast-broker", MEASURED)).collect::<Result<_>>()?;
    let operator_mib = memory_mib(&operator_pod().await?, "holdfast-operator", MEASURED)?;
    let ready_s = context.ready.as_secs_f64();
    println!(
        "e2e: Ready after {ready_s:.1} s; {MEASURED} after one idle minute: brokers {broker_mib:.1?} MiB, operator {operator_mib:.1} MiB"
    );
    report::write("ready", &Report { ready_s, broker_mib: broker_mib.clone(), operator_mib })?;
    report::compare("a new cluster is Ready", context.ready, READY_WITHIN);
    let max = broker_mib.iter().copied().fold(operator_mib, f64::max);
    ensure!(max <= IDLE_MEMORY_MIB, "{max:.1} MiB of {MEASURED} is over {IDLE_MEMORY_MIB} MiB");
    Ok(())
}

pub(super) async fn operator_pod() -> Result<Pod> {
    let kubernetes = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() };
    kubernetes.pod(&leading_operator(&kubernetes).await?).await
}

/// `field` is `VmRSS` for the resident memory, or `VmHWM` for the most that it has been.
pub(super) fn memory_mib(pod: &Pod, program: &str, field: &str) -> Result<f64> {
    let pid = *pod.process_ids(program).first().with_context(|| format!("the process of pod {}", pod.name))?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find(|line| line.starts_with(field)).with_context(|| format!("{field} of {program}"))?;
    let kib: f64 = line.split_whitespace().nth(1).context("the field has a value")?.parse()?;
    Ok(kib / 1024.0)
}
