//! A scenario in which a fourth member joins a busy cluster of three and gets its share of the queues. Meanwhile
//! clients keep working, and one member dies.

use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::MetaMachine;

use super::{MembershipChange, MembershipRun, SECOND_US};
use crate::Violation;
use crate::client::Role;
use crate::dynamic_faults::FaultKind;

/// Additional queues, so that there are enough to spread.
const QUEUES: usize = 10;
/// The new member must have its share within this time, although a member dies.
const SHARED_WITHIN_US: u64 = 180 * SECOND_US;

/// The smallest and the largest number of queues on one member.
fn min_and_max(meta: &MetaMachine) -> (usize, usize) {
    let queues = || meta.groups().filter(|(group, _)| *group != RaftGroupId::META);
    let held = |member| queues().filter(|(_, info)| info.voters.iter().any(|voter| voter.member == member)).count();
    let counts: Vec<usize> = meta.members().map(|(member, _)| held(member)).collect();
    (counts.iter().min().copied().unwrap_or(0), counts.iter().max().copied().unwrap_or(0))
}

impl MembershipRun<'_> {
    pub(super) fn grow(&mut self) -> Result<(), Violation> {
        for queue in 0..QUEUES {
            let name = format!("q{queue}");
            self.world.add_client(&name, Role::Producer { total: u64::MAX, eagerness: 2, confirms: 100 });
            self.world.add_client(&name, Role::Consumer { prefetch: 10 });
        }
        let joined = self.world.now_us + self.rng.range(SECOND_US, 4 * SECOND_US);
        while self.world.step(joined)? {}
        let member = self.spares.remove(0);
        self.members.push(member);
        self.pending_change = Some(MembershipChange::Add { member, asked: None });
        let end = self.world.now_us + SHARED_WITHIN_US;
        let mut may_die = true;
        loop {
            self.pursue_change()?;
            let next = self.world.now_us + SECOND_US / 4;
            while self.world.step(next)? {}
            let (min, max) = self.metadata().map_or((0, usize::MAX), min_and_max);
            if min > 0 && max <= min + 1 && self.is_whole() {
                return Ok(());
            }
            if min > 0
                && self.pending_change.is_none()
                && std::mem::take(&mut may_die)
                && let Some(rng) = self.rngs.next(FaultKind::Transient, self.rng)
            {
                let (victim, power_loss) = (self.members[self.rng.index(self.members.len())], self.rng.chance(50));
                self.die(victim, power_loss);
                *self.rng = rng;
            }
            if self.world.now_us >= end {
                return Err(Violation(format!(
                    "members hold between {min} and {max} queues {} s after another one came: {:?}",
                    SHARED_WITHIN_US / SECOND_US,
                    self.metadata().map(|meta| meta.next_relocation(&Default::default()))
                )));
            }
        }
    }
}
