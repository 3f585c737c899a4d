//! Exports Prometheus metrics of quotas and their usage.
//!
//! Every member reports the values for the whole cluster, so a query should aggregate them with `max`.

use std::time::Duration;

use holdfast_engine::admin::QuotaUse;
use holdfast_engine::admin::request_reply_pairs::manage;

use crate::monitoring::queue_metrics::escaped;
use crate::threads::event_loop_inbox::Inbox;

/// The other metrics must be served even if the core thread hangs.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Empty if no quota is set.
pub(super) async fn series(inbox: &Inbox) -> String {
    match tokio::time::timeout(TIMEOUT, inbox.ask(None, manage::Quotas {})).await {
        Ok(Ok(Ok(uses))) if !uses.is_empty() => {
            gauge("holdfast_quota_limit", "A quota of a virtual host or a user", &uses, |it| it.limit)
                + &gauge("holdfast_quota_used", "Cluster-wide usage of a quota", &uses, |it| it.used)
        }
        _ => String::new(),
    }
}

fn gauge(name: &str, help: &str, uses: &[QuotaUse], value: fn(&QuotaUse) -> u64) -> String {
    let lines = uses.iter().map(|it| {
        format!(
            "{name}{{{}=\"{}\",quota=\"{}\"}} {}\n",
            it.tenant.kind(),
            escaped(it.tenant.name()),
            it.quota,
            value(it)
        )
    });
    std::iter::once(format!("# HELP {name} {help}.\n# TYPE {name} gauge\n")).chain(lines).collect()
}
