//! Simulates membership changes under load: members are added and removed, and their disks are wiped or damaged.
//!
//! These are faults 18, 19, 25, 26 and 29 in [`crate::faults`]. A member that is replaced by a blank disk keeps its
//! name. Meanwhile other members are killed, stopped or partitioned.
//!
//! A disk is removed or damaged only while the cluster is whole. Nobody can restore what two of three disks lost
//! together. All other faults may happen at any time.
//!
//! Other kinds of runs are in `replication_policies` (replication policies change), `scale_out` (a member joins busy ones),
//! `full_volumes` (disks are small) and `two_replica_recovery` (queues with two replicas lose disks).

mod full_volumes;
mod replication_policies;
mod scale_out;
mod two_replica_recovery;

pub(crate) use two_replica_recovery::two_replica_policy;

use holdfast_engine::admin::AdminAction;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{MemberLifecycle, MetaMachine, RaftGroupMetadata};

use crate::Violation;
use crate::client::{Client, Role};
use crate::disk::Damage;
use crate::dynamic_faults::{FaultKind, FaultRngs};
use crate::ledger::Ledger;
use crate::mutants::Mutation;
use crate::rng::Rng;
use crate::run::{Failure, Summary, Watch, bootstrap, compare, in_world};
use crate::run_plan::Profile;
use crate::world::{Event, MEMBERS, World};

const SECOND_US: u64 = 1_000_000;
/// Virtual time in which members come and go.
const CHANGES_US: u64 = 90 * SECOND_US;
/// After the last change, the cluster must be whole and idle within this time.
const SETTLES_WITHIN_US: u64 = 90 * SECOND_US;
/// The percentage of runs in which the first member bootstraps the cluster before the others are there.
const BOOTSTRAPPED_ALONE_PERCENT: u64 = 30;
/// The percentage of removed disks for which the other members lose power at the same moment.
const POWER_GOES_TOO_PERCENT: u64 = 40;
/// Machines besides the first three.
const SPARES: usize = 2;
/// A process notices damage within this time, unless it does not read the damaged place.
const DAMAGE_SHOWS_US: u64 = 3 * SECOND_US;

/// A change of the members. It is requested until it is done.
#[derive(Clone, Debug)]
enum MembershipChange {
    /// This machine should join.
    Add { member: usize, asked: Option<u64> },
    /// This machine should leave.
    Remove { member: usize, asked: Option<u64> },
}

struct MembershipRun<'a> {
    world: &'a mut World,
    rng: &'a mut Rng,
    rngs: &'a mut FaultRngs,
    /// Machines that are members or join.
    members: Vec<usize>,
    spares: Vec<usize>,
    pending_change: Option<MembershipChange>,
    /// Since when a disk may have damage that its process has not noticed.
    damaged_at_us: u64,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Members and disks.
    Members,
    /// Replication policies; no disk is lost.
    Policies,
    /// A fourth member joins, and gets its share of the queues.
    Growth,
    /// Volumes are small. One fills up, and its replicas move while members die.
    Volumes,
    /// Queues with two replicas lose disks.
    Halves,
}

impl Kind {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Members => "membership",
            Self::Policies => "policies",
            Self::Growth => "growth",
            Self::Volumes => "volumes",
            Self::Halves => "halves",
        }
    }
}

/// Runs one seed. With `live`, everything is printed as it happens.
///
/// # Errors
/// The broken invariant with the trace that led to it.
pub fn run_seed(
    kind: Kind,
    seed: u64,
    mutation: Option<Mutation>,
    rngs: &mut FaultRngs,
    live: Option<Watch>,
) -> Result<Summary, Box<Failure>> {
    let mut rng = Rng::new(seed ^ 0x006d_656d_6265_7273);
    let mut plan = Profile::Mixed.plan(seed);
    // Copies of confirmed messages are not counted, because a disk may be removed while a confirm is on its way.
    plan.min_in_sync = 0;
    plan.expectations.replicas_stay = false;
    // A file that seven starts could not read counts as lost. If the whole log is unreadable, every start is refused,
    // and the member gets an empty disk after ten attempts.
    plan.expectations.new_disk_after = Some(10);
    if kind == Kind::Volumes {
        (plan.segment_bytes, plan.upgrades_from) = (full_volumes::SEGMENT_BYTES, None);
    }
    in_world(seed, mutation, &mut rng, &plan, live, |world, rng| play(world, rng, rngs, kind))
}

fn play(world: &mut World, rng: &mut Rng, rngs: &mut FaultRngs, kind: Kind) -> Result<Summary, Violation> {
    if !matches!(kind, Kind::Growth | Kind::Volumes) && rng.chance(BOOTSTRAPPED_ALONE_PERCENT) {
        bootstrap_alone(world, rng)?
    } else {
        bootstrap(world)?
    }
    let mut spares = Vec::new();
    for _ in 0..SPARES {
        spares.push(world.add_machine()?);
    }
    if kind != Kind::Volumes {
        add_workload(world, rng);
    }
    let members = (0..MEMBERS).collect();
    let mut scenario =
        MembershipRun { world, rng, rngs, members, spares, pending_change: None, damaged_at_us: 0, kind };
    match kind {
        Kind::Growth => scenario.grow()?,
        Kind::Volumes => scenario.outgrow_volume()?,
        Kind::Halves => {
            scenario.set_two_replicas()?;
            scenario.change_members()?;
        }
        _ => scenario.change_members()?,
    }
    scenario.settle()?;
    scenario.judge()
}

/// Bootstraps the cluster on the first machine. The others join once clients have declared their queues.
fn bootstrap_alone(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    for member in 1..MEMBERS {
        world.crash(member, true);
        let at = world.now_us + rng.range(3 * SECOND_US, 15 * SECOND_US);
        world.schedule(at, Event::Restart { member });
    }
    world.bootstrap(0)?;
    let end = world.now_us + SETTLES_WITHIN_US;
    let serves = |world: &World| world.processes[0].running.as_ref().is_some_and(|running| running.member.ready());
    while !(world.is_bootstrapped() && serves(world)) {
        if !world.step(end)? {
            return Err(Violation("the cluster was not founded by its first member alone".to_owned()));
        }
    }
    Ok(())
}

fn add_workload(world: &mut World, rng: &mut Rng) {
    for queue in ["orders", "events"] {
        for _ in 0..2 {
            world.add_client(queue, Role::Producer { total: rng.range(2_000, 6_000), eagerness: 20, confirms: 90 });
        }
        world.add_client(queue, Role::Consumer { prefetch: rng.range(1, 50) as u16 });
    }
    // Fault 26: queues are deleted and created again while members are away.
    world.add_client("churn", Role::Churner { same_name: true });
    if rng.chance(50) {
        world.add_client("orders", Role::Getter);
    }
}

impl MembershipRun<'_> {
    fn change_members(&mut self) -> Result<(), Violation> {
        let end = self.world.now_us + self.rngs.faults_us(CHANGES_US);
        let mut next_change = self.world.now_us + self.rng.range(SECOND_US, 4 * SECOND_US);
        let mut next_fault = self.world.now_us + self.rng.range(3 * SECOND_US, 8 * SECOND_US);
        while self.world.now_us < end {
            let until = next_change.min(next_fault).min(end);
            while self.world.step(until)? {}
            let now = self.world.now_us;
            if now >= next_fault {
                if let Some(rng) = self.rngs.next(FaultKind::Transient, self.rng) {
                    self.inject_fault();
                    *self.rng = rng;
                }
                next_fault = now + self.rng.range(SECOND_US, 6 * SECOND_US);
            }
            if now >= next_change {
                self.pursue_change()?;
                let pause_us = match self.pending_change.is_none() && (self.kind == Kind::Policies || self.is_whole()) {
                    true => self.next_change()?,
                    false => SECOND_US / 2,
                };
                next_change = now + pause_us;
            }
        }
        Ok(())
    }

    /// Begins the next change, unless it is left out. Returns the time until the next call.
    fn next_change(&mut self) -> Result<u64, Violation> {
        let Some(rng) = self.rngs.next(FaultKind::Change, self.rng) else { return Ok(SECOND_US) };
        let pause_us = match self.kind {
            Kind::Policies => self.change_policy(),
            Kind::Halves => self.lose_one_disk().map(|()| SECOND_US),
            Kind::Members | Kind::Growth | Kind::Volumes => self.change(),
        };
        *self.rng = rng;
        pause_us
    }

    /// Causes a fault that destroys no disk.
    fn inject_fault(&mut self) {
        let victim = self.members[self.rng.index(self.members.len())];
        let other = self.members[self.rng.index(self.members.len())];
        match self.rng.range(0, 100) {
            0..40 => {
                let power_loss = self.rng.chance(40);
                self.die(victim, power_loss);
            }
            40..60 => {
                let for_us = self.rng.range(100_000, 3_000_000);
                self.world.pause(victim, for_us);
            }
            60..80 if victim != other => {
                let now = self.world.now_us;
                self.world.conditions.cut(victim, other, now, now + self.rng.range(SECOND_US / 2, 4 * SECOND_US));
            }
            _ => {
                let client = self.rng.index(self.world.clients.len());
                self.world.cut_client(client);
            }
        }
    }

    fn die(&mut self, member: usize, power_loss: bool) {
        self.world.crash(member, power_loss);
        let at = self.world.now_us + self.rng.range(100_000, 3_000_000);
        self.world.schedule(at, Event::Restart { member });
    }

    /// Restarts the member on a blank disk. Sometimes the other members lose power at the same moment, and keep only
    /// what they have synced.
    fn take_disk(&mut self, member: usize) {
        if self.rng.chance(POWER_GOES_TOO_PERCENT) {
            let others: Vec<usize> = self.members.iter().copied().filter(|other| *other != member).collect();
            others.into_iter().for_each(|other| self.die(other, true));
        }
        self.world.crash(member, true);
        self.world.wipe_disk(member);
        let at = self.world.now_us + self.rng.range(100_000, 2_000_000);
        self.world.schedule(at, Event::Restart { member });
        self.damaged_at_us = at;
    }

    /// Begins a change. Returns the time until the next call.
    fn change(&mut self) -> Result<u64, Violation> {
        let member = self.members[self.rng.index(self.members.len())];
        match self.rng.range(0, 100) {
            0..25 if !self.spares.is_empty() => {
                let member = self.spares.remove(self.rng.index(self.spares.len()));
                self.members.push(member);
                self.pending_change = Some(MembershipChange::Add { member, asked: None });
            }
            25..50 if self.members.len() > MEMBERS => {
                self.pending_change = Some(MembershipChange::Remove { member, asked: None });
            }
            50..70 => self.take_disk(member),
            70..100 => {
                let power_loss = self.rng.chance(30);
                self.world.crash(member, power_loss);
                let kinds = Damage::ALL.map(|kind| (kind, kind == Damage::IdentityBits));
                let kinds: Vec<Damage> = kinds.iter().filter(|(_, fatal)| !fatal).map(|(kind, _)| *kind).collect();
                let kind = kinds[self.rng.index(kinds.len())];
                self.world.damage_disk(member, kind);
                let at = self.world.now_us + self.rng.range(100_000, 1_000_000);
                self.world.schedule(at, Event::Restart { member });
                self.damaged_at_us = at;
            }
            _ => {}
        }
        self.pursue_change()?;
        Ok(self.rng.range(SECOND_US, 3 * SECOND_US))
    }

    /// Continues the change `wish`. Requests it until there is an answer, and ends it once the metadata show the
    /// change.
    fn pursue_change(&mut self) -> Result<(), Violation> {
        let Some(change) = self.pending_change.clone() else { return Ok(()) };
        let (MembershipChange::Add { asked, .. } | MembershipChange::Remove { asked, .. }) = &change;
        let is_open = asked.is_some_and(|request| self.world.admin_response(request).is_none());
        let is_taken = asked.is_some_and(|request| self.world.admin_response(request).is_some_and(Result::is_ok));
        match change {
            MembershipChange::Add { member, .. } if is_taken && self.is_listed(member) => {
                self.world.gateways.push(member);
                self.pending_change = None;
            }
            MembershipChange::Remove { member, .. } if is_taken && !self.is_listed(member) => {
                // Nobody needs the member any more, so its machine and disk are removed.
                self.members.retain(|other| *other != member);
                self.world.gateways.retain(|gateway| *gateway != member);
                self.world.crash(member, true);
                self.world.wipe_disk(member);
                self.world.start(member)?;
                self.spares.push(member);
                self.pending_change = None;
            }
            _ if is_taken || is_open && self.rng.chance(90) => {}
            MembershipChange::Add { member, .. } => {
                let members = self.members.iter().map(|member| self.world.expected(*member)).collect();
                let asked = self.ask(AdminAction::PutMembers { members })?;
                self.pending_change = Some(MembershipChange::Add { member, asked });
            }
            MembershipChange::Remove { member, .. } => {
                let name = self.world.processes[member].name.clone();
                let asked = self.ask(AdminAction::RemoveMember { name })?;
                self.pending_change = Some(MembershipChange::Remove { member, asked });
            }
        }
        Ok(())
    }

    fn ask(&mut self, action: AdminAction) -> Result<Option<u64>, Violation> {
        let member = self.members[self.rng.index(self.members.len())];
        if self.world.processes[member].running.is_none() {
            return Ok(None);
        }
        self.world.admin_request(member, action).map(Some)
    }

    /// The metadata that the leader of group 0 has applied.
    fn metadata(&self) -> Option<&MetaMachine> {
        let host = |member: &usize| self.world.processes[*member].running.as_ref()?.member.host();
        let leading = self.members.iter().filter_map(host).find(|host| host.is_leading(RaftGroupId::META));
        leading?.machine(RaftGroupId::META)?.meta()
    }

    fn is_listed(&self, member: usize) -> bool {
        let name = &self.world.processes[member].name;
        self.metadata().is_some_and(|meta| meta.members().any(|(_, info)| info.name == *name))
    }

    fn is_whole(&self) -> bool {
        self.what_is_missing().is_none()
    }

    /// Why the cluster is not whole. It is whole if every member is ready, all replicas are undamaged, and every group
    /// is on its target members.
    fn what_is_missing(&self) -> Option<String> {
        if self.world.now_us < self.damaged_at_us + DAMAGE_SHOWS_US {
            return Some("damage may not have shown yet".into());
        }
        let Some(meta) = self.metadata() else { return Some("nobody leads group 0".into()) };
        if let Some((_, gone)) = meta.members().find(|(_, info)| info.lifecycle != MemberLifecycle::Present) {
            let left: Vec<RaftGroupId> =
                meta.groups().filter(|(_, info)| !info.is_settled()).map(|(id, _)| id).collect();
            return Some(format!("member {} is on its way out, {left:?} are not settled", gone.name));
        }
        if meta.members().count() != self.members.len() {
            return Some(format!("{} members instead of {}", meta.members().count(), self.members.len()));
        }
        if let Some((group, info)) = meta.groups().find(|(_, info)| !info.is_settled()) {
            return Some(format!("group {group} is not settled: {info:?}"));
        }
        for member in &self.members {
            if let Some(why) = self.what_is_missing_on(*member, meta) {
                return Some(format!("m{member}: {why}"));
            }
        }
        None
    }

    fn what_is_missing_on(&self, member: usize, meta: &MetaMachine) -> Option<String> {
        let process = &self.world.processes[member];
        let Some(running) = process.running.as_ref().filter(|_| !process.is_paused(self.world.now_us)) else {
            return Some("it does not run".into());
        };
        let Some(host) = running.member.host().filter(|_| running.member.ready()) else {
            return Some("it is not ready".into());
        };
        let own = running.member.identity().membership.as_ref().map(|own| own.member);
        let wanted = |(group, info): (RaftGroupId, &RaftGroupMetadata)| {
            let replica = info.replicas().find(|replica| Some(replica.member) == own)?;
            Some((group, replica))
        };
        for (group, replica) in meta.groups().filter_map(wanted) {
            let Some(status) = host.status(group) else { return Some(format!("no replica of group {group}")) };
            if status.quarantined.is_some() {
                return Some(format!("group {group} is quarantined"));
            }
            if status.generation != Some(replica.generation) || status.leader.is_none() || status.applied == 0 {
                return Some(format!("replica {replica} of group {group} is not there yet: {status:?}"));
            }
        }
        None
    }

    fn settle(&mut self) -> Result<(), Violation> {
        self.world.conditions.heal();
        for client in &mut self.world.clients {
            client.drain();
        }
        let end = self.world.now_us + SETTLES_WITHIN_US;
        let mut next_look = self.world.now_us;
        loop {
            if self.world.now_us >= next_look {
                self.pursue_change()?;
                if self.pending_change.is_none() && self.is_served() && self.is_whole() && self.nobody_waits() {
                    break;
                }
                next_look = self.world.now_us + SECOND_US / 4;
            }
            while self.world.step(next_look)? {}
            if self.world.now_us >= end {
                let missing = self.what_is_missing();
                let busy: Vec<u32> =
                    self.world.clients.iter().filter(|client| !client.is_done()).map(|client| client.id).collect();
                return Err(Violation(format!(
                    "not settled {} s after the last change: {missing:?}, {:?} is wanted, clients {busy:?} not done",
                    SETTLES_WITHIN_US / SECOND_US,
                    self.pending_change
                )));
            }
        }
        // Goes on for a while, to notice messages that are delivered twice.
        let end = self.world.now_us + 3 * SECOND_US;
        while self.world.step(end)? {}
        compare(self.world)
    }

    fn is_served(&self) -> bool {
        self.world.clients.iter().all(Client::is_done)
            && self.world.ledgers.values().all(Ledger::all_confirmed_were_settled)
    }

    fn judge(&self) -> Result<Summary, Violation> {
        let mut summary = Summary {
            leaderships: self.world.invariants.leaderships(),
            starts: self.world.processes.iter().map(|process| process.life).sum(),
            steps: self.world.steps,
            virtual_us: self.world.now_us,
            ..Summary::default()
        };
        for (queue, ledger) in &self.world.ledgers {
            let verdict = ledger.verdict();
            if !verdict.is_clean() {
                return Err(Violation(format!(
                    "queue {queue}: {verdict:?}; some of the lost: {:?}",
                    ledger.some_lost()
                )));
            }
            summary.confirmed += verdict.confirmed;
            summary.consumed += verdict.consumed;
            summary.unknown += verdict.unknown;
        }
        Ok(summary)
    }
}
