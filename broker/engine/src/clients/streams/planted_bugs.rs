//! Deliberate bugs in reading from streams, which tests switch on to check that the simulator detects them.

use holdfast_machines::queue::{Stream, StreamStart};
use holdfast_session::Outcome;

use super::consumer_start_offset::WatchedStream;
use super::local_replica_reads::own_stream;
use crate::cluster::Cluster;
use crate::peer_protocol::stream_reads::StreamId;

fn own_end(stream: StreamId, cluster: &Cluster) -> Option<u64> {
    own_stream(stream, cluster).map(Stream::next_offset)
}

/// Limits a reader's start to the end of the local replica, which may be behind.
pub(super) fn clamped(start: StreamStart, stream: StreamId, cluster: &Cluster) -> StreamStart {
    match (start, own_end(stream, cluster)) {
        (StreamStart::Offset { offset }, Some(end)) => StreamStart::Offset { offset: offset.min(end) },
        (StreamStart::Next, Some(end)) => StreamStart::Offset { offset: end },
        _ => start,
    }
}

/// Lets readers go to the end of the local replica, past the end that the leader has sent.
pub(super) fn raise_end(feed: &mut WatchedStream, stream: StreamId, cluster: &Cluster) {
    feed.end.committed = feed.end.committed.max(own_end(stream, cluster).unwrap_or(0));
}

/// The highest acknowledgement of a named consumer, whatever is unsettled below it.
#[derive(Debug, Default)]
pub(super) struct HighestAck {
    pub next_offset: u64,
}

impl HighestAck {
    pub(super) fn record(&mut self, outcome: Outcome, next_offset: u64) {
        if outcome == Outcome::Ack {
            self.next_offset = self.next_offset.max(next_offset);
        }
    }
}
