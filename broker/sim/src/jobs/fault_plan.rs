//! Generates, from a seed, the clients and the faults of a run with jobs.

use super::queues::{Queue, Source};
use crate::client::Role;
use crate::fault_injection::{Fault, TimedFault};
use crate::faults::{client_faults, mixed_faults, storm_faults};
use crate::model_clients::Program;
use crate::network::Slowness;
use crate::rng::Rng;
use crate::run_plan::{Expectations, MOVES_WITHIN_US, Plan, PlannedClient, Profile, SECOND_US};
use crate::world::MEMBERS;

const FAULTS_US: u64 = 15 * SECOND_US;

/// What a run has besides jobs. The seed determines it, so that sixteen seeds have all kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Queues change their leaders, and nothing fails.
    Calm,
    /// The same while one link lags, so that a new leader overtakes the messages of the previous one.
    Lag,
    /// Backups that are requested during a round, among faults and lag. The last ones are restored.
    Backups,
    /// The usual faults, or policies that move the queues while members fail.
    Mixed,
    /// Any fault of the list.
    Storm,
    Switchover,
    Failover,
    /// A forced recovery from a copy of one disk.
    Recovery,
    /// Queues with two replicas lose one, and continue in a new incarnation.
    LostHalf,
}

impl Kind {
    pub fn of(seed: u64) -> Self {
        use Kind::{Backups, Calm, Failover, Lag, LostHalf, Mixed, Recovery, Storm, Switchover};
        let recovery = if seed.is_multiple_of(16) { LostHalf } else { Recovery };
        [recovery, Calm, Lag, Backups, Mixed, Storm, Switchover, Failover][(seed % 8) as usize]
    }
}

/// The queue with a delivery rate.
pub(super) fn rated(seed: u64) -> Queue {
    Queue::Source(Source::ALL[(seed % 3) as usize])
}

pub(crate) fn plan(seed: u64, rng: &mut Rng) -> Plan {
    let programs = Queue::all().chain([rated(seed)]).map(Program::ConsumerAmongJobs).chain([Program::PublisherForJobs]);
    let clients: Vec<_> =
        programs.map(|program| Some(PlannedClient { queue: "exact".into(), role: Role::Exact(program) })).collect();
    let (kind, count) = (Kind::of(seed), clients.len());
    let under = |faults| Plan {
        faults,
        faults_us: FAULTS_US,
        expectations: Expectations::default(),
        ..Profile::Clients.plan(seed)
    };
    let of_archive = |last_digit| Profile::Archive.plan(seed * 10 + last_digit);
    let plan = match kind {
        Kind::Calm | Kind::Lag => under(Vec::new()),
        Kind::Backups => with_slow_links(under(mixed_faults(rng, count, FAULTS_US, 8 * SECOND_US, false)), rng),
        Kind::Mixed if rng.chance(40) => {
            let expectations =
                Expectations { replicas_stay: false, serves_within_us: MOVES_WITHIN_US, ..Expectations::default() };
            let policy = |second| TimedFault {
                at_us: second * SECOND_US,
                fault: Fault::Policy { member: rng.index(MEMBERS), choice: rng.draw() },
            };
            let policies = Vec::from([1, 5, 9].map(policy));
            Plan { expectations, ..under([policies, client_faults(rng, count, FAULTS_US, false)].concat()) }
        }
        Kind::Mixed => under(mixed_faults(rng, count, FAULTS_US, 3 * SECOND_US, false)),
        Kind::Storm => {
            Plan { expectations: Profile::Storm.plan(seed).expectations, ..under(storm_faults(rng, count, FAULTS_US)) }
        }
        Kind::Switchover => with_slow_links(of_archive(3), rng),
        Kind::Failover => with_slow_links(of_archive(4), rng),
        Kind::Recovery => under(client_faults(rng, count, FAULTS_US, false)),
        Kind::LostHalf => Plan { archive: None, ..of_archive(5) },
    };
    let mut plan = Plan { clients, ..plan };
    plan.faults.sort_by_key(|timed| timed.at_us);
    plan
}

/// Rounds then take so long that a backup or a point often has an open one. Other faults end the slowness now and then.
fn with_slow_links(mut plan: Plan, rng: &mut Rng) -> Plan {
    let delay_us = rng.range(5_000, 20_000);
    let slowness = Slowness { delay_us, jitter_us: delay_us, ..Slowness::default() };
    let slow = |second| TimedFault { at_us: second * SECOND_US, fault: Fault::Slow { slowness, for_us: SECOND_US } };
    plan.faults.extend((0..plan.faults_us / SECOND_US).map(slow));
    plan
}
