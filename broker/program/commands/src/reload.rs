//! `holdfast-broker reload`: makes the local member read its configuration file again.

use std::time::Duration;

use holdfast_admin::{CallError, CappedSetting, Reloaded, calls};
use holdfast_server::config::Config;
use holdfast_server::fatal_error::{ExitKind, Failure};

use crate::pre_stop::local_client;
use crate::printing::say;

const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns false if a change needs a restart.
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
    let Reloaded { applied, restart_required, capped } =
        local_client(config)?.request(calls::Reload {}, TIMEOUT).await.map_err(failed)?;
    if !applied.is_empty() {
        say!("{name}: applied {}", applied.join(", "));
    } else if capped.is_empty() {
        say!(
            "{name}: no live setting has changed in the file that the member was started with (environment variables, \
             such as RUST_LOG, override their keys)"
        );
    }
    for CappedSetting { key, in_effect, reason } in capped {
        say!("{name}: {key} is capped at {in_effect}, since {reason}");
    }
    if !restart_required.is_empty() {
        say!("{name}: restart the member to apply {}", restart_required.join(", "));
    }
    Ok(restart_required.is_empty())
}
