//! Uses a random seed to generate the scenario and the fault schedule of a simulation that tests streams.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};

use crate::archive::{ArchiveFault, ArchivePlan, Caller, StoreFault};
use crate::client::Role;
use crate::fault_injection::{Fault, FaultTarget, TimedFault};
use crate::faults::{client_faults, mixed_faults, wrong_clock};
use crate::model_clients::Program;
use crate::network::Slowness;
use crate::rng::Rng;
use crate::run_plan::{Expectations, MOVES_WITHIN_US, Plan, PlannedClient, Profile, SECOND_US};
use crate::world::MEMBERS;

const FAULTS_US: u64 = 10 * SECOND_US;

/// What a run has besides clients. The seed determines it, so that eight seeds have all kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Faults of all kinds, damaged disks included.
    Mixed,
    /// Backups among faults. One is restored twice.
    Backups,
    WrongClocks,
    /// Many backups over slow links, so that the streams get their places at different times.
    SlowBackups,
    /// A forced recovery from an old copy of one disk.
    Recovery,
    /// Policies move the streams, so that members read from their peers.
    Moves,
    /// Streams with two replicas lose one, and continue in a new incarnation.
    LostHalf,
    /// An archive with a standby, and bases that share parts and expire. An earlier point and the last one are restored.
    Archive,
}

impl Kind {
    pub fn of(seed: u64) -> Self {
        use Kind::{Archive, Backups, LostHalf, Mixed, Moves, Recovery, SlowBackups, WrongClocks};
        [Archive, Mixed, Backups, WrongClocks, SlowBackups, Recovery, Moves, LostHalf][(seed % 8) as usize]
    }
}

#[must_use]
pub fn plan(seed: u64, rng: &mut Rng) -> Plan {
    use Program::{StreamAuditor, StreamReader, StreamRelay, StreamWorker, StreamWriter};
    let programs = [
        StreamAuditor,
        StreamWriter,
        StreamWriter,
        StreamReader,
        StreamReader,
        StreamRelay,
        StreamWorker,
        StreamWorker,
    ];
    let clients = programs.map(|program| Some(PlannedClient { queue: "exact".into(), role: Role::Exact(program) }));
    let kind = Kind::of(seed);
    let mut timed_faults = faults(kind, clients.len(), rng);
    timed_faults.sort_by_key(|timed| timed.at_us);
    let moves = matches!(kind, Kind::Moves | Kind::LostHalf);
    Plan {
        has_small_limits: rng.chance(80),
        min_in_sync: 0,
        segment_bytes: 64 << 10,
        clients: clients.to_vec(),
        faults: timed_faults,
        faults_us: if kind == Kind::LostHalf { 2 * FAULTS_US } else { FAULTS_US },
        quiet_us: 0,
        min_us: 0,
        upgrades_from: None,
        // The archive of this seed is continuous, and has one standby.
        archive: Profile::Archive.plan(seed * 10 + 1).archive.filter(|_| kind == Kind::Archive).map(with_short_window),
        expectations: match moves {
            true => Expectations { replicas_stay: false, serves_within_us: MOVES_WITHIN_US, ..Expectations::default() },
            false => Expectations::default(),
        },
    }
}

fn with_short_window(mut plan: ArchivePlan) -> ArchivePlan {
    (plan.settings.retention_ms, plan.settings.interval_ms) = (4_000, 1_000);
    plan
}

fn faults(kind: Kind, clients: usize, rng: &mut Rng) -> Vec<TimedFault> {
    let mut every = |every_us: u64, draw: fn(&mut Rng) -> Fault| -> Vec<TimedFault> {
        let at = |round| TimedFault { at_us: round * every_us + rng.range(0, every_us), fault: draw(rng) };
        (0..FAULTS_US / every_us).map(at).collect()
    };
    match kind {
        Kind::Mixed => mixed_faults(rng, clients, FAULTS_US, 2 * SECOND_US, false),
        Kind::Backups | Kind::Recovery => client_faults(rng, clients, FAULTS_US, false),
        Kind::Archive => {
            let flaky = |rng: &mut Rng| {
                ArchiveFault::Store {
                    weather: StoreFault::Flaky,
                    hits: Caller::Cluster,
                    for_us: rng.range(0, SECOND_US),
                }
                .into()
            };
            let backups = every(2 * SECOND_US, |_| ArchiveFault::BackUp.into());
            let releases = backups.iter().map(|it| TimedFault {
                at_us: (it.at_us + 3 * SECOND_US).min(FAULTS_US),
                fault: ArchiveFault::Release.into(),
            });
            [releases.collect(), backups, every(5 * SECOND_US, flaky), client_faults(rng, clients, FAULTS_US, false)]
                .concat()
        }
        Kind::WrongClocks => {
            let kill = |rng: &mut Rng| Fault::Kill {
                who: FaultTarget::LeaderOr(0),
                power_loss: false,
                down_us: rng.range(20_000, SECOND_US),
            };
            [every(SECOND_US, wrong_clock), every(5 * SECOND_US, kill)].concat()
        }
        Kind::SlowBackups => {
            let (delay_us, spikes_us) = (rng.range(1_000, 10_000), rng.range(30_000, 120_000));
            let slowness = Slowness { delay_us, jitter_us: delay_us, spikes_us, ..Slowness::default() };
            vec![TimedFault { at_us: 0, fault: Fault::Slow { slowness, for_us: FAULTS_US } }]
        }
        Kind::Moves => {
            let policy = |rng: &mut Rng| Fault::StreamReplicas {
                member: rng.index(MEMBERS),
                replicas: rng.range(1, 4) as u8,
                promotes: false,
            };
            [every(2 * SECOND_US, policy), client_faults(rng, clients, FAULTS_US, false)].concat()
        }
        Kind::LostHalf => {
            let wipe = Fault::Wipe { who: FaultTarget::Member(rng.index(MEMBERS)), down_us: SECOND_US };
            let halve = Fault::StreamReplicas { member: 0, replicas: 2, promotes: true };
            vec![
                TimedFault { at_us: 0, fault: halve },
                TimedFault { at_us: rng.range(4 * SECOND_US, 6 * SECOND_US), fault: wipe },
            ]
        }
    }
}

/// The request for [`Fault::StreamReplicas`].
pub(crate) fn replicas(replicas: u8, promotes: bool) -> AdminAction {
    let mut definition =
        Arguments::from([("ha-mode", Value::string("exactly")), ("ha-params", Value::I64(replicas.into()))]);
    definition.0.extend(promotes.then(|| ("ha-promote-on-failure".into(), Value::string("always"))));
    let policy = NewPolicy { pattern: String::new(), apply_to: ApplyTo::Streams, priority: 0, definition };
    AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".into(), name: "streams".into(), policy }
}
