//! Forwards a local port to a pod, through a child process `kubectl port-forward`.

use std::{
    net::{Ipv4Addr, SocketAddr},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, bail};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader, copy, sink},
    process::Child,
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::kube_client::Connection;

const RETRY: Duration = Duration::from_millis(250);

/// One run of `kubectl port-forward`. It ends when the value is dropped.
pub struct Forward {
    pub address: SocketAddr,
    /// Time limit for one call through it.
    pub timeout: Duration,
    child: Child,
}

impl Forward {
    /// Returns when `local` listens. With 0, a free port is taken.
    pub async fn open(connection: &Connection, pod: &str, local: u16, remote: u16) -> Result<Self> {
        // kubectl does not end by itself if the pod's node is silent.
        let limit = connection.request_timeout();
        let opened = timeout(limit, Self::start(connection, pod, local, remote)).await;
        let opened = opened.unwrap_or_else(|_| Err(anyhow!("no response within {limit:?} (--request-timeout)")));
        opened.with_context(|| format!("cannot forward the port {remote} of the pod {pod}"))
    }

    async fn start(connection: &Connection, pod: &str, local: u16, remote: u16) -> Result<Self> {
        let ports = if local == 0 { format!(":{remote}") } else { format!("{local}:{remote}") };
        let mut command = connection.kubectl();
        command.args(["port-forward", "--address=127.0.0.1", &format!("pod/{pod}"), &ports]);
        let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = child.context("cannot start kubectl, which must be in $PATH")?;
        let (out, mut errors) = child.stdout.take().zip(child.stderr.take()).context("kubectl has no output")?;
        let mut lines = BufReader::new(out).lines();
        while let Some(line) = lines.next_line().await? {
            if let Some(port) = listening_port(&line) {
                // kubectl writes a line for each connection, and would stop at a full pipe.
                tokio::spawn(async move { copy(&mut lines.into_inner(), &mut sink()).await });
                tokio::spawn(async move { copy(&mut errors, &mut sink()).await });
                return Ok(Self {
                    address: (Ipv4Addr::LOCALHOST, port).into(),
                    timeout: connection.request_timeout(),
                    child,
                });
            }
        }
        let mut why = String::new();
        errors.read_to_string(&mut why).await?;
        bail!("{}", why.lines().last().unwrap_or("kubectl has ended").trim_start_matches("error: "))
    }

    /// Waits until kubectl ends. It does so at the first connection after the pod has gone.
    pub async fn ended(&mut self) {
        let _ = self.child.wait().await;
    }
}

/// A forward that is opened again at the same address whenever it ends, for a pod that is replaced meanwhile.
pub struct ReconnectingForward {
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl ReconnectingForward {
    pub async fn open(connection: &Connection, pod: &str, remote: u16) -> Result<Self> {
        let mut forward = Forward::open(connection, pod, 0, remote).await?;
        let (address, connection, pod) = (forward.address, connection.clone(), pod.to_owned());
        let task = tokio::spawn(async move {
            loop {
                forward.ended().await;
                sleep(RETRY).await;
                forward = Forward::open(&connection, &pod, address.port(), remote).await.unwrap_or(forward);
            }
        });
        Ok(Self { address, task })
    }

    /// Makes kubectl notice now that its pod was replaced, and not at the next connection.
    pub async fn wake(&self) {
        let _ = tokio::net::TcpStream::connect(self.address).await;
    }
}

impl Drop for ReconnectingForward {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn listening_port(line: &str) -> Option<u16> {
    line.strip_prefix("Forwarding from 127.0.0.1:")?.split(' ').next()?.parse().ok()
}
