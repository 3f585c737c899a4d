//! Simulates backups of streams under load, and checks that each backup is complete.
//!
//! A backup must contain everything that the broker had reported to clients before the backup was requested.
//!
//! If a backup has a reader's result or a stored offset, it must have the message too.

use std::collections::BTreeSet;

use holdfast_engine::admin::AdminAction;
use holdfast_engine::backup::{BarrierRequest, Manifest};
use holdfast_journal::HoldingFileSystem;
use holdfast_recovery::journal_file_holds::{MANIFEST, contents, read_file, verify};
use holdfast_recovery::restore::HoldCopy;

use super::history_checker::{RequiredState, Stream, StreamHistory};
use crate::Violation;
use crate::disk::SimDisk;
use crate::diverged_disks_scenario::pass;
use crate::ledger::{MessageId, decode_body};
use crate::restore_into_new_cluster::copy_of;
use crate::run_plan::SECOND_US;
use crate::world::{MEMBERS, World};

/// There is no answer if the member that was asked has died.
const ANSWERED_WITHIN_US: u64 = 4 * SECOND_US;

pub(crate) struct Backup {
    pub manifest: Manifest,
    pub copies: Vec<HoldCopy<SimDisk>>,
    pub required: RequiredState,
}

struct PendingBackup {
    request: u64,
    at_us: u64,
    required: RequiredState,
}

/// Takes one backup after the other.
#[derive(Default)]
pub(crate) struct Backups {
    count: usize,
    asked: Option<PendingBackup>,
    /// The last one that has succeeded.
    pub last: Option<Backup>,
}

impl Backups {
    /// Checks the backup that is complete, or asks for the next one.
    pub fn advance(&mut self, world: &mut World) -> Result<(), Violation> {
        self.advance_with(world, |world, id, required| {
            let backup = copy(world, id, required)?;
            check(&backup, &world.shared_model.borrow().streams).map(|()| Some(backup))
        })
    }

    /// As [`Self::advance`], with another check. It gets the backup's id, and returns the backup if that is to be kept.
    pub fn advance_with(
        &mut self,
        world: &mut World,
        check: fn(&World, &str, RequiredState) -> Result<Option<Backup>, Violation>,
    ) -> Result<(), Violation> {
        let id = format!("b{}", self.count);
        let is_over = |asked: &mut PendingBackup| {
            world.admin_response(asked.request).is_some() || world.now_us > asked.at_us + ANSWERED_WITHIN_US
        };
        if let Some(PendingBackup { request, required, .. }) = self.asked.take_if(is_over) {
            if world.admin_response(request).is_some_and(Result::is_ok) {
                self.last = check(world, &id, required).map_err(|why| format!("backup {id}: {why}"))?;
            }
            self.release(world);
            self.count += 1;
        } else if self.asked.is_none() {
            let required = world.shared_model.borrow().streams.required.clone();
            let barrier = BarrierRequest { id, hold_seconds: 60, allow_partial: false };
            let request = world.admin_request(self.count % MEMBERS, AdminAction::Barrier(barrier))?;
            self.asked = Some(PendingBackup { request, at_us: world.now_us, required });
        }
        Ok(())
    }

    /// When the backup under way was requested.
    pub fn asked_us(&self) -> Option<u64> {
        self.asked.as_ref().map(|asked| asked.at_us)
    }

    /// Removes the holds of the present backup.
    pub fn release(&self, world: &World) {
        for process in &world.processes {
            // If this fails, the hold stays until it expires.
            let _ = process.disk.remove_hold(&format!("b{}", self.count));
        }
    }
}

/// Checks that each member has what the manifest says, unless a fault has hit its disk or an alarm has ended its hold.
pub(crate) fn check_intact_disks(world: &World, id: &str, _: RequiredState) -> Result<Option<Backup>, Violation> {
    for (_, process) in world.processes.iter().enumerate().filter(|(member, _)| !world.has_bad_disk(*member)) {
        let Ok(hold) = process.disk.open_hold(id) else { continue };
        let Ok(file) = read_file(&hold, MANIFEST) else { continue };
        let manifest = Manifest::from_file(&file).map_err(Violation::of)?;
        let member = manifest.members.iter().find(|member| member.name == process.name);
        if let Some(problem) = member.and_then(|member| verify(&manifest, member, &hold).pop()) {
            return Err(Violation::of(problem));
        }
    }
    Ok(None)
}

/// Takes one backup while nothing fails.
pub(crate) fn take(world: &mut World) -> Result<Backup, Violation> {
    world.admin_request(
        0,
        AdminAction::Barrier(BarrierRequest { id: "b".into(), hold_seconds: 5, allow_partial: false }),
    )?;
    pass(world, SECOND_US)?;
    copy(world, "b", RequiredState::default())
}

/// Copies the holds of two members, which together have every group.
pub(crate) fn copy(world: &World, id: &str, required: RequiredState) -> Result<Backup, Violation> {
    let holds = || world.processes.iter().filter_map(|it| Some((&it.name, it.disk.open_hold(id).ok()?)));
    let file = holds().find_map(|(_, hold)| read_file(&hold, MANIFEST).ok());
    let manifest = Manifest::from_file(&file.ok_or("a barrier succeeded, and no member has its manifest")?)
        .map_err(Violation::of)?;
    let mut copies = Vec::new();
    for (name, hold) in holds().filter(|(name, _)| manifest.members.iter().any(|it| it.name == **name)).take(2) {
        copies.push(HoldCopy { member: name.clone(), files: copy_of(&hold).map_err(|error| error.to_string())? });
    }
    Ok(Backup { manifest, copies, required })
}

fn check(Backup { manifest, copies, required }: &Backup, history: &StreamHistory) -> Result<(), Violation> {
    let mut found: BTreeSet<MessageId> = BTreeSet::new();
    for (number, copy) in copies.iter().enumerate() {
        let member = manifest.members.iter().find(|it| it.name == copy.member).ok_or("an unknown member")?;
        if let Some(problem) = (number == 0).then(|| verify(manifest, member, &copy.files).pop()).flatten() {
            return Err(Violation::of(problem));
        }
        contents(manifest, member, &copy.files, &mut |_, message| found.extend(decode_body(&message.body)))
            .map_err(Violation::of)?;
    }
    if found.len() as u64 != manifest.totals.messages {
        return Err(Violation(format!("it counts {} messages, and has {}", manifest.totals.messages, found.len())));
    }
    let keeps = |id: &&MessageId| history.sent(**id).is_some_and(|sent| sent.stream.keeps_all());
    if let Some(id) =
        required.confirmed.iter().chain(required.seen.values()).filter(keeps).find(|id| !found.contains(id))
    {
        return Err(Violation(format!("{id:?} was confirmed or read before, and is not there")));
    }
    let mut queues = manifest.groups.iter().flat_map(|group| &group.state.queues);
    let kept = queues.find(|queue| queue.name == Stream::Kept.name()).and_then(|queue| queue.stream.as_ref());
    let number = |text: &String| text.parse::<u64>().unwrap_or_default();
    let end = kept.map_or(0, |kept| number(&kept.next_offset));
    let stored = kept.and_then(|kept| kept.stored_offsets.values().next()).map_or(0, number);
    if !(required.stored..=end).contains(&stored) {
        return Err(Violation(format!(
            "its stored offset is {stored}; it was {} before, and the stream ends at {end}",
            required.stored
        )));
    }
    match found.iter().filter_map(|id| history.sent(*id)?.result_of).find(|offset| *offset >= end) {
        Some(offset) => {
            Err(Violation(format!("it has a reader's result for offset {offset}, and the stream ends at {end}")))
        }
        None => Ok(()),
    }
}
