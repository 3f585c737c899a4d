//! A stream against a plain list of messages, with random steps.

use crate::support::stream::*;
use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::codec::{Batch, Codec, Message, Origin};
use holdfast_machines::ids::BootId;
use holdfast_machines::meta::StreamRules;
use holdfast_machines::queue::{Pack, QueueCommand, QueueMachine, StreamMessage, StreamStart, stored_size};
use proptest::prelude::*;
use proptest::sample::Index;

const VALUES: [Option<&str>; 3] = [None, Some("red"), Some("green")];

#[derive(Clone, Debug)]
enum Step {
    /// An entry. For each batch: its gateway, how many commands before the next one it begins (-1 is a gap), and its
    /// length.
    Publish(Vec<(usize, i64, u64)>),
    Wait(u64),
    /// The leader makes a pack, and proposes the one that it has made before.
    Pack,
    Trim(Index),
    Reload,
    Recover,
    Lose(Index),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => prop::collection::vec((0..2usize, -1..3i64, 1..4u64), 1..4).prop_map(Step::Publish),
        4 => prop_oneof![4 => 0..40u64, 1 => 0..900u64, 1 => Just(HOUR_MS + 1)].prop_map(Step::Wait),
        5 => Just(Step::Pack),
        1 => any::<Index>().prop_map(Step::Trim),
        2 => Just(Step::Reload),
        1 => prop_oneof![Just(Step::Recover), any::<Index>().prop_map(Step::Lose)],
    ]
}

fn message(gateway: usize, seq: u64) -> Message {
    filtered(VALUES[(seq / 4 % 3) as usize], &format!("{gateway}-{seq}{}", "+".repeat((seq * 37 % 150) as usize)))
}

fn size(messages: &[StreamMessage]) -> u64 {
    messages.iter().map(|it| it.message.to_bytes().len() as u64).sum()
}

struct Model {
    log: StreamLog,
    rules: StreamRules,
    kept: Vec<StreamMessage>,
    next: u64,
    /// The number of commands that were applied from each gateway.
    applied: [u64; 2],
    incarnation: u32,
    pack: Option<Pack>,
}

impl Model {
    fn take(&mut self, step: Step) {
        match step {
            Step::Publish(batches) => {
                let batches: Vec<_> = batches.into_iter().map(|batch| self.batch(batch)).collect();
                self.log.apply(&batches);
            }
            Step::Wait(time_ms) => {
                self.log.now_ms += time_ms;
                self.log.lead(vec![QueueCommand::Expire]);
            }
            Step::Pack => {
                let made = std::mem::replace(&mut self.pack, self.log.next_pack());
                self.log.lead(made.into_iter().map(packing).collect());
            }
            Step::Trim(place) => {
                self.kept.drain(..place.index(self.kept.len() + 1));
                let offset = self.kept.first().map_or(self.next, |it| it.offset);
                self.log.lead(vec![QueueCommand::Trim { queue: QUEUE, before: StreamStart::Offset { offset } }]);
            }
            Step::Reload => {
                let before = self.log.group.machine.snapshot();
                self.log.group.reload();
                assert_eq!(self.log.group.machine.snapshot(), before);
            }
            Step::Recover => {
                self.incarnation += 1;
                self.log.recover(self.incarnation);
                self.log.lead(vec![]);
                assert_eq!(self.log.stream().next_offset(), self.next);
                let first = self.batch((0, 0, 1));
                self.log.apply(&[first]);
                let offset = self.log.stream().next_offset() - 1;
                assert!(offset >= self.next - 1 + (1 << 32));
                (self.kept.last_mut().expect("just added").offset, self.next) = (offset, offset + 1);
            }
            Step::Lose(place) => {
                let up_to = place.index(self.log.group.index as usize) as u64;
                let lost: Vec<_> = self.log.stream().payloads_from(0).filter(|it| it.index <= up_to).collect();
                let before = self.kept.len();
                self.kept.retain(|one| !lost.iter().any(|it| (it.first..it.end()).contains(&one.offset)));
                let count = (before - self.kept.len()) as u64;
                assert_eq!(self.log.group.machine.messages_in(&|at| at <= up_to), count);
                assert_eq!(self.log.group.machine.continue_without(&|at| at <= up_to).values().sum::<u64>(), count);
                self.log.lead(vec![]);
            }
        }
    }

    fn batch(&mut self, (gateway, back, count): (usize, i64, u64)) -> Batch<QueueCommand> {
        let first = (self.applied[gateway] + 1).saturating_add_signed(-back).max(1);
        for seq in first..first + count {
            if seq == self.applied[gateway] + 1 {
                let (offset, arrived_ms) = (self.next, self.log.now_ms);
                self.kept.push(StreamMessage { offset, arrived_ms, message: message(gateway, seq) });
                (self.next, self.applied[gateway]) = (offset + 1, seq);
            }
        }
        let publish = |seq| QueueCommand::Publish { queue: QUEUE, message: message(gateway, seq) };
        let origin = Some(Origin { boot: BootId(gateway as u64), first, answered: 0 });
        Batch { origin, commands: (first..first + count).map(publish).collect() }
    }

    /// Follows the retention of the stream, which must be neither early nor much too late.
    fn check_retention(&mut self) {
        let (stream, now_ms) = (self.log.stream(), self.log.now_ms);
        let dropped = self.kept.partition_point(|it| it.offset < stream.first_offset());
        let last = self.kept.drain(..dropped).next_back();
        if let Some(last) = last {
            let is_old = self.rules.max_age_ms.is_some_and(|age_ms| now_ms - last.arrived_ms > age_ms);
            assert!(is_old || self.rules.max_bytes.is_some_and(|max| size(&self.kept) >= max), "{last:?}");
        }
        if let Some((age_ms, first)) = self.rules.max_age_ms.zip(self.kept.first()) {
            assert!(now_ms - first.arrived_ms <= age_ms + age_ms / 16);
        }
        let largest_entry = 9 * 200;
        assert!(self.rules.max_bytes.is_none_or(|max| size(&self.kept) <= max + max / 16 + largest_entry));
    }

    fn check_reading(&self, place: Index) {
        let (stream, kept) = (self.log.stream(), &self.kept);
        assert_eq!((stream.next_offset(), stream.messages()), (self.next, kept.len() as u64));
        assert_eq!(stream.first_offset(), kept.first().map_or(self.next, |it| it.offset));
        if kept.is_empty() {
            return assert_eq!(stream.bytes(), 0);
        }
        let rest = &kept[place.index(kept.len())..];
        let StreamMessage { offset, arrived_ms, message } = &rest[0];
        assert_eq!(stored_size(message) as usize, message.to_bytes().len());
        assert_eq!((self.log.read(*offset).first(), stream.messages_from(*offset)), (rest.first(), rest.len() as u64));
        let following = rest.get(1).map_or(self.next, |it| it.offset);
        assert_eq!(stream.locate(StreamStart::Offset { offset: offset + 1 }), following);
        assert!(kept.iter().all(|it| it.arrived_ms < *arrived_ms || it.offset >= stream.offset_at(*arrived_ms)));
        for value in VALUES {
            let values: Vec<_> = value.into_iter().map(bytes::Bytes::from).collect();
            let (found, wanted) = (stream.next_match(*offset, &values, value.is_none()), filtered(value, ""));
            assert!(rest.iter().all(|it| it.offset >= found || it.message.properties != wanted.properties));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_stream_has_each_message_once_and_in_order_until_retention_takes_it(
        max_age_ms in prop::option::of(1..3_000u64),
        max_bytes in prop::option::of(0..12_000u64),
        steps in prop::collection::vec((step(), any::<Index>()), 0..60),
    ) {
        let rules = StreamRules { max_age_ms, max_bytes, ..UNLIMITED };
        let log = StreamLog::of(QueueMachine::new(), rules, 1_000);
        let mut model = Model { log, rules, kept: Vec::new(), next: 0, applied: [0; 2], incarnation: 1, pack: None };
        for (step, place) in steps {
            model.take(step);
            model.check_retention();
            model.check_reading(place);
        }
        prop_assert_eq!((model.log.read(0), model.log.check()), (model.kept, Ok(())));
    }
}
