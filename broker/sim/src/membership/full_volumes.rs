//! A scenario that checks that replica placement never lets a member's volume run out of space.
//!
//! Three members have backlogs, and a fourth joins with a volume that is too small for them. Then one of the three
//! fills up, and its replicas leave while members die. A write that finds no space fails the run.

use holdfast_engine::admin::AdminAction;

use super::{MembershipChange, MembershipRun, SECOND_US};
use crate::Violation;
use crate::client::{Client, Role};
use crate::diverged_disks_scenario::{pass, until};
use crate::dynamic_faults::FaultKind;
use crate::world::MEMBERS;

/// The disk alarm begins below four of them, and the reserve takes two.
pub(super) const SEGMENT_BYTES: u64 = 256 << 10;
const BACKLOGS: [&str; 2] = ["orders", "events"];
/// Of each backlog: about 2.5 MiB.
const MESSAGES: u64 = 2_000;
const SMALL_VOLUME_BYTES: u64 = 4 << 20;
const LARGE_VOLUME_BYTES: u64 = 64 << 20;
/// A publisher that reconnects is blocked only after its first messages.
const MAX_CONFIRMS_IN_ALARM: u64 = 200;
const STEP_WITHIN_S: u64 = 180;

fn producer(total: u64, eagerness: u64) -> Role {
    Role::Producer { total, eagerness, confirms: 100 }
}

impl MembershipRun<'_> {
    pub(super) fn outgrow_volume(&mut self) -> Result<(), Violation> {
        for queue in BACKLOGS {
            self.world.add_client(queue, producer(MESSAGES, 100));
        }
        until(self.world, "the backlogs are stored", |world| world.clients.iter().all(Client::is_done))?;
        let (old, new) = (self.rng.index(MEMBERS), self.spares.remove(0));
        self.world.processes[new].disk.set_capacity(Some(SMALL_VOLUME_BYTES));
        self.members.push(new);
        self.pending_change = Some(MembershipChange::Add { member: new, asked: None });
        self.wait_until("the member has joined", |play| play.pending_change.is_none() && play.is_whole())?;
        self.expect_rejected_removal(old)?;
        self.world.processes[new].disk.set_capacity(Some(LARGE_VOLUME_BYTES));
        self.fill_up(old)?;

        self.wait_until("a replica leaves the full member", |play| !play.is_whole())?;
        self.crash_another(old)?;
        self.wait_until("the disk alarm ends", |play| !play.has_disk_alarm(old) && play.is_whole())?;
        self.pending_change = Some(MembershipChange::Remove { member: old, asked: None });
        self.pursue_change()?;
        self.crash_another(old)?;
        self.wait_until("the member has left", |play| play.pending_change.is_none())?;
        for queue in BACKLOGS.into_iter().chain(["later"]) {
            self.world.add_client(queue, Role::Consumer { prefetch: 200 });
        }
        Ok(())
    }

    fn expect_rejected_removal(&mut self, member: usize) -> Result<(), Violation> {
        pass(self.world, 3 * SECOND_US)?;
        let request = self.world.admin_request(0, AdminAction::RemoveMember { name: format!("m{member}") })?;
        until(self.world, "the removal has its response", |world| world.admin_response(request).is_some())?;
        match self.world.admin_response(request) {
            Some(Err(Violation(error))) if error.contains("do not fit") => Ok(()),
            other => Err(Violation(format!("the replicas of m{member} do not fit, and its removal gets {other:?}"))),
        }
    }

    /// Publishers cause a disk alarm, and keep trying. Meanwhile a new queue must confirm.
    fn fill_up(&mut self, member: usize) -> Result<(), Violation> {
        let disk = &self.world.processes[member].disk;
        disk.set_capacity(Some(disk.used_bytes() + 4 * SEGMENT_BYTES));
        let blocked = BACKLOGS.map(|queue| self.world.add_client(queue, producer(MESSAGES, 50)));
        self.wait_until("the disk alarm begins", |play| play.has_disk_alarm(member))?;
        self.expect_blocked_backlogs(member)?;
        let free = self.world.add_client("later", producer(100, 100));
        pass(self.world, 5 * SECOND_US)?;
        if !self.world.clients[free].is_done() {
            return Err(Violation(format!("the full disk of m{member} blocks a new queue")));
        }
        blocked.into_iter().for_each(|client| self.world.clients[client].drain());
        Ok(())
    }

    /// Watches them for some seconds. Garbage collection may end the alarm meanwhile.
    fn expect_blocked_backlogs(&mut self, member: usize) -> Result<(), Violation> {
        let confirmed = |play: &Self| play.world.ledgers.values().map(|it| it.verdict().confirmed).sum::<u64>();
        pass(self.world, 11 * SECOND_US)?;
        let (before, mut has_lasted) = (confirmed(self), true);
        for _ in 0..500 {
            has_lasted &= self.has_disk_alarm(member);
            pass(self.world, SECOND_US / 100)?;
        }
        let count = confirmed(self) - before;
        if has_lasted && count > MAX_CONFIRMS_IN_ALARM {
            return Err(Violation(format!("{count} messages were confirmed for the full disk of m{member}")));
        }
        Ok(())
    }

    fn crash_another(&mut self, spared: usize) -> Result<(), Violation> {
        let Some(rng) = self.rngs.next(FaultKind::Transient, self.rng) else { return Ok(()) };
        pass(self.world, self.rng.range(0, SECOND_US / 4))?;
        let others: Vec<usize> = self.members.iter().copied().filter(|member| *member != spared).collect();
        let (victim, power_loss) = (others[self.rng.index(others.len())], self.rng.chance(70));
        self.die(victim, power_loss);
        *self.rng = rng;
        Ok(())
    }

    fn has_disk_alarm(&self, member: usize) -> bool {
        self.world.processes[member].running.as_ref().is_some_and(|running| running.member.metrics().disk_alarm)
    }

    fn wait_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let end = self.world.now_us + STEP_WITHIN_S * SECOND_US;
        while !is_done(self) {
            if self.world.now_us >= end {
                return Err(Violation(format!("waited in vain until {what}: {:?}", self.what_is_missing())));
            }
            self.pursue_change()?;
            pass(self.world, SECOND_US / 20)?;
        }
        Ok(())
    }
}
