//! AMQP clients: some declare queues, and one checks whether a member serves clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions, QueueDeleteOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties};

/// Number of connections to each member, and of channels on each connection. All declare at the same time.
const CONNECTIONS: usize = 4;
const CHANNELS: usize = 16;
/// Number of queues with which a restarted member is checked.
const SAMPLE: u64 = 100;
/// How long one declare or delete may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for each check. A check that takes longer is repeated.
const ATTEMPT: Duration = Duration::from_secs(30);
const RETRY_AFTER: Duration = Duration::from_millis(20);

pub struct Declared {
    /// Number of declares, including those of queues that had been deleted.
    pub count: u64,
    /// Time until every queue had been declared once.
    pub seconds: f64,
    /// Declares a second in each tenth of the whole time, in order.
    pub rates: Vec<f64>,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

fn name(number: u64) -> String {
    format!("many-{number}")
}

/// Declares durable queues through all members at the same time. If that takes less than `at_least`, queues are deleted
/// one after the other, and declared again, until this time is over.
pub async fn declare(uris: &[String], queues: u64, at_least: Duration) -> Result<Declared> {
    let mut channels = Vec::new();
    let mut connections = Vec::new();
    for uri in uris {
        for _ in 0..CONNECTIONS {
            let connection = Connection::connect(uri, ConnectionProperties::default()).await?;
            for _ in 0..CHANNELS {
                channels.push(connection.create_channel().await?);
            }
            connections.push(connection);
        }
    }
    let next = Arc::new(AtomicU64::new(0));
    let began = Instant::now();
    let work = channels.into_iter().map(|channel| {
        let (next, until) = (next.clone(), began + at_least);
        tokio::spawn(declare_some(channel, next, queues, until))
    });
    let mut done: Vec<(Instant, Duration)> = Vec::new();
    for part in try_join_all(work).await? {
        done.extend(part?);
    }
    for connection in connections {
        connection.close(200, "done".into()).await?;
    }
    done.sort_unstable();
    let ends: Vec<f64> = done.iter().map(|(at, _)| at.duration_since(began).as_secs_f64()).collect();
    let mut took: Vec<f64> = done.iter().map(|(_, took)| took.as_secs_f64() * 1000.0).collect();
    took.sort_unstable_by(f64::total_cmp);
    let at = |share: f64| took[((took.len() - 1) as f64 * share) as usize];
    let (count, seconds) = (done.len() as u64, ends[queues as usize - 1]);
    Ok(Declared { count, seconds, rates: rates_by_tenths(&ends), p50_ms: at(0.5), p99_ms: at(0.99) })
}

/// Returns how many events a second there were in each tenth of the time. `ends` has the times of the events, in order.
/// This shows a standstill, which the total rate would hide.
fn rates_by_tenths(ends: &[f64]) -> Vec<f64> {
    let tenth = ends.last().copied().unwrap_or_default() / 10.0;
    let until = |number: u32| ends.partition_point(|end| *end <= tenth * f64::from(number));
    (0..10).map(|number| (until(number + 1) - until(number)) as f64 / tenth.max(1e-9)).collect()
}

/// Every tenth queue has a time to live.
fn arguments_of(number: u64) -> FieldTable {
    let mut arguments = FieldTable::default();
    if number.is_multiple_of(10) {
        arguments.insert("x-message-ttl".into(), AMQPValue::LongLongInt(60_000));
    }
    arguments
}

async fn declare_some(
    channel: Channel,
    next: Arc<AtomicU64>,
    queues: u64,
    until: Instant,
) -> Result<Vec<(Instant, Duration)>> {
    let mut done = Vec::new();
    loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let name = name(number % queues);
        if number >= queues {
            if Instant::now() >= until {
                return Ok(done);
            }
            let delete = channel.queue_delete(name.as_str().into(), QueueDeleteOptions::default());
            tokio::time::timeout(ANSWER_WITHIN, delete).await.with_context(|| format!("deleting {name}"))??;
        }
        let began = Instant::now();
        let declare = channel.queue_declare(name.as_str().into(), QueueDeclareOptions::durable(), arguments_of(number));
        tokio::time::timeout(ANSWER_WITHIN, declare).await.with_context(|| format!("declaring {name}"))??;
        done.push((Instant::now(), began.elapsed()));
    }
}

/// Waits until a client can connect to a member, declare a sample of all queues passively, and publish to them with
/// confirms.
pub async fn wait_until_served(uri: &str, queues: u64, until: Instant) -> Result<()> {
    loop {
        let served = match tokio::time::timeout(ATTEMPT, is_served(uri, queues)).await {
            Ok(served) => served,
            Err(_) => Err(anyhow::anyhow!("no answer within {ATTEMPT:?}")),
        };
        match served {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= until => return Err(error.context(format!("{uri} does not serve"))),
            Err(_) => tokio::time::sleep(RETRY_AFTER).await,
        }
    }
}

async fn is_served(uri: &str, queues: u64) -> Result<()> {
    let connection = Connection::connect(uri, ConnectionProperties::default()).await?;
    let channel = connection.create_channel().await?;
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    let sample = SAMPLE.min(queues);
    let mut confirms = Vec::new();
    for number in (0..sample).map(|step| step * queues / sample) {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::durable() };
        channel.queue_declare(name(number).into(), passive, FieldTable::default()).await?;
        let properties = BasicProperties::default().with_delivery_mode(2);
        let options = BasicPublishOptions::default();
        let publish = channel.basic_publish("".into(), name(number).into(), options, b"served?", properties);
        confirms.push(publish.await?);
    }
    for confirm in try_join_all(confirms).await? {
        ensure!(matches!(confirm, Confirmation::Ack(None)), "a publish was not confirmed: {confirm:?}");
    }
    connection.close(200, "served".into()).await?;
    Ok(())
}
