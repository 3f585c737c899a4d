//! Adds time series of queue lengths and message rates to management API responses, for charts.
//!
//! As in RabbitMQ, the query parameters `lengths_age` and `msg_rates_age` say how far back a series goes, and
//! `lengths_incr` and `msg_rates_incr` set the interval between samples. All are in seconds.

use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{LeaderQueueStats, Sample};
use serde_json::{Value as Json, json};

use crate::Management;
use crate::responses::errors::Refusal;
use crate::responses::pagination::QueryParams;

/// The most samples of one answer: an hour in steps of a second.
const MAX: u64 = 3600;

type Value = fn(&Sample) -> u64;

/// How far back, and how far apart, in milliseconds.
#[derive(Clone, Copy)]
struct Span {
    age_ms: u64,
    step_ms: u64,
}

/// Returns what the query asks for under this name.
fn span(query: &QueryParams, name: &str) -> Result<Option<Span>, Refusal> {
    let part = |part: &str| query.0.get(&format!("{name}_{part}"));
    let (Some(age), Some(step)) = (part("age"), part("incr")) else { return Ok(None) };
    match (age.parse::<u64>(), step.parse::<u64>()) {
        (Ok(age), Ok(step)) if step > 0 && age / step <= MAX => {
            Ok(Some(Span { age_ms: age.saturating_mul(1000), step_ms: step.saturating_mul(1000) }))
        }
        _ => Err(Refusal::bad(format!("`{name}_age` and `{name}_incr` are seconds, with at most {MAX} steps"))),
    }
}

impl Management {
    /// Adds samples to the stats of a queue, or of all queues if `queue` is `None`. Samples of queue lengths go to
    /// `lengths`, and samples of message rates to `stats`. Does nothing if the query asks for no samples.
    pub(crate) async fn add_history(
        &self,
        query: &QueryParams,
        queue: Option<(String, String)>,
        values: &LeaderQueueStats,
        lengths: &mut Json,
        stats: &mut Json,
    ) -> Result<(), Refusal> {
        let (of_lengths, of_stats) = (span(query, "lengths")?, span(query, "msg_rates")?);
        if of_lengths.is_none() && of_stats.is_none() {
            return Ok(());
        }
        let (now_ms, samples) = self.ask(manage::History { queue }).await?;
        if let Some(span) = of_lengths {
            let kinds: [(&str, Value); 3] = [
                ("messages_details", |it| it.ready + it.unacked),
                ("messages_ready_details", |it| it.ready),
                ("messages_unacknowledged_details", |it| it.unacked),
            ];
            for (name, value) in kinds {
                let known: Vec<(u64, u64)> = samples.iter().map(|(at_ms, sample)| (*at_ms, value(sample))).collect();
                lengths[name] = details(&known, span, now_ms);
            }
        }
        if let Some(span) = of_stats {
            let kinds: [(&str, u64, Value); 5] = [
                ("publish_details", values.published.total, |it| it.published),
                ("deliver_get_details", values.delivered.total, |it| it.delivered),
                ("deliver_details", values.delivered.total, |it| it.delivered),
                ("redeliver_details", values.redelivered.total, |it| it.redelivered),
                ("ack_details", values.acknowledged.total, |it| it.acknowledged),
            ];
            for (name, total, value) in kinds {
                let mut found = details(&totals(&samples, total, value), span, now_ms);
                found["rate"] = stats[name]["rate"].take();
                stats[name] = found;
            }
        }
        Ok(())
    }
}

/// Each sample has the growth since the previous one. Computes the total at the time of each sample from the present
/// `total`.
fn totals(samples: &[(u64, Sample)], total: u64, value: Value) -> Vec<(u64, u64)> {
    let mut after = total;
    let mut totals = Vec::with_capacity(samples.len());
    for (at_ms, sample) in samples.iter().rev() {
        totals.push((*at_ms, after));
        after = after.saturating_sub(value(sample));
    }
    totals.reverse();
    totals
}

/// Returns samples at even distances, the newest first, with their averages and rates. `known` has the total at each
/// known time, the oldest first.
fn details(known: &[(u64, u64)], span: Span, now_ms: u64) -> Json {
    let newest = now_ms / span.step_ms * span.step_ms;
    let times = (0..=span.age_ms / span.step_ms).map_while(|step| newest.checked_sub(step * span.step_ms));
    let at = |time: u64| {
        let after = known.partition_point(|(at_ms, _)| *at_ms <= time);
        Some((time, known.get(after.checked_sub(1)?)?.1))
    };
    let samples: Vec<(u64, u64)> = times.map_while(at).collect();
    let growth = |from: Option<&(u64, u64)>| match (from, samples.first()) {
        (Some((then, before)), Some((time, now))) if time > then => {
            (*now as f64 - *before as f64) * 1000.0 / (time - then) as f64
        }
        _ => 0.0,
    };
    let sum: u64 = samples.iter().map(|(_, value)| value).sum();
    json!({
        "avg": sum as f64 / samples.len().max(1) as f64,
        "avg_rate": growth(samples.last()),
        "rate": growth(samples.get(1)),
        "samples": samples.iter().map(|(time, value)| json!({ "sample": value, "timestamp": time })).collect::<Json>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_have_even_distances_and_begin_with_the_newest() {
        let step = |published| Sample { published, ..Sample::default() };
        let samples = [(60_000, step(0)), (120_000, step(10)), (180_000, step(20))];
        let totals = totals(&samples, 100, |it| it.published);
        assert_eq!(totals, [(60_000, 70), (120_000, 80), (180_000, 100)]);
        let found = details(&totals, Span { age_ms: 3_600_000, step_ms: 60_000 }, 185_000);
        let expected = json!([
            {"sample": 100, "timestamp": 180_000}, {"sample": 80, "timestamp": 120_000}, {"sample": 70, "timestamp": 60_000},
        ]);
        assert_eq!(found["samples"], expected);
        assert_eq!((&found["rate"], &found["avg_rate"]), (&json!(20.0 / 60.0), &json!(0.25)));
        let finer = details(&totals, Span { age_ms: 30_000, step_ms: 30_000 }, 155_000);
        assert_eq!(finer["samples"].as_array().map(Vec::len), Some(2));
        assert_eq!(details(&[], Span { age_ms: 1000, step_ms: 1000 }, 5000)["samples"], json!([]));
    }
}
