//! The load generator's producers and consumers. They use a real AMQP client (lapin), and record every publish, confirm
//! and delivery while brokers fail.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use lapin::options::{
    BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions,
    QueueDeclareOptions, QueueDeleteOptions,
};
use lapin::types::FieldTable;
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties};

use crate::ledger::{Ledger, MessageId, encode_body};

/// Returns the AMQP URIs of the members that can be reached now, in the order of members. Called again after every
/// broken connection.
pub type Endpoints = Arc<dyn Fn() -> BoxFuture<'static, Vec<String>> + Send + Sync>;

/// Time limit for an attempt to connect, and for the reply to a synchronous method.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for closing a connection that has failed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The most unconfirmed publishes of a producer.
const WINDOW: usize = 1000;
/// After this many acknowledgements, a consumer requests a synchronous reply, which proves them durable.
const ACKS_PER_SYNC: usize = 100;
/// An idle consumer requests the synchronous reply after this time.
const IDLE_SYNC: Duration = Duration::from_millis(200);

/// The members to which the producers of a load are connected, by URI. Producers can also be told to reconnect or to
/// stop.
#[derive(Default)]
pub struct ProducerConnections {
    connected: Mutex<BTreeMap<u32, String>>,
    homeward: AtomicU64,
    ending: AtomicBool,
}

impl ProducerConnections {
    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<u32, String>> {
        self.connected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The producers that are connected to `uri`, and those that are connected to other members.
    #[must_use]
    pub fn split(&self, uri: &str) -> (Vec<u32>, Vec<u32>) {
        let connected = self.lock();
        let (there, elsewhere): (Vec<_>, Vec<_>) = connected.iter().partition(|(_, at)| *at == uri);
        let ids = |these: Vec<(&u32, &String)>| these.into_iter().map(|(id, _)| *id).collect();
        (ids(there), ids(elsewhere))
    }

    /// Makes every producer return to its preferred member, after its unconfirmed messages are confirmed.
    pub fn return_to_preferred(&self) {
        self.homeward.fetch_add(1, Ordering::Relaxed);
    }

    /// Makes every producer stop sending new messages. It ends once its unconfirmed messages are confirmed.
    pub fn stop_sending(&self) {
        self.ending.store(true, Ordering::Relaxed);
    }
}

/// Connects to the endpoint number `preferred`, or to the next one that accepts the connection.
///
/// # Errors
/// If no endpoint accepts the connection in time.
pub async fn connect(endpoints: &Endpoints, preferred: usize) -> Result<Connection> {
    connect_somewhere(endpoints, preferred).await.map(|(connection, _)| connection)
}

async fn connect_somewhere(endpoints: &Endpoints, preferred: usize) -> Result<(Connection, String)> {
    let uris = endpoints().await;
    let mut last = anyhow::anyhow!("no member has an address");
    for step in 0..uris.len() {
        let uri = &uris[(preferred + step) % uris.len()];
        let attempt = Connection::connect(uri, ConnectionProperties::default());
        match tokio::time::timeout(Duration::from_secs(3), attempt).await {
            Ok(Ok(connection)) => return Ok((connection, uri.clone())),
            Ok(Err(error)) => last = error.into(),
            Err(_) => last = anyhow::anyhow!("no answer within 3 s"),
        }
    }
    Err(last.context("no member accepts connections"))
}

/// Calls a synchronous method with a time limit.
///
/// # Errors
/// The client's error, or that the time has run out.
pub async fn within<T>(what: &str, call: impl Future<Output = lapin::Result<T>>) -> Result<T> {
    tokio::time::timeout(REPLY_TIMEOUT, call)
        .await
        .with_context(|| format!("{what}: no reply within {} s", REPLY_TIMEOUT.as_secs()))?
        .with_context(|| what.to_owned())
}

/// Declares a durable queue, after deleting one of the same name from an earlier run. Retries for as long as
/// `deadline`.
///
/// # Errors
/// The last error, if the time has run out.
pub async fn declare_durable_queue(endpoints: &Endpoints, queue: &str, deadline: Duration) -> Result<()> {
    let end = Instant::now() + deadline;
    loop {
        let attempt = async {
            let connection = connect(endpoints, 0).await?;
            let channel = within("channel.open", connection.create_channel()).await?;
            within("queue.delete", channel.queue_delete(queue.into(), QueueDeleteOptions::default())).await?;
            let declare = channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), FieldTable::default());
            within("queue.declare", declare).await?;
            within("connection.close", connection.close(200, "done".into())).await
        };
        match attempt.await {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() > end => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// A producer that sends `total` messages at a constant rate.
pub struct Producer {
    /// The producer's number in its messages.
    pub id: u32,
    /// The index of its preferred member.
    pub member: usize,
    /// Messages go there through the default exchange.
    pub queue: String,
    pub total: u64,
    /// Messages a second; 0 for as fast as confirms allow.
    pub rate: u64,
    pub body_bytes: usize,
    /// Counts the publishes of all producers of a run.
    pub published: Arc<AtomicU64>,
    /// Records to which member each producer of a run is connected.
    pub connections: Arc<ProducerConnections>,
}

/// Why a producer ended its connection without an error.
enum Ended {
    AllConfirmed,
    /// The producer returns to its preferred member.
    Moving,
}

impl Producer {
    /// Sends all messages and waits until each is confirmed or refused, with as many connections as necessary.
    ///
    /// # Errors
    /// If `deadline` passes first. Contains the number of unconfirmed messages and why the last connection ended.
    pub async fn run(self, endpoints: Endpoints, ledger: Arc<Ledger>, deadline: Instant) -> Result<()> {
        self.run_through("", endpoints, ledger, deadline).await
    }

    /// Like [`Producer::run`], but publishes to `exchange`, with the queue's name as the routing key.
    ///
    /// # Errors
    /// As [`Producer::run`].
    pub async fn run_through(
        self,
        exchange: &str,
        endpoints: Endpoints,
        ledger: Arc<Ledger>,
        deadline: Instant,
    ) -> Result<()> {
        let mut progress = Progress { next: 1, resend: VecDeque::new() };
        let start = Instant::now();
        let mut last_error = None;
        loop {
            let time_left = deadline.saturating_duration_since(Instant::now());
            let attempt = tokio::time::timeout(
                time_left,
                self.one_connection(exchange, &endpoints, &ledger, &mut progress, start),
            )
            .await;
            match attempt {
                Ok(Ok(Ended::AllConfirmed)) => {
                    ledger.finished(self.id);
                    return Ok(());
                }
                Ok(Ok(Ended::Moving)) => continue,
                Ok(Err(error)) => last_error = Some(error),
                Err(_) => {
                    let unsent = self.total + 1 - progress.next;
                    let why = last_error.map_or_else(|| "none".to_owned(), |error| format!("{error:#}"));
                    anyhow::bail!(
                        "producer {}: time is up, {unsent} unsent and {} unconfirmed; last connection error: {why}",
                        self.id,
                        progress.resend.len()
                    );
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn one_connection(
        &self,
        exchange: &str,
        endpoints: &Endpoints,
        ledger: &Ledger,
        progress: &mut Progress,
        start: Instant,
    ) -> Result<Ended> {
        let mut calls_heard = self.connections.homeward.load(Ordering::Relaxed);
        let mut moving = false;
        let (connection, uri) = connect_somewhere(endpoints, self.member).await?;
        self.connections.lock().insert(self.id, uri.clone());
        let channel = within("channel.open", connection.create_channel()).await?;
        within("confirm.select", channel.confirm_select(ConfirmSelectOptions::default())).await?;
        let mut pending = FuturesUnordered::new();
        // Unconfirmed messages stay in `resend`, so that dropping this future loses none.
        let mut to_send: VecDeque<u64> = progress.resend.iter().copied().collect();
        loop {
            let calls = self.connections.homeward.load(Ordering::Relaxed);
            if calls != calls_heard {
                calls_heard = calls;
                moving = endpoints().await.get(self.member).is_some_and(|home| *home != uri);
            }
            let number = match to_send.front() {
                None if moving => None,
                Some(number) => Some(*number),
                None if progress.next <= self.total && !self.connections.ending.load(Ordering::Relaxed) => {
                    Some(progress.next)
                }
                None => None,
            };
            let due = number.map(|number| if to_send.is_empty() { self.due(start, number) } else { Instant::now() });
            if number.is_none() && pending.is_empty() {
                within("connection.close", connection.close(200, "done".into())).await?;
                return Ok(if moving { Ended::Moving } else { Ended::AllConfirmed });
            }
            tokio::select! {
                biased;
                Some((number, outcome)) = pending.next(), if !pending.is_empty() => {
                    self.settle(ledger, progress, number, outcome)?;
                }
                () = sleep_until(due), if due.is_some() && pending.len() < WINDOW => {
                    let number = number.unwrap_or(progress.next);
                    if to_send.pop_front().is_none() {
                        progress.next += 1;
                        progress.resend.push_back(number);
                        self.published.fetch_add(1, Ordering::Relaxed);
                    }
                    let confirm = self.publish(&channel, exchange, ledger, number).await?;
                    pending.push(async move { (number, confirm.await) });
                }
            }
        }
    }

    fn due(&self, start: Instant, number: u64) -> Instant {
        match self.rate {
            0 => start,
            rate => start + Duration::from_micros((number - 1) * 1_000_000 / rate),
        }
    }

    async fn publish(
        &self,
        channel: &Channel,
        exchange: &str,
        ledger: &Ledger,
        number: u64,
    ) -> Result<lapin::PublisherConfirm> {
        let id = MessageId { producer: self.id, number };
        let body = encode_body(id, self.body_bytes);
        ledger.sent(id);
        let properties = BasicProperties::default().with_delivery_mode(2);
        let publish = channel.basic_publish(
            exchange.into(),
            self.queue.as_str().into(),
            BasicPublishOptions::default(),
            &body,
            properties,
        );
        within("basic.publish", publish).await
    }

    fn settle(
        &self,
        ledger: &Ledger,
        progress: &mut Progress,
        number: u64,
        outcome: lapin::Result<Confirmation>,
    ) -> Result<()> {
        let id = MessageId { producer: self.id, number };
        match outcome? {
            Confirmation::Ack(_) => ledger.confirmed(id),
            Confirmation::Nack(_) => ledger.refused(id),
            Confirmation::NotRequested => anyhow::bail!("the channel is not in confirm mode"),
        }
        progress.resend.retain(|sent| *sent != number);
        Ok(())
    }
}

struct Progress {
    next: u64,
    resend: VecDeque<u64>,
}

async fn sleep_until(due: Option<Instant>) {
    if let Some(due) = due {
        tokio::time::sleep_until(due.into()).await;
    }
}

/// A consumer that acknowledges everything it receives until it is stopped.
pub struct Consumer {
    pub id: u32,
    /// The index of its preferred member.
    pub member: usize,
    pub queue: String,
    pub prefetch: u16,
}

impl Consumer {
    /// Consumes until `stop` is set, with as many connections as necessary.
    pub async fn run(self, endpoints: Endpoints, ledger: Arc<Ledger>, stop: Arc<AtomicBool>) {
        self.run_slowly(Duration::ZERO, endpoints, ledger, stop).await;
    }

    /// Like [`Consumer::run`], but waits for `pause` after each message. At any time, some messages then wait in the
    /// queue, and some are being acknowledged.
    pub async fn run_slowly(self, pause: Duration, endpoints: Endpoints, ledger: Arc<Ledger>, stop: Arc<AtomicBool>) {
        let mut connection_number = 0;
        while !stop.load(Ordering::Relaxed) {
            // The order check treats each connection as a new consumer, because messages of the previous one may be
            // delivered again.
            let order_id = self.id * 1000 + connection_number;
            connection_number += 1;
            if self.one_connection(pause, &endpoints, &ledger, &stop, order_id).await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }

    async fn one_connection(
        &self,
        pause: Duration,
        endpoints: &Endpoints,
        ledger: &Ledger,
        stop: &AtomicBool,
        order_id: u32,
    ) -> Result<()> {
        let connection = connect(endpoints, self.member).await?;
        let ended = self.consume_on(&connection, pause, ledger, stop, order_id).await;
        if ended.is_err() {
            // A call of this connection may have been abandoned. Without a close, the connection would continue to
            // consume.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, connection.close(200, "given up".into())).await;
        }
        ended
    }

    async fn consume_on(
        &self,
        connection: &Connection,
        pause: Duration,
        ledger: &Ledger,
        stop: &AtomicBool,
        order_id: u32,
    ) -> Result<()> {
        let channel = within("channel.open", connection.create_channel()).await?;
        within("basic.qos", channel.basic_qos(self.prefetch, BasicQosOptions::default())).await?;
        let consume = channel.basic_consume(
            self.queue.as_str().into(),
            "".into(),
            BasicConsumeOptions::default(),
            FieldTable::default(),
        );
        let mut deliveries = within("basic.consume", consume).await?;
        let mut acked = Vec::new();
        loop {
            let next = tokio::time::timeout(IDLE_SYNC, deliveries.next()).await;
            let idle = next.is_err();
            match next {
                Ok(Some(delivery)) => {
                    let delivery = delivery?;
                    if let Some(id) = ledger.delivered(order_id, &delivery.data, delivery.redelivered) {
                        ledger.settling(id);
                        acked.push(id);
                    }
                    within("basic.ack", async { delivery.ack(BasicAckOptions::default()).await.map(|_| ()) }).await?;
                    if !pause.is_zero() {
                        tokio::time::sleep(pause).await;
                    }
                }
                Ok(None) => anyhow::bail!("the consumer was cancelled"),
                Err(_) => {}
            }
            if acked.len() >= ACKS_PER_SYNC || (idle && !acked.is_empty()) {
                // Any synchronous reply proves the acknowledgements durable. Repeating `basic.qos` with the same value
                // has no other effect.
                within("basic.qos", channel.basic_qos(self.prefetch, BasicQosOptions::default())).await?;
                ledger.acks_durable(&acked);
                acked.clear();
            }
            if idle && stop.load(Ordering::Relaxed) {
                return within("connection.close", connection.close(200, "done".into())).await;
            }
        }
    }
}

/// Waits until every confirmed message was received. Gives up after `limit`, or if no missing message arrives for
/// `timeout`. A slow machine thus has time while there is progress.
pub async fn wait_until_drained(ledger: &Ledger, timeout: Duration, limit: Duration) {
    let end = Instant::now() + limit;
    let mut missing = ledger.unsettled_count();
    let mut progress = Instant::now();
    while missing > 0 && progress.elapsed() < timeout && Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let left = ledger.unsettled_count();
        if left < missing {
            progress = Instant::now();
        }
        missing = left;
    }
}

/// Consumes until no more messages arrive, for at most `limit` and some seconds.
pub async fn take_all(endpoints: Endpoints, queue: &str, ledger: &Arc<Ledger>, limit: Duration) {
    let stop = Arc::new(AtomicBool::new(false));
    let consumer = Consumer { id: 1, member: 1, queue: queue.to_owned(), prefetch: 200 };
    let consumer = tokio::spawn(consumer.run(endpoints, ledger.clone(), stop.clone()));
    wait_until_drained(ledger, Duration::from_secs(10), limit).await;
    stop.store(true, Ordering::Relaxed);
    let abort = consumer.abort_handle();
    if tokio::time::timeout(Duration::from_secs(15), consumer).await.is_err() {
        abort.abort();
    }
}

/// For brokers with constant addresses.
#[must_use]
pub fn fixed_endpoints(uris: Vec<String>) -> Endpoints {
    Arc::new(move || {
        let uris = uris.clone();
        Box::pin(async move { uris })
    })
}
