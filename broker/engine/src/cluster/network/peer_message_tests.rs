//! Tests of the encoding of peer messages.

use holdfast_machines::MachineVersion;
use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::StreamStart;

use super::*;
use crate::cx::rng::Rng;
use crate::peer_protocol::archive_status::CutChange;
use crate::peer_protocol::health_samples::{Cause, HealthSample, SlowFinding, SpeedStatus};
use crate::peer_protocol::payload_references::Checksum;
use crate::peer_protocol::queue_counts::CountQuery;
use crate::peer_protocol::stream_reads::{
    EndOffsets, Filter, Isolation, RangeRequest, RangeStart, Record, RecordRange, StreamId,
};
use crate::stats::{
    ChannelDeliveries, ChannelPlace, ChannelReport, ClientDetails, ClientReport, ConnectionCounts, ConsumerDetails,
    ConsumerReport, ExchangeStats, Growth, LeaderQueueStats, MemberCounters, MemberResources, MemberStats,
    MessagePaths, PathEnd, ProcessStats, QueueUsage, Rate, RepairReport, Sample, Uncommitted, WaitingMessage, ZoneRisk,
};

fn report_part() -> ReportPart {
    let consumer = ConsumerReport { tag: "t".into(), queue: "q".into(), no_ack: true, ..ConsumerReport::default() };
    let channel = ChannelReport {
        number: 1,
        prefetch: (2, 3),
        consumers: vec![consumer],
        deliveries: Some(ChannelDeliveries { got_empty: Rate { total: 9, per_1000_s: 4 }, ..Default::default() }),
        ..ChannelReport::default()
    };
    let client = ClientReport { conn: 8, peer: "a:1".into(), channels: vec![channel], ..ClientReport::default() };
    ReportPart {
        queues: vec![(QueueId(7), LeaderQueueStats { ready: 4, ..LeaderQueueStats::default() })],
        clients: vec![client],
        exchanges: vec![(("/".into(), "x".into()), ExchangeStats::default())],
        history: vec![(60_000, Sample { ready: 5, ..Sample::default() })],
        uses: vec![ConnectionCounts { vhost: "/".into(), user: "a".into(), connections: 2, channels: 3 }],
        members: vec![MemberStats { behind: vec![("b".into(), 2)], write_us: 9, ..MemberStats::default() }],
        risks: vec![ZoneRisk { zone: "z".into(), queue: "/q".into(), left: 1, needed: 2 }],
        repairs: vec![RepairReport { queues: vec!["q".into()], why: "w".into(), ..RepairReport::default() }],
        messages: vec![WaitingMessage { body_bytes: 3, expires_in_ms: Some(4), ..WaitingMessage::default() }],
        paths: vec![MessagePaths {
            filled: vec![((ChannelPlace { channel: 3, ..ChannelPlace::default() }, "q".into()), Rate::default())],
            ..MessagePaths::default()
        }],
        reach: 300,
        ..ReportPart::default()
    }
}

fn detailed_part() -> ReportPart {
    let mut part = report_part();
    let usage = QueueUsage { head_timestamp: Some(Some(5)), exclusive_tag: Some("t".into()), ..QueueUsage::default() };
    part.details.usages = vec![(QueueId(7), usage)];
    part.details.single_active = vec![(QueueId(7), ConsumerId::default())];
    part.details.counters = Some(MemberCounters { uptime_ms: 9, ..MemberCounters::default() });
    part.queues[0].1.growth = Some(Growth { ready: -3, unacked: 2 });
    part.clients[0].details = Some(ClientDetails { frame_max: 4096, ..ClientDetails::default() });
    part.clients[0].channels[0].consumers[0].details = Some(ConsumerDetails::default());
    part
}

fn part_with_resources() -> ReportPart {
    let mut part = detailed_part();
    let resources =
        MemberResources { max_connections: 7, process: Some(ProcessStats { pid: 3, ..Default::default() }) };
    part.details.counters = part.details.counters.map(|it| MemberCounters { resources: Some(resources), ..it });
    part.details.usages[0].1.memory_bytes = Some(300);
    part.clients[0].channels[0].uncommitted = Some(Uncommitted { messages: 1, acks: 2 });
    part
}

/// Members of machine version 12 read this message.
#[test]
fn a_report_without_resources_is_a_detailed_one() {
    let mut part = part_with_resources();
    part.remove_resources();
    assert_eq!((part.has_resources(), part), (false, detailed_part()));
}

/// Members of machine version 8 read this message.
#[test]
fn a_plain_report_leaves_the_details_out() {
    let bytes = |part| PeerMessage::Report { number: 3, is_last: true, part: Box::new(part) }.to_bytes();
    assert_eq!(bytes(detailed_part()), bytes(report_part()));
}

fn samples() -> Vec<PeerMessage> {
    let consumer = ConsumerId::default();
    let query = CountQuery { boot: BootId(4), number: 9, group: RaftGroupId(3), queue: QueueId(4), confirmed: 7 };
    let question = ClockQuery { boot: BootId(4), asked: holdfast_machines::time::Instant(5) };
    let stream = StreamId { group: RaftGroupId(3), queue: QueueId(4) };
    let place = RangeStart {
        stream,
        filter: Some(Filter::new(&["b".into(), "a".into()], true)),
        cleaned: 3,
        isolation: Isolation::Uncommitted,
        from: 2,
    };
    let removed = crate::peer_protocol::stream_reads::Removed { floor: 1, cleaned: 3 };
    let record = Record { offset: 3, arrived_ms: 7, message: Message::default() };
    let mut samples = vec![
        PeerMessage::AskCapacity(CapacityRequest {
            group: RaftGroupId(3),
            queue: QueueId(4),
            from: RaftGroupId(5),
            bytes: 600,
        }),
        PeerMessage::Capacity { from: RaftGroupId(5), queue: QueueId(4), capacity: QueueCapacity::UNLIMITED },
        PeerMessage::OfferReply {
            number: 7,
            address: ReplyAddress::parse("amq.rabbitmq.reply-to.1-2-3-4-5").expect("an address"),
            message: Message::default(),
        },
        PeerMessage::ArchiveBroadcast(Box::new(StatusBroadcast {
            number: 4,
            backups: Some(vec![Default::default()]),
            cuts: vec![CutChange { moved: [(RaftGroupId(3), None)].into(), ..CutChange::default() }],
            ..StatusBroadcast::default()
        })),
        PeerMessage::ArchiveBroadcastAck(BroadcastAck {
            term: 2,
            number: 4,
            boot: BootId(5),
            is_in_step: true,
            url: Some("s3://dr".into()),
            drained: 1,
        }),
        PeerMessage::ReplyTaken { number: 7, is_refused: true },
        PeerMessage::Stream(ReaderMessage::Watch {
            stream,
            end: EndOffsets { committed: 5, uncommitted: Some(7) },
            removed,
        }),
        PeerMessage::Stream(ReaderMessage::End {
            stream,
            end: EndOffsets { committed: 1 << 40, uncommitted: None },
            removed: Default::default(),
        }),
        PeerMessage::Stream(ReaderMessage::Locate { stream, number: 8, start: StreamStart::Time { at_ms: 9 } }),
        PeerMessage::Stream(ReaderMessage::Located {
            number: 8,
            around: 2..4,
            end: EndOffsets { committed: 5, uncommitted: Some(7) },
            removed,
        }),
        PeerMessage::Stream(ReaderMessage::Read(RangeRequest { place: place.clone(), end: 5, max_bytes: 900 })),
        PeerMessage::Stream(ReaderMessage::Messages(RecordRange {
            place: place.clone(),
            to: 5,
            records: vec![record],
        })),
        PeerMessage::Stream(ReaderMessage::Unreadable(place)),
        PeerMessage::Hello(Hello {
            protocol: 1,
            cluster_id: Some("c".into()),
            cluster_epoch: 2,
            meta_incarnation: Incarnation { counter: 1, nonce: 8 },
            uuid: u128::MAX - 5,
            member: Some(MemberId(3)),
            boot: BootId(9),
            name: "demo-0-0".into(),
            supports: MachineVersion(7),
            address: "a:1".into(),
            awaits: vec![u128::MAX - 7, 3],
            knows_fences: true,
            provenance: crate::cluster::network::handshake::Provenance {
                disk: Some(DiskProgress { boot: BootId(8), sequence: 70 }),
                has_moved: true,
                is_denounced: true,
            },
        }),
        PeerMessage::DiskProgress(DiskProgress { boot: BootId(8), sequence: 70 }),
        PeerMessage::Denounced,
        PeerMessage::LacksLease,
        PeerMessage::HasLease,
        PeerMessage::HealthSample(Box::new(HealthSampleReport {
            sample: HealthSample { late_us: 1, write_us: 2, round_trip_us: Some(3), ..HealthSample::default() },
            speed_status: SpeedStatus::Recovering {
                finding: SlowFinding { cause: Cause::Disk, own_us: 4, peers_us: 5 },
            },
            relieved_of: Cause::ALL.into(),
        })),
        PeerMessage::Heartbeat(Heartbeat {
            boot: BootId(1),
            hears: vec![MemberId(2)],
            write_age_ms: 3,
            ready: true,
            alarms: Alarms { memory: true, disk: false, transient: true },
            draining: true,
        }),
        PeerMessage::Count(CountMessage::Ask { query }),
        PeerMessage::Count(CountMessage::Response { query, stats: Some(Default::default()) }),
        PeerMessage::AcksWait { group: RaftGroupId(3), prefetch: 10 },
        PeerMessage::AskClock(question),
        PeerMessage::Clock { query: question, wall_ms: 1_700_000_000_000, agreed_ms: Some(6) },
        PeerMessage::Invite(Invite {
            cluster_id: "c".into(),
            cluster_epoch: 1,
            member: MemberId(2),
            incarnation: Incarnation { counter: 1, nonce: 7 },
            generation: 3,
            peers: vec!["a:1".into()],
        }),
        PeerMessage::Commands { group: RaftGroupId(300), batch: Bytes::from_static(b"xyz") },
        PeerMessage::Leaders {
            groups: vec![(RaftGroupId(1), (MemberId(2), 2)), (RaftGroupId(u64::MAX), (MemberId(1), 1))],
        },
        PeerMessage::Relay { from: MemberId(1), to: MemberId(2), messages: Bytes::from_static(b"m") },
        PeerMessage::DeliveriesAfter { group: RaftGroupId(1), queue: QueueId(2), consumer, after: 3 },
        PeerMessage::QueueEffect {
            group: RaftGroupId(4),
            effect: GatewayEffect {
                effect: QueueEffect::Confirm { boot: BootId(1), seq: 5 },
                content: Some(Message { body: Bytes::from_static(b"body"), ..Message::default() }),
                copies: 3,
            },
        },
        PeerMessage::Reference(ReferenceMessage::Miss { consumer, number: 3 }),
        PeerMessage::Pack(PackMessage::Built {
            group: RaftGroupId(1),
            first: 300,
            checksum: Some(Checksum::of(b"pack")),
        }),
        PeerMessage::LeaseProbeAck { round: 1, term: 2 },
        PeerMessage::LeaseGrant { round: 1, commit: 300, fenced: Vec::new() },
        PeerMessage::LeaseGrant { round: 1, commit: 300, fenced: vec![RaftGroupId(2), RaftGroupId(u64::MAX)] },
        PeerMessage::InSync { group: RaftGroupId(4), term: 3, replicas: 2 },
        PeerMessage::RecoveryDeclined { nonce: u64::MAX, groups: vec![RaftGroupId(4)] },
        PeerMessage::MoveStatus { group: RaftGroupId(9), note: MoveStatus { held: true, text: "why".into() } },
        PeerMessage::MetadataDamaged { generation: 2 },
        PeerMessage::Copies {
            round: 3,
            copies: vec![CopyReport { group: RaftGroupId(7), damage: Some("torn".into()), ..CopyReport::default() }],
        },
        PeerMessage::Copies {
            round: 4,
            copies: vec![CopyReport { group: RaftGroupId(7), lacks: 300, ..CopyReport::default() }],
        },
        PeerMessage::AskReport { number: 3, query: ReportQuery::Queue(QueueId(7)) },
        PeerMessage::AskReport { number: 3, query: ReportQuery::Exchanges },
        PeerMessage::AskReport {
            number: 3,
            query: ReportQuery::Reach { queue: QueueId(7), messages: vec![MessageRef { index: 300, sub: 2 }] },
        },
        PeerMessage::AskReport { number: 3, query: ReportQuery::Paths(PathEnd::Connection { conn: 300 }) },
        PeerMessage::AskReport {
            number: 3,
            query: ReportQuery::Paths(PathEnd::Queue { vhost: "/".into(), name: "q".into() }),
        },
        PeerMessage::AskReport {
            number: 3,
            query: ReportQuery::Paths(PathEnd::Exchange { vhost: "/".into(), name: "x".into() }),
        },
        PeerMessage::AskReport { number: 3, query: ReportQuery::History(Some(QueueId(7))) },
        PeerMessage::Report { number: 3, is_last: true, part: Box::new(report_part()) },
        PeerMessage::DetailedReport { number: 3, is_last: true, part: Box::new(detailed_part()) },
        PeerMessage::DetailedReport { number: 3, is_last: true, part: Box::new(part_with_resources()) },
        PeerMessage::AskReport { number: 3, query: ReportQuery::SomeQueues(vec![QueueId(7)]) },
        PeerMessage::AskReport { number: 3, query: ReportQuery::Consumers(QueueId(7)) },
        PeerMessage::AskReport { number: 3, query: ReportQuery::Counters },
        PeerMessage::CloseClient { conn: 9, reason: "why".into() },
    ];
    samples.extend(crate::peer_protocol::archive_shipping::samples().into_iter().map(PeerMessage::Ship));
    samples.extend(crate::peer_protocol::backup_barrier::samples().into_iter().map(PeerMessage::Barrier));
    samples.extend(crate::peer_protocol::recovery_points::samples().into_iter().map(PeerMessage::Point));
    samples
}

#[test]
fn a_peer_frame_decodes_to_its_messages() {
    let mut out = Writer::default();
    for message in samples() {
        message.encode(&mut out);
    }
    let back: Result<Vec<_>, _> = Frame::new(out.into_bytes()).collect();
    assert_eq!(back.as_deref(), Ok(samples().as_slice()));
}

#[test]
fn decoding_a_damaged_peer_frame_does_not_panic() {
    let mut rng = Rng::new(1);
    for message in samples() {
        let bytes = message.to_bytes();
        for _ in 0..2_000 {
            let mut damaged = bytes.to_vec();
            damaged.truncate(rng.next_u64() as usize % (damaged.len() + 1));
            for _ in 0..=rng.next_u64() % 4 {
                let len = damaged.len();
                if len > 0 {
                    damaged[rng.next_u64() as usize % len] = rng.next_u64() as u8;
                }
            }
            let results: Vec<_> = Frame::new(Bytes::from(damaged)).collect();
            assert!(results.iter().rev().skip(1).all(Result::is_ok));
        }
    }
}
