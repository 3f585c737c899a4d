//! Bases that recognise a stream's unchanged parts without reading them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_archive::*;
use holdfast_machines::codec::{Batch, EntryBuilder, Message};
use holdfast_machines::ids::{Incarnation, QueueId, RaftGroupId};
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{Pack, QueueCommand, QueueMachine};
use holdfast_machines::{ApplyMeta, Machine, MachineVersion};

use crate::model::{KEY, Source, keys};

const QUEUE: QueueId = QueueId(1);
const PART_BYTES: usize = 16 << 10;
const CHUNKS: u64 = 50;
const MESSAGES: usize = 2 * CHUNKS as usize;

struct Replica {
    machine: QueueMachine,
    entries: Vec<Bytes>,
}

impl Replica {
    /// Each chunk has two messages. One of them spans several parts, and `middle` fills another.
    fn new(version: MachineVersion, middle: u8) -> Replica {
        let mut replica = Replica { machine: QueueMachine::new().of_version(version), entries: Vec::new() };
        let rules = StreamRules { max_age_ms: None, max_bytes: None, filter_bytes: 16, partition: None };
        replica.create(QUEUE);
        replica.apply(QueueCommand::ConfigureStream { queue: QUEUE, rules });
        for chunk in 0..CHUNKS {
            replica.publish((0..251).cycle().take(if chunk == 10 { 3 * PART_BYTES } else { 100 }).collect());
            replica.publish(vec![if chunk == CHUNKS / 2 { middle } else { 0 }; 100]);
            replica.apply(QueueCommand::CloseChunk { queue: QUEUE });
        }
        replica
    }

    fn create(&mut self, queue: QueueId) {
        let (vhost, name) = ("/".into(), queue.0.to_string());
        self.apply(QueueCommand::CreateQueue { queue, vhost, name, settings: Default::default() });
    }

    fn publish(&mut self, body: Vec<u8>) {
        self.apply(QueueCommand::Publish {
            queue: QUEUE,
            message: Message { body: body.into(), ..Message::default() },
        });
    }

    fn apply(&mut self, command: QueueCommand) {
        let mut entry = EntryBuilder::new();
        entry.push(&Batch { origin: None, commands: vec![command] });
        self.entries.push(entry.finish(1_000));
        let meta = ApplyMeta { index: self.entries.len() as u64, term: 1 };
        self.machine.apply(&meta, self.entries.last().unwrap(), &mut Vec::new()).unwrap();
    }

    fn live(&self) -> BTreeMap<u64, Bytes> {
        self.machine.live_indexes().into_iter().map(|index| (index, self.entries[index as usize - 1].clone())).collect()
    }

    /// Replaces a chunk in the middle by the command that `command` makes of its checksum and its messages.
    fn rewrite(&mut self, command: fn(u32, Box<Pack>) -> QueueCommand) {
        let (stream, live) = (self.machine.stream(QUEUE).unwrap(), self.live());
        let chunk = stream.closed_chunks(CHUNKS).next().unwrap();
        let mut packer = stream.packer(chunk.first).unwrap();
        stream.payloads_in(chunk).for_each(|payload| packer.add(&live[&payload.index]).unwrap());
        self.apply(command(chunk.added_to(0), packer.finish().into()));
    }
}

#[derive(Debug, PartialEq)]
struct Cost {
    read_payloads: usize,
    uploaded_parts: usize,
}

/// Makes a base, and checks that it has exactly the replica's payloads.
fn base_of(source: &mut Source, replica: &Replica) -> Cost {
    let (group, of) = (RaftGroupId::META, Incarnation::default());
    source.groups.remove(&RaftGroupId(1));
    source.page(PageDraft { begins_base: true, ..PageDraft::default() });
    source.second(200);
    let salt = source.salt();
    let mut packer = Packer::new(source.archive.keys(), source.head.next_page(), salt).with_part_bytes(PART_BYTES);
    packer.begin(group, of, Kind::State, 0);
    packer.share(Inventory::default().earlier(&source.archive, source.head.shared_page(group, of), group, of).unwrap());
    packer.skip_unchanged(&replica.machine).unwrap();
    let mut needed = replica.live();
    needed.retain(|index, _| packer.unchanged_up_to(*index).is_none());
    needed.iter().for_each(|(index, payload)| packer.payload(*index, payload).unwrap());
    packer.end_payloads(Some(&replica.machine)).unwrap();
    packer.machine(source.groups[&group].index, 1, b"").unwrap();
    let (parts, shipment) = packer.finish().unwrap();
    parts.iter().for_each(|part| source.archive.put(part).unwrap());
    source.shipments.push(shipment);
    source.page(PageDraft::default());
    let (plan, mut read) = (source.archive.plan(&source.head, &Target::Latest, false).unwrap(), BTreeMap::new());
    let keep = |item: Item| {
        if let Piece::Payload { index, payload } = item.piece {
            read.insert(index, payload);
        }
        Ok::<(), Error>(())
    };
    Reader::all().advance(&source.archive, &plan, keep).unwrap();
    assert!(read == replica.live());
    let uploaded_parts = parts.iter().filter(|part| part.name.starts_with(object_names::SHARED)).count();
    Cost { read_payloads: needed.len(), uploaded_parts }
}

#[test]
fn only_the_parts_that_a_change_touches_are_read() {
    type Change = fn(&mut Replica);
    let changes: [(&str, Change); 4] = [
        ("appended", |it| it.publish(vec![1; 100])),
        ("packed", |it| it.rewrite(|_, pack| QueueCommand::Pack { queue: QUEUE, pack })),
        ("compacted", |it| it.rewrite(|checksum, pack| QueueCommand::Compact { queue: QUEUE, checksum, pack })),
        ("diverged, with the same indexes, sizes and times", |it| *it = Replica::new(MachineVersion::NEWEST, 1)),
    ];
    for (what, change) in changes {
        let (mut source, mut replica) = (Source::new(keys()), Replica::new(MachineVersion::NEWEST, 0));
        assert_eq!(base_of(&mut source, &replica).read_payloads, MESSAGES);
        change(&mut replica);
        let cost = base_of(&mut source, &replica);
        assert!((1..10).contains(&cost.read_payloads), "{what}: {cost:?}");
        assert_eq!(base_of(&mut source, &replica), Cost { read_payloads: 0, uploaded_parts: 0 }, "{what}");
    }
}

#[test]
fn a_missing_part_is_uploaded_again_even_from_within_a_record() {
    let (mut source, replica) = (Source::new(keys()), Replica::new(MachineVersion::NEWEST, 0));
    base_of(&mut source, &replica);
    for name in source.names().into_iter().filter(|name| name.starts_with(object_names::SHARED)).take(12) {
        source.store.delete(&[name]).unwrap();
        assert_eq!(base_of(&mut source, &replica).uploaded_parts, 1);
    }
}

#[test]
fn nothing_is_skipped_with_another_key_or_epoch_or_beside_a_queue() {
    let changes: [fn(&mut Source, &mut Replica); 3] = [
        |source, _| {
            let keys = Keys::parse(format!("k1: {KEY}\nk2: {}", "ab".repeat(32)).as_bytes(), Some("k2")).unwrap();
            source.archive = Archive::new(Arc::new(source.store.clone()), keys);
        },
        |source, _| source.author.epoch += 1,
        |_, replica| replica.create(QueueId(2)),
    ];
    for change in changes {
        let (mut source, mut replica) = (Source::new(keys()), Replica::new(MachineVersion::NEWEST, 0));
        base_of(&mut source, &replica);
        change(&mut source, &mut replica);
        assert_eq!(base_of(&mut source, &replica).read_payloads, MESSAGES);
    }
}

#[test]
fn the_parts_of_machine_version_11_are_read_once_more_and_not_uploaded() {
    let (mut source, mut replica) = (Source::new(keys()), Replica::new(MachineVersion(11), 0));
    base_of(&mut source, &replica);
    replica.apply(QueueCommand::RaiseVersion { version: MachineVersion::INDEX_HASHES });
    for read_payloads in [MESSAGES, 0] {
        assert_eq!(base_of(&mut source, &replica), Cost { read_payloads, uploaded_parts: 0 });
    }
}
