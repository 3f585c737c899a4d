//! `holdfast-broker reload`: makes the local member read its configuration file again.

use std::time::Duration;

use holdfast_admin::{CallError, Reloaded, calls};
use holdfast_server::config::Config;
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::pre_stop::local_client;

const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns whether the whole file is in effect.
pub async fn reload(config: &Config) -> Result<bool, Failure> {
    let name = &config.member.name;
    let failed = |error| match error {
        CallError::Refused { status: 400, error, hint } => Failure::new(ExitKind::Config, error, hint),
        CallError::Refused { status: 404, .. } => {
            Failure::new(ExitKind::Config, format!("{name} is too old to reload its configuration"), "restart it")
        }
        error => Failure::new(
            ExitKind::Temporary,
            format!("cannot reload the configuration of {name}: {error}"),
            "check that the member runs, and that listeners.admin and tls are as they were at its start",
        ),
    };
    let Reloaded { applied, restart_required } =
        local_client(config)?.request(calls::Reload {}, TIMEOUT).await.map_err(failed)?;
    match applied.is_empty() {
        true => println!(
            "{name}: no live setting has changed in the file that the member was started with (environment variables, \
             such as RUST_LOG, override their keys)"
        ),
        false => println!("{name}: applied {}", applied.join(", ")),
    }
    if !restart_required.is_empty() {
        println!("{name}: restart the member to apply {}", restart_required.join(", "));
    }
    Ok(restart_required.is_empty())
}
