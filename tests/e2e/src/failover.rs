//! Publishes to one queue through all members while its leader is killed, for the demo and the `leader-kill` case.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use serde::Serialize;
use tokio::task::JoinSet;

use crate::brokers::Brokers;
use crate::kubernetes::{Pod, eventually};
use crate::ledger::{Ledger, Verdict};
use crate::producers_and_consumers::{Consumer, Endpoints, Producer, ProducerConnections, wait_until_drained};

/// How a leader is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Fault {
    /// Sends SIGKILL to its process. The pod stays and restarts its container.
    Sigkill,
    /// Runs `kubectl delete pod --force --grace-period=0`.
    ForceDelete,
}

/// The result of one fault.
#[derive(Clone, Debug, Serialize)]
pub struct Failover {
    pub strike: Fault,
    pub leader_before: String,
    pub leader_after: String,
    /// The number of producers that were connected to the targeted member.
    pub clients_on_struck: usize,
    /// The number of producers that were connected to other members.
    pub clients_elsewhere: usize,
    /// The longest time without a confirm for any producer on another member.
    pub gap_elsewhere_ms: u64,
    /// The same for producers on the targeted member, which must reconnect; 0 if there were none.
    pub gap_on_struck_ms: u64,
}

/// How long confirms are watched after a fault.
const WATCH: Duration = Duration::from_secs(6);

/// One producer and one consumer for each member. They end when the load is dropped.
pub struct Load {
    pub ledger: Arc<Ledger>,
    /// The number of messages sent so far by all producers.
    pub published: Arc<AtomicU64>,
    /// The members to which the producers are connected.
    pub connections: Arc<ProducerConnections>,
    stop: Arc<AtomicBool>,
    producers: JoinSet<Result<()>>,
    consumers: JoinSet<()>,
    /// Each consumer has a number of its own, since the ledger checks the order for each.
    consumers_started: u32,
    total: u64,
}

impl Load {
    /// Starts producers that send `total` messages together, at `rate` a second together, and consumers.
    #[must_use]
    pub fn start(brokers: &Brokers, queue: &str, members: usize, total: u64, rate: u64, limit: Duration) -> Self {
        let mut load = Self::publish(brokers, queue, members, total, rate, limit);
        load.consume(brokers, queue, members);
        load
    }

    /// Like [`Load::start`], but without consumers until [`Load::consume`].
    #[must_use]
    pub fn publish(
        to: impl Into<Endpoints>,
        queue: &str,
        members: usize,
        total: u64,
        rate: u64,
        limit: Duration,
    ) -> Self {
        Self::publish_through("", to.into(), queue, members, total, rate, limit)
    }

    /// Like [`Load::publish`], but to `exchange`, with the queue's name as the routing key.
    #[must_use]
    pub fn publish_through(
        exchange: &'static str,
        endpoints: Endpoints,
        queue: &str,
        members: usize,
        total: u64,
        rate: u64,
        limit: Duration,
    ) -> Self {
        let mut load = Self {
            ledger: Arc::default(),
            published: Arc::default(),
            connections: Arc::default(),
            stop: Arc::default(),
            producers: JoinSet::new(),
            consumers: JoinSet::new(),
            consumers_started: 0,
            total,
        };
        let deadline = Instant::now() + limit;
        let share = members as u64;
        for member in 0..members {
            let extra = u64::from((member as u64) < total % share);
            let producer = Producer {
                id: u32::try_from(member).unwrap_or(u32::MAX),
                member,
                queue: queue.to_owned(),
                total: total / share + extra,
                rate: rate / share,
                body_bytes: 1024,
                published: load.published.clone(),
                connections: load.connections.clone(),
            };
            load.producers.spawn(producer.run_through(exchange, endpoints.clone(), load.ledger.clone(), deadline));
        }
        load
    }

    pub fn consume(&mut self, from: impl Into<Endpoints>, queue: &str, members: usize) {
        let endpoints = from.into();
        for member in 0..members {
            self.start_consumer(endpoints.clone(), queue, member, Duration::ZERO);
        }
    }

    /// Starts one consumer that waits for `pause` after each message.
    pub fn consume_slowly(&mut self, from: impl Into<Endpoints>, queue: &str, pause: Duration) {
        self.start_consumer(from.into(), queue, 0, pause);
    }

    fn start_consumer(&mut self, endpoints: Endpoints, queue: &str, member: usize, pause: Duration) {
        let consumer = Consumer { id: self.consumers_started, member, queue: queue.to_owned(), prefetch: 200 };
        self.consumers_started += 1;
        self.consumers.spawn(consumer.run_slowly(pause, endpoints, self.ledger.clone(), self.stop.clone()));
    }

    /// Ends the consumers at once. What they have not acknowledged is delivered again.
    pub async fn end_consumers(&mut self) {
        self.consumers.shutdown().await;
    }

    /// Waits until `count` messages were confirmed.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn wait_for_confirmed(&self, count: u64, limit: Duration) -> Result<()> {
        eventually("messages are confirmed", limit, || async {
            let confirmed = self.ledger.confirmed_count();
            anyhow::ensure!(confirmed >= count, "{confirmed} of {count} are");
            Ok(())
        })
        .await
    }

    /// Waits until `count` messages were sent.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn wait_for_published(&self, count: u64, limit: Duration) -> Result<()> {
        let end = Instant::now() + limit;
        while self.published.load(Ordering::Relaxed) < count {
            if Instant::now() >= end {
                bail!(
                    "only {} of {count} messages were sent within {} s",
                    self.published.load(Ordering::Relaxed),
                    limit.as_secs()
                );
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    /// Returns the 99th percentile of the time from a publish to its confirm, for all messages confirmed since `began`.
    ///
    /// # Errors
    /// If nothing was confirmed since then.
    pub fn p99_since(&self, began: Instant) -> Result<Duration> {
        let producers: Vec<u32> = (0..).take(self.producers.len()).collect();
        let latency = self.ledger.confirm_latency(began, Instant::now(), &producers, 99);
        latency.context("nothing was confirmed")
    }

    /// Ends the leader, watches the confirms, and waits for a new leader and for the pod to be Ready again.
    ///
    /// # Errors
    /// If there is no leader, or the pod does not return.
    pub async fn inject_fault(&self, brokers: &Brokers, queue: &str, fault: Fault) -> Result<Failover> {
        let before = brokers.leader_of(queue).await?;
        let (on_target, elsewhere) = self.connections.split(&brokers.uri(&before));
        let at = Instant::now();
        match fault {
            Fault::Sigkill => before.sigkill().await?,
            Fault::ForceDelete => {
                let args = ["delete", "pod", &before.name, "--force", "--grace-period=0", "--wait=false"];
                brokers.kubernetes.kubectl(&args).await?;
            }
        }
        tokio::time::sleep_until((at + WATCH).into()).await;
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let gap_elsewhere_ms = millis(self.ledger.longest_confirm_gap(at, WATCH, &elsewhere));
        let gap_on_struck_ms = millis(self.ledger.longest_confirm_gap(at, WATCH, &on_target));
        let after = eventually("another leader", Duration::from_secs(20), || brokers.leader_of(queue)).await?;
        self.wait_for_return(brokers, &before).await?;
        self.connections.return_to_preferred();
        Ok(Failover {
            strike: fault,
            clients_on_struck: on_target.len(),
            clients_elsewhere: elsewhere.len(),
            leader_before: before.name,
            leader_after: after.name,
            gap_elsewhere_ms,
            gap_on_struck_ms,
        })
    }

    /// Waits until the pod is Ready again. If its container was killed several times in ten minutes, kubelet delays the
    /// restart. The pod is then deleted, because a new pod starts at once.
    async fn wait_for_return(&self, brokers: &Brokers, target: &Pod) -> Result<()> {
        if is_back(brokers, target, Duration::from_secs(15)).await.is_ok() {
            return Ok(());
        }
        let args = ["delete", "pod", &target.name, "--grace-period=1", "--wait=false", "--ignore-not-found"];
        brokers.kubernetes.kubectl(&args).await?;
        is_back(brokers, target, Duration::from_secs(60)).await
    }

    /// Like [`Load::finish`], but the producers send nothing more. Only messages that were already sent must be
    /// confirmed.
    ///
    /// # Errors
    /// If they are not confirmed in time.
    pub async fn finish_early(mut self) -> Result<Verdict> {
        self.connections.stop_sending();
        while let Some(producer) = self.producers.join_next().await {
            producer??;
        }
        self.total = self.published.load(Ordering::Relaxed);
        self.finish().await
    }

    /// Waits for the producers, drains the queue, stops the consumers and returns the verdict.
    ///
    /// # Errors
    /// If not all messages are confirmed in time.
    pub async fn finish(mut self) -> Result<Verdict> {
        while let Some(producer) = self.producers.join_next().await {
            producer??;
        }
        wait_until_drained(&self.ledger, Duration::from_secs(30), Duration::from_secs(600)).await;
        self.stop.store(true, Ordering::Relaxed);
        // Consumers that do not stop in time are aborted at the end.
        let stopped = async { while self.consumers.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(Duration::from_secs(15), stopped).await;
        let verdict = self.ledger.verdict();
        if verdict.lost > 0 {
            eprintln!("some of the lost: {:?}", self.ledger.some_lost());
        }
        anyhow::ensure!(
            verdict.confirmed == self.total,
            "{} of {} messages were confirmed",
            verdict.confirmed,
            self.total
        );
        Ok(verdict)
    }
}

async fn is_back(brokers: &Brokers, target: &Pod, limit: Duration) -> Result<()> {
    eventually(&format!("pod {} is Ready again", target.name), limit, || async {
        let pods = brokers.kubernetes.broker_pods(&brokers.cluster).await?;
        let back = pods.iter().any(|pod| pod.name == target.name && pod.ready && !pod.terminating);
        anyhow::ensure!(back, "it is not");
        Ok(())
    })
    .await
}
