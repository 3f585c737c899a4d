//! Handles an administrator's request to delete a queue only if it is empty or unused.
//!
//! As for a client, the queue's Raft group checks the condition and deletes the queue in one step. Then the queue is
//! removed from the metadata.

use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::MetaCommand;
use holdfast_machines::queue::{QueueCommand, QueueReply};

use crate::admin::requests::refusal_of_metadata;
use crate::admin::scatter_gather::need_leader;
use crate::admin::{AdminError, AdminErrorKind};
use crate::api::refused;
use crate::cluster::queue_command_trait::Gateway;
use crate::command_waiters::Waiter;
use crate::io::AdminRequestId;
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::group_of;

impl Member {
    /// The operator deletes a virtual host by closing it, and then deleting its queues one by one. That breaks no
    /// topic, but must not empty a virtual host that is protected.
    pub(super) fn check_queue_deletion(&self, vhost: &str, name: &str) -> Result<(), AdminError> {
        let Some(meta) = self.cluster.metadata() else { return Ok(()) };
        let checked = match self.clients.publishers.is_vhost_closed(vhost, &self.cx) {
            true => meta.check_vhost_deletion(vhost),
            false => meta.check_queue_deletion(vhost, name),
        };
        checked.map_err(refusal_of_metadata)
    }

    pub(super) fn delete_queue_if(
        &mut self,
        request: AdminRequestId,
        vhost: &str,
        name: &str,
        if_unused: bool,
        if_empty: bool,
    ) -> Result<(), AdminError> {
        let known = self.cluster.metadata().and_then(|meta| Some((meta, *meta.vhost(vhost)?.queues.get(name)?)));
        let Some((meta, queue, group)) = known.and_then(|(meta, queue)| Some((meta, queue, group_of(meta, queue)?)))
        else {
            let error = format!("there is no queue '{name}' in vhost '{vhost}'");
            return Err(refused(AdminErrorKind::NotFound, error, "GET /v1/queues lists them"));
        };
        self.check_queue_deletion(vhost, name)?;
        need_leader(meta, queue, &self.cluster.replicas, &self.cluster.leaders)?;
        self.cluster.admin_requests.expect_response(request, &self.cx);
        let command = QueueCommand::DeleteQueue { queue, if_unused, if_empty };
        self.clients.ask(group, command, Waiter::AdminDelete { request, queue }, &mut self.cluster);
        Ok(())
    }

    pub(crate) fn conditional_delete_answered(&mut self, request: AdminRequestId, queue: QueueId, reply: QueueReply) {
        let (error, hint) = match reply {
            QueueReply::InUse => ("Queue is in use", "stop its consumers first"),
            QueueReply::NotEmpty => (
                "Queue is not empty",
                "consume or purge its messages first, and let the target queues accept its waiting dead letters (messages_dlx)",
            ),
            _ => return self.cluster.ask_metadata(MetaCommand::DeleteQueue { queue }, Waiter::Admin(request)),
        };
        if self.cluster.admin_requests.is_expected(request) {
            self.cluster.admin_requests.reply(
                request,
                Err(refused(AdminErrorKind::Conflict, error, hint)),
                &mut self.cx,
            );
        }
    }
}
