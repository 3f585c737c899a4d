//! Checks the backup archive after the simulated faults have ended: the archive must catch up, be restorable, and let a
//! standby cluster take over.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use holdfast_archive::{ArchiveOwnership, FencingRecord, Head, Promotion, TOLERANCE_MS, Target};
use holdfast_machines::Machine;
use holdfast_recovery::restore::ArchiveRestore;

use super::ArchiveEnvironment;
use super::restore_point_checker::CheckedPoint;
use super::standby::open;
use crate::Violation;
use crate::client::{DEAD_LETTER_QUEUE, POISONED, PoisonHandling};
use crate::disk::SimDisk;
use crate::ledger::{Ledger, MessageId};
use crate::restore_into_new_cluster::{consume, new_cluster};
use crate::run::Summary;
use crate::run_plan::{Plan, SECOND_US};
use crate::world::World;

/// A cut whose ranges nobody has any more delays later ones for 30 s.
const ARCHIVED_WITHIN_US: u64 = 60 * SECOND_US;
/// A former primary that can reach the store refuses its clients within this time.
const FENCED_WITHIN_US: u64 = 20 * SECOND_US;

fn archived(world: &mut World) -> Result<&mut ArchiveEnvironment, Violation> {
    world.archive.as_deref_mut().ok_or_else(|| "the run has no archive".into())
}

fn until(
    world: &mut World,
    within_us: u64,
    what: &str,
    done: impl Fn(&World, &ArchiveEnvironment) -> bool,
) -> Result<(), Violation> {
    let end = world.now_us + within_us;
    while !world.archive.as_deref().is_some_and(|archived| done(world, archived)) {
        if world.now_us >= end {
            let states = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.health().archive);
            let states: Vec<_> = states.map(|status| (status.state, status.message, status.hand_over)).collect();
            return Err(Violation(format!(
                "{what} {} s after the faults have ended: {states:?}",
                within_us / SECOND_US
            )));
        }
        let next = world.now_us + SECOND_US / 5;
        while world.step(next)? {}
    }
    Ok(())
}

fn check_history(world: &mut World) -> Result<(), Violation> {
    let history = super::message_history(world)?;
    archived(world)?.history.check_history(&history)
}

/// Whether a standby was told to promote. If none was, a hand-over is taken back.
pub(crate) fn has_successor(world: &mut World) -> bool {
    let Some(archived) = world.archive.as_deref_mut() else { return false };
    let is_promoted = archived.standbys.iter().any(|standby| standby.requested_promotion.is_some());
    if !is_promoted {
        archived.desired.hand_over = None;
    }
    is_promoted
}

/// For a cluster that has become idle: the archive catches up, has reported its gaps, and has all that it must keep. A
/// new cluster begins from one of its points. Returns the number of points.
///
/// # Errors
/// What does not hold.
pub(crate) fn restore(world: &mut World, plan: &Plan) -> Result<u64, Violation> {
    if archived(world)?.plan.settings.continuous {
        until(world, ARCHIVED_WITHIN_US, "the archive does not have what the cluster has", has_caught_up)?;
    } else {
        archived(world)?.desired.back_up();
    }
    until(world, ARCHIVED_WITHIN_US, "the backups are not as they were asked for", |_, archived| {
        let is_kept = |name: &String| archived.checker.head.backup(name).is_some();
        archived.desired.backups.iter().all(is_kept) && !archived.desired.released.iter().any(is_kept)
    })?;
    until(world, ARCHIVED_WITHIN_US, "the standby has not caught up", |_, archived| {
        let mut points = archived.standbys.iter().map(|standby| standby.running.as_ref()?.restore.point());
        points.all(|point| point == archived.checker.head.newest)
    })?;
    until(world, 5 * SECOND_US, "a gap is not reported", has_reported_gaps)?;
    check_history(world)?;
    let archived = archived(world)?;
    if let Some(gap) = archived.gaps().first().filter(|_| archived.plan.is_calm && archived.has_ample_backlog()) {
        return Err(Violation(format!("there is a gap although the backlog was enough: {gap:?}")));
    }
    let head = archived.verify()?;
    let (first, last) = head.catalogue().first.zip(head.last()).ok_or("the archive has no point")?;
    if first.point > 1 && last.time_ms - first.time_ms < archived.plan.settings.retention_ms {
        return Err(Violation(format!("retention has left only {first:?} to {last:?}")));
    }
    for target in
        head.backups.iter().map(|backup| Target::Backup(backup.name.clone())).chain([Target::Point(first.point)])
    {
        archived.read(&head, &target)?;
    }
    let time_ms = archived.rng.range(first.time_ms, last.time_ms);
    let (disk, restore) = archived.read(&head, &Target::Time(time_ms))?;
    archived.begin_cluster(disk, restore, None, plan)?;
    Ok(archived.checker.points.len() as u64)
}

/// For a cluster that has become idle: the disks of two new clusters. One is restored from an earlier point. The other
/// is the standby's, which has caught up.
///
/// # Errors
/// What does not hold.
pub(crate) fn earlier_and_last(world: &mut World, promotion: Promotion) -> Result<[SimDisk; 2], Violation> {
    until(world, ARCHIVED_WITHIN_US, "the standby does not have what the cluster has", |world, archived| {
        let point = archived.standbys[0].running.as_ref().and_then(|standby| standby.restore.point());
        has_caught_up(world, archived) && point == archived.checker.head.newest
    })?;
    let archived = archived(world)?;
    let head = archived.verify()?;
    let (first, last) = head.catalogue().first.zip(head.last()).ok_or("the archive has no point")?;
    for backup in &head.backups {
        archived.read(&head, &Target::Backup(backup.name.clone()))?;
    }
    let point = archived.rng.range(first.point, (first.point + last.point) / 2);
    let (earlier, restore) = archived.read(&head, &Target::Point(point))?;
    let standby = archived.standbys[0].running.take().ok_or("the standby does not run")?;
    for (restore, promotion) in [(restore, None), (standby.restore, Some(promotion))] {
        restore.finish(&new_cluster(&mut archived.rng), promotion).map_err(|error| error.to_string())?;
    }
    let last = archived.standbys.remove(0).disk;
    outlive_bases(world)?;
    Ok([earlier, last])
}

/// Lets retention delete all bases so far. The later ones must still have the parts that they share with these.
fn outlive_bases(world: &mut World) -> Result<(), Violation> {
    let page = archived(world)?.checker.head.page;
    // The first may get a base that has begun already, and retention keeps two.
    for _ in 0..3 {
        let desired = &mut archived(world)?.desired;
        desired.released.append(&mut desired.backups);
        desired.back_up();
        until(world, ARCHIVED_WITHIN_US, "a backup is not made", |_, archived| {
            archived.desired.backups.iter().all(|name| archived.checker.head.backup(name).is_some())
        })?;
    }
    until(world, ARCHIVED_WITHIN_US, "retention has not deleted the earlier bases", |_, archived| {
        archived.store.without_faults().has_page(page) == Ok(false)
    })?;
    // The sweep of shared parts follows.
    let end = world.now_us + 2 * SECOND_US;
    while world.step(end)? {}
    let archived = archived(world)?;
    let head = archived.verify()?;
    archived.read(&head, &Target::Latest).map(drop)
}

/// Whether the newest point is exact, and has the groups as their leaders have them now.
fn has_caught_up(world: &World, archived: &ArchiveEnvironment) -> bool {
    let hosts = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.host());
    let led = hosts.flat_map(|host| {
        let led = host.groups().filter(|group| host.is_leading(*group));
        led.filter_map(|group| Some((group, host.machine(group)?.digest())))
    });
    archived.checker.newest().is_some_and(|point| point.is_exact && point.digests == led.collect())
}

fn has_reported_gaps(world: &World, archived: &ArchiveEnvironment) -> bool {
    let first_ms = archived.checker.head.catalogue().first.map_or(0, |first| first.time_ms);
    let mut gaps = archived.gaps();
    gaps.retain(|(_, to_ms)| *to_ms > first_ms && archived.plan.settings.continuous);
    let members = world.processes.iter().filter_map(|process| process.running.as_ref()).map(|running| &running.member);
    members.filter(|member| member.ready()).all(|member| {
        let reported = member.health().archive.map(|status| status.gaps).unwrap_or_default();
        gaps.iter().all(|gap| reported.iter().any(|it| (it.from_ms, it.to_ms) == (gap.0, Some(gap.1))))
    })
}

/// The standby that has claimed the archive, before its bootstrap.
struct Successor {
    disk: SimDisk,
    restore: ArchiveRestore<SimDisk>,
    claim: FencingRecord,
}

/// A standby takes over, and serves what its point has.
///
/// # Errors
/// What does not hold.
pub(crate) fn take_over(world: &mut World, plan: &Plan) -> Result<Summary, Violation> {
    let Successor { disk, restore, claim } = await_successor(world)?;
    check_history(world)?;
    archived(world)?.begin_cluster(disk, restore, Some(claim.promotion), plan)?;
    Ok(Summary {
        points: archived(world)?.checker.points.len() as u64,
        confirmed: world.ledgers.values().map(Ledger::confirmed_count).sum(),
        leaderships: world.invariants.leaderships(),
        starts: world.processes.iter().map(|process| process.life).sum(),
        steps: world.steps,
        virtual_us: world.now_us,
        ..Summary::default()
    })
}

/// A standby takes over. Returns its disk, and if its point is exact, the virtual times whose state it may have.
///
/// # Errors
/// What does not hold.
pub(crate) fn promoted_disk(world: &mut World) -> Result<(SimDisk, Option<RangeInclusive<u64>>), Violation> {
    let Successor { disk, restore, claim } = await_successor(world)?;
    let now_us = world.now_us;
    let ArchiveEnvironment { checker, rng, .. } = archived(world)?;
    restore.finish(&new_cluster(rng), Some(claim.promotion)).map_err(Violation::of)?;
    let is_exact = checker.points.get(&claim.point.point).is_some_and(|point| point.is_exact);
    let moments = match claim.promotion {
        Promotion::Switchover => now_us..=now_us,
        _ => checker.moments_of(claim.point, now_us),
    };
    Ok((disk, is_exact.then_some(moments)))
}

/// One standby claims the archive, and the former primary stops for good. The point of a switchover, or the end of the
/// tail after a failover, has all that clients were ever told.
fn await_successor(world: &mut World) -> Result<Successor, Violation> {
    crate::fault_injection::heal(world);
    world.resume_all()?;
    let ArchiveEnvironment { desired, standbys, .. } = archived(world)?;
    if desired.hand_over.is_none()
        && standbys.iter().all(|standby| standby.requested_promotion != Some(Promotion::Failover))
    {
        desired.hand_over();
    }
    until(world, ARCHIVED_WITHIN_US, "no standby has claimed the archive", |_, archived| {
        archived.standbys.iter().any(|standby| standby.won.is_some())
    })?;
    until(world, FENCED_WITHIN_US, "the former primary does not know of its successor", |world, _| {
        let mut members = world.processes.iter().map(|process| process.running.as_ref()?.member.health().archive);
        members.all(|status| status.is_some_and(|status| status.superseded.is_some()))
    })?;
    until(world, ARCHIVED_WITHIN_US, "the tail is not archived", |_, archived| {
        matches!(archived.checker.head.ownership, ArchiveOwnership::Claimed { tail_archived: true, .. })
    })?;
    // Goes on for a while, to notice clients that are still served, and a second claim.
    let end = world.now_us + 2 * SECOND_US;
    while world.step(end)? {}
    let archived = archived(world)?;
    let head = archived.verify()?;
    let winner = archived.standbys.iter_mut().find(|standby| standby.won.is_some()).ok_or("nobody has won")?;
    winner.cancel_power_loss();
    let (claim, disk) = (winner.won.clone().ok_or("nobody has won")?, winner.disk.clone());
    if head.ownership.claim() != Some(&claim) {
        return Err(Violation(format!("{claim:?} has won, and the archive is {:?}", head.ownership)));
    }
    // As after a restart between the claim and the bootstrap.
    winner.running = None;
    let restore = open(&disk, &mut archived.rng).map_err(|error| error.to_string())?;
    let tail = head.newest.ok_or("the archive has no point")?.point;
    for number in [tail].into_iter().chain((claim.promotion == Promotion::Switchover).then_some(claim.point.point)) {
        let point = archived.checker.points.get(&number).filter(|point| point.is_exact);
        let point = point.ok_or_else(|| format!("the last point {number} is not exact"))?;
        let checked = archived.history.check(&point.contents, |_| false, end..=end);
        checked.map_err(|why| format!("after the {:?}, point {number} is the last: {why}", claim.promotion))?;
    }
    archived.read(&head, &Target::Point(tail))?;
    if restore.point() != Some(claim.point) {
        return Err(Violation(format!("the successor has {:?}, and has claimed {:?}", restore.point(), claim.point)));
    }
    Ok(Successor { disk, restore, claim })
}

impl ArchiveEnvironment {
    /// The times of exact points that follow each other, and are too far apart.
    fn gaps(&self) -> Vec<(u64, u64)> {
        let exact = self.checker.points.values().filter(|point| point.is_exact).map(|point| point.mark.time_ms);
        exact.clone().zip(exact.skip(1)).filter(|(from, to)| to - from > TOLERANCE_MS).collect()
    }

    /// Checks all that the store keeps.
    fn verify(&self) -> Result<Head, Violation> {
        let archive = self.store.without_faults();
        let head = archive.head().map_err(|error| error.to_string())?;
        match archive.verify(&head).map_err(|error| error.to_string())?.problems.first() {
            Some(problem) => Err(Violation(format!("the archive is not whole: {problem}"))),
            None => Ok(head),
        }
    }

    /// Reads a point from what retention has left.
    fn read(&mut self, head: &Head, target: &Target) -> Result<(SimDisk, ArchiveRestore<SimDisk>), Violation> {
        let (archive, disk) = (self.store.without_faults(), SimDisk::default());
        let fail = |why: &dyn std::fmt::Display| format!("the restore of {target:?}: {why}");
        let plan = archive.plan(head, target, true).map_err(|error| fail(&error))?;
        let mut restore = open(&disk, &mut self.rng).map_err(|error| fail(&error))?;
        restore.advance(&archive, &plan).map_err(|error| fail(&error))?;
        self.checker.compare(plan.point.point, restore.machines()).map_err(|why| fail(&why))?;
        Ok((disk, restore))
    }

    /// Bootstraps a new cluster. If its point is exact, consumers must get just the messages of that point.
    fn begin_cluster(
        &mut self,
        disk: SimDisk,
        restore: ArchiveRestore<SimDisk>,
        promotion: Option<Promotion>,
        plan: &Plan,
    ) -> Result<(), Violation> {
        let point = restore.point().and_then(|mark| self.checker.points.get(&mark.point)).ok_or("an unknown point")?;
        let fail = |why: String| Violation(format!("the cluster that begins at point {}: {why}", point.mark.point));
        restore.finish(&new_cluster(&mut self.rng), promotion).map_err(|error| fail(error.to_string()))?;
        if !point.is_exact {
            return Ok(());
        }
        let mut expected = deliveries_of(point);
        expected.retain(|queue, _| self.history.knows(queue));
        let mut world = World::on(&mut self.rng, &Plan { archive: None, ..plan.clone() }, None, vec![disk])
            .map_err(|Violation(why)| fail(why))?;
        consume(&mut world, &expected)
            .map_err(|why| fail(format!("{why}\n{}", world.trace.lines().collect::<Vec<_>>().join("\n"))))
    }
}

/// What consumers get of each queue. A dead letter that is in both of its queues arrives once.
fn deliveries_of(point: &CheckedPoint) -> BTreeMap<String, Vec<MessageId>> {
    let mut expected = point.contents.clone();
    let Some(poisoned) = expected.get_mut(POISONED) else { return expected };
    let mut dead: Vec<MessageId> =
        poisoned.iter().filter(|id| PoisonHandling::of(POISONED, **id) != PoisonHandling::Taken).copied().collect();
    poisoned.retain(|id| !point.letters.contains(id));
    let graveyard = expected.entry(DEAD_LETTER_QUEUE.to_owned()).or_default();
    dead.retain(|id| !graveyard.contains(id) && !point.taken_letters.contains(id));
    graveyard.extend(dead);
    expected
}
