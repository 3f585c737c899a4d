//! Kafka clients that know only the connection Secret use a `SuperStream` through the Service, while a leader is killed
//! and all members are restarted. The clients themselves check what is stored.

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::Context;
use super::two_region_fixture::{self, Cluster, slowly};
use crate::brokers::Brokers;
use crate::kubernetes::{self, Kubernetes};
use crate::{install, pika};

const SCRIPT: &str = "tests/clients/cases/kafka/service.py";
const CLUSTER: &str = "log";
const TOPIC: &str = "orders";
const PARTITIONS: u32 = 3;

pub(super) async fn run(_context: &Context) -> Result<()> {
    let shop = Kubernetes { namespace: "holdfast-e2e-kafka".into() };
    remove(&shop).await?;
    install::namespace(&shop).await?;
    let outcome = steps(&shop).await;
    if outcome.is_err() {
        install::print_state_of(&shop.namespace).await;
    }
    outcome.and(remove(&shop).await)
}

async fn steps(shop: &Kubernetes) -> Result<()> {
    let listeners = json!({ "kafka": { "enabled": true }, "kafkaTLS": { "enabled": true } });
    let mut cluster = Cluster::create(shop, CLUSTER, 3, json!({ "listeners": listeners })).await?;
    cluster.is("Ready", "True").await?;
    adoption(shop).await?;
    let config = json!({ "retention.ms": 86_400_000 });
    let topic = json!({
        "cluster": { "name": CLUSTER }, "name": TOPIC, "partitions": PARTITIONS, "config": config, "deleteIfEmpty": false,
    });
    two_region_fixture::apply(shop, "SuperStream", TOPIC, &topic).await?;
    shop.kubectl(&["wait", &format!("mqss/{TOPIC}"), "--for=condition=Ready", "--timeout=100s"]).await?;

    let mut clients = Clients::start(shop, &config).await?;
    clients.go_on("at the start").await?;

    let (brokers, partition) = (Brokers::connect(shop, CLUSTER).await?, format!("{TOPIC}-0"));
    slowly("the partition has a leader", || brokers.leader_of(&partition)).await?.sigkill().await?;
    clients.go_on("after a leader was killed").await?;

    restart(&mut cluster).await?;
    clients.go_on("after a rolling restart").await?;
    clients.finish().await?;
    shop.kubectl(&["delete", "mqss", TOPIC, "--timeout=100s"]).await.map(drop)
}

/// A `SuperStream` adopts and grows a topic that a Kafka client has created.
async fn adoption(shop: &Kubernetes) -> Result<()> {
    let secret = format!("{CLUSTER}-default-user");
    let mut given = json!({ "topic": "adopted", "step": "create" });
    for (name, key) in [("address", "bootstrapServers"), ("username", "username"), ("password", "password")] {
        given[name] = json!(shop.secret(&secret, key).await?);
    }
    let python = pika::python().display().to_string();
    let script = ["tests/clients/cases/kafka/adoption.py"];
    kubernetes::run(&python, &script, Some(&given.to_string())).await?;

    let topic = json!({ "cluster": { "name": CLUSTER }, "name": "adopted", "partitions": 3 });
    two_region_fixture::apply(shop, "SuperStream", "adopted", &topic).await?;
    shop.kubectl(&["wait", "mqss/adopted", "--for=condition=Ready", "--timeout=100s"]).await?;
    given["step"] = json!("check");
    kubernetes::run(&python, &script, Some(&given.to_string())).await?;
    let brokers = Brokers::connect(shop, CLUSTER).await?;
    slowly("the new partition has a leader", || brokers.leader_of("adopted#2")).await?;
    ensure!(brokers.leader_of("adopted-0").await.is_err(), "the topic has a second set of partitions");
    shop.kubectl(&["delete", "mqss", "adopted", "--timeout=100s"]).await?;
    slowly("the empty topic is deleted", || async {
        ensure!(brokers.leader_of("adopted#0").await.is_err(), "its first partition is left");
        Ok(())
    })
    .await
}

async fn restart(cluster: &mut Cluster) -> Result<()> {
    cluster.is("Ready", "True").await?;
    let before = cluster.region.broker_pods(CLUSTER).await?;
    cluster.spec["pod"] = json!({ "metadata": { "annotations": { "example.com/turn": "once" } } });
    cluster.apply().await?;
    for wanted in 1..=before.len() {
        slowly(&format!("{wanted} pods are new and Ready"), || async {
            let pods = cluster.region.broker_pods(CLUSTER).await?;
            let new = pods.iter().filter(|pod| pod.ready && before.iter().all(|old| old.uid != pod.uid)).count();
            ensure!(new >= wanted, "{new} are");
            Ok(())
        })
        .await?;
    }
    cluster.is("Ready", "True").await.map(drop)
}

/// The running [`SCRIPT`], which has its own time limits and prints its errors.
struct Clients {
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Clients {
    async fn start(shop: &Kubernetes, config: &Value) -> Result<Self> {
        let secret = format!("{CLUSTER}-default-user");
        let settings = json!({
            "plain": shop.secret(&secret, "bootstrapServers").await?,
            "tls": format!("{}:9093", shop.secret(&secret, "host").await?),
            "username": shop.secret(&secret, "username").await?,
            "password": shop.secret(&secret, "password").await?,
            "ca": shop.secret(&secret, "ca.crt").await?,
            "topic": TOPIC, "partitions": PARTITIONS, "config": config,
        });
        let mut command = Command::new(pika::python());
        command.arg(SCRIPT);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let (mut input, output) = process.stdin.take().zip(process.stdout.take()).context("the pipes")?;
        input.write_all(format!("{settings}\n").as_bytes()).await?;
        Ok(Self { process, input, output: BufReader::new(output).lines() })
    }

    async fn go_on(&mut self, when: &str) -> Result<()> {
        self.input.write_all(format!("records flow {when}\n").as_bytes()).await?;
        let line = self.output.next_line().await?.with_context(|| format!("{SCRIPT} has failed {when}"))?;
        println!("e2e: {line}");
        Ok(())
    }

    async fn finish(mut self) -> Result<()> {
        drop(self.input);
        ensure!(self.process.wait().await?.success(), "{SCRIPT} has failed at the end");
        println!("e2e: {}", self.output.next_line().await?.unwrap_or_default());
        Ok(())
    }
}

async fn remove(shop: &Kubernetes) -> Result<()> {
    shop.kubectl(&["delete", "namespace", &shop.namespace, "--ignore-not-found", "--timeout=150s"]).await?;
    install::offer_released_volumes().await
}
