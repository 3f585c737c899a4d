//! Exports a backup that was taken under load, loses all of its Kubernetes objects, and restores from the export.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use super::restore::{AGAIN, Busy, ended};
use super::{Context, backup};
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::kubernetes::{Kubernetes, eventually, run as run_program};
use crate::producers_and_consumers::declare_durable_queue;
use crate::{install, plugin};

const RATE: u64 = 200;
/// Time limit for one step.
const STEP: Duration = Duration::from_secs(120);
/// The consumer's pause after each message, which keeps it behind the producers.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) async fn run(_: &Context) -> Result<()> {
    let kubernetes = &Kubernetes { namespace: "holdfast-export".into() };
    remove_all(kubernetes, "Delete").await?;
    let result = restored(kubernetes).await;
    if result.is_err() {
        install::print_state_of(&kubernetes.namespace).await;
    }
    result.and(remove_all(kubernetes, "Delete").await).and(install::offer_released_volumes().await)
}

async fn restored(kubernetes: &Kubernetes) -> Result<()> {
    install::namespace(kubernetes).await?;
    let busy = backed_up(kubernetes).await?;
    let export = plugin::run(kubernetes, &["export", "monday"]).await?;
    // A lost API server tells the storage nothing, which is what `Retain` does.
    remove_all(kubernetes, "Retain").await?;
    install::namespace(kubernetes).await?;

    // Deleting the imported objects must leave the snapshots in the storage.
    for verb in ["apply", "delete", "create"] {
        run_program("kubectl", &[verb, "--filename=-"], Some(&export)).await?;
        if verb != "delete" {
            let imported = ended(kubernetes, "mqb/monday").await?;
            ensure!(imported["phase"] == "Completed" && imported["copyOf"].is_string(), "the import is {imported}");
        }
    }
    imported_again(kubernetes, &export).await?;
    // The manifest names no storage class, and the default one cannot restore snapshots.
    let manifest = format!(
        "apiVersion: v1\nkind: Secret\nmetadata: {{name: own}}\nstringData: {{username: admin, password: restored}}\n---\n\
         apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueCluster\nmetadata: {{name: {AGAIN}}}\nspec:\n  members: 1\n  \
         storage: {{size: 1Gi}}\n  defaultUser: {{secretName: own}}\n  bootstrap: {{recovery: {{backup: {{name: monday}}}}}}\n"
    );
    install::cluster(kubernetes, AGAIN, &manifest).await?;
    busy.is_as_it_was(kubernetes).await?;
    let (brokers, pods) = (Brokers::connect(kubernetes, AGAIN).await?, kubernetes.broker_pods(AGAIN).await?);
    eventually("the original's generated user is removed", STEP, || async {
        let users = brokers.admin(&pods[0], "/v1/users").await?.to_string();
        ensure!(users.contains("\"admin\"") && !users.contains("\"holdfast\""), "the users are {users}");
        Ok(())
    })
    .await?;
    blank_volumes_are_named(kubernetes).await
}

/// The first import's contents outlive its namespace. The commands in the backup's status release them.
async fn imported_again(kubernetes: &Kubernetes, export: &str) -> Result<()> {
    kubernetes.kubectl(&["delete", "namespace", &kubernetes.namespace, "--timeout=170s"]).await?;
    install::namespace(kubernetes).await?;
    let created = run_program("kubectl", &["create", "-n", &kubernetes.namespace, "-f", "-"], Some(export)).await;
    ensure!(created.is_err_and(|error| format!("{error:#}").contains("AlreadyExists")), "no content was left");
    let commands = eventually("the status names each content", STEP, || async {
        let status = kubernetes.get(&["mqb/monday"]).await?["status"].take();
        let quoted = status["conditions"][0]["message"].as_str().unwrap_or_default().split('`');
        let commands =
            Vec::from_iter(quoted.filter(|it| it.starts_with("kubectl patch")).map(|it| it.replace('\'', "")));
        ensure!(Some(commands.len()) == status["snapshots"].as_array().map(Vec::len), "the import is {status}");
        Ok(commands)
    })
    .await?;
    for command in commands {
        kubernetes.kubectl(&Vec::from_iter(command.split(' ').skip(1))).await?;
    }
    kubernetes.kubectl(&["wait", "mqb/monday", "--for=condition=Ready", "--timeout=170s"]).await.map(drop)
}

async fn backed_up(kubernetes: &Kubernetes) -> Result<Busy> {
    let brokers = backup::cluster(kubernetes, "1Gi").await?;
    declare_durable_queue(&brokers.endpoints(), "busy", STEP).await?;
    let mut load = Load::publish(&brokers, "busy", 3, RATE * STEP.as_secs() * 4, RATE, STEP * 4);
    load.consume_slowly(&brokers, "busy", PAUSE);
    load.wait_for_published(RATE * 5, STEP).await?;
    kubernetes.apply(&backup::backup("monday", "holdfast-atomic")).await?;
    let status = ended(kubernetes, "mqb/monday").await?;
    ensure!(status["phase"] == "Completed", "the backup is {status}");
    let busy = Busy { ledger: load.ledger.clone(), barrier: backup::barrier(&status).await? };
    load.consume(&brokers, "busy", 3);
    let verdict = load.finish_early().await?;
    ensure!(verdict.is_clean(), "the original's ledger is not clean: {verdict:?}");
    Ok(busy)
}

async fn blank_volumes_are_named(kubernetes: &Kubernetes) -> Result<()> {
    let manifest = format!(
        "apiVersion: holdfast.dev/v1alpha1\nkind: MessageQueueRestore\nmetadata: {{name: blank}}\nspec:\n  \
         cluster: {{name: {AGAIN}}}\n  from: {{backup: {{name: monday}}, storageClassName: local}}\n  \
         queue: {{name: busy, newName: other}}\n"
    );
    kubernetes.apply(&manifest).await?;
    let status = ended(kubernetes, "mqrs/blank").await?;
    ensure!(status["failure"].to_string().contains("storage class 'local' cannot restore"), "the restore is {status}");
    Ok(())
}

/// Deletes the namespace and the contents of its snapshots, after giving them this deletion policy.
async fn remove_all(kubernetes: &Kubernetes, policy: &str) -> Result<()> {
    let (kind, namespace) = ("volumesnapshotcontents", kubernetes.namespace.as_str());
    let all = kubernetes.get(&[kind]).await?;
    let own = all["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|it| it["spec"]["volumeSnapshotRef"]["namespace"] == namespace);
    let names: Vec<&str> = own.filter_map(|it| it["metadata"]["name"].as_str()).collect();
    let patch = json!({ "spec": { "deletionPolicy": policy } }).to_string();
    for name in &names {
        kubernetes.kubectl(&["patch", kind, name, "--type=merge", "--patch", &patch]).await?;
    }
    kubernetes.kubectl(&["delete", "namespace", namespace, "--ignore-not-found", "--timeout=170s"]).await?;
    for name in names {
        kubernetes.kubectl(&["delete", kind, name, "--ignore-not-found", "--timeout=60s"]).await?;
    }
    Ok(())
}
