//! Generates a random sequence of faults of all kinds.

use crate::fault_injection::{Fault, FaultTarget, TimedFault};
use crate::network::{Slowness, UNTIL_HEALED};
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::{MEMBERS, RotTarget};

/// Faults of all kinds, one after the other, up to `apart_us` apart; cuts and delays end every 6 s.
#[must_use]
pub fn mixed_faults(
    rng: &mut Rng,
    clients: usize,
    faults_us: u64,
    apart_us: u64,
    has_policies: bool,
) -> Vec<TimedFault> {
    const HEAL_EVERY_US: u64 = 6 * SECOND_US;
    let mut timed_faults = Vec::new();
    let mut at_us = rng.range(apart_us / 3, apart_us);
    while at_us < faults_us {
        for injected in any_fault(rng, clients, has_policies) {
            timed_faults.push(TimedFault { at_us, fault: injected });
        }
        at_us += rng.range(200_000, apart_us);
    }
    timed_faults.extend(
        (1..)
            .map(|n| n * HEAL_EVERY_US)
            .take_while(|at| *at < faults_us)
            .map(|at_us| TimedFault { at_us, fault: Fault::Heal }),
    );
    timed_faults.sort_by_key(|timed| timed.at_us);
    timed_faults
}

fn any_fault(rng: &mut Rng, clients: usize, has_policies: bool) -> Vec<Fault> {
    let fallback = rng.index(MEMBERS);
    let who = if rng.chance(60) { FaultTarget::LeaderOr(fallback) } else { FaultTarget::Member(fallback) };
    let step = 1 + rng.index(MEMBERS - 1);
    let down_us = rng.range(20_000, 4_000_000);
    let injected = match rng.range(0, 100) {
        0..22 => Fault::Kill { who, power_loss: false, down_us },
        22..34 => Fault::Kill { who, power_loss: true, down_us },
        34..38 => {
            let power_loss = rng.chance(50);
            Fault::KillAll {
                power_loss,
                down_us: [down_us, rng.range(20_000, 4_000_000), rng.range(20_000, 4_000_000)],
            }
        }
        38..43 => {
            let stop =
                Fault::Pause { who: FaultTarget::FollowerAfter(fallback), for_us: rng.range(300_000, 4_000_000) };
            return vec![stop, Fault::Kill { who, power_loss: true, down_us }];
        }
        43..55 => {
            let for_us = rng.range(100_000, 8_000_000);
            let stop = Fault::Pause { who, for_us };
            let second = Fault::Pause { who: FaultTarget::FollowerAfter(fallback), for_us };
            return if rng.chance(20) { vec![stop, second] } else { vec![stop] };
        }
        55..63 => Fault::Isolate { who, for_us: UNTIL_HEALED },
        63..71 => Fault::CutOneWay { who, step, inward: rng.chance(50), for_us: UNTIL_HEALED },
        71..77 => Fault::CutPair { who, step, for_us: UNTIL_HEALED },
        77..84 => {
            let slowness = Slowness { spikes_us: rng.range(5_000, 200_000), ..Slowness::default() };
            Fault::Slow { slowness, for_us: UNTIL_HEALED }
        }
        84..87 => Fault::FailSync { who },
        87..90 => Fault::Stall { who, each_us: rng.range(50_000, 2_000_000), for_us: rng.range(200_000, 4_000_000) },
        90..94 => Fault::Clock { member: fallback, offset_ms: rng.range(0, 7_200_000) as i64 - 3_600_000 },
        96..98 => rot_while_running(rng, who),
        // Policies that change while queues serve and members die.
        94..96 if has_policies => Fault::Policy { member: fallback, choice: rng.draw() },
        _ => Fault::CutClient { client: rng.index(clients) },
    };
    vec![injected]
}

/// Returns a fault that damages records on the disk of a running member. A scrub, a delivery or a start then finds the
/// damage.
pub fn rot_while_running(rng: &mut Rng, who: FaultTarget) -> Fault {
    let place = match rng.range(0, 100) {
        0..50 => RotTarget::Sealed,
        50..90 => RotTarget::Open,
        _ => RotTarget::Checkpoint,
    };
    Fault::Rot { who, place, records: rng.range(1, 8), scrub_us: rng.range(50_000, 2 * SECOND_US) }
}
