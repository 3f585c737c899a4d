//! Checks a request for the messages of a stream.

use holdfast_queue::meta::Permission;
use holdfast_queue::queue::StreamStart;

use crate::api::{AdminError, AdminErrorKind, refused};
use crate::member::Member;
use crate::protocol::groups::group_of;
use crate::protocol::streams::StreamId;
use crate::seam::AdminRequestId;

impl Member {
    pub(super) fn read_stream_page(
        &mut self,
        request: AdminRequestId,
        (vhost, name, user): (&str, &str, &str),
        wanted: (StreamStart, u64),
    ) -> Result<(), AdminError> {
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
        if !meta.may(user, vhost, Permission::Read, name) {
            let error = format!("read access to queue '{name}' in vhost '{vhost}' refused for user '{user}'");
            return Err(refused(AdminErrorKind::BadRequest, error, ""));
        }
        self.cluster.need_leader(meta, stream.queue)?;
        self.clients.streams.read_page(request, stream, wanted, &mut self.cluster, &mut self.cx);
        Ok(())
    }
}
