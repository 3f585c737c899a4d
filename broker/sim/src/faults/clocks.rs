//! Wall clocks that are wrong and jump, under queues that expire. No two wrong clocks agree, so nothing may happen
//! early.

use super::{Draft, LEADER, client_strikes, down, times};
use crate::client::{MORTAL, Role};
use crate::exact::Program;
use crate::nemesis::Strike;
use crate::plan::{PlannedClient, SECOND_US, consumer, producer};
use crate::rng::Rng;
use crate::world::MEMBERS;

const MINUTE_MS: u64 = 60_000;

pub(super) fn clocks(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(30) {
        among_exact_clients(rng, draft);
    } else {
        among_restarts(rng, draft);
    }
    for at in times(rng, draft, SECOND_US) {
        draft.at(at, wrong_clock(rng));
    }
}

/// Returns a jump of one member's clock.
pub fn wrong_clock(rng: &mut Rng) -> Strike {
    let member = rng.index(MEMBERS);
    // Each member is wrong by minutes of its own, and by more than a message of `MORTAL` lives.
    let wrong_ms = ((30 + 15 * member as u64) * MINUTE_MS + rng.range(0, 10 * MINUTE_MS)) as i64;
    Strike::Clock { member, offset_ms: [0, wrong_ms, -wrong_ms][rng.index(3)] }
}

/// The consumer is slow, so messages wait in the queue. The ledger misses each one that expires.
fn among_restarts(rng: &mut Rng, draft: &mut Draft) {
    draft.clients.extend([producer(MORTAL, rng.range(20, 50)), consumer(MORTAL, 1)]);
    for at in times(rng, draft, 5 * SECOND_US) {
        let strike = match rng.chance(50) {
            true => Strike::Kill { who: LEADER, power_loss: false, down_us: down(rng) },
            false => Strike::KillAll { power_loss: false, down_us: [down(rng), down(rng), down(rng)] },
        };
        draft.at(at, strike);
    }
}

/// These clients know to the millisecond when something is due, so it may not be late either. Leaders change, but no
/// member restarts: with a wrong clock, it would know the time only as exactly as its links are fast.
fn among_exact_clients(rng: &mut Rng, draft: &mut Draft) {
    let exact = |program| Some(PlannedClient { queue: "exact".to_owned(), role: Role::Exact(program) });
    draft.clients = [Program::Expiring, Program::Waiting, Program::Leased, Program::Timed].map(exact).to_vec();
    draft.strikes = client_strikes(rng, draft.clients.len(), draft.faults_us, false);
    let restarts = |it: &Strike| matches!(it, Strike::Kill { .. } | Strike::KillAll { .. } | Strike::Shutdown { .. });
    draft.strikes.retain(|timed| !restarts(&timed.strike));
}
