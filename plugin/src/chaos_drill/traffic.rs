//! Generates the load for the chaos test (`kubectl holdfast drill`): one queue, with a producer and a consumer on each
//! member.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::{join_all, try_join_all};
use holdfast::api::v1alpha1::MessageQueueCluster;
use holdfast_admin::{Queue, percent_encoded};
use holdfast_load::ledger::Ledger;
use holdfast_load::producers_and_consumers::{
    Consumer, Endpoints, Producer, ProducerConnections, connect, fixed_endpoints, wait_until_drained, within,
};
use holdfast_load::tcp_proxy::{Encryption, TcpProxy};
use k8s_openapi::api::core::v1::Secret;
use lapin::options::QueueDeclareOptions;
use lapin::types::{AMQPValue, FieldTable};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::certificate_pinning;
use super::member_health::pods_of;
use super::report::{Messages, Plan};
use super::wait::Wait;
use crate::kube_client::{Connection, entry};
use crate::port_forward::ReconnectingForward;

const AMQP_PORT: u16 = 5672;
const AMQPS_PORT: u16 = 5671;
const BODY_BYTES: usize = 1024;
/// The queue of a drill that was killed goes after five minutes.
const EXPIRES_MS: i32 = 300_000;
/// How long messages flow undisturbed before and after each removal.
const STEADY: Duration = Duration::from_secs(2);
/// At the end, a message counts as lost once nothing has arrived for this long.
const SILENCE: Duration = Duration::from_secs(30);
/// The producers end when they are told to, long before this.
const FOR_EVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The AMQP listeners of all members, at local addresses.
pub struct Listeners {
    all: Vec<Listener>,
    user: String,
    vhost: String,
}

struct Listener {
    pod: String,
    uri: String,
    forward: ReconnectingForward,
    _proxy: Option<TcpProxy>,
}

impl Listeners {
    pub async fn reach(connection: &Connection, cluster: &MessageQueueCluster, vhost: &str) -> Result<Self> {
        let user = connection.default_user(cluster).await?;
        let login = &format!("{}:{}", percent_encoded(&user.name), percent_encoded(&user.password));
        let tls = &encryption(connection, cluster).await?;
        let reach = |pod: String| async move {
            let port = if tls.is_some() { AMQPS_PORT } else { AMQP_PORT };
            let forward = ReconnectingForward::open(connection, &pod, port).await?;
            let relay = tls.clone().map(|tls| TcpProxy::start(forward.address, Some(tls))).transpose()?;
            let address = relay.as_ref().map_or(forward.address, TcpProxy::address);
            // A forward may stay open although its pod has gone. Then only heartbeats end its connections.
            let uri = format!("amqp://{login}@{address}/{}?heartbeat=5", percent_encoded(vhost));
            anyhow::Ok(Listener { pod, uri, forward, _proxy: relay })
        };
        let all = try_join_all(pods_of(cluster).into_iter().map(reach)).await?;
        Ok(Self { all, user: user.name, vhost: vhost.to_owned() })
    }

    /// Connects to this pod, and closes the connection.
    pub async fn log_in(&self, pod: &str) -> Result<()> {
        let uris = self.all.iter().filter(|it| it.pod == pod).map(|it| it.uri.clone()).collect();
        let connection = connect(&fixed_endpoints(uris), 0).await.map_err(|error| {
            let (user, vhost, why) = (&self.user, &self.vhost, error.root_cause());
            anyhow::anyhow!("the default user '{user}' cannot connect to vhost '{vhost}' on {pod}: {why}")
        })?;
        within("connection.close", connection.close(200, "done".into())).await
    }

    pub async fn wake(&self, pod: &str) {
        join_all(self.all.iter().filter(|it| it.pod == pod).map(|it| it.forward.wake())).await;
    }

    fn endpoints(&self) -> Endpoints {
        fixed_endpoints(self.all.iter().map(|listener| listener.uri.clone()).collect())
    }
}

/// None if the cluster has a listener without TLS. The forwards are encrypted in any case.
async fn encryption(connection: &Connection, cluster: &MessageQueueCluster) -> Result<Option<Encryption>> {
    let listeners = &cluster.spec.listeners;
    if listeners.amqp.enabled {
        return Ok(None);
    }
    let name = listeners.client_tls.as_ref().map_or_else(|| cluster.names().tls_secret(), |it| it.secret_name.clone());
    let secret: Secret = connection.get(&name).await?;
    let config = certificate_pinning::config(&String::from_utf8_lossy(entry(&secret, "tls.crt")?));
    Ok(Some((config.with_context(|| format!("cannot use the Secret '{name}'"))?, "localhost".try_into()?)))
}

/// The clients end when the value is dropped.
#[derive(Default)]
pub struct Traffic {
    ledger: Arc<Ledger>,
    published: Arc<AtomicU64>,
    connections: Arc<ProducerConnections>,
    stop: Arc<AtomicBool>,
    producer_ids: Vec<u32>,
    producers: JoinSet<Result<()>>,
    consumers: JoinSet<()>,
}

impl Traffic {
    pub async fn start(&mut self, listeners: &Listeners, plan: &Plan) -> Result<()> {
        let endpoints = listeners.endpoints();
        declare(&endpoints, &plan.queue).await.with_context(|| format!("cannot declare the queue {}", plan.queue))?;
        for (id, member) in (0..).zip(0..listeners.all.len()) {
            let producer = Producer {
                id,
                member,
                queue: plan.queue.clone(),
                total: u32::MAX.into(),
                rate: (plan.rate / listeners.all.len() as u64).max(1),
                body_bytes: BODY_BYTES,
                published: self.published.clone(),
                connections: self.connections.clone(),
            };
            self.producers.spawn(producer.run(endpoints.clone(), self.ledger.clone(), Instant::now() + FOR_EVER));
            self.producer_ids.push(id);
            let consumer = Consumer { id, member, queue: plan.queue.clone(), prefetch: 200 };
            self.consumers.spawn(consumer.run(endpoints.clone(), self.ledger.clone(), self.stop.clone()));
        }
        Ok(())
    }

    /// Sends each producer back to its member, and waits until all get confirms and the consumers keep up.
    pub async fn wait_until_flowing(&self, timeout: Duration) -> Result<()> {
        self.connections.return_to_preferred();
        let mut wait = Wait::new(Instant::now(), timeout);
        loop {
            let since = Instant::now();
            sleep(STEADY).await;
            let silent = self.producer_ids.iter().find(|id| self.ledger.first_confirm_after(since, &[**id]).is_none());
            let why = match (silent, self.ledger.undelivered_since(since).len()) {
                (None, 0) => return Ok(()),
                (Some(id), _) => format!("the drill's producer {id} gets no confirms"),
                (None, missing) => format!("{missing} confirmed messages have not arrived"),
            };
            ensure!(wait.goes_on(&why).await, why);
        }
    }

    /// The longest time for which any producer has had no confirm.
    pub fn longest_pause_since(&self, began: Instant) -> Duration {
        self.ledger.longest_confirm_gap(began, began.elapsed(), &self.producer_ids)
    }

    /// Stops sending, waits for what was confirmed, and counts.
    pub async fn finish(&mut self) -> Messages {
        self.connections.stop_sending();
        let _ = timeout(SILENCE, async { while self.producers.join_next().await.is_some() {} }).await;
        self.producers.shutdown().await;
        wait_until_drained(&self.ledger, SILENCE, SILENCE * 10).await;
        self.stop.store(true, Ordering::Relaxed);
        let _ = timeout(STEADY, async { while self.consumers.join_next().await.is_some() {} }).await;
        self.consumers.shutdown().await;
        Messages::counted(self.published.load(Ordering::Relaxed), &self.ledger)
    }
}

async fn declare(endpoints: &Endpoints, queue: &str) -> Result<()> {
    let mut arguments = FieldTable::default();
    arguments.insert("x-expires".into(), AMQPValue::LongInt(EXPIRES_MS));
    // Arguments count before the default type of the virtual host, and before a policy that would send the drill's dead
    // letters to an application. No queue has the name in the routing key.
    let nowhere = format!("{queue}-nowhere");
    for (key, text) in
        [("x-queue-type", "quorum"), ("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", &nowhere)]
    {
        arguments.insert(key.into(), AMQPValue::LongString(text.into()));
    }
    let connection = connect(endpoints, 0).await?;
    let channel = within("channel.open", connection.create_channel()).await?;
    within("queue.declare", channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments)).await?;
    within("connection.close", connection.close(200, "done".into())).await
}

/// Says so if a policy may take messages out of the drill's queue.
pub fn limits_of_policies(queues: &[Queue], plan: &Plan) -> Option<String> {
    let policy = queues.iter().find(|queue| queue.name == plan.queue)?.effective_policy.as_ref()?.as_object()?;
    let takes =
        |key: &&str| ["message-ttl", "max-length", "expires", "federation"].iter().any(|it| key.starts_with(it));
    let keys: Vec<&str> = policy.keys().map(String::as_str).filter(takes).collect();
    (!keys.is_empty()).then(|| {
        format!(
            "a policy gives the drill's queue {}, and messages that it removes count as lost; --vhost chooses another \
             virtual host",
            keys.join(", ")
        )
    })
}
