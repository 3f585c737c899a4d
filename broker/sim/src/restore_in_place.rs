//! Simulates restoring a virtual host from a backup into a running cluster, with pauses and crashes between the steps.
//!
//! The messages have a TTL or a delay that ends meanwhile. Each must still be routed onward exactly once.

use holdfast_amqp_codec::{BasicProperties, FieldTable, FieldValue, ShortStr};
use holdfast_engine::admin::{AdminAction, ImportedObject, ManagementAction};
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget, RestoredMessage};
use holdfast_machines::meta::{Binding, Destination};

use crate::Violation;
use crate::fault_injection::{self, Fault, FaultTarget};
use crate::rng::Rng;
use crate::run_plan::SECOND_US;
use crate::world::{MEMBERS, World};

const VHOST: &str = "copy";
/// All routes end in this queue.
const DUE: &str = "due";
/// The queues whose messages wait: for the queue's TTL, for their own TTL, and in a delayed exchange.
const WAITING: [&str; 3] = ["retry", "expiring", "amq.delayed.later"];
const MESSAGES_EACH: u64 = 5;
const TIMEOUT_US: u64 = 60 * SECOND_US;

/// # Errors
/// A step fails, or a message is lost or repeated.
pub fn play(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    let wait_ms = rng.range(200, 2_000) as i64;
    for what in topology(wait_ms) {
        carry_out(world, &AdminAction::Manage(ManagementAction::Declare { vhost: "/".into(), what }), rng)?;
    }
    run_for(world, SECOND_US)?;
    for step in steps(world, wait_ms, rng).ok_or("the declared queues are not in the metadata")? {
        if rng.chance(10) {
            let who = FaultTarget::Member(rng.index(MEMBERS));
            fault_injection::inject(world, &Fault::Kill { who, power_loss: rng.chance(50), down_us: SECOND_US })?;
        }
        if rng.chance(30) {
            run_for(world, rng.range(0, 4 * SECOND_US))?;
        }
        carry_out(world, &AdminAction::RestoreStep(Box::new(step)), rng)?;
    }
    let (expected, end) = (WAITING.len() as u64 * MESSAGES_EACH, world.now_us + TIMEOUT_US);
    while arrived(world) < expected && world.now_us < end {
        run_for(world, SECOND_US / 5)?;
    }
    run_for(world, SECOND_US)?;
    match arrived(world) {
        count if count == expected => Ok(()),
        count => Err(Violation(format!(
            "{count} of {expected} restored messages with a TTL or a delay have taken their route"
        ))),
    }
}

fn topology(wait_ms: i64) -> Vec<ImportedObject> {
    let queue = |name: &str, arguments| ImportedObject::Queue {
        name: name.into(),
        durable: true,
        auto_delete: false,
        arguments,
    };
    let bind = |source: &str| {
        let (source, destination) = (source.to_owned(), Destination::Queue { name: DUE.into() });
        ImportedObject::Binding(Binding {
            source,
            destination,
            routing_key: "".into(),
            arguments: Arguments::default(),
        })
    };
    let dead_letters = || ("x-dead-letter-exchange", Value::string("amq.fanout"));
    let (name, kind) = ("later".to_owned(), "x-delayed-message".to_owned());
    let arguments = Arguments::from([("x-delayed-type", Value::string("fanout"))]);
    vec![
        ImportedObject::Exchange { name, kind, durable: true, auto_delete: false, internal: false, arguments },
        queue("retry", Arguments::from([dead_letters(), ("x-message-ttl", Value::I64(wait_ms))])),
        queue("expiring", Arguments::from([dead_letters()])),
        queue(DUE, Arguments::default()),
        bind("amq.fanout"),
        bind("later"),
    ]
}

/// The steps that `restore vhost` sends, with the queues in any order.
fn steps(world: &World, wait_ms: i64, rng: &mut Rng) -> Option<Vec<RestoreStep>> {
    let meta = world.processes[0].running.as_ref()?.member.host()?.machine(RaftGroupId::META)?.meta()?;
    let content = meta.vhost("/")?;
    let target = |name: &str| RestoreTarget { vhost: VHOST.into(), name: name.into(), id: "r".into() };
    let mut steps = vec![RestoreStep::BeginVhost { target: target(""), content: content.clone() }];
    let mut queues = [&WAITING[..], &[DUE]].concat();
    for name in &queues {
        let arguments = meta.queue(*content.queues.get(*name)?)?.arguments.clone();
        steps.push(RestoreStep::BeginQueue { target: target(name), auto_delete: false, arguments });
    }
    while !queues.is_empty() {
        let name = queues.swap_remove(rng.index(queues.len()));
        let count = if name == DUE { 0 } else { MESSAGES_EACH };
        let messages = vec![message(name, wait_ms); count as usize];
        steps.push(RestoreStep::Messages { target: target(name), first: 0, messages });
        steps.push(RestoreStep::CompleteQueue { target: target(name), messages: count });
    }
    steps.push(RestoreStep::CompleteVhost { target: target(""), content: content.clone() });
    Some(steps)
}

fn message(queue: &str, wait_ms: i64) -> RestoredMessage {
    let (mut properties, mut message) = (BasicProperties::default(), Message::default());
    match queue {
        "retry" => {}
        "expiring" => properties.expiration = Some(ShortStr::truncated(&wait_ms.to_string())),
        _ => {
            properties.headers = FieldTable::from_entries([("x-delay", FieldValue::I64(wait_ms))]).ok();
            message.exchange = "later".into();
        }
    }
    RestoredMessage { returns: 0, message: Message { properties: properties.encode().into_bytes(), ..message } }
}

/// The most messages that a replica of the restored [`DUE`] has.
fn arrived(world: &World) -> u64 {
    let hosts = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.host());
    let machines = hosts.flat_map(|host| host.groups().filter_map(|group| host.machine(group)?.queue()));
    let due = machines.filter_map(|it| it.queues().find(|(queue, _)| it.queue_name(*queue) == Some((VHOST, DUE))));
    due.map(|(_, stats)| stats.ready).max().unwrap_or_default()
}

/// Repeats a request at any member until it succeeds.
pub(crate) fn carry_out(world: &mut World, action: &AdminAction, rng: &mut Rng) -> Result<(), Violation> {
    let end = world.now_us + TIMEOUT_US;
    loop {
        let request = world.admin_request(rng.index(MEMBERS), action.clone())?;
        let again_us = world.now_us + 2 * SECOND_US;
        while world.admin_response(request).is_none() && world.step(again_us)? {}
        match world.admin_response(request) {
            Some(Ok(())) => return Ok(()),
            answer if world.now_us > end => return Err(Violation(format!("the response to {action:?} is {answer:?}"))),
            _ => run_for(world, SECOND_US / 5)?,
        }
    }
}

pub(crate) fn run_for(world: &mut World, us: u64) -> Result<(), Violation> {
    let end = world.now_us + us;
    while world.step(end)? {}
    Ok(())
}
