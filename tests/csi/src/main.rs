//! `holdfast-csi`: the storage driver of the local test cluster. It can tear or damage VolumeSnapshots on request.

mod btrfs_pool;
mod controller;
mod grpc;
mod identity;
mod mounts;
mod node;
mod protocol;
mod provisioner;
mod snapshot_faults;
mod snapshots;
mod torn_copy;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use clap::Parser;
use kube::Client;
use tokio::signal::unix::{SignalKind, signal};

use crate::btrfs_pool::Pool;
use crate::controller::Controller;
use crate::grpc::{Methods, listen, serve};
use crate::node::Node;
use crate::snapshot_faults::ControlFile;

/// The driver's name in Kubernetes.
const DRIVER: &str = "csi.holdfast.dev";
/// A volume belongs to the zone of the node that it was created for.
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Parser)]
#[command(about = "The CSI driver of Holdfast's local test cluster")]
struct Arguments {
    /// The socket on which CSI is served.
    #[arg(long)]
    socket: PathBuf,
    /// The mounted btrfs file system that holds volumes and snapshots.
    #[arg(long)]
    pool: PathBuf,
    /// Serve as the controller; one process only.
    #[arg(long)]
    controller: bool,
    /// Also create and delete PersistentVolumes, at the API server of KUBECONFIG.
    #[arg(long, requires = "controller")]
    provision: bool,
    /// A JSON file with snapshot parameters that override those of every class while it exists.
    #[arg(long, requires = "controller")]
    control_file: Option<PathBuf>,
    /// Serve as this node.
    #[arg(long, requires = "zone")]
    node: Option<String>,
    /// The node's zone.
    #[arg(long)]
    zone: Option<String>,
    /// A socket in kubelet's folder `plugins_registry`, through which kubelet finds the driver. Its name must contain
    /// an `@`: kubelet uses the path as the authority of its call, and slashes are allowed there only before an `@`.
    #[arg(long, requires = "node")]
    registration: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env();
    let filter = filter.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("warn,holdfast_csi=info"));
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_writer(std::io::stderr).init();
    match run(Arguments::parse()).await {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("stopping: {error:#}");
            std::process::ExitCode::FAILURE
        }
    }
}

async fn run(arguments: Arguments) -> Result<()> {
    let pool = Pool::open(&arguments.pool).await?;
    let mut methods = identity::methods(Methods::default());
    if arguments.controller {
        let controller = Controller::new(pool.clone(), ControlFile(arguments.control_file));
        controller.resume_copies().await.context("resume interrupted copies")?;
        methods = controller.methods(methods);
        if arguments.provision {
            let _ = rustls::crypto::ring::default_provider().install_default();
            let client = Client::try_default().await.context("reach the API server of KUBECONFIG")?;
            tokio::spawn(provisioner::run(client, controller));
        }
    }
    if let (Some(name), Some(zone)) = (arguments.node, arguments.zone) {
        methods = Arc::new(Node { name, zone, pool }).methods(methods);
    }
    tokio::spawn(serve(listen(&arguments.socket)?, Arc::new(methods)));
    // Created last, since kubelet calls the driver as soon as this socket exists.
    if let Some(socket) = &arguments.registration {
        tokio::spawn(serve(listen(socket)?, Arc::new(node::registration(&arguments.socket))));
    }
    let mut stop = signal(SignalKind::terminate()).context("listen for SIGTERM")?;
    tokio::select! {
        _ = stop.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(())
}
