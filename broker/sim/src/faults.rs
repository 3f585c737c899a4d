//! Lists the simulator's 35 fault scenarios.
//!
//! Each names the faults that are injected, and what is checked in addition to the invariants of every run (see
//! [`crate::invariants`]).

mod clock_skew;
mod leader_changes;
mod mixed;
mod network;
mod storm;

use holdfast_machines::MachineVersion;

use crate::client::{DEAD_LETTER_QUEUE, POISONED, Role};
use crate::disk::Damage;
use crate::fault_injection::{Fault, FaultTarget, TimedFault, TransferHit};
use crate::model_clients::Program;
use crate::rng::Rng;
use crate::run::Summary;
use crate::run_plan::{Expectations, MOVES_WITHIN_US, Plan, PlannedClient, SECOND_US, consumer};
use crate::world::MEMBERS;

/// One fault of the list.
#[derive(Clone, Copy, Debug)]
pub struct FaultScenario {
    pub number: u8,
    /// What happens to the cluster.
    pub what: &'static str,
    /// How the fault is simulated, and what is checked besides the invariants of every run; or why it is not simulated.
    pub coverage: Coverage,
    /// After 95 of 100 such faults, a message that is published after the fault must be confirmed within this time.
    pub next_confirm_us: Option<u64>,
    /// For faults that only happen if the members do certain things: returns how often the fault happened in a run. The
    /// sum over all runs must be above 0.
    pub must_occur: Option<fn(&Summary) -> u64>,
}

/// How a fault is simulated, or why it is not.
#[derive(Clone, Copy, Debug)]
pub enum Coverage {
    /// What is checked, and the function that draws the faults to inject.
    Simulated(&'static str, fn(&mut Rng, &mut Draft)),
    /// What is checked in runs of another kind; see [`crate::membership`].
    OfMembership(&'static str),
    /// Why the fault is not simulated, and which test covers it instead.
    Elsewhere(&'static str),
}

pub use clock_skew::wrong_clock;
pub use leader_changes::client_faults;
pub use mixed::{mixed_faults, rot_while_running};
pub use storm::storm_faults;

use Coverage::{Elsewhere, OfMembership, Simulated};
use clock_skew::clocks;
use network::{NOTICED_US, cut_publisher, flapping, isolate_leader, non_transitive, one_way, slow_network};

const fn fault(number: u8, what: &'static str, coverage: Coverage) -> FaultScenario {
    FaultScenario { number, what, coverage, next_confirm_us: None, must_occur: None }
}

/// A fault whose next confirm is bounded by the fault list.
const fn bounded(number: u8, what: &'static str, next_confirm_us: u64, coverage: Coverage) -> FaultScenario {
    FaultScenario { number, what, coverage, next_confirm_us: Some(next_confirm_us), must_occur: None }
}

/// The fault list, in its order.
pub const FAULTS: [FaultScenario; 35] = [
    bounded(
        1,
        "the leader is killed, again and again",
        SECOND_US,
        Simulated("next confirm within 1 s (p95)", kill_leader),
    ),
    bounded(
        2,
        "a random member is killed every 5 s",
        SECOND_US,
        Simulated("next confirm within 1 s (p95)", kill_random),
    ),
    fault(3, "all three are killed and start in any order", Simulated("service 3 s after", kill_all)),
    fault(4, "power loss of one", Simulated("what was acknowledged is on its disk", power_loss_one)),
    fault(5, "power loss of all at once", Simulated("what was acknowledged is on its disk", power_loss_all)),
    fault(6, "power loss of one while the others stop in turn", Simulated("service 3 s after", power_loss_and_pause)),
    bounded(7, "the leader stops for 30 s", 2 * SECOND_US, Simulated("next confirm within 2 s (p95)", pause_leader)),
    fault(8, "a majority stops", Simulated("no confirm meanwhile; service 3 s after", pause_majority)),
    bounded(
        9,
        "the leader is cut off from the rest",
        2 * SECOND_US,
        Simulated("next confirm within 2 s (p95)", isolate_leader),
    ),
    bounded(
        10,
        "one-way cuts, both ways",
        2 * SECOND_US,
        Simulated("next confirm within 2 s (p95); one at a time: no confirm takes 3 s", one_way),
    ),
    fault(11, "A-B, B-C, not A-C", Simulated("terms grow by 2 at most; no confirm takes 3 s", non_transitive)),
    fault(12, "a link flaps every second", Simulated("terms grow by 2 at most; no confirm takes 3 s", flapping)),
    fault(
        13,
        "the publisher is cut off before its confirm",
        Simulated("unknown is not lost, nor doubled", cut_publisher),
    ),
    fault(
        14,
        "20 % loss, 100 ± 50 ms, one member at 1 Mbit/s",
        Simulated("only far: a confirm takes 1.5 s at most; service 3 s after", slow_network),
    ),
    fault(
        15,
        "torn tail",
        Simulated("power goes in the middle of a write; every byte: the journal's tests", torn_tail),
    ),
    fault(
        16,
        "torn, later sectors there, earlier ones not",
        Simulated("the same: sectors survive in any order", torn_tail),
    ),
    fault(
        17,
        "a bit flip in the journal, then a campaign",
        Simulated("the damaged replica leads nothing it lacks", rot_then_campaign),
    ),
    fault(18, "a bit flip in segment, checkpoint, identity", Simulated("two serve without it", rot)),
    fault(
        19,
        "a truncated or missing segment; no disk under a known name",
        Simulated("two serve without it", lost_files),
    ),
    fault(20, "a stale or misdirected block", Simulated("two serve without it", misplaced)),
    fault(
        21,
        "EIO on fdatasync and on read",
        Simulated("a failed sync ends the process; what cannot be read comes from the others", eio),
    ),
    fault(22, "the disk is full for 60 s", Simulated("service 3 s after", full)),
    fault(
        23,
        "a disk stalls for 10 s",
        Simulated("a leader hands over: no confirm takes 3 s; a follower: none takes 1 s", stall),
    ),
    fault(
        24,
        "clocks are off by an hour and jump",
        Simulated("no message or queue expires early; service 3 s after", clocks),
    ),
    fault(
        25,
        "members come, go and are replaced while another dies",
        OfMembership("every group has its replicas again 90 s after the last change"),
    ),
    fault(
        26,
        "a queue is deleted and made again while a member is down",
        Simulated("a new queue is empty; no replica of the old one is left", recreate),
    ),
    FaultScenario {
        must_occur: Some(|summary| summary.transfers_cut),
        ..fault(
            27,
            "a Raft snapshot is cut off at 10, 50, 90 %",
            Simulated("it goes on or begins anew; also with a change of leader", cut_transfer),
        )
    },
    bounded(
        28,
        "rolling restart",
        SECOND_US,
        Simulated(
            "next confirm within 1 s (p95); half of them to a newer build, whose machines all groups have in the end",
            rolling_restart,
        ),
    ),
    fault(29, "an empty disk under an old name", Simulated("two serve without it", blank)),
    fault(
        30,
        "memory alarms; a consumer with 64k prefetch that never acks",
        Simulated("service 3 s after; a million queued: real processes", memory),
    ),
    fault(31, "connections and queues come and go through failovers", Simulated("service 3 s after", churn)),
    fault(
        32,
        "a poison message",
        Simulated("each is given up once, never beyond its limit, and is in the dead-letter queue once", poison),
    ),
    fault(
        33,
        "the dead-letter target is away for 10 minutes",
        Simulated("the same, once it is there: its only member is back, or somebody declares it", no_target),
    ),
    fault(
        34,
        "descriptors, certificates, addresses",
        Elsewhere("sockets and TLS are not simulated; real processes and pods"),
    ),
    fault(35, "two of three are gone", Simulated("no confirm meanwhile; all of it back 3 s after", lose_majority)),
];

#[must_use]
pub fn find(number: u8) -> Option<&'static FaultScenario> {
    FAULTS.iter().find(|fault| fault.number == number)
}

/// A plan while it is drawn.
#[derive(Debug)]
pub struct Draft {
    faults: Vec<TimedFault>,
    clients: Vec<Option<PlannedClient>>,
    faults_us: u64,
    expectations: Expectations,
    small_limits: bool,
    /// See [`Plan::upgrades_from`].
    upgrades_from: Option<MachineVersion>,
}

impl Draft {
    fn at(&mut self, at_us: u64, fault: Fault) {
        self.faults.push(TimedFault { at_us, fault });
    }
}

/// Returns a producer with confirms, which show how long clients notice a fault.
fn confirmed_producer(rng: &mut Rng) -> Option<PlannedClient> {
    let role = Role::Producer { total: u64::MAX, eagerness: rng.range(10, 50), confirms: 100 };
    Some(PlannedClient { queue: "orders".into(), role })
}

/// Returns the plan for one fault. A fault that is not simulated gives a run without faults.
#[must_use]
pub fn plan(number: u8, rng: &mut Rng) -> Plan {
    let mut draft = Draft {
        faults: Vec::new(),
        clients: vec![confirmed_producer(rng), confirmed_producer(rng), consumer("orders", rng.range(1, 50) as u16)],
        faults_us: 20 * SECOND_US,
        expectations: Expectations::default(),
        small_limits: rng.chance(60),
        upgrades_from: None,
    };
    if let Some(FaultScenario { coverage: Simulated(_, draw), .. }) = find(number) {
        draw(rng, &mut draft);
    }
    draft.faults.sort_by_key(|timed| timed.at_us);
    let mut plan = Plan {
        has_small_limits: draft.small_limits,
        min_in_sync: [0, 0, 2][rng.index(3)],
        segment_bytes: 64 << 10,
        clients: draft.clients,
        faults: draft.faults,
        faults_us: draft.faults_us,
        quiet_us: SECOND_US,
        min_us: if draft.upgrades_from.is_some() { draft.faults_us + RISES_WITHIN_US } else { 0 },
        upgrades_from: draft.upgrades_from,
        archive: None,
        expectations: draft.expectations,
    };
    if plan.has_model_clients() {
        plan.min_in_sync = 0; // These clients expect no publish to be refused.
    }
    plan
}

/// Returns the times of a fault that is repeated about every `every_us`, varied by up to half of that.
fn times(rng: &mut Rng, draft: &Draft, every_us: u64) -> Vec<u64> {
    let mut times = Vec::new();
    let mut at = rng.range(every_us / 2, every_us);
    while at < draft.faults_us {
        times.push(at);
        at += rng.range(every_us / 2, every_us * 3 / 2);
    }
    times
}

fn down(rng: &mut Rng) -> u64 {
    rng.range(20_000, 3 * SECOND_US)
}

const LEADER: FaultTarget = FaultTarget::LeaderOr(0);

fn kill_leader(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 4 * SECOND_US) {
        let fault = Fault::Kill { who: LEADER, power_loss: false, down_us: rng.range(20_000, 2 * SECOND_US) };
        draft.at(at, fault);
    }
}

fn kill_random(rng: &mut Rng, draft: &mut Draft) {
    draft.faults_us = 30 * SECOND_US;
    for at in (1..6).map(|n| n * 5 * SECOND_US) {
        let who = FaultTarget::Member(rng.index(MEMBERS));
        draft.at(at, Fault::Kill { who, power_loss: false, down_us: down(rng) });
    }
}

fn kill_all(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 5 * SECOND_US) {
        draft.at(at, Fault::KillAll { power_loss: false, down_us: [down(rng), down(rng), down(rng)] });
    }
    // Nobody can use a queue while all members are down, so that time must not count for `x-expires`.
    if rng.chance(30) {
        let leased = PlannedClient { queue: "exact".to_owned(), role: Role::Exact(Program::Leased) };
        draft.clients.extend(vec![Some(leased); 3]);
    }
}

fn power_loss_one(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 3 * SECOND_US) {
        let who = if rng.chance(50) { LEADER } else { FaultTarget::Member(rng.index(MEMBERS)) };
        draft.at(at, Fault::Kill { who, power_loss: true, down_us: down(rng) });
    }
}

fn power_loss_all(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 5 * SECOND_US) {
        draft.at(at, Fault::KillAll { power_loss: true, down_us: [down(rng), down(rng), down(rng)] });
    }
}

fn power_loss_and_pause(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 5 * SECOND_US) {
        let first = rng.index(MEMBERS);
        let for_us = rng.range(300_000, 2 * SECOND_US);
        draft.at(at, Fault::Pause { who: FaultTarget::Member(first), for_us });
        let second = FaultTarget::Member((first + 1) % MEMBERS);
        draft.at(at + for_us, Fault::Pause { who: second, for_us });
        let loss =
            Fault::Kill { who: FaultTarget::Member((first + 2) % MEMBERS), power_loss: true, down_us: down(rng) };
        draft.at(at + rng.range(0, 2 * for_us), loss);
    }
}

fn pause_leader(rng: &mut Rng, draft: &mut Draft) {
    draft.faults_us = 35 * SECOND_US;
    let at = rng.range(SECOND_US, 4 * SECOND_US);
    draft.at(at, Fault::Pause { who: LEADER, for_us: 30 * SECOND_US });
}

fn pause_majority(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 8 * SECOND_US) {
        let first = rng.index(MEMBERS);
        let for_us = rng.range(SECOND_US, 6 * SECOND_US);
        for member in [first, (first + 1) % MEMBERS] {
            draft.at(at, Fault::Pause { who: FaultTarget::Member(member), for_us });
        }
    }
}

fn torn_tail(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 2 * SECOND_US) {
        let who = FaultTarget::Member(rng.index(MEMBERS));
        draft.at(at, Fault::Stall { who, each_us: rng.range(1_000, 50_000), for_us: SECOND_US });
        draft.at(at + 100_000, Fault::Kill { who, power_loss: true, down_us: rng.range(20_000, SECOND_US) });
    }
}

fn rot_then_campaign(rng: &mut Rng, draft: &mut Draft) {
    let damaged = rng.index(MEMBERS);
    let step = 1 + rng.index(MEMBERS - 1);
    let (behind, sound) = ((damaged + step) % MEMBERS, (damaged + MEMBERS - step) % MEMBERS);
    let at = rng.range(2 * SECOND_US, 6 * SECOND_US);
    // One member falls behind, so only the two others hold the confirmed messages. Then one of these two is damaged and
    // the other is stopped. The damaged member and the one that lags are a majority that must not serve.
    let lag_us = rng.range(SECOND_US, 4 * SECOND_US);
    draft.at(at, Fault::Isolate { who: FaultTarget::Member(behind), for_us: lag_us });
    // In half of the cases, the damaged member cannot read the end of its log, which must not be taken for a torn
    // write.
    let damage = if lag_us.is_multiple_of(2) { Damage::UnreadableSector } else { Damage::SegmentBit };
    let damage = Fault::Damage { who: FaultTarget::Member(damaged), damage, down_us: 20_000 };
    draft.at(at + lag_us - 1_000, damage);
    let gone = Fault::Kill {
        who: FaultTarget::Member(sound),
        power_loss: false,
        down_us: rng.range(2 * SECOND_US, 5 * SECOND_US),
    };
    draft.at(at + lag_us - 500, gone);
}

fn damage_one(rng: &mut Rng, draft: &mut Draft, kinds: &[Damage]) {
    let who = FaultTarget::Member(rng.index(MEMBERS));
    let kind = kinds[rng.index(kinds.len())];
    let at = rng.range(4 * SECOND_US, 8 * SECOND_US);
    for at in [at, at + 5 * SECOND_US] {
        draft.at(at, Fault::Damage { who, damage: kind, down_us: rng.range(20_000, SECOND_US) });
    }
}

fn rot(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(40) {
        let who = FaultTarget::Member(rng.index(MEMBERS));
        for at in times(rng, draft, 4 * SECOND_US) {
            draft.at(at, rot_while_running(rng, who));
        }
        return;
    }
    damage_one(rng, draft, &[Damage::SegmentBit, Damage::CheckpointBit, Damage::IdentityBit, Damage::IdentityBits]);
}

fn lost_files(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(30) {
        return blank(rng, draft);
    }
    damage_one(rng, draft, &[Damage::TruncatedSegment, Damage::MissingSegment]);
}

fn misplaced(rng: &mut Rng, draft: &mut Draft) {
    damage_one(rng, draft, &[Damage::StaleSector, Damage::MisdirectedSector]);
}

fn eio(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(30) {
        return damage_one(rng, draft, &[Damage::UnreadableSector]);
    }
    if rng.chance(30) {
        // Only one disk fails, again and again. Its unreadable records must be restored from the other members.
        let who = FaultTarget::Member(rng.index(MEMBERS));
        for at in times(rng, draft, SECOND_US) {
            draft.at(at, Fault::FailReads { who, count: rng.range(1, 30) });
        }
        return;
    }
    for at in times(rng, draft, 4 * SECOND_US) {
        let who = if rng.chance(50) { LEADER } else { FaultTarget::Member(rng.index(MEMBERS)) };
        draft.at(at, Fault::FailSync { who });
        // A power loss soon after the failed sync shows whether anything relied on data that the sync did not write.
        if rng.chance(50) {
            draft.at(at + rng.range(1_000, 600_000), Fault::Kill { who, power_loss: true, down_us: down(rng) });
        }
    }
}

fn full(rng: &mut Rng, draft: &mut Draft) {
    draft.faults_us = 65 * SECOND_US;
    let who = if rng.chance(50) { LEADER } else { FaultTarget::Member(rng.index(MEMBERS)) };
    // Replicas hold the same data, so disks of equal size become full together. Then no member has space for
    // acknowledgements either.
    let targets = if rng.chance(50) { (0..MEMBERS).map(FaultTarget::Member).collect() } else { vec![who] };
    for who in targets {
        draft.at(SECOND_US, Fault::Full { who, for_us: 60 * SECOND_US });
    }
}

fn memory(rng: &mut Rng, draft: &mut Draft) {
    // This consumer settles nothing.
    draft.clients.push(consumer("orders", u16::MAX));
    for at in times(rng, draft, 6 * SECOND_US) {
        let who = if rng.chance(50) { LEADER } else { FaultTarget::Member(rng.index(MEMBERS)) };
        let for_us = rng.range(SECOND_US, 4 * SECOND_US).min(draft.faults_us - at);
        draft.at(at, Fault::Memory { who, for_us });
        if rng.chance(50) {
            let power_loss = rng.chance(30);
            draft.at(at + rng.range(0, for_us), Fault::Kill { who: LEADER, power_loss, down_us: down(rng) });
        }
    }
}

fn stall(rng: &mut Rng, draft: &mut Draft) {
    if rng.chance(50) {
        draft.at(3 * SECOND_US, Fault::Stall { who: LEADER, each_us: 10 * SECOND_US, for_us: 10 * SECOND_US });
        draft.expectations.slowest_confirm_us = Some(NOTICED_US);
    } else {
        let who = FaultTarget::FollowerAfter(rng.index(MEMBERS));
        draft.at(3 * SECOND_US, Fault::Stall { who, each_us: 10 * SECOND_US, for_us: 10 * SECOND_US });
        draft.expectations.slowest_confirm_us = Some(SECOND_US);
    }
}

fn recreate(rng: &mut Rng, draft: &mut Draft) {
    for _ in 0..2 {
        let role = Role::Churner { same_name: true };
        draft.clients.push(Some(PlannedClient { queue: "again".into(), role }));
    }
    for at in times(rng, draft, 5 * SECOND_US) {
        let who = FaultTarget::Member(rng.index(MEMBERS));
        let (power_loss, down_us) = (rng.chance(30), rng.range(SECOND_US, 6 * SECOND_US));
        draft.at(at, Fault::Kill { who, power_loss, down_us });
        if rng.chance(30) {
            let down_us = [down(rng), down(rng), down(rng)];
            draft.at(at + rng.range(0, down_us[0]), Fault::KillAll { power_loss: false, down_us });
        }
    }
}

fn cut_transfer(rng: &mut Rng, draft: &mut Draft) {
    draft.small_limits = true;
    for at in times(rng, draft, 8 * SECOND_US) {
        let percent = [10, 50, 90][rng.index(3)];
        let for_us = rng.range(100_000, 4 * SECOND_US);
        let hits = [TransferHit::Link, TransferHit::Sender, TransferHit::Receiver][rng.index(3)];
        draft.at(at, Fault::CutTransfer { percent, hits, for_us });
        let who = FaultTarget::FollowerAfter(rng.index(MEMBERS));
        draft.at(at, Fault::Kill { who, power_loss: rng.chance(30), down_us: rng.range(3 * SECOND_US, 6 * SECOND_US) });
    }
}

/// After the last fault, the cluster must change to the newest machine version within this time. It does so only after
/// all members have been up for half a minute.
const RISES_WITHIN_US: u64 = 45 * SECOND_US;

fn rolling_restart(rng: &mut Rng, draft: &mut Draft) {
    // The time for the restart of each member, in seconds. A member is away for up to 10 s, and the next member
    // restarts only after that, as in any rolling restart.
    const EACH_S: u64 = 12;
    draft.faults_us = EACH_S * MEMBERS as u64 * SECOND_US;
    let first = rng.index(MEMBERS);
    for round in 0..MEMBERS {
        let at = (1 + EACH_S * round as u64) * SECOND_US;
        draft.at(
            at,
            Fault::Shutdown {
                who: FaultTarget::Member((first + round) % MEMBERS),
                down_us: rng.range(200_000, 2 * SECOND_US),
            },
        );
    }
    if rng.chance(50) {
        // Each member restarts with a newer build. Once all have done so, the cluster changes to the newest machine
        // version. At about that time, a leader dies.
        draft.upgrades_from = Some(MachineVersion::OLDEST);
        draft.faults_us += 30 * SECOND_US;
        let at = draft.faults_us - rng.range(0, 8 * SECOND_US);
        draft.at(at, Fault::Kill { who: LEADER, power_loss: rng.chance(50), down_us: down(rng) });
    }
}

fn blank(rng: &mut Rng, draft: &mut Draft) {
    let who = FaultTarget::Member(rng.index(MEMBERS));
    let at = rng.range(2 * SECOND_US, 8 * SECOND_US);
    draft.at(at, Fault::Wipe { who, down_us: rng.range(20_000, 3 * SECOND_US) });
}

fn churn(rng: &mut Rng, draft: &mut Draft) {
    for _ in 0..2 {
        let role = Role::Churner { same_name: false };
        draft.clients.push(Some(PlannedClient { queue: "churn".into(), role }));
    }
    for at in times(rng, draft, 50_000) {
        draft.at(at, Fault::CutClient { client: rng.index(5) });
    }
    for at in times(rng, draft, 4 * SECOND_US) {
        draft.at(at, Fault::Kill { who: LEADER, power_loss: false, down_us: down(rng) });
    }
}

/// Clients of a queue in which some messages are poison.
fn poisoned_clients(rng: &mut Rng, eagerness: u64) -> Vec<Option<PlannedClient>> {
    let role = Role::Producer { total: u64::MAX, eagerness, confirms: 100 };
    let producer = || Some(PlannedClient { queue: POISONED.into(), role: role.clone() });
    vec![producer(), producer(), consumer(POISONED, rng.range(2, 50) as u16)]
}

fn poison(rng: &mut Rng, draft: &mut Draft) {
    draft.clients = poisoned_clients(rng, 15);
    draft.clients.push(consumer(DEAD_LETTER_QUEUE, rng.range(1, 50) as u16));
    if rng.chance(50) {
        draft.faults = mixed_faults(rng, draft.clients.len(), draft.faults_us, 3 * SECOND_US, false);
        return;
    }
    for at in times(rng, draft, 3 * SECOND_US) {
        let who = if rng.chance(60) { LEADER } else { FaultTarget::Member(rng.index(MEMBERS)) };
        let fault = match rng.index(4) {
            0 => Fault::CutClient { client: rng.index(4) },
            1 => Fault::Isolate { who, for_us: rng.range(SECOND_US, 3 * SECOND_US) },
            2 => Fault::Pause { who, for_us: rng.range(300_000, 4 * SECOND_US) },
            _ => Fault::Kill { who, power_loss: rng.chance(50), down_us: down(rng) },
        };
        draft.at(at, fault);
    }
}

fn no_target(rng: &mut Rng, draft: &mut Draft) {
    const AWAY_US: u64 = 600 * SECOND_US;
    draft.clients = poisoned_clients(rng, 1);
    draft.faults_us = AWAY_US + 10 * SECOND_US;
    let mut gateway = None;
    if rng.chance(50) {
        let member = rng.index(MEMBERS);
        gateway = Some(member);
        draft.clients.push(consumer(DEAD_LETTER_QUEUE, 50));
        draft.at(SECOND_US, Fault::Confine { queue: DEAD_LETTER_QUEUE, member });
        let gone = Fault::Kill { who: FaultTarget::Member(member), power_loss: rng.chance(50), down_us: AWAY_US };
        draft.at(5 * SECOND_US, gone);
        draft.expectations.replicas_stay = false;
        draft.expectations.serves_within_us = MOVES_WITHIN_US;
    } else {
        draft.at(AWAY_US, Fault::Open { queue: DEAD_LETTER_QUEUE });
    }
    // Leaders change meanwhile, and each new leader must handle all waiting messages.
    for at in times(rng, draft, 60 * SECOND_US) {
        let who =
            (0..MEMBERS).map(|step| (rng.index(MEMBERS) + step) % MEMBERS).find(|member| Some(*member) != gateway);
        let who = FaultTarget::Member(who.unwrap_or_default());
        draft.at(at, Fault::Kill { who, power_loss: false, down_us: rng.range(20_000, SECOND_US) });
    }
}

fn lose_majority(rng: &mut Rng, draft: &mut Draft) {
    for at in times(rng, draft, 9 * SECOND_US) {
        let first = rng.index(MEMBERS);
        let power_loss = rng.chance(50);
        for member in [first, (first + 1) % MEMBERS] {
            let down_us = rng.range(3 * SECOND_US, 8 * SECOND_US);
            draft.at(at, Fault::Kill { who: FaultTarget::Member(member), power_loss, down_us });
        }
    }
}
