//! `kubectl holdfast`, called through kubectl. The cases with a standby or a lost majority use its other commands.

mod drill;
mod support;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

use super::{CLUSTER, Context};
use crate::brokers::Brokers;
use crate::kubernetes::{self, Kubernetes};
use crate::{install, pika, plugin};

/// A cluster with all that makes the plugin's work hard: only TLS, with a certificate for other names and of another
/// CA, a Secret of the user's own, and secrets where they do not belong.
const GUARDED: &str = "guarded";
const OWN_SECRET: &str = "guarded-default-user";
/// A part of every secret of that cluster.
const HUSH: &str = "hush-hush";
const BACKUP: &str = "by-plugin";
const STEP: Duration = Duration::from_secs(120);

pub(super) async fn run(context: &Context) -> Result<()> {
    let (kubernetes, brokers) = (&context.kubernetes, context.brokers().await?);
    status(kubernetes).await?;
    console(kubernetes).await?;
    completion(kubernetes).await?;
    drill::refusals(&brokers).await?;
    drill::whole(&brokers).await?;
    drill::interrupted(&brokers).await?;
    queue_commands(&brokers).await?;
    kafka_commands(kubernetes).await?;

    remove_guarded(kubernetes).await?;
    let outcome = async {
        create_guarded(kubernetes).await?;
        drill::over_tls(kubernetes).await?;
        backup(kubernetes).await?;
        support::whole(kubernetes).await?;
        support::with_few_permissions(kubernetes).await?;
        support::without_pods(kubernetes).await
    }
    .await;
    outcome.and(remove_guarded(kubernetes).await)
}

async fn status(kubernetes: &Kubernetes) -> Result<()> {
    let status = plugin::json(kubernetes, &["status", CLUSTER]).await?;
    ensure!(status["well"] == true && status["members"].as_array().map(Vec::len) == Some(3), "{status}");
    let screen = plugin::run(kubernetes, &["status", CLUSTER]).await?;
    for pod in kubernetes.broker_pods(CLUSTER).await? {
        ensure!(screen.contains(&pod.name), "{} is not on the screen:\n{screen}", pod.name);
    }
    refused(kubernetes, &["status", "absent"], "there is no MessageQueueCluster 'absent'").await
}

async fn queue_commands(brokers: &Brokers) -> Result<()> {
    const QUEUE: &str = "steered a/b";
    let kubernetes = &brokers.kubernetes;
    let uri = brokers.uri(kubernetes.broker_pods(CLUSTER).await?.first().context("a pod")?);
    pika::publish(&uri, QUEUE, 1).await?;
    plugin::run(kubernetes, &["pause-queue", CLUSTER, "--queue", QUEUE]).await?;
    ensure!(pika::peek(&uri, QUEUE).await?.is_empty(), "the paused queue has delivered");
    let unacked = plugin::json(kubernetes, &["unacked", CLUSTER, "--queue", QUEUE]).await?;
    ensure!(unacked["total"] == 0, "{unacked}");
    for command in ["park-messages", "unpark-messages"] {
        let job = plugin::json(kubernetes, &[command, CLUSTER, "--queue", QUEUE]).await?;
        ensure!(job["state"] == "done" && job["done"] == 1, "{job}");
    }
    let found = plugin::json(kubernetes, &["find-messages", CLUSTER, "--queue", QUEUE]).await?;
    ensure!(found["matched"] == 1, "{found}");
    plugin::run(kubernetes, &["resume-queue", CLUSTER, "--queue", QUEUE, "--rate=100"]).await?;
    ensure!(pika::consume(&uri, QUEUE, 1).await? == 1, "the resumed queue has not delivered its one message");
    refused(kubernetes, &["pause-queue", CLUSTER, "--queue=absent"], "there is no queue 'absent'").await?;
    refused(kubernetes, &["close-connection", CLUSTER, "--connection=absent"], "there is no connection").await
}

async fn kafka_commands(kubernetes: &Kubernetes) -> Result<()> {
    for command in ["topics", "groups"] {
        let list = plugin::json(kubernetes, &[command, CLUSTER]).await?;
        ensure!(list.is_array(), "{list}");
    }
    refused(kubernetes, &["topics", CLUSTER, "--vhost=absent"], "there is no vhost 'absent'").await?;
    refused(kubernetes, &["groups", CLUSTER, "--group=absent"], "there is no group 'absent'").await
}

async fn console(kubernetes: &Kubernetes) -> Result<()> {
    let mut child =
        plugin::command(kubernetes, &["console", CLUSTER, "--no-open", "--port=0", "-o", "json"])?.spawn()?;
    let (mut stdout, mut printed) = (child.stdout.take().context("stdout")?, Vec::new());
    let page = loop {
        ensure!(stdout.read_buf(&mut printed).await? > 0, "console has ended: {:?}", child.wait_with_output().await?);
        if let Ok(page) = serde_json::from_slice::<Value>(&printed) {
            break page;
        }
    };
    let [url, user, password] = ["url", "username", "password"].map(|key| page[key].as_str().unwrap_or_default());
    let curl = ["--silent", "--show-error", "--fail", "--max-time", "30", "--user", &format!("{user}:{password}")];
    let answer = kubernetes::run("curl", &[&curl[..], &[url, &format!("{url}api/whoami")]].concat(), None).await;
    kubernetes::run("kill", &[&child.id().context("console has ended")?.to_string()], None).await?;
    ensure!(child.wait().await?.success(), "console has not ended well at SIGTERM");
    let answer = answer?;
    ensure!(answer.contains("<title>Holdfast</title>") && answer.contains("administrator"), "{answer}");
    Ok(())
}

/// The script for a shell, and what kubectl's own completion gets from the plugin.
async fn completion(kubernetes: &Kubernetes) -> Result<()> {
    let script = plugin::run(kubernetes, &["completion", "bash"]).await?;
    kubernetes::run("bash", &["-n"], Some(&script)).await?;
    ensure!(script.contains("--lose-transient-queues"), "the script lacks the options of drill");

    let folder = tempfile::tempdir()?;
    let program = std::env::current_exe()?.with_file_name("kubectl-holdfast");
    for name in ["kubectl-holdfast", "kubectl_complete-holdfast"] {
        std::os::unix::fs::symlink(&program, folder.path().join(name))?;
    }
    let path = format!("PATH={}:{}", folder.path().display(), std::env::var("PATH")?);
    for (words, expected) in [(&["sup"][..], "support"), (&["drill", "-n", &kubernetes.namespace, ""], CLUSTER)] {
        let call = [&[path.as_str(), "kubectl", "__complete", "holdfast"], words].concat();
        let offered = kubernetes::run("env", &call, None).await?;
        ensure!(offered.lines().any(|line| line == expected), "after {words:?}, kubectl offers {offered}");
    }
    Ok(())
}

async fn backup(kubernetes: &Kubernetes) -> Result<()> {
    let command = ["backup", GUARDED, "--name", BACKUP, "--snapshot-class=holdfast-atomic"];
    let for_git = plugin::run(kubernetes, &[&command[..], &["--dry-run"]].concat()).await?;
    ensure!(kubernetes.get(&["mqb", BACKUP]).await.is_err(), "--dry-run has made the backup");
    let check = ["--namespace", &kubernetes.namespace, "apply", "--dry-run=server", "--filename=-"];
    let accepted = kubernetes::run("kubectl", &check, Some(&for_git)).await?;
    ensure!(accepted.contains(BACKUP), "{for_git}");
    plugin::json(kubernetes, &command).await?;
    let phase = &kubernetes.get(&["mqb", BACKUP]).await?["status"]["phase"];
    ensure!(phase == "Completed", "the command has ended while the backup is {phase}");
    Ok(())
}

/// The command has to fail, and say this.
async fn refused(kubernetes: &Kubernetes, args: &[&str], reason: &str) -> Result<()> {
    let output = plugin::command(kubernetes, args)?.output().await?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(1) && said.contains(reason), "{args:?}: {}: {said}", output.status);
    Ok(())
}

async fn create_guarded(kubernetes: &Kubernetes) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": OWN_SECRET },
        "stringData": { "username": "the boss", "password": format!("{HUSH} @/:%?#\n") },
    });
    kubernetes.apply(&secret.to_string()).await?;
    let cluster = json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster", "metadata": { "name": GUARDED },
        "spec": {
            "storage": { "size": "1Gi", "storageClassName": "holdfast-csi" },
            "listeners": { "amqp": { "enabled": false }, "clientTLS": { "secretName": format!("{CLUSTER}-tls") } },
            "defaultUser": { "secretName": OWN_SECRET },
            "inheritedMetadata": { "annotations": { "example.com/licence": HUSH } },
            "pod": { "spec": { "containers": [{ "name": "broker", "env": [{ "name": "OWN", "value": HUSH }] }] } },
        },
    });
    // Without --server-side, kubectl repeats the whole object in an annotation.
    let apply = ["--namespace", &kubernetes.namespace, "apply", "--filename=-"];
    kubernetes::run("kubectl", &apply, Some(&cluster.to_string())).await?;
    kubernetes.wait_for_condition(GUARDED, "Ready", "True", STEP).await.map(drop)
}

async fn remove_guarded(kubernetes: &Kubernetes) -> Result<()> {
    let own = [
        format!("mqb/{BACKUP}"),
        format!("secret/{OWN_SECRET}"),
        format!("role/{GUARDED}"),
        format!("rolebinding/{GUARDED}"),
    ];
    kubernetes.kubectl(&[&["delete", "--ignore-not-found"], &own.each_ref().map(String::as_str)[..]].concat()).await?;
    install::remove_cluster(kubernetes, GUARDED, true).await
}
