//! Restores backed-up data into a running cluster.
//!
//! The restore tool reads the backup and sends a series of steps, which this module executes.
//!
//! Each step is answered once it is durable on a majority.
//!
//! A step can be repeated at any member if its answer was lost. The group accepts a message only at the next free
//! position, and clients cannot use the queue before the restore is complete.

use std::collections::BTreeMap;

use holdfast_admin_types::LostProgress;
use holdfast_journal::SpaceUse;
use holdfast_machines::DiskEffect;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::in_place_restore_types::{RestoreStep, RestoreTarget, RestoredMessage};
use holdfast_machines::meta::{
    KafkaAccessCommand, LinkCommand, MetaCommand, MetaMachine, ParameterName, Placement, QueueType, TopicPermission,
};
use holdfast_machines::queue::{LostBatch, QueueCommand, QueueReply, RestoredChunk, RestoredDeadLetter};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_manifests::pluralize::counted;

use super::in_place_stream_restore as streams;
use crate::amqp::routing_headers::OVERHEAD_BYTES;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::Cluster;
use crate::cluster::disk_alarm_scope::Destination;
use crate::cluster::disk_owner::{Disks, Room};
use crate::cluster::pending_admin_requests::{check_quotas, link_command, need_metadata};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::{RestoreContinuation, Waiter};
use crate::cx::Cx;
use crate::io::AdminRequestId;
use crate::peer_protocol::raft_group_ids::group_of;

pub(super) type StepResult = Result<Option<AdminReply>, AdminError>;

pub(crate) fn restore_id(vhost: &str, name: &str, metadata: Option<&MetaMachine>) -> StepResult {
    need_metadata(metadata)?;
    match metadata.and_then(|meta| meta.restore_named(vhost, name)) {
        Some(mark) => Ok(Some(AdminReply::RestoreId(mark.id))),
        None => Err(refused(AdminErrorKind::NotFound, "this member knows of no restore of that name", "")),
    }
}

/// Returns the group and the queue of a restore's target, or `None` if the restore is complete.
fn target_of(
    target: &RestoreTarget,
    metadata: Option<&MetaMachine>,
) -> Result<Option<(RaftGroupId, QueueId)>, AdminError> {
    let RestoreTarget { vhost, name, id } = target;
    let meta = metadata;
    let mark = meta.and_then(|meta| meta.restoring(vhost, name));
    let what = format!("queue '{name}' in vhost '{vhost}'");
    let absent = || {
        let hint = "start the restore first, or wait until this member has caught up";
        refused(AdminErrorKind::NotFound, format!("no restore of {what} has begun"), hint)
    };
    let (Some(meta), Some(mark)) = (meta, mark) else { return Err(absent()) };
    if mark.id != *id {
        let error = format!("{what} exists already, and not by this restore");
        return Err(refused(AdminErrorKind::Conflict, error, "choose another name"));
    }
    if mark.complete {
        return Ok(None);
    }
    let queue = meta.vhost(vhost).and_then(|vhost| vhost.queues.get(name)).copied();
    let place = queue.and_then(|queue| Some((group_of(meta, queue)?, queue)));
    place.map(Some).ok_or_else(absent)
}

/// The metadata, unless the restore of this virtual host is complete. A repeated step must not undo later changes.
fn incomplete<'a>(cluster: &'a Cluster, target: &RestoreTarget) -> Result<Option<&'a MetaMachine>, AdminError> {
    let marked = cluster.metadata().and_then(|meta| Some((meta, meta.restoring(&target.vhost, &target.name)?)));
    match marked.filter(|(_, mark)| mark.id == target.id) {
        Some((meta, mark)) => Ok((!mark.complete).then_some(meta)),
        None => {
            let error = format!("this restore of vhost '{}' has not begun", target.vhost);
            Err(refused(
                AdminErrorKind::NotFound,
                error,
                "start the restore first, or wait until this member has caught up",
            ))
        }
    }
}

/// A topic permission that was set during the restore is kept, as other permissions are.
fn is_missing(TopicPermission { vhost, user, exchange, .. }: &TopicPermission, meta: &MetaMachine) -> bool {
    meta.topic_permissions_of(user, vhost).iter().all(|it| it.exchange != *exchange)
}

fn need_restored_dead_letters(cluster: &Cluster) -> Result<(), AdminError> {
    if cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::RESTORED_DEAD_LETTERS) {
        return Ok(());
    }
    let error = "dead letters can be restored once all members run this release";
    Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade, or wait until this member has caught up"))
}

/// What the steps of a restore need. All their state is in the metadata and in the queues' groups.
pub(crate) struct InPlaceRestore<'a> {
    pub(crate) gateway: &'a mut dyn Gateway,
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) cx: &'a mut Cx,
}

impl InPlaceRestore<'_> {
    pub(crate) fn restore_answered(&mut self, request: AdminRequestId, then: RestoreContinuation, reply: QueueReply) {
        if !self.cluster.admin_requests.is_expected(request) {
            return; // The request was already answered with a time-out error.
        }
        let gone = || refused(AdminErrorKind::NotFound, "the queue is not there any more", "begin again");
        let reply = match (then, reply) {
            (RestoreContinuation::Count, QueueReply::Stats { stats }) => {
                Ok(AdminReply::InPlace { messages: stats.ready, complete: false })
            }
            (
                RestoreContinuation::Complete { target: RestoreTarget { vhost, name, id }, .. },
                QueueReply::RestoreEnded,
            ) => {
                let command = MetaCommand::CompleteQueueRestore { vhost, name, id };
                return self.cluster.ask_metadata(command, Waiter::Admin(request));
            }
            (RestoreContinuation::Complete { messages, .. }, QueueReply::Stats { stats }) => {
                let error =
                    format!("the queue holds {}, and should hold {messages}", counted(stats.ready, "ready message"));
                Err(refused(AdminErrorKind::Conflict, error, "send the missing messages"))
            }
            (RestoreContinuation::LostProgress, QueueReply::LostProgress { position, capacity }) => {
                let progress = LostProgress {
                    exists: true,
                    position: *position,
                    room_messages: capacity.messages,
                    room_bytes: capacity.bytes,
                };
                Ok(AdminReply::LostProgress(Box::new(progress)))
            }
            (RestoreContinuation::Count, QueueReply::Counted { stats, dead_letters }) => {
                Ok(AdminReply::InPlace { messages: stats.ready + dead_letters, complete: false })
            }
            (RestoreContinuation::Receipts { group, queue, from, numbers }, QueueReply::Taken) => {
                let waiter = Waiter::InPlace { request, continuation: RestoreContinuation::Stored };
                return self.gateway.ask(
                    group,
                    QueueCommand::RestoreReceipts { queue, from, numbers },
                    waiter,
                    self.cluster,
                );
            }
            (RestoreContinuation::Stored, QueueReply::Taken) => Ok(AdminReply::Done),
            (RestoreContinuation::LostProgress, _) => Ok(AdminReply::LostProgress(Box::default())),
            _ => Err(gone()),
        };
        self.cluster.admin_requests.reply(request, reply, self.cx);
    }

    /// Returns the answer to a step, or `None` if the answer is sent later.
    pub(crate) fn restore_step(&mut self, request: AdminRequestId, step: RestoreStep) -> StepResult {
        need_metadata(self.cluster.metadata())?;
        let command = match step {
            RestoreStep::Streams { target, command } => streams::command(target, command, self.cluster, self.cx)?,
            RestoreStep::StreamsProgress { target } => return streams::progress(&target, self.cluster),
            RestoreStep::Offsets { target, offsets } => {
                return match streams::offsets(&target, offsets, self.cluster, self.cx)? {
                    Some((group, command)) => self.ask(request, group, command, RestoreContinuation::Stored),
                    None => Ok(Some(AdminReply::Done)),
                };
            }
            RestoreStep::Chunks { target, chunks } => return self.fill_stream(request, &target, chunks),
            RestoreStep::CompleteStream { target, outline } => {
                let Some((group, queue)) = target_of(&target, Some(streams::metadata(self.cluster)?))? else {
                    return Ok(Some(COMPLETE));
                };
                let then = RestoreContinuation::Complete { target, messages: outline.messages };
                return self.ask(
                    request,
                    group,
                    QueueCommand::EndStreamRestore { queue, outline: outline.into() },
                    then,
                );
            }
            RestoreStep::CompleteStreamFrom { target, outline, origin, gap } => {
                let Some((group, queue)) = target_of(&target, Some(streams::metadata(self.cluster)?))? else {
                    return Ok(Some(COMPLETE));
                };
                let copy = streams::StreamCopy { target: &target, queue, origin: &origin, end: outline.next_offset };
                let used = copy.prepare_gap(gap, self.cluster, self.cx)?;
                let then = RestoreContinuation::Complete { target, messages: outline.messages };
                let command = QueueCommand::EndStreamRestoreAfter { queue, outline: outline.into(), used };
                return self.ask(request, group, command, then);
            }
            RestoreStep::BeginVhost { target: RestoreTarget { vhost, id, .. }, content } => {
                MetaCommand::BeginVhostRestore { vhost, id, content }
            }
            RestoreStep::BeginQueue { target, arguments, .. } if QueueType::of(&arguments) == QueueType::Stream => {
                let error = format!("'{}' is a stream, which this step cannot restore", target.name);
                return Err(refused(AdminErrorKind::Conflict, error, "use the command of this release"));
            }
            RestoreStep::BeginQueue { target: RestoreTarget { vhost, name, id }, auto_delete, arguments } => {
                MetaCommand::BeginQueueRestore { vhost, name, id, auto_delete, arguments }
            }
            RestoreStep::CompleteVhost { target: RestoreTarget { vhost, id, .. }, content } => {
                MetaCommand::CompleteVhostRestore { vhost, id, content }
            }
            RestoreStep::Abandon { target: RestoreTarget { vhost, name, id } } => {
                MetaCommand::AbandonRestore { vhost, name, id }
            }
            RestoreStep::Link { target: RestoreTarget { vhost, id, .. }, component, name, parameter } => {
                let name = ParameterName { vhost, component, name };
                link_command(self.cluster.metadata(), LinkCommand::Restore { id, name, parameter })?
            }
            RestoreStep::TopicPermission { target, permission } => {
                let permission = TopicPermission { vhost: target.vhost.clone(), ..permission };
                match incomplete(self.cluster, &target)? {
                    // The loader then leaves out the user's permissions too, in case it is created meanwhile.
                    Some(meta) if meta.user(&permission.user).is_none() => {
                        return Ok(Some(AdminReply::InPlace { messages: 0, complete: false }));
                    }
                    Some(meta) if is_missing(&permission, meta) => MetaCommand::SetTopicPermission { permission },
                    _ => return Ok(Some(AdminReply::Done)),
                }
            }
            RestoreStep::Acls { target, user, acls } => match incomplete(self.cluster, &target)? {
                Some(meta) if meta.version() < MachineVersion::KAFKA_ACLS => {
                    let error = "ACLs can be restored once all members run this release";
                    return Err(refused(AdminErrorKind::Conflict, error, "finish the upgrade first"));
                }
                Some(meta) if meta.user(&user).is_some() && meta.acls_of(&user, &target.vhost).is_none() => {
                    let command = KafkaAccessCommand::ReplaceAcls { vhost: target.vhost, user, acls, is_managed: None };
                    MetaCommand::KafkaAccess { command }
                }
                _ => return Ok(Some(AdminReply::Done)),
            },
            RestoreStep::Limits { target, limits } => match incomplete(self.cluster, &target)? {
                Some(meta) => {
                    check_quotas(&limits, meta.version())?;
                    MetaCommand::SetVhostLimits { vhost: target.vhost, limits }
                }
                None => return Ok(Some(AdminReply::Done)),
            },
            RestoreStep::Progress { target } => return self.fill(request, &target, 0, Vec::new(), BTreeMap::new()),
            RestoreStep::Messages { target, first, messages } => {
                return self.fill(request, &target, first, messages, BTreeMap::new());
            }
            RestoreStep::MessagesInTransit { target, first, messages, letters } => {
                need_restored_dead_letters(self.cluster)?;
                return self.fill(request, &target, first, messages, letters);
            }
            RestoreStep::Receipts { target, source, numbers } => {
                return self.restore_receipts(request, &target, &source, numbers);
            }
            RestoreStep::Pause { target } => {
                if self.cluster.metadata().is_some_and(|meta| meta.version() < MachineVersion::MESSAGE_OPERATIONS) {
                    let error = "queues can be paused once all members run this release";
                    return Err(refused(AdminErrorKind::Conflict, error, "finish the upgrade first"));
                }
                let Some((group, queue)) = target_of(&target, self.cluster.metadata())? else {
                    return Ok(Some(COMPLETE));
                };
                return self.ask(
                    request,
                    group,
                    QueueCommand::SetPaused { queue, is_paused: true },
                    RestoreContinuation::Count,
                );
            }
            RestoreStep::DeliveryRate { target, per_second } => {
                if self.cluster.metadata().is_some_and(|meta| meta.version() < MachineVersion::JOBS) {
                    let error = "queues can have a delivery rate once all members run this release";
                    return Err(refused(AdminErrorKind::Conflict, error, "finish the upgrade first"));
                }
                let Some((group, queue)) = target_of(&target, self.cluster.metadata())? else {
                    return Ok(Some(COMPLETE));
                };
                let command = QueueCommand::ResumeAtRate { queue, per_second };
                return self.ask(request, group, command, RestoreContinuation::Count);
            }
            RestoreStep::CompleteQueue { target, messages } => {
                let Some((group, queue)) = target_of(&target, self.cluster.metadata())? else {
                    return Ok(Some(COMPLETE));
                };
                let then = RestoreContinuation::Complete { target, messages };
                return self.ask(request, group, QueueCommand::EndRestore { queue, messages }, then);
            }
        };
        self.cluster.ask_for_admin(request, Some(request), command, self.cx)?;
        Ok(None)
    }

    /// Sends a request to a queue's group, whose reply leads to the answer.
    fn ask(
        &mut self,
        request: AdminRequestId,
        group: RaftGroupId,
        command: QueueCommand,
        then: RestoreContinuation,
    ) -> StepResult {
        self.cluster.admin_requests.expect_response(request, self.cx);
        self.gateway.ask(group, command, Waiter::InPlace { request, continuation: then }, self.cluster);
        Ok(None)
    }

    /// A restore stops during an alarm, as every publisher does, and if a disk has no room for this many bytes.
    fn need_room(&self, group: RaftGroupId, queue: QueueId, bytes: u64) -> Result<(), AdminError> {
        let has_alarm =
            self.cluster.alarms.cluster.memory || self.cluster.full_disks().block(Destination::Queue(queue));
        if !has_alarm && Disks(self.cluster).room_in(group, bytes, SpaceUse::Message) != Room::Lacking {
            return Ok(());
        }
        let hint = "GET /v1/health names the member; continue once the alarm has cleared";
        Err(refused(AdminErrorKind::Unavailable, "a member is short of memory or disk", hint))
    }

    /// Offers messages that a failover has lost to their queue, and then asks how far it has taken them.
    pub(crate) fn append_lost(&mut self, request: AdminRequestId, batch: LostBatch) -> StepResult {
        let LostBatch { vhost, queue: name, source, messages } = batch;
        let later = |error: &str| Err(refused(AdminErrorKind::Unavailable, error, "repeat the request"));
        // With stale metadata, a queue would be reported as missing.
        let Some(meta) = self.cluster.metadata().filter(|_| self.cluster.lease_fresh(self.cx)) else {
            return later("this member has no quorum");
        };
        if meta.version() < MachineVersion::LOST_MESSAGES {
            let error = "lost messages can be appended once all members run this release";
            return Err(refused(AdminErrorKind::Conflict, error, "finish the upgrade first"));
        }
        let queue = meta.vhost(&vhost).and_then(|vhost| vhost.queues.get(&name)).copied();
        let Some((queue, &Placement::Replicated { group })) =
            queue.and_then(|id| Some((id, &meta.queue(id)?.placement)))
        else {
            return Ok(Some(AdminReply::LostProgress(Box::default())));
        };
        if meta.awaits_routes(queue) {
            return later(&format!("another restore is still creating queue '{name}' in vhost '{vhost}'"));
        }
        if !messages.is_empty() {
            self.need_room(group, queue, messages.iter().map(|(_, message)| DiskEffect::bytes_of(message)).sum())?;
        }
        for (record, message) in messages {
            let size = message.body.len() + message.properties.len() + OVERHEAD_BYTES;
            let command = QueueCommand::AppendLost { queue, source, record: Box::new(record), message };
            self.gateway.notify_sized(group, command, size, self.cluster);
        }
        self.cluster.admin_requests.expect_response(request, self.cx);
        let waiter = Waiter::InPlace { request, continuation: RestoreContinuation::LostProgress };
        self.gateway.ask(group, QueueCommand::LostProgress { queue, source }, waiter, self.cluster);
        Ok(None)
    }

    /// The source reserves the numbers first. It may never get these letters, and the queue would then drop new ones.
    fn restore_receipts(
        &mut self,
        request: AdminRequestId,
        target: &RestoreTarget,
        source: &str,
        numbers: Vec<u64>,
    ) -> StepResult {
        need_restored_dead_letters(self.cluster)?;
        let meta = self.cluster.metadata();
        let Some((group, queue)) = target_of(target, meta)? else { return Ok(Some(COMPLETE)) };
        let sender = meta.and_then(|meta| {
            let id = *meta.vhost(&target.vhost)?.queues.get(source).filter(|id| meta.awaits_routes(**id))?;
            Some((group_of(meta, id)?, id))
        });
        let Some((from, sender)) = sender else {
            let error = format!("no restore of queue '{source}' in vhost '{}' is under way", target.vhost);
            return Err(refused(
                AdminErrorKind::NotFound,
                error,
                "start the restore first, or wait until this member has caught up",
            ));
        };
        let through = numbers.iter().copied().max().unwrap_or_default();
        let then = RestoreContinuation::Receipts { group, queue, from, numbers };
        self.ask(request, from, QueueCommand::ReserveDeadLetterNumbers { queue: sender, through }, then)
    }

    /// Stores the messages, and then asks how many messages the queue has.
    fn fill(
        &mut self,
        request: AdminRequestId,
        target: &RestoreTarget,
        first: u64,
        messages: Vec<RestoredMessage>,
        letters: BTreeMap<u64, RestoredDeadLetter>,
    ) -> StepResult {
        let Some((group, queue)) = target_of(target, self.cluster.metadata())? else { return Ok(Some(COMPLETE)) };
        if !messages.is_empty() {
            self.need_room(group, queue, messages.iter().map(|it| DiskEffect::bytes_of(&it.message)).sum())?;
        }
        for (position, RestoredMessage { returns, message }) in (first..).zip(messages) {
            let size = message.body.len() + message.properties.len() + OVERHEAD_BYTES;
            let command = match letters.get(&position) {
                Some(letter) => QueueCommand::RestoreDeadLetter { queue, position, letter: Box::new(*letter), message },
                None => QueueCommand::Restore { queue, position, returns, message },
            };
            self.gateway.notify_sized(group, command, size, self.cluster);
        }
        let count =
            match self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::WAITING_DEAD_LETTERS) {
                true => QueueCommand::CountDeadLetters { queue },
                false => QueueCommand::Stat { queue },
            };
        // The group answers this request only after it has applied the messages above.
        self.ask(request, group, count, RestoreContinuation::Count)
    }

    fn fill_stream(
        &mut self,
        request: AdminRequestId,
        target: &RestoreTarget,
        chunks: Vec<RestoredChunk>,
    ) -> StepResult {
        let Some((group, queue)) = target_of(target, Some(streams::metadata(self.cluster)?))? else {
            return Ok(Some(COMPLETE));
        };
        self.need_room(group, queue, chunks.iter().map(|chunk| chunk.pack.contents.len() as u64).sum())?;
        for chunk in chunks {
            let size = chunk.pack.contents.len() + OVERHEAD_BYTES;
            self.gateway.notify_sized(
                group,
                QueueCommand::RestoreChunk { queue, chunk: chunk.into() },
                size,
                self.cluster,
            );
        }
        self.ask(request, group, QueueCommand::Stat { queue }, RestoreContinuation::Count)
    }
}

/// The answer to any step of a restore that is already complete.
const COMPLETE: AdminReply = AdminReply::InPlace { messages: 0, complete: true };
