//! Requests during an incident: pausing a queue, and listing its unacknowledged messages and its message groups.

use holdfast_access::Operation;
use holdfast_queue::queue::{QueueCommand, QueueReply};
use holdfast_queue::{Machine, MachineVersion};

use crate::admin::access::missing;
use crate::admin::gate::{LedQueue, QueueAccess};
use crate::admin::gathering::Wanted;
use crate::api::{AdminError, AdminErrorKind, AdminReply, refused};
use crate::cluster::gateway::Gateway;
use crate::figures::Inspection;
use crate::member::Member;
use crate::protocol::report::Question;
use crate::seam::AdminRequestId;
use crate::waiting::Waiter;

impl Member {
    pub(super) fn need_steering(&self) -> Result<(), AdminError> {
        if self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::STEERING) {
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
        self.need_steering()?;
        self.cluster.admin_requests.expect_answer(request, &self.cx);
        self.clients.ask(
            group,
            QueueCommand::SetPaused { queue, is_paused },
            Waiter::Pause(request),
            &mut self.cluster,
        );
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
        self.need_steering()?;
        self.ask_member(leader, &Question::Inspect { queue, what }, Wanted::Findings { request });
        Ok(())
    }
}
