//! The `rabbitmq-upgrade` commands, such as `await_online_quorum_plus_one`, which scripts and Ansible run before and
//! after restarting a member.

use std::time::Duration;

use holdfast_server::config::Config;
use http::Method;
use tokio::time::Instant;

use super::diagnostics::critical_lines;
use super::{Api, CommandError, CtlArgs, RETRY_AFTER, UNAVAILABLE};
use crate::pre_stop;

/// How long `await_online_quorum_plus_one` waits unless `--timeout` is given.
const WAIT: Duration = Duration::from_secs(120);

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api, config: &Config) -> Result<String, CommandError> {
    let node = config.member.name.as_str();
    let banner = match (args.command.as_str(), args.arguments.as_slice()) {
        ("await_online_quorum_plus_one" | "await_online_synchronized_mirror", []) => {
            let timeout = args.timeout(WAIT);
            await_spare_replicas(node, api, timeout).await?;
            format!("Every queue and the metadata keep their majority if node {node} stops")
        }
        ("drain", []) => {
            let drained = pre_stop::drain(config, api.timeout).await;
            drained.map_err(|failure| CommandError { code: UNAVAILABLE, message: failure.to_string() })?;
            format!("Node {node} leads nothing now. Its clients stay connected until it stops")
        }
        ("revive", []) => {
            api.health().await?;
            format!("Node {node} is in regular operating mode")
        }
        ("post_upgrade", []) => {
            api.call(Method::POST, "rebalance/queues", None).await?;
            "Leaders and replicas are spread evenly all the time: nothing is left to do".to_owned()
        }
        _ => return Err(CommandError::other_arguments(args)),
    };
    Ok(args.progress(&banner))
}

async fn await_spare_replicas(node: &str, api: &Api, timeout: Duration) -> Result<(), CommandError> {
    let until = Instant::now() + timeout;
    loop {
        let judged = api.run_health_check("health/checks/node-is-quorum-critical").await;
        let why = match judged {
            Ok((true, _)) => return Ok(()),
            Ok((false, body)) => critical_lines(node, &body).join("\n"),
            Err(problem) => problem.message,
        };
        if Instant::now() >= until {
            return Err(CommandError { code: UNAVAILABLE, message: format!("timed out:\n{why}") });
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}
