//! Changes the pod template, so that every member is restarted, one at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use lapin::{Connection, ConnectionProperties};
use serde::Serialize;
use tokio::task::JoinHandle;

use super::spec_changes::patch;
use super::{CLUSTER, Context};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::kubernetes::{Kubernetes, eventually};
use crate::ledger::Verdict;
use crate::producers_and_consumers::{Endpoints, declare_durable_queue};
use crate::report;

const RATE: u64 = 1_000;
/// Time limit for restarting three members. Each hands over its leaders, stops, starts and catches up.
const ROLLED_WITHIN: Duration = Duration::from_secs(180);

/// Messages a second while members are restarted for many minutes.
const LONG_RATE: u64 = 150;
/// Target for the longest time that a client waits for a confirm or a connection while members are restarted.
const GAP_TARGET: Duration = Duration::from_secs(1);

#[derive(Serialize)]
struct RestartReport {
    rolled_s: f64,
    most_not_ready: usize,
    longest_gap_ms: u128,
    verdict: Verdict,
}

/// Watches the pods of a cluster, and records how many were not Ready at the same time.
pub(super) struct Watch {
    stop: Arc<AtomicBool>,
    task: JoinHandle<usize>,
}

impl Watch {
    pub(super) fn start(kubernetes: &Kubernetes, cluster: &'static str, members: usize) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (kubernetes, stopped) = (kubernetes.clone(), stop.clone());
        let task = tokio::spawn(async move {
            let mut max = 0;
            while !stopped.load(Ordering::Relaxed) {
                if let Ok(pods) = kubernetes.broker_pods(cluster).await {
                    let ready = pods.iter().filter(|pod| pod.ready && !pod.terminating).count();
                    max = max.max(members.saturating_sub(ready));
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            max
        });
        Self { stop, task }
    }

    pub(super) async fn finish(self) -> Result<usize> {
        self.stop.store(true, Ordering::Relaxed);
        Ok(self.task.await?)
    }
}

pub(super) async fn once(context: &Context) -> Result<()> {
    let brokers = context.brokers().await?.through_the_service().await?;
    let queue = "roll";
    declare_durable_queue(&brokers.endpoints(), queue, Duration::from_secs(20)).await?;
    let members = brokers.kubernetes.broker_pods(CLUSTER).await?.len();
    let load = Load::start(&brokers, queue, 3, RATE * 60, RATE, Duration::from_secs(300));
    load.wait_for_published(RATE * 3, Duration::from_secs(60)).await?;
    let watch = Watch::start(&context.kubernetes, CLUSTER, members);
    let began = Instant::now();
    restart_all(context, &brokers, &annotated("once")).await?;
    let took = began.elapsed();
    let max_not_ready = watch.finish().await?;
    let ledger = load.ledger.clone();
    let verdict = load.finish().await?;
    let gap = ledger.longest_confirm_gap(began, took, &[0, 1, 2]).as_millis();
    println!(
        "e2e: rolled in {:.1} s; at most {max_not_ready} not Ready at a time; longest gap of any client {gap} ms; {verdict:?}",
        took.as_secs_f64()
    );
    let report = RestartReport {
        rolled_s: took.as_secs_f64(),
        most_not_ready: max_not_ready,
        longest_gap_ms: gap,
        verdict: verdict.clone(),
    };
    report::write("roll", &report)?;
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    ensure!(max_not_ready == 1, "{max_not_ready} members were not Ready at one time, where one is restarted at a time");
    Ok(())
}

/// A change of the spec that only affects the pod template.
fn annotated(round: &str) -> String {
    format!(r#"{{"pod":{{"metadata":{{"annotations":{{"example.com/turn":"{round}"}}}}}}}}"#)
}

/// Merges `change` into the spec, and waits until every member was restarted for it and is Ready.
pub(super) async fn restart_all(context: &Context, brokers: &Brokers, change: &str) -> Result<()> {
    let before = brokers.kubernetes.broker_pods(CLUSTER).await?;
    patch(context, CLUSTER, &format!(r#"{{"spec":{change}}}"#)).await?;
    let every_pod_is_new = || async {
        let now = brokers.kubernetes.broker_pods(CLUSTER).await?;
        let old: Vec<&str> =
            now.iter().filter(|pod| before.iter().any(|b| b.uid == pod.uid)).map(|pod| pod.name.as_str()).collect();
        ensure!(now.len() == before.len() && old.is_empty(), "still as they were: {old:?}");
        Ok(())
    };
    eventually("every pod has the new template", ROLLED_WITHIN, every_pod_is_new).await?;
    context.kubernetes.wait_for_condition(CLUSTER, "Ready", "True", Duration::from_secs(60)).await.map(drop)
}

#[derive(Serialize)]
struct GapsReport {
    rolls: u32,
    longest_gap_ms: u128,
    longest_connecting_ms: u128,
    connections: u32,
    verdict: Verdict,
}

/// Clients that connect and disconnect again and again while members are restarted.
struct ShortLivedClients {
    stop: Arc<AtomicBool>,
    task: JoinHandle<(u32, Duration)>,
}

impl ShortLivedClients {
    fn start(endpoints: Endpoints) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let (mut visits, mut longest) = (0, Duration::ZERO);
            while !stopped.load(Ordering::Relaxed) {
                let began = Instant::now();
                // Like real clients, try again soon after a refused connection.
                let connection = loop {
                    let Some(uri) = endpoints().await.into_iter().next() else { continue };
                    match Connection::connect(&uri, ConnectionProperties::default()).await {
                        Ok(connection) => break connection,
                        Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                    }
                };
                longest = longest.max(began.elapsed());
                visits += 1;
                let _ = connection.close(200, "done".into()).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            (visits, longest)
        });
        Self { stop, task }
    }

    /// Returns the number of connections, and the longest time that one of them took.
    async fn finish(self) -> Result<(u32, Duration)> {
        self.stop.store(true, Ordering::Relaxed);
        Ok(self.task.await?)
    }
}

/// Measures the effect of restarts on clients that only use the Service.
pub(super) async fn again_and_again(context: &Context) -> Result<()> {
    let brokers = context.brokers().await?.through_the_service().await?;
    let queue = "rolls";
    declare_durable_queue(&brokers.endpoints(), queue, Duration::from_secs(20)).await?;
    let load = Load::start(&brokers, queue, 6, u64::MAX / 2, LONG_RATE, context.timeout());
    load.wait_for_published(LONG_RATE, Duration::from_secs(60)).await?;
    let short_lived_clients = ShortLivedClients::start(brokers.endpoints());
    let mut longest = Duration::ZERO;
    for round in 1..=context.fault_count {
        let began = Instant::now();
        restart_all(context, &brokers, &annotated(&round.to_string())).await?;
        let took = began.elapsed();
        let gap = load.ledger.longest_confirm_gap(began, took, &[0, 1, 2, 3, 4, 5]);
        println!("e2e: roll {round} in {:.1} s; longest gap of any client {} ms", took.as_secs_f64(), gap.as_millis());
        longest = longest.max(gap);
    }
    let (connections, connecting) = short_lived_clients.finish().await?;
    let verdict = load.finish_early().await?;
    println!(
        "e2e: {} rolls; longest gap {} ms; {connections} new connections, the slowest in {} ms; {verdict:?}",
        context.fault_count,
        longest.as_millis(),
        connecting.as_millis()
    );
    let report = GapsReport {
        rolls: context.fault_count,
        longest_gap_ms: longest.as_millis(),
        longest_connecting_ms: connecting.as_millis(),
        connections,
        verdict: verdict.clone(),
    };
    report::write("rolls", &report)?;
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    for (what, time) in [("the longest wait for a confirm", longest), ("the longest wait for a connection", connecting)]
    {
        report::compare(what, time, GAP_TARGET);
    }
    Ok(())
}
