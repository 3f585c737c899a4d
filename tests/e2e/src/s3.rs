//! A real S3 server (MinIO) in the local cluster's network, where pods reach it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::process::{Child, Command};

use crate::kubernetes::{eventually, run};

/// The bucket that `tests/cluster/s3-server` makes.
const BUCKET: &str = "holdfast";
const START: Duration = Duration::from_secs(60);

/// It ends, and its objects are removed, when the value is dropped.
pub struct S3Server {
    address: SocketAddr,
    process: Option<Child>,
    folder: tempfile::TempDir,
}

impl S3Server {
    /// Starts a server with an empty bucket.
    ///
    /// # Errors
    /// Outside the local cluster, or if MinIO is not installed or does not start.
    pub async fn new() -> Result<Self> {
        let ip =
            std::env::var("HOLDFAST_CLUSTER_ADDRESS").context("an S3 server needs the local cluster: use make e2e")?;
        let ip: IpAddr = ip.parse().context("HOLDFAST_CLUSTER_ADDRESS")?;
        let address = TcpListener::bind((ip, 0)).context("find a free port for the S3 server")?.local_addr()?;
        let folder = tempfile::tempdir().context("a directory for the S3 server")?;
        let mut server = Self { address, process: None, folder };
        server.start().await?;
        Ok(server)
    }

    /// Starts it again after [`S3Server::stop`], with the same address, key and objects.
    ///
    /// # Errors
    /// If it does not answer in time. Contains its log.
    pub async fn start(&mut self) -> Result<()> {
        let log = std::fs::File::options().create(true).append(true).open(self.folder.path().join("log"))?;
        let mut command = Command::new("tests/cluster/s3-server");
        command.arg(self.folder.path()).arg(self.address.to_string());
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        self.process = Some(command.spawn().context("start the S3 server")?);
        let health = format!("{}/minio/health/cluster", self.endpoint());
        let args = ["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "3", &health];
        let answered = eventually("the S3 server answers", START, || run("curl", &args, None)).await;
        answered.map(drop).with_context(|| self.log())
    }

    /// Kills it. Connections to its address are then refused.
    ///
    /// # Errors
    /// If it does not run.
    pub async fn stop(&mut self) -> Result<()> {
        Ok(self.process.take().context("the S3 server does not run")?.kill().await?)
    }

    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    #[must_use]
    pub fn url(prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}")
    }

    /// The file with the access key, in lines `NAME=VALUE`.
    #[must_use]
    pub fn credentials(&self) -> PathBuf {
        self.folder.path().join("credentials")
    }

    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    /// The names of all objects. They are read from the server's disk, so that no code of Holdfast has a say.
    ///
    /// # Errors
    /// If a folder cannot be read.
    pub fn objects(&self) -> Result<BTreeSet<PathBuf>> {
        let bucket = self.folder.path().join("data").join(BUCKET);
        let (mut objects, mut folders) = (BTreeSet::new(), vec![PathBuf::new()]);
        while let Some(name) = folders.pop() {
            let folder = bucket.join(&name);
            // MinIO keeps each object as a folder with this file.
            if folder.join("xl.meta").exists() {
                objects.insert(name);
                continue;
            }
            for entry in std::fs::read_dir(&folder).with_context(|| format!("read {}", folder.display()))? {
                folders.push(Path::join(&name, entry?.file_name()));
            }
        }
        Ok(objects)
    }
}
