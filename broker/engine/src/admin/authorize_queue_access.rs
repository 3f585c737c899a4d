//! Looks up the queue or stream that a management API request names, and checks that the user has permission for it.
//!
//! The result is handed out only with a [`Permit`].

use holdfast_access::{Gate, Identity, Operation, Permit, Permitted, Resource};
use holdfast_machines::ids::{MemberId, QueueId, RaftGroupId, SessionId};
use holdfast_machines::meta::MetaMachine;

use crate::admin::scatter_gather::need_leader;
use crate::api::{AdminError, AdminErrorKind, refused};
use crate::member::Member;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stream_reads::StreamId;

/// The queue or stream that a request names, and the user who makes the request.
#[derive(Clone, Copy)]
pub(super) struct QueueAccess<'a> {
    pub(super) vhost: &'a str,
    pub(super) name: &'a str,
    pub(super) user: &'a Identity,
}

/// A queue on which an operation is permitted.
pub(super) struct LedQueue<'a> {
    pub(super) queue: QueueId,
    pub(super) group: RaftGroupId,
    pub(super) leader: MemberId,
    /// Keeps other modules from making one.
    _permit: Permit<'a>,
}

fn find(meta: &MetaMachine, vhost: &str, name: &str) -> Option<(QueueId, RaftGroupId)> {
    let queue = *meta.vhost(vhost)?.queues.get(name)?;
    Some((queue, group_of(meta, queue)?))
}

impl Member {
    /// Finds a queue that has a leader and is neither a stream nor exclusive, if the user has the permission. A missing
    /// queue is "not found" even without the permission.
    pub(super) fn led_queue<'a>(
        &self,
        access: QueueAccess<'a>,
        operation: Operation,
    ) -> Result<LedQueue<'a>, AdminError> {
        let QueueAccess { vhost, name, user } = access;
        let missing =
            || refused(AdminErrorKind::NotFound, format!("there is no queue '{name}' in vhost '{vhost}'"), "");
        let meta = self.cluster.metadata().filter(|meta| find(meta, vhost, name).is_some()).ok_or_else(missing)?;
        let permit = Gate::new(meta, user, vhost).admit(operation, Resource::Queue(name))?;
        let (queue, group) = find(meta, vhost, permit.name_for(operation)).ok_or_else(missing)?;
        if meta.is_stream(queue) {
            let error = format!("'{name}' in vhost '{vhost}' is a stream");
            let remedy = match operation {
                Operation::Pause => "only queues can be paused",
                _ => "its messages are below /api/holdfast/streams",
            };
            return Err(refused(AdminErrorKind::BadRequest, error, remedy));
        }
        if meta.queue(queue).is_some_and(|info| info.exclusive.is_some()) {
            // The request belongs to no connection, so it is refused as that of another connection is.
            let nobody = SessionId { boot: self.cluster.local.boot(), conn: u64::MAX };
            meta.queue_named(vhost, name, nobody).map_err(|it| refused(AdminErrorKind::BadRequest, it.text, ""))?;
        }
        let leader = need_leader(meta, queue, &self.cluster.replicas, &self.cluster.leaders)?;
        Ok(LedQueue { queue, group, leader, _permit: permit })
    }

    /// Finds a stream that has a leader, if the user has the permission. A missing stream is "not found" even without
    /// the permission.
    pub(super) fn led_stream(
        &self,
        access: QueueAccess<'_>,
        operation: Operation,
    ) -> Result<Permitted<StreamId>, AdminError> {
        let QueueAccess { vhost, name, user } = access;
        let missing =
            || refused(AdminErrorKind::NotFound, format!("there is no stream '{name}' in vhost '{vhost}'"), "");
        let has_stream = |meta: &&MetaMachine| find(meta, vhost, name).is_some_and(|(queue, _)| meta.is_stream(queue));
        let meta = self.cluster.metadata().filter(has_stream).ok_or_else(missing)?;
        let permit = Gate::new(meta, user, vhost).admit(operation, Resource::Queue(name))?;
        let (queue, group) = find(meta, vhost, permit.name_for(operation)).ok_or_else(missing)?;
        need_leader(meta, queue, &self.cluster.replicas, &self.cluster.leaders)?;
        Ok(permit.covering(StreamId { group, queue }))
    }
}
