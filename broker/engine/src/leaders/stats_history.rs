//! Keeps the last hour of stats of the queues that this member leads, for charts.
//!
//! They are kept in memory only.

use std::collections::{BTreeMap, VecDeque};

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::queue::QueueMachine;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::stats::Sample;

const KEPT_MS: u64 = 3_600_000;
/// How often the sums of all queues are recorded.
const SUMS_STEP_MS: u64 = 10_000;
/// How often each queue is recorded; a multiple of [`SUMS_STEP_MS`].
const QUEUE_STEP_MS: u64 = 60_000;

/// Steps in a row with the same stats. Most queues do nothing most of the time.
#[derive(Clone, Copy, Debug)]
struct Run {
    /// Numbers of steps since 1970; `last` is inclusive.
    first: u32,
    last: u32,
    ready: u32,
    unacked: u32,
    /// Messages that were published, delivered, redelivered and acknowledged in each step.
    moved: [u32; 4],
}

/// The recorded steps of a queue, or of all queues together.
#[derive(Clone, Debug, Default)]
struct TimeSeries {
    runs: VecDeque<Run>,
    /// The counters at the last step.
    counters: [u64; 4],
}

fn saturate(count: u64) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

fn counters(sample: &Sample) -> [u64; 4] {
    [sample.published, sample.delivered, sample.redelivered, sample.acknowledged]
}

impl TimeSeries {
    /// For counters that were 0 at the step before this one. Without that step, their first growth would be missing.
    fn from_zero(step: u32) -> TimeSeries {
        let mut line = TimeSeries::default();
        line.record(step.saturating_sub(1), &Sample::default(), 1);
        line
    }

    /// What has happened since the last step. The counters of `now` are totals.
    fn moved_until(&self, now: &Sample) -> [u32; 4] {
        let now = counters(now);
        std::array::from_fn(|at| saturate(now[at].saturating_sub(self.counters[at])))
    }

    /// Records the present stats. The counters of `sample` are totals.
    fn record(&mut self, step: u32, sample: &Sample, max_steps: u32) {
        let since_last = self.moved_until(sample);
        self.counters = counters(sample);
        let last = self.runs.back_mut();
        if last.as_ref().is_some_and(|last| last.last >= step) {
            return; // The clock was set back.
        }
        // After a gap, do not count the difference. Another member may have recorded it while it led the queue.
        let follows = last.as_ref().is_some_and(|last| last.last + 1 == step);
        let moved = if follows { since_last } else { [0; 4] };
        let (ready, unacked) = (saturate(sample.ready), saturate(sample.unacked));
        match last.filter(|last| follows && (last.ready, last.unacked, last.moved) == (ready, unacked, moved)) {
            Some(same) => same.last = step,
            None => self.runs.push_back(Run { first: step, last: step, ready, unacked, moved }),
        }
        while self.runs.front().is_some_and(|run| run.last + max_steps < step) {
            self.runs.pop_front();
        }
    }

    /// The steps of the last hour, each with the time when it ended.
    fn samples(&self, step_ms: u64) -> Vec<(u64, Sample)> {
        let Some(newest) = self.runs.back().map(|run| run.last) else { return Vec::new() };
        let oldest = newest.saturating_sub((KEPT_MS / step_ms) as u32);
        let of = |run: &Run| {
            let [published, delivered, redelivered, acknowledged] = run.moved.map(u64::from);
            let (ready, unacked) = (run.ready.into(), run.unacked.into());
            let sample = Sample { ready, unacked, published, delivered, redelivered, acknowledged };
            (run.first.max(oldest)..=run.last).map(move |step| (u64::from(step) * step_ms, sample))
        };
        self.runs.iter().flat_map(of).collect()
    }

    /// The same, and the step after `step`, which has not ended yet. The counters of `now` are totals.
    fn samples_until(&self, step: u64, step_ms: u64, now: Option<Sample>) -> Vec<(u64, Sample)> {
        let mut samples = self.samples(step_ms);
        // The last recorded step is an old one if another member has led the queue until now.
        let last = samples.last().copied().filter(|(at_ms, _)| *at_ms == step * step_ms);
        if let (Some((at_ms, last)), Some(now)) = (last, now) {
            let [published, delivered, redelivered, acknowledged] = self.moved_until(&now).map(u64::from);
            samples.push((at_ms + step_ms, Sample { published, delivered, redelivered, acknowledged, ..last }));
        }
        samples
    }
}

fn present(machine: &QueueMachine, queue: QueueId) -> Option<Sample> {
    let (stats, activity) = (machine.stats(queue)?, machine.activity(queue)?);
    Some(Sample {
        ready: stats.ready,
        unacked: stats.unacked,
        published: activity.published.total,
        delivered: activity.delivered.total,
        redelivered: activity.redelivered.total,
        acknowledged: activity.acknowledged.total,
    })
}

/// How many messages this member's clients have sent to queues, received and acknowledged since its start.
fn counted(cx: &Cx) -> Sample {
    let metrics = &cx.metrics;
    Sample {
        published: metrics.routed,
        delivered: metrics.delivered,
        redelivered: metrics.deliveries.redelivered,
        acknowledged: metrics.acknowledged,
        ..Sample::default()
    }
}

#[derive(Default)]
pub(crate) struct StatsHistory {
    sums: TimeSeries,
    queues: BTreeMap<QueueId, TimeSeries>,
    /// The deliveries of streams to the clients here, whoever leads them.
    readers: BTreeMap<QueueId, TimeSeries>,
    /// The last recorded steps of the sums and of the queues.
    done: (u64, u64),
    /// The newest queue of the cluster at the last step of the queues. `None` if the metadata were not current then.
    newest_queue: Option<QueueId>,
}

impl Leaders {
    /// Records the stats of all queues led here when a new step begins.
    pub(crate) fn tick_history(&mut self, cluster: &Cluster, cx: &Cx) {
        let (sums_step, queue_step) = (cx.wall_ms / SUMS_STEP_MS, cx.wall_ms / QUEUE_STEP_MS);
        if sums_step == self.history.done.0 {
            return;
        }
        let mut history = std::mem::take(&mut self.history);
        let with_queues = queue_step != history.done.1;
        history.done = (sums_step, queue_step);
        let mut sum = counted(cx);
        let led = cluster.leaders.led_here().filter(|group| *group != RaftGroupId::META);
        for machine in
            led.chain([cluster.local.transient_group()]).filter_map(|group| self.queue_machine(group, cluster))
        {
            for (queue, stats) in machine.queues() {
                sum.ready += stats.ready;
                sum.unacked += stats.unacked;
                if with_queues && let Some(sample) = present(machine, queue) {
                    let max_steps = (KEPT_MS / QUEUE_STEP_MS) as u32;
                    let is_new = history.newest_queue.is_some_and(|newest| queue > newest);
                    let begin =
                        || if is_new { TimeSeries::from_zero(queue_step as u32) } else { TimeSeries::default() };
                    history.queues.entry(queue).or_insert_with(begin).record(queue_step as u32, &sample, max_steps);
                }
            }
        }
        history.sums.record(sums_step as u32, &sum, (KEPT_MS / SUMS_STEP_MS) as u32);
        if with_queues {
            let is_recent = |run: &Run| u64::from(run.last) + KEPT_MS / QUEUE_STEP_MS >= queue_step;
            history.queues.retain(|_, line| line.runs.back().is_some_and(is_recent));
            history.readers.retain(|queue, _| cx.stream_traffic.contains_key(queue));
            for (queue, traffic) in &cx.stream_traffic {
                let max_steps = (KEPT_MS / QUEUE_STEP_MS) as u32;
                let line = history.readers.entry(*queue).or_insert_with(|| TimeSeries::from_zero(queue_step as u32));
                line.record(queue_step as u32, &traffic.totals(), max_steps);
            }
        }
        if with_queues || history.newest_queue.is_none() {
            let meta = cluster.metadata().filter(|_| cluster.lease_fresh(cx));
            history.newest_queue = meta.map(|meta| meta.queues().map(|(id, _)| id).max().unwrap_or_default());
        }
        self.history = history;
    }

    /// The recorded steps of a queue, or of all queues together. Each step has its end in milliseconds since 1970, and
    /// its stats. The last step has not ended yet. Samples of the same time are to be added.
    pub(crate) fn history_of(&self, queue: Option<QueueId>, cluster: &Cluster, cx: &Cx) -> Vec<(u64, Sample)> {
        let (sums_step, queue_step) = self.history.done;
        let (line, step, step_ms, now) = match queue {
            None => (Some(&self.history.sums), sums_step, SUMS_STEP_MS, Some(counted(cx))),
            Some(queue) => {
                let group = cluster.metadata().and_then(|meta| group_of(meta, queue));
                let led = group.filter(|it| cluster.leaders.leads(*it) || *it == cluster.local.transient_group());
                let machine = led.and_then(|group| self.queue_machine(group, cluster));
                let now = machine.and_then(|machine| present(machine, queue));
                (self.history.queues.get(&queue), queue_step, QUEUE_STEP_MS, now)
            }
        };
        let mut samples = line.map_or(Vec::new(), |line| line.samples_until(step, step_ms, now));
        if let Some((line, traffic)) =
            queue.and_then(|it| self.history.readers.get(&it).zip(cx.stream_traffic.get(&it)))
        {
            samples.extend(line.samples_until(step, step_ms, Some(traffic.totals())));
        }
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_keeps_an_hour_and_no_step_twice() {
        let mut line = TimeSeries::default();
        let total = |published: u64| Sample { ready: 3, published, ..Sample::default() };
        // Ten messages in each of the first 100 steps, then none.
        (1..=100).for_each(|step| line.record(step, &total(u64::from(step) * 10), 60));
        (101..=120).for_each(|step| line.record(step, &total(1000), 60));
        line.record(110, &total(1000), 60);
        assert!(line.runs.len() <= 3, "steps with the same figures are kept together");
        let samples = line.samples(QUEUE_STEP_MS);
        assert_eq!((samples.len(), samples[0].0), (61, 60 * QUEUE_STEP_MS));
        assert_eq!(samples.iter().map(|(_, sample)| sample.published).sum::<u64>(), 41 * 10);
        // Another member has led the queue for a while.
        line.record(130, &total(5000), 60);
        assert_eq!(
            line.samples(QUEUE_STEP_MS).last(),
            Some(&(130 * QUEUE_STEP_MS, Sample { ready: 3, ..Sample::default() }))
        );
    }
}
