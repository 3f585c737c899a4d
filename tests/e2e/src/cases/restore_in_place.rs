//! Restores a queue and a virtual host from a backup into the running cluster, under new names, while messages are
//! published to the originals. One loader (a Job that sends the backup's messages) is killed, one restore is deleted
//! halfway, and one name is already taken. At last the backup becomes a new cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use lapin::options::QueueDeclareOptions;
use lapin::types::FieldTable;
use serde_json::Value;
use tokio::task::JoinHandle;

use super::Context;
use super::backup::{self, CLUSTER};
use super::restore::ended;
use crate::brokers::Brokers;
use crate::install;
use crate::kubernetes::{Kubernetes, eventually, run as run_program};
use crate::ledger::Ledger;
use crate::producers_and_consumers::{
    Endpoints, Producer, ProducerConnections, connect, declare_durable_queue, take_all, within,
};
use crate::{pika, plugin};

/// Time limit for one step.
const STEP: Duration = Duration::from_secs(60);
/// Enough messages before the backup to keep a loader busy for some seconds.
const STOCK: u64 = 5_000;
const BODY_BYTES: usize = 10_000;
/// The messages that each producer sends in a second during the restore. There is one producer for each member.
const RATE: u64 = 100;
const MEMBERS: usize = 3;
/// The number of messages in another queue of the same virtual host.
const WAITING: u32 = 500;
/// The cluster into which all is restored.
const AGAIN: &str = "kept-again";

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    remove(kubernetes).await?;
    let result = brought_back(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    let removed = remove(kubernetes).await;
    result.and(removed)
}

async fn brought_back(kubernetes: &Kubernetes) -> Result<()> {
    let brokers = backup::cluster(kubernetes, "2Gi").await?;
    pika::publish(&brokers.uri(&kubernetes.broker_pods(CLUSTER).await?[0]), "waiting", WAITING).await?;
    let orders = Orders::begin(&brokers).await?;

    let how = ["--name=hourly", "--snapshot-class=holdfast-atomic", "--hold-until-ready", "--timeout=2m"];
    let status = plugin::json(kubernetes, &[&["backup", CLUSTER], &how[..]].concat()).await?["object"]["status"].take();
    ensure!(status["phase"] == "Completed", "the backup is {status}");
    let (from, to) = backup::barrier(&status).await?;
    // These messages come after the barrier, and must not be restored.
    orders.get_on(RATE).await?;

    let began = Instant::now();
    let queue = |name: &str| format!("queue: {{name: orders, newName: {name}}}");
    kubernetes.apply(&["orders-monday", "half"].map(|name| manifest(name, &queue(name))).join("---\n")).await?;
    let restore = async |code, what: &[&str]| {
        plugin::ends_with(code, kubernetes, &[&["restore", CLUSTER, "--backup=hourly", "--deadline=2m"], what].concat())
            .await
    };
    let (_, _, _, taken) = tokio::try_join!(
        kill_a_loader(kubernetes, "orders-monday"),
        delete_a_restore(kubernetes, "half"),
        restore(0, &["--name=monday", "--vhost=/", "--new-name=monday"]),
        restore(3, &["--queue=orders", "--new-name=waiting"]),
    )?;
    let queue = completed(kubernetes, "orders-monday").await?;
    let vhost = completed(kubernetes, "monday").await?;
    println!("e2e: a queue and a virtual host are back after {:.1} s", began.elapsed().as_secs_f64());
    ensure!(taken.contains("exists already"), "the name is taken, and the plugin says: {taken}");
    is_free(&brokers, "half").await?;

    let ledger = orders.end().await?;
    for (vhost, name, status, others) in [("%2f", "orders-monday", queue, 0), ("monday", "orders", vhost, WAITING)] {
        let copy = Arc::new(ledger.of_a_copy(from, to));
        take_all(in_vhost(&brokers, vhost), name, &copy, STEP).await;
        let verdict = copy.verdict();
        println!("e2e: {name} in {vhost}: {verdict:?}");
        ensure!(verdict.is_clean(), "{name} in {vhost} is not what was confirmed before the barrier: {verdict:?}");
        let said = status["messages"].as_u64().context("status.messages")?;
        let found = verdict.consumed + u64::from(others);
        ensure!(said == found, "the restore speaks of {said} messages, and there are {found}");
    }
    let uri = (in_vhost(&brokers, "monday"))().await.into_iter().next().context("a member")?;
    let found = pika::consume(&uri, "waiting", WAITING).await?;
    ensure!(found == WAITING, "{found} of {WAITING} messages are in the virtual host");

    take_all(brokers.endpoints(), "orders", &ledger, STEP).await;
    let verdict = ledger.verdict();
    ensure!(verdict.is_clean() && verdict.unknown == 0, "the original's ledger is not clean: {verdict:?}");
    whole_cluster(kubernetes).await
}

/// Restores the backup into a new cluster.
async fn whole_cluster(kubernetes: &Kubernetes) -> Result<()> {
    let said = plugin::run(kubernetes, &["restore", "--backup=hourly", "--new-cluster", AGAIN, "--timeout=3m"]).await?;
    println!("e2e: {said}");
    let uri = Brokers::connect(kubernetes, AGAIN).await?.uri(&kubernetes.broker_pods(AGAIN).await?[0]);
    let found = pika::consume(&uri, "waiting", WAITING).await?;
    ensure!(found == WAITING, "{found} of {WAITING} messages are in the new cluster");
    Ok(())
}

/// A queue to which messages are published through every member, without consumers.
struct Orders {
    ledger: Arc<Ledger>,
    connections: Arc<ProducerConnections>,
    producers: Vec<JoinHandle<Result<()>>>,
}

impl Orders {
    async fn begin(brokers: &Brokers) -> Result<Self> {
        declare_durable_queue(&brokers.endpoints(), "orders", STEP).await?;
        let orders = Self { ledger: Arc::default(), connections: Arc::default(), producers: Vec::new() };
        let producer = |id: u32, total, rate| Producer {
            id,
            member: id as usize % MEMBERS,
            queue: "orders".to_owned(),
            total,
            rate,
            body_bytes: BODY_BYTES,
            published: Arc::default(),
            connections: orders.connections.clone(),
        };
        let deadline = Instant::now() + STEP * 4;
        producer(0, STOCK, 0).run(brokers.endpoints(), orders.ledger.clone(), deadline).await?;
        let steady = (1..=MEMBERS as u32).map(|id| {
            let producer = producer(id, RATE * STEP.as_secs() * 4, RATE);
            tokio::spawn(producer.run(brokers.endpoints(), orders.ledger.clone(), deadline))
        });
        let producers = steady.collect();
        let orders = Self { producers, ..orders };
        orders.get_on(RATE).await?;
        Ok(orders)
    }

    /// Waits until `count` more messages are confirmed.
    async fn get_on(&self, count: u64) -> Result<()> {
        let wanted = self.ledger.confirmed_count() + count;
        eventually("messages are confirmed", STEP, || async {
            let confirmed = self.ledger.confirmed_count();
            ensure!(confirmed >= wanted, "{confirmed} of {wanted} are");
            Ok(())
        })
        .await
    }

    /// Stops the producers, and waits until all messages are confirmed.
    async fn end(self) -> Result<Arc<Ledger>> {
        self.connections.stop_sending();
        for producer in self.producers {
            producer.await??;
        }
        Ok(self.ledger)
    }
}

fn manifest(name: &str, what: &str) -> String {
    format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueRestore\nmetadata: {{name: {name}}}\nspec:\n  \
         cluster: {{name: {CLUSTER}}}\n  from: {{backup: {{name: hourly}}}}\n  deadlineSeconds: 120\n  {what}\n"
    )
}

async fn completed(kubernetes: &Kubernetes, name: &str) -> Result<Value> {
    let status = ended(kubernetes, &format!("mqrs/{name}")).await?;
    ensure!(status["phase"] == "Completed", "restore {name} is {status}");
    Ok(status)
}

/// Stops the process of a restore's loader during its work, and returns the name of the loader's pod. The loader cannot
/// finish before the next action of the test.
async fn stopped_loader(kubernetes: &Kubernetes, restore: &str) -> Result<String> {
    let object = kubernetes.get(&["mqrs", restore]).await?;
    let uid = object["metadata"]["uid"].as_str().context("a UID")?;
    let selector = format!("--selector=holdfast.dev/restore-uid={uid}");
    let (name, process) = eventually(&format!("a loader of {restore} runs"), STEP, || async {
        let pods = kubernetes.get(&["pods", &selector]).await?;
        let name = pods["items"][0]["metadata"]["name"].as_str().context("there is no pod")?.to_owned();
        let process = kubernetes.pod(&name).await?.process_ids("holdfast-broker").first().copied();
        Ok((name, process.context("its program does not run")?.to_string()))
    })
    .await?;
    // The loader needs only a second or two. Its process is therefore stopped while the test reads its log.
    eventually(&format!("{name} sends messages"), STEP, || async {
        run_program("kill", &["-STOP", &process], None).await?;
        let said = kubernetes.kubectl(&["logs", &name]).await?;
        if said.contains(" messages") && !said.contains(" there, after") {
            return Ok(());
        }
        run_program("kill", &["-CONT", &process], None).await?;
        bail!("it has said: {said}")
    })
    .await?;
    Ok(name)
}

/// Kills a loader during its work. Another pod continues from the messages that were already restored.
async fn kill_a_loader(kubernetes: &Kubernetes, restore: &str) -> Result<()> {
    let pod = stopped_loader(kubernetes, restore).await?;
    kubernetes.kubectl(&["delete", "pod", &pod, "--force", "--grace-period=0", "--wait=false"]).await?;
    println!("e2e: {pod} was ended in the middle");
    Ok(())
}

async fn delete_a_restore(kubernetes: &Kubernetes, restore: &str) -> Result<()> {
    stopped_loader(kubernetes, restore).await?;
    let began = Instant::now();
    kubernetes.kubectl(&["delete", "mqrs", restore, "--wait=true", "--timeout=60s"]).await?;
    println!("e2e: restore {restore}, deleted in the middle, was gone after {:.1} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// Checks that the name is free again: a queue of that name can be declared and is empty.
async fn is_free(brokers: &Brokers, name: &str) -> Result<()> {
    let connection = connect(&brokers.endpoints(), 0).await?;
    let channel = within("channel.open", connection.create_channel()).await?;
    let declare = channel.queue_declare(name.into(), QueueDeclareOptions::durable(), FieldTable::default());
    let left = within("queue.declare", declare).await?.message_count();
    ensure!(left == 0, "{left} messages of a restore that was deleted are left in {name}");
    within("connection.close", connection.close(200, "done".into())).await
}

fn in_vhost(brokers: &Brokers, vhost: &str) -> Endpoints {
    let (endpoints, vhost) = (brokers.endpoints(), format!("/{vhost}"));
    Arc::new(move || {
        let (uris, vhost) = (endpoints(), vhost.clone());
        Box::pin(async move { uris.await.into_iter().map(|uri| uri.replace("/%2f", &vhost)).collect() })
    })
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["delete", "mqrs", "--all", "--wait=true", "--timeout=60s"]).await?;
    install::remove_cluster(kubernetes, AGAIN, true).await?;
    backup::remove(kubernetes).await
}
