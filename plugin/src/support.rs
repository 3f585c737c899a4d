//! `kubectl holdfast support`: writes a support bundle with a cluster's Kubernetes objects, Events, logs and health
//! reports.
//!
//! It reads no Secret but the certificate for the admin API, and no route that has messages, users or definitions. All
//! that goes into the bundle is [redacted](redact). What cannot be read is noted, and the rest is still collected.

mod bundle;
mod health;
mod logs;
mod objects;
mod redact;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use holdfast::api::v1alpha1::Names;
use jiff::Timestamp;
use kube::ResourceExt as _;

use self::bundle::Bundle;
use crate::kube_client::{Connection, object_name};
use crate::kubectl_flags;
use crate::output::{Exit, Output, note};

#[derive(Args)]
pub struct Arguments {
    /// The cluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The file to write, which must not exist. Default: holdfast-support-CLUSTER-TIME.tar.gz
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// Maximum lines from the end of each log
    #[arg(long, value_name = "LINES", default_value_t = 10_000, value_parser = value_parser!(i64).range(1..=1_000_000))]
    tail: i64,
    /// Only log lines newer than this, such as 2h
    #[arg(long, value_name = "TIME", value_parser = kubectl_flags::duration)]
    since: Option<Duration>,
    /// The operator's namespace. Default: all namespaces are searched
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    operator_namespace: Option<String>,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    // With a name, the object need not be there or readable: what is left of a cluster may explain why.
    let cluster = match arguments.cluster {
        Some(name) => name,
        None => connection.cluster(None).await?.name_any(),
    };
    let (names, now) = (Names { cluster, namespace: connection.namespace.clone() }, Timestamp::now());
    let folder = format!("holdfast-support-{}-{}", names.cluster, now.strftime("%Y%m%dT%H%M%SZ"));
    let file = arguments.file.unwrap_or_else(|| format!("{folder}.tar.gz").into());
    ensure!(!file.exists(), "{} exists: remove it, or name another with --file", file.display());

    note("Reading objects and Events.");
    let mut bundle = Bundle::new(&names, now);
    let mut pods = objects::of_the_cluster(connection, &names, &mut bundle).await?;
    let members = health::members(&names, &pods);
    pods.extend(objects::of_the_operator(connection, arguments.operator_namespace.as_deref(), &mut bundle).await);

    note("Reading logs and health.");
    let part = logs::LogLimits { lines: arguments.tail, since: arguments.since };
    let (logs, health) = tokio::join!(logs::read(connection, &pods, part), health::read(connection, &names, &members));
    for (path, found) in logs.into_iter().chain(health) {
        bundle.add(path, found);
    }
    let summary = bundle.write(&file, &folder)?;
    output.print(&summary, &summary.text())?;
    Ok(Exit::Done)
}
