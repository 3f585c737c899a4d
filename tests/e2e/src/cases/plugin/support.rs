//! Tests `kubectl holdfast support`: what a bundle has, and what it must not have.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{BACKUP, GUARDED, HUSH, STEP, refused};
use crate::kubernetes::{Kubernetes, eventually, run};
use crate::plugin;

struct Bundle {
    summary: Value,
    /// The contents of all its files.
    text: String,
}

impl Bundle {
    async fn of(kubernetes: &Kubernetes, flags: &[&str]) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("bundle.tar.gz").display().to_string();
        let command = [&["support", GUARDED, "--file", &file], flags].concat();
        let summary = plugin::json(kubernetes, &command).await?;
        refused(kubernetes, &command, "exists").await?;
        let text = run("tar", &["--extract", "--gzip", "--to-stdout", "--file", &file], None).await?;
        // The last two are how a key begins in a Secret, and in a file.
        for secret in [HUSH, "LS0tLS1CRUdJTi", "-----BEGIN"] {
            let line = text.lines().find(|line| line.contains(secret));
            ensure!(line.is_none(), "the bundle has a secret: {line:?}");
        }
        Ok(Self { summary, text })
    }

    fn has(&self, files: &[&str]) -> Result<()> {
        let all = self.summary["files"].as_array().context("files")?;
        let missing = files.iter().find(|file| !all.iter().filter_map(Value::as_str).any(|it| it.ends_with(**file)));
        ensure!(missing.is_none(), "the bundle lacks {missing:?}: {}", self.summary);
        Ok(())
    }

    fn left_out(&self) -> String {
        self.summary["leftOut"].to_string()
    }
}

pub(super) async fn whole(kubernetes: &Kubernetes) -> Result<()> {
    let bundle = Bundle::of(kubernetes, &[]).await?;
    ensure!(bundle.left_out() == "[]", "left out: {}", bundle.left_out());
    bundle.has(&[
        "messagequeueclusters.json",
        "messagequeuebackups.json",
        "/pods.json",
        "nodes.json",
        "events.json",
    ])?;
    bundle.has(&["guarded-2-0/broker.log", "operator.log", "guarded-2-0/groups.json", "metrics/guarded-2-0.txt"])?;
    for part in [BACKUP, "last-applied-configuration", "\"OWN\"", "\"quorum\": true", "process_resident_memory_bytes"] {
        ensure!(bundle.text.contains(part), "the bundle lacks {part}");
    }
    refused(kubernetes, &["support", "absent"], "found nothing of the cluster 'absent'").await
}

pub(super) async fn with_few_permissions(kubernetes: &Kubernetes) -> Result<()> {
    let role = ["create", "role", GUARDED, "--verb=get,list", "--resource=pods,pods/log"];
    kubernetes.kubectl(&role).await?;
    kubernetes.kubectl(&["create", "rolebinding", GUARDED, "--role", GUARDED, "--user=reader"]).await?;
    eventually("the role counts", STEP, || kubernetes.kubectl(&["get", "pods", "--as=reader"])).await?;
    let bundle = Bundle::of(kubernetes, &["--as=reader"]).await?;
    bundle.has(&["/pods.json", "guarded-0-0/broker.log"])?;
    for what in ["messagequeueclusters", "Events", "health", "--operator-namespace", "forbidden"] {
        ensure!(bundle.left_out().contains(what), "{what} is not in {}", bundle.left_out());
    }
    Ok(())
}

pub(super) async fn without_pods(kubernetes: &Kubernetes) -> Result<()> {
    let patch = json!({ "spec": { "hibernate": true } }).to_string();
    kubernetes.kubectl(&["patch", "mqc", GUARDED, "--type=merge", "--patch", &patch]).await?;
    refused(kubernetes, &["drill", GUARDED, "--yes"], "it hibernates").await?;
    eventually("the pods are gone", STEP, || async {
        ensure!(kubernetes.broker_pods(GUARDED).await?.is_empty(), "some are left");
        Ok(())
    })
    .await?;
    let bundle = Bundle::of(kubernetes, &[]).await?;
    bundle.has(&["statefulsets.json", "events.json", "operator.log"])?;
    ensure!(bundle.left_out().contains("no pod of a member"), "left out: {}", bundle.left_out());
    Ok(())
}
