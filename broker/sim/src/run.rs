//! Runs one simulation from a random seed: starts a cluster, injects faults, lets the cluster recover, and checks the
//! result.

use holdfast_machines::MachineVersion;

use crate::Violation;
use crate::archive;
use crate::broker_process::Process;
use crate::client::{DELIVERY_LIMIT, POISONED};
use crate::fault_injection;
use crate::invariants::{converged, describe_unconverged, differences, space_is_bounded};
use crate::ledger::Verdict;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run_plan::{MOVES_WITHIN_US, Plan, PlanSubset, Profile, SECOND_US};
use crate::world::{MEMBERS, Repairs, World};

/// Time limit for bootstrapping a cluster, and for recovering after the faults.
const SETTLES_WITHIN_US: u64 = 60 * SECOND_US;

/// Once nothing is published any more, all replicas must have applied the same entries at some moment within this time.
const CONVERGES_WITHIN_US: u64 = 5 * SECOND_US;

/// Once the cluster is idle, disks must be rid of unneeded records within this time.
const FREES_WITHIN_US: u64 = 10 * SECOND_US;

/// The longest time that a consumer with a prefetch of 1 needs for a message and its acknowledgement.
const TAKES_US: u64 = 20_000;

#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Messages whose confirm was read.
    pub confirmed: u64,
    /// Distinct messages that consumers received.
    pub consumed: u64,
    /// Publishes without an answer.
    pub unknown: u64,
    pub leaderships: usize,
    pub starts: u64,
    pub steps: u64,
    pub virtual_us: u64,
    /// The time from each fault to the next confirm of a message that was published after it. There is one for each
    /// client that the fault did not affect.
    pub service_gaps_us: Vec<u64>,
    pub repairs: Repairs,
    pub transfers_cut: u64,
    /// The points of an archive that were checked.
    pub points: u64,
}

#[derive(Clone, Debug)]
pub struct Failure {
    pub seed: u64,
    pub what: String,
    pub trace: Vec<String>,
    /// The numbers of all faults in a run that draws them as it goes on, for [`PlanSubset::faults`]. Empty if the run had a
    /// plan.
    pub drawn: Vec<usize>,
}

/// A run that prints everything as it happens.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch {
    /// A group whose changes are all printed too.
    pub group: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct Run {
    pub profile: Profile,
    pub seed: u64,
    /// The parts of the plan that are kept.
    pub subset: PlanSubset,
    pub mutation: Option<Mutation>,
}

impl Run {
    #[must_use]
    pub fn new(profile: Profile, seed: u64) -> Self {
        Self { profile, seed, subset: PlanSubset::default(), mutation: None }
    }

    #[must_use]
    pub fn plan(&self) -> Plan {
        let mut plan = self.profile.plan(self.seed);
        plan.restrict_to(&self.subset);
        if self.mutation.is_some_and(Mutation::is_panic) {
            // Panics continue after the other faults. The replica then waits for its checkpoint, and an idle simulated
            // disk does only one background task a second.
            plan.expectations.serves_within_us = plan.expectations.serves_within_us.max(MOVES_WITHIN_US);
        }
        plan
    }

    /// Runs the seed. With `live`, everything is printed as it happens.
    ///
    /// # Errors
    /// The broken invariant with the trace that led to it.
    pub fn play(&self, live: Option<Watch>) -> Result<Summary, Box<Failure>> {
        let (plan, mut rng) = (self.plan(), Rng::new(self.seed));
        if self.profile == Profile::Shovels {
            return crate::shovels::play(self.seed, &plan, self.mutation, live);
        }
        in_world(self.seed, self.mutation, &mut rng, &plan, live, |world, rng| match self.profile {
            Profile::Kafka | Profile::Transactions => crate::kafka::play(world, &plan, self.seed, rng),
            Profile::Streams => crate::streams::play(world, &plan, self.seed, rng),
            Profile::Jobs => crate::jobs::play(world, &plan, self.seed, rng),
            Profile::Overload => crate::overload::play(world, &plan, self.seed, rng),
            Profile::Slow => crate::slow_members::play(world, &plan, self.seed, rng),
            Profile::Full => crate::full_members::play(world, &plan, rng),
            Profile::Alarms => crate::disk_alarms::play(world, &plan, self.seed, rng),
            Profile::Handovers => crate::handovers::play(world, &plan, rng),
            Profile::Amqp1 => {
                play(world, &plan)?;
                crate::jms_prefetch_release::receive_one_by_one(world)?;
                judge(world, &plan)
            }
            Profile::Dialects => {
                let summary = play(world, &plan)?;
                crate::mqtt_qos2_after_restore::play(world, &plan, rng).map(|()| summary)
            }
            _ => play(world, &plan),
        })
    }
}

/// Runs `play` in a new world. A failure contains the last lines of the trace.
pub(crate) fn in_world(
    seed: u64,
    mutation: Option<Mutation>,
    rng: &mut Rng,
    plan: &Plan,
    live: Option<Watch>,
    play: impl FnOnce(&mut World, &mut Rng) -> Result<Summary, Violation>,
) -> Result<Summary, Box<Failure>> {
    crate::mutants::plant(mutation);
    let fail = |what: String, world: Option<&World>| {
        let trace = world.map(|world| world.trace.lines().map(str::to_owned).collect()).unwrap_or_default();
        Box::new(Failure { seed, what: crate::silence_expected_panics::with_locations(what), trace, drawn: Vec::new() })
    };
    let mut world = World::new(rng, plan, mutation).map_err(|Violation(what)| fail(what, None))?;
    world.trace.live = live.is_some();
    world.watched = live.and_then(|watch| watch.group);
    crate::fail_on_broker_assertion::judge(play(&mut world, rng), mutation)
        .map_err(|Violation(what)| fail(what, Some(&world)))
}

pub(crate) fn add_clients(world: &mut World, plan: &Plan) {
    for (place, client) in plan.clients.iter().enumerate() {
        if let Some(client) = client {
            world.add_client_as(place as u32 + 1, &client.queue, client.role.clone());
        }
    }
}

fn play(world: &mut World, plan: &Plan) -> Result<Summary, Violation> {
    bootstrap(world)?;
    add_clients(world, plan);
    let start_us = world.now_us;
    let terms_before = world.highest_terms();
    for timed in &plan.faults {
        while world.step(start_us + timed.at_us)? {}
        fault_injection::inject(world, &timed.fault)?;
        world.fault_injected();
    }
    while world.step(start_us + plan.faults_us)? {}
    if let Some(max) = plan.expectations.term_climb {
        terms_climbed(world, &terms_before, max)?;
    }
    if archive::has_successor(world) {
        return archive::take_over(world, plan);
    }
    recover(world, plan)?;
    let served_until = world.now_us.max(plan.min_us.saturating_sub(TAIL_US));
    while world.step(served_until)? {}
    settle(world)?;
    // Goes on for a while, to notice messages that are delivered twice.
    let end = (world.now_us + plan.quiet_us).max(plan.min_us);
    while world.step(end)? {}
    compare(world)?;
    if plan.has_small_limits && plan.has_model_clients() {
        free_space(world)?;
    }
    let summary = judge(world, plan)?;
    let points = if plan.archive.is_some() { archive::restore(world, plan)? } else { 0 };
    Ok(Summary { points, ..summary })
}

fn free_space(world: &mut World) -> Result<(), Violation> {
    let end = world.now_us + FREES_WITHIN_US;
    while let Err(too_large) = space_is_bounded(&world.processes) {
        if !world.step(end)? {
            return Err(Violation(format!("although nothing happens any more, {too_large}")));
        }
    }
    Ok(())
}

/// Waits until all replicas have applied the same entries, and compares them.
///
/// # Errors
/// When that does not happen in time, or the first difference.
pub fn compare(world: &mut World) -> Result<(), Violation> {
    let end = world.now_us + CONVERGES_WITHIN_US;
    while !converged(&world.processes) {
        if !world.step(end)? {
            let apart = describe_unconverged(&world.processes);
            return Err(Violation(format!("replicas do not converge although nothing is published any more: {apart}")));
        }
    }
    differences(&world.processes, world.damaged)
}

/// # Errors
/// When the cluster does not come up in time.
pub fn bootstrap(world: &mut World) -> Result<(), Violation> {
    world.bootstrap(0)?;
    let end = world.now_us + SETTLES_WITHIN_US;
    while !(world.is_bootstrapped() && all_ready(world)) {
        if !world.step(end)? {
            return Err(Violation("the cluster was not founded in time".to_owned()));
        }
    }
    Ok(())
}

/// For a cluster that begins with a disk that has data.
pub(crate) fn wait_until_ready(world: &mut World) -> Result<(), Violation> {
    let end = world.now_us + SETTLES_WITHIN_US;
    while !all_ready(world) {
        if !world.step(end)? {
            return Err(Violation(format!("the cluster does not begin: {}", what_is_missing(world))));
        }
    }
    Ok(())
}

/// Whether the member must serve clients. A member whose disk was damaged need not.
fn must_serve(world: &World, member: usize) -> bool {
    world.damaged != Some(member)
}

fn all_ready(world: &World) -> bool {
    (0..MEMBERS)
        .filter(|member| must_serve(world, *member))
        .all(|member| world.processes[member].running.as_ref().is_some_and(|running| running.member.ready()))
}

pub(crate) fn terms_climbed(
    world: &World,
    before: &std::collections::BTreeMap<u64, u64>,
    max: u64,
) -> Result<(), Violation> {
    for (group, term) in world.highest_terms() {
        let first = before.get(&group).copied().unwrap_or(1);
        if term > first + max {
            return Err(Violation(format!("the term of group {group} went from {first} to {term} under the faults")));
        }
    }
    Ok(())
}

/// Clients may stop publishing this long before [`Plan::min_us`], because most runs need this time to settle all
/// messages.
const TAIL_US: u64 = 5 * SECOND_US;

/// Ends the faults. Once all members run again, every client must make progress within the promised time.
pub(crate) fn recover(world: &mut World, plan: &Plan) -> Result<(), Violation> {
    fault_injection::heal(world);
    world.resume_all()?;
    let end = world.now_us + SETTLES_WITHIN_US;
    let runs = |process: &Process| process.running.is_some() && !process.is_ending;
    let all_run = |world: &World| {
        (0..MEMBERS).filter(|member| must_serve(world, *member)).all(|member| runs(&world.processes[member]))
    };
    while !all_run(world) {
        if !world.step(end)? {
            return Err(Violation("a member did not start after the faults stopped".to_owned()));
        }
    }
    // Wait for the messages that are still on slow links, because all later messages arrive after them.
    let arrived_us = world.frames_arrive_by_us();
    while world.step(arrived_us)? {}
    let healed_us = world.now_us;
    world.have_faults_stopped = true;
    world.record("the faults have stopped".to_owned());
    let damage = world.full_scrub()?;
    let life = |world: &World| world.corrupted_member().map(|member| world.processes[member].life);
    let told = life(world);
    while world.step(healed_us + plan.expectations.serves_within_us)? {}
    // An earlier disk fault can still end the process. The next one knows nothing of the damage until its scrub.
    if life(world) == told {
        world.is_repaired(&damage)?;
    }
    for (place, client) in world.clients.iter().enumerate() {
        if world.damaged.is_some() && world.damaged == world.member_of(place) {
            continue;
        }
        if client.stuck_since().is_some_and(|since| since <= healed_us) {
            return Err(Violation(format!(
                "client {} of queue {} at m{} has waited ({}) since before the faults stopped, {} ms ago",
                client.id,
                client.queue,
                world.member_of(place).unwrap_or(MEMBERS),
                client.waits_for(),
                plan.expectations.serves_within_us / 1000
            )));
        }
        if let Some(max) = plan.expectations.slowest_confirm_us.filter(|max| client.slowest_confirm_us > *max) {
            return Err(Violation(format!(
                "client {} waited {} ms for a confirm; {} ms are promised",
                client.id,
                client.slowest_confirm_us / 1000,
                max / 1000
            )));
        }
    }
    Ok(())
}

/// How often the whole of a damaged disk is checked after the faults.
const LOOKS_AGAIN_US: u64 = SECOND_US;

/// Waits until the cluster has recovered by itself, and clients have settled all messages.
pub(crate) fn settle(world: &mut World) -> Result<(), Violation> {
    for client in &mut world.clients {
        client.drain();
    }
    // A single consumer may have to take all messages that are left.
    let left: u64 = world.ledgers.values().map(crate::ledger::Ledger::unsettled_count).sum();
    let end = world.now_us + SETTLES_WITHIN_US + left * TAKES_US;
    let mut next_look = world.now_us;
    while !is_settled(world) {
        if world.now_us >= next_look {
            world.full_scrub()?;
            next_look += LOOKS_AGAIN_US;
        }
        if !world.step(end)? {
            return Err(Violation(format!(
                "not settled {} s after the faults stopped, with {left} messages then: {}",
                (SETTLES_WITHIN_US + left * TAKES_US) / SECOND_US,
                what_is_missing(world)
            )));
        }
    }
    Ok(())
}

fn is_settled(world: &World) -> bool {
    world.clients.iter().all(crate::client::Client::is_done)
        && world.ledgers.values().all(crate::ledger::Ledger::all_confirmed_were_settled)
        && all_ready(world)
        && converged(&world.processes)
        && world.is_fully_recovered()
}

fn what_is_missing(world: &World) -> String {
    let unready = world.processes.iter().filter(|p| !p.running.as_ref().is_some_and(|r| r.member.ready()));
    let unready: Vec<&str> = unready.map(|process| process.name.as_str()).collect();
    let busy = world.clients.iter().filter(|client| !client.is_done());
    let busy: Vec<String> = busy.map(|client| format!("{} ({})", client.id, client.waits_for())).collect();
    let lost: Vec<String> =
        world.ledgers.iter().map(|(queue, ledger)| format!("{queue}: {:?}", ledger.some_lost())).collect();
    let apart = match converged(&world.processes) {
        true => String::new(),
        false => format!(", replicas have not converged: {}", describe_unconverged(&world.processes)),
    };
    format!(
        "members not ready {unready:?}, clients not done {busy:?}, confirmed and not settled {}{apart}",
        lost.join(", ")
    ) + if world.is_fully_recovered() { "" } else { ", a replica with damage is neither repaired nor replaced" }
}

pub(crate) fn judge(world: &World, plan: &Plan) -> Result<Summary, Violation> {
    let mut summary = Summary {
        leaderships: world.invariants.leaderships(),
        starts: world.processes.iter().map(|process| process.life).sum(),
        steps: world.steps,
        virtual_us: world.now_us,
        service_gaps_us: world.service_gaps_us.clone(),
        repairs: world.repairs()?,
        transfers_cut: world.transfers_cut,
        ..Summary::default()
    };
    for (queue, ledger) in &world.ledgers {
        let verdict: Verdict = ledger.verdict();
        if !verdict.is_clean() {
            return Err(Violation(format!("queue {queue}: {verdict:?}; some of the lost: {:?}", ledger.some_lost())));
        }
        summary.confirmed += verdict.confirmed;
        summary.consumed += verdict.consumed;
        summary.unknown += verdict.unknown;
    }
    let max = world.ledgers.get(POISONED).map_or(0, crate::ledger::Ledger::max_returns);
    if max > DELIVERY_LIMIT {
        return Err(Violation(format!(
            "a message came again {max} times after a consumer had returned it, and its queue's delivery limit is {DELIVERY_LIMIT}"
        )));
    }
    if world.now_us < plan.min_us {
        return Err(Violation(format!("the run took {} virtual us instead of {}", world.now_us, plan.min_us)));
    }
    let version = |process: &Process| process.running.as_ref()?.member.health().machine_version.map(MachineVersion);
    if world.processes.iter().any(|process| version(process).is_some_and(|version| version < MachineVersion::NEWEST)) {
        return Err(Violation(
            "all members have run the newest build for long, and the machines are of an older version".to_owned(),
        ));
    }
    summary.confirmed += world.clients.iter().map(crate::client::Client::confirmed_exactly).sum::<u64>();
    if summary.confirmed == 0 && plan.clients.iter().flatten().any(|client| client.is_producer()) {
        return Err(Violation("nothing was confirmed in the whole run".to_owned()));
    }
    Ok(summary)
}
