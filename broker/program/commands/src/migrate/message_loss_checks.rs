//! Postpones the migration of a queue's messages if the destination queue would drop some, for example because of a
//! length limit.
//!
//! A check also fails if the statistics that it needs are missing.

use super::formatting::{counted, grouped};
use super::queue_info::Queue;

const READY: &str = "messages_ready";
const READY_BYTES: &str = "message_bytes_ready";

/// Why a queue's turn cannot begin now.
#[derive(Debug)]
pub enum Postponement {
    /// Only consumers in Holdfast can end it.
    NeedsConsumer(String),
    /// A statistic is missing or stale, and may still arrive.
    Unknown(String),
}

/// The settings by which `new` drops messages that `old` keeps. Length limits are left to [`reason_to_postpone`].
pub fn stricter_settings(old: &Queue, new: &Queue) -> Vec<&'static str> {
    let is_lower = |key: &&str| new.limit(key).is_some_and(|new| old.limit(key).is_none_or(|old| new < old));
    let has_dead_letters = old.setting("dead-letter-exchange").is_some();
    let is_rerouted = |key: &&str| has_dead_letters && old.setting(key) != new.setting(key);
    let lower = ["message-ttl", "expires", "delivery-limit"].into_iter().filter(is_lower);
    lower.chain(["dead-letter-exchange", "dead-letter-routing-key"].into_iter().filter(is_rerouted)).collect()
}

/// Whether [`reason_to_postpone`] needs stats that RabbitMQ refreshes only every few seconds.
pub fn needs_slow_stats(old: &Queue, new: &Queue) -> bool {
    new.limit("max-length-bytes").is_some() || new.limit("max-length").is_some() && old.kind() != "classic"
}

/// Says why the messages of `old` cannot move into `new` now. `statistics` is `old` in RabbitMQ's statistics, which
/// alone have its size.
pub fn reason_to_postpone(old: &Queue, statistics: &Queue, new: &Queue, accepts_loss: bool) -> Option<Postponement> {
    let has_consumers = new.fresh_count("consumers").is_some_and(|count| count > 0);
    if new.limit("expires").is_some() && !has_consumers && !accepts_loss {
        let cause = "it has no consumer in Holdfast, and would expire there with its messages; start a consumer, or \
                     use --accept-loss";
        return Some(Postponement::NeedsConsumer(cause.to_owned()));
    }
    // A full queue would push messages out, or dead-letter a copy at each of the shovel's attempts. If it only rejects
    // them, the shovel can wait for its consumers.
    if has_consumers && new.setting("overflow").is_some_and(|overflow| overflow == "reject-publish") {
        return None;
    }
    let bytes = statistics.fresh_count(READY_BYTES).filter(|_| statistics.count(READY) == old.count(READY));
    // Only `drop-head` never lets a queue exceed its limit.
    let keeps_limits = statistics.setting("overflow").is_none_or(|overflow| overflow == "drop-head");
    let limits =
        [("max-length", READY, old.fresh_count(READY), "message"), ("max-length-bytes", READY_BYTES, bytes, "byte")];
    limits.into_iter().find_map(|(key, count, coming, unit)| {
        let (limit, there) = (new.limit(key)?, new.fresh_count(count));
        let at_most = coming.or(statistics.limit(key).filter(|_| keeps_limits));
        if at_most.zip(there).is_some_and(|(coming, there)| coming.saturating_add(there) <= limit) {
            return None;
        }
        let limit = format!("its {key} in Holdfast is {}", grouped(limit));
        let why = match (coming, there) {
            (Some(coming), Some(there)) => {
                let (coming, there) = (counted(coming, unit), grouped(there));
                let cause =
                    format!("full: {limit}, it has {there}, and {coming} would come; consume them, or raise the limit");
                return Some(Postponement::NeedsConsumer(cause));
            }
            _ if accepts_loss => return None,
            (_, None) => "Holdfast has no current count of it; check its replicas",
            _ if statistics.count(count).is_some() => "RabbitMQ's statistics of it are stale; pause its clients there",
            _ => "RabbitMQ does not report its size; set management_agent.disable_metrics_collector = false there",
        };
        Some(Postponement::Unknown(format!("may not fit: {limit}, and {why}, or use --accept-loss")))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn messages_wait_until_they_fit_and_stay() {
        let old = Queue(json!({ READY: 6, READY_BYTES: 600 }));
        let cases = [
            (json!({}), 0, true),
            (json!({ "x-max-length": 10 }), 0, true),
            (json!({ "x-max-length": 9 }), 1, false),
            (json!({ "x-max-length-bytes": 999 }), 0, false),
            (json!({ "x-max-length-bytes": 1000 }), 0, true),
            (json!({ "x-max-length": 9, "x-overflow": "reject-publish" }), 0, false),
            (json!({ "x-max-length": 9, "x-overflow": "reject-publish" }), 1, true),
            (json!({ "x-max-length": 9, "x-overflow": "reject-publish-dlx" }), 1, false),
            (json!({ "x-expires": 9 }), 0, false),
            (json!({ "x-expires": 9 }), 1, true),
        ];
        for (arguments, consumers, moves) in cases {
            let new = Queue(json!({ "arguments": arguments, "consumers": consumers, READY: 4, READY_BYTES: 400 }));
            assert_eq!(reason_to_postpone(&old, &old, &new, false).is_none(), moves, "{arguments} {consumers}");
            assert_eq!(
                reason_to_postpone(&old, &old, &new, true).is_none(),
                moves || new.limit("expires").is_some(),
                "{arguments}"
            );
        }
    }

    #[test]
    fn an_unknown_or_stale_figure_holds_a_queue_back_unless_the_loss_is_accepted() {
        let (old, limit) = (Queue(json!({ READY: 6 })), json!({ "x-max-length-bytes": 1000 }));
        let (fresh, empty) = (json!({ READY: 6, READY_BYTES: 6 }), json!({ READY_BYTES: 0 }));
        let rejecting = json!({ "x-max-length-bytes": 1000, "x-overflow": "reject-publish" });
        let cases = [
            (json!({}), empty.clone(), "does not report"),
            (json!({ READY: 0, READY_BYTES: 0 }), empty.clone(), "stale"),
            (fresh.clone(), json!({}), "no current count"),
            (fresh, json!({ READY_BYTES: 0, "stale_since_ms": 1 }), "no current count"),
            (json!({ "arguments": limit }), json!({ READY_BYTES: 1 }), "does not report"),
            (json!({ "arguments": rejecting }), empty.clone(), "does not report"),
            (json!({ "arguments": limit }), empty, "None"),
        ];
        for (statistics, mut new, expected) in cases {
            new["arguments"] = limit.clone();
            let (statistics, new) = (Queue(statistics), Queue(new));
            let found = format!("{:?}", reason_to_postpone(&old, &statistics, &new, false));
            assert!(found.contains(expected), "{statistics:?} {new:?}: {found}");
            assert!(reason_to_postpone(&old, &statistics, &new, true).is_none());
        }
    }
}
