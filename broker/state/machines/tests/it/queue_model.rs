//! Compares a queue with a simple model: a list of all messages ever published, and where each of them is.

use crate::support::*;
use holdfast_machines::codec::{Batch, Entry};
use holdfast_machines::ids::{BootId, ConsumerId, MessageRef};
use holdfast_machines::queue::{
    Delivery, Outcome, QueueCommand, QueueEffect, QueueMachine, QueueReply, QueueSettings, Span,
};
use holdfast_machines::{Machine, MachineVersion};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Clone, Copy, Debug, PartialEq)]
enum MessageState {
    Ready,
    With(ConsumerId, u64),
    /// Waiting for its dead-letter exchange.
    Dead,
    Gone,
}

#[derive(Debug)]
struct Known {
    prefetch: u32,
    credit_to: u64,
    last: u64,
    active: bool,
}

/// How many returns of a message count towards the delivery limit, and whether it was returned at all.
#[derive(Clone, Copy, Debug, Default)]
struct Returns {
    counted: u32,
    any: bool,
}

impl Returns {
    /// The delivery count that its next delivery shows.
    fn told(self) -> u32 {
        self.counted.max(u32::from(self.any))
    }

    fn count(&mut self) {
        *self = Returns { counted: self.counted + 1, any: true };
    }
}

/// All messages in the order of publishing, with where they are and how they were returned.
#[derive(Default)]
struct Model {
    settings: QueueSettings,
    messages: Vec<(MessageRef, MessageState, Returns)>,
    consumers: BTreeMap<ConsumerId, Known>,
    /// The number of the last command of each boot, and the boots that have ended.
    last: BTreeMap<BootId, u64>,
    ended: BTreeSet<BootId>,
    /// The dead letters by number, as they were before the present entry.
    letters: BTreeMap<u64, MessageRef>,
}

/// Where a message goes that was rejected or has exceeded the delivery limit.
fn given_up(settings: QueueSettings) -> MessageState {
    if settings.dead_letters { MessageState::Dead } else { MessageState::Gone }
}

/// Where a message goes after this many returns.
fn returned(settings: QueueSettings, returns: Returns) -> MessageState {
    if settings.delivery_limit.is_some_and(|limit| returns.counted > limit) {
        given_up(settings)
    } else {
        MessageState::Ready
    }
}

impl Model {
    /// Whether a numbered command is the next one of its boot. If so, it counts as applied from now on.
    fn is_new(&mut self, boot: BootId, seq: u64) -> bool {
        let last = self.last.entry(boot).or_default();
        let new = !self.ended.contains(&boot) && seq == *last + 1;
        *last += u64::from(new);
        new
    }

    fn is_dead(&self, index: u64) -> bool {
        self.messages.iter().all(|(at, place, _)| at.index != index || *place == MessageState::Gone)
    }

    fn count(&self, wanted: impl Fn(&MessageState) -> bool) -> u64 {
        self.messages.iter().filter(|(_, place, _)| wanted(place)).count() as u64
    }

    fn held_by(&self, id: ConsumerId) -> u64 {
        self.count(|place| matches!(place, MessageState::With(holder, _) if *holder == id))
    }

    fn has_capacity(&self, id: ConsumerId) -> bool {
        let known = &self.consumers[&id];
        known.active
            && known.last < known.credit_to
            && (known.prefetch == 0 || self.held_by(id) < u64::from(known.prefetch))
    }

    fn requeue_all(&mut self, theirs: impl Fn(ConsumerId) -> bool) {
        for (_, place, returns) in &mut self.messages {
            if matches!(place, MessageState::With(id, _) if theirs(*id)) {
                returns.count();
                *place = returned(self.settings, *returns);
            }
        }
    }

    /// Puts the messages of these consumers back into the queue, because the broker has ended their sessions. This
    /// does not count towards the delivery limit.
    fn take_back(&mut self, theirs: impl Fn(ConsumerId) -> bool) {
        for (_, place, returns) in &mut self.messages {
            if matches!(place, MessageState::With(id, _) if theirs(*id)) {
                returns.any = true;
                *place = MessageState::Ready;
            }
        }
        self.end(theirs);
    }

    fn end(&mut self, theirs: impl Fn(ConsumerId) -> bool) {
        self.requeue_all(&theirs);
        for (id, known) in &mut self.consumers {
            known.active &= !theirs(*id);
        }
    }

    /// Gives a message to a consumer, and checks that it is the oldest ready one.
    fn hand_out(&mut self, delivery: &Delivery) {
        let oldest =
            self.messages.iter_mut().find(|(_, place, _)| *place == MessageState::Ready).expect("a ready message");
        assert_eq!(oldest.0, delivery.message, "messages go in order");
        assert_eq!(oldest.2.told(), delivery.delivery_count);
        oldest.1 = MessageState::With(delivery.consumer, delivery.number);
    }

    fn deliver(&mut self, delivery: &Delivery) {
        assert!(self.has_capacity(delivery.consumer), "no more than the prefetch and the credit allow");
        let known = self.consumers.get_mut(&delivery.consumer).expect("a consumer");
        known.last += 1;
        assert_eq!(known.last, delivery.number, "numbers are consecutive");
        self.hand_out(delivery);
    }

    /// Applies a command to the model, and checks the reply.
    fn follow(&mut self, at: MessageRef, command: &QueueCommand, reply: Option<&QueueReply>) {
        match command {
            QueueCommand::Publish { .. } => self.messages.push((at, MessageState::Ready, Returns::default())),
            QueueCommand::Subscribe { consumer, prefetch, credit_to, .. } => {
                assert_eq!(reply, Some(&QueueReply::Subscribed));
                let known = Known { prefetch: *prefetch, credit_to: *credit_to, last: 0, active: true };
                self.consumers.insert(*consumer, known);
            }
            QueueCommand::Cancel { consumer, .. } => {
                if let Some(known) = self.consumers.get_mut(consumer) {
                    known.active = false;
                }
            }
            QueueCommand::Settle { consumer, spans, outcome, .. } => {
                for (_, place, returns) in &mut self.messages {
                    let MessageState::With(holder, number) = *place else { continue };
                    if holder != *consumer || !spans.iter().any(|span| (span.first..=span.last).contains(&number)) {
                        continue;
                    }
                    match outcome {
                        Outcome::Requeue => returns.count(),
                        Outcome::Return | Outcome::Release | Outcome::Decline => returns.any = true,
                        Outcome::Delay { .. } => unreachable!("this model has no time"),
                        Outcome::Ack | Outcome::Reject => {}
                    }
                    *place = match outcome {
                        Outcome::Ack => MessageState::Gone,
                        Outcome::Reject => given_up(self.settings),
                        Outcome::Requeue => returned(self.settings, *returns),
                        Outcome::Return | Outcome::Release | Outcome::Decline | Outcome::Delay { .. } => {
                            MessageState::Ready
                        }
                    };
                }
            }
            QueueCommand::SetPrefetch { consumer, prefetch, .. } => {
                if let Some(known) = self.consumers.get_mut(consumer) {
                    known.prefetch = *prefetch;
                }
            }
            QueueCommand::Credit { consumer, up_to, .. } => {
                if let Some(known) = self.consumers.get_mut(consumer) {
                    known.credit_to = match up_to {
                        0 => known.last,
                        _ => known.credit_to.max(*up_to),
                    };
                }
            }
            QueueCommand::Get { consumer, .. } => match reply {
                Some(QueueReply::Got { delivery, remaining }) => {
                    assert_eq!((delivery.consumer, delivery.number), (*consumer, 1));
                    self.hand_out(delivery);
                    assert_eq!(*remaining, self.count(|place| *place == MessageState::Ready));
                }
                Some(QueueReply::Empty) => assert_eq!(self.count(|place| *place == MessageState::Ready), 0),
                other => panic!("{other:?}"),
            },
            QueueCommand::Purge { .. } => {
                let messages = self.count(|place| *place == MessageState::Ready);
                assert_eq!(reply, Some(&QueueReply::Purged { messages }));
                self.messages
                    .iter_mut()
                    .filter(|it| it.1 == MessageState::Ready)
                    .for_each(|it| it.1 = MessageState::Gone);
            }
            QueueCommand::Recover { channel } => self.requeue_all(|id| id.channel == *channel),
            QueueCommand::ChannelClosed { channel } => self.end(|id| id.channel == *channel),
            QueueCommand::SessionClosed { session } => self.take_back(|id| id.channel.session == *session),
            QueueCommand::BootEnded { boot } => {
                self.ended.insert(*boot);
                self.take_back(|id| id.boot() == *boot);
            }
            QueueCommand::DeadLettersStored { spans } => {
                let stored = spans.iter().filter_map(|span| self.letters.get(&span.first)).collect::<Vec<_>>();
                self.messages.iter_mut().filter(|it| stored.contains(&&it.0)).for_each(|it| it.1 = MessageState::Gone);
            }
            QueueCommand::RaiseVersion { .. } => {}
            other => panic!("not in this test: {other:?}"),
        }
    }

    /// Checks after an entry that the counts agree, and that no consumer with capacity is idle while messages are
    /// ready.
    fn check(&mut self, machine: &QueueMachine) {
        self.letters = machine.dead_letters().map(|letter| (letter.number, letter.message)).collect();
        let dead = self.messages.iter().filter(|(_, place, _)| *place == MessageState::Dead).map(|(at, ..)| *at);
        assert_eq!(self.letters.values().copied().collect::<BTreeSet<_>>(), dead.collect());
        let stats = machine.stats(QUEUE).expect("the queue");
        let ready = self.count(|place| *place == MessageState::Ready);
        assert_eq!((stats.ready, stats.unacked), (ready, self.count(|place| matches!(place, MessageState::With(..)))));
        assert_eq!(stats.consumers, self.consumers.values().filter(|known| known.active).count() as u64);
        assert!(ready == 0 || !self.consumers.keys().any(|id| self.has_capacity(*id)), "a consumer with room is idle");
        let live: BTreeSet<u64> = self
            .messages
            .iter()
            .filter(|(_, place, _)| *place != MessageState::Gone)
            .map(|(at, ..)| at.index)
            .collect();
        assert_eq!(machine.live_indexes(), live.into_iter().collect::<Vec<_>>());
        for (id, known) in self.consumers.iter().filter(|(id, known)| known.active || self.held_by(**id) > 0) {
            let all = machine.deliveries_after(QUEUE, *id, 0, usize::MAX).expect("a consumer");
            assert_eq!((all.deliveries.len() as u64, all.through), (self.held_by(*id), known.last));
        }
    }
}

/// One random step. The gateway, connection and channel from which it comes are chosen separately; see [`From`].
#[derive(Clone, Debug)]
enum Step {
    Publish(u8),
    Subscribe { prefetch: u32, credit: Option<u64> },
    Cancel(u8),
    Settle { consumer: u8, first: u64, len: u64, outcome: Outcome },
    Prefetch(u8, u32),
    Credit(u8, u64),
    Get,
    Purge,
    Recover,
    CloseChannel,
    CloseSession,
    EndBoot,
    Resend(u8),
    LateResend,
    Land(u8),
    Raise,
}

fn step() -> impl Strategy<Value = Step> {
    let outcome = prop_oneof![
        4 => Just(Outcome::Ack),
        2 => Just(Outcome::Requeue),
        1 => Just(Outcome::Reject),
        1 => Just(Outcome::Return),
        1 => Just(Outcome::Release),
        1 => Just(Outcome::Decline),
    ];
    prop_oneof![
        12 => (1..6u8).prop_map(Step::Publish),
        4 => (0..4u32, prop::option::of(0..6u64)).prop_map(|(prefetch, credit)| Step::Subscribe { prefetch, credit }),
        1 => any::<u8>().prop_map(Step::Cancel),
        12 => (any::<u8>(), 0..10u64, 0..5u64, outcome)
            .prop_map(|(consumer, first, len, outcome)| Step::Settle { consumer, first, len, outcome }),
        1 => (any::<u8>(), 0..4u32).prop_map(|(consumer, prefetch)| Step::Prefetch(consumer, prefetch)),
        2 => (any::<u8>(), 0..20u64).prop_map(|(consumer, up_to)| Step::Credit(consumer, up_to)),
        3 => Just(Step::Get),
        1 => Just(Step::Purge),
        1 => Just(Step::Recover),
        1 => Just(Step::CloseChannel),
        1 => Just(Step::CloseSession),
        1 => Just(Step::EndBoot),
        4 => any::<u8>().prop_map(Step::Resend),
        1 => Just(Step::LateResend),
        2 => any::<u8>().prop_map(Step::Land),
        1 => Just(Step::Raise),
    ]
}

/// The gateway, connection and channel that a step comes from.
type From = (u8, u8, u8);

struct Run {
    group: Group<QueueMachine>,
    model: Model,
    /// The present boot of each gateway.
    runs: [u64; 2],
    /// All batches that each boot has sent.
    history: BTreeMap<BootId, Vec<Batch<QueueCommand>>>,
    consumers: Vec<ConsumerId>,
    dead: BTreeSet<u64>,
}

impl Run {
    fn new(version: MachineVersion, settings: QueueSettings) -> Run {
        let mut group = Group::new(QueueMachine::new().of_version(version));
        group.lead(QueueCommand::CreateQueue { queue: QUEUE, vhost: "/".into(), name: "q".into(), settings });
        let history = BTreeMap::new();
        let model = Model { settings, ..Model::default() };
        Run { group, model, runs: [1, 1], history, consumers: Vec::new(), dead: BTreeSet::new() }
    }

    fn boot(&self, gateway: u8) -> BootId {
        BootId(u64::from(gateway) << 32 | self.runs[usize::from(gateway)])
    }

    fn new_consumer(&mut self, from: From) -> ConsumerId {
        let channel = channel(self.boot(from.0), u64::from(from.1), u16::from(from.2));
        ConsumerId { channel, number: self.consumers.len() as u32 }
    }

    /// The commands of a step; `None` if it sends no new ones.
    fn commands(&mut self, from: From, step: &Step) -> Option<Vec<QueueCommand>> {
        let here = channel(self.boot(from.0), u64::from(from.1), u16::from(from.2));
        let pick = |at: u8| self.consumers.get(usize::from(at) % self.consumers.len().max(1)).copied();
        Some(match step {
            Step::Publish(count) => (0..*count).map(|_| publish("body")).collect(),
            Step::Subscribe { prefetch, credit } => {
                let id = self.new_consumer(from);
                self.consumers.push(id);
                let mut command = subscribe(id, *prefetch);
                if let QueueCommand::Subscribe { credit_to, .. } = &mut command {
                    *credit_to = credit.unwrap_or(u64::MAX);
                }
                vec![command]
            }
            Step::Cancel(at) => vec![QueueCommand::Cancel { queue: QUEUE, consumer: pick(*at)? }],
            Step::Settle { consumer, first, len, outcome } => {
                let spans = vec![Span { first: *first, last: first + len }, Span::one(first + len + 2)];
                vec![QueueCommand::Settle { queue: QUEUE, consumer: pick(*consumer)?, spans, outcome: *outcome }]
            }
            Step::Prefetch(at, prefetch) => {
                vec![QueueCommand::SetPrefetch { queue: QUEUE, consumer: pick(*at)?, prefetch: *prefetch }]
            }
            Step::Credit(at, up_to) => vec![QueueCommand::Credit { queue: QUEUE, consumer: pick(*at)?, up_to: *up_to }],
            Step::Get => {
                let consumer = self.new_consumer(from);
                self.consumers.push(consumer);
                vec![QueueCommand::Get { queue: QUEUE, consumer }]
            }
            Step::Purge => vec![QueueCommand::Purge { queue: QUEUE }],
            Step::Recover => vec![QueueCommand::Recover { channel: here }],
            Step::CloseChannel => vec![QueueCommand::ChannelClosed { channel: here }],
            Step::CloseSession => vec![QueueCommand::SessionClosed { session: here.session }],
            Step::EndBoot | Step::Resend(_) | Step::LateResend | Step::Land(_) | Step::Raise => return None,
        })
    }

    fn old_batch(&self, boot: BootId, back: u8) -> Option<Batch<QueueCommand>> {
        let history = self.history.get(&boot)?;
        history.iter().rev().nth(usize::from(back) % history.len()).cloned()
    }

    /// The batches of one entry. The model follows new commands once the entry is applied.
    fn batches(&mut self, steps: &[(From, Step)]) -> Vec<Batch<QueueCommand>> {
        let mut batches = Vec::new();
        for (from, step) in steps {
            let boot = self.boot(from.0);
            if let Some(commands) = self.commands(*from, step) {
                let batch = self.group.batch(boot, commands);
                self.history.entry(boot).or_default().push(batch.clone());
                batches.push(batch);
                continue;
            }
            match step {
                Step::Resend(back) => batches.extend(self.old_batch(boot, *back)),
                Step::LateResend => {
                    let ended = BootId(boot.0 - 1);
                    batches.extend(self.old_batch(ended, 0));
                }
                Step::Land(at) => {
                    let letters: Vec<u64> = self.model.letters.keys().copied().collect();
                    if let Some(number) = letters.get(usize::from(*at) % letters.len().max(1)) {
                        let stored = QueueCommand::DeadLettersStored { spans: vec![Span::one(*number)] };
                        batches.push(Batch { origin: None, commands: vec![stored] });
                    }
                }
                Step::Raise => {
                    let raise = QueueCommand::RaiseVersion { version: MachineVersion::NEWEST };
                    batches.push(Batch { origin: None, commands: vec![raise] });
                }
                _ => {
                    batches.push(Batch { origin: None, commands: vec![QueueCommand::BootEnded { boot }] });
                    self.runs[usize::from(from.0)] += 1;
                }
            }
        }
        batches
    }

    fn entry(&mut self, steps: &[(From, Step)], reload: bool) {
        let batches = self.batches(steps);
        let payload = Group::<QueueMachine>::payload(&batches);
        let snapshot = self.group.machine.snapshot();
        let effects = self.group.apply_payload(&payload);
        let mut twin = Group::new(QueueMachine::restore(&snapshot).expect("a snapshot reads back"));
        twin.index = self.group.index - 1;
        assert_eq!(twin.apply_payload(&payload), effects, "a restored replica does the same");
        assert_eq!(twin.machine.digest(), self.group.machine.digest());

        self.follow(Entry::from_bytes(&payload).expect("an entry"), &effects);
        for index in self.group.machine.take_dead() {
            assert!(self.dead.insert(index), "an entry dies once");
            assert!(self.model.is_dead(index));
        }
        self.model.check(&self.group.machine);
        if reload {
            self.group.reload();
        }
    }

    /// Applies the new commands and the deliveries to the model. Deliveries happen at the end of the entry, and before
    /// each request that looks at ready messages.
    fn follow(&mut self, entry: Entry<QueueCommand>, effects: &[QueueEffect]) {
        let mut replies: BTreeMap<(BootId, u64), &QueueReply> = BTreeMap::new();
        let mut delivered_before: BTreeMap<(BootId, u64), usize> = BTreeMap::new();
        let mut deliveries = VecDeque::new();
        for effect in effects {
            match effect {
                QueueEffect::Reply { boot, seq, reply } => {
                    let earlier = replies.insert((*boot, *seq), reply);
                    assert_eq!(earlier.unwrap_or(reply), reply, "a repeat is answered alike");
                    delivered_before.entry((*boot, *seq)).or_insert(deliveries.len());
                }
                QueueEffect::Deliver { delivery } => deliveries.push_back(delivery),
                _ => {}
            }
        }
        let all = deliveries.len();
        for batch in entry.batches {
            let Some(origin) = batch.origin else {
                for one in &batch.commands {
                    self.model.follow(self.at(one.sub), &one.command, None);
                }
                continue;
            };
            for (seq, one) in (origin.first..).zip(&batch.commands) {
                if self.model.is_new(origin.boot, seq) {
                    let reply = replies.get(&(origin.boot, seq)).copied();
                    if matches!(one.command, QueueCommand::Get { .. } | QueueCommand::Purge { .. }) {
                        let before = delivered_before.get(&(origin.boot, seq)).copied().unwrap_or_default();
                        let due = before.saturating_sub(all - deliveries.len());
                        deliveries.drain(..due).for_each(|delivery| self.model.deliver(delivery));
                    }
                    self.model.follow(self.at(one.sub), &one.command, reply);
                }
            }
        }
        deliveries.into_iter().for_each(|delivery| self.model.deliver(delivery));
    }

    fn at(&self, sub: u32) -> MessageRef {
        MessageRef { index: self.group.index, sub }
    }

    /// Continues the queue in another cluster. Checks that it has forgotten all gateways, and that every message is in
    /// its place.
    fn forget_gateways(mut self) {
        self.group.machine.forget_gateways();
        self.group.reload();
        let left = self
            .model
            .messages
            .iter()
            .filter(|(_, place, _)| !matches!(place, MessageState::Gone | MessageState::Dead));
        let told = |returns: &Returns, place: &MessageState| {
            Returns { any: returns.any || *place != MessageState::Ready, ..*returns }.told()
        };
        let expected: Vec<(MessageRef, u32)> = left.map(|(at, place, returns)| (*at, told(returns, place))).collect();
        let stats = self.group.machine.stats(QUEUE).expect("the queue");
        assert_eq!((stats.ready, stats.unacked, stats.consumers), (expected.len() as u64, 0, 0));
        assert_eq!(self.group.machine.boots(), BTreeSet::new());
        let gateway = BootId(u64::MAX);
        let found = (0..=expected.len() as u32).filter_map(|number| {
            let consumer = ConsumerId { channel: channel(gateway, 1, 1), number };
            match replies(&self.group.send(gateway, vec![QueueCommand::Get { queue: QUEUE, consumer }])).first() {
                Some(QueueReply::Got { delivery, .. }) => Some((delivery.message, delivery.delivery_count)),
                _ => None,
            }
        });
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_queue_behaves_like_its_model(
        version in (MachineVersion::OLDEST.0..=MachineVersion::NEWEST.0).prop_map(MachineVersion),
        delivery_limit in prop::option::of(0..3u32),
        dead_letters in any::<bool>(),
        entries in prop::collection::vec(
            (prop::collection::vec(((0..2u8, 0..2u8, 0..2u8), step()), 1..6), any::<bool>()),
            1..40,
        ),
    ) {
        let mut run = Run::new(version, QueueSettings { delivery_limit, dead_letters, auto_delete: false });
        for (steps, reload) in &entries {
            run.entry(steps, *reload);
        }
        run.forget_gateways();
    }
}
