//! A group with one stream, and the payloads of its log.

use super::*;
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{Pack, QueueMachine, Stream, StreamDamage, StreamMessage};

pub const UNLIMITED: StreamRules = StreamRules { max_age_ms: None, max_bytes: None, filter_bytes: 16, partition: None };
pub const HOUR_MS: u64 = 3_600_000;

pub struct StreamLog {
    pub group: Group<QueueMachine>,
    /// The stamp of the next entries.
    pub now_ms: u64,
    /// Only the payloads that the machine needs.
    pub payloads: BTreeMap<u64, Bytes>,
}

impl StreamLog {
    pub fn new(rules: StreamRules) -> StreamLog {
        StreamLog::of(QueueMachine::new(), rules, 1_000)
    }

    pub fn of(machine: QueueMachine, rules: StreamRules, now_ms: u64) -> StreamLog {
        let mut log = StreamLog { group: Group::new(machine), now_ms, payloads: BTreeMap::new() };
        log.lead(vec![create(), QueueCommand::ConfigureStream { queue: QUEUE, rules }]);
        log
    }

    pub fn stream(&self) -> &Stream {
        self.group.machine.stream(QUEUE).expect("a stream")
    }

    /// Applies an entry, and gives up the payloads that the machine reports as dead.
    pub fn apply(&mut self, batches: &[Batch<QueueCommand>]) -> Vec<QueueEffect> {
        let mut entry = EntryBuilder::new();
        batches.iter().for_each(|batch| entry.push(batch));
        let payload = entry.finish(self.now_ms);
        let effects = self.group.apply_payload(&payload);
        if !self.group.machine.live_from(self.group.index).is_empty() {
            self.payloads.insert(self.group.index, payload);
        }
        self.give_up_dead();
        effects
    }

    pub fn give_up_dead(&mut self) {
        for index in self.group.machine.take_dead() {
            self.payloads.remove(&index);
        }
        if self.group.is_checked {
            assert_eq!(self.group.machine.live_indexes(), Vec::from_iter(self.payloads.keys().copied()));
        }
    }

    pub fn send(&mut self, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
        let batch = self.group.batch(HOME, commands);
        self.apply(&[batch])
    }

    pub fn ask(&mut self, request: QueueCommand) -> QueueReply {
        replies(&self.send(vec![request])).pop().expect("a reply")
    }

    pub fn lead(&mut self, commands: Vec<QueueCommand>) -> Vec<QueueEffect> {
        self.apply(&[Batch { origin: None, commands }])
    }

    /// Publishes each message in an entry of its own.
    pub fn publish_each(&mut self, bodies: &[&str]) {
        for body in bodies {
            self.send(vec![publish(body)]);
        }
    }

    /// Continues in another incarnation, from a snapshot.
    pub fn recover(&mut self, counter: u32) {
        self.group.machine = std::mem::take(&mut self.group.machine).in_incarnation(counter);
        self.group.reload();
    }

    /// What a reader gets.
    pub fn read(&self, offset: u64) -> Vec<StreamMessage> {
        let from = offset.max(self.stream().first_offset());
        let payloads = self.stream().payloads_from(offset);
        let messages = payloads.flat_map(|it| it.messages(&self.payloads[&it.index]).expect("readable"));
        messages.filter(|it| it.offset >= from).collect()
    }

    /// Each message as `offset:body`.
    pub fn listing(&self) -> String {
        let shown = |it: &StreamMessage| format!("{}:{}", it.offset, String::from_utf8_lossy(&it.message.body));
        self.read(0).iter().map(shown).collect::<Vec<_>>().join(" ")
    }

    /// The pack that the leader would propose next.
    pub fn next_pack(&self) -> Option<Pack> {
        let mut packer = self.stream().packer(self.stream().next_to_pack(0)?)?;
        for index in packer.missing().collect::<Vec<_>>() {
            packer.add(&self.payloads[&index]).expect("readable");
        }
        Some(packer.finish())
    }

    pub fn check(&self) -> Result<(), StreamDamage> {
        self.stream().check(|index| self.payloads.get(&index).cloned().ok_or("it is gone".into()))
    }
}

pub fn packing(pack: Pack) -> QueueCommand {
    QueueCommand::Pack { queue: QUEUE, pack: Box::new(pack) }
}

/// A message with a header `x-stream-filter-value`, or with another header.
pub fn filtered(value: Option<&str>, body: &str) -> Message {
    let name = if value.is_some() { "x-stream-filter-value" } else { "other" };
    let text = holdfast_amqp_codec::FieldValue::text(value.unwrap_or("x-stream-filter-value"));
    let headers = holdfast_amqp_codec::FieldTable::from_entries([(name, text)]).ok();
    let properties = holdfast_amqp_codec::BasicProperties { headers, ..Default::default() }.encode().into_bytes();
    Message { routing_key: "key".into(), properties, body: body.to_owned().into(), ..Message::default() }
}
