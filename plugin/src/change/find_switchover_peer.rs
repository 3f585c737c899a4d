//! Finds a primary cluster's standby, or a standby's primary, for the `switchover` and `demote` commands.
//!
//! The two usually run in different Kubernetes clusters.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::MessageQueueCluster;
use kube::ResourceExt;

use crate::kube_client::{Connection, object_name};

#[derive(Args)]
#[group(required = true, multiple = true)]
pub struct Peer {
    /// The other cluster. Default: the only MessageQueueCluster in its namespace
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    peer: Option<String>,
    /// The kubeconfig's context of the other cluster. Default: the same
    #[arg(long, value_name = "NAME")]
    peer_context: Option<String>,
    /// Its namespace. Default: that of -n, or else of its context
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    peer_namespace: Option<String>,
    /// Its kubeconfig file. Default: the same
    #[arg(long, value_name = "FILE")]
    peer_kubeconfig: Option<PathBuf>,
}

impl Peer {
    pub async fn find(
        &self,
        here: &Connection,
        own: &MessageQueueCluster,
    ) -> Result<(Connection, MessageQueueCluster)> {
        let mut flags = here.flags.for_other_context(self.peer_kubeconfig.clone(), self.peer_context.clone());
        flags.namespace = self.peer_namespace.clone().or(flags.namespace);
        let there = Connection::open(&flags).await.context("cannot reach the peer")?;
        let peer = there.cluster(self.peer.as_deref()).await.context("cannot find the peer")?;
        ensure!(peer.uid() != own.uid(), "the peer is '{}' itself: name the other cluster", own.name_any());
        Ok((there, peer))
    }
}
