//! The readers of streams. A reader is a cursor in its gateway, so its deliveries and acknowledgements write nothing.
//! Only a named consumer is known to the stream's group.
//!
//! | file | holds |
//! |---|---|
//! | `arguments` | what `basic.consume` may ask of a stream; the calls that streams refuse |
//! | `readers` | a consumer from its start to its end: prefetch, deliveries, settlements |
//! | `named` | a named consumer's turn, and its stored offset |
//! | `memory` | the budgets for stored offsets and for records of unsettled deliveries |
//! | `pages` | messages from an offset or a time, for the management API |
//! | `whole`, `unpacking` | the cursors of Kafka connections; Kafka batches for all other readers |
//! | `supply` | gives a cursor its next messages, or lets its reader wait for them |
//! | `feeds` | asks the leader where a reader begins and where the stream ends |
//! | `fetches` | chooses the replica from which messages are read |
//! | `replica` | reads this member's replica, for its own readers and for other gateways |
//! | `reports` | the numbers of readers, and where each one is |
//! | `backlog` | how much of a stream a link has not read yet |
//! | `cache` | the messages that were read, which all readers share |
//! | `planted_bugs` | bugs for the simulator to find |

mod arguments;
mod backlog;
mod cache;
mod feeds;
mod fetches;
pub(crate) mod memory;
mod named;
mod pages;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod readers;
mod replica;
mod reports;
mod supply;
mod unpacking;
pub(crate) mod whole;

use std::collections::BTreeMap;

use holdfast_queue::ids::{ConsumerId, GroupId, MemberId};
use holdfast_queue::time::Instant;

use crate::clients::{Commands, Connections, Consumers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::protocol::streams::ReaderMessage;
use crate::seam::reading::PayloadsRead;
use crate::seam::{AdminRequestId, ConnId};
pub(super) use arguments::{Subscription, refuse_for_stream};
use pages::Page;
use readers::Reader;
use supply::{Cursor, Supply};

/// The work of all readers in one round, so that replays do not hold up queues. Each message that is looked at counts 1,
/// and so does each KiB that is delivered or read.
const ROUND_WORK: usize = 512;

/// Whoever reads a stream here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Who {
    Consumer(ConsumerId),
    Page(AdminRequestId),
    Connection(ConnId),
}

#[derive(Default)]
pub(crate) struct Streams {
    /// A cancelled consumer stays until its deliveries are settled.
    readers: BTreeMap<ConsumerId, Reader>,
    pages: BTreeMap<AdminRequestId, Page>,
    supply: Supply,
    whole: whole::Whole,
    memory: memory::ReaderMemory,
    /// When the offsets of named consumers are stored next.
    store_at: Instant,
}

impl Streams {
    pub(super) fn has(&self, id: &ConsumerId) -> bool {
        self.readers.contains_key(id)
    }

    pub(super) fn begin_round(&mut self) {
        self.supply.work = 0;
    }

    pub(super) fn wants_round(&self) -> bool {
        self.supply.wakes.is_any_ready()
    }

    /// Called when the replica here has applied an entry.
    pub(crate) fn group_applied(&mut self, group: GroupId) {
        self.supply.group_applied(group);
    }

    pub(crate) fn payloads_read(&mut self, read: PayloadsRead, cluster: &mut Cluster, cx: &mut Cx) {
        self.supply.payloads_read(read, cluster, cx);
    }
}

impl Streams {
    /// Serves the readers that can go on, each in its turn. Returns true if there were any.
    pub(crate) fn serve_readers(
        &mut self,
        connections: &mut Connections,
        commands: &mut Commands,
        consumers: &mut Consumers,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> bool {
        let mut any = false;
        while self.supply.work < ROUND_WORK
            && let Some(who) = self.supply.wakes.next_ready()
        {
            any = true;
            self.supply.work += 1;
            match who {
                Who::Consumer(id) => self.serve_reader(id, connections, commands, consumers, cluster, cx),
                Who::Connection(conn) => self.whole.woken.extend([conn]),
                Who::Page(request) => self.serve_page(request, cluster, cx),
            }
        }
        any
    }

    /// Handles the messages that are not for a stream's leader.
    pub(crate) fn stream_message(
        &mut self,
        from: MemberId,
        message: ReaderMessage,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let supply = &mut self.supply;
        match message {
            ReaderMessage::Watch { .. } | ReaderMessage::Locate { .. } => {}
            ReaderMessage::End { stream, end, removed } => {
                supply.removal_told(stream, removed);
                supply.end_told(stream, end);
            }
            ReaderMessage::Located { number, around, end, removed } => {
                match supply.located(number, around, end, removed) {
                    Some((Who::Consumer(id), cursor)) => {
                        self.reader_located(id, cursor, connections, commands, cluster, cx)
                    }
                    Some((Who::Page(request), cursor)) => self.page_located(request, cursor),
                    Some((Who::Connection(_), _)) | None => {}
                }
            }
            ReaderMessage::Read(wanted) => supply.read_replica(wanted, from, cluster, cx),
            ReaderMessage::Messages(stretch) => self.take_and_read_ahead(stretch, cluster, cx),
            ReaderMessage::Unreadable(place) => supply.not_fetched(&place, from, cx.now),
        }
    }

    pub(crate) fn tick_streams(
        &mut self,
        connections: &mut Connections,
        commands: &mut Commands,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        self.tick_stored_offsets(connections, commands, cluster, cx);
        self.tick_reader_memory(connections, cx);
        let Streams { readers, pages, supply, whole, .. } = self;
        whole.tick(supply, cx.now);
        supply.unpacking.tick(cx.now);
        for (request, page) in pages.extract_if(.., |request, _| !cluster.admin_requests.is_expected(*request)) {
            supply.leave(Who::Page(request), page.stream);
        }
        supply.tick_feeds(cluster, cx);
        supply.tick_fetches(cluster, cx.now);
        let cursors = readers.values().filter_map(Reader::moving_cursor).chain(whole.cursors());
        let is_behind = |cursor: &&Cursor| {
            supply.feeds.get(&cursor.stream).is_some_and(|feed| cursor.next < feed.end.at(cursor.isolation))
        };
        supply.busy_readers = cursors.clone().filter(is_behind).count();
        supply.cache.tick(cursors.map(|cursor| (cursor.stream, cursor.next)), cx);
        supply.wakes.wake_stalled(..);
    }
}
