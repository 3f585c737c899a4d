//! Checks a request for the messages of a stream.

use holdfast_access::{Gate, Identity, Operation, Resource};
use holdfast_queue::queue::StreamStart;

use crate::admin::gathering::need_leader;
use crate::api::{AdminError, AdminErrorKind, refused};
use crate::member::Member;
use crate::protocol::groups::group_of;
use crate::protocol::streams::StreamId;
use crate::seam::AdminRequestId;

impl Member {
    pub(super) fn read_stream_page(
        &mut self,
        request: AdminRequestId,
        names: (&str, &str, &Identity),
        wanted: (StreamStart, u64),
    ) -> Result<(), AdminError> {
        let stream = self.led_stream(names, Operation::Browse)?;
        self.clients.streams.read_page(request, stream, wanted, &mut self.cluster, &mut self.cx);
        Ok(())
    }

    /// Finds a stream that has a leader, if the user has the permission.
    pub(super) fn led_stream(
        &self,
        (vhost, name, user): (&str, &str, &Identity),
        operation: Operation,
    ) -> Result<StreamId, AdminError> {
        let found = self.cluster.metadata().and_then(|meta| {
            let queue = *meta.vhost(vhost)?.queues.get(name)?;
            meta.is_stream(queue).then_some((meta, StreamId { group: group_of(meta, queue)?, queue }))
        });
        let Some((meta, stream)) = found else {
            return Err(refused(
                AdminErrorKind::NotFound,
                format!("there is no stream '{name}' in vhost '{vhost}'"),
                "",
            ));
        };
        Gate::new(meta, user, vhost).admit(operation, Resource::Queue(name))?;
        need_leader(meta, stream.queue, &self.cluster.replicas, &self.cluster.leaders)?;
        Ok(stream)
    }
}
