//! Starts, polls and stops the state machine (*runner*) that executes each shovel or federation link.
//!
//! A *run* is one runner on this member, from its start to its stop. A runner is polled only after an event, or at its
//! deadline.

use holdfast_machines::AnyMachine;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::{Component, LinkCommand, MetaCommand, ParameterName};
use holdfast_machines::queue::{Meter, QueueMachine};
use holdfast_machines::time::{Duration, Instant};
use holdfast_shovel::deduplication::RunMode;
use holdfast_shovel::federation::Local;
use holdfast_shovel::link_behavior::StopReason;
use holdfast_shovel::link_config::{LinkKind, LinkName, Plan};
use holdfast_shovel::status::{Counts, Side, State};
use holdfast_shovel::{Action, Event, Runner, RunnerContext};

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;
use crate::io::Severity;
use crate::shovels::connections::{EndId, Ends};
use crate::shovels::definitions::Definition;
use crate::shovels::ownership::{LinkOwner, LocalQueue};
use crate::shovels::permissions::LinkPermissions;
use crate::shovels::rate_limited_log::LinkLog;
use crate::shovels::shared_buffer_limit::BufferedBytes;
use crate::shovels::{Shovels, federation_links};

/// A runner that has not stopped by itself after this time is dropped.
const STOP_WITHIN: Duration = Duration::from_secs(5);
/// Links between transient queues wait for no disk, and could keep a round going without an end.
const PASSES_IN_A_ROUND: u32 = 8;
/// Deadlines that are further away than this are rounded up to a multiple of it, so that the heartbeats of many links
/// share a round.
const GRID_US: u64 = 50_000;

/// Grows with each run of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RunId(u64);

/// What a run was started with. If any of it changes, the run stops.
pub(super) struct RunSpec {
    pub(super) definition: Definition,
    pub(super) owner: LinkOwner,
    pub(super) permissions: LinkPermissions,
    pub(super) cluster_name: String,
    pub(super) backlog_queue: Option<String>,
}

impl RunSpec {
    pub(super) fn are(&self, definition: &Definition, owner: LinkOwner, permissions: &LinkPermissions) -> bool {
        (&self.definition, self.owner, &self.permissions) == (definition, owner, permissions)
    }
}

pub(super) struct Run {
    pub(super) name: LinkName,
    pub(super) spec: RunSpec,
    pub(super) runner: Runner,
    pub(super) ends: Ends,
    pub(super) buffered: BufferedBytes,
    /// As of the last poll.
    pub(super) state: State,
    pub(super) since_ms: u64,
    counts: Counts,
    pub(super) forwarded: Meter,
    /// What a federation link was last told of its local end.
    local: Option<Local>,
    deadline: Option<Instant>,
    stops_by: Option<Instant>,
    log: LinkLog,
}

impl Run {
    pub(super) fn is_stopping(&self) -> bool {
        self.stops_by.is_some()
    }

    pub(super) fn notify(&mut self, event: Event, cx: &Cx) {
        self.runner.handle(cx.now.0, cx.wall_ms, event);
    }

    /// Returns true if it was news to the runner.
    pub(super) fn update_local(&mut self, local: Option<Local>, cx: &Cx) -> bool {
        let Some(local) = local.filter(|local| self.local.as_ref() != Some(local) && !self.is_stopping()) else {
            return false;
        };
        self.local = Some(local.clone());
        self.notify(Event::Local(local), cx);
        true
    }

    fn count(&mut self, cx: &mut Cx) {
        let (counts, sums) = (self.runner.counts(), &mut cx.metrics.links.counts);
        let before = std::mem::replace(&mut self.counts, counts);
        let forwarded = counts.forwarded.saturating_sub(before.forwarded);
        self.forwarded.add(forwarded, cx.wall_ms);
        sums.forwarded += forwarded;
        sums.duplicates += counts.duplicates.saturating_sub(before.duplicates);
        sums.dropped += counts.dropped.saturating_sub(before.dropped);
        if self.state != self.runner.state() {
            (self.state, self.since_ms) = (self.runner.state(), cx.wall_ms);
        }
    }

    fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let rounded = |at: u64| match at.checked_next_multiple_of(GRID_US) {
            Some(rounded) if at > now.0 + GRID_US => Instant(rounded),
            _ => Instant(at),
        };
        self.runner.next_deadline().map(rounded).into_iter().chain(self.stops_by).min()
    }

    /// Deletes the parameter of a shovel that has done its work, unless somebody has set it again meanwhile.
    fn delete_parameter(&self, cluster: &mut Cluster) {
        let LinkName { vhost, name, kind: LinkKind::Shovel } = self.name.clone() else { return };
        let name = ParameterName { vhost, component: Component::Shovel, name };
        let command = LinkCommand::Delete { name, only_revision: Some(self.spec.definition.revision) };
        cluster.ask_metadata(MetaCommand::Links { command }, Waiter::Nobody);
    }
}

impl Shovels {
    pub(super) fn start(&mut self, name: LinkName, spec: RunSpec, cx: &mut Cx) {
        let Ok(mut plan) = spec.definition.plan.clone() else { return };
        if let Plan::Shovel(shovel) = &mut plan {
            shovel.backlog_queue.clone_from(&spec.backlog_queue);
        }
        self.last_run += 1;
        let id = RunId(self.last_run);
        let setting = RunnerContext {
            name: name.clone(),
            cluster_name: spec.cluster_name.clone(),
            member_name: cx.config.name.clone(),
            run_mode: if spec.owner.queue == LocalQueue::Missing { RunMode::Preparing } else { RunMode::Runs },
            max_message_bytes: cx.config.max_message_bytes,
            seed: cx.rng.next_u64(),
        };
        if matches!(name.kind, LinkKind::Queue { .. }) {
            self.watchers.insert((spec.owner.group, id));
        }
        self.stirred.extend((name.kind != LinkKind::Shovel).then_some(id));
        self.due.insert(id);
        self.named.insert(name.clone(), id);
        let run = Run {
            name,
            spec,
            runner: Runner::new(plan, setting, cx.now.0),
            ends: Ends::default(),
            buffered: BufferedBytes::default(),
            state: State::Starting,
            since_ms: cx.wall_ms,
            counts: Counts::default(),
            forwarded: Meter::default(),
            local: None,
            deadline: None,
            stops_by: None,
            log: LinkLog::default(),
        };
        self.runs.insert(id, Box::new(run));
    }

    pub(super) fn stop(&mut self, id: RunId, stop_reason: StopReason, cx: &Cx) {
        if let Some(run) = self.runs.get_mut(&id).filter(|run| !run.is_stopping()) {
            run.stops_by = Some(cx.now + STOP_WITHIN);
            run.notify(Event::Stop(stop_reason), cx);
            self.due.insert(id);
        }
    }

    /// Called when the queues of a group may have changed.
    pub(crate) fn group_applied(&mut self, group: RaftGroupId) {
        let watchers = self.watchers.range((group, RunId(0))..=(group, RunId(u64::MAX)));
        self.stirred.extend(watchers.map(|(_, id)| *id));
    }

    pub(crate) fn begin_round(&mut self) {
        self.passes = 0;
    }

    fn has_work(&self, clients: &Clients) -> bool {
        !self.due.is_empty() || !self.stirred.is_empty() || clients.connections.has_inner_outputs()
    }

    pub(crate) fn next_deadline(&self, clients: &Clients, cx: &Cx) -> Option<Instant> {
        if self.has_work(clients) { Some(cx.now) } else { self.deadlines.first().map(|(at, _)| *at) }
    }

    /// Polls the runs that have something to do. Returns true if there were any. `transient` has the transient queues of
    /// this member.
    pub(crate) fn drive(
        &mut self,
        transient: &QueueMachine,
        clients: &mut Clients,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        while let Some((_, id)) = self.deadlines.first().copied().filter(|(at, _)| *at <= cx.now) {
            self.deadlines.pop_first();
            self.due.insert(id);
        }
        if !self.has_work(clients) || self.passes == PASSES_IN_A_ROUND {
            return false;
        }
        self.passes += 1;
        self.take_inner_outputs(clients, cluster, cx);
        self.look_at_local_ends(transient, cluster, cx);
        for id in std::mem::take(&mut self.due) {
            self.poll(id, clients, cluster, cx);
        }
        true
    }

    fn look_at_local_ends(&mut self, transient: &QueueMachine, cluster: &Cluster, cx: &Cx) {
        let machine_of = |group| match group == cluster.local.transient_group() {
            true => Some(transient),
            false => cluster.replicas.hosts()?.machine(group).and_then(AnyMachine::queue),
        };
        for id in std::mem::take(&mut self.stirred) {
            let (Some(run), Some(meta)) = (self.runs.get_mut(&id), cluster.metadata()) else { continue };
            let queue = match run.spec.owner.queue {
                LocalQueue::Is(queue) => machine_of(run.spec.owner.group).map(|machine| (queue, machine)),
                LocalQueue::None | LocalQueue::Missing => None,
            };
            let local = federation_links::local(&run.name, meta, queue);
            self.due.extend(run.update_local(local, cx).then_some(id));
        }
    }

    fn poll(&mut self, id: RunId, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(mut run) = self.runs.remove(&id) else { return };
        self.backpressure.apply_backpressure(id, &mut run, self.named.len(), cx);
        let mut has_stopped = run.stops_by.is_some_and(|by| cx.now >= by);
        while let Some(action) = run.runner.poll(cx.now.0) {
            match action {
                Action::Connect { side, uri } => {
                    self.connect(&mut run, EndId { run: id, side }, uri, clients, cluster, cx)
                }
                Action::Send { side, bytes } => run.send(side, bytes, clients, cx),
                Action::Pause { side, paused } => run.pause(side, paused, clients, cluster, cx),
                Action::Close { side } => self.close(&mut run, side, clients, cluster, cx),
                Action::Log { is_warning, text } => {
                    let severity = if is_warning { Severity::Warning } else { Severity::Info };
                    // The last lines may say that messages are lost.
                    if run.is_stopping() || run.log.admits(&text, cx.now) {
                        self.log.write(&run.name, severity, &text, cx);
                    }
                }
                Action::Finished => {
                    self.log.write(&run.name, Severity::Info, "has finished moving its messages, and is deleted", cx);
                    run.delete_parameter(cluster);
                }
                Action::Stopped => has_stopped = true,
            }
        }
        if run.state != State::Ended && run.runner.state() == State::Ended {
            // Its queue must collect no more.
            self.request_reconcile();
        }
        run.count(cx);
        if let Some(deadline) = run.deadline.take() {
            self.deadlines.remove(&(deadline, id));
        }
        if has_stopped {
            return self.forget(id, &mut run, clients, cluster, cx);
        }
        self.backpressure.count(&mut run);
        run.deadline = run.next_deadline(cx.now);
        self.deadlines.extend(run.deadline.map(|deadline| (deadline, id)));
        self.runs.insert(id, run);
    }

    fn forget(&mut self, id: RunId, run: &mut Run, clients: &mut Clients, cluster: &mut Cluster, cx: &mut Cx) {
        for side in [Side::Source, Side::Destination] {
            self.close(run, side, clients, cluster, cx);
        }
        self.backpressure.forget(id, run);
        self.named.remove(&run.name);
        self.watchers.remove(&(run.spec.owner.group, id));
        // The link may be waiting to begin again.
        self.request_reconcile();
    }
}
