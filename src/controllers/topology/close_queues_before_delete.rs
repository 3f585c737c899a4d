//! Makes queues reject publishes while the operator counts their messages and deletes them, so that no newly confirmed
//! message is lost.

use std::time::Duration;

use holdfast_admin::percent_encoded;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    kinds::{Request, Routes},
    management_client::Cluster,
};
use crate::{
    broker_admin::AdminError,
    reconciler::{Context, Error, elapsed},
};

/// The first machine version that can close queues.
const MACHINE_VERSION: u32 = 10;
/// Brokers reopen the queues after a minute. The rest of it is for a request that is under way.
const USABLE_FOR: Duration = Duration::from_secs(25);

pub(super) enum Queues<'a> {
    /// Also those that are declared meanwhile.
    All,
    Named(Vec<&'a str>),
}

#[must_use = "publishers are rejected until it is reopened"]
pub(super) struct Closed {
    path: String,
    /// None if nothing was closed.
    since: Option<Timestamp>,
}

impl Closed {
    /// Older brokers close nothing. Only `if-empty` guards their deletions.
    pub async fn new(ctx: &Context, cluster: &Cluster, vhost: &str, queues: Queues<'_>) -> Result<Self, Error> {
        let mut closed = Self { path: format!("/v1/closed-queues/{}", percent_encoded(vhost)), since: None };
        let body = match queues {
            _ if cluster.machine_version < MACHINE_VERSION => return Ok(closed),
            Queues::Named(names) if names.is_empty() => return Ok(closed),
            Queues::Named(names) => json!({ "queues": names }),
            Queues::All => json!({ "all": true }),
        };
        let since = (ctx.clock)();
        cluster.send(ctx, &Request::put(closed.path.clone(), body), None).await?;
        closed.since = Some(since);
        Ok(closed)
    }

    pub fn is_any(&self) -> bool {
        self.since.is_some()
    }

    pub fn has_run_out(&self, ctx: &Context) -> bool {
        self.since.is_some_and(|since| elapsed(since, (ctx.clock)()) >= USABLE_FOR)
    }

    pub async fn reopen(self, ctx: &Context, cluster: &Cluster) {
        if self.is_any()
            && let Err(error) = cluster.send(ctx, &Request::delete(self.path), None).await
        {
            tracing::warn!("cannot reopen queues, which the brokers will do within a minute: {error}");
        }
    }
}

/// The queues of a virtual host with their counts, for [`Routes`].
pub(super) async fn count(ctx: &Context, cluster: &Cluster, vhost: &str) -> Result<Vec<Value>, Error> {
    match cluster.get_json(ctx, &Routes::path(vhost)).await {
        Err(AdminError::Refused { status: 404, .. }) => Ok(Vec::new()),
        response => Ok(response?),
    }
}
