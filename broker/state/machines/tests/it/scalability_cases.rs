//! The cost of an operation must not depend on how many other clients there are. Only ratios of times are checked:
//! eight times as many operations may take about eight times as long. If each operation looked at all clients, they
//! would take 64 times as long.

use crate::support::*;
use bytes::Bytes;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::{ConsumerId, QueueId, SessionId};
use holdfast_machines::meta::{Binding, Destination, MetaCommand, MetaMachine, NewMember};
use holdfast_machines::queue::{QueueCommand, QueueMachine};
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

const MAX: f64 = 32.0;

/// Checks that eight times as many operations take about eight times as long. `run` returns the time of the part that
/// is measured.
fn expect_linear(few: usize, run: impl Fn(usize) -> Duration) {
    let fastest = |count: usize| (0..3).map(|_| run(count)).min().expect("three runs").as_secs_f64();
    let growth = fastest(8 * few) / fastest(few);
    assert!(growth < MAX, "eight times as many take {growth:.0} times as long");
}

/// Returns the processor time of this thread, which does not grow while a busy machine lets it wait.
fn timed(work: impl FnOnce()) -> Duration {
    let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("a time");
    let begin = used();
    work();
    used() - begin
}

fn consumer_of(conn: usize) -> ConsumerId {
    ConsumerId { channel: channel(HOME, conn as u64, 1), number: 1 }
}

#[test]
fn adding_and_cancelling_consumers_takes_linear_time() {
    expect_linear(1_000, |count| {
        let mut group = Group::new(QueueMachine::new());
        group.lead(create());
        timed(|| {
            group.send(HOME, (0..count).map(|conn| subscribe(consumer_of(conn), 1)).collect::<Vec<_>>());
            let cancel = |conn| QueueCommand::Cancel { queue: QUEUE, consumer: consumer_of(conn) };
            // Every second consumer leaves first, so that each of them has others on both sides.
            group.send(HOME, (0..count).step_by(2).map(cancel).collect::<Vec<_>>());
            group.send(HOME, (0..count).rev().map(cancel).collect::<Vec<_>>());
        })
    });
}

#[test]
fn closing_channels_takes_linear_time() {
    expect_linear(500, |count| {
        let mut group = Group::new(QueueMachine::new());
        let (vhost, name) = ("/".to_owned(), "q".to_owned());
        for number in 0..count {
            let queue = QueueId(1 + number as u64);
            let (vhost, name, settings) = (vhost.clone(), name.clone(), Default::default());
            group.lead(QueueCommand::CreateQueue { queue, vhost, name, settings });
            let mut command = subscribe(consumer_of(number), 1);
            if let QueueCommand::Subscribe { queue: of, .. } = &mut command {
                *of = queue;
            }
            group.send(HOME, vec![command]);
        }
        let ended = |conn| QueueCommand::ChannelClosed { channel: consumer_of(conn).channel };
        let time = timed(|| drop(group.send(HOME, (0..count).map(ended).collect::<Vec<_>>())));
        assert!(group.machine.queues().all(|(_, stats)| stats.consumers == 0));
        time
    });
}

fn metadata() -> Group<MetaMachine> {
    let member = |n: u64| NewMember { uuid: n.to_string(), boot: Some(HOME), ..NewMember::default() };
    bootstrapped(1, 1, member)
}

fn exclusive(conn: usize) -> MetaCommand {
    let session = SessionId { boot: HOME, conn: conn as u64 };
    let (vhost, name, arguments) = ("/".to_owned(), format!("q{conn}"), Arguments::default());
    MetaCommand::DeclareQueue { vhost, name, durable: false, exclusive: true, auto_delete: false, arguments, session }
}

#[test]
#[ignore = "slow"]
fn deleting_exchanges_and_ending_sessions_takes_linear_time() {
    expect_linear(300, |count| {
        let mut group = metadata();
        group.send(HOME, (0..count).map(exclusive).collect::<Vec<_>>());
        for at in 0..count {
            let (vhost, name, kind) = ("/".to_owned(), format!("e{at}"), "direct".to_owned());
            let (arguments, session) = (Arguments::default(), SessionId { boot: HOME, conn: at as u64 });
            let binding = Binding {
                source: name.clone(),
                destination: Destination::Queue { name: format!("q{at}") },
                routing_key: Bytes::new(),
                arguments: Arguments::default(),
            };
            let declare = MetaCommand::DeclareExchange {
                vhost: vhost.clone(),
                name,
                kind,
                durable: true,
                auto_delete: false,
                internal: false,
                arguments,
            };
            group.send(HOME, vec![declare, MetaCommand::Bind { vhost, binding, session }]);
        }
        let delete = |at| MetaCommand::DeleteExchange { vhost: "/".into(), name: format!("e{at}"), if_unused: false };
        let end = |conn: usize| MetaCommand::SessionEnded { session: SessionId { boot: HOME, conn: conn as u64 } };
        let time = timed(|| {
            group.send(HOME, (0..count).map(delete).collect::<Vec<_>>());
            group.send(HOME, (0..count).map(end).collect::<Vec<_>>());
        });
        assert!(group.machine.vhost("/").is_some_and(|vhost| vhost.bindings.is_empty() && vhost.queues.is_empty()));
        time
    });
}
