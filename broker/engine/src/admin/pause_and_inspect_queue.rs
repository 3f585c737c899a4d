//! Handles the admin requests that pause a queue or slow it down, and that list its unacknowledged messages, its
//! message groups and its jobs.

use holdfast_access::Operation;
use holdfast_machines::queue::{QueueCommand, QueueReply};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::authorize_queue_access::{LedQueue, QueueAccess};
use crate::admin::jobs::check_rate;
use crate::admin::management_requests::missing;
use crate::admin::scatter_gather::GatherPurpose;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::peer_protocol::stats_reports::ReportQuery;
use crate::stats::Inspection;

impl Member {
    pub(super) fn need_message_operations(&self) -> Result<(), AdminError> {
        if self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::MESSAGE_OPERATIONS) {
            return Ok(());
        }
        let error = "queues can be paused and inspected once all members run this release";
        Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"))
    }

    /// The queue's own group makes the change, so no delivery begins after the response.
    pub(super) fn set_paused(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        is_paused: bool,
    ) -> Result<(), AdminError> {
        let LedQueue { queue, group, .. } = self.led_queue(access, Operation::Pause)?;
        self.need_message_operations()?;
        self.cluster.admin_requests.expect_response(request, &self.cx);
        self.clients.ask(
            group,
            QueueCommand::SetPaused { queue, is_paused },
            Waiter::Pause(request),
            &mut self.cluster,
        );
        Ok(())
    }

    pub(super) fn resume_at_rate(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        per_second: u32,
    ) -> Result<(), AdminError> {
        let LedQueue { queue, group, .. } = self.led_queue(access, Operation::Pause)?;
        self.need_jobs()?;
        check_rate(per_second)?;
        self.cluster.admin_requests.expect_response(request, &self.cx);
        let command = QueueCommand::ResumeAtRate { queue, per_second };
        self.clients.ask(group, command, Waiter::Pause(request), &mut self.cluster);
        Ok(())
    }

    pub(crate) fn pause_answered(&mut self, request: AdminRequestId, reply: &QueueReply) {
        let result = match reply {
            QueueReply::Stats { .. } => Ok(AdminReply::Done),
            _ => Err(missing("the queue was deleted")),
        };
        if self.cluster.admin_requests.is_expected(request) {
            self.cluster.admin_requests.reply(request, result, &mut self.cx);
        }
    }

    pub(super) fn inspect_queue(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        what: Inspection,
    ) -> Result<(), AdminError> {
        let LedQueue { queue, leader, .. } = self.led_queue(access, Operation::Browse)?;
        if what == Inspection::Jobs {
            self.need_jobs()?
        } else {
            self.need_message_operations()?
        }
        self.ask_member(leader, &ReportQuery::Inspect { queue, what }, GatherPurpose::Inspection { request });
        Ok(())
    }
}
