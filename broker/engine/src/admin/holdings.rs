//! Who holds what on this member: for administrators, and to find the virtual hosts that have caused an alarm.

use holdfast_queue::holdings::{Ledger, Owner};
use holdfast_queue::meta::{MetaCommand, MetaHolding};
use holdfast_queue::queue::{QueueMachine, QueueStats};
use holdfast_queue::{Machine, MachineVersion};

use crate::admin::ManagementAction;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::clients::adapters::mqtt::memory::ReplicaMemory;
use crate::clients::connections::charges;
use crate::clients::streams::memory::stored_offsets;
use crate::figures::{Held, Holding};
use crate::member::Member;
use crate::protocol::kafka::Kept;
use crate::seam::AdminRequestId;

/// What a transient message takes besides its content and its place in the index.
const TRANSIENT_BYTES: u64 = 32;

fn transient_bytes(stats: &QueueStats) -> u64 {
    stats.ready_bytes + stats.unacked_bytes + (stats.ready + stats.unacked) * TRANSIENT_BYTES
}

impl Member {
    fn ledger_of(&self, kind: Holding) -> Ledger {
        let connections = &self.clients.connections;
        let in_metadata = |kind| {
            self.cluster
                .metadata()
                .map(|meta| meta.ledger_of(kind, self.cx.config.budgets.topology()))
                .unwrap_or_default()
        };
        let in_replicas = || ReplicaMemory::of(self.leaders.transient_machine(), &self.cluster);
        let mut ledger = match kind {
            Holding::Connections => charges::ledger_of(connections, |charge| charge.lasting),
            Holding::Input => charges::ledger_of(connections, |charge| charge.input),
            Holding::Output => charges::ledger_of(connections, |charge| charge.output),
            Holding::Unconfirmed => charges::unconfirmed_by_owner(connections),
            Holding::TransientMessages => self.messages_in([self.leaders.transient_machine()], transient_bytes),
            Holding::QueuedMessages => {
                let hosts = self.cluster.replicas.hosts().into_iter();
                let machines = hosts.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue()));
                self.messages_in(machines, |_| 0)
            }
            Holding::StreamOffsets => stored_offsets(&self.cluster),
            Holding::Topology => in_metadata(MetaHolding::Topology),
            Holding::MqttSessions => in_metadata(MetaHolding::MqttSessions),
            Holding::MqttSubscriptions => in_metadata(MetaHolding::MqttSubscriptions),
            Holding::MqttRetained => in_replicas().retained,
            Holding::MqttQos2 => in_replicas().of_qos_2(),
            Holding::KafkaProducers | Holding::KafkaGroups | Holding::KafkaMembers => Ledger::default(),
        };
        self.kafka.add_holdings(kind, &mut ledger, &self.cluster);
        ledger
    }

    /// Frees what `user` holds in a virtual host, or without one, what all do. Returns as [`Member::manage`] does.
    pub(super) fn free_holdings(
        &mut self,
        request: AdminRequestId,
        kind: Holding,
        vhost: &str,
        user: Option<&str>,
    ) -> Result<Option<AdminReply>, AdminError> {
        if let Some(kept) = Kept::of(kind) {
            return self
                .kafka
                .free(kept, vhost, user, &mut self.cluster, &mut self.cx)
                .map(|()| Some(AdminReply::Done));
        }
        let refuse = |remedy| Err(refused(AdminErrorKind::BadRequest, "this cannot be freed as a whole", remedy));
        match kind {
            Holding::Topology if user.is_none_or(str::is_empty) => {
                refuse("name a user, or delete single queues and exchanges")
            }
            Holding::Topology => self.free_in_metadata(request, MetaHolding::Topology, vhost, user),
            Holding::MqttSessions => self.free_in_metadata(request, MetaHolding::MqttSessions, vhost, user),
            Holding::MqttSubscriptions => self.free_in_metadata(request, MetaHolding::MqttSubscriptions, vhost, user),
            Holding::MqttRetained if user.is_some() => {
                refuse("retained messages belong to their vhost, so name no user")
            }
            Holding::MqttRetained => {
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
        kind: MetaHolding,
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
    ) -> Ledger {
        let (mut ledger, meta) = (Ledger::default(), self.cluster.metadata());
        for (machine, (queue, stats)) in machines.into_iter().flat_map(|it| it.queues().map(move |queue| (it, queue))) {
            if let Some(info) = meta.and_then(|meta| meta.queue(queue)) {
                ledger.charge(Owner { vhost: &info.vhost, user: "" }, bytes_of(&stats) + machine.memory_bytes(queue));
            }
        }
        ledger
    }

    pub(super) fn holdings(&self) -> Vec<Held> {
        let mut all = Vec::new();
        for (kind, name) in Holding::all() {
            for (Owner { vhost, user }, bytes) in self.ledger_of(kind).owners() {
                all.push(Held { kind: name.to_owned(), vhost: vhost.to_owned(), user: user.to_owned(), bytes });
            }
        }
        all
    }

    /// While this member has an alarm, finds who has caused it, and tells the others.
    pub(crate) fn tick_causes(&mut self) {
        let is_known = self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::HOLDINGS);
        if !is_known || !self.cluster.alarms.wants_causes(self.cx.now) {
            return;
        }
        let mut by_vhost = Ledger::default();
        for (kind, _) in Holding::all().filter(|_| self.cluster.alarms.own.memory) {
            for (owner, bytes) in self.ledger_of(kind).owners() {
                by_vhost.charge(Owner { user: "", ..owner }, bytes);
            }
        }
        let transient = self.ledger_of(Holding::TransientMessages);
        self.cluster.alarms.find_causes(&by_vhost, &transient, &mut self.cluster.network, &mut self.cx);
    }
}
