//! Plays the Kubernetes operator in simulations of the backup archive: requests backups and switchovers, and drives the
//! standby clusters.
//!
//! It retries its requests until they are done, and checks what the members report and keep.

use std::collections::BTreeSet;

use holdfast_engine::MaxBacklog;
use holdfast_engine::admin::{AdminAction, ArchiveState};
use holdfast_journal::{Batch, Op};
use holdfast_machines::ids::RaftGroupId;

use super::fault_plan::{AMPLE_BYTES, SMALL_BYTES};
use super::{ArchiveEnvironment, ArchiveFault, Caller};
use crate::Violation;
use crate::broker_process::Process;
use crate::network::Lag;
use crate::run_plan::SECOND_US;
use crate::world::{EPOCH_MS, MEMBERS, World};

const ASK_EVERY_US: u64 = SECOND_US / 2;
/// What a journal may take besides the backlog, with small limits: logs, checkpoints, and what is written until the
/// member has noticed that the backlog is used up.
const USUAL_JOURNAL_BYTES: u64 = 12 << 20;
/// Members report within this time that the store is away.
const REPORTED_WITHIN_US: u64 = 16_500_000;
/// While one member is slow, the newest point is never older.
const POINT_WITHIN_MS: u64 = 12_000;

#[derive(Default)]
pub(super) struct DesiredState {
    /// The names of the backups that the store must keep, and of those that it must not.
    pub backups: BTreeSet<String>,
    pub released: BTreeSet<String>,
    /// The id of the hand-over that is wanted.
    pub hand_over: Option<String>,
    made: u64,
    ask_at_us: u64,
    /// Since when no member can reach the store.
    away_since_us: Option<u64>,
}

impl DesiredState {
    fn name(&mut self, kind: &str) -> String {
        self.made += 1;
        format!("{kind}-{:02}", self.made)
    }

    pub fn back_up(&mut self) {
        let name = self.name("backup");
        self.backups.insert(name);
    }

    pub fn hand_over(&mut self) {
        self.hand_over = Some(self.name("hand-over"));
    }
}

pub(crate) fn inject(world: &mut World, fault: ArchiveFault) {
    world.record(format!("{fault:?}"));
    let Some(ArchiveEnvironment { store, desired, standbys, rng, .. }) = world.archive.as_deref_mut() else {
        return;
    };
    match fault {
        ArchiveFault::Store { weather, hits, for_us } => store.set_fault(weather, hits, world.now_us + for_us),
        ArchiveFault::SlowMember { delay_us, for_us } => {
            let member = (coordinator(&world.processes).unwrap_or(0) + 1 + rng.index(MEMBERS - 1)) % MEMBERS;
            world.conditions.lag = Some(Lag { member, peer: None, delay_us, until_us: world.now_us + for_us });
        }
        ArchiveFault::BackUp => desired.back_up(),
        ArchiveFault::Release => desired.released.extend(desired.backups.pop_first()),
        ArchiveFault::HandOver => desired.hand_over(),
        ArchiveFault::TakeBack => desired.hand_over = None,
        ArchiveFault::Promote { standby, promotion } => standbys[standby].requested_promotion = Some(promotion),
        ArchiveFault::StandbyLosesPower { standby } => standbys[standby].lose_power_soon(rng),
    }
}

/// Ends the faults of the store.
pub(crate) fn heal(world: &World) {
    world.archive.iter().for_each(|archived| archived.store.heal());
}

/// Called several times a second.
///
/// # Errors
/// A promise is broken.
pub(crate) fn reconcile(world: &mut World) -> Result<(), Violation> {
    let now = world.now_us;
    world.archive.iter().for_each(|archived| archived.store.apply_late_writes(now));
    world.check_new_pages()?;
    let Some(archived) = world.archive.as_deref_mut() else { return Ok(()) };
    for standby in &mut archived.standbys {
        let before = standby.running.as_ref().and_then(|running| running.restore.point());
        if let Some(line) = standby.step(&archived.store, now, &mut archived.rng)? {
            world.trace.record(now, line);
        }
        let Some(restore) = standby.running.as_ref().map(|running| &running.restore) else { continue };
        if let Some(mark) = restore.point().filter(|mark| Some(*mark) != before) {
            archived
                .checker
                .compare(mark.point, restore.machines())
                .map_err(|why| format!("{}: {why}", standby.name))?;
        }
    }
    if archived.standbys.iter().filter(|standby| standby.won.is_some()).count() > 1 {
        return Err(Violation("two standbys have claimed the archive".to_owned()));
    }
    if archived.plan.is_calm {
        archived.check_calm(&world.processes, now)?;
    }
    if let Some(lag) = world.conditions.lag.filter(|lag| now < lag.until_us) {
        let newest_ms = archived.checker.newest().map_or(EPOCH_MS, |newest| newest.mark.time_ms);
        if EPOCH_MS + now / 1000 > newest_ms + POINT_WITHIN_MS {
            return Err(Violation(format!(
                "m{} is slow, and the archive has had no point for {POINT_WITHIN_MS} ms",
                lag.member
            )));
        }
    }
    let Some(coordinator) = coordinator(&world.processes) else { return Ok(()) };
    for action in archived.requests(&world.processes[coordinator], now) {
        world.admin_request(coordinator, action)?;
    }
    Ok(())
}

fn coordinator(processes: &[Process]) -> Option<usize> {
    let mut hosts = processes.iter().map(|process| process.running.as_ref()?.member.host());
    hosts.position(|host| host.is_some_and(|host| host.is_leading(RaftGroupId::META)))
}

impl ArchiveEnvironment {
    /// The requests that are not done yet.
    fn requests(&mut self, coordinator: &Process, now_us: u64) -> Vec<AdminAction> {
        let (desired, head) = (&mut self.desired, &self.checker.head);
        let meta = coordinator.running.as_ref().and_then(|it| it.member.host()?.machine(RaftGroupId::META)?.meta());
        let Some(record) = meta.map(|meta| meta.archive()).filter(|it| it.superseded.is_none()) else {
            return Vec::new();
        };
        if now_us < desired.ask_at_us {
            return Vec::new();
        }
        desired.ask_at_us = now_us + ASK_EVERY_US;
        let lacking = desired.backups.iter().filter(|name| head.backup(name).is_none());
        let mut requests: Vec<AdminAction> =
            lacking.map(|name| AdminAction::ArchiveBackup { name: name.clone(), allow_partial: false }).collect();
        let kept = desired.released.iter().filter(|name| head.backup(name).is_some());
        requests.extend(kept.map(|name| AdminAction::ReleaseArchiveBackup { name: name.clone() }));
        if record.handing_over().map(|hand_over| &hand_over.id) != desired.hand_over.as_ref() {
            requests.push(AdminAction::HandOver { id: desired.hand_over.clone() });
        }
        requests
    }

    /// If nothing but the store fails, no disk fills, there is no alarm, and members say that something is wrong.
    fn check_calm(&mut self, processes: &[Process], now_us: u64) -> Result<(), Violation> {
        let is_away = self.store.active_fault(Caller::Cluster, now_us).is_some();
        self.desired.away_since_us = is_away.then(|| self.desired.away_since_us.unwrap_or(now_us));
        let must_know = self.desired.away_since_us.is_some_and(|since| now_us >= since + REPORTED_WITHIN_US);
        for (name, running) in processes.iter().filter_map(|it| Some((&it.name, it.running.as_ref()?))) {
            let (health, used) = (running.member.health(), running.journal.used_bytes());
            if !health.alarms.is_empty() {
                return Err(Violation(format!("only the store fails, and there are alarms: {:?}", health.alarms)));
            }
            if self.plan.settings.max_backlog == MaxBacklog::Bytes(SMALL_BYTES)
                && used > SMALL_BYTES + USUAL_JOURNAL_BYTES
            {
                return Err(Violation(format!("{name}'s journal takes {used} bytes with a backlog of {SMALL_BYTES}")));
            }
            if must_know && health.archive.is_none_or(|status| status.state == ArchiveState::Healthy) {
                return Err(Violation(format!("{name} does not report that the store is away")));
            }
        }
        Ok(())
    }

    /// Whether members have no reason to give up what the archive lacks.
    pub(super) fn has_ample_backlog(&self) -> bool {
        self.plan.settings.max_backlog == MaxBacklog::Bytes(AMPLE_BYTES) && !self.plan.has_small_disks
    }

    /// Checks that a batch of a sound disk compacts no entry that is in no page yet.
    ///
    /// # Errors
    /// It does.
    pub(crate) fn check_compaction(&self, batch: &Batch) -> Result<(), Violation> {
        let must_keep = self.has_ample_backlog() && self.plan.settings.continuous;
        for op in batch.ops.iter().filter(|_| must_keep && self.checker.head.ownership.claim().is_none()) {
            // A compaction from 0 on belongs to a Raft snapshot.
            if let Op::Compact { key, above: 1.., up_to, .. } = op
                && *up_to > self.checker.archived(*key)
            {
                return Err(Violation(format!(
                    "{key} is compacted up to {up_to}, and archived up to {}",
                    self.checker.archived(*key)
                )));
            }
        }
        Ok(())
    }
}
