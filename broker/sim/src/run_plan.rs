//! Generates the plan of a simulator run from a random seed: its clients, its faults and the expected outcome.
//!
//! The plan is fixed before the run begins. Parts of it can be left out, to replay a failing run in a simpler form.

use holdfast_machines::MachineVersion;

use crate::archive::{self, ArchivePlan};
use crate::client::{MQTT_QUEUES, Role, STOMP_QUEUE};
use crate::fault_injection::{Fault, FaultTarget, TimedFault};
use crate::faults;
use crate::model_clients::Program;
use crate::rng::Rng;
use crate::world::MEMBERS;

pub const SECOND_US: u64 = 1_000_000;

/// The kind of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// One queue and a few seconds of faults: many seeds a minute.
    Small,
    /// All kinds of clients and many faults together, for at least a virtual minute.
    Mixed,
    /// The disk of one member is damaged again and again while the member runs, with other faults in between.
    Rot,
    /// Any fault of the list at any time, including those that otherwise have runs of their own.
    Storm,
    /// STOMP and MQTT clients, while members die and leaders change.
    Dialects,
    /// The same with OpenWire clients, which replay their sends.
    OpenWire,
    /// The same with clients of AMQP 1.0.
    Amqp1,
    /// Work takes time, and members get far too much of it.
    Overload,
    /// Work takes time, and one member, all, or any leader turns slow.
    Slow,
    /// Clients that know exactly which messages they must receive, while leaders change.
    Clients,
    /// Queues change their leaders often, and then one member lags. No client loses its connection.
    Handovers,
    /// The cluster writes an archive, which standbys follow.
    Archive,
    /// Two clusters, which shovels and federation join.
    Shovels,
    /// Streams, also after restores and recoveries.
    Streams,
    /// Jobs park, move and delete messages, and a queue has a delivery rate, also after restores and promotions.
    Jobs,
    /// Kafka clients, also after restores and recoveries.
    Kafka,
    /// The same with transactional producers.
    Transactions,
    /// Volumes are 80 % live, and members fall behind.
    Full,
    /// Clients fill the volumes in every way, and go on during the alarm.
    Alarms,
    /// One fault of the fault list, by its number.
    Fault(u8),
}

#[derive(Clone, Debug)]
pub struct PlannedClient {
    /// The client's queue. For a [`Role::Churner`], this is the prefix of its queues' names.
    pub queue: String,
    pub role: Role,
}

impl PlannedClient {
    fn ask_for_confirms(&mut self) {
        if let Role::Producer { confirms, .. } = &mut self.role {
            *confirms = 100;
        }
    }

    /// True if the client publishes with a ledger.
    #[must_use]
    pub fn is_producer(&self) -> bool {
        matches!(self.role, Role::Producer { .. })
    }
}

/// What must hold of a run besides the invariants of every run.
#[derive(Clone, Copy, Debug)]
pub struct Expectations {
    /// Every client must have made progress within this time after the faults have ended and all members run.
    pub serves_within_us: u64,
    /// No term grows by more than this under the faults.
    pub term_climb: Option<u64>,
    /// No confirm takes longer than this on a connection that lasts.
    pub slowest_confirm_us: Option<u64>,
    /// Whether no policy moves a replica. Then everything that a member acknowledged stays on its disk, and a majority
    /// of the members is a majority of every queue's replicas.
    pub replicas_stay: bool,
    /// A member gets an empty disk after this many failed starts in a row on its damaged disk.
    pub new_disk_after: Option<u32>,
}

impl Default for Expectations {
    fn default() -> Self {
        Self {
            serves_within_us: SERVES_WITHIN_US,
            term_climb: None,
            slowest_confirm_us: None,
            replicas_stay: true,
            new_disk_after: None,
        }
    }
}

/// The fault list requires that clients are served again within 3 s after a majority of the members can talk.
pub const SERVES_WITHIN_US: u64 = 3 * SECOND_US;

/// If policies move replicas, clients may also have to wait for the replica that their queue moves to.
pub const MOVES_WITHIN_US: u64 = 15 * SECOND_US;

#[derive(Clone, Debug)]
pub struct Plan {
    /// Whether the limits of replication are so small that checkpoints, compaction and Raft snapshots happen many times
    /// within the run.
    pub has_small_limits: bool,
    /// Preallocated size of a journal's segment.
    pub segment_bytes: u64,
    /// The number of copies that clients may rely on after a confirm; 0 for a majority, as Raft guarantees.
    pub min_in_sync: u8,
    /// The clients. Those that were left out of the plan are `None`.
    pub clients: Vec<Option<PlannedClient>>,
    /// The faults, in their order.
    pub faults: Vec<TimedFault>,
    /// Virtual time under faults.
    pub faults_us: u64,
    /// Once all messages are settled, the run goes on for this virtual time, to notice messages that are delivered
    /// again.
    pub quiet_us: u64,
    /// Least virtual time of the whole run. After the faults, clients continue until then.
    pub min_us: u64,
    /// If set, the members begin with builds that support no newer machine version than this, and get the present build
    /// at their first restart.
    pub upgrades_from: Option<MachineVersion>,
    pub archive: Option<ArchivePlan>,
    pub expectations: Expectations,
}

/// The parts of a plan that are kept. By default, everything is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanSubset {
    /// Faults by their place in the plan.
    pub faults: Option<Vec<usize>>,
    /// Clients by their place in the plan.
    pub clients: Option<Vec<usize>>,
    /// Virtual time under faults.
    pub faults_us: Option<u64>,
}

impl Profile {
    #[must_use]
    pub fn plan(self, seed: u64) -> Plan {
        // The plan has a random stream of its own, apart from that of the world.
        let mut rng = Rng::new(seed).split(7);
        let mut plan = match self {
            Self::Small => small(&mut rng),
            Self::Mixed => mixed(&mut rng),
            Self::Rot => rot(&mut rng),
            Self::Dialects => stomp_mqtt(&mut rng),
            Self::OpenWire => openwire(&mut rng),
            Self::Amqp1 => amqp1(&mut rng),
            Self::Overload => crate::overload::plan(&mut rng),
            Self::Slow => crate::slow_members::plan(&mut rng),
            Self::Storm => storm(&mut rng),
            Self::Clients => clients(&mut rng, seed),
            Self::Handovers => crate::handovers::plan(seed),
            Self::Archive => archive::plan(seed, &mut rng),
            Self::Shovels => crate::shovels::plan(seed, &mut rng),
            Self::Transactions => crate::kafka::plan_with_transactions(seed, &mut rng),
            Self::Kafka => crate::kafka::plan(seed, &mut rng),
            Self::Streams => crate::streams::plan(seed, &mut rng),
            Self::Jobs => crate::jobs::plan(seed, &mut rng),
            Self::Full => crate::full_members::plan(seed, &mut rng),
            Self::Alarms => crate::disk_alarms::plan(),
            Self::Fault(number) => faults::plan(number, &mut rng),
        };
        if plan.min_in_sync > 1 {
            // If there are too few copies, a publish is refused with a nack. A publisher without confirms receives no
            // nack, and would count the message as stored.
            plan.clients.iter_mut().flatten().for_each(PlannedClient::ask_for_confirms);
        }
        plan
    }

    /// Returns the command-line arguments for this profile.
    #[must_use]
    pub fn arguments(self) -> String {
        match self {
            Self::Small => "--profile small".to_owned(),
            Self::Mixed => "--profile mixed".to_owned(),
            Self::Rot => "--profile rot".to_owned(),
            Self::Dialects => "--profile dialects".to_owned(),
            Self::OpenWire => "--profile openwire".to_owned(),
            Self::Amqp1 => "--profile amqp1".to_owned(),
            Self::Overload => "--profile overload".to_owned(),
            Self::Slow => "--profile slow".to_owned(),
            Self::Storm => "--profile storm".to_owned(),
            Self::Clients => "--profile clients".to_owned(),
            Self::Handovers => "--profile handovers".to_owned(),
            Self::Archive => "--profile archive".to_owned(),
            Self::Shovels => "--profile shovels".to_owned(),
            Self::Kafka => "--profile kafka".to_owned(),
            Self::Transactions => "--profile transactions".to_owned(),
            Self::Streams => "--profile streams".to_owned(),
            Self::Jobs => "--profile jobs".to_owned(),
            Self::Full => "--profile full".to_owned(),
            Self::Alarms => "--profile alarms".to_owned(),
            Self::Fault(number) => format!("--fault {number}"),
        }
    }
}

impl Plan {
    /// True if some clients know exactly which messages they must receive.
    #[must_use]
    pub fn has_model_clients(&self) -> bool {
        self.clients.iter().flatten().any(|client| matches!(client.role, Role::Exact(_)))
    }

    /// Returns on how many disks a message must be when its confirm is read; 0 if this is not checked. Usually this is
    /// `min_in_sync`, and a single copy is not checked. If the run has clients without a ledger, and no policy moves
    /// replicas, it is at least a majority of the members.
    #[must_use]
    pub fn required_copies(&self) -> usize {
        let asked = usize::from(self.min_in_sync);
        match self.expectations.replicas_stay
            && (self.has_model_clients() || self.clients.iter().flatten().any(|it| it.queue == STOMP_QUEUE))
        {
            true => asked.max(MEMBERS / 2 + 1),
            false if asked > 1 => asked,
            false => 0,
        }
    }

    /// True if a disk is damaged while its process runs.
    #[must_use]
    pub fn has_rot(&self) -> bool {
        self.faults.iter().any(|timed| matches!(timed.fault, Fault::Rot { .. }))
    }

    /// Removes the parts that `cut` does not keep.
    pub fn restrict_to(&mut self, subset: &PlanSubset) {
        if let Some(kept) = &subset.faults {
            let mut place = 0..;
            self.faults.retain(|_| place.next().is_some_and(|place| kept.contains(&place)));
        }
        if let Some(kept) = &subset.clients {
            for (place, client) in self.clients.iter_mut().enumerate() {
                if !kept.contains(&place) {
                    *client = None;
                }
            }
        }
        if let Some(faults_us) = subset.faults_us {
            self.faults_us = faults_us;
            self.faults.retain(|timed| timed.at_us < faults_us);
        }
    }
}

/// Returns a producer that publishes at about this percentage of its ticks, until the faults end.
#[must_use]
pub fn producer(queue: &str, eagerness: u64) -> Option<PlannedClient> {
    let role = Role::Producer { total: u64::MAX, eagerness, confirms: 75 };
    Some(PlannedClient { queue: queue.to_owned(), role })
}

#[must_use]
pub fn consumer(queue: &str, prefetch: u16) -> Option<PlannedClient> {
    Some(PlannedClient { queue: queue.to_owned(), role: Role::Consumer { prefetch } })
}

fn small(rng: &mut Rng) -> Plan {
    let mut clients = vec![producer("orders", rng.range(10, 60)), consumer("orders", rng.range(1, 30) as u16)];
    if rng.chance(30) {
        clients.push(Some(PlannedClient { queue: "orders".into(), role: Role::Getter }));
    }
    if rng.chance(15) {
        clients.push(Some(PlannedClient { queue: "churn".into(), role: Role::Churner { same_name: rng.chance(50) } }));
    }
    let faults_us = 6 * SECOND_US;
    Plan {
        has_small_limits: rng.chance(60),
        min_in_sync: [0, 0, 0, 2, 3][rng.index(5)],
        segment_bytes: 64 << 10,
        faults: faults::mixed_faults(rng, clients.len(), faults_us, 1_000_000, false),
        clients,
        faults_us,
        quiet_us: SECOND_US,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations::default(),
    }
}

fn stomp_mqtt(rng: &mut Rng) -> Plan {
    let pair = |queue| [producer(queue, rng.range(3, 12)), consumer(queue, rng.range(1, 30) as u16)];
    let clients: Vec<_> = MQTT_QUEUES.into_iter().chain([STOMP_QUEUE]).flat_map(pair).collect();
    let plan = small(rng);
    Plan { faults: faults::client_faults(rng, clients.len(), plan.faults_us, false), clients, min_in_sync: 0, ..plan }
}

fn openwire(rng: &mut Rng) -> Plan {
    let three =
        |queue| [producer(queue, rng.range(3, 12)), consumer(queue, rng.range(2, 30) as u16), consumer(queue, 0)];
    let clients: Vec<_> = crate::client::OPENWIRE_QUEUES.into_iter().flat_map(three).collect();
    let plan = small(rng);
    Plan { faults: faults::client_faults(rng, clients.len(), plan.faults_us, false), clients, min_in_sync: 0, ..plan }
}

fn amqp1(rng: &mut Rng) -> Plan {
    let pair = |queue| [producer(queue, rng.range(5, 30)), consumer(queue, 1)];
    let clients: Vec<_> = crate::client::AMQP1_QUEUES.into_iter().flat_map(pair).collect();
    let plan = small(rng);
    Plan { faults: faults::client_faults(rng, clients.len(), plan.faults_us, false), clients, min_in_sync: 0, ..plan }
}

fn mixed(rng: &mut Rng) -> Plan {
    let mut clients = Vec::new();
    if rng.chance(40) {
        clients.push(Some(PlannedClient { queue: "churn".into(), role: Role::Churner { same_name: rng.chance(50) } }));
    }
    let queues = ["orders", "events"];
    for queue in &queues[..1 + rng.index(queues.len())] {
        for _ in 0..2 {
            clients.push(producer(queue, rng.range(2, 25)));
        }
        for _ in 0..1 + rng.index(2) {
            clients.push(consumer(queue, rng.range(1, 50) as u16));
        }
        if rng.chance(50) {
            clients.push(Some(PlannedClient { queue: (*queue).to_owned(), role: Role::Getter }));
        }
    }
    let faults_us = 40 * SECOND_US;
    let has_policies = rng.chance(30);
    Plan {
        has_small_limits: rng.chance(60),
        min_in_sync: [0, 0, 0, 2, 3][rng.index(5)],
        segment_bytes: if rng.chance(50) { 64 << 10 } else { 256 << 10 },
        faults: faults::mixed_faults(rng, clients.len(), faults_us, 2_500_000, has_policies),
        clients,
        faults_us,
        quiet_us: 3 * SECOND_US,
        min_us: 60 * SECOND_US,
        upgrades_from: None,
        archive: None,
        expectations: Expectations {
            replicas_stay: !has_policies,
            serves_within_us: if has_policies { MOVES_WITHIN_US } else { SERVES_WITHIN_US },
            ..Expectations::default()
        },
    }
}

/// Plans a run in which one disk is damaged all the time, with few other faults. Most of the damage must be repaired in
/// place.
fn rot(rng: &mut Rng) -> Plan {
    let faults_us = 20 * SECOND_US;
    let mut clients = vec![producer("orders", rng.range(10, 40)), producer("orders", rng.range(10, 40))];
    // A consumer with a prefetch of 1 is slow, so its queue gets long. Many messages then stay in the queue after their
    // log entries were compacted, and their bodies can be damaged.
    clients.push(consumer("orders", [1, 1, 20][rng.index(3)]));
    clients.push(producer("events", rng.range(5, 20)));
    clients.push(consumer("events", rng.range(1, 50) as u16));
    let who = FaultTarget::Member(rng.index(MEMBERS));
    let mut timed_faults = faults::mixed_faults(rng, clients.len(), faults_us, 8 * SECOND_US, false);
    timed_faults.retain(|timed| !matches!(timed.fault, Fault::Rot { .. }));
    let mut at_us = rng.range(SECOND_US, 3 * SECOND_US);
    while at_us < faults_us {
        timed_faults.push(TimedFault { at_us, fault: faults::rot_while_running(rng, who) });
        at_us += rng.range(SECOND_US, 4 * SECOND_US);
    }
    timed_faults.sort_by_key(|timed| timed.at_us);
    Plan {
        has_small_limits: rng.chance(60),
        min_in_sync: [0, 0, 2][rng.index(3)],
        segment_bytes: 64 << 10,
        clients,
        faults: timed_faults,
        faults_us,
        quiet_us: SECOND_US,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations::default(),
    }
}

/// Plans a run with the clients of [`mixed`], and with faults of every kind.
fn storm(rng: &mut Rng) -> Plan {
    let mut plan = mixed(rng);
    plan.faults = faults::storm_faults(rng, plan.clients.len(), plan.faults_us);
    // The run waits for members that lost their disks, and for the copies of their replicas.
    plan.expectations =
        Expectations { serves_within_us: MOVES_WITHIN_US, new_disk_after: Some(3), ..Expectations::default() };
    plan
}

/// Plans a run whose clients keep no ledger: each knows the whole history of a queue or a route.
fn clients(rng: &mut Rng, seed: u64) -> Plan {
    let exact = |program| Some(PlannedClient { queue: "exact".to_owned(), role: Role::Exact(program) });
    let faults_us = 12 * SECOND_US;
    let has_dead_letters = rng.chance(30);
    let mut clients = vec![exact(Program::Owner), exact(Program::Owner)];
    if has_dead_letters {
        clients.push(exact(Program::DeadLetterChecker));
    } else {
        clients.extend([Program::Binder, Program::Router, Program::Router, Program::Router].map(exact));
    }
    let others = [
        Program::Sharers,
        Program::Expiring,
        Program::Single,
        Program::Waiting,
        Program::Committing,
        Program::Leased,
        Program::Timed,
    ];
    clients.extend(others.into_iter().filter(|_| rng.chance(40)).map(exact));
    if rng.chance(40) {
        clients.extend([Program::Answerer, Program::Asker, Program::Asker].map(exact));
    }
    clients.push(exact(Program::Combining));
    // Not a draw, which would change the even seeds that tests replay.
    if seed % 2 == 1 {
        clients.extend([Program::Grouped, Program::Selecting].map(exact));
    }
    let timed_faults = faults::client_faults(rng, clients.len(), faults_us, has_dead_letters);
    Plan {
        has_small_limits: rng.chance(60),
        min_in_sync: 0,
        segment_bytes: 64 << 10,
        clients,
        faults: timed_faults,
        faults_us,
        quiet_us: SECOND_US,
        min_us: 0,
        upgrades_from: None,
        archive: None,
        expectations: Expectations {
            // In a run with dead letters, a policy moves one of the dead-letter queues to a single member.
            replicas_stay: !has_dead_letters,
            serves_within_us: if has_dead_letters { MOVES_WITHIN_US } else { SERVES_WITHIN_US },
            ..Expectations::default()
        },
    }
}
