//! Validates and authorizes a management API request to browse the messages of a stream.

use holdfast_access::Operation;
use holdfast_machines::queue::StreamStart;

use crate::admin::authorize_queue_access::QueueAccess;
use crate::api::AdminError;
use crate::io::AdminRequestId;
use crate::member::Member;

impl Member {
    pub(super) fn read_stream_page(
        &mut self,
        request: AdminRequestId,
        access: QueueAccess<'_>,
        start: StreamStart,
        count: u64,
    ) -> Result<(), AdminError> {
        let stream = self.led_stream(access, Operation::Browse)?.for_operation(Operation::Browse);
        self.clients.streams.read_page(request, stream, start, count, &mut self.cluster, &mut self.cx);
        Ok(())
    }
}
