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

/// Each verdict rests on this many ticks. The consumers must have waited at [`MIN_WAITS`] of them.
const SAMPLES: u32 = 10;
const MIN_WAITS: u32 = 3;
/// A consumer that takes longer for a message, without its waits, is slow. No publisher gives way to it.
const FAST: Duration = Duration::from_millis(1);
/// A flood can add this much to the time that a consumer seems to take, since its frames wait in busy threads.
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
    fn must_give_way(&mut self, group: RaftGroupId, seen: &Observation, totals: &Totals, now: Instant) -> bool {
        if seen.shows_fast_consumers_waiting(totals, now) {
            self.trials.remove(&group);
            return true;
        }
        let may_be_fast = 2 * seen.waits >= seen.samples && 2 * totals.slow_consumers < totals.consumers;
        may_be_fast && *self.trials.entry(group).or_insert(now) == now
    }
}

struct Observation {
    since: Instant,
    delivered_before: u64,
    samples: u32,
    waits: u32,
}

/// Times one delivery of a consumer at a time, until it is settled. Ticks alone cannot tell a slow consumer from a fast
/// one while both nearly always wait.
#[derive(Debug, Default)]
pub(super) struct SettleTimer {
    timed: Option<(u64, Instant)>,
    pace: Pace,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pace {
    Prompt,
    /// Late by no more than [`FLOOD_DELAY`].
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

    pub(super) fn time_settlement(&mut self, last: u64, now: Instant) {
        if let Some((_, since)) = self.settle_timer.timed.take_if(|(number, _)| *number <= last) {
            self.settle_timer.pace = match self.prefetch.map(|prefetch| FAST * u32::from(prefetch.get())) {
                Some(limit) if now.since(since) <= limit => Pace::Prompt,
                Some(limit) if now.since(since) <= limit + FLOOD_DELAY => Pace::Unclear,
                _ => Pace::Slow,
            };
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
    delivered: u64,
}

impl Observation {
    fn shows_fast_consumers_waiting(&self, totals: &Totals, now: Instant) -> bool {
        let busy = now.since(self.since) * totals.consumers * (self.samples - self.waits) / self.samples;
        let delivered = u32::try_from(totals.delivered.saturating_sub(self.delivered_before)).unwrap_or(u32::MAX);
        self.waits >= MIN_WAITS && busy < FAST * delivered && 2 * totals.prompt_consumers > totals.consumers
    }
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
                let new = Observation { since: cx.now, delivered_before: totals.delivered, samples: 0, waits: 0 };
                self.ack_waits.observations.entry(group).or_insert(new).waits += 1;
            }
        }
        let AckWaits { observations, trials } = &mut self.ack_waits;
        trials.retain(|_, began| cx.now.since(*began) < TRIAL_EVERY);
        observations.values_mut().for_each(|observation| observation.samples += 1);
        for (group, observation) in observations.extract_if(.., |_, it| it.samples >= SAMPLES).collect::<Vec<_>>() {
            if let Some(totals) = self.totals(group, connections)
                && self.ack_waits.must_give_way(group, &observation, &totals, cx.now)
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
            totals.prompt_consumers += u32::from(consumer.settle_timer.pace == Pace::Prompt);
            totals.slow_consumers += u32::from(consumer.settle_timer.pace == Pace::Slow);
            totals.prefetch += u64::from(consumer.prefetch?.get());
            totals.delivered += consumer.last;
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
