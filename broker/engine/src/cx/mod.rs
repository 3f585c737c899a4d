//! Defines `Cx`, the context passed to every event handler in the broker's core.
//!
//! It holds the time, the configuration, the budgets, the handlers' outputs, counters and random numbers.

pub(crate) mod config;
mod counter_rates;
pub(crate) mod latencies;
pub(crate) mod memory_budgets;
pub(crate) mod metrics;
pub(crate) mod rng;
mod stream_delivery_counts;
mod user_activity;

use std::collections::{BTreeMap, VecDeque};

use holdfast_journal::Batch;
use holdfast_machines::ids::QueueId;
use holdfast_machines::queue::Meter;
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::ConcurrencyWindow;

use crate::io::{Event, Output, Severity};
use crate::log_subject::Subject;
use config::MemberConfig;
use counter_rates::CounterRates;
use latencies::RecentLatency;
use metrics::Metrics;
use rng::Rng;
use stream_delivery_counts::StreamTraffic;
use user_activity::UserActivity;

/// From one tick of a member to the next, unless that is late.
pub(crate) const TICK: Duration = Duration::from_millis(50);

pub(crate) struct Cx {
    pub(crate) config: MemberConfig,
    pub(crate) now: Instant,
    /// This member's own clock, in milliseconds since 1970. It may be wrong, so the time of queues is another one
    /// ([`crate::cluster::time::clocks`]).
    pub(crate) wall_ms: u64,
    /// When `wall_ms` was read.
    pub(crate) wall_read: Instant,
    pub(crate) rng: Rng,
    pub(crate) outputs: VecDeque<Output>,
    pub(crate) metrics: Metrics,
    rates: CounterRates,
    pub(crate) commit_latency: RecentLatency,
    pub(crate) user_activity: UserActivity,
    pub(crate) process: Option<crate::stats::ProcessStats>,
    pub(crate) stream_traffic: BTreeMap<QueueId, StreamTraffic>,
    pub(crate) started: Instant,
    /// For how many milliseconds this member did not do what was due, because its process got no processor time or was
    /// busy with one thing.
    pub(crate) still_ms: Meter,
    /// See [`Member::set_client_delay`](crate::Member::set_client_delay).
    pub(crate) client_delay: Duration,
    /// How much a round may take on. It shrinks while ticks are late.
    pub(crate) window: ConcurrencyWindow,
    /// How many logins may be under way, and how many idle groups may be woken for one purpose.
    pub(crate) concurrency: ConcurrencyWindow,
    /// The journal was told that it may use the files of dead segments again.
    pub(crate) reuses_segments: bool,
}

impl Cx {
    pub(crate) fn new(config: MemberConfig, seed: u64, now: Instant, wall_ms: u64) -> Self {
        let (outputs, metrics) = (VecDeque::new(), Metrics::default());
        Self {
            client_delay: Duration::ZERO,
            window: ConcurrencyWindow::new(config.replication.window),
            concurrency: ConcurrencyWindow::new(config.replication.window),
            config,
            now,
            wall_ms,
            wall_read: now,
            rng: Rng::new(seed),
            outputs,
            metrics,
            rates: CounterRates::default(),
            commit_latency: RecentLatency::default(),
            user_activity: UserActivity::default(),
            process: None,
            stream_traffic: BTreeMap::new(),
            started: now,
            still_ms: Meter::default(),
            reuses_segments: false,
        }
    }

    pub(crate) fn event(&mut self, severity: Severity, text: String) {
        self.event_about(Subject::default(), severity, text);
    }

    pub(crate) fn event_about(&mut self, subject: impl Into<Subject>, severity: Severity, text: impl Into<String>) {
        let (subject, text) = (subject.into(), text.into());
        self.outputs.push_back(Output::Event(Event { subject, severity, text }));
    }

    pub(crate) fn write(&mut self, batch: Batch) {
        self.outputs.push_back(Output::Journal(batch));
    }
}
