//! Generates faults that change Raft leaders and leave some members with stale metadata, but damage no disk.
//!
//! They are for runs whose clients check the broker against a model.

use crate::fault_injection::{Fault, FaultTarget, TimedFault};
use crate::model_clients::AWAY;
use crate::network::{Slowness, UNTIL_HEALED};
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::MEMBERS;

/// Longer than a lease, which lasts 3 s. A member that is paused for this long resumes with an expired lease.
const OUTLIVES_A_LEASE_US: u64 = 3_200_000;

/// Faults one after the other. If the run has dead letters, one dead-letter queue is confined to one member. That
/// member is away again and again, while the others die in turn.
#[must_use]
pub fn client_faults(rng: &mut Rng, clients: usize, faults_us: u64, has_dead_letters: bool) -> Vec<TimedFault> {
    let mut timed_faults = Vec::new();
    if has_dead_letters {
        let member = rng.index(MEMBERS);
        timed_faults.push(TimedFault { at_us: 0, fault: Fault::Confine { queue: AWAY, member } });
        let mut at_us = rng.range(SECOND_US, 2 * SECOND_US);
        while at_us < faults_us {
            timed_faults.extend(away_while_others_die(rng, member, at_us));
            at_us += rng.range(2 * SECOND_US, 5 * SECOND_US);
        }
    } else {
        let mut at_us = rng.range(100_000, SECOND_US);
        while at_us < faults_us {
            timed_faults
                .extend(any_fault(rng, clients).into_iter().map(|injected| TimedFault { at_us, fault: injected }));
            at_us += rng.range(200_000, 2 * SECOND_US);
        }
        timed_faults.push(TimedFault { at_us: faults_us / 2, fault: Fault::Heal });
    }
    timed_faults.sort_by_key(|timed| timed.at_us);
    timed_faults
}

fn away_while_others_die(rng: &mut Rng, away: usize, at_us: u64) -> Vec<TimedFault> {
    let kill = |member, at_us, down_us| {
        let injected = Fault::Kill { who: FaultTarget::Member(member % MEMBERS), power_loss: false, down_us };
        TimedFault { at_us, fault: injected }
    };
    let step = 1 + rng.index(MEMBERS - 1);
    let (first, other) = (away + step, away + MEMBERS - step);
    let mut timed_faults = vec![
        kill(away, at_us, rng.range(SECOND_US, 3 * SECOND_US)),
        kill(first, at_us + rng.range(50_000, 900_000), rng.range(20_000, 500_000)),
    ];
    if rng.chance(50) {
        timed_faults.push(kill(other, at_us + rng.range(900_000, 2 * SECOND_US), rng.range(20_000, 500_000)));
    }
    timed_faults
}

fn any_fault(rng: &mut Rng, clients: usize) -> Vec<Fault> {
    let fallback = rng.index(MEMBERS);
    let who = if rng.chance(50) { FaultTarget::LeaderOr(fallback) } else { FaultTarget::Member(fallback) };
    let step = 1 + rng.index(MEMBERS - 1);
    let down_us = rng.range(20_000, 2 * SECOND_US);
    let injected = match rng.range(0, 100) {
        0..20 => Fault::Kill { who, power_loss: rng.chance(30), down_us },
        20..25 => {
            let mut each = || rng.range(20_000, 2 * SECOND_US);
            Fault::KillAll { down_us: [each(), each(), each()], power_loss: rng.chance(30) }
        }
        25..30 => Fault::Shutdown { who, down_us },
        30..40 => Fault::Pause { who, for_us: rng.range(100_000, OUTLIVES_A_LEASE_US) },
        40..55 => {
            // If answers take long, a pause often begins while a member waits for its next lease.
            let slowness = Slowness { delay_us: rng.range(20_000, 150_000), jitter_us: 20_000, ..Slowness::default() };
            let for_us = rng.range(OUTLIVES_A_LEASE_US, 2 * OUTLIVES_A_LEASE_US);
            return vec![Fault::Slow { slowness, for_us: UNTIL_HEALED }, Fault::Pause { who, for_us }];
        }
        55..70 => Fault::Isolate { who, for_us: rng.range(SECOND_US, 2 * OUTLIVES_A_LEASE_US) },
        70..78 => Fault::CutPair { who, step, for_us: rng.range(SECOND_US, 2 * OUTLIVES_A_LEASE_US) },
        78..84 => Fault::CutOneWay { who, step, inward: rng.chance(50), for_us: rng.range(SECOND_US, 4 * SECOND_US) },
        84..92 => Fault::Stall { who, each_us: rng.range(20_000, 500_000), for_us: rng.range(200_000, 3 * SECOND_US) },
        _ => Fault::CutClient { client: rng.index(clients) },
    };
    vec![injected]
}
