//! `holdfast-broker pre-stop`, the pod's preStop hook: transfers the member's Raft leaderships, and keeps the member
//! serving while Kubernetes removes the pod from its Services.
//!
//! The hook has a time limit, and never prevents the pod from terminating.

use std::time::{Duration, Instant};

use holdfast_admin::{AdminClient, Drain, calls};
use holdfast_server::config::{Config, host_and_port};
use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::network::listen::local_address;
use holdfast_server::security::tls::Certificates;

use crate::printing::say;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

/// When a pod is deleted, Kubernetes runs this command, and at the same time removes the pod from its Services. Until
/// every node has noticed the removal, new connections still arrive at this member, and would fail if it had stopped.
/// So this takes at least `serve_for`, during which the member serves clients.
pub async fn pre_stop(config: &Config, timeout: Duration, serve_for: Duration) -> Result<(), Failure> {
    let transfer = async {
        let health = local_client(config)?.request(calls::GetHealth {}, HEALTH_TIMEOUT).await;
        if health.is_ok_and(|health| health.members.len() == 1) {
            return Ok(());
        }
        // This is no failure: a queue may have one replica, or all members may stop together.
        if !transfer_leaders(config, timeout).await? {
            say!("some leaderships remain, since no other member has taken them over");
        }
        Ok(())
    };
    tokio::join!(transfer, tokio::time::sleep(serve_for)).0
}

/// Fails unless the local member leads nothing within `timeout`.
pub(crate) async fn drain(config: &Config, timeout: Duration) -> Result<(), Failure> {
    transfer_leaders(config, timeout).await?.then_some(()).ok_or_else(|| unfinished("leaderships remain"))
}

/// Asks the local member to drain, until it leads nothing or `timeout` is over, and returns whether it leads nothing.
/// While it drains, the member accepts no leaderships.
async fn transfer_leaders(config: &Config, timeout: Duration) -> Result<bool, Failure> {
    let until = Instant::now() + timeout;
    let client = local_client(config)?;
    loop {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(false);
        }
        let body = Drain { deadline_ms: left.as_millis() as u64 };
        match client.request(calls::DrainLeaders { body }, left + Duration::from_secs(1)).await {
            Ok(answer) if answer.remaining == 0 => return Ok(true),
            Ok(_) => {}
            Err(error) => return Err(unfinished(&error.to_string())),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Returns a client for the admin API of the local member. `config` is that member's configuration.
pub(crate) fn local_client(config: &Config) -> Result<AdminClient, Failure> {
    let off = || Failure::new(ExitKind::Config, "listeners.admin is off", "this command needs the admin listener");
    let listens = config.listeners.admin.address().ok_or_else(off)?;
    let (host, _) = host_and_port(&config.advertise.peer).unwrap_or_default();
    Ok(AdminClient::at(local_address(listens), host, Certificates::load(&config.tls)?.client()?))
}

fn unfinished(why: &str) -> Failure {
    Failure::new(
        ExitKind::Temporary,
        format!("not all leaderships were handed over: {why}"),
        "nothing: the other members elect leaders when this one ends",
    )
}
