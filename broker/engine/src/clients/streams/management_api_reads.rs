//! Reads a limited number of a stream's messages for the management API, starting at an offset or a time.
//!
//! Such a *page* of messages is read as a consumer would read it.

use holdfast_machines::codec::Message;
use holdfast_machines::queue::StreamStart;

use super::cursors::{Cursor, ReadBudget};
use super::read_cache::CachedRecord;
use super::{StreamReaderId, Streams};
use crate::amqp::routing_headers::detached;
use crate::api::{AdminReply, ManagementReply, StreamPage, StreamPageMessage};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::AdminRequestId;
use crate::peer_protocol::stream_reads::{Record, StreamId};
use crate::stats::SHOWN_BYTES;

const MAX_MESSAGES: u64 = 100;

pub(super) struct Page {
    pub stream: StreamId,
    cursor: Option<Cursor>,
    count: u64,
    messages: Vec<StreamPageMessage>,
}

fn as_shown(cached: &mut CachedRecord) -> StreamPageMessage {
    let Record { offset, arrived_ms, message } = cached.record.clone();
    let (body_bytes, body) = (message.body.len() as u64, message.body.slice(..message.body.len().min(SHOWN_BYTES)));
    StreamPageMessage { offset, arrived_ms, message: detached(Message { body, ..message }), body_bytes }
}

impl Streams {
    /// Answers the request with up to `count` messages, or with an error if that takes too long.
    pub(crate) fn read_page(
        &mut self,
        request: AdminRequestId,
        stream: StreamId,
        start: StreamStart,
        count: u64,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        cluster.admin_requests.expect_response(request, cx);
        self.pages.insert(request, Page { stream, cursor: None, count: count.min(MAX_MESSAGES), messages: Vec::new() });
        self.source.enter(StreamReaderId::Page(request), stream, start, None, cluster, cx);
    }

    pub(super) fn page_located(&mut self, request: AdminRequestId, cursor: Cursor) {
        if let Some(page) = self.pages.get_mut(&request) {
            page.cursor = Some(cursor);
        }
    }

    pub(super) fn serve_page(&mut self, request: AdminRequestId, cluster: &mut Cluster, cx: &mut Cx) {
        let who = StreamReaderId::Page(request);
        let Some(page) = self.pages.get_mut(&request).filter(|_| cluster.admin_requests.is_expected(request)) else {
            return;
        };
        let (Some(cursor), Some(feed)) = (&mut page.cursor, self.source.watched.get(&page.stream)) else { return };
        let budget = ReadBudget { messages: page.count - page.messages.len() as u64, bytes: u64::MAX };
        if budget.messages > 0 && cursor.next < feed.end.committed {
            if let Some(messages) = self.source.take(who, cursor, budget, as_shown, cluster, cx) {
                page.messages.extend(messages);
                self.source.ready_readers.wake(who);
            }
            return;
        }
        let shown =
            StreamPage { messages: std::mem::take(&mut page.messages), next: cursor.next, end: feed.end.committed };
        self.source.leave(who, page.stream);
        self.pages.remove(&request);
        cluster.admin_requests.reply(
            request,
            Ok(AdminReply::Management(Box::new(ManagementReply::StreamPage(shown)))),
            cx,
        );
    }
}
