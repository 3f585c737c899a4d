//! The manual's example of a team: three manifests, and then a Kafka and an MQTT client that know only the Secret.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::two_region_fixture::{Cluster, slowly};
use crate::install;
use crate::kubernetes::{Kubernetes, run as run_program};

const PLATFORM: &str = "holdfast-e2e-platform";
const TEAM: &str = "holdfast-e2e-newcomers";
const IMAGE: &str = "holdfast/team-clients:e2e";
const TOPIC: &str = "mqtopic/payments";

pub(super) async fn run(_context: &Context) -> Result<()> {
    let [platform, team] = [PLATFORM, TEAM].map(|namespace| Kubernetes { namespace: namespace.into() });
    remove().await?;
    install::namespace(&platform).await?;
    install::namespace(&team).await?;
    let outcome = steps(&platform, &team).await;
    if outcome.is_err() {
        install::print_state_of(PLATFORM).await;
        println!("{}", team.kubectl(&["get", "pods,mqtopology", "--output=wide"]).await?);
        println!("{:?}", team.kubectl(&["logs", "--selector=job-name", "--all-containers", "--ignore-errors"]).await);
    }
    outcome.and(remove().await)
}

fn example(name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(format!("docs/examples/team/{name}.yaml"))?
        .replace("namespace: mq", &format!("namespace: {PLATFORM}"))
        .replace("name: shop, vhosts", &format!("name: {TEAM}, vhosts"))
        .replace("edenhill/kcat:1.7.1", IMAGE)
        .replace("eclipse-mosquitto:2", IMAGE))
}

async fn steps(platform: &Kubernetes, team: &Kubernetes) -> Result<()> {
    platform.apply(&example("platform")?).await?;
    load_image().await?;
    let cluster = Cluster { region: platform.clone(), name: "orders", spec: Value::Null };
    cluster.is("Ready", "True").await?;

    ensure!(team.apply(&example("team")?).await?.lines().count() == 3, "the team needs three manifests");
    team.apply(&example("clients")?).await?;
    for client in ["kafka", "mqtt"] {
        let job = format!("job/{client}");
        team.kubectl(&["wait", &job, "--for=condition=Complete", "--timeout=120s"]).await?;
        let log = team.kubectl(&["logs", &job, "--container=consume"]).await?;
        ensure!(log.lines().any(|line| line.starts_with(&format!("{client}-"))), "{job} has read {log:?}");
    }
    let labelled = team.kubectl(&["get", "secrets", "--selector=app=checkout", "--output=name"]).await?;
    ensure!(labelled.trim() == "secret/checkout-user-credentials", "the label is on {labelled:?}");
    cluster.is("CanaryHealthy", "True").await?;

    set_partitions(team, 4, "the cluster has topic").await?;
    set_partitions(team, 2, "has 4 partitions").await?;
    set_partitions(team, 4, "the cluster has topic").await?;
    team.kubectl(&["delete", TOPIC, "--timeout=100s"]).await?;
    let list = ["exec", "orders-0-0", "--", "rabbitmqctl", "list_queues", "--vhost", "shop", "name"];
    let queues = platform.kubectl(&list).await?;
    ensure!(queues.matches("payments#").count() == 4, "the topic has not stayed for its record: {queues}");
    Ok(())
}

async fn set_partitions(team: &Kubernetes, partitions: u32, words: &str) -> Result<()> {
    let patch = json!({ "spec": { "partitions": partitions } }).to_string();
    team.kubectl(&["patch", TOPIC, "--type=merge", "--patch", &patch]).await?;
    slowly(&format!("the Topic says {words:?}"), || async {
        let topic = team.get(&[TOPIC]).await?;
        let (status, generation) = (&topic["status"], &topic["metadata"]["generation"]);
        ensure!(status["observedGeneration"] == *generation && status.to_string().contains(words), "it is {status}");
        Ok(())
    })
    .await
}

/// The nodes reach no registry, so the image is made of this machine's clients.
async fn load_image() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let archive = format!("{}/clients.tar", folder.path().display());
    let arguments = ["/usr/bin/kcat", "/usr/bin/mosquitto_pub", "/usr/bin/mosquitto_sub", "-o", &archive, "-t", IMAGE];
    run_program("release/image", &arguments, None).await?;
    run_program("tests/cluster/cluster", &["load-image", &archive], None).await.map(drop)
}

async fn remove() -> Result<()> {
    let delete = ["delete", "namespace", PLATFORM, TEAM, "--ignore-not-found", "--timeout=150s"];
    run_program("kubectl", &delete, None).await?;
    install::offer_released_volumes().await
}
