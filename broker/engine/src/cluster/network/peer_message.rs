//! Defines the RPC messages that cluster members send to each other, and their binary encoding.
//!
//! A frame is a sequence of messages. A message is a tag and its fields in the format of [`holdfast_machines::codec`].
//! Frames on one link stay in order, and some messages do not even need that ([`PeerMessage::lane`]). Arbitrary bytes
//! give an error, never a panic.

use bytes::Bytes;
use holdfast_machines::codec::{Codec, DecodeError, Message, Reader, Writer};
use holdfast_machines::ids::{BootId, ConsumerId, Incarnation, MemberId, QueueId, RaftGroupId};
use holdfast_machines::meta::MetaEffect;
use holdfast_machines::queue::{QueueCapacity, QueueEffect};

use crate::amqp::reply_address::ReplyAddress;
use crate::api::alarm_types::Alarms;
use crate::cluster::network::handshake::{DiskProgress, Hello, incarnation, put_incarnation};
use crate::cluster::network::peers::Lane;
use crate::cluster::time::ClockQuery;
use crate::cluster::vhosts_causing_alarms::Causes;
use crate::peer_protocol::archive_shipping::ShipMessage;
use crate::peer_protocol::archive_status::{BroadcastAck, StatusBroadcast};
use crate::peer_protocol::backup_barrier::BarrierMessage;
use crate::peer_protocol::dead_letter_backpressure::CapacityRequest;
use crate::peer_protocol::health_samples::HealthSampleReport;
use crate::peer_protocol::kafka::KafkaMessage;
use crate::peer_protocol::payload_references::{PackMessage, ReferenceMessage};
use crate::peer_protocol::queue_counts::CountMessage;
use crate::peer_protocol::quotas::QuotaMessage;
use crate::peer_protocol::recovery_points::PointMessage;
use crate::peer_protocol::stats_reports::{ReportPart, ReportQuery};
use crate::peer_protocol::stream_reads::ReaderMessage;
use crate::peer_protocol::surviving_replica_report::{CopyReport, put_lacking, put_reports, reports, with_lacking};
use crate::peer_protocol::volume_report::{SpaceReport, VolumeReport};

/// Each member sends a heartbeat to each peer every 150 ms (docs/internals/decisions.md, "One Raft group for each queue").
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    pub boot: BootId,
    /// The members that the sender hears on links. Other members can reach them through the sender. A member in this
    /// list knows that its messages to the sender arrive.
    pub hears: Vec<MemberId>,
    /// The age of the oldest unfinished journal write, in milliseconds.
    pub write_age_ms: u64,
    pub ready: bool,
    pub alarms: Alarms,
    /// Whether the sender is handing its leaderships over and should not get any.
    pub draining: bool,
}

/// Admits a blank member to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Invite {
    pub cluster_id: String,
    pub cluster_epoch: u64,
    pub member: MemberId,
    pub incarnation: Incarnation,
    /// The generation of the new member's replica of group 0.
    pub generation: u32,
    pub peers: Vec<String>,
}

/// An effect of a queue's group, for the gateway of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GatewayEffect {
    pub effect: QueueEffect,
    /// The message, for effects that deliver one.
    pub content: Option<Message>,
    /// For a confirm: how many voters have every confirmed command on disk.
    pub copies: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerMessage {
    Hello(Hello),
    /// The sender refuses the receiver, which logs the reason.
    Refused {
        reason: String,
    },
    /// Repeated while the sender has an alarm. Needs [`holdfast_machines::MachineVersion::MEMORY_USAGE`].
    AlarmCauses(Causes),
    Heartbeat(Heartbeat),
    /// Follows a heartbeat once a second. Needs [`holdfast_machines::MachineVersion::SLOW_MEMBERS`].
    HealthSample(Box<HealthSampleReport>),
    /// Follows a heartbeat once a second. Needs [`holdfast_machines::MachineVersion::PLACEMENT_BY_BYTES`].
    Volume(Box<VolumeReport>),
    /// Follows a heartbeat. Needs [`holdfast_machines::MachineVersion::SPACE_REPORTS`].
    Space(Box<SpaceReport>),
    /// Follows each heartbeat. This message and the next need [`holdfast_machines::MachineVersion::SECOND_PROCESSES`].
    DiskProgress(DiskProgress),
    /// The receiver is a second process with a member's identity, and must say so in its hellos.
    Denounced,
    /// The sender has no lease of the metadata. This message and the next need
    /// [`holdfast_machines::MachineVersion::LEASE_HANDOVERS`].
    LacksLease,
    /// The response of a member with a steady lease.
    HasLease,
    /// This message and the next need [`holdfast_machines::MachineVersion::AGREED_TIME`].
    AskClock(ClockQuery),
    /// Answers `AskClock` with the sender's wall clock, and with the agreed time if the sender knows it. Both are in
    /// milliseconds since 1970.
    Clock {
        query: ClockQuery,
        wall_ms: u64,
        agreed_ms: Option<u64>,
    },
    Invite(Invite),
    Envelope(Bytes),
    /// A gateway's batch of commands for the group's leader, encoded.
    Commands {
        group: RaftGroupId,
        batch: Bytes,
    },
    /// A gateway asks a group's leader for all confirms, answers and deliveries that the gateway may have missed.
    Attach {
        group: RaftGroupId,
        boot: BootId,
    },
    /// The answer to `Attach` is complete.
    Attached {
        group: RaftGroupId,
        term: u64,
    },
    /// The leaders of these groups and their terms, as far as the sender knows them.
    Leaders {
        groups: Vec<(RaftGroupId, (MemberId, u64))>,
    },
    /// Messages for a member that the sender cannot reach. The receiver passes them on.
    Relay {
        from: MemberId,
        to: MemberId,
        messages: Bytes,
    },
    /// The sender does not lead the group. `leader` is the last leader that it knows.
    NotLeading {
        group: RaftGroupId,
        leader: Option<MemberId>,
    },
    /// A gateway has missed the deliveries to a consumer after number `after`.
    DeliveriesAfter {
        group: RaftGroupId,
        queue: QueueId,
        consumer: ConsumerId,
        after: u64,
    },
    /// Answers `DeliveriesAfter`. Deliveries up to `through` that are not listed were settled or returned to the queue.
    Outstanding {
        group: RaftGroupId,
        queue: QueueId,
        consumer: ConsumerId,
        through: u64,
        deliveries: Vec<GatewayEffect>,
    },
    QueueEffect {
        group: RaftGroupId,
        effect: GatewayEffect,
    },
    /// The answer to a member's metadata command. The member must first apply group 0 up to `index`.
    MetaEffect {
        effect: MetaEffect,
        index: u64,
    },
    /// A member requests a lease from group 0's leader, and reports what it has applied of group 0.
    LeaseRequest {
        round: u64,
        applied: u64,
        boot: BootId,
    },
    /// Group 0's leader asks its voters whether they still follow it.
    LeaseProbe {
        round: u64,
    },
    /// A voter answers `LeaseProbe` with its term of group 0.
    LeaseProbeAck {
        round: u64,
        term: u64,
    },
    LeaseGrant {
        round: u64,
        commit: u64,
        /// The groups that the lease does not count for, ascending. Empty for members whose build does not know such
        /// leases ([`crate::cluster::network::handshake::Hello::knows_fences`]).
        fenced: Vec<RaftGroupId>,
    },
    /// The sender has applied group 0 up to `index`.
    MetaApplied {
        index: u64,
    },
    /// A group now has fewer voters in sync than its queues require, or has enough again.
    InSync {
        group: RaftGroupId,
        term: u64,
        /// The number of voters that answer and are nearly up to date.
        replicas: u32,
    },
    /// From group 0's leader to another group's leader: continue to move the group's replicas. Valid for one second.
    Permit {
        group: RaftGroupId,
    },
    /// Answers `Permit` with the state of the move.
    MoveStatus {
        group: RaftGroupId,
        note: MoveStatus,
    },
    /// From group 0's leader to another group's leader: transfer the group's leadership to member `to`.
    Lead {
        group: RaftGroupId,
        to: MemberId,
    },
    /// The sender's replica of group 0 with this generation is damaged.
    MetadataDamaged {
        generation: u32,
    },
    /// The receiver's damaged replica no longer belongs to group 0. The receiver may create a new replica of this
    /// generation.
    RejoinMetadata {
        generation: u32,
    },
    Barrier(BarrierMessage),
    Point(PointMessage),
    /// Asks which copies the receiver has of groups without a majority, and in which state.
    AskCopies {
        round: u64,
    },
    Copies {
        round: u64,
        copies: Vec<CopyReport>,
    },
    /// These groups do not begin the next incarnations that the receiver had asked for, because they have changed
    /// meanwhile. `nonce` identifies the incarnations.
    RecoveryDeclined {
        nonce: u64,
        groups: Vec<RaftGroupId>,
    },
    /// Asks the leader of a full queue to say when the queue has capacity. This message and the next one need
    /// [`holdfast_machines::MachineVersion::WAITING_DEAD_LETTERS`].
    AskCapacity(CapacityRequest),
    /// Answers `AskCapacity` of the group `from`.
    Capacity {
        from: RaftGroupId,
        queue: QueueId,
        capacity: QueueCapacity,
    },
    /// As `DirectReply`, and the receiver answers. This message and the next one need
    /// [`holdfast_machines::MachineVersion::CONFIRMED_REPLIES`].
    OfferReply {
        number: u64,
        address: ReplyAddress,
        message: Message,
    },
    /// Answers `OfferReply`.
    ReplyTaken {
        number: u64,
        is_refused: bool,
    },
    /// An answer for a client of the receiver. This message and the next two need
    /// [`holdfast_machines::MachineVersion::DIRECT_REPLIES`].
    DirectReply {
        address: ReplyAddress,
        message: Message,
    },
    /// Asks whether the client at this address still awaits answers.
    AskReplyConsumer {
        address: ReplyAddress,
    },
    /// Answers `AskReplyConsumer`.
    ReplyConsumer {
        address: ReplyAddress,
        is_there: bool,
    },
    /// Asks for a report for the management API. This message and the next three need
    /// [`holdfast_machines::MachineVersion::MANAGEMENT`].
    AskReport {
        number: u64,
        query: ReportQuery,
    },
    /// A part of the answer to `AskReport`.
    Report {
        number: u64,
        is_last: bool,
        part: Box<ReportPart>,
    },
    /// The same with its details. Needs [`holdfast_machines::MachineVersion::DETAILED_REPORTS`].
    DetailedReport {
        number: u64,
        is_last: bool,
        part: Box<ReportPart>,
    },
    /// This message and the next need [`holdfast_machines::MachineVersion::COUNT_READS`].
    Count(CountMessage),
    /// The sender's consumers of the group, which have this prefetch together, mostly wait for their acknowledgements.
    AcksWait {
        group: RaftGroupId,
        prefetch: u64,
    },
    Quota(QuotaMessage),
    Reference(ReferenceMessage),
    Pack(PackMessage),
    Ship(ShipMessage),
    Stream(ReaderMessage),
    Kafka(Box<KafkaMessage>),
    ArchiveBroadcast(Box<StatusBroadcast>),
    ArchiveBroadcastAck(BroadcastAck),
    /// Asks the receiver to close a client's connection.
    CloseClient {
        conn: u64,
        reason: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MoveStatus {
    pub held: bool,
    /// The present step, or the reason why there is none.
    pub text: String,
}

impl PeerMessage {
    /// Most messages must stay in order. Heartbeats and messages about clocks and leases need not, because their
    /// receiver can tell which is newer. [`holdfast_replica::Envelope::may_overtake`] decides about envelopes.
    pub(crate) fn lane(&self) -> Lane {
        match self {
            Self::Heartbeat(_)
            | Self::HealthSample(_)
            | Self::Volume(_)
            | Self::Space(_)
            | Self::DiskProgress(_)
            | Self::AlarmCauses(_)
            | Self::AskClock(_)
            | Self::Clock { .. }
            | Self::MetaApplied { .. }
            | Self::AcksWait { .. }
            | Self::LacksLease
            | Self::HasLease
            | Self::LeaseRequest { .. }
            | Self::LeaseProbe { .. }
            | Self::LeaseProbeAck { .. }
            | Self::LeaseGrant { .. } => Lane::Beside,
            Self::Point(message) if message.is_urgent() => Lane::Beside,
            _ => Lane::InOrder,
        }
    }
}

impl Codec for Heartbeat {
    fn encode(&self, out: &mut Writer) {
        self.boot.encode(out);
        self.hears.encode(out);
        self.write_age_ms.encode(out);
        self.ready.encode(out);
        self.alarms.memory.encode(out);
        self.alarms.disk.encode(out);
        self.alarms.transient.encode(out);
        self.draining.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            boot: Codec::decode(input)?,
            hears: Codec::decode(input)?,
            write_age_ms: Codec::decode(input)?,
            ready: Codec::decode(input)?,
            alarms: Alarms {
                memory: Codec::decode(input)?,
                disk: Codec::decode(input)?,
                transient: Codec::decode(input)?,
            },
            draining: Codec::decode(input)?,
        })
    }
}

impl Codec for Invite {
    fn encode(&self, out: &mut Writer) {
        self.cluster_id.encode(out);
        self.cluster_epoch.encode(out);
        self.member.encode(out);
        put_incarnation(self.incarnation, out);
        self.generation.encode(out);
        self.peers.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster_id: Codec::decode(input)?,
            cluster_epoch: Codec::decode(input)?,
            member: Codec::decode(input)?,
            incarnation: incarnation(input)?,
            generation: Codec::decode(input)?,
            peers: Codec::decode(input)?,
        })
    }
}

impl Codec for GatewayEffect {
    fn encode(&self, out: &mut Writer) {
        self.effect.encode(out);
        self.content.encode(out);
        if matches!(self.effect, QueueEffect::Confirm { .. }) {
            out.u8(self.copies);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (effect, content) = (Codec::decode(input)?, Codec::decode(input)?);
        let copies = if matches!(effect, QueueEffect::Confirm { .. }) { input.u8()? } else { 0 };
        Ok(Self { effect, content, copies })
    }
}

impl Codec for PeerMessage {
    fn encode(&self, out: &mut Writer) {
        match self {
            Self::Hello(hello) => tagged(out, 1, |out| hello.encode(out)),
            Self::Refused { reason } => tagged(out, 2, |out| reason.encode(out)),
            Self::Heartbeat(heartbeat) => tagged(out, 3, |out| heartbeat.encode(out)),
            Self::HealthSample(report) => tagged(out, 29, |out| report.encode(out)),
            Self::Volume(report) => tagged(out, 28, |out| report.encode(out)),
            Self::Space(report) => tagged(out, 240, |out| report.encode(out)),
            Self::DiskProgress(disk) => tagged(out, 24, |out| {
                disk.boot.encode(out);
                disk.sequence.encode(out);
            }),
            Self::Denounced => out.u8(25),
            Self::LacksLease => out.u8(230),
            Self::HasLease => out.u8(231),
            Self::AskClock(query) => tagged(out, 22, |out| query.encode(out)),
            Self::Clock { query, wall_ms, agreed_ms } => tagged(out, 23, |out| {
                query.encode(out);
                wall_ms.encode(out);
                agreed_ms.encode(out);
            }),
            Self::Invite(invite) => tagged(out, 4, |out| invite.encode(out)),
            Self::Envelope(bytes) => tagged(out, 5, |out| bytes.encode(out)),
            Self::Commands { group, batch } => tagged(out, 6, |out| {
                group.encode(out);
                batch.encode(out);
            }),
            Self::Attach { group, boot } => tagged(out, 7, |out| {
                group.encode(out);
                boot.encode(out);
            }),
            Self::Attached { group, term } => tagged(out, 8, |out| {
                group.encode(out);
                term.encode(out);
            }),
            Self::Leaders { groups } => tagged(out, 9, |out| groups.encode(out)),
            Self::Relay { from, to, messages } => tagged(out, RELAY, |out| {
                from.encode(out);
                to.encode(out);
                messages.encode(out);
            }),
            Self::NotLeading { group, leader } => tagged(out, 10, |out| {
                group.encode(out);
                leader.encode(out);
            }),
            Self::DeliveriesAfter { group, queue, consumer, after } => tagged(out, 11, |out| {
                group.encode(out);
                queue.encode(out);
                consumer.encode(out);
                after.encode(out);
            }),
            Self::Outstanding { group, queue, consumer, through, deliveries } => tagged(out, 19, |out| {
                group.encode(out);
                queue.encode(out);
                consumer.encode(out);
                through.encode(out);
                deliveries.encode(out);
            }),
            Self::QueueEffect { group, effect } => tagged(out, 12, |out| {
                group.encode(out);
                effect.encode(out);
            }),
            Self::MetaEffect { effect, index } => tagged(out, 13, |out| {
                effect.encode(out);
                index.encode(out);
            }),
            Self::LeaseRequest { round, applied, boot } => tagged(out, 14, |out| {
                round.encode(out);
                applied.encode(out);
                boot.encode(out);
            }),
            Self::LeaseProbe { round } => tagged(out, 15, |out| round.encode(out)),
            Self::LeaseProbeAck { round, term } => tagged(out, 16, |out| {
                round.encode(out);
                term.encode(out);
            }),
            Self::LeaseGrant { round, commit, fenced } if fenced.is_empty() => tagged(out, 17, |out| {
                round.encode(out);
                commit.encode(out);
            }),
            Self::LeaseGrant { round, commit, fenced } => tagged(out, 38, |out| {
                round.encode(out);
                commit.encode(out);
                fenced.encode(out);
            }),
            Self::MetaApplied { index } => tagged(out, 18, |out| index.encode(out)),
            Self::InSync { group, term, replicas } => tagged(out, 21, |out| {
                group.encode(out);
                term.encode(out);
                replicas.encode(out);
            }),
            Self::Permit { group } => tagged(out, 30, |out| group.encode(out)),
            Self::MoveStatus { group, note } => tagged(out, 31, |out| {
                group.encode(out);
                note.held.encode(out);
                note.text.encode(out);
            }),
            Self::Lead { group, to } => tagged(out, 32, |out| {
                group.encode(out);
                to.encode(out);
            }),
            Self::MetadataDamaged { generation } => tagged(out, 33, |out| generation.encode(out)),
            Self::RejoinMetadata { generation } => tagged(out, 34, |out| generation.encode(out)),
            Self::Barrier(message) => tagged(out, 35, |out| message.encode(out)),
            Self::Count(message) => tagged(out, 220, |out| message.encode(out)),
            Self::AcksWait { group, prefetch } => tagged(out, 221, |out| {
                group.encode(out);
                prefetch.encode(out);
            }),
            Self::Quota(message) => tagged(out, 185, |out| message.encode(out)),
            Self::Reference(message) => tagged(out, 210, |out| message.encode(out)),
            Self::Pack(message) => tagged(out, 211, |out| message.encode(out)),
            Self::Point(message) => message.encode(out),
            Self::Stream(message) => message.encode(out),
            Self::Kafka(message) => {
                out.u8(170);
                message.encode(out);
            }
            Self::AskCopies { round } => tagged(out, 36, |out| round.encode(out)),
            Self::Copies { round, copies } => {
                let lacks = copies.iter().any(|copy| copy.lacks > 0);
                tagged(out, if lacks { 40 } else { 37 }, |out| {
                    round.encode(out);
                    put_reports(copies, out);
                    if lacks {
                        put_lacking(copies, out);
                    }
                });
            }
            Self::ArchiveBroadcast(broadcast) => tagged(out, 110, |out| broadcast.encode(out)),
            Self::ArchiveBroadcastAck(receipt) => tagged(out, 111, |out| receipt.encode(out)),
            Self::Ship(message) => tagged(out, 105, |out| message.encode(out)),
            Self::AskCapacity(wanted) => tagged(out, 60, |out| wanted.encode(out)),
            Self::Capacity { from, queue, capacity } => tagged(out, 61, |out| {
                from.encode(out);
                queue.encode(out);
                capacity.encode(out);
            }),
            Self::OfferReply { number, address, message } => tagged(out, 62, |out| {
                number.encode(out);
                address.encode(out);
                message.encode(out);
            }),
            Self::ReplyTaken { number, is_refused } => tagged(out, 63, |out| {
                number.encode(out);
                is_refused.encode(out);
            }),
            Self::DirectReply { address, message } => tagged(out, 41, |out| {
                address.encode(out);
                message.encode(out);
            }),
            Self::AskReplyConsumer { address } => tagged(out, 42, |out| address.encode(out)),
            Self::ReplyConsumer { address, is_there } => tagged(out, 43, |out| {
                address.encode(out);
                is_there.encode(out);
            }),
            Self::AskReport { number, query } => tagged(out, 44, |out| {
                number.encode(out);
                query.encode(out);
            }),
            Self::Report { number, is_last, part } => tagged(out, 45, |out| {
                number.encode(out);
                is_last.encode(out);
                part.encode(out);
            }),
            Self::DetailedReport { number, is_last, part } if !part.memory_usage.is_empty() => {
                tagged(out, 130, |out| {
                    number.encode(out);
                    is_last.encode(out);
                    part.memory_usage.encode(out);
                })
            }
            Self::DetailedReport { number, is_last, part } if !part.findings.is_empty() => tagged(out, 135, |out| {
                number.encode(out);
                is_last.encode(out);
                part.findings.encode(out);
            }),
            Self::DetailedReport { number, is_last, part } if part.has_jobs_or_rates() => tagged(out, 160, |out| {
                number.encode(out);
                is_last.encode(out);
                part.encode_with_jobs(out);
            }),
            Self::DetailedReport { number, is_last, part } if part.has_resources() => tagged(out, 134, |out| {
                number.encode(out);
                is_last.encode(out);
                part.encode_with_resources(out);
            }),
            Self::DetailedReport { number, is_last, part } if part.has_message_operations() => {
                tagged(out, 132, |out| {
                    number.encode(out);
                    is_last.encode(out);
                    part.encode_with_message_operations(out);
                })
            }
            Self::DetailedReport { number, is_last, part } if part.logins.is_some() => tagged(out, 133, |out| {
                number.encode(out);
                is_last.encode(out);
                part.logins.encode(out);
            }),
            Self::AlarmCauses(causes) => tagged(out, 131, |out| causes.encode(out)),
            Self::DetailedReport { number, is_last, part } => tagged(out, 80, |out| {
                number.encode(out);
                is_last.encode(out);
                part.encode_with_details(out);
            }),
            Self::CloseClient { conn, reason } => tagged(out, 46, |out| {
                conn.encode(out);
                reason.encode(out);
            }),
            Self::RecoveryDeclined { nonce, groups } => tagged(out, 39, |out| {
                nonce.encode(out);
                groups.encode(out);
            }),
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(match input.u8()? {
            1 => Self::Hello(Codec::decode(input)?),
            2 => Self::Refused { reason: Codec::decode(input)? },
            3 => Self::Heartbeat(Codec::decode(input)?),
            29 => Self::HealthSample(Codec::decode(input)?),
            28 => Self::Volume(Codec::decode(input)?),
            240 => Self::Space(Codec::decode(input)?),
            24 => Self::DiskProgress(DiskProgress { boot: Codec::decode(input)?, sequence: Codec::decode(input)? }),
            25 => Self::Denounced,
            230 => Self::LacksLease,
            231 => Self::HasLease,
            22 => Self::AskClock(Codec::decode(input)?),
            23 => Self::Clock {
                query: Codec::decode(input)?,
                wall_ms: Codec::decode(input)?,
                agreed_ms: Codec::decode(input)?,
            },
            4 => Self::Invite(Codec::decode(input)?),
            5 => Self::Envelope(input.bytes()?),
            6 => Self::Commands { group: Codec::decode(input)?, batch: input.bytes()? },
            7 => Self::Attach { group: Codec::decode(input)?, boot: Codec::decode(input)? },
            8 => Self::Attached { group: Codec::decode(input)?, term: Codec::decode(input)? },
            9 => Self::Leaders { groups: Codec::decode(input)? },
            RELAY => Self::Relay { from: Codec::decode(input)?, to: Codec::decode(input)?, messages: input.bytes()? },
            10 => Self::NotLeading { group: Codec::decode(input)?, leader: Codec::decode(input)? },
            11 => Self::DeliveriesAfter {
                group: Codec::decode(input)?,
                queue: Codec::decode(input)?,
                consumer: Codec::decode(input)?,
                after: Codec::decode(input)?,
            },
            12 => Self::QueueEffect { group: Codec::decode(input)?, effect: Codec::decode(input)? },
            13 => Self::MetaEffect { effect: Codec::decode(input)?, index: Codec::decode(input)? },
            14 => Self::LeaseRequest {
                round: Codec::decode(input)?,
                applied: Codec::decode(input)?,
                boot: Codec::decode(input)?,
            },
            15 => Self::LeaseProbe { round: Codec::decode(input)? },
            16 => Self::LeaseProbeAck { round: Codec::decode(input)?, term: Codec::decode(input)? },
            17 => Self::LeaseGrant { round: Codec::decode(input)?, commit: Codec::decode(input)?, fenced: Vec::new() },
            18 => Self::MetaApplied { index: Codec::decode(input)? },
            21 => Self::InSync {
                group: Codec::decode(input)?,
                term: Codec::decode(input)?,
                replicas: Codec::decode(input)?,
            },
            30 => Self::Permit { group: Codec::decode(input)? },
            31 => Self::MoveStatus {
                group: Codec::decode(input)?,
                note: MoveStatus { held: Codec::decode(input)?, text: Codec::decode(input)? },
            },
            32 => Self::Lead { group: Codec::decode(input)?, to: Codec::decode(input)? },
            33 => Self::MetadataDamaged { generation: Codec::decode(input)? },
            34 => Self::RejoinMetadata { generation: Codec::decode(input)? },
            35 => Self::Barrier(Codec::decode(input)?),
            tag @ PointMessage::FIRST_TAG..=PointMessage::LAST_TAG => Self::Point(PointMessage::decode(tag, input)?),
            170 => Self::Kafka(Codec::decode(input)?),
            tag @ ReaderMessage::FIRST_TAG..=ReaderMessage::LAST_TAG => {
                Self::Stream(ReaderMessage::decode(tag, input)?)
            }
            36 => Self::AskCopies { round: Codec::decode(input)? },
            37 => Self::Copies { round: Codec::decode(input)?, copies: reports(input)? },
            40 => Self::Copies { round: Codec::decode(input)?, copies: with_lacking(reports(input)?, input)? },
            38 => Self::LeaseGrant {
                round: Codec::decode(input)?,
                commit: Codec::decode(input)?,
                fenced: Codec::decode(input)?,
            },
            220 => Self::Count(Codec::decode(input)?),
            221 => Self::AcksWait { group: Codec::decode(input)?, prefetch: Codec::decode(input)? },
            185 => Self::Quota(Codec::decode(input)?),
            210 => Self::Reference(Codec::decode(input)?),
            211 => Self::Pack(Codec::decode(input)?),
            105 => Self::Ship(Codec::decode(input)?),
            110 => Self::ArchiveBroadcast(Codec::decode(input)?),
            111 => Self::ArchiveBroadcastAck(Codec::decode(input)?),
            60 => Self::AskCapacity(Codec::decode(input)?),
            61 => Self::Capacity {
                from: Codec::decode(input)?,
                queue: Codec::decode(input)?,
                capacity: Codec::decode(input)?,
            },
            62 => Self::OfferReply {
                number: Codec::decode(input)?,
                address: Codec::decode(input)?,
                message: Codec::decode(input)?,
            },
            63 => Self::ReplyTaken { number: Codec::decode(input)?, is_refused: Codec::decode(input)? },
            41 => Self::DirectReply { address: Codec::decode(input)?, message: Codec::decode(input)? },
            42 => Self::AskReplyConsumer { address: Codec::decode(input)? },
            43 => Self::ReplyConsumer { address: Codec::decode(input)?, is_there: Codec::decode(input)? },
            44 => Self::AskReport { number: Codec::decode(input)?, query: Codec::decode(input)? },
            45 => Self::Report {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Codec::decode(input)?,
            },
            130 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart { memory_usage: Codec::decode(input)?, ..ReportPart::default() }),
            },
            135 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart { findings: Codec::decode(input)?, ..ReportPart::default() }),
            },
            131 => Self::AlarmCauses(Codec::decode(input)?),
            132 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart::decode_with_message_operations(input)?),
            },
            133 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart { logins: Codec::decode(input)?, ..ReportPart::default() }),
            },
            160 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart::decode_with_jobs(input)?),
            },
            134 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart::decode_with_resources(input)?),
            },
            80 => Self::DetailedReport {
                number: Codec::decode(input)?,
                is_last: Codec::decode(input)?,
                part: Box::new(ReportPart::decode_with_details(input)?),
            },
            46 => Self::CloseClient { conn: Codec::decode(input)?, reason: Codec::decode(input)? },
            39 => Self::RecoveryDeclined { nonce: Codec::decode(input)?, groups: Codec::decode(input)? },
            19 => Self::Outstanding {
                group: Codec::decode(input)?,
                queue: Codec::decode(input)?,
                consumer: Codec::decode(input)?,
                through: Codec::decode(input)?,
                deliveries: Codec::decode(input)?,
            },
            tag => return Err(DecodeError::UnknownTag { what: "peer message", tag }),
        })
    }
}

fn tagged(out: &mut Writer, tag: u8, fields: impl FnOnce(&mut Writer)) {
    out.u8(tag);
    fields(out);
}

/// The first byte of a frame that holds only one encoded envelope. No message has this tag.
pub(crate) const ENVELOPE_FRAME: u8 = 255;

/// The first byte of a [short frame](super::frame_compression). No message has this tag either.
pub(crate) const SHORT_FRAME: u8 = 254;

/// The tag of [`PeerMessage::Relay`].
const RELAY: u8 = 20;

/// Tells whether a large frame may be dropped if too much data waits for a link. Raft sends its envelopes again, and
/// senders never rely on relayed messages.
pub fn is_sent_again(frame: &[u8]) -> bool {
    matches!(frame, [ENVELOPE_FRAME | RELAY, ..] | [SHORT_FRAME, ENVELOPE_FRAME, ..])
}

/// Decodes the messages of a frame one by one, up to the first error.
pub(crate) struct Frame {
    envelope: Option<Bytes>,
    rest: Reader,
}

impl Frame {
    pub(crate) fn new(bytes: Bytes) -> Self {
        if bytes.first() == Some(&ENVELOPE_FRAME) {
            return Self { envelope: Some(bytes.slice(1..)), rest: Reader::new(Bytes::new()) };
        }
        Self { envelope: None, rest: Reader::new(bytes) }
    }
}

impl Iterator for Frame {
    type Item = Result<PeerMessage, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(envelope) = self.envelope.take() {
            return Some(Ok(PeerMessage::Envelope(envelope)));
        }
        if self.rest.remaining() == 0 {
            return None;
        }
        let message = PeerMessage::decode(&mut self.rest);
        if message.is_err() {
            self.rest = Reader::new(Bytes::new());
        }
        Some(message)
    }
}

#[cfg(test)]
#[path = "peer_message_tests.rs"]
mod tests;
