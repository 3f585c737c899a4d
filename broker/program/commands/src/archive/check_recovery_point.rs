//! Checks that the backup archive has complete data for the time chosen in a point-in-time restore.
//!
//! It reports the recovery point that is used, and refuses the restore if data is missing, unless `--allow-partial` is
//! given.

use holdfast_admin::NamedQueues;
use holdfast_archive::{Plan, TOLERANCE_MS, time_text};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::MetaMachine;
use holdfast_recovery::restore::queue_names;
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::{Value, json};

use super::{point_text, queues_text};

/// At most this many queues are named in a message or a result.
const NAMED: usize = 20;
/// Kubernetes keeps 4096 bytes of a pod's result.
const NAMES_BYTES: usize = 2500;

/// The first of these names that fit into a result.
pub fn named(all: Vec<String>) -> NamedQueues {
    named_within(all, NAMES_BYTES)
}

pub fn named_within(all: Vec<String>, max_bytes: usize) -> NamedQueues {
    let (count, mut bytes) = (all.len() as u64, 0);
    let fits = |name: &String| {
        bytes += json!(name).to_string().len();
        bytes <= max_bytes
    };
    NamedQueues { count, names: all.into_iter().take(NAMED).take_while(fits).collect() }
}

pub fn described(plan: &Plan) -> String {
    format!("the archive at {}", point_text(plan.point.point, plan.point.time_ms))
}

/// A point, and what it lacks of that which is restored.
pub struct ChosenPoint<'a> {
    plan: &'a Plan,
    behind: NamedQueues,
}

impl<'a> ChosenPoint<'a> {
    /// Only the metadata and the groups that are `wanted` count as behind.
    pub fn new(plan: &'a Plan, meta: &MetaMachine, wanted: impl Fn(RaftGroupId) -> bool) -> Self {
        let behind = plan.behind.iter().copied().filter(|group| *group == RaftGroupId::META || wanted(*group));
        Self { plan, behind: named(queue_names(meta, behind)) }
    }

    fn shortfall(&self) -> Option<String> {
        let is_short = self.plan.short_ms > TOLERANCE_MS;
        let short = is_short.then(|| format!("is {} s before the requested time", self.plan.short_ms.div_ceil(1000)));
        let behind = (self.behind.count > 0).then(|| {
            format!("has an earlier state of {} (Kafka transactions, if any, may be torn)", queues_text(&self.behind))
        });
        short.into_iter().chain(behind).reduce(|short, behind| format!("{short}, and {behind}"))
    }

    /// Refuses a point that falls short, unless that is allowed.
    pub fn accept(self, allow_partial: bool) -> Result<Self, Failure> {
        let Some(shortfall) = self.shortfall().filter(|_| !allow_partial) else { return Ok(self) };
        let exact = self.plan.exact.map(|it| format!(", or restore the exact {}", point_text(it.point, it.time_ms)));
        let remedy = format!("accept that with --allow-partial (allowPartial){}", exact.unwrap_or_default());
        Err(Failure::new(ExitKind::Data, format!("{} {shortfall}", described(self.plan)), remedy))
    }

    /// Adds the point to both forms of a result.
    pub fn add_to(&self, result: &mut Value, in_words: &mut String) {
        result["point"] = json!(self.plan.point.point);
        result["pointTime"] = json!(time_text(self.plan.point.time_ms));
        result["shortSeconds"] = json!(self.plan.short_ms.div_ceil(1000));
        result["queuesBehind"] = json!(self.behind.names);
        result["queuesBehindCount"] = json!(self.behind.count);
        in_words.extend(self.shortfall().map(|shortfall| format!("\nthat point {shortfall}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_names_fit_into_the_result_of_a_pod() {
        let found = named(vec!["\"".repeat(511); 30]);
        assert_eq!((found.count, found.names.len()), (30, 2));
        assert_eq!(named(vec!["/q".into(); 30]).names.len(), NAMED);
    }
}
