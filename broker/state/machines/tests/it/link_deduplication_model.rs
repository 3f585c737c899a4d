//! Runners move the messages of a source to two queues, one of which is often full. Their connections break, they
//! overlap, and what they have sent arrives at any later time. Each queue must store each message exactly once.

use crate::support::*;
use holdfast_machines::Machine;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::{BootId, QueueId};
use holdfast_machines::queue::{Overflow, Provenance, QueueCommand, QueueLimits, QueueMachine, QueueReply};
use std::collections::{BTreeMap, VecDeque};

const MESSAGES: u64 = 60;
const PREFETCH: usize = 5;

/// A queue, and a twin that is often restored from its snapshot.
struct Target {
    group: Group<QueueMachine>,
    twin: Group<QueueMachine>,
    stored: BTreeMap<u128, u64>,
}

impl Target {
    fn new(max_length: Option<u64>) -> Target {
        let limits = QueueLimits { max_length, overflow: Overflow::Reject, ..QueueLimits::default() };
        let group = || {
            let mut group = Group::new(QueueMachine::new());
            group.lead(create());
            group.lead(QueueCommand::Configure { queue: QUEUE, settings: Default::default(), limits });
            group
        };
        Target { group: group(), twin: group(), stored: BTreeMap::new() }
    }

    fn send(&mut self, command: QueueCommand) -> Vec<QueueReply> {
        // Replies are remembered until the boot ends.
        let boot = BootId(self.group.index / 16);
        let effects = self.group.send(boot, vec![command.clone()]);
        assert_eq!(self.twin.send(boot, vec![command]), effects);
        if self.group.index.is_multiple_of(16) {
            self.group.lead(QueueCommand::BootEnded { boot });
            self.twin.lead(QueueCommand::BootEnded { boot });
            self.twin.reload();
        }
        replies(&effects)
    }

    /// False if the queue refuses the message.
    fn takes(&mut self, from: Provenance) -> bool {
        let ready = |target: &Target, queue: QueueId| target.group.machine.stats(queue).expect("the queue").ready;
        let before = ready(self, QUEUE);
        let message = Message { properties: vec![0, 0].into(), ..Message::default() };
        let reply = self.send(QueueCommand::Forward { queue: QUEUE, from: Box::new(from), is_request: true, message });
        *self.stored.entry(from.message).or_default() += ready(self, QUEUE) - before;
        reply != [QueueReply::Full]
    }
}

/// A delivery that a runner holds.
struct Held {
    from: Provenance,
    first_channel: Option<usize>,
    /// The answers of the two queues to its last publish; `None` if it must be published.
    answers: Option<[Option<bool>; 2]>,
}

#[derive(Default)]
struct Runner {
    run: u64,
    delivered: u64,
    channel: usize,
    held: VecDeque<Held>,
}

struct World {
    random: u64,
    tells_of_repeats: bool,
    /// The source's ready messages, and whether each was delivered before.
    ready: BTreeMap<u128, bool>,
    runners: [Runner; 2],
    /// What is under way from each channel to each queue. A channel that has ended stays.
    channels: Vec<[VecDeque<Provenance>; 2]>,
    targets: [Target; 2],
}

impl World {
    fn draw(&mut self, below: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as usize % below
    }

    fn new_channel(&mut self, runner: usize) {
        self.runners[runner].channel = self.channels.len();
        self.channels.push(Default::default());
        self.runners[runner].held.iter_mut().for_each(|held| held.answers = None);
    }

    fn new_run(&mut self, runner: usize) {
        self.draw(1);
        let old = std::mem::replace(&mut self.runners[runner], Runner { run: self.random, ..Runner::default() });
        self.ready.extend(old.held.iter().map(|held| (held.from.message, true)));
        self.new_channel(runner);
    }

    /// The runner takes a message, publishes, and acknowledges.
    fn work(&mut self, runner: usize) {
        let Runner { run, delivered, channel, held } = &mut self.runners[runner];
        if held.len() < PREFETCH
            && let Some((message, is_repeated)) = self.ready.pop_first()
        {
            *delivered += 1;
            let done_below = held.front().map_or(*delivered, |held| held.from.number);
            let from = Provenance { source: 1, message, run: *run, number: *delivered, done_below, is_repeated };
            held.push_back(Held { from, first_channel: None, answers: None });
        }
        let is_refused = |answers: [Option<bool>; 2]| !answers.contains(&None) && answers.contains(&Some(false));
        for held in held.iter_mut().filter(|held| held.answers.is_none_or(is_refused)) {
            let is_again = *held.first_channel.get_or_insert(*channel) != *channel && self.tells_of_repeats;
            let from = Provenance { is_repeated: held.from.is_repeated || is_again, ..held.from };
            self.channels[*channel].iter_mut().for_each(|line| line.push_back(from));
            held.answers = Some([None; 2]);
        }
        if held.front().is_some_and(|held| held.answers == Some([Some(true); 2])) {
            held.pop_front();
        }
    }

    fn arrive(&mut self, channel: usize, target: usize) {
        let Some(from) = self.channels[channel][target].pop_front() else { return };
        let is_taken = self.targets[target].takes(from);
        let held = self.runners.iter_mut().filter(|runner| runner.channel == channel).flat_map(|it| &mut it.held);
        for answers in held.filter(|held| held.from.number == from.number).filter_map(|held| held.answers.as_mut()) {
            answers[target] = Some(is_taken);
        }
    }

    fn step(&mut self, has_overlap: bool) {
        let (runner, target) = (self.draw(1 + usize::from(has_overlap)), self.draw(2));
        match self.draw(200) {
            0 => self.new_run(runner),
            1 => self.new_channel(runner),
            2..=15 => drop(self.targets[1].send(QueueCommand::Purge { queue: QUEUE })),
            16..=25 => {
                let any = self.draw(self.channels.len());
                self.arrive(any, target);
            }
            26..=100 => self.work(runner),
            _ => self.arrive(self.runners[runner].channel, target),
        }
    }
}

/// Returns the messages that a queue has not stored exactly once.
fn faults_of(seed: u64, tells_of_repeats: bool) -> Vec<(u128, u64)> {
    let mut world = World {
        random: seed,
        tells_of_repeats,
        ready: (0..MESSAGES).map(|message| (message.into(), false)).collect(),
        runners: Default::default(),
        channels: Vec::new(),
        targets: [Target::new(None), Target::new(Some(3))],
    };
    world.new_run(0);
    world.new_run(1);
    while !world.ready.is_empty() || world.runners.iter().any(|runner| !runner.held.is_empty()) {
        world.step(seed.is_multiple_of(2));
    }
    for channel in 0..world.channels.len() {
        for target in 0..2 {
            while !world.channels[channel][target].is_empty() {
                world.arrive(channel, target);
            }
        }
    }
    for Target { group, twin, stored } in &world.targets {
        assert_eq!((group.machine.digest(), stored.len()), (twin.machine.digest(), MESSAGES as usize), "seed {seed}");
    }
    world.targets.into_iter().flat_map(|target| target.stored).filter(|(_, times)| *times != 1).collect()
}

#[test]
fn each_queue_stores_each_forwarded_message_once() {
    let first: u64 = std::env::var("HOLDFAST_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    for seed in first..first + 10 {
        assert_eq!(faults_of(seed, true), [], "seed {seed}");
    }
}

#[test]
fn the_model_finds_duplicates_if_runners_do_not_say_what_they_repeat() {
    assert!((0..20).any(|seed| !faults_of(seed, false).is_empty()));
}
