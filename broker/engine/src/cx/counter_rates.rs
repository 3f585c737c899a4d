//! Computes rates from some of this member's counters by sampling them periodically.
//!
//! Sampling happens at each timer tick, so that counting an event costs only an addition.

use holdfast_machines::queue::Meter;

use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::stats::{MemberCounters, MemberResources, Rate};

const COUNTERS: usize = 11;

#[derive(Default)]
pub(crate) struct CounterRates([Meter; COUNTERS]);

fn totals(metrics: &Metrics) -> [u64; COUNTERS] {
    [
        metrics.connections_opened,
        metrics.connections_closed,
        metrics.channels_opened,
        metrics.channels_closed,
        metrics.queues_declared,
        metrics.queues_created,
        metrics.queues_deleted,
        metrics.confirmed,
        metrics.returned,
        metrics.dropped,
        metrics.deliveries.got_empty,
    ]
}

impl Cx {
    pub(crate) fn tick_rates(&mut self) {
        self.user_activity.tick(self.now);
        for (meter, total) in self.rates.0.iter_mut().zip(totals(&self.metrics)) {
            meter.add(total.saturating_sub(meter.total), self.wall_ms);
        }
    }

    pub(crate) fn counters(&mut self) -> MemberCounters {
        self.tick_rates();
        let [
            connections_opened,
            connections_closed,
            channels_opened,
            channels_closed,
            queues_declared,
            queues_created,
            queues_deleted,
            confirmed,
            returned,
            dropped,
            got_empty,
        ] = self.rates.0.map(|meter| Rate::of(&meter, self.wall_ms));
        MemberCounters {
            uptime_ms: self.now.since(self.started).as_millis() as u64,
            resources: Some(MemberResources {
                max_connections: self.config.budgets.connections as u64,
                process: self.process,
            }),
            connections_opened,
            connections_closed,
            channels_opened,
            channels_closed,
            queues_declared,
            queues_created,
            queues_deleted,
            confirmed,
            returned,
            dropped,
            got_empty,
        }
    }
}
