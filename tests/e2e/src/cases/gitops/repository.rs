//! Simulates a GitOps repository with a folder of manifests. Each sync renders it with the kustomize component of the
//! examples, and gives it to the program in `tests/cluster/go/gitops`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::kubernetes::{Kubernetes, cached_program, eventually, run};

/// The error of a sync that ends because an object is unhealthy, and not by a timeout.
pub const FAILED: &str = "failed early";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    Flux,
    ArgoCd,
}

pub struct Repository {
    pub kubernetes: Kubernetes,
    pub tool: Tool,
    /// By their first name. In Kubernetes, all names begin with `git-`.
    pub objects: BTreeMap<&'static str, Value>,
    folder: TempDir,
}

impl Repository {
    pub fn new(kubernetes: &Kubernetes, tool: Tool) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        // kustomize takes only a relative path to a component.
        let component = std::path::absolute("docs/examples/gitops/holdfast")?;
        std::os::unix::fs::symlink(component, folder.path().join("holdfast"))?;
        std::fs::write(folder.path().join("inventory"), "")?;
        Ok(Self { kubernetes: kubernetes.clone(), tool, objects: BTreeMap::new(), folder })
    }

    /// Adds or replaces an object. Other kinds than clusters name the cluster `mq`.
    pub fn put(&mut self, kind: &str, name: &'static str, mut spec: Value) {
        if kind != "MessageQueueCluster" {
            spec["cluster"] = json!({ "name": "mq" });
        }
        *self.object(name) =
            json!({ "apiVersion": "holdfast.dev/v1beta1", "kind": kind, "metadata": { "name": name }, "spec": spec });
    }

    pub fn object(&mut self, name: &'static str) -> &mut Value {
        self.objects.entry(name).or_default()
    }

    pub async fn render(&self) -> Result<String> {
        let kustomization = json!({
            "namespace": self.kubernetes.namespace,
            "namePrefix": "git-",
            "components": ["holdfast"],
            "resources": ["objects.yaml"],
            "secretGenerator": [{ "name": "login", "literals": ["username=app", "password=secret"] }],
        });
        let objects: String = self.objects.values().map(|object| format!("---\n{object}\n")).collect();
        std::fs::write(self.folder.path().join("kustomization.yaml"), kustomization.to_string())?;
        std::fs::write(self.folder.path().join("objects.yaml"), objects)?;
        run("kubectl", &["kustomize", &self.folder.path().display().to_string()], None).await
    }

    async fn sync(&self, flags: &[&str]) -> Result<()> {
        let tool = if self.tool == Tool::Flux { "flux" } else { "argo-cd" };
        let [program, inventory] =
            [cached_program("bin/gitops"), self.folder.path().join("inventory")].map(|it| it.display().to_string());
        run(&program, &[flags, &[tool, &inventory]].concat(), Some(&self.render().await?)).await.map(drop)
    }

    /// The first sync must end healthy.
    pub async fn commit(&self, what: &str, flags: &[&str]) -> Result<()> {
        timed(what, self.sync(flags)).await
    }

    /// Syncs may fail while members start. Both tools then retry.
    pub async fn commit_with_retries(&self, what: &str) -> Result<()> {
        timed(what, eventually("a healthy sync", Duration::from_secs(150), || self.sync(&[]))).await
    }

    /// The sync must fail with these words.
    pub async fn bad_commit(&self, what: &str, flags: &[&str], words: &str) -> Result<()> {
        timed(what, async { fails_with(words, self.sync(flags).await) }).await
    }
}

pub fn fails_with<T>(words: &str, result: Result<T>) -> Result<()> {
    let error = result.err().with_context(|| format!("it succeeded instead of failing with '{words}'"))?;
    ensure!(error.to_string().contains(words), "'{words}' is not in: {error:#}");
    Ok(())
}

async fn timed(what: &str, step: impl Future<Output = Result<()>>) -> Result<()> {
    let start = Instant::now();
    step.await.with_context(|| what.to_owned())?;
    println!("e2e: {what}: {:.0} s", start.elapsed().as_secs_f64());
    Ok(())
}
