//! Generates clock skew and clock jumps, to check that queues and messages never expire early.
//!
//! No two wrong clocks agree, so a wrong time never has a majority.

use super::{Draft, LEADER, client_faults, down, times};
use crate::client::{Role, TTL_QUEUE};
use crate::fault_injection::Fault;
use crate::model_clients::Program;
use crate::rng::Rng;
use crate::run_plan::{PlannedClient, SECOND_US, consumer, producer};
use crate::world::MEMBERS;

const MINUTE_MS: u64 = 60_000;

pub(super) fn clocks(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(30) {
        among_model_clients(rng, draft);
    } else {
        among_restarts(rng, draft);
    }
    for at in times(rng, draft, SECOND_US) {
        draft.at(at, wrong_clock(rng));
    }
}

/// Returns a jump of one member's clock.
pub fn wrong_clock(rng: &mut Rng) -> Fault {
    let member = rng.index(MEMBERS);
    // Each member is wrong by minutes of its own, and by more than a message of `TTL_QUEUE` lives.
    let wrong_ms = ((30 + 15 * member as u64) * MINUTE_MS + rng.range(0, 10 * MINUTE_MS)) as i64;
    Fault::Clock { member, offset_ms: [0, wrong_ms, -wrong_ms][rng.index(3)] }
}

/// The consumer is slow, so messages wait in the queue. The ledger misses each one that expires.
fn among_restarts(rng: &mut Rng, draft: &mut Draft) {
    draft.clients.extend([producer(TTL_QUEUE, rng.range(20, 50)), consumer(TTL_QUEUE, 1)]);
    for at in times(rng, draft, 5 * SECOND_US) {
        let fault = match rng.chance(50) {
            true => Fault::Kill { who: LEADER, power_loss: false, down_us: down(rng) },
            false => Fault::KillAll { power_loss: false, down_us: [down(rng), down(rng), down(rng)] },
        };
        draft.at(at, fault);
    }
}

/// These clients know to the millisecond when something is due, so it may not be late either. Leaders change, but no
/// member restarts: with a wrong clock, it would know the time only as exactly as its links are fast.
fn among_model_clients(rng: &mut Rng, draft: &mut Draft) {
    let exact = |program| Some(PlannedClient { queue: "exact".to_owned(), role: Role::Exact(program) });
    draft.clients = [Program::Expiring, Program::Waiting, Program::Leased, Program::Timed].map(exact).to_vec();
    draft.faults = client_faults(rng, draft.clients.len(), draft.faults_us, false);
    let restarts = |it: &Fault| matches!(it, Fault::Kill { .. } | Fault::KillAll { .. } | Fault::Shutdown { .. });
    draft.faults.retain(|timed| !restarts(&timed.fault));
}
