//! Starts `holdfast-broker`. Each `command` here runs that binary, perhaps through a wrapper such as `unshare`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;

const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(20);

/// The file `dev.json`.
#[derive(Deserialize)]
pub struct Description {
    pub members: Vec<DevMember>,
    pub tls: AdminFiles,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DevMember {
    pub name: String,
    pub pid: Option<i32>,
    pub amqp: SocketAddr,
    pub admin: SocketAddr,
    pub management: SocketAddr,
    pub http: SocketAddr,
    pub config: PathBuf,
    pub data_dir: PathBuf,
}

/// What a client of the admin API needs.
#[derive(Deserialize)]
pub struct AdminFiles {
    pub ca: PathBuf,
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// A running `holdfast-broker dev`. Dropping it shuts its members down gracefully.
pub struct Dev {
    pub process: Child,
    /// Where this process finds the data directory.
    pub dir: PathBuf,
}

impl Dev {
    /// Starts a cluster in `dir`, on free ports unless `args` has `--port`.
    pub fn spawn(command: &mut Command, dir: &Path, args: &[&str]) -> Result<Self> {
        command.args(["dev", "--data-dir"]).arg(dir).args(args);
        if !args.contains(&"--port") {
            command.args(["--port", "0"]);
        }
        Ok(Self { process: command.stdin(Stdio::null()).spawn().context("cannot start dev")?, dir: dir.into() })
    }

    /// Waits until all members are ready.
    pub async fn ready(&mut self) -> Result<Description> {
        let end = Instant::now() + START_TIMEOUT;
        loop {
            if let Some(status) = self.process.try_wait()? {
                bail!("dev ended while it was starting: {status}");
            }
            match self.description() {
                Ok(description) => return Ok(description),
                Err(error) => ensure!(Instant::now() < end, "dev was not ready within {START_TIMEOUT:?}: {error:#}"),
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The cluster in its present state.
    pub fn description(&self) -> Result<Description> {
        Ok(serde_json::from_slice(&std::fs::read(self.dir.join("dev.json")).context("cannot read dev.json")?)?)
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            let _ = kill_process(Pid::from_child(&self.process), Signal::TERM);
            let _ = self.process.wait();
        }
    }
}

/// Makes `command` run one member, which logs warnings and ends with its parent.
pub fn member(mut command: Command, config: &Path) -> Command {
    command.args(["run", "--with-parent", "--config"]).arg(config).env("RUST_LOG", "warn").stdin(Stdio::null());
    command
}
