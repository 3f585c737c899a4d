//! A simulator scenario in which queues with two replicas permanently lose one, and must recover without losing a
//! confirmed message.
//!
//! Disks are lost repeatedly. The queues' policy (`ha-promote-on-failure: always`) lets them continue automatically
//! from the surviving replica, which has every confirmed message.
//!
//! Sometimes a disk is lost while its queues move. A moving group has an old and a new pair of voters, on three members
//! together. If one member is in both pairs, its loss breaks both.

use holdfast_engine::admin::AdminAction;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::meta::{ApplyTo, NewPolicy, PolicyKind};

use super::{MembershipRun, SECOND_US};
use crate::Violation;

/// The request for the policy must succeed within this time.
const ASKED_WITHIN_US: u64 = 20 * SECOND_US;
/// The percentage of lost disks whose queues are moved first.
const ON_THE_MOVE_PERCENT: u64 = 40;
/// Queues usually begin to move within this time.
const MOVES_WITHIN_US: u64 = 5 * SECOND_US;
/// How often a move is checked. A queue that moves has two pairs of voters for only some milliseconds.
const LOOK_EVERY_US: u64 = 500;

impl MembershipRun<'_> {
    /// Sets a policy that gives every queue two replicas, and lets it continue from one.
    pub(super) fn set_two_replicas(&mut self) -> Result<(), Violation> {
        let put = two_replica_policy("exactly", Value::I64(2));
        let end = self.world.now_us + ASKED_WITHIN_US;
        while self.world.now_us < end {
            let asked = self.ask(put.clone())?;
            let next = self.world.now_us + SECOND_US;
            while self.world.step(next)? {}
            if asked.is_some_and(|request| self.world.admin_response(request).is_some_and(Result::is_ok)) {
                return Ok(());
            }
        }
        Err(Violation("the policy was not taken".to_owned()))
    }

    /// Removes a disk for good, sometimes in the middle of a move.
    pub(super) fn lose_one_disk(&mut self) -> Result<(), Violation> {
        let mut victim = self.members[self.rng.index(self.members.len())];
        if self.rng.chance(ON_THE_MOVE_PERCENT) {
            let without = self.rng.index(self.members.len());
            let kept = self.members.iter().enumerate().filter(|(at, _)| *at != without);
            let names = kept.map(|(_, member)| Value::string(self.world.processes[*member].name.as_str())).collect();
            self.ask(two_replica_policy("nodes", Value::Array(names)))?;
            let end = self.world.now_us + MOVES_WITHIN_US;
            let mut between = self.between_memberships();
            while between.is_empty() && self.world.now_us < end {
                let next = self.world.now_us + LOOK_EVERY_US;
                while self.world.step(next)? {}
                between = self.between_memberships();
            }
            if !between.is_empty() {
                victim = between[self.rng.index(between.len())];
            }
        }
        self.take_disk(victim);
        Ok(())
    }

    /// The machines with the voters of a queue that has two pairs of voters; empty if there is no such queue.
    fn between_memberships(&self) -> Vec<usize> {
        let member = |at: &usize| Some(&self.world.processes[*at].running.as_ref()?.member);
        let id = |at: &usize| member(at)?.identity().membership.as_ref().map(|own| own.member);
        let joint = self.members.iter().filter_map(|at| member(at)?.host()).find_map(|host| {
            let status = |group| host.status(group).filter(|status| status.joint && status.me_leading);
            host.groups().filter(|group| *group != RaftGroupId::META).find_map(status)
        });
        let voters: Vec<MemberId> = joint.iter().flat_map(|it| &it.voters).map(|voter| voter.member).collect();
        self.members.iter().filter(|at| id(at).is_some_and(|id| voters.contains(&id))).copied().collect()
    }
}

/// The request for a policy that gives every queue two replicas, and lets it continue from one.
pub(crate) fn two_replica_policy(mode: &str, params: Value) -> AdminAction {
    let definition = Arguments::from([
        ("ha-mode", Value::string(mode)),
        ("ha-params", params),
        ("ha-promote-on-failure", Value::string("always")),
    ]);
    let policy = NewPolicy { pattern: String::new(), apply_to: ApplyTo::Queues, priority: 0, definition };
    AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".to_owned(), name: "halves".to_owned(), policy }
}
