//! A fixture with a cluster under load, for the cases in which members come, go and move. At each member, one client
//! publishes and one consumes. They connect again through the Service. Other queues only keep their messages.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::Value;

use crate::brokers::Brokers;
use crate::failover::Load;
use crate::kubernetes::{Kubernetes, eventually};
use crate::ledger::Verdict;
use crate::producers_and_consumers::declare_durable_queue;
use crate::{install, pika, report};

/// The queue of the load. The others are `kept-0`, `kept-1` and so on.
pub(super) const QUEUE: &str = "busy";
/// Messages a second, of all clients together.
const RATE: u64 = 500;
/// Messages that are sent before anything changes, to measure the latency.
const STEADY: u64 = 10 * RATE;
/// Queues without a consumer, and the messages in each.
const KEPT: u32 = 5;
const MESSAGES: u32 = 100;
/// Factor by which confirms may be slower while members change.
const P99_TIMES: u32 = 5;
const STEP: Duration = Duration::from_secs(60);

pub(super) struct ClusterUnderLoad {
    pub(super) brokers: Brokers,
    load: Load,
    clients: Vec<u32>,
    p99_before: Duration,
}

/// The effects of a change on clients.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct ClientImpact {
    p99_before_ms: u128,
    p99_ms: u128,
    /// `p99_ms` divided by `p99_before_ms`.
    p99_times: f64,
    longest_gap_ms: u128,
}

impl ClusterUnderLoad {
    /// Creates the cluster with `members` members, fills its queues, and measures the latency of confirms.
    pub(super) async fn start(kubernetes: &Kubernetes, cluster: &str, members: u32, spec: &str) -> Result<Self> {
        Self::start_on(kubernetes, cluster, members, "size: 1Gi", spec).await
    }

    /// As [`Self::start`], with these fields of `storage`.
    pub(super) async fn start_on(
        kubernetes: &Kubernetes,
        cluster: &str,
        members: u32,
        storage: &str,
        spec: &str,
    ) -> Result<Self> {
        let manifest = format!(
            "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueCluster\nmetadata: {{name: {cluster}}}\n\
             spec:\n  members: {members}\n  storage: {{{storage}, deletionPolicy: Delete}}\n{spec}"
        );
        install::remove_cluster(kubernetes, cluster, true).await?;
        install::offer_released_volumes().await?;
        install::cluster(kubernetes, cluster, &manifest).await?;
        let brokers = Brokers::connect(kubernetes, cluster).await?;
        let pods = kubernetes.broker_pods(cluster).await?;
        ensure!(pods.len() == members as usize, "{} pods run", pods.len());
        for (queue, pod) in (0..KEPT).zip(pods.iter().rev().cycle()) {
            pika::publish(&brokers.uri(pod), &format!("kept-{queue}"), MESSAGES).await?;
        }
        declare_durable_queue(&brokers.endpoints(), QUEUE, STEP).await?;
        let load = Load::start(&brokers, QUEUE, pods.len(), u64::MAX / 2, RATE, super::LONGEST_CASE);
        load.wait_for_published(RATE, STEP).await?;
        let brokers = brokers.through_the_service().await?;
        let began = Instant::now();
        // Call kubectl all the time, as the cases do while they wait for a change. This slows clients down on a small
        // machine, so the latency before the change must include it.
        eventually("the load goes on", STEP, || async {
            kubernetes.get(&["mqc", cluster]).await?;
            let published = load.published.load(Ordering::Relaxed);
            ensure!(published >= RATE + STEADY, "{published} messages were sent");
            Ok(())
        })
        .await?;
        let p99_before = load.p99_since(began)?;
        Ok(Self { brokers, load, clients: (0..members).collect(), p99_before })
    }

    pub(super) async fn status(&self) -> Result<Value> {
        Ok(self.brokers.kubernetes.get(&["mqc", &self.brokers.cluster]).await?["status"].take())
    }

    /// Waits until the whole spec is in effect, and returns the status.
    pub(super) async fn ready(&self, limit: Duration) -> Result<Value> {
        let cluster = &self.brokers.cluster;
        let mut object = self.brokers.kubernetes.wait_for_condition(cluster, "Ready", "True", limit).await?;
        Ok(object["status"].take())
    }

    /// Merges `change` into the spec.
    pub(super) async fn change(&self, change: &Value) -> Result<()> {
        let patch = serde_json::json!({ "spec": change }).to_string();
        let args = ["patch", "mqc", &self.brokers.cluster, "--type=merge", "--patch", &patch];
        self.brokers.kubernetes.kubectl(&args).await.map(drop)
    }

    pub(super) async fn scale(&self, members: u32) -> Result<()> {
        let members = format!("--replicas={members}");
        self.brokers.kubernetes.kubectl(&["scale", "mqc", &self.brokers.cluster, &members]).await.map(drop)
    }

    /// Waits until every queue has exactly `count` replicas, all in sync. Returns the names of their members by queue.
    pub(super) async fn replicas(&self, count: usize, limit: Duration) -> Result<BTreeMap<String, Vec<String>>> {
        eventually(&format!("every queue has {count} replicas"), limit, || async {
            let found = self.brokers.replicas().await?;
            ensure!(found.len() == KEPT as usize + 1, "leaders of {} queues answer", found.len());
            let wrong = found.iter().find(|(_, replicas)| replicas.on.len() != count || replicas.in_sync != count);
            ensure!(wrong.is_none(), "{wrong:?}");
            Ok(found.into_iter().map(|(queue, replicas)| (queue, replicas.on)).collect())
        })
        .await
    }

    /// Prints the effects on clients since `began`.
    pub(super) fn client_impact(&self, what: &str, began: Instant) -> Result<ClientImpact> {
        let gap = self.load.ledger.longest_confirm_gap(began, began.elapsed(), &self.clients);
        let p99 = self.load.p99_since(began)?;
        let p99_times =
            report::compare_with_before(&format!("p99 of confirms while {what}"), self.p99_before, p99, P99_TIMES);
        println!("e2e: the longest gap of any client while {what}: {} ms", gap.as_millis());
        Ok(ClientImpact {
            p99_before_ms: self.p99_before.as_millis(),
            p99_ms: p99.as_millis(),
            p99_times,
            longest_gap_ms: gap.as_millis(),
        })
    }

    /// Ends the clients, checks that no message is lost, and removes the cluster.
    pub(super) async fn finish(self) -> Result<Verdict> {
        let Self { brokers, load, .. } = self;
        let verdict = load.finish_early().await?;
        ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
        let (kubernetes, cluster) = (&brokers.kubernetes, &brokers.cluster);
        let pods = kubernetes.broker_pods(cluster).await?;
        let first = pods.first().context("no pod is left")?;
        for queue in 0..KEPT {
            let received = pika::consume(&brokers.uri(first), &format!("kept-{queue}"), MESSAGES).await?;
            ensure!(received == MESSAGES, "{received} of {MESSAGES} messages are left in kept-{queue}");
        }
        install::remove_cluster(kubernetes, cluster, true).await?;
        install::offer_released_volumes().await?;
        Ok(verdict)
    }
}
