//! The metadata state machine: its state, the execution of commands, and snapshots.

use super::access::kafka_access::KafkaAccess;
use super::access::recreated_names::CreationEras;
use super::access::vhost_and_user_settings::Tenants;
use super::backup_recovery::archive_writers_and_switchover::ArchiveRecord;
use super::backup_recovery::chosen_offset_gaps::OffsetGaps;
use super::backup_recovery::deleted_stream_ends::DeletedStreams;
use super::backup_recovery::in_place_restore::{InPlaceRestoreState, QueueToRestore};
use super::backup_recovery::replication_after_restore::InitialReplication;
use super::backup_recovery::stream_restore::StreamRestore;
use super::cluster::rabbitmq_compatibility::CompatibilityRecord;
use super::command::MetaCommand;
use super::links::parameters::Links;
use super::placement::member_selection::{self, ChosenMembers, Load};
use super::placement::replication_factor::check_min_in_sync;
use super::protocols::kafka_topic_settings::TopicSettings;
use super::protocols::mqtt_sessions::MqttSessions;
use super::protocols::temporary_destinations::FormerOwners;
use super::record_types::{
    ClusterInfo, ExchangeInfo, MemberInfo, Owner, Placement, QueueInfo, RaftGroupMetadata, UserInfo, Vhost,
};
use super::replies_and_changes::{Change, MetaEffect, MetaReply, Refusal};
use super::settings::policies::EffectivePolicy;
use super::topology::memory_accounting::Accounts;
use super::topology::queues::Declarer;
use super::topology::repeated_declarations::CreationIndexes;
use super::topology::transient_queue_index::TransientQueueIndex;
use crate::codec::{Batch, Codec, DecodeError, Entry, Positioned, Reader, Writer};
use crate::command_deduplication::{Admission, Sequences};
use crate::ids::{BootId, MemberId, QueueId, RaftGroupId};
use crate::invariant::Inconsistency;
use crate::machine::{ApplyMeta, Machine};
use crate::queue::QueueSettings;
use crate::router::Router;
use crate::snapshot;
use crate::version::MachineVersion;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The snapshot format of the first release; formats 1 and 2 were never released. Machines of older versions still
/// write it.
const FIRST_SNAPSHOT: u8 = 3;
/// The snapshot format that adds topic permissions, limits and descriptions ([`Tenants`]).
const SNAPSHOT_WITH_TENANTS: u8 = 4;
/// The snapshot format that adds global parameters. It is only written if there are any.
const SNAPSHOT_WITH_GLOBAL_PARAMETERS: u8 = 5;
/// The snapshot format that adds the traced virtual hosts. It is only written if there are any.
const SNAPSHOT_WITH_TRACING: u8 = 6;
/// The snapshot format that adds the [`ArchiveRecord`]. It is only written if the cluster has had an archive.
const SNAPSHOT_WITH_ARCHIVE: u8 = 7;
/// The snapshot format that adds [`InitialReplication`]. It is only written while groups await them.
const SNAPSHOT_WITH_INITIAL_REPLICATION: u8 = 8;
/// The snapshot format that adds [`Links`]. It is only written if the cluster has had any, or was restored.
const SNAPSHOT_WITH_LINKS: u8 = 9;
/// The snapshot format that adds [`TopicSettings`]. It is only written if there are any.
const SNAPSHOT_WITH_TOPICS: u8 = 10;

/// The snapshot format that adds [`MqttSessions`]. It is only written if there are any.
const SNAPSHOT_WITH_MQTT: u8 = 11;
/// The snapshot format that adds [`CreationEras`]. It is only written once a user or virtual host was deleted.
const SNAPSHOT_WITH_CREATION_ERAS: u8 = 12;
/// The snapshot format that adds [`MetaMachine::ancestors`]. It is only written if there are any.
const SNAPSHOT_WITH_ANCESTORS: u8 = 13;
/// The snapshot format that adds [`Accounts`]. It is only written if a queue or exchange has a known creator.
const SNAPSHOT_WITH_ACCOUNTS: u8 = 14;
/// The snapshot format that adds [`StreamRestore`]. It is only written if there are any.
const SNAPSHOT_WITH_STREAM_RESTORES: u8 = 15;
/// The snapshot format that adds [`MetaMachine::full_members`]. It is only written if there are any.
const SNAPSHOT_WITH_FULL_MEMBERS: u8 = 16;
/// The snapshot format that adds the virtual hosts with deletion protection. It is only written if there are any.
const SNAPSHOT_WITH_PROTECTED_VHOSTS: u8 = 17;
/// The snapshot format that adds [`DeletedStreams`] and [`OffsetGaps`]. It is only written if either has something.
const SNAPSHOT_WITH_OFFSET_GAPS: u8 = 18;
/// The snapshot format that adds the [`CompatibilityRecord`]. It is only written while the setting has a value.
const SNAPSHOT_WITH_COMPATIBILITY: u8 = 19;
/// The snapshot format that adds [`KafkaAccess`]. It is only written if that has something.
const SNAPSHOT_WITH_ACLS: u8 = 20;
/// The snapshot format that adds [`FormerOwners`]. It is only written if there are any.
const SNAPSHOT_WITH_FORMER_OWNERS: u8 = 21;

/// The result of a command.
pub(super) type Outcome = Result<MetaReply, Refusal>;

/// The state of group 0. Methods that read it are in the other files of this module, next to the data that they read.
#[derive(Clone, Debug, Default)]
pub struct MetaMachine {
    pub(super) version: MachineVersion,
    /// For each earlier machine version, the id of the last group that was created under that version.
    pub(super) outgrown: BTreeMap<MachineVersion, u64>,
    pub(super) cluster: Option<ClusterInfo>,
    pub(super) members: BTreeMap<MemberId, MemberInfo>,
    pub(super) full_members: BTreeSet<MemberId>,
    pub(super) users: BTreeMap<String, UserInfo>,
    pub(super) vhosts: BTreeMap<String, Vhost>,
    pub(super) queues: BTreeMap<QueueId, QueueInfo>,
    pub(super) groups: BTreeMap<RaftGroupId, RaftGroupMetadata>,
    pub(super) last_member: u64,
    pub(super) last_queue: u64,
    pub(super) last_group: u64,
    pub(super) sequences: Sequences<MetaReply>,
    /// Restores in place, by virtual host and queue. An empty queue name stands for the virtual host itself.
    pub(super) restores: BTreeMap<String, BTreeMap<String, InPlaceRestoreState>>,
    /// The same for topics and streams. An empty name stands for all streams of the virtual host.
    pub(super) stream_restores: BTreeMap<String, BTreeMap<String, StreamRestore>>,
    pub(super) deleted_streams: DeletedStreams,
    pub(super) offset_gaps: OffsetGaps,
    /// Queues that a forced recovery has added without their declarations. Their own machines know only these settings.
    /// The next declaration of the queue adds the rest.
    pub(super) undeclared: BTreeMap<QueueId, QueueSettings>,
    pub(super) initial_replication: InitialReplication,
    pub(super) creation_eras: CreationEras,
    pub(super) tenants: Tenants,
    pub(super) kafka_access: KafkaAccess,
    pub(super) mqtt: MqttSessions,
    pub(super) former_owners: FormerOwners,
    pub(super) accounts: Accounts,
    /// Global parameters by name. The values are JSON texts.
    pub(super) global_parameters: BTreeMap<String, String>,
    pub(super) ancestors: Vec<String>,
    /// The virtual hosts whose messages are traced.
    pub(super) traced: BTreeSet<String>,
    pub(super) protected_vhosts: BTreeSet<String>,
    pub(super) compatibility: CompatibilityRecord,
    pub(super) archive: ArchiveRecord,
    pub(super) links: Links,
    pub(super) topic_settings: BTreeMap<QueueId, TopicSettings>,
    time_ms: u64,
    /// Not in snapshots: the queues that held the delayed messages of exchanges which the present command has deleted.
    /// These queues are deleted next.
    pub(super) orphans: Vec<QueueId>,
    /// Not in snapshots either.
    pub(super) creations: CreationIndexes,
    /// Derived from exchanges, bindings and queues.
    pub(super) router: Router,
    /// Derived from queues and policies: the effective policy of each queue that a policy matches.
    pub(super) effective: BTreeMap<QueueId, EffectivePolicy>,
    /// Derived from queues.
    pub(super) transients: TransientQueueIndex,
    /// Derived from groups.
    pub(super) loads: BTreeMap<MemberId, Load>,
    /// Derived from groups: those whose replicas are not where they should be.
    pub(super) unsettled: BTreeSet<RaftGroupId>,
    /// Derived from groups: those with unsynchronised replicas.
    pub(super) unsynchronised: BTreeSet<RaftGroupId>,
}

impl MetaMachine {
    /// Creates metadata without a cluster, with the newest machine version.
    pub fn new() -> MetaMachine {
        MetaMachine::default()
    }

    pub fn router(&self) -> &Router {
        &self.router
    }

    /// The time of the last entry, in milliseconds since the Unix epoch.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// The highest command number applied from a gateway; 0 if none was.
    pub fn last_seq(&self, boot: BootId) -> u64 {
        self.sequences.last(boot)
    }

    pub fn has_ended(&self, boot: BootId) -> bool {
        self.sequences.has_ended(boot)
    }

    /// Effects that a new leader must send after it has applied the first entry of its term. The previous leader may
    /// not have sent them (docs/internals/decisions.md, "Consumers are replicated state").
    pub fn state_enter(&self) -> Vec<MetaEffect> {
        let confirms = self.sequences.boots().map(|(boot, seq)| MetaEffect::Confirm { boot, seq });
        let replies = self.sequences.unanswered();
        confirms
            .chain(replies.map(|(boot, seq, reply)| MetaEffect::Reply { boot, seq, reply: reply.clone() }))
            .collect()
    }

    /// Applies a command outside of any log. This is only for a copy of the machine, which is thrown away afterwards.
    pub fn apply_unlogged(&mut self, command: MetaCommand) -> Result<(), Refusal> {
        match self.apply_command(&ApplyMeta::default(), command, &mut Vec::new()) {
            MetaReply::Refused { refusal } => Err(refusal),
            _ => Ok(()),
        }
    }

    fn apply_batch(&mut self, meta: &ApplyMeta, batch: Batch<Positioned<MetaCommand>>, effects: &mut Vec<MetaEffect>) {
        let Some(origin) = batch.origin else {
            for one in batch.commands {
                self.apply_command(meta, one.command, effects);
            }
            return;
        };
        let boot = origin.boot;
        let skip = match self.sequences.admit(&origin, batch.commands.len()) {
            Admission::Apply { skip } => skip as u64,
            Admission::Gap { expected } => return effects.push(MetaEffect::SequenceGap { boot, expected }),
            Admission::Ended => return effects.push(MetaEffect::Ended { boot }),
        };
        for (seq, one) in (origin.first..).zip(batch.commands) {
            let reply = if seq - origin.first < skip {
                self.sequences.remembered(boot, seq).cloned()
            } else {
                let reply = self.apply_command(meta, one.command, effects);
                self.sequences.remember(boot, seq, reply.clone());
                Some(reply)
            };
            effects.extend(reply.map(|reply| MetaEffect::Reply { boot, seq, reply }));
        }
    }

    fn apply_command(&mut self, meta: &ApplyMeta, command: MetaCommand, effects: &mut Vec<MetaEffect>) -> MetaReply {
        let mut changes = Vec::new();
        self.record_creations(&command, meta.index);
        let outcome = self.run(meta, command, &mut changes);
        self.drop_orphans(&mut changes);
        effects.extend(changes.into_iter().map(|change| MetaEffect::Changed { change }));
        outcome.unwrap_or_else(|refusal| MetaReply::Refused { refusal })
    }

    pub(super) fn run(&mut self, meta: &ApplyMeta, command: MetaCommand, changes: &mut Vec<Change>) -> Outcome {
        match command {
            MetaCommand::Init {
                cluster_id,
                epoch,
                expected,
                replication_factor,
                default_min_in_sync_replicas,
                user,
                first,
            } => {
                check_min_in_sync(default_min_in_sync_replicas)?;
                let cluster =
                    ClusterInfo { cluster_id, epoch, replication_factor, default_min_in_sync_replicas, expected };
                self.init(cluster, user, first, changes)
            }
            MetaCommand::SetExpected { expected } => self.set_expected(expected, changes),
            MetaCommand::AddMember { member } => self.add_member(member, changes),
            MetaCommand::RemoveMember { member } => self.remove_member(member, changes),
            MetaCommand::BootStarted { member, boot } => self.boot_started(member, boot, changes),
            MetaCommand::BootEnded { boot } => self.boot_ended(boot, changes),
            MetaCommand::SessionEnded { session } => self.session_ended(session, changes),
            MetaCommand::SetReplicas { group, voters, learners, changed_at } => {
                self.set_replicas(group, voters, learners, changed_at, changes)
            }
            MetaCommand::SetTarget { group, voters, learners, preferred_leader: leader } => {
                self.set_target(group, ChosenMembers { voters, learners, leader }, changes)?;
                Ok(MetaReply::Done)
            }
            MetaCommand::RenewReplica { group, replica } => self.renew_replica(group, replica, changes),
            MetaCommand::RetireMember { member } => self.retire_member(member, changes),
            MetaCommand::Synchronise { group, member } => self.synchronise(group, member, changes),
            MetaCommand::Synchronised { group, replica } => self.synchronised(group, replica, changes),
            MetaCommand::CancelSynchronise { group } => self.cancel_synchronise(group, changes),
            MetaCommand::Relocate { group, from, to } => self.relocate(group, from, to, changes),
            MetaCommand::Redirect { group, from, to } => self.redirect(group, from, to, changes),
            MetaCommand::SetFullMembers { members } => {
                self.full_members = members;
                Ok(MetaReply::Done)
            }
            MetaCommand::RaiseVersion { version } => self.raise_version(version, changes),
            MetaCommand::PutVhost { name } => self.put_vhost(&name, changes),
            MetaCommand::DeleteVhost { name } => {
                self.check_vhost_deletion(&name)?;
                self.delete_vhost(&name, changes)
            }
            MetaCommand::PutUser { user } => self.put_user(user, changes),
            MetaCommand::PutUserAndDisconnect { user } => {
                self.creation_eras.end_logins_of(&user.name, self.version);
                self.put_user(user, changes)
            }
            MetaCommand::DeleteUser { name } => self.delete_user(&name, changes),
            MetaCommand::SetPermissions { vhost, user, configure, write, read } => {
                self.set_permissions(&vhost, &user, [&configure, &write, &read], changes)
            }
            MetaCommand::ClearPermissions { vhost, user } => self.clear_permissions(&vhost, &user, changes),
            MetaCommand::DeclareExchange { vhost, name, kind, durable, auto_delete, internal, arguments } => {
                let info = ExchangeInfo { durable, auto_delete, internal, arguments, ..ExchangeInfo::default() };
                self.declare_exchange(meta, &vhost, &name, &kind, info, changes)
            }
            MetaCommand::DeleteExchange { vhost, name, if_unused } => self.delete_exchange(&vhost, &name, if_unused),
            MetaCommand::DropTransientExchanges => self.drop_transient_exchanges(changes),
            MetaCommand::Bind { binding, .. } if self.is_paused_backlog(&binding.destination) => Ok(MetaReply::Done),
            MetaCommand::Bind { vhost, binding, session } => {
                self.record_partition_change(&binding, changes);
                self.bind(&vhost, binding, session)
            }
            MetaCommand::Unbind { vhost, binding, session } => {
                self.record_partition_change(&binding, changes);
                self.unbind(&vhost, binding, session)
            }
            MetaCommand::DeclareQueue { vhost, name, durable, exclusive, auto_delete, arguments, session } => {
                let placement = Placement::Transient { owner: Owner { member: MemberId(0), boot: session.boot } };
                let exclusive = exclusive.then_some(session);
                let asked = QueueInfo { vhost, name, durable, exclusive, auto_delete, arguments, placement };
                self.declare_queue(meta, asked, Declarer { session, ..Declarer::default() }, changes)
            }
            MetaCommand::DeclareQueueElsewhere { silent, vhost, name, auto_delete, arguments, session } => {
                let placement = Placement::Transient { owner: Owner { member: MemberId(0), boot: session.boot } };
                let (durable, exclusive) = (true, None);
                let asked = QueueInfo { vhost, name, durable, exclusive, auto_delete, arguments, placement };
                self.declare_queue(meta, asked, Declarer { session, silent: &silent, ..Declarer::default() }, changes)
            }
            MetaCommand::Charged { charged } => self.run_charged(meta, *charged, changes),
            MetaCommand::Free { kind, vhost, user } => self.free(kind, &vhost, user.as_deref(), changes),
            MetaCommand::DeleteQueue { queue } => {
                self.drop_queue(queue, changes);
                Ok(MetaReply::Done)
            }
            MetaCommand::SetDefaultMinInSync { min_in_sync_replicas } => {
                self.set_default_min_in_sync(min_in_sync_replicas, changes)
            }
            MetaCommand::PutPolicy { kind, vhost, name, policy } => {
                self.put_policy(kind, &vhost, name, policy, changes)
            }
            MetaCommand::DeletePolicy { kind, vhost, name } => self.delete_policy(kind, &vhost, &name, changes),
            MetaCommand::BeginNextIncarnations { incarnations } => self.begin_next_incarnations(&incarnations, changes),
            MetaCommand::SetTopicPermission { permission } => self.set_topic_permission(permission, changes),
            MetaCommand::ClearTopicPermissions { vhost, user, exchange } => {
                self.clear_topic_permissions(&vhost, &user, &exchange, changes)
            }
            MetaCommand::SetVhostLimits { vhost, limits } => self.set_vhost_limits(&vhost, limits, changes),
            MetaCommand::SetUserLimits { user, limits } => self.set_user_limits(&user, limits, changes),
            MetaCommand::SetVhostDetails { vhost, details } => self.set_vhost_details(&vhost, details),
            MetaCommand::SetReplicationFactor { replicas } => self.set_replication_factor(replicas, changes),
            MetaCommand::SetGlobalParameter { name, value } => self.set_global_parameter(name, value),
            MetaCommand::ClearGlobalParameter { name } => self.clear_global_parameter(&name),
            MetaCommand::CloseQueues { order, at_ms } => {
                changes.push(Change::QueuesClosed { order, at_ms });
                Ok(MetaReply::Done)
            }
            MetaCommand::Mqtt { id, holder, command } => self.run_mqtt(id, holder, command, changes),
            MetaCommand::SetTracing { vhost, is_on } => self.set_tracing(&vhost, is_on),
            MetaCommand::SetDeletionProtection { vhost, is_on } => self.set_deletion_protection(vhost, is_on),
            MetaCommand::RecordCompatibility { member, value } => self.record_compatibility(member, value, changes),
            MetaCommand::UseDefaultDlq { queue } => self.use_default_dlq(queue, changes),
            MetaCommand::Archive { command } => self.run_archive(command),
            MetaCommand::Offsets { command } => self.run_offsets(command),
            MetaCommand::Links { command } => self.run_links(command),
            MetaCommand::CreateSuperStream { new, silent } => self.create_super_stream(meta, &new, &silent, changes),
            MetaCommand::DeleteSuperStream { vhost, exchanges, partitions } => {
                self.delete_super_stream(&vhost, &exchanges, &partitions, changes)
            }
            MetaCommand::Topics { command, silent } => self.run_topics(meta, command, &silent, changes),
            MetaCommand::KafkaAccess { command } => self.run_kafka_access(command, changes),
            restore => self.run_restore(meta, restore, changes),
        }
    }

    fn run_restore(&mut self, meta: &ApplyMeta, command: MetaCommand, changes: &mut Vec<Change>) -> Outcome {
        match command {
            MetaCommand::BeginVhostRestore { vhost, id, content } => {
                self.begin_vhost_restore(vhost, id, content, changes)
            }
            MetaCommand::BeginQueueRestore { vhost, name, id, auto_delete, arguments } => {
                self.begin_queue_restore(meta, QueueToRestore { vhost, name, id, auto_delete, arguments }, changes)
            }
            MetaCommand::CompleteQueueRestore { vhost, name, id } => {
                self.complete_queue_restore(&vhost, &name, &id, changes)
            }
            MetaCommand::CompleteVhostRestore { vhost, id, content } => {
                self.complete_vhost_restore(&vhost, &id, content, changes)
            }
            MetaCommand::AbandonRestore { vhost, name, id } => self.abandon_restore(&vhost, &name, &id, changes),
            // Not reached, because `run` handles all other commands.
            _ => Ok(MetaReply::Done),
        }
    }

    /// Computes all derived data.
    pub(super) fn derive(&mut self) {
        self.loads = member_selection::loads(&self.groups);
        self.unsettled = self.groups.iter().filter(|(_, group)| !group.is_settled()).map(|(id, _)| *id).collect();
        let waits = |group: &RaftGroupMetadata| !group.target.unsynchronised.is_empty();
        self.unsynchronised = self.groups.iter().filter(|(_, group)| waits(group)).map(|(id, _)| *id).collect();
        self.transients = TransientQueueIndex::of(&self.queues);
        self.accounts = self.recounted_accounts();
        self.derive_routes();
        self.derive_policies();
    }
}

impl Machine for MetaMachine {
    type Effect = MetaEffect;

    fn apply(&mut self, meta: &ApplyMeta, payload: &Bytes, effects: &mut Vec<MetaEffect>) -> Result<(), DecodeError> {
        if payload.is_empty() {
            return Ok(());
        }
        let entry = Entry::<MetaCommand>::from_bytes(payload)?;
        self.time_ms = self.time_ms.max(entry.time_ms);
        let gateways: BTreeSet<BootId> = entry.batches.iter().filter_map(|batch| Some(batch.origin?.boot)).collect();
        for batch in entry.batches {
            self.apply_batch(meta, batch, effects);
        }
        for (boot, seq) in
            gateways.into_iter().map(|boot| (boot, self.sequences.last(boot))).filter(|(_, seq)| *seq > 0)
        {
            effects.push(MetaEffect::Confirm { boot, seq });
        }
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        let format = match self.version >= MachineVersion::MANAGEMENT {
            true if !self.former_owners.is_empty() => SNAPSHOT_WITH_FORMER_OWNERS,
            true if self.kafka_access != KafkaAccess::default() => SNAPSHOT_WITH_ACLS,
            true if self.compatibility != CompatibilityRecord::default() => SNAPSHOT_WITH_COMPATIBILITY,
            true if !self.deleted_streams.is_empty() || !self.offset_gaps.is_empty() => SNAPSHOT_WITH_OFFSET_GAPS,
            true if !self.protected_vhosts.is_empty() => SNAPSHOT_WITH_PROTECTED_VHOSTS,
            true if !self.full_members.is_empty() => SNAPSHOT_WITH_FULL_MEMBERS,
            true if !self.stream_restores.is_empty() => SNAPSHOT_WITH_STREAM_RESTORES,
            true if self.accounts.has_holders() => SNAPSHOT_WITH_ACCOUNTS,
            true if !self.ancestors.is_empty() => SNAPSHOT_WITH_ANCESTORS,
            true if !self.creation_eras.is_empty() => SNAPSHOT_WITH_CREATION_ERAS,
            true if !self.mqtt.is_empty() => SNAPSHOT_WITH_MQTT,
            true if !self.topic_settings.is_empty() => SNAPSHOT_WITH_TOPICS,
            true if self.links != Links::default() => SNAPSHOT_WITH_LINKS,
            true if !self.initial_replication.awaited_by.is_empty() => SNAPSHOT_WITH_INITIAL_REPLICATION,
            true if self.archive != ArchiveRecord::default() => SNAPSHOT_WITH_ARCHIVE,
            true if !self.traced.is_empty() => SNAPSHOT_WITH_TRACING,
            true if !self.global_parameters.is_empty() => SNAPSHOT_WITH_GLOBAL_PARAMETERS,
            true => SNAPSHOT_WITH_TENANTS,
            false => FIRST_SNAPSHOT,
        };
        snapshot::seal(format, |out| {
            self.version.encode(out);
            self.outgrown.encode(out);
            self.encode_state(out);
            self.undeclared.encode(out);
            if format >= SNAPSHOT_WITH_TENANTS {
                self.tenants.encode(out);
            }
            if format >= SNAPSHOT_WITH_GLOBAL_PARAMETERS {
                self.global_parameters.encode(out);
            }
            if format >= SNAPSHOT_WITH_TRACING {
                self.traced.encode(out);
            }
            if format >= SNAPSHOT_WITH_ARCHIVE {
                self.archive.encode(out);
            }
            if format >= SNAPSHOT_WITH_INITIAL_REPLICATION {
                self.initial_replication.encode(out);
            }
            if format >= SNAPSHOT_WITH_LINKS {
                self.links.encode(out);
            }
            if format >= SNAPSHOT_WITH_TOPICS {
                self.topic_settings.encode(out);
            }
            if format >= SNAPSHOT_WITH_MQTT {
                self.mqtt.encode(out);
            }
            if format >= SNAPSHOT_WITH_CREATION_ERAS {
                self.creation_eras.encode(out);
            }
            if format >= SNAPSHOT_WITH_ANCESTORS {
                self.ancestors.encode(out);
            }
            if format >= SNAPSHOT_WITH_ACCOUNTS {
                self.accounts.encode(out);
            }
            if format >= SNAPSHOT_WITH_STREAM_RESTORES {
                self.stream_restores.encode(out);
            }
            if format >= SNAPSHOT_WITH_FULL_MEMBERS {
                self.full_members.encode(out);
            }
            if format >= SNAPSHOT_WITH_PROTECTED_VHOSTS {
                self.protected_vhosts.encode(out);
            }
            if format >= SNAPSHOT_WITH_OFFSET_GAPS {
                self.deleted_streams.encode(out);
                self.offset_gaps.encode(out);
            }
            if format >= SNAPSHOT_WITH_COMPATIBILITY {
                self.compatibility.encode(out);
            }
            if format >= SNAPSHOT_WITH_ACLS {
                self.kafka_access.encode(out);
            }
            if format >= SNAPSHOT_WITH_FORMER_OWNERS {
                self.former_owners.encode(out);
            }
        })
    }

    fn restore(bytes: &Bytes) -> Result<MetaMachine, DecodeError> {
        snapshot::open("metadata snapshot", FIRST_SNAPSHOT..=SNAPSHOT_WITH_FORMER_OWNERS, bytes, |format, input| {
            let (version, outgrown) = (Codec::decode(input)?, Codec::decode(input)?);
            let mut machine = MetaMachine { outgrown, ..MetaMachine::decode_state(version, input)? };
            machine.undeclared = Codec::decode(input)?;
            if format >= SNAPSHOT_WITH_TENANTS {
                machine.tenants = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_GLOBAL_PARAMETERS {
                machine.global_parameters = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_TRACING {
                machine.traced = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_ARCHIVE {
                machine.archive = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_INITIAL_REPLICATION {
                machine.initial_replication = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_LINKS {
                machine.links = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_TOPICS {
                machine.topic_settings = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_MQTT {
                machine.mqtt = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_CREATION_ERAS {
                machine.creation_eras = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_ANCESTORS {
                machine.ancestors = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_ACCOUNTS {
                machine.accounts = Codec::decode(input)?;
                machine.accounts = machine.recounted_accounts();
            }
            if format >= SNAPSHOT_WITH_STREAM_RESTORES {
                machine.stream_restores = Codec::decode(input)?;
                machine.derive_routes();
            }
            if format >= SNAPSHOT_WITH_FULL_MEMBERS {
                machine.full_members = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_PROTECTED_VHOSTS {
                machine.protected_vhosts = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_OFFSET_GAPS {
                (machine.deleted_streams, machine.offset_gaps) = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_COMPATIBILITY {
                machine.compatibility = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_ACLS {
                machine.kafka_access = Codec::decode(input)?;
            }
            if format >= SNAPSHOT_WITH_FORMER_OWNERS {
                machine.former_owners = Codec::decode(input)?;
            }
            Ok(machine)
        })
    }

    /// The state is kept in memory and in checkpoints, so log entries are no longer needed once applied.
    fn live_from(&self, _: u64) -> Vec<u64> {
        Vec::new()
    }

    fn take_dead(&mut self) -> Vec<u64> {
        Vec::new()
    }

    fn digest(&self) -> u64 {
        snapshot::digest(&self.snapshot())
    }

    /// The version of group 0. The leaders of all other groups raise their machines to the same version.
    fn version(&self) -> MachineVersion {
        self.version
    }

    fn check_invariants(&self) -> Result<(), Inconsistency> {
        MetaMachine::check_invariants(self)
    }
}

impl MetaMachine {
    fn encode_state(&self, out: &mut Writer) {
        self.time_ms.encode(out);
        self.cluster.encode(out);
        self.members.encode(out);
        self.users.encode(out);
        self.vhosts.encode(out);
        self.queues.encode(out);
        self.groups.encode(out);
        self.last_member.encode(out);
        self.last_queue.encode(out);
        self.last_group.encode(out);
        self.sequences.encode(out);
        self.restores.encode(out);
    }

    fn decode_state(version: MachineVersion, input: &mut Reader) -> Result<MetaMachine, DecodeError> {
        let mut machine = MetaMachine {
            version,
            time_ms: Codec::decode(input)?,
            cluster: Codec::decode(input)?,
            members: Codec::decode(input)?,
            users: Codec::decode(input)?,
            vhosts: Codec::decode(input)?,
            queues: Codec::decode(input)?,
            groups: Codec::decode(input)?,
            last_member: Codec::decode(input)?,
            last_queue: Codec::decode(input)?,
            last_group: Codec::decode(input)?,
            sequences: Codec::decode(input)?,
            restores: Codec::decode(input)?,
            ..MetaMachine::default()
        };
        machine.derive();
        Ok(machine)
    }
}
