//! Applies a series of commits under load, as Flux and Argo CD do. No sync may end by its timeout, since the next
//! commit would wait for that, and under Argo CD for ever.

mod repository;

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub(super) use self::repository::Tool;
use self::repository::{FAILED, Repository, fails_with};
use super::Context;
use crate::brokers::Brokers;
use crate::failover::Load;
use crate::install;
use crate::kubernetes::{Kubernetes, eventually};

const CLUSTER: &str = "git-mq";
const EXCHANGE: &str = "events";
const QUEUE: &str = "order.created";
const PROTECTION: &str = "holdfast.dev/deletion-protection";
const PROTECTED: &str = "it is protected against deletion";
/// Messages a second.
const RATE: u64 = 30;
const STEP: Duration = Duration::from_secs(150);

pub(super) async fn run(context: &Context, tool: Tool) -> Result<()> {
    let kubernetes = Kubernetes { namespace: "holdfast-e2e-gitops".into() };
    install::namespace(&kubernetes).await?;
    remove(&kubernetes).await?;
    let outcome = commits(context, &mut Repository::new(&kubernetes, tool)?).await;
    if outcome.is_err() {
        println!("{}", kubernetes.kubectl(&["get", "mqc,pods,mqtopology", "--output=wide"]).await?);
    }
    outcome.and(remove(&kubernetes).await)
}

async fn commits(context: &Context, git: &mut Repository) -> Result<()> {
    states_of_a_standby(Repository::new(&git.kubernetes, git.tool)?).await?;
    set_cluster(git, json!({}));
    git.put("Exchange", "exchange", json!({ "name": EXCHANGE, "type": "topic", "durable": true }));
    git.put("Queue", "queue", json!({ "name": QUEUE, "durable": true }));
    git.put("Binding", "binding", binding(QUEUE));
    git.put("User", "user", json!({ "importCredentialsSecret": { "name": "login" } }));
    let permissions = json!({ "vhost": "/", "userReference": { "name": "user" }, "permissions": { "read": ".*" } });
    git.put("Permission", "rights", permissions);
    git.put("MessageQueueBackupSchedule", "schedule", json!({ "schedule": "0 3 29 2 *", "suspend": true }));
    let failing = json!({ "schedule": "* * * * *", "backup": { "volumeSnapshot": { "className": "typo" } } });
    git.put("MessageQueueBackupSchedule", "failing", failing);
    git.put("User", "leaver", json!({}));
    git.commit_with_retries("install, with a name prefix and a hashed Secret").await?;

    let brokers = Brokers::connect(&git.kubernetes, CLUSTER).await?.through_the_service().await?;
    let mut load =
        Load::publish_through(EXCHANGE, brokers.endpoints(), QUEUE, 1, u64::MAX / 2, RATE, super::LONGEST_CASE);
    load.consume(&brokers, QUEUE, 1);
    load.wait_for_confirmed(RATE, STEP).await?;
    renames(git).await?;
    renames_in_steps(git).await?;
    super_stream_to_topic(git).await?;
    mistyped_references(git).await?;
    revocation_after_a_failed_backup(git).await?;
    waiting_change(git).await?;
    mistakes(context, git).await?;
    deletions(git).await?;
    if git.tool == Tool::Flux {
        manual_changes(git).await?;
    }
    rest(git).await?;
    load.wait_for_confirmed(load.ledger.confirmed_count() + RATE, STEP).await?;
    let verdict = load.finish_early().await?;
    println!("e2e: {verdict:?}");
    ensure!(verdict.is_clean(), "the ledger is not clean: {verdict:?}");
    Ok(())
}

fn set_cluster(git: &mut Repository, mut spec: Value) {
    spec["storage"]["size"] = json!("1Gi");
    git.put("MessageQueueCluster", "mq", spec);
    git.object("mq")["metadata"]["annotations"] = json!({ PROTECTION: "true" });
}

fn binding(key: &str) -> Value {
    json!({ "source": EXCHANGE, "destination": QUEUE, "destinationType": "queue", "routingKey": key })
}

/// The commit that promotes a standby follows these states. No operator manages this object, and the case writes its
/// status.
async fn states_of_a_standby(mut git: Repository) -> Result<()> {
    git.put("MessageQueueCluster", "standby", json!({ "controllerName": "example.com/nobody" }));
    git.kubernetes.apply(&git.render().await?).await?;
    for (reason, degraded) in [("WaitingForHandOver", "False"), ("SourceSilent", "True")] {
        let conditions = [("Ready", "False"), ("Reconciling", "True"), ("Degraded", degraded)].map(|(kind, status)| {
            json!({ "type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": "2026-12-24T09:00:00Z" })
        });
        let patch = json!({ "status": { "observedGeneration": 1, "conditions": conditions } }).to_string();
        git.kubernetes
            .kubectl(&["patch", "mqc/git-standby", "--subresource=status", "--type=merge", "-p", &patch])
            .await?;
        match degraded {
            "True" => git.bad_commit(reason, &[], FAILED).await?,
            _ => git.commit(reason, &[]).await?,
        }
    }
    Ok(())
}

async fn renames(git: &mut Repository) -> Result<()> {
    let orders: &[&[&str]] = if git.tool == Tool::Flux { &[&[]] } else { &[&[], &["-prune-first", "-pause=26s"]] };
    for (round, flags) in orders.iter().enumerate() {
        for name in ["exchange", "queue", "binding", "rights"] {
            git.object(name)["metadata"]["name"] = json!(format!("{name}-{round}"));
        }
        git.commit(&format!("rename objects {flags:?}"), flags).await?;
        pruned(&git.kubernetes).await?;
    }
    git.put("Binding", "binding", binding("order.*"));
    git.commit("widen a routing key", &[]).await?;
    pruned(&git.kubernetes).await
}

/// Where one commit cannot work, those that the message names do.
async fn renames_in_steps(git: &mut Repository) -> Result<()> {
    git.object("user")["metadata"]["name"] = json!("renamed");
    git.object("rights")["spec"]["userReference"]["name"] = json!("renamed");
    git.put("Policy", "policy", json!({ "name": "p", "pattern": "^a$", "definition": { "max-length": 5 } }));
    git.commit_with_retries("rename a user, and the reference to it").await?;
    git.object("policy")["metadata"]["name"] = json!("renamed");
    if git.tool == Tool::ArgoCd {
        git.object("policy")["spec"]["pattern"] = json!("^b$");
        git.bad_commit("rename and change a policy", &[], FAILED).await?;
        git.object("policy")["spec"]["pattern"] = json!("^a$");
        git.object("policy")["metadata"]["name"] = json!("policy");
        git.commit("revert it", &[]).await?;
        pruned(&git.kubernetes).await?;
        git.object("policy")["metadata"]["name"] = json!("renamed");
        git.commit("only rename it", &[]).await?;
    }
    git.object("policy")["spec"]["pattern"] = json!("^b$");
    git.commit_with_retries("change the renamed policy").await
}

async fn super_stream_to_topic(git: &mut Repository) -> Result<()> {
    for (kind, partitions) in [("SuperStream", 1), ("Topic", 1), ("Topic", 2)] {
        git.put(kind, "clicks", json!({ "name": "clicks", "partitions": partitions }));
        git.commit(&format!("a {kind} with partitions: {partitions}"), &[]).await?;
        pruned(&git.kubernetes).await?;
    }
    Ok(())
}

async fn revocation_after_a_failed_backup(git: &mut Repository) -> Result<()> {
    let schedule = "messagequeuebackupschedules/git-failing";
    git.kubernetes.kubectl(&["wait", schedule, "--for=condition=BackupHealthy=False", "--timeout=150s"]).await?;
    git.objects.remove("leaver");
    git.commit("remove a user after a failed backup", &["-prune-last"]).await?;
    git.kubernetes.kubectl(&["wait", "mquser/git-leaver", "--for=delete", "--timeout=100s"]).await?;
    git.objects.remove("failing");
    Ok(())
}

async fn pruned(kubernetes: &Kubernetes) -> Result<()> {
    eventually("pruned objects are gone", STEP, || async {
        let names = "--output=jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.name}";
        let left = kubernetes.kubectl(&["get", "mqtopology", names]).await?;
        ensure!(left.is_empty(), "these are left: {left}");
        Ok(())
    })
    .await
}

async fn waiting_change(git: &mut Repository) -> Result<()> {
    let rarely = json!({ "windows": [{ "schedule": "0 3 29 2 *", "duration": "1m" }] });
    set_cluster(git, json!({ "maintenance": rarely, "limits": { "workers": 2 } }));
    git.commit("a change that waits for its maintenance window", &[]).await?;
    git.kubernetes.wait_for_condition(CLUSTER, "MaintenancePending", "True", STEP).await?;
    set_cluster(git, json!({}));
    git.commit("revert it", &[]).await
}

async fn mistakes(context: &Context, git: &mut Repository) -> Result<()> {
    // One image does not exist, and the other has no broker.
    let image = if git.tool == Tool::Flux { json!("holdfast/broker:typo") } else { json!(context.images.operator) };
    let table = [
        ("a bad image", json!({ "image": image, "imagePullPolicy": "Never" })),
        ("a mistyped storage class", json!({ "storage": { "storageClassName": "typo" } })),
    ];
    for (what, spec) in table {
        set_cluster(git, spec);
        git.bad_commit(what, &[], FAILED).await?;
        git.kubernetes.wait_for_condition(CLUSTER, "Stalled", "True", STEP).await?;
        set_cluster(git, json!({}));
        git.commit_with_retries("revert it").await?;
    }
    Ok(())
}

async fn mistyped_references(git: &mut Repository) -> Result<()> {
    git.put("Queue", "extra", json!({ "name": "extra", "durable": true }));
    git.object("extra")["spec"]["cluster"]["name"] = json!("typo");
    git.put("Binding", "mistyped", binding("other"));
    git.object("mistyped")["spec"]["destination"] = json!("typo");
    git.put("User", "secretless", json!({ "importCredentialsSecret": { "name": "typo" } }));
    git.bad_commit("a mistyped cluster, queue and Secret", &[], FAILED).await?;
    git.put("Binding", "mistyped", binding("other"));
    git.put("User", "secretless", json!({}));
    git.object("extra")["spec"]["cluster"]["name"] = json!("mq");
    git.commit_with_retries("correct them").await?;
    let moved = ["patch", "mqq/git-extra", "--type=merge", "-p", r#"{"spec":{"cluster":{"name":"other"}}}"#];
    fails_with("cannot change", git.kubernetes.kubectl(&moved).await)
}

async fn deletions(git: &mut Repository) -> Result<()> {
    if git.tool == Tool::Flux {
        set_cluster(git, json!({ "logLevel": "warn" }));
        git.bad_commit("a typo with force", &["-force"], PROTECTED).await?;
        set_cluster(git, json!({}));
    }
    let kubernetes = &git.kubernetes;
    let backup = json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueBackup",
        "metadata": { "name": "kept", "annotations": { PROTECTION: "yes" } }, "spec": { "cluster": { "name": "git-standby" } },
    });
    kubernetes.apply(&backup.to_string()).await?;
    let all_backups =
        format!("--raw=/apis/holdfast.dev/v1alpha1/namespaces/{}/messagequeuebackups", kubernetes.namespace);
    for target in ["mqc/git-mq", "mqb/kept", &all_backups] {
        fails_with(PROTECTED, kubernetes.kubectl(&["delete", target]).await)?;
    }
    Ok(())
}

/// Flux undoes a plain patch, but neither of the two ways in docs/gitops.md.
async fn manual_changes(git: &Repository) -> Result<()> {
    let kubernetes = &git.kubernetes;
    for (manager, reconcile, stays) in
        [("kubectl-patch", "-", false), ("flux-client-side-apply", "-", true), ("kubectl-patch", "=disabled", true)]
    {
        let flag = format!("--field-manager={manager}");
        kubernetes
            .kubectl(&["annotate", "mqc", CLUSTER, &format!("kustomize.toolkit.fluxcd.io/reconcile{reconcile}")])
            .await?;
        kubernetes
            .kubectl(&["patch", "mqc", CLUSTER, &flag, "--type=merge", "-p", r#"{"spec":{"paused":true}}"#])
            .await?;
        git.commit_with_retries(&format!("pause as {manager}")).await?;
        let paused = kubernetes.get(&["mqc", CLUSTER]).await?["spec"]["paused"].take();
        ensure!((paused == true) == stays, "paused is {paused} after a patch as {manager}");
        kubernetes.kubectl(&["patch", "mqc", CLUSTER, "--type=merge", "-p", r#"{"spec":{"paused":null}}"#]).await?;
    }
    kubernetes.kubectl(&["annotate", "mqc", CLUSTER, "kustomize.toolkit.fluxcd.io/reconcile-"]).await.map(drop)
}

async fn rest(git: &mut Repository) -> Result<()> {
    set_cluster(git, json!({ "paused": true, "hibernate": true }));
    git.commit_with_retries("pause with a pending change").await?;
    set_cluster(git, json!({ "hibernate": true }));
    git.commit("hibernate", &[]).await?;
    git.objects.remove("extra");
    git.put("Queue", "later", json!({ "name": "later", "durable": true }));
    git.commit("add and prune topology meanwhile", &[]).await?;
    pruned(&git.kubernetes).await?;
    set_cluster(git, json!({}));
    git.object("schedule")["spec"]["suspend"] = json!(false);
    git.commit_with_retries("wake the cluster and resume the schedule").await?;
    git.kubernetes.kubectl(&["wait", "mqq/git-later", "--for=condition=Ready", "--timeout=150s"]).await.map(drop)
}

async fn remove(kubernetes: &Kubernetes) -> Result<()> {
    kubernetes.kubectl(&["annotate", "mqc,mqb", "--all", &format!("{PROTECTION}-")]).await?;
    install::remove_cluster(kubernetes, CLUSTER, true).await?;
    kubernetes
        .kubectl(&["delete", "mqc,mqb,messagequeuebackupschedules,mqtopology,secrets", "--all", "--timeout=120s"])
        .await?;
    install::offer_released_volumes().await
}
