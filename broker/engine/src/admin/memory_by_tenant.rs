//! Reports how much of this member's memory each user and virtual host holds, and can free some kinds of it.
//!
//! Also finds the virtual hosts that have caused an alarm.

use holdfast_machines::meta::{MetaCommand, MetaMemoryKind};
use holdfast_machines::queue::{QueueMachine, QueueStats};
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::ManagementAction;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::clients::adapters::mqtt::replica_memory_limits::ReplicaMemory;
use crate::clients::connections::memory_accounting;
use crate::clients::streams::memory_limits::stored_offsets;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::peer_protocol::kafka::KafkaStateKind;
use crate::stats::{MemoryKind, OwnerMemoryUsage};

/// What a transient message takes besides its content and its place in the index.
const TRANSIENT_BYTES: u64 = 32;

fn transient_bytes(stats: &QueueStats) -> u64 {
    stats.ready_bytes + stats.unacked_bytes + (stats.ready + stats.unacked) * TRANSIENT_BYTES
}

impl Member {
    fn accounts_of(&self, kind: MemoryKind) -> MemoryAccounts {
        let connections = &self.clients.connections;
        let in_metadata = |kind| {
            self.cluster
                .metadata()
                .map(|meta| meta.memory_accounts_of(kind, self.cx.config.budgets.topology()))
                .unwrap_or_default()
        };
        let in_replicas = || ReplicaMemory::of(self.leaders.transient_machine(), &self.cluster);
        let mut ledger = match kind {
            MemoryKind::Connections => memory_accounting::accounts_of(connections, |charge| charge.lasting),
            MemoryKind::Input => memory_accounting::accounts_of(connections, |charge| charge.input),
            MemoryKind::Output => memory_accounting::accounts_of(connections, |charge| charge.output),
            MemoryKind::Unconfirmed => memory_accounting::unconfirmed_by_owner(connections),
            MemoryKind::TransientMessages => self.messages_in([self.leaders.transient_machine()], transient_bytes),
            MemoryKind::QueuedMessages => {
                let hosts = self.cluster.replicas.hosts().into_iter();
                let machines = hosts.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue()));
                self.messages_in(machines, |_| 0)
            }
            MemoryKind::StreamOffsets => stored_offsets(&self.cluster),
            MemoryKind::Topology => in_metadata(MetaMemoryKind::Topology),
            MemoryKind::MqttSessions => in_metadata(MetaMemoryKind::MqttSessions),
            MemoryKind::MqttSubscriptions => in_metadata(MetaMemoryKind::MqttSubscriptions),
            MemoryKind::MqttRetained => in_replicas().retained,
            MemoryKind::MqttQos2 => in_replicas().of_qos_2(),
            MemoryKind::KafkaProducers | MemoryKind::KafkaGroups | MemoryKind::KafkaMembers => {
                MemoryAccounts::default()
            }
        };
        self.kafka.add_memory_usage(kind, &mut ledger, &self.cluster);
        ledger
    }

    /// Frees what `user` holds in a virtual host, or without one, what all do. Returns as [`Member::manage`] does.
    pub(super) fn free_memory(
        &mut self,
        request: AdminRequestId,
        kind: MemoryKind,
        vhost: &str,
        user: Option<&str>,
    ) -> Result<Option<AdminReply>, AdminError> {
        if let Some(kept) = KafkaStateKind::of(kind) {
            return self
                .kafka
                .free(kept, vhost, user, &mut self.cluster, &mut self.cx)
                .map(|()| Some(AdminReply::Done));
        }
        let refuse = |remedy| Err(refused(AdminErrorKind::BadRequest, "this cannot be freed as a whole", remedy));
        match kind {
            MemoryKind::Topology if user.is_none_or(str::is_empty) => {
                refuse("name a user, or delete single queues and exchanges")
            }
            MemoryKind::Topology => self.free_in_metadata(request, MetaMemoryKind::Topology, vhost, user),
            MemoryKind::MqttSessions => self.free_in_metadata(request, MetaMemoryKind::MqttSessions, vhost, user),
            MemoryKind::MqttSubscriptions => {
                self.free_in_metadata(request, MetaMemoryKind::MqttSubscriptions, vhost, user)
            }
            MemoryKind::MqttRetained if user.is_some() => {
                refuse("retained messages belong to their vhost, so name no user")
            }
            MemoryKind::MqttRetained => {
                let queue = self.cluster.metadata().and_then(|meta| meta.queue(meta.retained_queue(vhost)?));
                let Some(name) = queue.map(|queue| queue.name.clone()) else { return Ok(Some(AdminReply::Done)) };
                self.manage(request, ManagementAction::Purge { vhost: vhost.to_owned(), name })
            }
            _ => refuse(kind.manual_remedy().unwrap_or("close its connections")),
        }
    }

    fn free_in_metadata(
        &mut self,
        request: AdminRequestId,
        kind: MetaMemoryKind,
        vhost: &str,
        user: Option<&str>,
    ) -> Result<Option<AdminReply>, AdminError> {
        if self.cluster.metadata().is_none_or(|meta| meta.version() < MachineVersion::OWNED_TOPOLOGY) {
            let error = "this can be freed once all members run this release";
            return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
        }
        let command = MetaCommand::Free { kind, vhost: vhost.to_owned(), user: user.map(str::to_owned) };
        self.cluster.ask_for_admin(request, Some(request), command, &self.cx).map(|()| None)
    }

    /// `bytes_of` tells the memory of a queue's contents.
    fn messages_in<'a>(
        &self,
        machines: impl IntoIterator<Item = &'a QueueMachine>,
        bytes_of: fn(&QueueStats) -> u64,
    ) -> MemoryAccounts {
        let (mut ledger, meta) = (MemoryAccounts::default(), self.cluster.metadata());
        for (machine, (queue, stats)) in machines.into_iter().flat_map(|it| it.queues().map(move |queue| (it, queue))) {
            if let Some(info) = meta.and_then(|meta| meta.queue(queue)) {
                ledger.charge(Owner { vhost: &info.vhost, user: "" }, bytes_of(&stats) + machine.memory_bytes(queue));
            }
        }
        ledger
    }

    pub(super) fn memory_usage(&self) -> Vec<OwnerMemoryUsage> {
        let mut all = Vec::new();
        for (kind, name) in MemoryKind::all() {
            for (Owner { vhost, user }, bytes) in self.accounts_of(kind).owners() {
                all.push(OwnerMemoryUsage {
                    kind: name.to_owned(),
                    vhost: vhost.to_owned(),
                    user: user.to_owned(),
                    bytes,
                });
            }
        }
        all
    }

    /// While this member has an alarm, finds who has caused it, and tells the others.
    pub(crate) fn tick_alarm_causes(&mut self) {
        let is_known = self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::MEMORY_USAGE);
        if !is_known || !self.cluster.alarms.wants_causes(self.cx.now) {
            return;
        }
        let mut by_vhost = MemoryAccounts::default();
        for (kind, _) in MemoryKind::all().filter(|_| self.cluster.alarms.own.memory) {
            for (owner, bytes) in self.accounts_of(kind).owners() {
                by_vhost.charge(Owner { user: "", ..owner }, bytes);
            }
        }
        let transient = self.accounts_of(MemoryKind::TransientMessages);
        self.cluster.alarms.find_causes(&by_vhost, &transient, &mut self.cluster.network, &mut self.cx);
    }
}
