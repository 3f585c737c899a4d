//! Chooses which member uploads the log entries and snapshots that the backup archive lacks, and tracks each upload
//! until the archive's index lists it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_archive::{Cut, Head, Kind, MissingRange, Shipment};
use holdfast_machines::ids::{Incarnation, MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::ArchiveContext;
use super::health_problem::ArchiveProblem;
use super::pending_recovery_points::PendingCuts;
use crate::io::Severity;
use crate::peer_protocol::archive_shipping::{ShipItem, ShipOrder, ShipReport};

/// An order is lost if its member has said nothing of it for this long.
const LOST_AFTER: Duration = Duration::from_secs(5);
/// After this time a second member gets the groups of an order, in case the store hangs only for the first.
const SLOW_AFTER: Duration = Duration::from_secs(15);
/// The same for whole states, which may be large.
const STATES_SLOW_AFTER: Duration = Duration::from_secs(600);
/// A member that has failed gets no order for this long.
const RESTS_FOR: Duration = Duration::from_secs(1);
/// For this long, it is asked only for what no other member has.
const AVOIDED_FOR: Duration = Duration::from_secs(30);

struct Order {
    member: MemberId,
    for_base: bool,
    groups: BTreeSet<RaftGroupId>,
    has_whole_states: bool,
    since: Instant,
}

/// How fit a member is to ship a group. Less is better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// It is not known to have applied the group's last place, or it waits to be synchronised.
    may_lack: bool,
    /// Counts only after a change of replicas. A new one has no old entries, and its state would leave a gap.
    generation: u32,
}

#[derive(Default)]
pub(super) struct ShippingOrders {
    open: BTreeMap<u64, Order>,
    pub(super) shipments: Vec<Shipment>,
    /// The last holders of each group. They keep a deleted one until its deletion is listed.
    holders: BTreeMap<RaftGroupId, Vec<MemberId>>,
    /// When a member last failed to ship a group; with `None`, to ship anything.
    failures: BTreeMap<(MemberId, Option<RaftGroupId>), Instant>,
    /// The members whose last order has failed in the store.
    problems: BTreeMap<MemberId, ArchiveProblem>,
    /// How long the last order of entries took.
    usual: Duration,
}

impl ShippingOrders {
    pub(super) fn record_holders(&mut self, holders: BTreeMap<RaftGroupId, Vec<MemberId>>) {
        self.holders.extend(holders.into_iter().filter(|(_, members)| !members.is_empty()));
    }

    /// Forgets the groups whose deletion is listed.
    pub(super) fn forget_deleted(&mut self, cuts: &PendingCuts) {
        if self.holders.len() > cuts.newest().places.len() {
            let groups = cuts.groups();
            self.holders.retain(|group, _| groups.contains(group));
        }
    }

    pub(super) fn problem(&self) -> Option<ArchiveProblem> {
        self.problems.values().next().cloned()
    }

    pub(super) fn awaits_entries(&self) -> bool {
        self.open.values().any(|order| !order.for_base)
    }

    pub(super) fn awaits_first_states(&self) -> bool {
        self.open.values().any(|order| !order.for_base && order.has_whole_states)
    }

    /// Takes a report, also a late one.
    pub(super) fn reported(&mut self, report: ShipReport, context: &mut ArchiveContext<'_>) {
        let (now, member) = (context.cx.now, report.member);
        let order = self.open.remove(&report.id);
        if let Some(order) = order.as_ref().filter(|order| !order.for_base && !order.has_whole_states) {
            self.usual = now.since(order.since);
        }
        self.failures.extend(report.failed.iter().map(|group| ((member, Some(*group)), now)));
        let shipment = report.shipment.filter(|shipment| !shipment.ranges.is_empty());
        if report.error.is_some() || (shipment.is_none() && report.failed.is_empty()) {
            self.failures.insert((member, None), now);
        }
        if let Some(error) = &report.error {
            let problem = ArchiveProblem::of_member(&context.name_of(member), error);
            if self.problems.insert(member, problem.clone()).is_none_or(|before| before.state != problem.state) {
                context.cx.event(Severity::Warning, format!("archive: {}", problem.text));
            }
        } else if shipment.is_some() {
            self.problems.remove(&member);
            self.failures.remove(&(member, None));
        }
        self.shipments.extend(shipment);
    }

    /// Forgets the orders that are lost. Returns true if there were any.
    pub(super) fn expire(&mut self, members: &BTreeSet<MemberId>, context: &ArchiveContext<'_>) -> bool {
        let now = context.cx.now;
        let is_lost = |id: &u64, order: &mut Order| {
            let heard = context.shipping.last_heard_of(order.member, *id).unwrap_or(order.since);
            now.since(heard) >= LOST_AFTER || !members.contains(&order.member)
        };
        let lost: Vec<MemberId> = self.open.extract_if(.., is_lost).map(|(_, order)| order.member).collect();
        self.failures.retain(|_, at| now.since(*at) < AVOIDED_FOR);
        self.failures.extend(lost.iter().map(|member| ((*member, None), now)));
        self.problems.retain(|member, _| members.contains(member));
        !lost.is_empty()
    }

    /// Orders what neither the archive nor a shipment has of `needs`. With `whole`, a group that the base lacks is
    /// ordered as a whole state, which then serves for both. Returns false if something could not be ordered.
    pub(super) fn order_entries(
        &mut self,
        needs: BTreeMap<(RaftGroupId, Incarnation), u64>,
        whole: bool,
        head: &Head,
        members: &BTreeSet<MemberId>,
        context: &mut ArchiveContext<'_>,
    ) -> bool {
        let mut shipped = BTreeMap::new();
        for range in self.shipments.iter().flat_map(|it| &it.ranges).filter(|range| range.kind != Kind::BaseState) {
            let tip: &mut u64 = shipped.entry((range.group, range.incarnation)).or_default();
            *tip = range.to.max(*tip);
        }
        let owed: BTreeSet<RaftGroupId> =
            head.missing_base_states().filter(|_| whole).map(|missing| missing.group).collect();
        let lacks = needs.into_iter().filter_map(|((group, incarnation), to)| {
            let (archived, shipped) = (head.archived(group, incarnation), shipped.get(&(group, incarnation)).copied());
            let after = archived.max(shipped).unwrap_or(0);
            let from = if shipped.is_none() && owed.contains(&group) { 0 } else { after };
            (after < to).then_some(MissingRange { group, incarnation, after: from, to })
        });
        self.order(lacks.collect(), false, head, members, context)
    }

    /// Orders the states that the base in progress lacks of the groups in `newest`. Returns as [`Self::order_entries`].
    pub(super) fn order_states(
        &mut self,
        newest: &Cut,
        head: &Head,
        members: &BTreeSet<MemberId>,
        context: &mut ArchiveContext<'_>,
    ) -> bool {
        let ranges = self.shipments.iter().flat_map(|shipment| &shipment.ranges);
        let states = ranges.filter(|range| range.kind != Kind::Entries && range.after == 0).map(|range| range.group);
        let ordered = self.open.values().filter(|it| !it.for_base && it.has_whole_states).flat_map(|it| &it.groups);
        let coming: BTreeSet<RaftGroupId> = states.chain(ordered.copied()).collect();
        let exists = |missing: &MissingRange| match newest.places.get(&missing.group) {
            Some(place) => place.incarnation == missing.incarnation,
            None => newest.behind.contains(&missing.group),
        };
        let lacks = head.missing_base_states().filter(|missing| exists(missing) && !coming.contains(&missing.group));
        self.order(lacks.collect(), true, head, members, context)
    }

    fn order(
        &mut self,
        lacks: Vec<MissingRange>,
        for_base: bool,
        head: &Head,
        members: &BTreeSet<MemberId>,
        context: &mut ArchiveContext<'_>,
    ) -> bool {
        let now = context.cx.now;
        let open: Vec<&Order> = self.open.values().filter(|order| order.for_base == for_base).collect();
        let is_slow = |order: &Order| {
            let timeout = if order.has_whole_states { STATES_SLOW_AFTER } else { SLOW_AFTER.max(self.usual * 3) };
            now.since(order.since) >= timeout
        };
        let mut orders: BTreeMap<MemberId, Vec<MissingRange>> = BTreeMap::new();
        let mut is_all = true;
        for missing in lacks {
            let mut with_it = open.iter().filter(|order| order.groups.contains(&missing.group));
            if with_it.next().is_some_and(|first| !is_slow(first) || with_it.next().is_some()) {
                is_all = false;
                continue;
            }
            let failed = |member: MemberId| {
                [None, Some(missing.group)]
                    .iter()
                    .filter_map(|group| self.failures.get(&(member, *group)))
                    .max()
                    .copied()
            };
            let is_free = |member: &MemberId| {
                members.contains(member)
                    && open.iter().all(|order| order.member != *member)
                    && failed(*member).is_none_or(|at| now.since(at) >= RESTS_FOR)
            };
            // Of those that have failed, the one that did so first is asked, so that they take turns.
            let cost = |(member, rank): &(MemberId, Rank)| (failed(*member), *rank, orders.get(member).map(Vec::len));
            match self.candidates(&missing, context).into_iter().filter(|(member, _)| is_free(member)).min_by_key(cost)
            {
                Some((member, _)) => orders.entry(member).or_default().push(missing),
                None => is_all = false,
            }
        }
        for (member, lacks) in orders {
            let id = context.cx.rng.next_u64();
            let groups = lacks.iter().map(|missing| missing.group).collect();
            let has_whole_states = lacks.iter().any(|missing| missing.after == 0);
            self.open.insert(id, Order { member, for_base, groups, has_whole_states, since: now });
            let wanted = lacks
                .into_iter()
                .map(|missing| ShipItem { missing, for_base, shared_page: shared_page(&missing, head, context) })
                .collect();
            let order = ShipOrder { id, next_page: head.next_page(), wanted };
            context.shipping.order(member, order, context.cluster, context.cx);
        }
        is_all
    }

    /// The members that may have what is lacking, the group's leader first.
    fn candidates(&self, missing: &MissingRange, context: &ArchiveContext<'_>) -> Vec<(MemberId, Rank)> {
        let Some(meta) = context.cluster.metadata() else { return Vec::new() };
        let Some(info) = meta.group(missing.group) else {
            let had_it = |member| self.holders.get(&missing.group).is_some_and(|last| last.contains(&member));
            return meta.members().map(|(it, _)| (it, Rank { may_lack: !had_it(it), generation: 0 })).collect();
        };
        let known = context.points.holders(missing.group);
        let has_changed = missing.after > 0 && (info.changed_at > missing.after || !info.is_settled());
        let rank = |member: MemberId| {
            let generation = info.replicas().find(|it| it.member == member).map_or(u32::MAX, |it| it.generation);
            let may_lack = !known.contains(&member) || info.target.waits(member);
            (member, Rank { may_lack, generation: if has_changed { generation } else { 0 } })
        };
        known.iter().copied().chain(info.replicas().map(|replica| replica.member)).map(rank).collect()
    }
}

/// Only streams get shared parts. A queue's messages are mostly gone by the next base, and would only cost requests.
fn shared_page(missing: &MissingRange, head: &Head, context: &ArchiveContext<'_>) -> Option<u64> {
    let meta = context
        .cluster
        .metadata()
        .filter(|meta| missing.after == 0 && meta.version() >= MachineVersion::SHARED_PARTS)?;
    let has_stream = meta.group(missing.group)?.queues.iter().any(|queue| meta.is_stream(*queue));
    has_stream.then(|| head.shared_page(missing.group, missing.incarnation))
}
