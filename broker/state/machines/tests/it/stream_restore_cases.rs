//! Streams and topics that are restored in place.

use crate::support::stream::*;
use crate::support::*;
use holdfast_machines::field_table::Value;
use holdfast_machines::ids::{BootId, RaftGroupId, SessionId};
use holdfast_machines::in_place_restore_types::RestoreTarget;
use holdfast_machines::meta::{
    KAFKA_TOPIC, Limits, MetaCommand, MetaEffect, MetaMachine, MetaReply, NewMember, NewSuperStream, Partitions,
    Restoration, StreamRestoreCommand, StreamRules, TopicCommand, TopicSettings,
};
use holdfast_machines::queue::{ConsumerGroupChange, QueueCommand, QueueMachine, QueueReply, StreamStart};
use proptest::prelude::*;

const LATER_MS: u64 = 1_000 * HOUR_MS;

fn paused(rules: StreamRules) -> StreamLog {
    let mut log = StreamLog::of(QueueMachine::new(), rules, LATER_MS);
    log.lead(vec![QueueCommand::PauseTimers { queue: QUEUE }]);
    log
}

fn chunks(of: &StreamLog, position: u64) -> Vec<QueueCommand> {
    let chunks = of.stream().chunks_to_restore(position, |index| Ok(of.payloads[&index].clone()), |_| ());
    chunks.map(|chunk| QueueCommand::RestoreChunk { queue: QUEUE, chunk: chunk.expect("whole").into() }).collect()
}

fn end(of: &StreamLog) -> QueueCommand {
    QueueCommand::EndStreamRestore { queue: QUEUE, outline: of.stream().outline().into() }
}

/// A stream with gaps, trims, packs and named consumers.
fn after(events: &[u8]) -> StreamLog {
    let mut log = StreamLog::new(UNLIMITED);
    for (number, event) in (2..).zip(events) {
        let near_the_end = log.stream().next_offset().saturating_sub(u64::from(number % 4));
        log.now_ms += if *event == 0 { 2 * HOUR_MS } else { 7 };
        let commands = match event {
            1 => vec![QueueCommand::Trim { queue: QUEUE, before: StreamStart::Offset { offset: near_the_end } }],
            2 => log.next_pack().map(packing).into_iter().collect(),
            3 => {
                let (consumer, name) = (consumer(number), number.to_string());
                vec![QueueCommand::JoinStream { queue: QUEUE, consumer, name, start: near_the_end }]
            }
            4 => {
                log.recover(number);
                Vec::new()
            }
            _ => vec![publish(&number.to_string()), publish("second")],
        };
        log.send(commands);
    }
    log
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_copy_is_exact_however_its_chunks_are_repeated(events in proptest::collection::vec(0..9_u8, 0..40)) {
        let (original, mut copy) = (after(&events), paused(UNLIMITED));
        while let [next, later @ ..] = &chunks(&original, copy.stream().messages())[..] {
            assert_ne!(copy.ask(end(&original)), QueueReply::RestoreEnded);
            copy.send(later.iter().chain([next, next]).cloned().collect());
            copy.group.reload();
        }
        assert_eq!([copy.ask(end(&original)), copy.ask(end(&original))], [const { QueueReply::RestoreEnded }; 2]);
        copy.send(chunks(&original, 0));
        assert_eq!((copy.read(0), copy.check()), (original.read(0), Ok(())));
        let (found, expected) = (copy.stream().outline(), original.stream().outline());
        assert_eq!((found.floor, found.stored_offsets), (expected.floor, expected.stored_offsets));
        assert_eq!(found.next_offset, expected.next_offset);
        copy.publish_each(&["new"]);
        assert!(copy.stream().last_offset() >= expected.next_offset + (1 << 32));
    }
}

#[test]
fn retention_starts_again_when_clients_can_read() {
    let (original, mut copy) = (after(&[5]), paused(StreamRules { max_age_ms: Some(HOUR_MS), ..UNLIMITED }));
    copy.send(chunks(&original, 0));
    copy.ask(end(&original));
    let steps = [(5 * HOUR_MS, QueueCommand::StartTimers { queue: QUEUE }, 2), (HOUR_MS, QueueCommand::Expire, 2)];
    for (wait_ms, command, messages) in steps.into_iter().chain([(1, QueueCommand::Expire, 0)]) {
        copy.now_ms += wait_ms;
        copy.lead(vec![command]);
        copy.group.reload();
        assert_eq!(copy.stream().messages(), messages);
    }
}

#[test]
fn a_stream_in_use_takes_no_chunks() {
    let (original, mut other) = (after(&[5]), StreamLog::new(UNLIMITED));
    other.send(chunks(&original, 0));
    assert_eq!(other.listing(), "");
}

#[test]
fn a_restored_offset_replaces_only_one_into_an_earlier_stream() {
    let record = |stream: u64, offset: u8| {
        vec![ConsumerGroupChange {
            key: "k".into(),
            value: Some([&stream.to_be_bytes()[..], &[offset]].concat().into()),
        }]
    };
    for (stream, offset, keeps_coordinator) in [(6, 2, false), (7, 1, true), (8, 1, true)] {
        let mut log = StreamLog::new(UNLIMITED);
        log.ask(QueueCommand::StoreGroups { queue: QUEUE, token: 1, claims: true, changes: record(stream, 1) });
        log.ask(QueueCommand::RestoreOffsets { queue: QUEUE, records: record(7, 2) });
        assert_eq!(log.group.machine.consumer_group_records(QUEUE).next().expect("a record").1[8], offset);
        assert_eq!(log.group.machine.consumer_groups_token(QUEUE) == Some(1), keeps_coordinator);
    }
}

fn member(n: u64) -> NewMember {
    NewMember { uuid: format!("u{n}"), name: format!("m{n}"), boot: Some(BootId(n * 100)), ..NewMember::default() }
}

/// The code of the refusal, or 0.
fn code(group: &mut Group<MetaMachine>, command: MetaCommand) -> u16 {
    let refusal = group.send(BootId(100), vec![command]).into_iter().find_map(|effect| match effect {
        MetaEffect::Reply { reply: MetaReply::Refused { refusal }, .. } => Some(refusal.code),
        _ => None,
    });
    group.reload();
    refusal.unwrap_or(0)
}

fn creation(name: &str) -> MetaCommand {
    let (partitions, arguments) = (Partitions::OfTopic { count: 2 }, [(KAFKA_TOPIC, Value::string(name))].into());
    let new = NewSuperStream { vhost: "/".into(), name: name.into(), partitions, arguments };
    let settings = TopicSettings { values: [("cleanup.policy".into(), "compact".into())].into() };
    MetaCommand::Topics { command: TopicCommand::Create { new, settings }, silent: Vec::new() }
}

fn step(name: &str, id: &str, command: StreamRestoreCommand) -> MetaCommand {
    let target = RestoreTarget { vhost: "/".into(), name: name.into(), id: id.into() }.into();
    MetaCommand::Topics { command: TopicCommand::Restore { target, command }, silent: Vec::new() }
}

fn with_topic() -> Group<MetaMachine> {
    let mut group = bootstrapped(3, 3, member);
    assert_eq!(code(&mut group, creation("t")), 0);
    group
}

fn begin(name: &str, id: &str) -> MetaCommand {
    let layout = with_topic().machine.layout_of_super_stream("/", "t", name).expect("a topic").into();
    step(name, id, StreamRestoreCommand::Begin { layout })
}

fn filled(stream: &str) -> MetaCommand {
    MetaCommand::CompleteQueueRestore { vhost: "/".into(), name: stream.into(), id: "r".into() }
}

fn abandon(id: &str) -> MetaCommand {
    MetaCommand::AbandonRestore { vhost: "/".into(), name: "new".into(), id: id.into() }
}

fn exchange(name: &str) -> MetaCommand {
    let (vhost, name, kind, arguments) = ("/".into(), name.into(), "direct".into(), Default::default());
    MetaCommand::DeclareExchange { vhost, name, kind, durable: true, auto_delete: false, internal: false, arguments }
}

#[test]
fn a_topic_is_locked_until_all_its_parts_appear_at_once() {
    let mut group = with_topic();
    let complete = || step("new", "r", StreamRestoreCommand::Complete);
    let stored = step("new", "r", StreamRestoreCommand::OffsetsStored);
    for command in [begin("new", "r"), filled("new#0"), begin("new", "r"), filled("new#1")] {
        assert_eq!(code(&mut group, command), 0);
        let partition = declare_queue("new#0", SessionId::default());
        for taker in [creation("new"), exchange("new"), exchange("new.by-key"), partition, begin("new", "other")] {
            assert_eq!(code(&mut group, taker.clone()), 405, "{taker:?}");
        }
        assert_eq!([code(&mut group, complete()), code(&mut group, abandon("other"))], [406, 406]);
    }
    for command in [stored, complete(), begin("new", "r"), complete()] {
        assert_eq!(code(&mut group, command), 0);
    }
    assert_eq!(code(&mut group, abandon("r")), 406);
    let mut created = with_topic();
    created.lead(creation("new"));
    let layout = |group: &Group<MetaMachine>| group.machine.layout_of_super_stream("/", "new", "new");
    assert_eq!(layout(&group), layout(&created));

    let (exchanges, partitions) = (vec!["new".into(), "new.by-key".into()], group.machine.partitions_of("/", "new"));
    group.lead(MetaCommand::DeleteSuperStream { vhost: "/".into(), exchanges, partitions });
    assert_eq!(group.machine.stream_restore("/", "new"), None);
}

#[test]
fn a_refused_or_abandoned_restore_leaves_nothing() {
    let limit =
        MetaCommand::SetVhostLimits { vhost: "/".into(), limits: Limits { queues: Some(3), ..Limits::default() } };
    for blocker in [creation("new"), exchange("new.by-key"), declare_queue("new#1", SessionId::default()), limit] {
        let mut group = with_topic();
        group.lead(blocker);
        let before = group.machine.queue_count();
        assert_eq!((code(&mut group, begin("new", "r")), group.machine.queue_count()), (406, before));
    }
    let mut group = with_topic();
    assert_eq!([begin("new", "r"), filled("new#0")].map(|it| code(&mut group, it)), [0; 2]);

    let mut copy = group.machine.clone();
    let groups = (0..5).map(|group| (RaftGroupId(group), 1)).collect();
    copy.rebootstrap(&Restoration {
        cluster_id: "copy".into(),
        bootstrap_member: member(9),
        groups,
        ..Default::default()
    })
    .unwrap();
    assert_eq!((copy.queue_count(), copy.stream_restore("/", "new")), (2, None));

    assert_eq!([abandon("r"), creation("new")].map(|it| code(&mut group, it)), [0; 2]);
}

#[test]
fn a_deleted_partition_returns_into_its_topic() {
    let mut group = with_topic();
    let layout = group.machine.layout_of_stream("/", "t#1", "t#1").expect("a stream");
    group.lead(MetaCommand::DeleteQueue { queue: layout.streams[0].original });
    group.lead(step("t#1", "r", StreamRestoreCommand::Begin { layout: layout.into() }));
    group.lead(step("t#1", "r", StreamRestoreCommand::OffsetsStored));
    let complete = || step("t#1", "r", StreamRestoreCommand::Complete);
    assert_eq!([complete(), filled("t#1"), complete()].map(|it| code(&mut group, it)), [406, 0, 0]);
    assert_eq!(
        [group.machine.partitions_of("/", "t").len(), group.machine.partitions_of("/", "t.by-key").len()],
        [2, 2]
    );
}
