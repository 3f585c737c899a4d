//! Trims a stream, and moves or deletes a stored consumer offset. The stream's own Raft group makes the change.

use holdfast_access::Operation;
use holdfast_machines::queue::{QueueCommand, QueueReply, StreamStart};

use crate::admin::authorize_queue_access::QueueAccess;
use crate::api::{AdminError, AdminErrorKind, AdminReply, ManagementReply, StreamChange, refused};
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::io::AdminRequestId;
use crate::kafka::stored_name;
use crate::member::Member;
use crate::peer_protocol::stream_reads::StreamId;

impl Member {
    pub(super) fn change_stream(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        change: StreamChange,
    ) -> Result<(), AdminError> {
        let operation = match change {
            StreamChange::Trim { .. } => Operation::Alter,
            StreamChange::SetOffset { .. } | StreamChange::DeleteOffset { .. } => Operation::Consume,
        };
        let StreamId { group, queue } = self.led_stream(access, operation)?.for_operation(operation);
        let command = match change {
            StreamChange::Trim { before } => {
                QueueCommand::Trim { queue, before: StreamStart::Offset { offset: before } }
            }
            StreamChange::SetOffset { name, offset } => QueueCommand::ResetOffset {
                queue,
                name: stored_name(&name).to_owned(),
                to: Some(StreamStart::Offset { offset }),
            },
            StreamChange::DeleteOffset { name } => {
                QueueCommand::ResetOffset { queue, name: stored_name(&name).to_owned(), to: None }
            }
        };
        self.cluster.admin_requests.expect_response(request, &self.cx);
        self.clients.ask(group, command, Waiter::StreamChange(request), &mut self.cluster);
        Ok(())
    }

    pub(crate) fn stream_change_answered(&mut self, request: AdminRequestId, reply: QueueReply) {
        let result = match reply {
            QueueReply::Purged { messages } => Ok(messages),
            QueueReply::OffsetReset { offset } => Ok(offset.unwrap_or_default()),
            QueueReply::InUse => {
                Err(refused(AdminErrorKind::Conflict, "this name has consumers", "stop them before you delete it"))
            }
            QueueReply::NoSuchName => Err(refused(
                AdminErrorKind::NotFound,
                "the stream has no stored offset of this name",
                "the first consumer of a name creates it; for a Kafka group, use kafka-consumer-groups",
            )),
            _ => Err(refused(AdminErrorKind::NotFound, "the stream was deleted", "")),
        };
        if self.cluster.admin_requests.is_expected(request) {
            let reply = result.map(|number| AdminReply::Management(Box::new(ManagementReply::StreamChanged(number))));
            self.cluster.admin_requests.reply(request, reply, &mut self.cx);
        }
    }
}
