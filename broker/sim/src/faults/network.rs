//! Generates network faults: partitions, latency, and lossy or flapping connections.

use super::{Draft, LEADER, times};
use crate::fault_injection::{Fault, FaultTarget};
use crate::network::{Slowness, UNTIL_HEALED};
use crate::rng::Rng;
use crate::run_plan::{SECOND_US, SERVES_WITHIN_US};
use crate::world::MEMBERS;

pub(super) fn isolate_leader(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 6 * SECOND_US) {
        draft.at(at, Fault::Isolate { who: LEADER, for_us: rng.range(SECOND_US, 4 * SECOND_US) });
    }
}

/// The longest delay that a client may notice while a majority can communicate all the time, even if only through a
/// third member.
pub(super) const NOTICED_US: u64 = SERVES_WITHIN_US;

pub(super) fn one_way(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(50) {
        // Only one link is cut at a time, so a third member can always reach both ends.
        let mut at = rng.range(SECOND_US, 3 * SECOND_US);
        while at < draft.faults_us {
            let (step, inward, for_us) =
                (1 + rng.index(MEMBERS - 1), rng.chance(50), rng.range(SECOND_US, 6 * SECOND_US));
            draft.at(at, Fault::CutOneWay { who: LEADER, step, inward, for_us });
            // After a link works again, the members that were cut off need a while to reconnect.
            at += for_us + rng.range(2 * SECOND_US, 4 * SECOND_US);
        }
        draft.expectations.slowest_confirm_us = Some(NOTICED_US);
        return;
    }
    for at in times(rng, draft, 4 * SECOND_US) {
        let (step, inward) = (1 + rng.index(MEMBERS - 1), rng.chance(50));
        draft.at(at, Fault::CutOneWay { who: LEADER, step, inward, for_us: rng.range(SECOND_US, 6 * SECOND_US) });
    }
}

pub(super) fn non_transitive(rng: &mut Rng, draft: &mut Draft) {
    let (who, step) = (FaultTarget::Member(rng.index(MEMBERS)), 1 + rng.index(MEMBERS - 1));
    let at = rng.range(SECOND_US, 4 * SECOND_US);
    draft.at(at, Fault::CutPair { who, step, for_us: 15 * SECOND_US });
    draft.expectations.term_climb = Some(2);
    draft.expectations.slowest_confirm_us = Some(NOTICED_US);
}

pub(super) fn flapping(rng: &mut Rng, draft: &mut Draft) {
    let (who, step) = (FaultTarget::Member(rng.index(MEMBERS)), 1 + rng.index(MEMBERS - 1));
    let at = rng.range(SECOND_US, 3 * SECOND_US);
    draft.at(at, Fault::Flap { who, step, period_us: SECOND_US, for_us: 16 * SECOND_US });
    draft.expectations.term_climb = Some(2);
    draft.expectations.slowest_confirm_us = Some(NOTICED_US);
}

pub(super) fn cut_publisher(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, SECOND_US) {
        draft.at(at, Fault::CutClient { client: rng.index(2) });
    }
}

/// The longest time that a confirm may take if members are at most 150 ms apart. A batch may wait for the batch before
/// it, and then goes to the leader, to the followers, and back. The rest of the time is for a change of the leader.
const FAR_CONFIRM_US: u64 = 3 * SECOND_US / 2;

pub(super) fn slow_network(rng: &mut Rng, draft: &mut Draft) {
    let for_us = 18 * SECOND_US;
    let loss = Slowness { loss_percent: 20, until_us: UNTIL_HEALED, ..Slowness::default() };
    let far = Slowness { delay_us: 100_000, jitter_us: 50_000, until_us: UNTIL_HEALED, ..Slowness::default() };
    let thin = Fault::Thin { who: FaultTarget::FollowerAfter(rng.index(MEMBERS)), bytes_per_s: 125_000, for_us };
    match rng.index(4) {
        0 => draft.at(SECOND_US, Fault::Slow { slowness: loss, for_us }),
        1 => {
            draft.at(SECOND_US, Fault::Slow { slowness: far, for_us });
            draft.expectations.slowest_confirm_us = Some(FAR_CONFIRM_US);
        }
        // Clients of this member wait for the thin line, so there is no time limit for their confirms.
        2 => draft.at(SECOND_US, thin),
        _ => {
            draft.at(SECOND_US, Fault::Slow { slowness: Slowness { loss_percent: 20, ..far }, for_us });
            draft.at(SECOND_US, thin);
        }
    }
}
