//! `holdfast-broker discard-diverged`: tells the local member to discard the replicas whose history conflicts with that
//! of the other members, and to copy them again from those members.

use std::time::Duration;

use holdfast_admin::{CallError, calls};
use holdfast_server::config::Config;
use holdfast_server::fatal_error::{ExitKind, Failure};
use tokio::time::{Instant, sleep};

use crate::cluster_client::RETRY_EVERY;
use crate::pre_stop::local_client;
use crate::printing::say;

const TIMEOUT: Duration = Duration::from_secs(10);

pub async fn discard_diverged(config: &Config) -> Result<(), Failure> {
    let (client, name) = (local_client(config)?, &config.member.name);
    let failed = |error: CallError| {
        let problem = format!("cannot discard the diverged replicas of {name}: {error}");
        Failure::new(ExitKind::Temporary, problem, "check that the member runs, and try again")
    };
    let Some(diverged) = client.request(calls::GetHealth {}, TIMEOUT).await.map_err(failed)?.diverged else {
        say!("{name} has no diverged replicas");
        return Ok(());
    };
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = client.request(calls::DiscardDiverged {}, TIMEOUT).await {
        let CallError::Refused { status: 409, error, hint } = error else { return Err(failed(error)) };
        if Instant::now() >= until {
            return Err(Failure::new(ExitKind::Config, format!("{name}: {error}"), hint));
        }
        // The other members may be starting, or electing a leader.
        sleep(RETRY_EVERY).await;
    }
    say!("{name} discards its replicas of {diverged}, and gets new ones from the other members");
    Ok(())
}
