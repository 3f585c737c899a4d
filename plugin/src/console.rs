//! `kubectl holdfast console`: forwards a local port to the management web UI, and shows how to log in.

use std::{
    io::{IsTerminal, stdout},
    net::{Ipv4Addr, TcpListener},
    process::Stdio,
    time::Duration,
};

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{MessageQueueCluster, Names};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;
use tokio::process::Command;

use crate::{
    interrupted,
    kube_client::{Connection, object_name},
    output::{Exit, Output, note, table, warn},
    port_forward::Forward,
    status::{is_ready, is_running},
};

const MANAGEMENT_PORT: u16 = 15672;
const RETRY: Duration = Duration::from_secs(1);

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The port on this machine; 0 is any free one. Default: 15672 if it is free
    #[arg(long)]
    port: Option<u16>,
    /// Do not open a browser
    #[arg(long)]
    no_open: bool,
    /// Do not read or print the default user's name and password
    #[arg(long)]
    no_login: bool,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let (name, names) = (cluster.name_any(), cluster.names());
    let is_enabled = cluster.spec.listeners.management.enabled;
    ensure!(is_enabled, "'{name}' has no console: set spec.listeners.management.enabled to true");
    let mut forward = reach(connection, &names, local_port(arguments.port)?).await?;
    let url = format!("http://{}/", forward.address);
    let serve = async {
        show(connection, output, &cluster, &url, !arguments.no_login).await?;
        if !arguments.no_open && output == Output::Text && stdout().is_terminal() {
            open_browser(&url);
        }
        note("Ctrl-C stops port forwarding.");
        keep(connection, &names, &mut forward).await
    };
    tokio::select! {
        biased;
        () = interrupted() => Ok(Exit::Done),
        failed = serve => failed,
    }
}

fn local_port(asked: Option<u16>) -> Result<u16> {
    let port = asked.unwrap_or(MANAGEMENT_PORT);
    match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
        Ok(_) => Ok(port),
        Err(_) if asked.is_none() => Ok(0),
        Err(error) => Err(anyhow!("cannot listen on the port {port}: {error}; choose another --port")),
    }
}

/// Forwards to the first member that can be reached. One that is not ready may still show why.
async fn reach(connection: &Connection, names: &Names, port: u16) -> Result<Forward> {
    let mut pods: Vec<Pod> = connection.pods(names).await?.into_iter().filter(is_running).collect();
    pods.sort_by_key(|pod| !is_ready(pod));
    let mut failure =
        anyhow!("no member runs; `kubectl holdfast status {} -n {}` says why", names.cluster, names.namespace);
    for pod in pods {
        match Forward::open(connection, &pod.name_any(), port, MANAGEMENT_PORT).await {
            Ok(forward) => return Ok(forward),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Goes to another member whenever the forward ends. It never returns.
async fn keep(connection: &Connection, names: &Names, forward: &mut Forward) -> Result<Exit> {
    let mut is_told = false;
    loop {
        forward.ended().await;
        tokio::time::sleep(RETRY).await;
        match reach(connection, names, forward.address.port()).await {
            Ok(next) => (*forward, is_told) = (next, false),
            Err(_) if is_told => {}
            Err(error) => {
                warn(&format!("port forwarding has stopped, and is retried: {error:#}"));
                is_told = true;
            }
        }
    }
}

async fn show(
    connection: &Connection,
    output: Output,
    cluster: &MessageQueueCluster,
    url: &str,
    login: bool,
) -> Result<()> {
    let (mut value, mut rows) = (json!({ "url": url }), vec![vec!["Console".to_owned(), url.to_owned()]]);
    if login {
        match connection.default_user(cluster).await {
            Ok(user) => {
                (value["username"], value["password"]) = (json!(user.name), json!(user.password));
                rows.extend([vec!["User".into(), user.name], vec!["Password".into(), user.password]]);
            }
            Err(error) => warn(&format!("log in with a user of your own: {error:#}")),
        }
    }
    output.print(&value, &table(&[], rows))
}

/// Without a desktop nothing happens, and the printed address serves.
fn open_browser(url: &str) {
    let program = match std::env::consts::OS {
        "macos" => "open",
        "windows" => "explorer",
        _ if std::env::var_os("DISPLAY").or(std::env::var_os("WAYLAND_DISPLAY")).is_some() => "xdg-open",
        _ => return,
    };
    let mut command = Command::new(program);
    // Ctrl-C must not end the browser.
    #[cfg(unix)]
    command.process_group(0);
    let _ = command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
}
