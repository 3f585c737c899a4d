//! Counts the messages that this member has delivered from each stream. Each member counts for itself, because
//! deliveries do not pass through the stream's leader.

use holdfast_machines::queue::Meter;

use crate::stats::{Rate, ReaderCounts, Sample};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StreamTraffic {
    pub(crate) delivered: Meter,
    pub(crate) redelivered: Meter,
    pub(crate) acknowledged: Meter,
}

impl StreamTraffic {
    pub(crate) fn count_deliveries(&mut self, count: u64, are_repeated: bool, now_ms: u64) {
        self.delivered.add(count, now_ms);
        self.redelivered.add(if are_repeated { count } else { 0 }, now_ms);
    }

    /// Without the number of consumers.
    pub(crate) fn counts(&self, now_ms: u64) -> ReaderCounts {
        let [delivered, redelivered, acknowledged] =
            [&self.delivered, &self.redelivered, &self.acknowledged].map(|meter| Rate::of(meter, now_ms));
        ReaderCounts { consumers: 0, delivered, redelivered, acknowledged }
    }

    pub(crate) fn totals(&self) -> Sample {
        let Self { delivered, redelivered, acknowledged } = self;
        Sample {
            delivered: delivered.total,
            redelivered: redelivered.total,
            acknowledged: acknowledged.total,
            ..Sample::default()
        }
    }
}
