//! Finds fast consumers that mostly wait for the broker, because acknowledgements under way fill their prefetch.
//!
//! All members then keep floods to their queue short. See docs/internals/decisions.md, "Publish windows".

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::queue::{Outcome, QueueCommand};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::clients::commands::QueueSequence;
use crate::clients::consumers::{Consumer, Consumers, place_of};
use crate::clients::{Commands, Connections};
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;

/// Each verdict rests on this many ticks. If they are late, it comes after [`VERDICT_WITHIN`], before the last one
/// expires.
const SAMPLES: u32 = 10;
const VERDICT_WITHIN: Duration = Duration::from_millis(500);
/// The consumers must have waited at this share of the ticks.
const MIN_WAITS_PERCENT: u32 = 30;
/// A consumer that takes longer for a message, without its waits, is slow. No publisher gives way to it.
const FAST: Duration = Duration::from_millis(1);
/// A flood can add this much to the time that a consumer seems to take, since its frames wait in busy threads. The time
/// that they wait for the core is measured, and comes on top.
const FLOOD_DELAY: Duration = Duration::from_millis(100);
/// Consumers that only the flood may have made late count as fast once in this time. The next verdicts are then exact.
const TRIAL_EVERY: Duration = Duration::from_secs(30);
/// A tick looks at no group with more consumers here, and at no more commands of a group.
const MAX_CONSUMERS: usize = 256;
const MAX_SCANNED: usize = 65_536;

#[derive(Default)]
pub(super) struct AckWaits {
    /// The groups whose consumers have waited at a recent tick.
    observations: BTreeMap<RaftGroupId, Observation>,
    /// The beginnings of recent trials that have not shown fast consumers.
    trials: BTreeMap<RaftGroupId, Instant>,
}

impl AckWaits {
    fn must_give_way(&mut self, group: RaftGroupId, seen: &Observation, totals: &Totals, cx: &Cx) -> bool {
        if 100 * seen.waits >= MIN_WAITS_PERCENT * seen.samples && 2 * totals.prompt_consumers > totals.consumers {
            self.trials.remove(&group);
            return true;
        }
        // Ticks do not see the acknowledgements that still wait for the core.
        let mostly_wait = 2 * seen.waits >= seen.samples || cx.client_delay > FLOOD_DELAY;
        let may_be_fast = mostly_wait && 2 * totals.slow_consumers < totals.consumers;
        may_be_fast && *self.trials.entry(group).or_insert(cx.now) == cx.now
    }
}

struct Observation {
    since: Instant,
    samples: u32,
    waits: u32,
}

impl Observation {
    fn is_complete(&self, now: Instant) -> bool {
        self.samples >= SAMPLES || now.since(self.since) >= VERDICT_WITHIN
    }
}

/// Times one delivery of a consumer at a time, until it is settled. Ticks alone cannot tell a slow consumer from a fast
/// one while both nearly always wait.
#[derive(Debug, Default)]
pub(super) struct SettleTimer {
    timed: Option<(u64, Instant)>,
    pace: Pace,
    /// A bit for each of the last timings, set if it was prompt.
    prompt_timings: u8,
}

impl SettleTimer {
    /// The last timing alone would mislead. A CPU limit pauses the process, and a tick often follows such a pause.
    fn is_prompt(&self) -> bool {
        self.pace == Pace::Prompt || self.prompt_timings.count_ones() >= u8::BITS / 2
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pace {
    Prompt,
    /// Late by no more than a flood explains.
    Unclear,
    #[default]
    Slow,
}

impl Consumer {
    /// Of deliveries that leave together, the last one is timed.
    pub(super) fn time_last_delivery(&mut self, now: Instant) {
        if self.settle_timer.timed.is_none_or(|(_, since)| since == now) {
            self.settle_timer.timed = Some((self.last, now));
        }
    }

    pub(super) fn time_settlement(&mut self, last: u64, cx: &Cx) {
        let timer = &mut self.settle_timer;
        if let Some((_, since)) = timer.timed.take_if(|(number, _)| *number <= last) {
            let took = cx.now.since(since);
            timer.pace = match self.prefetch.map(|prefetch| FAST * u32::from(prefetch.get())) {
                Some(limit) if took <= limit => Pace::Prompt,
                Some(limit) if took <= limit + FLOOD_DELAY + cx.client_delay => Pace::Unclear,
                _ => Pace::Slow,
            };
            timer.prompt_timings = (timer.prompt_timings << 1) | u8::from(timer.pace == Pace::Prompt);
        }
    }
}

/// Sums over this member's consumers of a group.
#[derive(Default)]
struct Totals {
    consumers: u32,
    prompt_consumers: u32,
    slow_consumers: u32,
    prefetch: u64,
}

impl Consumers {
    pub(crate) fn tick_ack_waits(
        &mut self,
        connections: &Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        for (group, sequence) in commands.sequences.busy() {
            let acks = if self.consumes_from(group) { acks_under_way(sequence) } else { 0 };
            if acks > 0
                && let Some(totals) = self.totals(group, connections)
                && acks >= totals.prefetch.div_ceil(4)
            {
                let new = Observation { since: cx.now, samples: 0, waits: 0 };
                self.ack_waits.observations.entry(group).or_insert(new).waits += 1;
            }
        }
        let AckWaits { observations, trials } = &mut self.ack_waits;
        trials.retain(|_, began| cx.now.since(*began) < TRIAL_EVERY);
        observations.values_mut().for_each(|observation| observation.samples += 1);
        for (group, observation) in observations.extract_if(.., |_, it| it.is_complete(cx.now)).collect::<Vec<_>>() {
            if let Some(totals) = self.totals(group, connections)
                && self.ack_waits.must_give_way(group, &observation, &totals, cx)
            {
                commands.congestion.acks_wait(group, cluster.me(), totals.prefetch, cx.now);
                tell_peers(group, totals.prefetch, cluster, cx);
            }
        }
    }

    /// `None` if a consumer has no prefetch, since it takes what the others leave.
    fn totals(&self, group: RaftGroupId, connections: &Connections) -> Option<Totals> {
        let mut totals = Totals::default();
        for id in self.in_group.get(&group).filter(|all| all.len() <= MAX_CONSUMERS)? {
            let (conn, channel) = place_of(id);
            let consumer = connections.connected.get(&conn)?.channels.get(&channel)?.consumers.get(&id.number)?;
            totals.consumers += 1;
            totals.prompt_consumers += u32::from(consumer.settle_timer.is_prompt());
            totals.slow_consumers += u32::from(consumer.settle_timer.pace == Pace::Slow);
            totals.prefetch += u64::from(consumer.prefetch?.get());
        }
        Some(totals)
    }
}

fn acks_under_way(sequence: &QueueSequence) -> u64 {
    let spans = sequence.unconfirmed_commands().take(MAX_SCANNED).flat_map(|(command, _)| match command {
        QueueCommand::Settle { spans, outcome: Outcome::Ack, .. } => &spans[..],
        _ => &[],
    });
    spans.map(|span| span.last.saturating_sub(span.first).saturating_add(1)).fold(0, u64::saturating_add)
}

fn tell_peers(group: RaftGroupId, prefetch: u64, cluster: &mut Cluster, cx: &mut Cx) {
    if cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::COUNT_READS) {
        let peers: Vec<MemberId> = cluster.network.peers.iter().map(|(member, _)| member).collect();
        peers.into_iter().for_each(|peer| cluster.network.send(peer, PeerMessage::AcksWait { group, prefetch }, cx));
    }
}
