//! Lists and counts the messages of a queue that match a filter. No message is delivered or changed for that.

use std::ops::ControlFlow;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::{MemberId, MessageRef, QueueId};
use holdfast_machines::time::{Duration, Instant};

use super::search::{Match, Search};
use super::{JobRunner, QueueTask, Task};
use crate::amqp::routing_headers::detached;
use crate::cluster::network::peer_message::PeerMessage;
use crate::leaders::assignments::SearchedQueue;
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stats_reports::ReportPart;
use crate::stats::{FindRequest, FoundMessage, FoundPage, InspectionResult, SHOWN_BYTES, WaitingMessage};

/// The member that asks waits a little longer. It then asks for the rest.
const RESPOND_AFTER: Duration = Duration::from_secs(1);
/// Further requests get an empty page, and come again.
const MAX_FINDS: usize = 16;
const PAGE_BYTES: usize = 1 << 20;

pub(super) struct Find {
    search: Search,
    request: FindRequest,
    page: FoundPage,
    until: Instant,
}

fn shown(Match { scanned, message, age_ms }: Match) -> FoundMessage {
    let (body_bytes, body) = (message.body.len() as u64, message.body.slice(..message.body.len().min(SHOWN_BYTES)));
    let message = WaitingMessage {
        at: scanned.at,
        message: detached(Message { body, ..message }),
        body_bytes,
        delivery_count: scanned.delivery_count,
        expires_in_ms: None,
        rests_for_ms: None,
    };
    FoundMessage { message, is_unacked: scanned.is_unacked, age_ms }
}

impl JobRunner<'_> {
    /// Takes up a member's request. A member that does not lead the queue responds without a page.
    pub(crate) fn find(&mut self, from: MemberId, number: u64, queue: QueueId, request: FindRequest) {
        let task = Task::Find { from, number };
        if self.leaders.jobs.finds.len() >= MAX_FINDS {
            return self.respond(task, Some(FoundPage { next: Some(request.from), ..FoundPage::default() }));
        }
        let group = self.cluster.metadata().and_then(|meta| group_of(meta, queue));
        let group = group.filter(|it| *it == self.cluster.local.transient_group() || self.cluster.leaders.leads(*it));
        let Some(of) = group.map(|group| SearchedQueue { group, queue }) else { return self.respond(task, None) };
        let range = request.from..MessageRef { index: u64::MAX, sub: 0 };
        let now_ms = self.leaders.time_of(of.group, self.cluster, self.cx);
        let Some(search) = self.begin_search(of, range, &request.selection, now_ms) else {
            return self.respond(task, None);
        };
        let find = Find { search, request, page: FoundPage::default(), until: self.cx.now + RESPOND_AFTER };
        self.leaders.jobs.finds.insert(QueueTask { of, task }, find);
        self.leaders.jobs.wake(QueueTask { of, task });
    }

    pub(super) fn run_find(&mut self, task: QueueTask) {
        let Some(mut find) = self.leaders.jobs.finds.remove(&task) else { return };
        let (Find { search, request, page, .. }, mut is_complete) = (&mut find, false);
        let size = |it: &FoundMessage| it.message.message.properties.len() + it.message.message.body.len();
        let mut bytes: usize = page.messages.iter().map(size).sum();
        self.search(task, search, |found, _| {
            page.matched += 1;
            page.unacked += u64::from(found.scanned.is_unacked);
            page.body_bytes += found.message.body.len() as u64;
            let has_room = |page: &FoundPage, bytes| page.messages.len() < request.shown.into() && bytes < PAGE_BYTES;
            if has_room(page, bytes) {
                page.messages.push(shown(found));
                bytes += page.messages.last().map_or(0, size);
            }
            is_complete = !request.counts_all && !has_room(page, bytes);
            if is_complete { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let next = find.search.position();
        if is_complete || next.is_none() || self.cx.now >= find.until {
            return self.respond(task.task, Some(FoundPage { examined: find.search.examined, next, ..find.page }));
        }
        self.leaders.jobs.finds.insert(task, find);
    }

    fn respond(&mut self, task: Task, page: Option<FoundPage>) {
        let Task::Find { from, number } = task else { return };
        let part =
            ReportPart { inspection: page.map(|page| InspectionResult::Found { page }), ..ReportPart::default() };
        let report = PeerMessage::DetailedReport { number, is_last: true, part: Box::new(part) };
        self.cluster.network.send_or_take(from, report, self.cx);
    }
}
