//! The steps of a restore into a running cluster. The program that reads the backup sends them. Each step is answered
//! once it is durable on a majority.
//!
//! A step can be repeated at any member if its answer was lost. The group accepts a message only at the next free
//! position, and clients cannot use the queue before the restore is complete.

use holdfast_queue::ids::{GroupId, QueueId};
use holdfast_queue::in_place::{RestoreStep, RestoreTarget, RestoredMessage};
use holdfast_queue::meta::MetaCommand;
use holdfast_queue::queue::{QueueCommand, QueueReply};

use crate::admin::requests::refused;
use crate::admin::{AdminError, AdminErrorKind, AdminReply};
use crate::clients::publishing::{OVERHEAD_BYTES, group_of};
use crate::clients::requests::Waiter;
use crate::cluster::Cluster;
use crate::member::Member;
use crate::seam::AdminRequestId;

/// What this member does when the queue's group has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Then {
    /// Report how many messages the queue has.
    Count,
    /// If the queue has `messages` messages, open it for clients.
    Complete { target: RestoreTarget, messages: u64 },
}

type Stepped = Result<Option<AdminReply>, AdminError>;

impl Cluster {
    /// Returns the group and the queue of a restore's target, or `None` if the restore is complete.
    fn target_of(&self, target: &RestoreTarget) -> Result<Option<(GroupId, QueueId)>, AdminError> {
        let RestoreTarget { vhost, name, id } = target;
        let meta = self.metadata();
        let mark = meta.and_then(|meta| meta.restoring(vhost, name));
        let what = format!("queue '{name}' in vhost '{vhost}'");
        let absent = || {
            let hint = "begin with it, or wait until this member has heard of it";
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
}

impl Member {
    pub(crate) fn restore_answered(&mut self, request: AdminRequestId, then: Then, reply: QueueReply) {
        if !self.placement.is_expected(request) {
            return; // The request was already answered with a time-out error.
        }
        let gone = || refused(AdminErrorKind::NotFound, "the queue is not there any more", "begin again");
        let reply = match (then, reply) {
            (Then::Count, QueueReply::Stats { stats }) => {
                Ok(AdminReply::InPlace { messages: stats.ready, complete: false })
            }
            (Then::Complete { target: RestoreTarget { vhost, name, id }, .. }, QueueReply::RestoreEnded) => {
                let command = MetaCommand::CompleteQueueRestore { vhost, name, id };
                return self.cluster.ask_metadata(command, Waiter::Admin(request));
            }
            (Then::Complete { messages, .. }, QueueReply::Stats { stats }) => {
                let error = format!("the queue holds {} messages, and should hold {messages}", stats.ready);
                Err(refused(AdminErrorKind::Conflict, error, "send those that lack"))
            }
            _ => Err(gone()),
        };
        self.placement.admin_reply(request, reply, &mut self.cx);
    }

    /// Returns the answer to a step, or `None` if the answer is sent later.
    pub(crate) fn restore_step(&mut self, request: AdminRequestId, step: RestoreStep) -> Stepped {
        self.cluster.need_metadata()?;
        let command = match step {
            RestoreStep::BeginVhost { target: RestoreTarget { vhost, id, .. }, content } => {
                MetaCommand::BeginVhostRestore { vhost, id, content }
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
            RestoreStep::Progress { target } => return self.fill(request, &target, 0, Vec::new()),
            RestoreStep::Messages { target, first, messages } => return self.fill(request, &target, first, messages),
            RestoreStep::CompleteQueue { target, messages } => {
                let Some((group, queue)) = self.cluster.target_of(&target)? else { return Ok(Some(COMPLETE)) };
                let then = Then::Complete { target, messages };
                self.placement.expect_answer(request, &self.cx);
                self.clients.ask(
                    group,
                    QueueCommand::EndRestore { queue, messages },
                    Waiter::InPlace { request, then },
                    &mut self.cluster,
                );
                return Ok(None);
            }
        };
        self.placement.ask_for_admin(request, Some(request), command, &mut self.cluster, &self.cx)?;
        Ok(None)
    }

    /// Stores the messages, and then asks how many messages the queue has.
    fn fill(
        &mut self,
        request: AdminRequestId,
        target: &RestoreTarget,
        first: u64,
        messages: Vec<RestoredMessage>,
    ) -> Stepped {
        let Some((group, queue)) = self.cluster.target_of(target)? else { return Ok(Some(COMPLETE)) };
        // A restore stops during an alarm, as every publisher does.
        if !messages.is_empty() && !self.cluster.alarmed_members().is_empty() {
            let hint = "GET /v1/health names it; go on when it is over";
            return Err(refused(AdminErrorKind::Unavailable, "a member is short of memory or disk", hint));
        }
        for (position, RestoredMessage { returns, message }) in (first..).zip(messages) {
            let size = message.body.len() + message.properties.len() + OVERHEAD_BYTES;
            self.clients.tell_sized(
                group,
                QueueCommand::Restore { queue, position, returns, message },
                size,
                &mut self.cluster,
            );
        }
        self.placement.expect_answer(request, &self.cx);
        // The group answers this request only after it has applied the messages above.
        self.clients.ask(
            group,
            QueueCommand::Stat { queue },
            Waiter::InPlace { request, then: Then::Count },
            &mut self.cluster,
        );
        Ok(None)
    }
}

/// The answer to any step of a restore that is already complete.
const COMPLETE: AdminReply = AdminReply::InPlace { messages: 0, complete: true };
