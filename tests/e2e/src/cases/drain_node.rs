//! Runs `kubectl drain` on each node in turn, beginning with the node of the queue's leader, while clients of the
//! Service publish.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde::Serialize;

use super::{CLUSTER, Context};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::kubernetes::eventually;
use crate::producers_and_consumers::declare_durable_queue;
use crate::report;

const RATE: u64 = 500;
/// Target for the longest time without a confirm. Leaders move before their pod is evicted, so no election is needed.
const GAP_TARGET: Duration = Duration::from_secs(1);
/// The clients publish for three times this long: more than it takes to drain three nodes, and to restart their
/// members.
const STEP: Duration = Duration::from_secs(90);

#[derive(Serialize)]
struct Report {
    nodes: usize,
    drained_after_s: Vec<f64>,
    longest_gap_ms: u128,
    lost: u64,
}

pub(super) async fn run(context: &Context) -> Result<()> {
    let brokers = context.brokers().await?.through_the_service().await?;
    let queue = "drain";
    declare_durable_queue(&brokers.endpoints(), queue, Duration::from_secs(20)).await?;
    let load = Load::start(&brokers, queue, 3, RATE * STEP.as_secs() * 3, RATE, STEP * 4);
    load.wait_for_published(RATE * 3, Duration::from_secs(60)).await?;
    let first = brokers.leader_of(queue).await?.node;
    let mut nodes: Vec<String> =
        brokers.kubernetes.broker_pods(CLUSTER).await?.into_iter().map(|pod| pod.node).collect();
    nodes.sort_by_key(|node| (*node != first, node.clone()));
    nodes.dedup();
    let began = Instant::now();
    let mut drained_after_s = Vec::new();
    for node in &nodes {
        drained_after_s.push(drain(&brokers, queue, node).await?.as_secs_f64());
        context.brokers().await?;
    }
    let ledger = load.ledger.clone();
    let producers = [0, 1, 2];
    let gap = ledger.longest_confirm_gap(began, began.elapsed(), &producers);
    let verdict = load.finish_early().await?;
    println!("e2e: {} nodes drained, each in {drained_after_s:.1?} s; longest gap {} ms", nodes.len(), gap.as_millis());
    let (nodes, lost) = (nodes.len(), verdict.lost);
    report::write("drain", &Report { nodes, drained_after_s, longest_gap_ms: gap.as_millis(), lost })?;
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    report::compare("the longest gap of any client", gap, GAP_TARGET);
    Ok(())
}

/// Drains a node, and then allows pods there again.
async fn drain(brokers: &Brokers, queue: &str, node: &str) -> Result<Duration> {
    let began = Instant::now();
    let led = brokers.leader_of(queue).await?;
    let drain = ["drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force", "--timeout=90s"];
    let selector = format!("--pod-selector=app.kubernetes.io/instance={CLUSTER}");
    let drained = brokers.kubernetes.kubectl(&[&drain[..], &[&selector]].concat()).await;
    let took = began.elapsed();
    let moved = async {
        drained?;
        let after = eventually("another leader", Duration::from_secs(20), || brokers.leader_of(queue)).await?;
        ensure!(led.node != node || after.name != led.name, "{} still leads the queue after its drain", led.name);
        Ok::<_, anyhow::Error>(())
    }
    .await;
    // Uncordon the node even if the test has failed, for the following cases.
    brokers.kubernetes.kubectl(&["uncordon", node]).await?;
    moved.map(|()| took)
}
