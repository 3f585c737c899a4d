//! Starts and stops shovels and federation links, so that this member runs exactly those assigned to it.
//!
//! All links are compared, but only after the metadata or this member's leaderships have changed.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::meta::MetaMachine;
use holdfast_machines::time::{Duration, Instant};
use holdfast_shovel::federation::Local;
use holdfast_shovel::link_behavior::StopReason;
use holdfast_shovel::link_config::{LinkKind, LinkName};
use holdfast_shovel::status::{Problem, State};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::Severity;
use crate::shovels::backlog_queues::{backlog_queue, has_lost_binding};
use crate::shovels::definitions::Definition;
use crate::shovels::memory_budget::{LinkMemoryBudget, max_federated};
use crate::shovels::ownership::LinkOwner;
use crate::shovels::permissions::LinkPermissions;
use crate::shovels::runner_lifecycle::{RunId, RunSpec};
use crate::shovels::{Shovels, federation_links};

/// Links go on for this long after the lease has ended. It does whenever the metadata elect a leader, and a link that
/// stops returns its messages to their queue.
const WITHOUT_LEASE: Duration = Duration::from_secs(3);
/// More links begin at the next ticks, so that no round is long.
const STARTS_AT_ONCE: usize = 100;
/// While the metadata change all the time, the pause between two comparisons is this long for each link and binding.
const PAUSE_FOR_EACH: Duration = Duration::from_micros(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// Whether links may run on this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RunPermission {
    #[default]
    None,
    GoOn,
    Begin,
}

#[derive(Default)]
pub(super) struct LinkReconciler {
    /// The leave and the number of leaderships at the last comparison, unless another one is needed at once.
    compared_with: Option<(RunPermission, usize)>,
    /// The index of the metadata then.
    index: u64,
    /// A change of the metadata alone causes no comparison before this time.
    pause_until: Instant,
    leased: Instant,
    /// A run is to be replaced when it has no backlog, so the links are compared after each pause.
    waits_for_backlog: bool,
}

/// A link that this member owns, and that has no run.
pub(super) struct PendingLink {
    pub(super) state: State,
    pub(super) problem: Option<Problem>,
    pub(super) since_ms: u64,
}

/// The terms on which a link can run, or else the state that it has instead.
fn spec_of(
    name: &LinkName,
    definition: &Definition,
    owner: LinkOwner,
    meta: &MetaMachine,
) -> Result<(LinkOwner, LinkPermissions), (State, Option<Problem>)> {
    if definition.paused.is_some() {
        return Err((State::Paused, None));
    }
    let plan = definition.plan.as_ref().map_err(Problem::clone);
    let permissions = plan.and_then(|plan| LinkPermissions::of(name, plan, &definition.author, meta));
    permissions.map(|permissions| (owner, permissions)).map_err(|problem| (State::Down, Some(problem)))
}

impl Shovels {
    /// Makes the next [`Shovels::reconcile`] compare all links.
    pub(crate) fn request_reconcile(&mut self) {
        self.reconciler.compared_with = None;
    }

    fn run_permission(&mut self, is_stopping: bool, cluster: &Cluster, cx: &Cx) -> RunPermission {
        if is_stopping || cluster.is_frozen(cx) || cluster.freshness.is_replaying() || !cluster.registered() {
            RunPermission::None
        } else if cluster.lease_fresh(cx) {
            self.reconciler.leased = cx.now;
            RunPermission::Begin
        } else if cx.now.since(self.reconciler.leased) < WITHOUT_LEASE {
            RunPermission::GoOn
        } else {
            RunPermission::None
        }
    }

    /// `is_stopping` tells whether the member is.
    pub(crate) fn reconcile(&mut self, is_stopping: bool, cluster: &mut Cluster, cx: &mut Cx) {
        let (permission, index) = (self.run_permission(is_stopping, cluster, cx), cluster.freshness.applied());
        let (now, reconciler) = (Some((permission, cluster.leaders.led_here().len())), &mut self.reconciler);
        let is_unchanged = reconciler.index == index && !reconciler.waits_for_backlog;
        if reconciler.compared_with == now && (is_unchanged || cx.now < reconciler.pause_until) {
            return;
        }
        let has_moved = reconciler.index != index;
        (reconciler.compared_with, reconciler.index, reconciler.waits_for_backlog) = (now, index, false);
        self.definitions.max_federated = max_federated(cx.config.budgets.link_state_bytes);
        // Metadata that are replayed, or not here, may lack links that exist.
        if let Some(meta) = cluster.metadata().filter(|_| !cluster.freshness.is_replaying()) {
            self.definitions.read(meta, index);
        }
        self.compare(permission, cluster, cx);
        if permission == RunPermission::Begin {
            self.clean_up_backlogs(cluster, cx);
        }
        let bindings = if has_moved { self.pass_bindings(cluster, cx) } else { 0 };
        let size = u32::try_from(self.definitions.links.len() + bindings).unwrap_or(u32::MAX);
        self.reconciler.pause_until = cx.now + PAUSE_FOR_EACH.saturating_mul(size).min(LONGEST_PAUSE);
    }

    /// Links that did not fit may fit now.
    pub(crate) fn budget_changed(&mut self) {
        self.reconciler.compared_with = None;
    }

    fn compare(&mut self, permission: RunPermission, cluster: &Cluster, cx: &mut Cx) {
        let is_gone = |(name, _): &(&LinkName, &RunId)| !self.definitions.links.contains_key(name);
        // A deleted federation link removes its queue at the upstream, so only fresh metadata can say that it is deleted.
        let awaited = LazyCell::new(|| self.awaited_queues());
        let is_needed = |name: &LinkName| {
            self.definitions.over_budget.contains(&name.vhost) || awaited.contains(&(name.vhost.as_str(), &name.kind))
        };
        let ending = |name| match permission {
            RunPermission::Begin if !is_needed(name) => Some(StopReason::Deleted),
            RunPermission::GoOn => None,
            RunPermission::Begin | RunPermission::None => Some(StopReason::Moved),
        };
        let gone = self.named.iter().filter(is_gone);
        let mut stops: Vec<_> = gone.filter_map(|(name, id)| Some((*id, ending(name)?))).collect();
        drop(awaited);
        let (mut starts, mut waiting) = (Vec::new(), BTreeMap::new());
        let (meta, cluster_name) =
            (cluster.metadata().filter(|_| permission != RunPermission::None), cluster.cluster_name());
        let mut budget =
            meta.map(|meta| LinkMemoryBudget::new(cx.config.budgets.link_state_bytes, self.named.keys(), meta));
        for (name, definition) in &self.definitions.links {
            let owner = meta.and_then(|meta| LinkOwner::of(name, definition.plan.as_ref().ok(), meta, cluster));
            let mut terms = owner.zip(meta).map(|(owner, meta)| spec_of(name, definition, owner, meta));
            if let (Some(Ok(_)), Some(budget)) = (&terms, &mut budget)
                && let Err(problem) = budget.admit(name, self.named.contains_key(name))
            {
                terms = Some(Err((State::Down, Some(problem))));
            }
            if let Some((id, run)) = self.named.get(name).and_then(|id| Some((*id, self.runs.get(id)?))) {
                let is_same =
                    matches!(&terms, Some(Ok((owner, permissions))) if run.spec.are(definition, *owner, permissions));
                // Federation names its queues, and finds loops, by the name of the cluster.
                let is_renamed = name.kind != LinkKind::Shovel && run.spec.cluster_name != cluster_name;
                // A run from before the upgrade moves to a durable queue, but not while that would lose its backlog.
                let is_outdated = run.spec.backlog_queue != backlog_queue(name, definition, cluster, cx);
                let moves_on = is_outdated && run.state == State::Running && run.runner.held_bytes() == 0;
                self.reconciler.waits_for_backlog |= is_outdated;
                let is_unbound =
                    permission == RunPermission::Begin && meta.is_some_and(|meta| has_lost_binding(run, meta, cx));
                if is_same && !is_renamed && !is_unbound && !moves_on && !run.is_stopping() {
                    continue;
                }
                stops.push((id, StopReason::Moved));
            } else if permission == RunPermission::Begin && terms.as_ref().is_some_and(Result::is_ok) {
                if starts.len() == STARTS_AT_ONCE {
                    self.reconciler.compared_with = None;
                } else if let Some(Ok((owner, permissions))) = terms.take() {
                    let (definition, cluster_name) = (definition.clone(), cluster_name.clone());
                    let backlog_queue = backlog_queue(name, &definition, cluster, cx);
                    starts
                        .push((name.clone(), RunSpec { definition, owner, permissions, cluster_name, backlog_queue }));
                }
            }
            let Some((state, problem)) = terms.map(|terms| terms.err().unwrap_or((State::Starting, None))) else {
                continue;
            };
            let known = self.waiting.remove(name).filter(|known| (known.state, &known.problem) == (state, &problem));
            if let (None, Some(Problem { cause, advice })) = (&known, &problem) {
                self.log.write(name, Severity::Warning, &format!("{cause}; {advice}"), cx);
            }
            waiting.insert(name.clone(), known.unwrap_or(PendingLink { state, problem, since_ms: cx.wall_ms }));
        }
        self.waiting = waiting;
        stops.into_iter().for_each(|(id, ending)| self.stop(id, ending, cx));
        starts.into_iter().for_each(|(name, terms)| self.start(name, terms, cx));
    }

    /// The exchanges with a link that does not consume now. Its upstream may be the cluster of another link, and then it
    /// needs the queue of that link. One that consumes is seen at the upstream.
    fn awaited_queues(&self) -> BTreeSet<(&str, &LinkKind)> {
        let consumes = |name: &LinkName| {
            let run = self.named.get(name).and_then(|id| self.runs.get(id));
            run.is_some_and(|run| matches!(run.runner.state(), State::Running | State::Blocked))
        };
        let of_exchanges = self.definitions.links.keys().filter(|name| matches!(name.kind, LinkKind::Exchange { .. }));
        of_exchanges.filter(|name| !consumes(name)).map(|name| (name.vhost.as_str(), &name.kind)).collect()
    }

    /// Tells the links of exchanges their bindings. Returns how many there are.
    fn pass_bindings(&mut self, cluster: &Cluster, cx: &Cx) -> usize {
        let Some(meta) = cluster.metadata() else { return 0 };
        let mut count = 0;
        for (id, run) in self.runs.iter_mut().filter(|(_, run)| matches!(run.name.kind, LinkKind::Exchange { .. })) {
            let local = federation_links::local(&run.name, meta, None);
            count += if let Some(Local::Exchange { bindings, .. }) = &local { bindings.len() } else { 0 };
            self.due.extend(run.update_local(local, cx).then_some(*id));
        }
        count
    }
}
