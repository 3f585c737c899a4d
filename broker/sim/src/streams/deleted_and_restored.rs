//! Simulates the deletion of a stream under load and faults, and its restore in place under the same name.
//!
//! The restored stream must use no offset that a stream of this name has used, also if clients have created it again in
//! between. Without faults, it must skip no other offset.

use holdfast_engine::admin::{AdminAction, ImportedObject, ManagementAction};
use holdfast_machines::codec::Message;
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget};
use holdfast_machines::meta::{MetaMachine, StreamOrigin, StreamRestoreCommand};
use holdfast_machines::queue::{LostBatch, LostRecord, Stream, StreamOutline};

use crate::Violation;
use crate::fault_injection::{self, Fault, FaultTarget};
use crate::restore_in_place::{carry_out, run_for};
use crate::rng::Rng;
use crate::run;
use crate::run_plan::SECOND_US;
use crate::world::{MEMBERS, World};

const NAME: &str = "restored-in-place";

#[derive(Default)]
struct Scenario {
    batches: u64,
    /// The highest end that a leader has had, and so may have told its clients.
    told_end: u64,
    /// The same of any replica.
    applied_end: u64,
    has_had_faults: bool,
}

fn metadata(world: &World) -> Result<&MetaMachine, Violation> {
    let host = world.processes[0].running.as_ref().and_then(|it| it.member.host());
    host.and_then(|host| host.machine(RaftGroupId::META)?.meta()).ok_or_else(|| "m0 has no metadata".into())
}

/// The replicas of the streams of this name, and whether each leads.
fn replicas(world: &World) -> impl Iterator<Item = (&Stream, bool)> {
    let hosts = world.processes.iter().filter_map(|process| process.running.as_ref()?.member.host());
    hosts.flat_map(|host| {
        host.groups().filter_map(move |group| {
            let machine = host.machine(group)?.queue()?;
            let (_, stream) = machine.streams().find(|(queue, _)| machine.queue_name(*queue) == Some(("/", NAME)))?;
            Some((stream, host.is_leading(group)))
        })
    })
}

fn declare(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    let arguments = Arguments::from([("x-queue-type", Value::string("stream"))]);
    let what = ImportedObject::Queue { name: NAME.into(), durable: true, auto_delete: false, arguments };
    carry_out(world, &AdminAction::Manage(ManagementAction::Declare { vhost: "/".into(), what }), rng)?;
    run_for(world, SECOND_US)
}

fn deletion() -> AdminAction {
    AdminAction::DeleteQueue { vhost: "/".into(), name: NAME.into() }
}

impl Scenario {
    /// Appends a message, once however often it is asked.
    fn append(&mut self) -> AdminAction {
        self.batches += 1;
        let messages = vec![(LostRecord { position: 1, ..LostRecord::default() }, Message::default())];
        let batch = LostBatch { vhost: "/".into(), queue: NAME.into(), source: self.batches, messages };
        AdminAction::AppendLost { batch }
    }

    fn watch(&mut self, world: &mut World, for_us: u64) -> Result<(), Violation> {
        let until_us = world.now_us + for_us;
        loop {
            for (stream, leads) in replicas(world) {
                self.applied_end = self.applied_end.max(stream.next_offset());
                self.told_end = self.told_end.max(if leads { stream.next_offset() } else { 0 });
            }
            if !world.step(until_us)? {
                return Ok(());
            }
        }
    }

    fn load(&mut self, world: &mut World, messages: u64, rng: &mut Rng) -> Result<(), Violation> {
        for _ in 0..messages {
            world.admin_request(rng.index(MEMBERS), self.append())?;
            self.watch(world, rng.range(0, 2_000))?;
        }
        Ok(())
    }

    fn delete_under_load(&mut self, world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
        let confirmed_before = world.confirmed_appends;
        self.load(world, rng.range(0, 40), rng)?;
        if rng.chance(30) {
            let who = FaultTarget::Member(rng.index(MEMBERS));
            let fault = match rng.chance(50) {
                true => Fault::Kill { who, power_loss: rng.chance(50), down_us: SECOND_US },
                false => Fault::Isolate { who, for_us: SECOND_US },
            };
            fault_injection::inject(world, &fault)?;
            self.has_had_faults = true;
        }
        for member in 0..MEMBERS {
            world.admin_request(member, deletion())?;
        }
        self.load(world, 10, rng)?;
        self.watch(world, if self.has_had_faults { 8 * SECOND_US } else { SECOND_US })?;
        // A replica can apply its last entries in the step that destroys it, where `watch` does not see them.
        let confirmed = world.confirmed_appends - confirmed_before;
        self.told_end = self.told_end.max(confirmed);
        self.applied_end = self.applied_end.max(confirmed);
        run::wait_until_ready(world)
    }
}

/// # Errors
/// A step fails, or the restored stream continues at a wrong offset.
pub(super) fn play(world: &mut World, rng: &mut Rng) -> Result<(), Violation> {
    declare(world, rng)?;
    // This is the backup. It has no message yet.
    let meta = metadata(world)?;
    let layout = meta.layout_of_stream("/", NAME, NAME).ok_or("the stream is not declared")?;
    let history = meta.history().unwrap_or_default();
    let origin = StreamOrigin { history, queue: layout.streams[0].original, is_renamed: false };

    let mut scenario = Scenario::default();
    scenario.delete_under_load(world, rng)?;
    if rng.chance(60) {
        declare(world, rng)?;
        scenario.delete_under_load(world, rng)?;
    }

    let target = || RestoreTarget { vhost: "/".into(), name: NAME.into(), id: "r".into() };
    let command = |command| RestoreStep::Streams { target: target(), command };
    for step in [
        command(StreamRestoreCommand::Begin { layout: layout.into() }),
        command(StreamRestoreCommand::OffsetsStored),
        RestoreStep::CompleteStreamFrom { target: target(), outline: StreamOutline::default(), origin, gap: None },
        command(StreamRestoreCommand::Complete),
    ] {
        carry_out(world, &AdminAction::RestoreStep(Box::new(step)), rng)?;
    }
    run_for(world, SECOND_US)?;
    if let Some((stream, _)) = replicas(world).find(|(stream, _)| stream.next_offset() > 0) {
        return Err(Violation(format!("a restored stream without records ends at {}", stream.next_offset())));
    }
    carry_out(world, &scenario.append(), rng)?;
    let first = replicas(world).find(|(stream, _)| stream.messages() > 0).map(|(stream, _)| stream.first_offset());
    let Scenario { told_end, applied_end, has_had_faults, .. } = scenario;
    match first.ok_or("the restored stream has not stored a message")? {
        first if first < told_end => {
            Err(Violation(format!("a restored stream uses offset {first} again, below {told_end}")))
        }
        first if first > applied_end && !has_had_faults => Err(Violation(format!(
            "a restored stream continues at {first}, although its name had used only {applied_end}"
        ))),
        _ => Ok(()),
    }
}
