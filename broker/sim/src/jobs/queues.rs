//! The queues of the profile `jobs`, and what their leaders have.

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{parked_queue_arguments, parked_queue_name};
use holdfast_machines::queue::QueueMachine;

use crate::broker_process::Process;
use crate::world::World;

/// A queue to which clients publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Priorities,
    Groups,
    Ttl,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    Source(Source),
    Parked(Source),
    /// The target of moves, which is often full.
    Limited,
    /// Gets the dead letters of [`Source::Ttl`], so that no message may vanish by its age.
    Expired,
}

impl Source {
    pub(crate) const ALL: [Self; 3] = [Self::Priorities, Self::Groups, Self::Ttl];

    fn name(self) -> &'static str {
        match self {
            Self::Priorities => "priorities",
            Self::Groups => "groups",
            Self::Ttl => "ttl",
        }
    }
}

impl Queue {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let pairs = Source::ALL.into_iter().flat_map(|source| [Self::Source(source), Self::Parked(source)]);
        [Self::Limited, Self::Expired].into_iter().chain(pairs)
    }

    pub(crate) fn name(self) -> String {
        match self {
            Self::Source(source) => source.name().to_owned(),
            Self::Parked(source) => parked_queue_name(source.name()),
            Self::Limited => "limited".to_owned(),
            Self::Expired => "expired".to_owned(),
        }
    }

    pub(super) fn arguments(self) -> Arguments {
        let with_retries = |feature| {
            let (kind, min_ms) = (Value::string("all"), Value::I64(30));
            Arguments::from([feature, ("x-delayed-retry-type", kind), ("x-delayed-retry-min", min_ms)])
        };
        match self {
            Self::Source(Source::Priorities) => with_retries(("x-max-priority", Value::I64(3))),
            Self::Source(Source::Groups) => with_retries(("x-message-group-by", Value::string("header:order"))),
            Self::Source(Source::Ttl) => Arguments::from([
                ("x-message-ttl", Value::I64(2_000)),
                ("x-dead-letter-exchange", Value::string("")),
                ("x-dead-letter-routing-key", Value::string(Self::Expired.name())),
            ]),
            Self::Parked(source) => parked_queue_arguments(source.name()),
            Self::Limited => {
                Arguments::from([("x-max-length", Value::I64(5)), ("x-overflow", Value::string("reject-publish"))])
            }
            Self::Expired => Arguments::default(),
        }
    }

    /// The machine of a member that takes itself for the leader. It may be behind, but all that it has is committed.
    pub(super) fn at_leader(self, world: &World) -> Option<(&QueueMachine, QueueId)> {
        let name = self.name();
        let hosts = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.host());
        let led = hosts.flat_map(|host| {
            host.groups().filter(|group| host.is_leading(*group)).filter_map(|group| host.machine(group)?.queue())
        });
        let mut queues = led.flat_map(|machine| machine.queues().map(move |(id, _)| (machine, id)));
        queues.find(|(machine, id)| machine.queue_name(*id) == Some(("/", &name)))
    }
}

/// How many jobs have messages under way, as far as this member has applied.
pub(super) fn open_rounds(process: &Process) -> usize {
    let host = process.running.iter().filter_map(|running| running.member.host());
    let machines = host.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue()));
    machines.flat_map(|machine| machine.queues().filter_map(|(id, _)| machine.job(id)?.open_round())).count()
}
