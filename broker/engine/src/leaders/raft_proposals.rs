//! Proposes the commands of clients to the Raft groups that this member leads, and returns the results to the members
//! that the clients are connected to.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use holdfast_machines::codec::{Batch, CheckedBatch, DecodeError, Origin};
use holdfast_machines::ids::{BootId, MemberId, QueueId, RaftGroupId};
use holdfast_machines::meta::MetaCommand;
use holdfast_machines::queue::{QueueCommand, QueueEffect, QueueMachine};
use holdfast_machines::time::Instant;
use holdfast_machines::{AnyEffect, AnyMachine, impossible, invariant};
use holdfast_replica::ProposeError;

use crate::cluster::command_sequence::MAX_BATCH_BYTES;
use crate::cluster::network::peer_message::{GatewayEffect, PeerMessage};
use crate::cluster::replicas::payload_cache::MessageGroupPayloads;
use crate::cluster::{Cluster, disk_owner};
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::Severity;
use crate::leaders::Leaders;
use crate::leaders::announce_and_resend::reply_not_leader;
use crate::leaders::entry_builder::{CommandKinds, PendingEntry};
use crate::leaders::pending_settings::PendingSettings;
use crate::leaders::proposal_linger::{LingerInputs, LingerReason};

/// The most payload bytes of a group that may wait until the replica host, which runs this member's Raft groups,
/// accepts them. Further batches are dropped, and their gateways send them again.
const REFUSED_BYTES: usize = 32 << 20;
/// As [`REFUSED_BYTES`], for all groups together.
const ALL_REFUSED_BYTES: usize = 128 << 20;

#[derive(Default)]
pub(crate) struct LedRaftGroup {
    /// Whether the group's queues were compared with fresh metadata. Only then are commands of gateways accepted.
    adopted: bool,
    /// The commands for the next entry. `None` if there are none, to save memory in thousands of groups.
    entry: Option<PendingEntry>,
    /// See [`LingerInputs::flowing_at`].
    flowing_at: Option<Instant>,
    /// What the last proposed entry had, and when the group last applied one.
    last: CommandKinds,
    applied_at: Instant,
    /// The index of the last proposed entry, until it is applied.
    in_flight: Option<u64>,
    /// The same for the last one with [`CommandKinds::changes_queues`]; `u64::MAX` while it has no index yet.
    change_in_flight: Option<u64>,
    /// One entry at a time is a sample of the commit latency.
    timed: Option<TimedEntry>,
    /// Payloads that the replica host could not accept yet.
    refused: VecDeque<Bytes>,
    refused_bytes: usize,
    pub(super) pending_settings: PendingSettings,
}

struct TimedEntry {
    index: u64,
    proposed_at: Instant,
}

#[derive(Default)]
pub(crate) struct Leaderships {
    pub(crate) led: BTreeMap<RaftGroupId, LedRaftGroup>,
    dirty: Vec<RaftGroupId>,
    /// Groups with payloads that the replica host could not accept yet, and perhaps some groups without.
    refused: BTreeSet<RaftGroupId>,
    /// The bytes of all these payloads at the last tick.
    all_refused_bytes: usize,
    /// Groups that wait for fresh metadata before they accept commands.
    unadopted: BTreeSet<RaftGroupId>,
    /// Groups whose boots must be compared with the metadata, once the metadata are fresh enough.
    unswept: BTreeMap<RaftGroupId, UnsweptBoots>,
    /// No group in `unswept` has waited since before this time.
    unswept_since: Instant,
    /// Groups that this member has begun to lead in this round.
    updates: Vec<RaftGroupId>,
    /// The payload that was read last. The next delivery is usually in the same one.
    pub(crate) last_payload: Option<(RaftGroupId, u64, Bytes)>,
    pub(crate) message_group_payloads: MessageGroupPayloads,
}

/// The boots that a group knew at the time `since`. Every one of these boots that still runs is in any metadata that
/// are at least as fresh. A boot that the group learned of later may be missing there.
struct UnsweptBoots {
    since: Instant,
    boots: BTreeSet<BootId>,
}

impl LedRaftGroup {
    fn entry(&mut self) -> &mut PendingEntry {
        self.entry.get_or_insert_default()
    }

    /// Lets `push` add commands to the next entry, and keeps `flowing_at` up to date.
    fn add<T>(&mut self, now: Instant, push: impl FnOnce(&mut PendingEntry) -> T) -> T {
        let before = self.entry().kinds().publishes;
        let pushed = push(self.entry());
        if self.entry().kinds().publishes > before && (self.in_flight.is_some() || self.flowing_at.is_some()) {
            self.flowing_at = Some(now);
        }
        pushed
    }
}

impl Leaderships {
    pub(crate) fn no_longer(&mut self, group: RaftGroupId) {
        self.led.remove(&group);
        self.unadopted.remove(&group);
        self.unswept.remove(&group);
    }

    /// Drops the cached payload, to free memory. This is also necessary when the transient queues are dropped, because
    /// the indexes of their payloads begin again.
    pub(crate) fn forget_payload(&mut self) {
        (self.last_payload, self.message_group_payloads) = Default::default();
    }

    /// Tells whether the group accepts commands of gateways.
    pub(super) fn is_adopted(&self, group: RaftGroupId) -> bool {
        self.led.get(&group).is_some_and(|leading| leading.adopted)
    }

    /// Whether the group has commands that it has not applied yet.
    pub(super) fn is_proposing(&self, group: RaftGroupId) -> bool {
        self.led.get(&group).is_some_and(|leading| leading.entry.is_some() || leading.in_flight.is_some())
    }

    /// Whether those commands may delete a queue, or change its consumers or settings.
    pub(super) fn is_changing_queues(&self, group: RaftGroupId) -> bool {
        self.led.get(&group).is_some_and(|leading| {
            leading.change_in_flight.is_some() || leading.entry.as_ref().is_some_and(|it| it.kinds().changes_queues)
        })
    }

    pub(super) fn take_updates(&mut self) -> Vec<RaftGroupId> {
        std::mem::take(&mut self.updates)
    }

    /// The bytes of all payloads that wait for the replica host.
    fn refused_bytes(&self) -> usize {
        let waiting = self.refused.iter().filter_map(|group| self.led.get(group));
        waiting.map(|leading| leading.refused_bytes).sum()
    }
}

impl Cx {
    fn malformed(&mut self, group: RaftGroupId, from: MemberId, error: &DecodeError) {
        self.event_about((group, from), Severity::Error, format!("the member sent a malformed batch: {error}"));
    }
}

impl Leaders {
    /// Accepts a batch of this member's own sessions.
    pub(crate) fn take_own_commands(
        &mut self,
        group: RaftGroupId,
        batch: Batch<QueueCommand>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if self.awaits_lease(group, &batch, cluster) {
            return;
        }
        if cluster.local.transient_group() == group {
            return self.transient_batch(&batch);
        }
        let content_bytes = || batch.commands.iter().map(|command| command.disk_effect().bytes()).sum();
        if self.leaderships.led.get(&group).is_some_and(|leading| leading.adopted)
            && !self.takes_no_more(group)
            && disk_owner::accept_entry(group, content_bytes, cluster)
        {
            self.propose_paced_changes(group, cluster, cx);
            self.collect(group, batch, cluster, cx);
        }
    }

    fn collect(&mut self, group: RaftGroupId, batch: Batch<QueueCommand>, cluster: &mut Cluster, cx: &mut Cx) {
        if let Some(leading) = self.leaderships.led.get_mut(&group) {
            leading.add(cx.now, |entry| entry.push(batch));
            self.leaderships.dirty.push(group);
            self.bound_entry(group, cluster, cx);
        }
    }

    /// Tells whether new batches are dropped, because too many payloads wait for the replica host. Their gateways send
    /// them again.
    fn takes_no_more(&self, group: RaftGroupId) -> bool {
        let waiting = self.leaderships.led.get(&group).map_or(0, |leading| leading.refused_bytes);
        waiting >= REFUSED_BYTES || (waiting > 0 && self.leaderships.all_refused_bytes >= ALL_REFUSED_BYTES)
    }

    /// Accepts a batch of this member's own requests to the metadata.
    pub(crate) fn take_own_meta_commands(&mut self, batch: &Batch<MetaCommand>) {
        if let Some(leading) = self.leaderships.led.get_mut(&RaftGroupId::META) {
            leading.entry().push_for_metadata(batch.into());
            self.leaderships.dirty.push(RaftGroupId::META);
        }
    }

    /// Proposes commands of the leader itself. They are idempotent and not numbered.
    pub(crate) fn propose_own(
        &mut self,
        group: RaftGroupId,
        commands: Vec<QueueCommand>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        if commands.is_empty() {
            return;
        }
        self.reconcile_if_behind(group, cluster, cx);
        if let Some(leading) = self.leaderships.led.get_mut(&group) {
            invariant!(
                commands.iter().all(|it| it.disk_effect().bytes() == 0),
                "content is proposed apart, and charged"
            );
            commands.iter().for_each(|command| leading.pending_settings.record(command));
            self.collect(group, Batch { origin: None, commands }, cluster, cx);
        }
    }

    /// Proposes a large command of the leader in an entry of its own, which then lives no longer than the command's
    /// messages.
    pub(super) fn propose_alone(
        &mut self,
        group: RaftGroupId,
        command: QueueCommand,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.propose_apart(group, vec![command], cluster, cx);
    }

    /// The same for several commands, which share the entry.
    pub(super) fn propose_apart(
        &mut self,
        group: RaftGroupId,
        commands: Vec<QueueCommand>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.reconcile_if_behind(group, cluster, cx);
        self.propose_entry(group, cluster, cx);
        let Some(leading) = self.leaderships.led.get_mut(&group) else { return };
        commands.iter().for_each(|command| disk_owner::charge(group, command.disk_effect(), cluster));
        leading.entry().push(Batch { origin: None, commands });
        self.propose_entry(group, cluster, cx);
    }

    fn bound_entry(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let full = |entry: &PendingEntry| entry.len() >= MAX_BATCH_BYTES;
        if self.leaderships.led.get(&group).is_some_and(|leading| leading.entry.as_ref().is_some_and(full)) {
            self.propose_entry(group, cluster, cx);
        }
    }

    /// Proposes the commands of this round, except those that can wait. Returns true if there were any.
    pub(crate) fn propose_entries(&mut self, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        let (dirty, mut waits) = (std::mem::take(&mut self.leaderships.dirty), std::mem::take(&mut self.linger));
        let write_time = cluster.replicas.hosts().map(|host| host.usual_write_time()).unwrap_or_default();
        let due = waits.due(dirty, cx.now, write_time, |group| {
            self.linger_inputs(group, cluster).map_or(LingerReason::Nothing, |it| it.wait(cx.now))
        });
        self.linger = waits;
        due.iter().for_each(|group| self.propose_entry(*group, cluster, cx));
        !due.is_empty()
    }

    /// `None` if the group is not a queue's, or has no new commands.
    fn linger_inputs(&self, group: RaftGroupId, cluster: &Cluster) -> Option<LingerInputs> {
        let (leading, host) = (self.leaderships.led.get(&group)?, cluster.replicas.hosts()?);
        Some(LingerInputs {
            next: leading.entry.as_ref()?.kinds(),
            last: leading.last,
            is_writing: host.is_writing(group),
            has_ready: self.queue_machine(group, cluster)?.queues().any(|(_, queue)| queue.ready > 0),
            applied_at: leading.applied_at,
            flowing_at: leading.flowing_at,
            write_time: host.usual_write_time(),
        })
    }

    /// When the entries that wait must be proposed, or searches and jobs go on.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.linger
            .until()
            .into_iter()
            .chain(self.searches.next_deadline())
            .chain(self.jobs.has_due().then(|| self.searches.budget.refills_at()))
            .chain(self.dead_letters.next_deadline())
            .min()
    }

    fn propose_entry(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        if group != RaftGroupId::META && !cluster.time.clocks().were_compared() {
            return; // The entry is proposed when the group begins to serve.
        }
        let stamp = self.stamp(group, cluster, cx);
        let clock = self.clock_for_jump(group, stamp, cluster, cx);
        let settings = self.settings_before_expiry(group, stamp, cluster);
        let Some(leading) = self.leaderships.led.get_mut(&group) else { return };
        if let Some(mut entry) = leading.entry.take().filter(|entry| !entry.is_empty()) {
            if let Some(clock) = clock {
                entry.push(Batch { origin: None, commands: vec![clock] });
            }
            (leading.last, leading.flowing_at) = (entry.kinds(), None);
            if leading.last.changes_queues {
                leading.change_in_flight = Some(u64::MAX);
            }
            let last_fallback_time =
                self.fallback_clocks.end(group, stamp, cx).map(|last| (PendingEntry::default(), last));
            let settings = settings.map(|(batch, early)| (PendingEntry::of(batch), early));
            for (entry, stamp) in settings.into_iter().chain(last_fallback_time).chain([(entry, stamp)]) {
                let payload = entry.finish(stamp.to_bits());
                leading.refused_bytes += payload.len();
                leading.refused.push_back(payload);
            }
        }
        self.propose_refused(group, cluster, cx);
    }

    /// Proposes waiting payloads in order, until the replica host accepts no more.
    fn propose_refused(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let Some(host) = cluster.replicas.hosts_mut() else { return };
        let Some(leading) = self.leaderships.led.get_mut(&group) else { return };
        while let Some(payload) = leading.refused.pop_front() {
            match host.propose(group, payload.clone()) {
                Ok(proposal) => {
                    leading.in_flight = Some(proposal.index);
                    leading.timed.get_or_insert(TimedEntry { index: proposal.index, proposed_at: cx.now });
                    leading.refused_bytes -= payload.len();
                    cx.metrics.proposals += 1;
                }
                Err(ProposeError::Busy) => {
                    leading.refused.push_front(payload);
                    self.leaderships.refused.insert(group);
                    return;
                }
                Err(_) => {
                    // This member leads no more. The gateways send their commands to the next leader.
                    leading.refused.clear();
                    leading.refused_bytes = 0;
                    return;
                }
            }
        }
        leading.change_in_flight = leading.change_in_flight.min(leading.in_flight);
        invariant!(leading.refused_bytes == 0, "only waiting payloads count as refused bytes");
    }

    /// Proposes the payloads again that the replica host could not accept.
    pub(crate) fn retry_proposals(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        self.leaderships.all_refused_bytes = self.leaderships.refused_bytes();
        for group in std::mem::take(&mut self.leaderships.refused) {
            self.propose_refused(group, cluster, cx);
        }
    }

    /// Ends a boot again if the group has applied commands of it after its end. Consumers that these commands created
    /// must end too.
    fn end_late_runs(&mut self, group: RaftGroupId, effects: &[AnyEffect], cluster: &mut Cluster, cx: &mut Cx) {
        let Some(meta) = cluster.metadata() else { return };
        let ended = effects.iter().filter_map(|effect| match effect {
            AnyEffect::Queue(QueueEffect::Confirm { boot, .. }) => meta.has_ended(*boot).then_some(*boot),
            _ => None,
        });
        let commands = ended.map(|boot| QueueCommand::BootEnded { boot }).collect();
        self.propose_own(group, commands, cluster, cx);
    }

    pub(crate) fn no_longer_leads(&mut self, group: RaftGroupId, cluster: &mut Cluster) {
        cluster.leaders.stop_leading(group);
        self.leaderships.no_longer(group);
        self.deadlines.forget(group);
        self.searches.forget(group);
        self.jobs.forget(group);
        self.repacking.forget(group);
        self.packing.forget(group);
        self.fallback_clocks.forget(group);
        self.copies.stop_leading(group);
    }

    /// Records which boots the group knows now. They are compared with the metadata once the metadata are at least as
    /// fresh as this record.
    fn sweep_boots_of(&mut self, group: RaftGroupId, cluster: &Cluster, cx: &Cx) {
        let boots = self.queue_machine(group, cluster).map(|machine| machine.boots()).unwrap_or_default();
        self.leaderships.unswept.insert(group, UnsweptBoots { since: cx.now, boots });
    }

    /// Compares every group led here with the metadata again, because this member may have missed changes.
    pub(crate) fn adopt_again(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let led = cluster.leaders.led_here().filter(|group| *group != RaftGroupId::META);
        let led: Vec<RaftGroupId> = led.collect();
        for group in led {
            self.adopt_queues(group, cluster, cx);
            self.sweep_boots_of(group, cluster, cx);
        }
    }

    /// Brings a group that is led here in line with the metadata: raises its machine version, creates missing queues,
    /// and updates their settings. Queues that the group has deleted are removed from the metadata.
    fn adopt_queues(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        let commands = self.commands_of_new_leader(group, cluster);
        let Some(machine) = self.queue_machine(group, cluster) else { return };
        let deleted = machine.state_enter().into_iter().filter_map(|effect| match effect {
            QueueEffect::QueueDeleted { queue } => Some(queue),
            _ => None,
        });
        let deleted: Vec<QueueId> = deleted.collect();
        self.report_rewinds(group, cluster, cx);
        if self.has_lease {
            self.behind.remove(&group);
        }
        self.propose_from_metadata(group, commands, cluster, cx);
        for queue in deleted {
            cluster.forget_deleted_queue(queue);
        }
    }

    /// Ends the boots that the group knows and that have ended according to the metadata. A boot is registered before
    /// it sends any command, so a missing boot has ended. This is only true if the metadata are at least as fresh as
    /// the list of `known` boots.
    fn end_unknown_runs(&mut self, group: RaftGroupId, known: &BTreeSet<BootId>, cluster: &Cluster, cx: &Cx) {
        let Some(machine) = self.queue_machine(group, cluster) else { return };
        let unknown = machine.boots().into_iter().filter(|boot| cluster.replicas.boot_has_ended(*boot));
        let (ended, newer): (Vec<BootId>, Vec<BootId>) = unknown.partition(|boot| known.contains(boot));
        ended.into_iter().for_each(|boot| self.schedule_boot_end(group, boot));
        if !newer.is_empty() {
            self.sweep_boots_of(group, cluster, cx);
        }
    }

    /// Proposes the end of a boot to every group led here that knows it.
    pub(crate) fn propose_boot_ended(&mut self, boot: BootId, cluster: &mut Cluster, cx: &mut Cx) {
        let groups: Vec<RaftGroupId> = cluster.leaders.led_here().collect();
        for group in groups {
            if self.queue_machine(group, cluster).is_some_and(|machine| machine.boots().contains(&boot)) {
                self.schedule_boot_end(group, boot);
            }
        }
        self.send_ended_boots(cluster, cx);
        self.transient_boot_ended(boot);
    }

    /// The machine of a queue group with a replica here, or of the transient queues.
    pub(crate) fn queue_machine<'a>(&'a self, group: RaftGroupId, cluster: &'a Cluster) -> Option<&'a QueueMachine> {
        if group == cluster.local.transient_group() {
            return Some(self.transient.machine());
        }
        cluster.replicas.hosts()?.machine(group).and_then(AnyMachine::queue)
    }

    pub(crate) fn count_leaders(&self, metrics: &mut Metrics, cluster: &Cluster) {
        metrics.transient_bytes = self.transient.held_bytes() as u64;
        metrics.dead_letters_waiting = self.dead_letters_waiting(cluster);
        let groups = cluster.leaders.led_here().chain([cluster.local.transient_group()]);
        let machines = groups.filter_map(|group| self.queue_machine(group, cluster));
        for (machine, (queue, stats)) in machines.flat_map(|machine| machine.queues().map(move |it| (machine, it))) {
            metrics.queues_paused += u64::from(machine.paused_since_ms(queue).is_some());
            metrics.queues_rate_limited += u64::from(machine.delivery_rate(queue).is_some());
            let (ready_bytes, unacked_bytes) = machine.body_bytes(queue);
            metrics.ready_body_bytes += ready_bytes;
            metrics.unacked_body_bytes += unacked_bytes;
            metrics.queue_consumers += stats.consumers;
            metrics.queues += 1;
            metrics.messages_ready += stats.ready;
            let waits_for_consumer = stats.consumers == 0 && machine.stream(queue).is_none();
            metrics.messages_without_consumer += if waits_for_consumer { stats.ready } else { 0 };
            metrics.messages_unacked += stats.unacked;
        }
    }

    pub(crate) fn end_round(&mut self) {
        self.push_budget.end_round();
        self.reads.end_round();
        self.dead_letters.end_round();
    }

    pub(crate) fn forget_payload(&mut self) {
        self.leaderships.forget_payload();
    }

    /// Adds a gateway's batch to the group's next entry. A batch for the metadata that comes from no gateway is a plan
    /// for the recovery of queues. It is not added, and the result is then true.
    #[must_use]
    pub(crate) fn take_commands(
        &mut self,
        group: RaftGroupId,
        from: MemberId,
        batch: &Bytes,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        let is_transient = cluster.local.transient_group() == group;
        if !is_transient && !cluster.leaders.leads(group) {
            cluster.network.send(from, reply_not_leader(group, cluster), cx);
            return false;
        }
        // The boot that sent the batch. That member may have a new boot by now.
        match Origin::of(batch).map(|origin| origin.map(|origin| origin.boot)) {
            Err(error) => cx.malformed(group, from, &error),
            Ok(Some(boot)) if cluster.metadata().is_some_and(|meta| meta.has_ended(boot)) => {
                let effect = GatewayEffect { effect: QueueEffect::Ended { boot }, content: None, copies: 0 };
                cluster.network.send(from, PeerMessage::QueueEffect { group, effect }, cx);
            }
            Ok(_) if self.encoded_awaits_lease(group, batch, cluster) => {}
            Ok(_) if is_transient => self.transient_encoded(batch, cx),
            Ok(None) if group == RaftGroupId::META => return true,
            Ok(_) => self.push_encoded(group, from, batch, cluster, cx),
        }
        false
    }

    fn push_encoded(&mut self, group: RaftGroupId, from: MemberId, batch: &Bytes, cluster: &mut Cluster, cx: &mut Cx) {
        invariant!(cluster.leaders.leads(group), "only a group's leader collects commands");
        self.propose_paced_changes(group, cluster, cx);
        let content_bytes = || {
            let mut bytes = 0;
            // A malformed batch is reported below.
            let _ = CheckedBatch::of(batch, |command: &QueueCommand| bytes += command.disk_effect().bytes());
            bytes
        };
        if self.takes_no_more(group)
            || group != RaftGroupId::META && !disk_owner::accept_entry(group, content_bytes, cluster)
        {
            return;
        }
        let Some(leading) = self.leaderships.led.get_mut(&group).filter(|leading| leading.adopted) else {
            return;
        };
        let pushed = if group == RaftGroupId::META {
            CheckedBatch::of::<MetaCommand>(batch, |_| ()).map(|batch| leading.entry().push_for_metadata(batch))
        } else {
            leading.add(cx.now, |entry| entry.push_encoded(batch))
        };
        if let Err(error) = pushed {
            return cx.malformed(group, from, &error);
        }
        self.leaderships.dirty.push(group);
        self.bound_entry(group, cluster, cx);
    }

    /// Called when the replica of a queue's group has applied an entry. If this member leads the group, it sends the
    /// effects to the gateways.
    pub(crate) fn applied(
        &mut self,
        group: RaftGroupId,
        index: u64,
        leading: bool,
        effects: Vec<AnyEffect>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        invariant!(group != RaftGroupId::META, "the effects of the metadata wait for leases, and do not pass here");
        if !cluster.leaders.leads(group) {
            return self.begin_follower_pack(group, cluster, cx);
        }
        if let Some(leading) = self.leaderships.led.get_mut(&group) {
            leading.applied_at = cx.now;
            leading.in_flight.take_if(|proposed| *proposed <= index);
            leading.change_in_flight.take_if(|proposed| *proposed <= index);
            if leading.entry.is_none() && leading.refused.is_empty() && leading.in_flight.is_none() {
                leading.pending_settings = PendingSettings::default();
            }
            if let Some(timed) = leading.timed.take_if(|timed| timed.index <= index) {
                cx.commit_latency.observe(cx.now.since(timed.proposed_at), cx.now);
            }
        } else {
            impossible!("each group that is led here has the state of a leader");
        }
        self.end_late_runs(group, &effects, cluster, cx);
        if !leading {
            return;
        }
        let waits = cluster.effect_barrier.holds_back(group, cx.now);
        for effect in effects {
            match effect {
                AnyEffect::Queue(effect) if waits => cluster.effect_barrier.hold_back(group, index, effect),
                AnyEffect::Queue(effect) => self.route_effect(group, index, effect, cluster, cx),
                AnyEffect::Meta(_) => {}
            }
        }
    }

    /// Forgets what belongs to the group's last term.
    pub(crate) fn end_term(&mut self, group: RaftGroupId, cluster: &mut Cluster) {
        self.copies.stop_leading(group);
        cluster.effect_barrier.forget(group);
        self.reads.forget(group);
        self.searches.forget(group);
        self.jobs.forget(group);
        self.follower_packs.forget(group);
        self.repacking.forget(group);
        self.packing.forget(group);
        self.fallback_clocks.forget(group);
    }

    pub(crate) fn begin_to_lead(&mut self, group: RaftGroupId, term: u64, cluster: &mut Cluster) {
        invariant!(group != cluster.local.transient_group(), "transient queues elect no leader");
        self.leaderships.led.insert(group, LedRaftGroup::default());
        cluster.leaders.begin_leading(group, term);
    }

    /// Makes a queue's group that is newly led here wait until it is compared with fresh metadata.
    pub(crate) fn await_adoption(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) {
        invariant!(!self.leaderships.is_adopted(group), "a new leader accepts no commands before it adopts its group");
        self.leaderships.unadopted.insert(group);
        self.behind.insert(group);
        self.sweep_boots_of(group, cluster, cx);
        self.watch_copies(group, cluster, cx);
    }

    /// Returns the groups that wait to be adopted, or `None` if there is nothing to compare with the metadata now.
    pub(crate) fn take_unadopted(&mut self, cluster: &Cluster, cx: &Cx) -> Option<BTreeSet<RaftGroupId>> {
        let waits = !self.leaderships.unadopted.is_empty() || !self.leaderships.unswept.is_empty();
        (waits && cluster.lease_fresh(cx) && cluster.time.clocks().were_compared())
            .then(|| std::mem::take(&mut self.leaderships.unadopted))
    }

    /// Compares a group's queues with the metadata. Returns true if the group may now be served.
    pub(crate) fn adopt(&mut self, group: RaftGroupId, cluster: &mut Cluster, cx: &mut Cx) -> bool {
        invariant!(cluster.time.clocks().were_compared(), "a queue is served only after the clocks were compared");
        invariant!(cluster.lease_fresh(cx), "a group is compared only with fresh metadata");
        if cluster.replicas.is_of_earlier_incarnation(group) {
            return false; // The group began a new incarnation while this leader was away.
        }
        if !cluster.freshness.lease_fresh_for(group, cx) {
            self.leaderships.unadopted.insert(group);
            return false; // It is not decided yet whether the group begins a new incarnation.
        }
        self.adopt_queues(group, cluster, cx);
        true
    }

    /// Begins to accept commands of gateways for the group. Returns false if the group is not led here.
    pub(crate) fn accept_commands(&mut self, group: RaftGroupId) -> bool {
        let Some(leading) = self.leaderships.led.get_mut(&group) else { return false };
        leading.adopted = true;
        self.leaderships.updates.push(group);
        self.leaderships.dirty.push(group);
        true
    }

    /// Takes up the deadlines, the packing and the dead letters that the group's last leader has left.
    pub(crate) fn take_over_work(&mut self, group: RaftGroupId, cluster: &Cluster) {
        self.watch_deadline(group, cluster);
        self.take_over_packing(group, cluster);
        self.take_over_searches(group, cluster);
        self.take_over_jobs(group, cluster);
        if self.queue_machine(group, cluster).is_some_and(|machine| machine.dead_letter_count() > 0) {
            self.dead_letters.schedule_check(group);
        }
    }

    /// Ends the boots that groups know and the metadata do not, where the metadata are fresh enough to tell.
    pub(crate) fn sweep_boots(&mut self, cluster: &mut Cluster, cx: &mut Cx) {
        let (now, applied) = (cx.now, cluster.freshness.applied());
        if !cluster.freshness.lease().fresh_since(self.leaderships.unswept_since, now, applied) {
            return;
        }
        let unswept = std::mem::take(&mut self.leaderships.unswept);
        let (ready, waiting): (BTreeMap<_, _>, BTreeMap<_, _>) =
            unswept.into_iter().partition(|(_, of)| cluster.freshness.lease().fresh_since(of.since, now, applied));
        self.leaderships.unswept_since = waiting.values().map(|of| of.since).min().unwrap_or(now);
        self.leaderships.unswept = waiting;
        for (group, known) in ready {
            self.end_unknown_runs(group, &known.boots, cluster, cx);
        }
        self.send_ended_boots(cluster, cx);
    }
}
