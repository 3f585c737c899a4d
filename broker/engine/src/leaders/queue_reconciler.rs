//! Reconciles the queues that this member leads with their definitions in the cluster's metadata.
//!
//! For each Raft group, this covers which queues exist, their settings, and the group's state machine version.

use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::{MetaMachine, Placement, StreamRules, queue_settings};
use holdfast_machines::queue::{QueueCommand, QueueLimits};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::pending_settings::ExpectedQueues;
use crate::leaders::stale_settings::queues_to_loosen;

/// The most groups that are brought in line with the metadata in one tick. A member may lead thousands of idle groups,
/// and must not wake all of them at once.
const FOLLOW_AT_ONCE: usize = 50;

pub(crate) fn commands_to_create(meta: &MetaMachine, queue: QueueId) -> Vec<QueueCommand> {
    let Some(info) = meta.queue(queue) else { return Vec::new() };
    let (vhost, name, declared) = (info.vhost.clone(), info.name.clone(), queue_settings(info));
    let created = QueueCommand::CreateQueue { queue, vhost, name, settings: declared };
    let rules = meta.settings_of(queue).filter(|rules| *rules != (declared, QueueLimits::default()));
    let configured = rules.map(|(settings, limits)| QueueCommand::Configure { queue, settings, limits });
    // A stream that a forced recovery has found has no rules until it is declared again.
    let unlimited = StreamRules { max_age_ms: None, max_bytes: None, filter_bytes: 0, partition: None };
    let rules = meta.stream_rules(queue).or(info.is_stream().then_some(unlimited));
    let as_stream = rules.map(|rules| QueueCommand::ConfigureStream { queue, rules });
    let is_paused: bool = meta.version() >= MachineVersion::PAUSED_TIMERS && meta.awaits_routes(queue);
    let paused = is_paused.then_some(QueueCommand::PauseTimers { queue });
    std::iter::once(created)
        .chain(paused)
        .chain(configured)
        .chain(command_to_group(meta, queue))
        .chain(as_stream)
        .collect()
}

fn command_to_group(meta: &MetaMachine, queue: QueueId) -> Option<QueueCommand> {
    meta.grouping_of(queue).map(|grouping| QueueCommand::GroupMessages { queue, grouping })
}

impl Leaders {
    pub(crate) fn queue_created(&mut self, queue: QueueId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(info) = cluster.metadata().and_then(|meta| meta.queue(queue)) else { return };
        match info.placement {
            Placement::Replicated { group } => {
                self.create_missing_queues(group, cluster, cx);
                self.watch_copies(group, cluster, cx);
            }
            Placement::Transient { owner } if owner.boot == cluster.local.boot() => {
                let commands = cluster.metadata().map(|meta| commands_to_create(meta, queue)).unwrap_or_default();
                commands.into_iter().for_each(|command| self.transient_command(command));
                if !self.has_lease {
                    self.configure_transient_queues(cluster);
                }
            }
            Placement::Transient { .. } => {}
        }
    }

    /// The commands that create queues that the group has in the metadata, but not in its own state.
    pub(crate) fn queues_to_create(&self, group: RaftGroupId, cluster: &Cluster) -> Vec<QueueCommand> {
        let (Some(meta), Some(machine)) = (cluster.metadata(), self.queue_machine(group, cluster)) else {
            return Vec::new();
        };
        let Some(info) = meta.group(group) else { return Vec::new() };
        let missing = info.queues.iter().filter(|queue| machine.stats(**queue).is_none());
        missing.flat_map(|queue| commands_to_create(meta, *queue)).collect()
    }

    /// `None` if the group is not led here.
    pub(super) fn expected_queues<'a>(
        &'a self,
        group: RaftGroupId,
        cluster: &'a Cluster,
    ) -> Option<ExpectedQueues<'a>> {
        let pending = if group == cluster.local.transient_group() {
            &self.transient.pending_settings
        } else {
            &self.leaderships.led.get(&group)?.pending_settings
        };
        Some(ExpectedQueues { machine: self.queue_machine(group, cluster)?, pending })
    }

    /// The commands that give a group's queues their settings and limits from the metadata, and its streams their rules.
    /// They also start the timers of queues whose restore is complete. Without a lease, they give lenient settings.
    fn queues_to_configure(&self, group: RaftGroupId, cluster: &Cluster) -> Vec<QueueCommand> {
        if !self.has_lease {
            return self.expected_queues(group, cluster).map(|it| queues_to_loosen(&it, cluster)).unwrap_or_default();
        }
        let (Some(meta), Some(expected)) = (cluster.metadata(), self.expected_queues(group, cluster)) else {
            return Vec::new();
        };
        if meta.version() < MachineVersion::QUEUE_LIMITS {
            return Vec::new();
        }
        let configured = expected.ids().filter_map(|queue| {
            let (settings, limits) = meta.settings_of(queue).filter(|it| expected.settings(queue) != Some(*it))?;
            Some(QueueCommand::Configure { queue, settings, limits })
        });
        let is_restored = |queue: &QueueId| meta.queue(*queue).is_some() && !meta.awaits_routes(*queue);
        let started =
            expected.paused().into_iter().filter(is_restored).map(|queue| QueueCommand::StartTimers { queue });
        // A member of an earlier release may have accepted the argument.
        let ungrouped = expected.ids().filter(|queue| expected.machine.grouping(*queue).is_none());
        let grouped = ungrouped.filter_map(|queue| command_to_group(meta, queue));
        let streams = meta.group(group).into_iter().flat_map(|info| &info.queues).filter_map(|&queue| {
            let rules = meta.stream_rules(queue).filter(|it| expected.stream_rules(queue) != Some(*it))?;
            Some(QueueCommand::ConfigureStream { queue, rules })
        });
        configured.chain(started).chain(grouped).chain(streams).collect()
    }

    /// The first commands of a new leader bring the group in line with the metadata. They also restart the time after
    /// which unused queues are deleted, because nobody could use the queues without a leader.
    pub(super) fn commands_of_new_leader(&self, group: RaftGroupId, cluster: &Cluster) -> Vec<QueueCommand> {
        let mut commands: Vec<QueueCommand> = self.version_to_follow(group, cluster).into_iter().collect();
        commands.extend(self.queues_to_create(group, cluster));
        // Idle groups are not woken for lenient settings.
        if self.has_lease {
            commands.extend(self.queues_to_configure(group, cluster));
        }
        commands.extend(self.gaps_to_choose(group, cluster));
        let has_leases = self.queue_machine(group, cluster).is_some_and(|machine| machine.has_leases());
        commands.extend(has_leases.then_some(QueueCommand::RenewLeases));
        commands
    }

    /// Gives this member's transient queues the settings and limits of the metadata.
    pub(crate) fn configure_transient_queues(&mut self, cluster: &Cluster) {
        let commands = self.queues_to_configure(cluster.local.transient_group(), cluster);
        commands.into_iter().for_each(|command| self.transient_command(command));
    }

    fn create_missing_queues(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let commands = self.queues_to_create(group, cluster);
        self.propose_from_metadata(group, commands, cluster, cx);
    }

    /// Proposes commands with settings from the metadata. Without a lease, lenient ones follow before the next command.
    pub(super) fn propose_from_metadata(
        &mut self,
        group: RaftGroupId,
        commands: Vec<QueueCommand>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.propose_own(group, commands, cluster, cx);
        if !self.has_lease && cluster.leaders.leads(group) {
            self.behind.insert(group);
        }
    }

    /// Called when a gateway has sent a command for a queue that its group does not have. If the queue is in the
    /// metadata, the leader creates it, and the gateway repeats the command. This member's metadata may also be too
    /// old. The gateway then repeats the command until the metadata have caught up. If the queue was already deleted
    /// again, the group is told so.
    pub(crate) fn queue_unknown(&mut self, group: RaftGroupId, queue: QueueId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(meta) = cluster.metadata() else { return };
        let (is_there, was_declared) = (meta.queue(queue).is_some(), meta.was_declared(queue));
        let is_transient = group == cluster.local.transient_group();
        let never_comes = || QueueCommand::DeleteQueue { queue, if_unused: false, if_empty: false };
        match (is_there, is_transient) {
            (true, true) => self.adopt_transient_queues(cluster),
            (true, false) => self.create_missing_queues(group, cluster, cx),
            (false, true) if was_declared => self.transient_command(never_comes()),
            (false, false) if was_declared => self.propose_own(group, vec![never_comes()], cluster, cx),
            (false, _) => {}
        }
    }

    /// The command that raises a group led here to the version of the metadata, if it is behind.
    pub(crate) fn version_to_follow(&self, group: RaftGroupId, cluster: &Cluster) -> Option<QueueCommand> {
        let version = cluster.metadata()?.version();
        (self.queue_machine(group, cluster)?.version() < version).then_some(QueueCommand::RaiseVersion { version })
    }

    /// Brings the next groups that may be behind in line with the metadata. Without a lease, idle groups stay idle.
    pub(crate) fn tick_versions(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        if !self.has_lease {
            return;
        }
        for _ in 0..FOLLOW_AT_ONCE {
            let Some(&group) = self.behind.first() else { return };
            self.reconcile_if_behind(group, cluster, cx);
        }
    }

    /// Called before any command of a gateway. Its client may already know of a change that is still waiting for its
    /// turn here, such as a new dead-letter exchange.
    pub(super) fn propose_paced_changes(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        self.reconcile_if_behind(group, cluster, cx);
        self.send_ended_boots_to(group, cluster, cx);
    }

    pub(super) fn reconcile_if_behind(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        if self.behind.remove(&group) {
            let mut commands: Vec<QueueCommand> = self.version_to_follow(group, cluster).into_iter().collect();
            commands.extend(self.queues_to_configure(group, cluster));
            self.propose_own(group, commands, cluster, cx);
        }
    }

    /// Called after a change of the metadata: a new version, or new settings of queues. The groups led here follow it.
    pub(crate) fn follow_metadata(&mut self, cluster: &Cluster) {
        self.behind = cluster.leaders.led_here().filter(|group| *group != RaftGroupId::META).collect();
    }
}
