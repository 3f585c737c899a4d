//! The load of a run: one queue whose messages are consumed as they arrive, and one that is read only after the fault.
//! Each has its own ledger.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use futures::future::join_all;
use holdfast_e2e::ledger::{Ledger, Verdict};
use holdfast_e2e::producers_and_consumers::{
    Consumer, Endpoints, Producer, ProducerConnections, declare_durable_queue, wait_until_drained,
};
use serde::Serialize;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;

/// The consumed queue.
pub const LIVE: &str = "live";
/// The queue that is read at the end.
pub const KEPT: &str = "kept";
/// The queue of [`Workload::pile_up`].
pub const BACKLOG: &str = "backlog";
/// The size of messages in [`LIVE`] and [`KEPT`].
const BODY_BYTES: usize = 1024;
/// How long clients keep trying. Runs are much shorter.
const LIFETIME: Duration = Duration::from_secs(7200);
/// Filling a queue may be slow on a busy machine, but it must not stand still for this long.
const STALLED_AFTER: Duration = Duration::from_secs(60);
/// The longest wait for all confirms, and for the next message while a queue is read to its end.
const SETTLING: Duration = Duration::from_secs(120);
/// Time limit for reading a queue to its end, even if there is progress.
const DRAINING: Duration = Duration::from_secs(1800);

/// The rate, number and size of the messages to a queue.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Messages a second of all producers together; 0 for as fast as confirms allow.
    pub rate: u64,
    /// The most messages of all producers together.
    pub total: u64,
    /// The size of each message.
    pub body_bytes: usize,
}

impl Pace {
    /// Producers publish at this rate until they are stopped.
    pub fn endless(rate: u64) -> Self {
        Self { rate, total: u64::MAX / 2, body_bytes: BODY_BYTES }
    }
}

/// Producers and consumers of one queue.
pub struct Stream {
    /// Everything that the brokers told the clients.
    pub ledger: Arc<Ledger>,
    queue: &'static str,
    connections: Arc<ProducerConnections>,
    stop: Arc<AtomicBool>,
    producers: Vec<JoinHandle<Result<()>>>,
    consumers: Vec<JoinHandle<()>>,
}

impl Stream {
    /// Declares the queue, and starts one producer for each member.
    ///
    /// # Errors
    /// If it cannot be declared.
    pub async fn start(endpoints: &Endpoints, queue: &'static str, members: usize, pace: Pace) -> Result<Self> {
        declare_durable_queue(endpoints, queue, Duration::from_secs(30)).await?;
        Ok(Self::publish(endpoints, "", queue, members, pace))
    }

    /// Starts one producer for each member. They publish to `exchange`, with the queue's name as the key.
    pub fn publish(
        endpoints: &Endpoints,
        exchange: &'static str,
        queue: &'static str,
        members: usize,
        pace: Pace,
    ) -> Self {
        let mut stream = Self {
            ledger: Arc::default(),
            queue,
            connections: Arc::default(),
            stop: Arc::default(),
            producers: Vec::new(),
            consumers: Vec::new(),
        };
        let published = Arc::new(AtomicU64::new(0));
        for member in 0..members {
            let producer = Producer {
                id: u32::try_from(member).unwrap_or(u32::MAX),
                member,
                queue: queue.to_owned(),
                total: pace.total / members as u64,
                rate: pace.rate.div_ceil(members as u64),
                body_bytes: pace.body_bytes,
                published: published.clone(),
                connections: stream.connections.clone(),
            };
            let run =
                producer.run_through(exchange, endpoints.clone(), stream.ledger.clone(), Instant::now() + LIFETIME);
            stream.producers.push(tokio::spawn(run));
        }
        stream
    }

    pub fn consume(&mut self, endpoints: &Endpoints, members: usize) {
        for member in 0..members {
            let id = u32::try_from(self.consumers.len()).unwrap_or(u32::MAX);
            let consumer = Consumer { id, member, queue: self.queue.to_owned(), prefetch: 200 };
            let run = consumer.run(endpoints.clone(), self.ledger.clone(), self.stop.clone());
            self.consumers.push(tokio::spawn(run));
        }
    }

    /// Reconnects producers to the members that they prefer.
    pub fn return_to_preferred(&self) {
        self.connections.return_to_preferred();
    }

    /// The longest time for which a producer in `watch` got no confirm.
    fn longest_gap(&self, watch: &Watch, window: Duration) -> Duration {
        let spared = watch.spared.iter().find(|(queue, _)| *queue == self.queue);
        spared.map_or(Duration::ZERO, |(_, spared)| self.ledger.longest_confirm_gap(watch.from, window, spared))
    }

    /// The producers that are not connected to any of the members in `targets`.
    fn spared(&self, targets: &[String]) -> Vec<u32> {
        let mut spared = self.connections.split("").1;
        for uri in targets {
            let there = self.connections.split(uri).0;
            spared.retain(|producer| !there.contains(producer));
        }
        spared
    }

    /// Stops the producers, and waits until everything that they sent is confirmed.
    async fn settle(&mut self) -> Result<()> {
        self.connections.stop_sending();
        for mut producer in std::mem::take(&mut self.producers) {
            let settled = tokio::time::timeout(SETTLING, &mut producer).await;
            if settled.is_err() {
                producer.abort();
            }
            let queue = self.queue;
            settled.with_context(|| format!("{queue}: a producer still waits for confirms"))???;
        }
        Ok(())
    }

    async fn drain(&mut self) -> Verdict {
        wait_until_drained(&self.ledger, SETTLING, DRAINING).await;
        self.stop.store(true, Ordering::Relaxed);
        for mut consumer in std::mem::take(&mut self.consumers) {
            if tokio::time::timeout(Duration::from_secs(20), &mut consumer).await.is_err() {
                consumer.abort();
            }
        }
        let verdict = self.ledger.verdict();
        if verdict.lost > 0 {
            eprintln!("{}: some of the lost: {:?}", self.queue, self.ledger.some_lost());
        }
        verdict
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.producers.iter().for_each(JoinHandle::abort);
        self.consumers.iter().for_each(JoinHandle::abort);
    }
}

/// The producers whose gaps between confirms are measured.
pub struct Watch {
    /// When the fault began.
    pub from: Instant,
    spared: Vec<(&'static str, Vec<u32>)>,
}

impl Watch {
    /// A watch of the same producers that begins now.
    pub fn again(&self) -> Self {
        Self { from: Instant::now(), spared: self.spared.clone() }
    }
}

/// Which producers must get a confirm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Producers {
    /// Any producer of each queue: the service is back.
    Any,
    /// Every producer: none is stuck.
    All,
}

pub struct Workload {
    pub live: Stream,
    /// The queue that is read at the end.
    pub kept: Stream,
    /// A queue that a fault has added.
    backlog: Option<Stream>,
    /// The verdicts of [`Workload::judge_too`].
    verdicts: Vec<Verdict>,
    endpoints: Endpoints,
}

impl Workload {
    /// Declares both queues, and starts their clients. Rates are the totals of all producers.
    ///
    /// # Errors
    /// If a queue cannot be declared.
    pub async fn start(cluster: &Cluster, live_rate: u64, kept_rate: u64) -> Result<Self> {
        let (endpoints, members) = (cluster.endpoints(), cluster.members.len());
        let mut live = Stream::start(&endpoints, LIVE, members, Pace::endless(live_rate)).await?;
        live.consume(&endpoints, members);
        let kept = Stream::start(&endpoints, KEPT, members, Pace::endless(kept_rate)).await?;
        Ok(Self { live, kept, backlog: None, verdicts: Vec::new(), endpoints })
    }

    fn streams(&self) -> [&Stream; 2] {
        [&self.live, &self.kept]
    }

    /// Selects the producers that are not connected to any of the `targets` now.
    pub fn watch(&self, cluster: &Cluster, targets: &[usize]) -> Watch {
        let uris: Vec<String> = targets.iter().map(|number| cluster.members[*number].uri()).collect();
        let spared = self.streams().map(|stream| (stream.queue, stream.spared(&uris)));
        Watch { from: Instant::now(), spared: spared.to_vec() }
    }

    /// Waits until `window` is over. Returns the longest time for which a producer in `watch` got no confirm.
    pub async fn longest_gap(&self, watch: &Watch, window: Duration) -> Duration {
        tokio::time::sleep_until((watch.from + window).into()).await;
        self.streams().map(|stream| stream.longest_gap(watch, window)).into_iter().max().unwrap_or_default()
    }

    /// Waits until both queues have confirmed something after `from`, to one producer or to each. Returns the time that
    /// this took.
    ///
    /// # Errors
    /// If this takes longer than `limit`.
    pub async fn confirmed_after(&self, from: Instant, producers: Producers, limit: Duration) -> Result<Duration> {
        let mut silent: Vec<(&Stream, Vec<u32>)> = Vec::new();
        for stream in self.streams() {
            let all = stream.spared(&[]);
            match producers {
                Producers::Any => silent.push((stream, all)),
                Producers::All => silent.extend(all.into_iter().map(|producer| (stream, vec![producer]))),
            }
        }
        let mut last = from;
        loop {
            silent.retain(|(stream, producers)| match stream.ledger.first_confirm_after(from, producers) {
                Some(at) => {
                    last = last.max(at);
                    false
                }
                None => true,
            });
            if silent.is_empty() {
                return Ok(last - from);
            }
            let names: Vec<_> = silent.iter().map(|(stream, producers)| (stream.queue, producers)).collect();
            anyhow::ensure!(from.elapsed() < limit, "no confirm for {names:?} within {} s", limit.as_secs());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub fn confirms_between(&self, from: Instant, to: Instant) -> usize {
        self.streams().map(|stream| stream.ledger.confirms_between(from, to)).iter().sum()
    }

    pub fn return_to_preferred(&self) {
        self.streams().iter().for_each(|stream| stream.return_to_preferred());
    }

    /// Publishes `count` small messages to a third queue, as fast as confirms allow, and waits for their confirms. The
    /// queue is read at the end too.
    ///
    /// # Errors
    /// If the queue cannot be declared, or a producer gets no confirm for [`STALLED_AFTER`].
    pub async fn pile_up(&mut self, count: u64) -> Result<()> {
        let members = self.live.consumers.len();
        let pace = Pace { rate: 0, total: count, body_bytes: 100 };
        let mut backlog = Stream::start(&self.endpoints, BACKLOG, members, pace).await?;
        for (id, mut producer) in (0..).zip(std::mem::take(&mut backlog.producers)) {
            loop {
                let since = Instant::now();
                if let Ok(ended) = tokio::time::timeout(STALLED_AFTER, &mut producer).await {
                    ended??;
                    break;
                }
                let has_progress = backlog.ledger.first_confirm_after(since, &[id]).is_some();
                anyhow::ensure!(has_progress, "producer {id} of the backlog got no confirm for {STALLED_AFTER:?}");
            }
        }
        self.backlog = Some(backlog);
        Ok(())
    }

    /// The 99th percentile of the latency of confirms since `watch`, for its producers to the consumed queue.
    pub fn p99_since(&self, watch: &Watch) -> Option<Duration> {
        self.p99_between(watch, watch.from, Instant::now())
    }

    /// As [`Workload::p99_since`], but between two times.
    pub fn p99_between(&self, watch: &Watch, from: Instant, to: Instant) -> Option<Duration> {
        let (_, spared) = watch.spared.iter().find(|(queue, _)| *queue == LIVE)?;
        self.live.ledger.confirm_latency(from, to, spared, 99)
    }

    /// Starts consumers of the queue that is otherwise read at the end.
    pub fn read_kept(&mut self) {
        let members = self.live.consumers.len();
        self.kept.consume(&self.endpoints, members);
    }

    /// Ends streams that a fault has started and consumes. Their verdicts count in [`Workload::finish`].
    ///
    /// # Errors
    /// If not everything that was sent is confirmed.
    pub async fn judge_too(&mut self, mut streams: Vec<Stream>) -> Result<()> {
        let settled = join_all(streams.iter_mut().map(Stream::settle)).await;
        self.verdicts.extend(join_all(streams.iter_mut().map(Stream::drain)).await);
        settled.into_iter().collect()
    }

    /// Waits until everything is confirmed, reads all queues to the end, and returns the ledgers' verdicts.
    ///
    /// # Errors
    /// If not everything that was sent is confirmed.
    pub async fn finish(mut self) -> (Findings, Result<()>) {
        let (live, kept) = tokio::join!(self.live.settle(), self.kept.settle());
        if self.kept.consumers.is_empty() {
            self.read_kept();
        }
        let (of_live, of_kept) = tokio::join!(self.live.drain(), self.kept.drain());
        let mut verdicts = [vec![of_live, of_kept], self.verdicts].concat();
        if let Some(mut backlog) = self.backlog.take() {
            backlog.consume(&self.endpoints, 2);
            verdicts.push(backlog.drain().await);
        }
        (Findings::of(&verdicts), live.and(kept))
    }
}

/// The summary of the ledgers' verdicts.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// Messages whose confirm was read.
    pub confirmed: u64,
    /// Confirmed messages that no consumer received and settled.
    pub lost: u64,
    /// Deliveries without the redelivered flag, beyond the number of times the message was sent.
    pub duplicates: u64,
    /// Deliveries after the message's acknowledgement was durable.
    pub acked_redelivered: u64,
    /// Messages that were overtaken by a later one of their producer.
    pub order_broken: u64,
    pub violations: Vec<String>,
}

impl Findings {
    fn of(verdicts: &[Verdict]) -> Self {
        let mut findings = Self::default();
        for verdict in verdicts {
            findings.confirmed += verdict.confirmed;
            findings.lost += verdict.lost;
            findings.duplicates += verdict.duplicates;
            let count = |words: &str| verdict.violations.iter().filter(|text| text.contains(words)).count() as u64;
            findings.acked_redelivered += count("after its ack was durable");
            findings.order_broken += count("was overtaken by");
            findings.violations.extend(verdict.violations.iter().cloned());
        }
        findings
    }

    pub fn is_clean(&self) -> bool {
        self.lost == 0 && self.duplicates == 0 && self.violations.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_are_counted_by_kind() {
        let verdict = Verdict {
            confirmed: 5,
            consumed: 4,
            lost: 1,
            duplicates: 0,
            unknown: 0,
            violations: vec![
                "a was delivered again, as new, to consumer 1 after its ack was durable".into(),
                "b was overtaken by 7 of the same producer".into(),
                "a body of 3 bytes arrived damaged".into(),
            ],
        };
        let findings = Findings::of(&[verdict.clone(), verdict]);
        assert_eq!((findings.confirmed, findings.lost), (10, 2));
        assert_eq!((findings.acked_redelivered, findings.order_broken, findings.violations.len()), (2, 2, 6));
        assert!(!findings.is_clean());
        assert!(Findings::of(&[]).is_clean());
    }
}
