//! The route that resumes a queue at a limited rate, and warns of what the queue may drop meanwhile.
//!
//! It is not an option of `resume`, because an earlier release would ignore that and deliver at full speed.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::post;
use holdfast_engine::admin::ManagementAction;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_machines::queue::{Overflow, QueueLimits};
use serde::Deserialize;
use serde_json::json;

use crate::request_guards::authentication::Caller;
use crate::{ApiResult, Management, Shared, json as answer, parse};

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/queues/{vhost}/{name}/resume-at-rate", post(resume_at_rate))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RateBody {
    rate: u32,
}

/// A queue that was just given a rate.
struct Backlog {
    ready: u64,
    per_second: u32,
    first_expiry_ms: Option<u64>,
    limits: QueueLimits,
}

impl Backlog {
    fn seconds(&self) -> u64 {
        self.ready.div_ceil(self.per_second.into())
    }

    fn warnings(&self) -> Vec<String> {
        let (seconds, QueueLimits { message_ttl_ms, max_length, max_bytes, overflow, .. }) =
            (self.seconds(), self.limits);
        // A new message waits behind the whole backlog.
        let expiry_ms = self.first_expiry_ms.into_iter().chain(message_ttl_ms).min().filter(|ms| ms / 1_000 < seconds);
        let of_ttl = expiry_ms.map(|ms| {
            format!("The backlog takes {seconds} s, but messages begin to expire in {} s. Raise the rate.", ms / 1_000)
        });
        let fate = if overflow == Overflow::DropHead {
            "its oldest messages are dropped"
        } else {
            "new messages are rejected"
        };
        let of_limit = max_length.or(max_bytes).map(|_| {
            format!("The queue has a length limit. If publishers are faster than this rate and fill it, {fate}.")
        });
        of_ttl.into_iter().chain(of_limit).collect()
    }
}

async fn resume_at_rate(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let (vhosts, RateBody { rate: per_second }) = (caller.sees(&vhost)?, parse(&body)?);
    let (user, queue) = (caller.identity, Some(name.clone()));
    management
        .change(ManagementAction::ResumeAtRate { vhost: vhost.clone(), name: name.clone(), user, per_second })
        .await?;
    let queue = management.queues(vhosts, queue, true).await?.pop();
    let backlog = Backlog {
        ready: queue.as_ref().and_then(|it| it.stats).map_or(0, |stats| stats.ready),
        per_second,
        first_expiry_ms: queue.and_then(|it| it.usage?.delivery_rate?.first_expiry_ms),
        limits: management.ask(manage::QueueLimits { vhost, name }).await?,
    };
    let (messages_ready, seconds) = (backlog.ready, backlog.seconds());
    answer(
        json!({ "rate": per_second, "messages_ready": messages_ready, "seconds": seconds, "warnings": backlog.warnings() }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_warns_of_what_the_queue_may_drop() {
        let none = QueueLimits::default();
        let cases = [
            (None, none, ""),
            (Some(200_000), QueueLimits { message_ttl_ms: Some(300_000), ..none }, ""),
            (Some(20_000), none, "takes 100 s, but messages begin to expire in 20 s"),
            (None, QueueLimits { message_ttl_ms: Some(60_000), ..none }, "expire in 60 s"),
            (None, QueueLimits { max_length: Some(20_000), ..none }, "its oldest messages are dropped"),
            (None, QueueLimits { max_bytes: Some(9), overflow: Overflow::Reject, ..none }, "new messages are rejected"),
        ];
        for (first_expiry_ms, limits, expected) in cases {
            let said = Backlog { ready: 10_000, per_second: 100, first_expiry_ms, limits }.warnings().concat();
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{limits:?}: {said}");
        }
    }
}
