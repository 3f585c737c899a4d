//! Keeps the placement of replicas within the members' disk capacity.
//!
//! The metadata leader marks full members and redirects replicas that do not fit. Any member rejects the removal of a
//! member whose replicas would fit nowhere.

use holdfast_admin_types::SpaceShortage;
use holdfast_machines::ids::MemberId;
use holdfast_machines::meta::{CopyPlan, DiskUsage, Fit, MemberLifecycle, MetaCommand, Relocation};
use holdfast_machines::time::{Duration, Instant};

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::cluster::Cluster;
use crate::cluster::volume_usage::disk_usage;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::Severity;
use crate::placement::Placer;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The look at all large groups is repeated at this interval while none moves.
const REST_FOR: Duration = Duration::from_secs(10);
const REDIRECTS_AT_ONCE: usize = 32;
/// The shortages of a rejected removal are reported for this long, so that the operator can enlarge the volumes.
const REJECTION_KEPT_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Capacity {
    next_look: Instant,
    idle_until: Instant,
    of_moves: Vec<SpaceShortage>,
    of_removal: Vec<SpaceShortage>,
    removal_asked: Instant,
}

fn shortages(plan: &CopyPlan, usage: &DiskUsage, cluster: &Cluster) -> Vec<SpaceShortage> {
    let named = plan.missing_bytes.iter().map(|(member, missing_bytes)| SpaceShortage {
        member: cluster.member_view().name_or_number(*member),
        missing_bytes: *missing_bytes,
        volume_bytes: usage.volumes.get(member).map_or(0, |volume| volume.total_bytes),
    });
    named.collect()
}

impl Placer {
    pub(super) fn watch_capacity(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let capacity = &mut self.capacity;
        if cx.now < capacity.next_look || !cluster.reports_volumes() {
            return;
        }
        capacity.next_look = cx.now + LOOK_EVERY;
        let Some(meta) = cluster.metadata() else { return };
        let members = meta.find_full_members(&cluster.volumes.by_member());
        let mut commands = Vec::new();
        if members != *meta.full_members() {
            commands.push(MetaCommand::SetFullMembers { members });
        }
        let is_due = cluster.volumes.has_large_replicas() && cx.now >= capacity.idle_until;
        if is_due || meta.unsettled().next().is_some() || cluster.volumes.bytes_to_move > 0 {
            let usage = disk_usage(cluster);
            let plan = meta.plan_copies(&usage);
            (capacity.of_moves, capacity.idle_until) = (shortages(&plan, &usage, cluster), cx.now + REST_FOR);
            for Relocation { group, from, to, why } in plan.redirects.into_iter().take(REDIRECTS_AT_ONCE) {
                let name = cluster.member_view().name_or_number(to);
                cx.event_about(group, Severity::Info, format!("a new replica {why}, and is placed on '{name}'"));
                commands.push(MetaCommand::Redirect { group, from, to });
            }
            cluster.volumes.bytes_to_move = meta.bytes_to_copy(&usage) + meta.unbalanced_bytes(&usage);
        }
        commands.into_iter().for_each(|command| cluster.ask_metadata(command, Waiter::Nobody));
    }

    /// A removal cannot be undone, so it is tried on a copy of the metadata first. A member that is down can always be
    /// removed, since that repairs at least the replicas that fit.
    pub(crate) fn check_removal(&mut self, member: MemberId, cluster: &Cluster, cx: &Cx) -> Result<(), AdminError> {
        (self.capacity.of_removal, self.capacity.removal_asked) = (Vec::new(), cx.now);
        let member_view = cluster.member_view();
        let Some(meta) = cluster.metadata().filter(|_| member_view.live_members().contains(&member)) else {
            return Ok(());
        };
        let Some(info) = meta.member(member).filter(|info| info.lifecycle == MemberLifecycle::Present) else {
            return Ok(());
        };
        let mut after = meta.clone();
        if after.apply_unlogged(MetaCommand::RetireMember { member }).is_err() {
            return Ok(()); // The metadata rejects it, and gives the reason.
        }
        let usage = disk_usage(cluster);
        let mut plan = after.plan_copies(&usage);
        // What other moves lack is no reason to keep this member.
        plan.fits.retain(|(group, to), _| meta.group(*group).is_some_and(|it| it.target.replica_on(*to).is_none()));
        let before = meta.plan_copies(&usage).missing_bytes;
        plan.missing_bytes.retain(|to, bytes| before.get(to) < Some(&*bytes));
        self.capacity.of_removal = shortages(&plan, &usage, cluster);
        if let Some(lacks) = SpaceShortage::describe(&self.capacity.of_removal) {
            let error = format!("the replicas of member '{}' do not fit on the others: {lacks}", info.name);
            return Err(refused(AdminErrorKind::Conflict, error, "enlarge the volumes, or consume or delete messages"));
        }
        for fit in plan.fits.values() {
            if let Fit::Unreported(silent) = fit {
                let (name, silent) = (&info.name, member_view.name_or_number(*silent));
                let error =
                    format!("the replicas of member '{name}' may not fit: '{silent}' has not reported its disk usage");
                return Err(refused(AdminErrorKind::Unavailable, error, "repeat the request once that member is up"));
            }
        }
        Ok(())
    }

    pub(super) fn space_shortages(&self, cx: &Cx) -> Vec<SpaceShortage> {
        let Capacity { of_moves, of_removal, removal_asked, .. } = &self.capacity;
        let is_rejected = !of_removal.is_empty() && cx.now.since(*removal_asked) < REJECTION_KEPT_FOR;
        if is_rejected { of_removal.clone() } else { of_moves.clone() }
    }
}
