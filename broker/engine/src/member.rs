//! The top-level state machine of a broker member, which passes each input to the module that handles it and does no
//! I/O.
//!
//! It also runs the modules' work for each event loop iteration (*round*) and timer tick.

mod background_work_limit;
pub(crate) mod bytes_sent_to_peers;
mod delivery_by_reference;
mod input_budget;
mod isolated_clients;
mod leadership;
pub(crate) mod lease_test_hooks;
mod listener_dispatch;
mod metadata_changes;
mod peer_message_dispatch;
mod replica_outputs;
mod replica_reconciliation;
mod response_dispatch;
mod shovel_dispatch;
mod stop_or_resume_serving;
mod stream_read_dispatch;

use holdfast_journal::{AnyReader, EntryReader, Recovered};
use holdfast_machines::Machine;
use holdfast_machines::ids::{BootId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::admin::queue_and_policy_reports::queues_lacking_replicas;
use crate::admin::requests::AdminState;
use crate::backup_recovery::BackupRecovery;
use crate::backup_recovery::in_place_restore::InPlaceRestore;
use crate::clients::Clients;
use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::external_or_internal::Caller;
use crate::clients::connections::hold_reasons;
use crate::clients::dispatch::resume_throttled_connections::tick_quotas;
use crate::cluster::member_identity::{Identity, IdentityError, MemberUuid};
use crate::cluster::membership::configured_compatibility::CompatibilityRecorder;
use crate::cluster::membership::local_identity::AfterIdentity;
use crate::cluster::metadata::freshness_leases::LEASE;
use crate::cluster::metadata::peer_leases;
use crate::cluster::replicas::worker_sharding::Hosts;
use crate::cluster::replicas::workers::WorkerPool;
use crate::cluster::transient_overdraft::TransientOverdraft;
use crate::cluster::{Cluster, disk_owner};
use crate::cx::config::MemberConfig;
use crate::cx::metrics::Metrics;
use crate::cx::{Cx, TICK};
use crate::findings::Findings;
use crate::io::{ConnId, Input, Output};
use crate::kafka::Kafka;
use crate::leaders::Leaders;
use crate::leaders::dead_letters::DeadLetterPublisher;
use crate::leaders::jobs::JobRunner;
use crate::leaders::topic_compaction::clean;
use crate::log_subject::{Subject, SubjectNames};
use crate::placement::Placer;
use crate::shovels::Shovels;
pub use input_budget::{InputBudget, ROUND_BYTES};

/// A tick that is this late means that the process was paused.
const PAUSED: Duration = Duration::from_millis(300);
/// Shorter delays of a tick are usual while clients have much to do.
const LATE: Duration = Duration::from_millis(20);
/// After a burst, the member keeps capacity for this many outputs and messages to itself.
const KEPT_ITEMS: usize = 512;
/// How long a stopping member tries to hand its leaderships over, and to store what waits for quotas.
const DRAIN_FOR: Duration = Duration::from_secs(5);
/// How long clients have to answer the close of their connections, and queues to store their last commands.
const CLOSE_FOR: Duration = Duration::from_secs(1);

/// The arguments of [`Member::new`] besides the configuration.
#[derive(Debug)]
pub struct Start<R> {
    /// New at each start.
    pub boot: BootId,
    /// The UUID to use if the disk has no identity yet.
    pub new_uuid: MemberUuid,
    /// The seed of the member's random numbers.
    pub seed: u64,
    pub recovered: Recovered,
    pub reader: R,
    pub now: Instant,
    /// In milliseconds since 1970.
    pub wall_ms: u64,
}

/// The phases of an orderly stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShutdownPhase {
    /// Leaderships are being handed over, links stop, and what waits for a quota is stored.
    Draining {
        until: Instant,
        flush_until: Instant,
    },
    /// Clients were told to close.
    Closing {
        until: Instant,
    },
    Done,
}

/// One member of a cluster, as a deterministic object. [`crate::io`] explains how to drive it.
pub struct Member {
    pub(crate) cx: Cx,
    pub(crate) cluster: Cluster,
    pub(crate) clients: Clients,
    pub(crate) leaders: Leaders,
    pub(crate) placement: Placer,
    pub(crate) admin: AdminState,
    pub(crate) backup_recovery: BackupRecovery,
    pub(crate) shovels: Shovels,
    pub(crate) kafka: Kafka,
    pub(crate) findings: Findings,
    next_tick: Instant,
    stopping: Option<ShutdownPhase>,
}

impl Member {
    /// Starts a member from the contents of its disk.
    ///
    /// # Errors
    /// Fails if the identity record cannot be read, or if it belongs to a member whose log is gone.
    pub fn new<R: EntryReader>(config: MemberConfig, start: Start<R>) -> Result<Self, IdentityError> {
        let Start { boot, new_uuid, seed, recovered, reader, now, wall_ms } = start;
        Self::start(config, Start { boot, new_uuid, seed, recovered, reader: AnyReader::new(reader), now, wall_ms })
    }

    fn start(config: MemberConfig, start: Start<AnyReader>) -> Result<Self, IdentityError> {
        let Start { boot, new_uuid, seed, recovered, reader, now, wall_ms } = start;
        let (identity, blank) = match &recovered.identity {
            Some(bytes) => (Identity::decode(bytes)?, false),
            None => (Identity::blank(new_uuid), true),
        };
        identity.check_log(&recovered)?;
        let mut member = Self {
            cx: Cx::new(config, seed, now, wall_ms),
            cluster: Cluster::new(identity, boot, recovered.sequence, reader, now),
            clients: Clients::default(),
            leaders: Leaders::default(),
            placement: Placer::default(),
            admin: AdminState::default(),
            backup_recovery: BackupRecovery::of(boot),
            shovels: Shovels::default(),
            kafka: Kafka::default(),
            findings: Findings::default(),
            next_tick: now,
            stopping: None,
        };
        member.cluster.local.identity_mut().forgetful |= recovered.forgetful;
        if blank || recovered.forgetful {
            member.cluster.write_identity(AfterIdentity::Nothing, &mut member.cx);
        }
        member.placement.restore(recovered, &mut member.cluster, &mut member.cx);
        Ok(member)
    }

    /// Lets the worker pool run the work of the replicas, for example on several threads. Without one, the calling
    /// thread does it.
    #[must_use]
    pub fn with_worker_pool(mut self, pool: Box<dyn WorkerPool + Send>) -> Self {
        self.cluster.replicas.set_worker_pool(pool);
        self
    }

    /// Changes the configuration. A lower limit on connections or queues applies only to new ones.
    pub fn reconfigure(&mut self, live: crate::cx::config::LiveConfig) {
        self.cx.config.set_live(live);
        self.shovels.budget_changed();
        if let Some(hosts) = self.cluster.replicas.hosts_mut() {
            hosts.set_limits(&self.cx.config.replication);
        }
    }

    /// `now` must not go back from call to call. `wall_ms` may jump, because replication and leases do not depend on
    /// it. Messages and queues expire by the time that the members agree on, and the holds of backups by `wall_ms`.
    pub fn handle(&mut self, now: Instant, wall_ms: u64, input: Input) {
        let stood_still = now.since(self.cx.now) >= LEASE;
        self.cx.now = self.cx.now.max(now);
        (self.cx.wall_ms, self.cx.wall_read) = (wall_ms, now);
        self.leaders.follow_lease(&self.cluster, &self.cx);
        if stood_still {
            self.clients.commands.requeue_held(&mut self.clients.connections, &mut self.cluster);
        }
        if let Some(input) = self.clients.logins.admission.pass(input, &mut self.cx) {
            self.dispatch(input);
        }
    }

    /// How much the next round may take from clients.
    pub fn input_budget(&self) -> InputBudget {
        // Twice, because the work for a byte differs far more than that for a login.
        InputBudget::of_bytes(self.cx.window.scale(self.cx.window.scale(ROUND_BYTES)))
    }

    /// Call this before a round with the time that the member itself adds to a client's round trip: outputs wait until
    /// their round ends, and inputs until theirs begins. Consumers are not taken for slow because of it.
    pub fn set_client_delay(&mut self, delay: Duration) {
        self.cx.client_delay = delay;
    }

    fn dispatch(&mut self, input: Input) {
        match input {
            Input::ClientConnected { conn, peer, tls_subject, plain_port } => {
                let endpoint = Endpoint::new(Caller::Network, peer, plain_port, &self.cx);
                self.clients.connections.client_connected(conn, endpoint, tls_subject, &self.cluster, &mut self.cx);
                listener_dispatch::close_if_stopping(self, conn);
            }
            Input::InProcessConnected { conn, client } => listener_dispatch::connected_in_process(self, conn, *client),
            Input::ClientSocket { conn, details } => self.clients.connections.client_socket(conn, details),
            Input::ListenerConnected { conn, client } => listener_dispatch::connected(self, conn, *client),
            Input::ClientBytes { conn, bytes } if isolated_clients::refuses(self, conn, &bytes) => {}
            Input::ClientBytes { conn, bytes } if self.kafka.has(conn) => {
                self.kafka.received(conn, bytes, &mut self.clients, &self.cx)
            }
            Input::ClientBytes { conn, bytes } => {
                self.clients.publishers.quotas.expect_input(conn, &mut self.clients.connections);
                self.clients.connections.client_bytes(conn, bytes, &self.cx)
            }
            Input::ClientWritten { conn, total } => {
                self.kafka.written(conn, &self.clients, &self.cx);
                self.clients.client_written(conn, total, &mut self.cluster, &mut self.cx)
            }
            Input::ClientClosed { conn } if self.kafka.has(conn) => self.kafka.hung_up(conn),
            Input::ClientClosed { conn } => self.clients.client_hung_up(conn, &mut self.cluster, &mut self.cx),
            Input::LinkUp { link, origin } => self.cluster.link_up(link, origin, &mut self.cx),
            Input::LinkFrame { link, bytes } => self.link_frame(link, bytes),
            Input::LinkDown { link, .. } => self.cluster.link_down(link, &self.cx),
            Input::DialRefused { address } => self.cluster.isolation.dial_refused(address, self.cx.now),
            Input::Remote(event) => self.shovels.handle_remote_event(event, &self.cx),
            Input::Written(written) => {
                let batch = written.batch;
                self.cluster.duplicates.disk_advanced(written.sequence, &self.cluster.local);
                if let Some(host) = self.cluster.replicas.hosts_mut() {
                    host.written(written, self.cx.now);
                }
                self.cluster.identity_written(batch, &mut self.cx);
            }
            Input::Maintenance(maintenance) => self.cluster.journal_maintenance(maintenance, &mut self.cx),
            Input::Memory(memory) => {
                self.clients.connections.charges.memory_seen(memory);
                self.cx.config.budgets.memory_seen(memory, self.cluster.metadata());
                self.cluster.alarms.memory_seen(memory, &mut self.cluster.network, &mut self.cx);
            }
            Input::Process(stats) => self.cx.process = Some(stats),
            Input::Usage(usage) => {
                self.cluster.volumes.reclaimable_bytes = usage.reclaimable_bytes;
                self.cluster.volumes.live_bytes = usage.live_bytes;
                self.cluster.usage_seen(usage, &mut self.cx)
            }
            Input::WriteFailed { error } => {
                self.cx
                    .outputs
                    .push_back(Output::Exit { clean: false, reason: format!("the journal failed: {error}") });
                self.stopping = Some(ShutdownPhase::Done);
            }
            Input::Hold(event) => {
                self.backup_recovery.backup.handle_hold_result(event, &mut self.cluster, &mut self.cx)
            }
            Input::Archive(event) => self.backup_recovery.archive.handle_result(event, &mut self.cluster, &mut self.cx),
            Input::Encoded(encoded) => {
                if let Some(host) = self.cluster.replicas.hosts_mut() {
                    host.handle_encoded(encoded, self.cx.now);
                }
            }
            Input::Kafka(done) => listener_dispatch::kafka_job_done(self, done),
            Input::Read(read) if read.is_for_stream() => self.stream_payloads_read(read),
            Input::Read(read) => self.leaders.payloads_read(read, &mut self.cluster, &mut self.cx),
            Input::PasswordChecked { token, outcome } => {
                self.clients.password_checked(token, outcome, &mut self.cluster, &mut self.cx)
            }
            Input::Authorized { conn, rulings } => {
                rulings.record(self.cx.now);
                self.kafka.authorized(conn);
                self.clients.authorized(conn, &mut self.cluster, &mut self.cx);
            }
            Input::Admin { request, body } => self.admin(request, body),
            Input::JoinsOnly(clusters) => self.cluster.joining.join_only(clusters),
            Input::Shutdown => self.begin_shutdown(),
        }
    }

    /// Stops the member because the cluster has continued without its disk.
    pub(crate) fn stop_left_behind(&mut self, reason: String) {
        self.cx.outputs.push_back(Output::LeftBehind { reason });
        self.stopping = Some(ShutdownPhase::Done);
    }

    /// Ends a round of inputs: proposes one entry for each group with new commands, and sends one frame to each peer.
    pub fn flush(&mut self, now: Instant) {
        self.cx.now = self.cx.now.max(now);
        self.leaders.follow_lease(&self.cluster, &self.cx);
        for input in self.clients.logins.admission.begin_round(&mut self.cx) {
            self.dispatch(input);
        }
        self.cluster.drain_envelopes(&mut self.cx);
        self.leaders.send_ended_boots(&mut self.cluster, &mut self.cx);
        self.clients.begin_round(&mut self.cluster, &mut self.cx);
        self.shovels.begin_round();
        loop {
            let mut any = self.end_pause();
            any |= self.take_to_self();
            any |= self.drain_host();
            self.after_replay();
            self.clients.publishers.quotas.follow_metadata(
                &mut self.clients.connections.reads,
                &self.cluster,
                &self.cx,
            );
            self.cluster.begin_to_compare_clocks(&mut self.cx);
            self.adopt_groups();
            any |= self.backup_recovery.archive.flush(&mut self.cluster, &mut self.cx);
            any |= self.cluster.release_visible(&mut self.cx);
            any |= self.leaders.release_held_back(&mut self.cluster, &mut self.cx);
            any |= self.leaders.attach_proven(&mut self.cluster, &mut self.cx);
            any |= self.leaders.send_counts(&mut self.cluster, &mut self.cx);
            any |= self.leaders.release_copied(&mut self.cluster, &mut self.cx);
            self.cluster.report_applied(&mut self.cx);
            any |= self.leaders.send_stream_ends(&mut self.cluster, &mut self.cx);
            any |= self.clients.streams.serve_readers(
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.clients.consumers,
                &mut self.cluster,
                &mut self.cx,
            );
            any |= self.kafka.flush(&mut self.clients, &mut self.cluster, &mut self.cx);
            any |= self.drive_links();
            any |= self.clients.pump_clients(&mut self.cluster, &mut self.cx);
            any |= self.gather_connection_counts();
            any |= self.clients.check_all_barriers(&mut self.cluster, &mut self.cx);
            any |= self.publisher().send_dead_letters();
            any |= self.job_runner().run();
            any |= self.clients.commands.send_sequences(
                &|group| self.clients.consumers.consumes_from(group),
                &mut self.cluster,
                &mut self.cx,
            );
            any |= self.cluster.send_metadata_requests(&mut self.cx);
            any |= self.take_to_self();
            any |= self.leaders.run_searches(&mut self.cluster, &mut self.cx);
            if self.leaders.run_transient(&mut self.cluster, &mut self.cx) {
                any = true;
                self.shovels.group_applied(self.cluster.local.transient_group());
                self.take_to_self();
                self.leaders.release_transient(&mut self.cluster, &self.cx);
            }
            any |= self.leaders.propose_entries(&mut self.cluster, &mut self.cx);
            if !any {
                break;
            }
        }
        self.leaders.announce(&mut self.cluster, &mut self.cx);
        self.cluster.network.peers.flush(&mut self.cx.outputs);
        self.leaders.end_round();
        self.cluster.read_budget.end_round();
        self.cluster.network.backlog.end_round();
        self.cluster.network.compressor.end_round();
        self.clients.logins.admission.end_round(&self.clients.connections, &self.cx);
        self.clients.connections.audit.flush(&mut self.cx);
    }

    /// Does everything that is due. Call it at [`Member::next_deadline`]; earlier or later calls do no harm.
    pub fn tick(&mut self, now: Instant, wall_ms: u64) {
        self.cx.now = self.cx.now.max(now);
        (self.cx.wall_ms, self.cx.wall_read) = (wall_ms, now);
        self.leaders.follow_lease(&self.cluster, &self.cx);
        if let Some(host) = self.cluster.replicas.hosts_mut() {
            host.tick(&self.cluster.network.peers.stalled(), self.cx.now);
        }
        if self.cx.now >= self.next_tick {
            let late = self.cx.now.since(self.next_tick);
            self.cluster.slowness.sampler.ticked(late);
            self.cx.window.tick(late);
            self.tick_concurrency_limit(late);
            self.clients.logins.admission.tick(&mut self.cx);
            if late >= LATE {
                self.cx.still_ms.add(late.as_millis() as u64, wall_ms);
            }
            if late >= PAUSED {
                // The process was paused, so messages of other members may still be unread. Their silence proves
                // nothing.
                self.cluster.network.peers.reset_silence_timers(self.cx.now);
                self.cluster.isolation.restart_wait();
            }
            self.next_tick = self.cx.now + TICK;
            disk_owner::tick(self.clients.commands.bytes_under_way(), &mut self.cluster, self.cx.now);
            // Without a lease, what waits for quotas joins the held requests before any of those is refused.
            tick_quotas(&mut self.clients, self.leaders.transient_machine(), &mut self.cluster, &mut self.cx);
            if !self.cluster.lease_fresh(&self.cx) {
                self.clients.commands.requeue_held(&mut self.clients.connections, &mut self.cluster);
                self.clients.refuse_deferred(&mut self.cluster, &mut self.cx);
            }
            self.cluster.tick_peers(&mut self.cx);
            self.cluster.tick_clocks(&mut self.cx);
            self.cluster.ask_for_lease(&mut self.cx);
            self.take_to_self();
            self.cluster.tick_leases(&mut self.cx);
            peer_leases::tick(&mut self.cluster, &mut self.cx);
            self.take_to_self();
            self.reconcile_links();
            self.shovels.tick_backpressure(&self.cx);
            self.tick_service();
            isolated_clients::tick(self);
            self.clients.commands.tick_sequences(&mut self.cluster, &mut self.cx);
            self.clients.tick_counts(&mut self.cluster, &mut self.cx);
            self.clients.consumers.tick_ack_waits(
                &self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            );
            self.clients.commands.tick_congestion(&mut self.clients.connections, &self.cx);
            self.clients.commands.drop_orphaned_commands(&self.clients.connections, &self.cx);
            self.leaders.tick_copies(&mut self.cluster, &mut self.cx);
            self.leaders.tick_reads(&mut self.cluster, &mut self.cx);
            self.clients.commands.fail_overdue_publishes(&mut self.clients.connections, &self.cluster, &mut self.cx);
            self.leaders.tick_dead_letters(&self.cx);
            self.publisher().tick_closing_sessions();
            self.leaders.tick_deadlines(&mut self.cluster, &mut self.cx);
            self.leaders.tick_searches(&self.cluster, &mut self.cx);
            self.leaders.jobs.tick();
            self.leaders.tick_repacking(&self.cluster, &mut self.cx);
            self.leaders.tick_packing(&mut self.cluster, &mut self.cx);
            clean(&mut self.leaders, &mut self.cluster, &mut self.cx);
            self.kafka.tick(&mut self.clients, &mut self.cluster, &mut self.cx);
            self.clients.consumers.tick_consumers(
                &mut self.clients.connections,
                &self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            );
            self.clients.streams.tick_streams(
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            );
            self.leaders.stream_ends.tick(self.cx.now);
            self.clients.tick_charges(&mut self.cluster, &mut self.cx);
            self.clients.connections.tick_clients(&self.cx);
            self.clients.consumers.tick_shared_prefetches(
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            );
            self.clients.logins.tick_expiry(&mut self.clients.connections, &self.cluster, &mut self.cx);
            self.clients.jms_client_ids.tick(&mut self.clients.connections, &mut self.cluster, &self.cx);
            self.clients.mqtt.tick(
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &self.cx,
            );
            self.clients.mqtt.limit_backlogs(
                self.leaders.transient_machine(),
                |at| self.leaders.transient_message(at),
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &self.cx,
            );
            self.clients.stalled_subscribers.tick(
                self.leaders.transient_machine(),
                &mut self.clients.connections,
                &self.cluster,
                &mut self.cx,
            );
            self.clients.tick_hang_ups(&mut self.cluster, &mut self.cx);
            self.clients.consumer_context().tick_timeouts(&mut self.cluster, &mut self.cx);
            self.clients.publishers.tick_replies(&mut self.clients.connections, &self.cluster, &mut self.cx);
            self.clients.tick_deletions(&mut self.cluster, &mut self.cx);
            self.backup_recovery.queue_recovery.tick(&self.placement, &mut self.cluster, &mut self.cx);
            self.clients.mqtt.memory.tick(
                self.leaders.transient_machine(),
                &mut self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            );
            self.tick_alarm_causes();
            self.cluster.alarms.combine(&mut self.cluster.network, &mut self.cx);
            disk_owner::follow_reports(&mut self.cluster);
            TransientOverdraft::tick(&mut self.cluster, &self.cx);
            self.leaders.tick_transient(&mut self.cluster, &self.cx);
            self.leaders.tick_history(&self.cluster, &self.cx);
            self.cx.tick_rates();
            self.tick_findings();
            self.clients.connections.tick_flow(
                self.clients.commands.retained_bytes(),
                self.leaders.transient_machine(),
                &self.cluster,
                &mut self.cx,
            );
            self.leaders.forget_payload();
            self.clients.local_replicas.forget_payloads();
            let version = self.cluster.metadata().map(Machine::version);
            self.cluster.network.compressor.tick(version, self.cx.config.compression, self.cx.now);
            self.leaders.retry_proposals(&mut self.cluster, &mut self.cx);
            if self.cluster.maintain_membership(&mut self.cx) {
                self.placement.coordinate(&mut self.cluster, &mut self.cx);
            }
            self.admin.tick_admin(&mut self.shovels, &mut self.cluster, &mut self.cx);
            self.clients.release_deferred(&mut self.cluster, &mut self.cx);
            self.cluster.destroy_unknown_groups(&mut self.cx);
            self.reconcile_deferred_replicas();
            self.replace_damaged_replicas();
            self.placement.tick_shedding(&mut self.cluster, &self.cx);
            self.placement.tick_mover(&mut self.cluster, &mut self.cx);
            self.placement.tick_manual_sync(&mut self.cluster, &self.cx);
            self.leaders.tick_versions(&mut self.cluster, &mut self.cx);
            self.backup_recovery.backup.drive_barrier(&mut self.cluster, &mut self.cx);
            self.backup_recovery.backup.drive_sealing(&mut self.cluster, &mut self.cx);
            self.backup_recovery.archive.tick(&mut self.cluster, &mut self.cx);
            CompatibilityRecorder::tick(&mut self.cluster, &self.cx);
            self.cluster.check_ready(&mut self.cx);
            self.cluster.readiness.catch_up.tick(&self.cluster.replicas, &mut self.cx);
            self.tick_shutdown();
            self.cluster.network.shrink_to(KEPT_ITEMS);
            self.cx.outputs.shrink_to(KEPT_ITEMS);
        }
        self.flush(now);
    }

    pub fn next_deadline(&self) -> Instant {
        if self.clients.wants_round(&self.cluster, &self.cx) || !self.cluster.network.backlog.is_empty() {
            return self.cx.now;
        }
        let host = self.cluster.replicas.hosts().and_then(Hosts::next_deadline);
        host.into_iter()
            .chain(self.leaders.next_deadline())
            .chain(self.cluster.effect_barrier.paused_until())
            .chain(self.backup_recovery.archive.next_deadline())
            .chain(self.shovels.next_deadline(&self.clients, &self.cx))
            .fold(self.next_tick, Instant::min)
    }

    pub fn poll(&mut self) -> Option<Output> {
        self.cx.outputs.pop_front()
    }

    /// Call this after [`Member::flush`], just before the outputs are carried out. After a slow round or a pause of the
    /// process, messages for consumers here may already have gone to other consumers. In that case, the clients that
    /// were about to get any bytes are disconnected instead.
    pub fn outputs_leave(&mut self, now: Instant) {
        self.clients.outputs_leave(now, &mut self.cluster, &mut self.cx);
    }

    /// Whether a client has logged in and opened a virtual host.
    pub fn is_logged_in(&self, conn: ConnId) -> bool {
        self.clients.connections.is_logged_in(conn)
    }

    /// The number of queues that open channels remember as sources of messages, for tests.
    pub fn queues_read_by_clients(&self) -> usize {
        self.clients.connections.queues_read()
    }

    /// The number of sessions that each tick visits, for tests.
    pub fn awake_sessions(&self) -> usize {
        self.clients.connections.awake_sessions()
    }

    /// Only the counters of [`Member::metrics`], which cost nothing to read.
    pub fn counters(&self) -> &Metrics {
        &self.cx.metrics
    }

    pub fn identity(&self) -> &Identity {
        self.cluster.local.identity()
    }

    /// The boot id changes if the cluster declares this boot ended while the process runs.
    pub fn boot(&self) -> BootId {
        self.cluster.local.boot()
    }

    /// True from the first time that the member was ready.
    pub fn ready(&self) -> bool {
        self.cluster.readiness.was_ready()
    }

    /// For the simulator's invariants and for tests.
    pub fn host(&self) -> Option<&Hosts> {
        self.cluster.replicas.hosts()
    }

    /// The groups to which this member sends commands as a gateway. For the simulator's invariants and for tests.
    pub fn addressed_raft_groups(&self) -> impl Iterator<Item = RaftGroupId> + '_ {
        self.clients.commands.addressed_groups()
    }

    /// Returns the name that was set for the cluster, or else its id.
    pub fn cluster_name(&self) -> String {
        self.cluster.cluster_name()
    }

    /// The value that is in effect, as far as this member knows.
    pub fn rabbitmq_compatibility(&self) -> holdfast_machines::meta::RabbitmqCompatibility {
        self.cluster.rabbitmq_compatibility()
    }

    pub fn subject_names(&self, subject: Subject) -> SubjectNames {
        let queue_of = |group| {
            let meta = self.cluster.metadata()?;
            let queue = meta.queue(*meta.group(group)?.queues.first()?)?;
            Some((queue.name.to_string(), queue.vhost.to_string()))
        };
        SubjectNames {
            queue: subject.group.and_then(queue_of),
            member: subject.member.map(|member| self.cluster.member_view().name_or_number(member)),
        }
    }

    pub fn metrics(&self) -> Metrics {
        let mut metrics = self.cx.metrics;
        metrics.waiting_connections = self.clients.logins.admission.waiting_count() as u64;
        self.cluster.count_cluster(&mut metrics);
        metrics.queues_lacking_replicas = queues_lacking_replicas(self.cluster.member_view());
        metrics.commit_us = self.cx.commit_latency.mean(self.cx.now).map(|mean| mean.as_micros() as u64);
        metrics.slow = self.cluster.slowness.own_cause();
        self.cluster.time.count_clocks(&mut metrics, &self.cx);
        self.backup_recovery.archive.shipping.count(&mut metrics, &self.cx);
        self.backup_recovery.archive.coordinator.count(&mut metrics, &self.cluster, &self.cx);
        self.clients.connections.count_clients(self.clients.commands.retained_bytes(), &mut metrics);
        self.leaders.count_leaders(&mut metrics, &self.cluster);
        for (_, reason) in hold_reasons::all(&self.clients, &self.cluster, self.cx.now) {
            metrics.held_connections[reason as usize] += 1;
        }
        self.shovels.count_links(&mut metrics);
        self.count_streams(&mut metrics);
        metrics
    }

    fn publisher(&mut self) -> DeadLetterPublisher<'_> {
        let Self { leaders, clients, cluster, cx, .. } = self;
        DeadLetterPublisher { leaders, gateway: clients, cluster, cx }
    }

    pub(crate) fn job_runner(&mut self) -> JobRunner<'_> {
        let Self { leaders, clients, cluster, cx, .. } = self;
        JobRunner { leaders, gateway: clients, cluster, cx }
    }

    pub(crate) fn in_place(&mut self) -> InPlaceRestore<'_> {
        let Self { clients, cluster, cx, .. } = self;
        InPlaceRestore { gateway: clients, cluster, cx }
    }

    pub(crate) fn stopping(&self) -> bool {
        self.stopping.is_some()
    }

    fn begin_shutdown(&mut self) {
        if self.stopping.is_some() {
            return;
        }
        let (now, until) = (self.cx.now, self.cx.now + DRAIN_FOR);
        let alone = self.cluster.network.peers.iter().all(|(_, peer)| peer.suspected);
        match self.cluster.replicas.hosts_mut() {
            Some(host) if !alone => {
                host.drain(until, now);
                self.stopping = Some(ShutdownPhase::Draining { until, flush_until: until });
            }
            _ => self.stopping = Some(ShutdownPhase::Draining { until: now, flush_until: until }),
        }
        self.cluster.network.peers.announce_shutdown();
        self.cluster.tick_peers(&mut self.cx);
        self.clients.publishers.quotas.begin_shutdown();
        self.reconcile_links();
        self.tick_shutdown();
    }

    fn tick_shutdown(&mut self) {
        match self.stopping {
            Some(ShutdownPhase::Draining { until, flush_until }) => {
                let is_flushed = self.cx.now >= flush_until
                    || self.clients.publishers.quotas.is_flushed(&self.clients.connections, self.cx.now);
                let leaderships = self.cluster.replicas.hosts().map_or(0, Hosts::leaderships);
                if (leaderships == 0 || self.cx.now >= until) && self.shovels.is_idle() && is_flushed {
                    self.clients.connections.close_clients("broker shutting down", &self.cx);
                    self.stopping = Some(ShutdownPhase::Closing { until: self.cx.now + CLOSE_FOR });
                }
            }
            Some(ShutdownPhase::Closing { until })
                if (self.clients.connections.has_no_clients() && self.clients.commands.retained_bytes() == 0)
                    || self.cx.now >= until =>
            {
                self.stopping = Some(ShutdownPhase::Done);
                if let Some(hosts) = self.cluster.replicas.hosts_mut() {
                    hosts.checkpoint_for_shutdown();
                }
                self.drain_host();
                self.cx.outputs.push_back(Output::Exit { clean: true, reason: "shut down as asked".into() });
            }
            _ => {}
        }
    }
}
