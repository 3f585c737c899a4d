//! Reads the ready messages of a queue for the management API and for browsing clients. The messages stay in the queue.

use std::collections::BTreeSet;

use holdfast_machines::codec::Message;
use holdfast_machines::ids::{MemberId, MessageRef, QueueId, RaftGroupId};
use holdfast_machines::queue::{Bookmark, Ready, WantedPage};

use crate::amqp::routing_headers::detached;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::leaders::Leaders;
use crate::leaders::attach_message_contents::ContentUnavailable;
use crate::leaders::disk_reads::DeferredRequest;
use crate::peer_protocol::queue_browsing::{BrowsedMessage, BrowsedPage};
use crate::peer_protocol::raft_group_ids::group_of;
use crate::peer_protocol::stats_reports::ReportPart;
use crate::stats::{SHOWN_BYTES, WaitingMessage};

const MAX_MESSAGES: u64 = 100;
/// A client's page is no larger, unless it has only one message.
const PAGE_BYTES: usize = 256 << 10;

/// A request for the messages of a queue, to show them to a person.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peek {
    pub(crate) number: u64,
    pub(crate) from: MemberId,
    pub(crate) queue: QueueId,
    pub(crate) skip: u64,
    pub(crate) count: u64,
}

impl Leaders {
    /// Returns how many messages a consumer must take from the queue to get all `wanted` ones that are still ready.
    /// Returns 0 if none is.
    pub(crate) fn reach(&self, queue: QueueId, wanted: &[MessageRef], cluster: &Cluster) -> u64 {
        let group = cluster.metadata().and_then(|meta| group_of(meta, queue));
        let Some(machine) = group.and_then(|group| self.queue_machine(group, cluster)) else { return 0 };
        let wanted: BTreeSet<MessageRef> = wanted.iter().copied().collect();
        let (mut left, mut reach) = (wanted.len(), 0);
        for (before, ready) in (0..).zip(machine.ready(queue)) {
            if left == 0 {
                break;
            }
            if wanted.contains(&ready.at) {
                (left, reach) = (left - 1, before + 1);
            }
        }
        reach
    }

    /// Answers with the messages that can be read now. If the first one is on the disk, the answer waits for it.
    pub(crate) fn peek_messages(&mut self, peek: Peek, cluster: &mut Cluster, cx: &mut Cx) {
        let group = cluster.metadata().and_then(|meta| group_of(meta, peek.queue));
        let is_led = |group: &RaftGroupId| *group == cluster.local.transient_group() || cluster.leaders.leads(*group);
        let Some(group) = group.filter(is_led) else { return answer(peek, Vec::new(), cluster, cx) };
        let (skip, count) = (peek.skip as usize, peek.count.min(MAX_MESSAGES) as usize);
        let machine = self.queue_machine(group, cluster);
        let waiting =
            machine.map(|machine| machine.ready_skipping(peek.queue, skip).take(count).collect::<Vec<Ready>>());
        let (waiting, mut shown, now_ms) = (waiting.unwrap_or_default(), Vec::new(), self.time_of(group, cluster, cx));
        let show = |ready: &Ready, message| {
            shown.push(as_shown(ready, message, now_ms));
            true
        };
        match self.read_waiting(group, &waiting, show, cluster, cx) {
            Ok(()) => answer(peek, shown, cluster, cx),
            Err(unread) => self.read_for(DeferredRequest::Peek { group, peek }, unread.into_iter(), cluster, cx),
        }
    }

    /// The same for a client, which gets whole bodies. Fails as [`Leaders::read_waiting`] does.
    pub(super) fn browsed_page(
        &mut self,
        group: RaftGroupId,
        wanted: WantedPage,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<Message, Vec<MessageRef>> {
        let next =
            self.queue_machine(group, cluster).into_iter().flat_map(|it| it.ready_after(wanted.queue, wanted.after));
        let waiting: Vec<Ready> = next.take(MAX_MESSAGES.min(wanted.count.into()) as usize).collect();
        let (mut messages, mut bytes) = (Vec::new(), 0);
        let add = |&Ready { at, priority, delivery_count, .. }: &Ready, message: Message| {
            bytes += message.properties.len() + message.body.len();
            if messages.is_empty() || bytes <= PAGE_BYTES {
                let message = detached(message);
                messages.push(BrowsedMessage { place: Bookmark { priority, at }, delivery_count, message });
            }
            bytes < PAGE_BYTES
        };
        self.read_waiting(group, &waiting, add, cluster, cx)?;
        Ok(BrowsedPage { messages }.to_content())
    }

    /// Passes the messages that can be read now to `wants_more`. If the first one is on the disk, the error names those
    /// to read.
    fn read_waiting(
        &mut self,
        group: RaftGroupId,
        waiting: &[Ready],
        mut wants_more: impl FnMut(&Ready, Message) -> bool,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Result<(), Vec<MessageRef>> {
        let mut has_any = false;
        for ready in waiting {
            match self.content(group, ready.at, cluster, cx).map(|message| wants_more(ready, message)) {
                Ok(true) => has_any = true,
                Err(ContentUnavailable::Lost) => {}
                Err(ContentUnavailable::OnDisk) if !has_any => {
                    return Err(waiting.iter().map(|ready| ready.at).collect());
                }
                Ok(false) | Err(ContentUnavailable::OnDisk) => break,
            }
        }
        Ok(())
    }
}

fn as_shown(ready: &Ready, message: Message, now_ms: u64) -> WaitingMessage {
    let body_bytes = message.body.len() as u64;
    let body = message.body.slice(..message.body.len().min(SHOWN_BYTES));
    let left = |at_ms: u64| (at_ms > 0).then(|| at_ms.saturating_sub(now_ms));
    WaitingMessage {
        at: ready.at,
        message: detached(Message { body, ..message }),
        body_bytes,
        delivery_count: ready.delivery_count,
        expires_in_ms: left(ready.due_ms),
        rests_for_ms: left(ready.ready_ms),
    }
}

fn answer(peek: Peek, messages: Vec<WaitingMessage>, cluster: &mut Cluster, cx: &mut Cx) {
    let part = ReportPart { messages, ..ReportPart::default() };
    cluster.network.send_or_take(
        peek.from,
        PeerMessage::Report { number: peek.number, is_last: true, part: Box::new(part) },
        cx,
    );
}
