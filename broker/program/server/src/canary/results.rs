//! Keeps the results of the member's periodic self-test (the canary), for its health report and metrics.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use holdfast_admin::{Canary, CanaryState};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

pub(super) enum Outcome {
    Passed(Duration),
    Failed(String),
    Blocked(&'static str),
    Idle(&'static str),
}

pub struct Results {
    last: Mutex<Last>,
    probes: Family<[(&'static str, &'static str); 1], Counter>,
    latency: Histogram,
}

#[derive(Default)]
struct Last {
    report: Canary,
    passing_since: Option<Instant>,
}

impl Default for Results {
    fn default() -> Self {
        let latency = Histogram::new(exponential_buckets(0.000_5, 2.0, 16));
        Self { last: Mutex::default(), probes: Family::default(), latency }
    }
}

impl Results {
    pub(super) fn record(&self, outcome: Outcome) {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::take(&mut *last);
        let failures = before.report.consecutive_failures;
        let (state, message) = match outcome {
            Outcome::Passed(latency) => {
                if failures > 0 {
                    tracing::info!(failures, "the canary passes again");
                }
                let since = *last.passing_since.insert(before.passing_since.unwrap_or_else(Instant::now));
                last.report.passing_ms = since.elapsed().as_millis() as u64;
                last.report.latency_us = Some(latency.as_micros() as u64);
                self.latency.observe(latency.as_secs_f64());
                (CanaryState::Passing, String::new())
            }
            Outcome::Failed(message) => {
                if message != before.report.message {
                    tracing::warn!("the canary fails: {message}");
                }
                last.report.consecutive_failures = failures.saturating_add(1);
                (CanaryState::Failing, message)
            }
            Outcome::Blocked(alarm) => (CanaryState::Blocked, alarm.into()),
            Outcome::Idle(why) => (CanaryState::Idle, why.into()),
        };
        // Each series exists before its first event, which `increase` would otherwise miss.
        for (counted, result) in
            [(CanaryState::Passing, "success"), (CanaryState::Failing, "failure"), (CanaryState::Blocked, "blocked")]
        {
            self.probes.get_or_create(&[("result", result)]).inc_by(u64::from(state == counted));
        }
        (last.report.state, last.report.message) = (state, message);
    }

    pub fn report(&self) -> Canary {
        self.last.lock().unwrap_or_else(PoisonError::into_inner).report.clone()
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("holdfast_canary");
        registry.register("probes", "Probes of the canary, by result", self.probes.clone());
        let help = "Time from the canary's publish until both its confirm and its delivery";
        registry.register_with_unit("latency", help, Unit::Seconds, self.latency.clone());
        if let state @ (CanaryState::Passing | CanaryState::Failing) = self.report().state {
            let success = ConstGauge::new(i64::from(state == CanaryState::Passing));
            registry.register("success", "1 if the last probe passed, 0 if it failed", success);
        }
    }
}
