//! Generates a fault storm: faults of any kind at any time, so that they hit a cluster that is still recovering from
//! earlier ones.

use crate::disk::Damage;
use crate::fault_injection::{Fault, FaultTarget, TimedFault, TransferHit};
use crate::network::UNTIL_HEALED;
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::MEMBERS;

use super::mixed::mixed_faults;

/// The usual faults, and about every 3 s one of those that otherwise have runs of their own. Only one disk is ever
/// damaged.
#[must_use]
pub fn storm_faults(rng: &mut Rng, clients: usize, faults_us: u64) -> Vec<TimedFault> {
    let mut timed_faults = mixed_faults(rng, clients, faults_us, 3 * SECOND_US, false);
    let damaged = FaultTarget::Member(rng.index(MEMBERS));
    for timed in &mut timed_faults {
        if let Fault::Rot { who, .. } = &mut timed.fault {
            *who = damaged;
        }
    }
    let mut at_us = rng.range(SECOND_US, 4 * SECOND_US);
    while at_us < faults_us {
        timed_faults.push(TimedFault { at_us, fault: rare_fault(rng, damaged, faults_us - at_us) });
        at_us += rng.range(SECOND_US, 5 * SECOND_US);
    }
    timed_faults.sort_by_key(|timed| timed.at_us);
    timed_faults
}

fn rare_fault(rng: &mut Rng, damaged: FaultTarget, left_us: u64) -> Fault {
    let fallback = rng.index(MEMBERS);
    let who = if rng.chance(50) { FaultTarget::LeaderOr(fallback) } else { FaultTarget::Member(fallback) };
    let step = 1 + rng.index(MEMBERS - 1);
    let for_us = rng.range(200_000, 8 * SECOND_US).min(left_us);
    let down_us = rng.range(20_000, 3 * SECOND_US);
    match rng.range(0, 10) {
        0..3 => Fault::Damage { who: damaged, damage: Damage::ALL[rng.index(Damage::ALL.len())], down_us },
        3 => Fault::Wipe { who: damaged, down_us },
        4 => Fault::FailReads { who: damaged, count: rng.range(1, 30) },
        5 => Fault::Full { who, for_us },
        6 => Fault::Memory { who, for_us },
        7 => Fault::Flap { who, step, period_us: rng.range(50_000, 2 * SECOND_US), for_us: UNTIL_HEALED },
        8 => Fault::Shutdown { who, down_us },
        _ => {
            let hits = [TransferHit::Link, TransferHit::Sender, TransferHit::Receiver][rng.index(3)];
            Fault::CutTransfer { percent: [10, 50, 90][rng.index(3)], hits, for_us }
        }
    }
}
