//! Serves the clients that read streams (append-only logs, like Kafka partitions).
//!
//! A client's read position is only a cursor on the member that it is connected to, so deliveries and acknowledgements
//! write nothing to the Raft log.
//!
//! The stream's Raft group knows only the consumers that have a name.
//!
//! | file | holds |
//! |---|---|
//! | `consume_arguments` | what `basic.consume` may ask of a stream; the calls that streams refuse |
//! | `consumer_lifecycle` | a consumer from its start to its end: prefetch, deliveries, settlements |
//! | `named_consumers` | a named consumer's epoch, and its stored offset |
//! | `memory_limits` | the budgets for stored offsets and for records of unsettled deliveries |
//! | `management_api_reads` | messages from an offset or a time, for the management API |
//! | `kafka_cursors`, `kafka_batch_decoder` | the cursors of Kafka connections; Kafka batches for all other readers |
//! | `cursors` | gives a cursor its next messages, or lets its reader wait for them |
//! | `consumer_start_offset` | asks the leader where a reader begins and where the stream ends |
//! | `nearest_replica_reads` | chooses the replica from which messages are read |
//! | `local_replica_reads` | reads this member's replica, for its own readers and for other gateways |
//! | `reader_stats` | the numbers of readers, and where each one is |
//! | `shovel_unread_count` | how much of a stream a link has not read yet |
//! | `read_cache` | the messages that were read, which all readers share |
//! | `planted_bugs` | bugs for the simulator to find |

mod consume_arguments;
mod consumer_lifecycle;
mod consumer_start_offset;
mod cursors;
mod kafka_batch_decoder;
pub(crate) mod kafka_cursors;
mod local_replica_reads;
mod management_api_reads;
pub(crate) mod memory_limits;
mod named_consumers;
mod nearest_replica_reads;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod read_cache;
mod reader_stats;
mod shovel_unread_count;

use std::collections::BTreeMap;

use holdfast_machines::ids::{ConsumerId, MemberId, RaftGroupId};
use holdfast_machines::time::Instant;

use crate::clients::{Commands, Connections, Consumers};
use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::io::payload_reads::PayloadsRead;
use crate::io::{AdminRequestId, ConnId};
use crate::peer_protocol::stream_reads::ReaderMessage;
pub(super) use consume_arguments::{Subscription, refuse_for_stream};
use consumer_lifecycle::Reader;
use cursors::{Cursor, StreamSource};
use management_api_reads::Page;

/// The work of all readers in one round, so that replays do not hold up queues. Each message that is looked at counts 1,
/// and so does each KiB that is delivered or read.
const ROUND_WORK: usize = 512;

/// Whoever reads a stream here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StreamReaderId {
    Consumer(ConsumerId),
    Page(AdminRequestId),
    Connection(ConnId),
}

#[derive(Default)]
pub(crate) struct Streams {
    /// A cancelled consumer stays until its deliveries are settled.
    readers: BTreeMap<ConsumerId, Reader>,
    pages: BTreeMap<AdminRequestId, Page>,
    source: StreamSource,
    batch_readers: kafka_cursors::BatchReaders,
    memory: memory_limits::ReaderMemory,
    /// When the offsets of named consumers are stored next.
    store_at: Instant,
}

impl Streams {
    pub(super) fn has(&self, id: &ConsumerId) -> bool {
        self.readers.contains_key(id)
    }

    pub(super) fn begin_round(&mut self) {
        self.source.work = 0;
    }

    pub(super) fn wants_round(&self) -> bool {
        self.source.ready_readers.is_any_ready()
    }

    /// Called when the replica here has applied an entry.
    pub(crate) fn group_applied(&mut self, group: RaftGroupId) {
        self.source.group_applied(group);
    }

    pub(crate) fn payloads_read(&mut self, read: PayloadsRead, cluster: &mut Cluster, cx: &mut Cx) {
        self.source.payloads_read(read, cluster, cx);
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
        while self.source.work < ROUND_WORK
            && let Some(who) = self.source.ready_readers.next_ready()
        {
            any = true;
            self.source.work += 1;
            match who {
                StreamReaderId::Consumer(id) => self.serve_reader(id, connections, commands, consumers, cluster, cx),
                StreamReaderId::Connection(conn) => self.batch_readers.woken.extend([conn]),
                StreamReaderId::Page(request) => self.serve_page(request, cluster, cx),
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
        let source = &mut self.source;
        match message {
            ReaderMessage::Watch { .. } | ReaderMessage::Locate { .. } => {}
            ReaderMessage::End { stream, end, removed } => {
                source.removal_reported(stream, removed);
                source.end_reported(stream, end);
            }
            ReaderMessage::Located { number, around, end, removed } => {
                match source.located(number, around, end, removed) {
                    Some((StreamReaderId::Consumer(id), cursor)) => {
                        self.reader_located(id, cursor, connections, commands, cluster, cx)
                    }
                    Some((StreamReaderId::Page(request), cursor)) => self.page_located(request, cursor),
                    Some((StreamReaderId::Connection(_), _)) | None => {}
                }
            }
            ReaderMessage::Read(wanted) => source.read_replica(wanted, from, cluster, cx),
            ReaderMessage::Messages(range) => self.take_and_read_ahead(range, cluster, cx),
            ReaderMessage::Unreadable(place) => source.not_fetched(&place, from, cx.now),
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
        let Streams { readers, pages, source, batch_readers: whole, .. } = self;
        whole.tick(source, cx.now);
        source.unpacking.tick(cx.now);
        for (request, page) in pages.extract_if(.., |request, _| !cluster.admin_requests.is_expected(*request)) {
            source.leave(StreamReaderId::Page(request), page.stream);
        }
        source.tick_watched_streams(cluster, cx);
        source.tick_fetches(cluster, cx.now);
        let cursors = readers.values().filter_map(Reader::moving_cursor).chain(whole.cursors());
        let is_behind = |cursor: &&Cursor| {
            source.watched.get(&cursor.stream).is_some_and(|feed| cursor.next < feed.end.at(cursor.isolation))
        };
        source.busy_readers = cursors.clone().filter(is_behind).count();
        source.cache.tick(cursors.map(|cursor| (cursor.stream, cursor.next)), cx);
        source.ready_readers.wake_stalled(..);
    }
}
