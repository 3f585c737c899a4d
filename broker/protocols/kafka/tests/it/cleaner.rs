//! Passes of compaction over a stream's machine: what they leave, and what they cost.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_kafka::cleaner::{Pass, PassError, Step};
use holdfast_kafka::records::{Builder, Compression, Unpacked};
use holdfast_machines::codec::{Batch, EntryBuilder, Message};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{StreamRules, TopicSettings};
use holdfast_machines::queue::{ClosedChunk, QueueCommand, QueueMachine, Stream};
use holdfast_machines::{ApplyMeta, Machine};

const QUEUE: QueueId = QueueId(1);
const DAY_MS: u64 = 86_400_000;
/// The memory of a pass for each key of a round, with the share of marks.
const KEY_BYTES: usize = 40;
const RECORDS_OF_A_CHUNK: usize = 250;

#[derive(Clone, Copy, Debug, PartialEq)]
struct Record {
    key: Option<u32>,
    has_value: bool,
}

fn value(key: u32) -> Record {
    Record { key: Some(key), has_value: true }
}

#[derive(Default)]
struct Topic {
    machine: QueueMachine,
    settings: TopicSettings,
    entries: Vec<Bytes>,
    now_ms: u64,
    produced: Vec<Record>,
    last_batch_offset: usize,
    random: u64,
    peak_memory_bytes: usize,
}

impl Topic {
    fn with(settings: &[(&str, &str)]) -> Topic {
        let values = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let mut topic = Topic { settings: TopicSettings { values }, now_ms: DAY_MS, ..Topic::default() };
        let rules = StreamRules { max_age_ms: None, max_bytes: None, filter_bytes: 16, partition: None };
        let (vhost, name) = ("/".into(), "t".into());
        topic.apply(QueueCommand::CreateQueue { queue: QUEUE, vhost, name, settings: Default::default() });
        topic.apply(QueueCommand::ConfigureStream { queue: QUEUE, rules });
        topic
    }

    fn stream(&self) -> &Stream {
        self.machine.stream(QUEUE).unwrap()
    }

    fn apply(&mut self, command: QueueCommand) {
        let mut entry = EntryBuilder::new();
        entry.push(&Batch { origin: None, commands: vec![command] });
        self.entries.push(entry.finish(self.now_ms));
        let meta = ApplyMeta { index: self.entries.len() as u64, term: 1 };
        self.machine.apply(&meta, self.entries.last().unwrap(), &mut Vec::new()).unwrap();
    }

    fn draw(&mut self, below: u32) -> u32 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as u32 % below
    }

    fn produce(&mut self, records: impl IntoIterator<Item = Record>) {
        for chunk in Vec::from_iter(records).chunks(RECORDS_OF_A_CHUNK) {
            let mut builder = Builder::default();
            for Record { key, has_value } in chunk {
                let key = key.map(u32::to_be_bytes);
                builder.push(0, key.as_ref().map(|key| &key[..]), has_value.then_some(&[7; 40]), &[]);
            }
            let message = Message::of_batch(builder.finish(Compression::None));
            self.apply(QueueCommand::Produce { queue: QUEUE, message });
            self.apply(QueueCommand::CloseChunk { queue: QUEUE });
            self.last_batch_offset = self.produced.len();
            self.produced.extend(chunk);
        }
    }

    fn begin(&self, keys_of_a_round: usize) -> Option<Pass> {
        Pass::begin(QUEUE, "t", self.stream(), &self.settings, self.now_ms, keys_of_a_round * KEY_BYTES, 1)
    }

    fn give(&self, pass: &mut Pass, chunk: ClosedChunk) -> Result<(), PassError> {
        let payloads = self.stream().payloads_in(chunk).map(|it| (it, self.entries[it.index as usize - 1].clone()));
        pass.take(chunk, &Vec::from_iter(payloads))
    }

    fn finish(&mut self, mut pass: Pass) -> Result<(), PassError> {
        loop {
            self.peak_memory_bytes = self.peak_memory_bytes.max(pass.memory_bytes());
            match pass.step(self.stream()) {
                Step::Read(chunk) => self.give(&mut pass, chunk)?,
                Step::Propose(proposal) => self.apply(proposal.command),
                Step::End(command) => {
                    self.apply(command);
                    return Ok(());
                }
            }
        }
    }

    fn compact(&mut self, keys_of_a_round: usize) {
        while let Some(pass) = self.begin(keys_of_a_round) {
            self.finish(pass).unwrap();
        }
    }

    fn written_bytes(&self) -> usize {
        self.entries.iter().map(Bytes::len).sum()
    }

    fn offsets(&self) -> Vec<usize> {
        let mut offsets = Vec::new();
        for payload in self.stream().payloads_from(0) {
            for one in payload.messages(&self.entries[payload.index as usize - 1]).unwrap() {
                let batch = Unpacked::of(&one.message.body).unwrap();
                offsets.extend(batch.records().map(|it| one.offset as usize + it.offset_delta as usize));
            }
        }
        offsets
    }

    /// The offsets of the records without a key, and of each key's last one unless that is an expired tombstone.
    fn survivors(&self, horizon: usize) -> Vec<usize> {
        let horizon = horizon.min(self.last_batch_offset);
        let last: BTreeMap<_, _> = self.produced.iter().enumerate().map(|(at, it)| (it.key, at)).collect();
        let survives = |at: &usize| {
            let Record { key, has_value } = self.produced[*at];
            key.is_none() || (last[&key] == *at && (has_value || *at >= horizon))
        };
        (0..self.produced.len()).filter(survives).collect()
    }
}

#[test]
fn ten_times_the_keys_cost_no_more_writes_for_each_update_and_no_more_memory() {
    const KEYS_OF_A_ROUND: usize = 800;
    let [few, many] = [300, 3_000].map(|keys| {
        let mut topic = Topic::with(&[]);
        topic.produce((0..keys).map(value));
        topic.compact(KEYS_OF_A_ROUND);
        let before = topic.written_bytes();
        for _ in 0..50 {
            let updates: Vec<_> = (0..keys / 10).map(|_| value(topic.draw(keys))).collect();
            topic.produce(updates);
            topic.compact(KEYS_OF_A_ROUND);
            assert!(topic.offsets().len() <= keys as usize * 21 / 10);
        }
        assert!(topic.peak_memory_bytes <= KEYS_OF_A_ROUND * KEY_BYTES, "{}", topic.peak_memory_bytes);
        (topic.written_bytes() - before) as f64 / f64::from(5 * keys)
    });
    assert!(many < 1.1 * few, "{many} bytes for each update, against {few}");
}

/// With few keys in a round, a pass runs out of memory for marks or of rounds, and ends within a chunk.
#[test]
fn any_memory_leaves_exactly_the_last_record_of_each_key_by_its_deadline() {
    for keys_of_a_round in [7, 40, 90, 300, 5_000] {
        let mut topic = Topic::with(&[("min.cleanable.dirty.ratio", "1"), ("max.compaction.lag.ms", "1000")]);
        for count in [500, 1_600, 10] {
            let horizon = topic.produced.len();
            let draw = |_| Record { key: Some(topic.draw(600)).filter(|key| *key > 9), has_value: topic.draw(4) > 0 };
            let records: Vec<_> = (0..count).map(draw).collect();
            topic.produce(records);
            topic.now_ms += 2 * DAY_MS;
            topic.compact(keys_of_a_round);
            assert_eq!(topic.offsets(), topic.survivors(horizon), "{keys_of_a_round} keys of a round");
        }
        topic.now_ms += 2 * DAY_MS;
        topic.compact(keys_of_a_round);
        assert_eq!(topic.offsets(), topic.survivors(usize::MAX));
    }
}

#[test]
fn a_pass_ends_if_a_chunk_has_changed_since_it_was_marked() {
    let mut topic = Topic::with(&[]);
    topic.produce((0..250).map(|number| value(number / 2)));
    let mut pass = topic.begin(100).unwrap();
    for _mapped_then_marked in 0..2 {
        let Step::Read(chunk) = pass.step(topic.stream()) else { panic!("it reads first") };
        topic.give(&mut pass, chunk).unwrap();
    }
    topic.compact(1_000);
    assert!(matches!(topic.finish(pass), Err(PassError::Changed { first: 0 })));
    assert_eq!(topic.offsets(), topic.survivors(0));
}

#[test]
fn an_expired_tombstone_costs_only_its_own_chunk() {
    let [few, many] = [500, 5_000].map(|keys| {
        let mut topic = Topic::with(&[]);
        // Chunks that are an hour apart are not merged.
        let rules = StreamRules { max_age_ms: Some(DAY_MS / 2), ..topic.stream().rules() };
        topic.apply(QueueCommand::ConfigureStream { queue: QUEUE, rules });
        topic.settings.values.insert("delete.retention.ms".into(), "1000".into());
        topic.produce((0..keys).map(value));
        topic.now_ms += DAY_MS / 24;
        topic.produce([Record { key: Some(0), has_value: false }]);
        topic.compact(10_000);
        topic.produce([value(1)]);
        topic.now_ms += 2_000;
        let before = topic.written_bytes();
        topic.compact(10_000);
        assert!(!topic.offsets().iter().any(|at| topic.produced[*at].key == Some(0)));
        topic.written_bytes() - before
    });
    assert!(many < 2 * few, "{many} bytes, against {few}");
}

#[test]
fn a_final_tombstone_erases_older_values_and_stays_until_another_record_follows() {
    let mut topic = Topic::with(&[("min.cleanable.dirty.ratio", "0")]);
    topic.produce([value(0), value(1)]);
    topic.produce([Record { key: Some(0), has_value: false }]);
    for _ in 0..2 {
        topic.compact(100);
        assert_eq!(topic.offsets(), [1, 2]);
        topic.now_ms += 2 * DAY_MS;
    }
    topic.produce([value(2)]);
    topic.compact(100);
    assert_eq!(topic.offsets(), [1, 3]);
}
