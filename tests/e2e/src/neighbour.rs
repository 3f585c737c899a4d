//! Runs another project's controller against the cluster under test, as a process of this machine.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::process::{Child, Command};

use crate::kubernetes::{cached_program, eventually, run};

/// It ends when the value is dropped. Its CRDs stay.
pub struct Neighbour {
    _process: Child,
}

impl Neighbour {
    /// Installs the CRDs of `cert-manager` or `prometheus-operator`, and starts it. Its log is `target/reports/NAME.log`.
    ///
    /// # Errors
    /// If it is not installed, or its CRDs are rejected.
    pub async fn start(name: &str, args: &[&str]) -> Result<Self> {
        let missing = || format!("cannot start {name}: run .ci/install neighbours");
        let crds = format!("--filename={}", cached_program(&format!("bin/{name}-crds.yaml")).display());
        run("kubectl", &["apply", "--server-side", "--force-conflicts", &crds], None).await.with_context(missing)?;
        let wait = ["wait", "--for=condition=Established", &crds];
        eventually("the CRDs are established", Duration::from_secs(60), || run("kubectl", &wait, None)).await?;
        std::fs::create_dir_all("target/reports")?;
        let log = std::fs::File::create(format!("target/reports/{name}.log"))?;
        let mut command = Command::new(cached_program(&format!("bin/{name}")));
        command.args(args).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        Ok(Self { _process: command.spawn().with_context(missing)? })
    }
}
