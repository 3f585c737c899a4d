//! Command-line options that select the source of a restore: copies of a backup's files, or an archive.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use holdfast_engine::backup::Manifest;
use holdfast_server::backup::open_backup_files::read_manifest;
use holdfast_server::fatal_error::Failure;

use crate::archive::options::{StoreArgs, TargetArgs};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("origin").args(["manifest", "archive"]).required(true))]
pub struct OriginArgs {
    /// The backup's manifest.json.
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with_all = ["StoreArgs", "TargetArgs"])]
    manifest: Option<PathBuf>,
    /// The SHA-256 of the manifest, as returned with the barrier.
    #[arg(long, value_name = "HEX", conflicts_with = "archive")]
    manifest_sha256: Option<String>,
    /// A copy of a member's data directory, or of its hold. Give copies that together have every queue that is
    /// restored. If the cluster had three members, and each queue three replicas, any two copies do.
    #[arg(long = "from", value_name = "DIR", conflicts_with = "archive")]
    pub from: Vec<PathBuf>,
    /// Read this archive instead of copies: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX,
    /// or a directory. Nothing is written to it.
    #[arg(long, value_name = "URL")]
    pub archive: Option<String>,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub store: StoreArgs,
}

impl OriginArgs {
    /// The manifest and its bytes. There is one unless there is an archive.
    pub fn manifest(&self) -> Result<(Manifest, Vec<u8>), Failure> {
        read_manifest(&self.manifest.clone().unwrap_or_default(), self.manifest_sha256.as_deref())
    }
}
