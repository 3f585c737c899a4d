//! Dispatches the RPCs and disk read results that are involved in reading a stream.
//!
//! Each goes either to the code that leads the stream or to the code that serves its clients.

use holdfast_machines::ids::MemberId;

use crate::io::payload_reads::PayloadsRead;
use crate::member::Member;
use crate::peer_protocol::stream_reads::ReaderMessage;

impl Member {
    pub(super) fn handle_stream_message(&mut self, from: MemberId, message: ReaderMessage) {
        let (ends, now) = (&mut self.leaders.stream_ends, self.cx.now);
        match message {
            ReaderMessage::Watch { stream, end, removed } => ends.watch(stream, from, end, removed, now),
            ReaderMessage::Locate { stream, number, start } => ends.locate(stream, from, number, start, now),
            message => self.clients.streams.stream_message(
                from,
                message,
                &mut self.clients.connections,
                &mut self.clients.commands,
                &mut self.cluster,
                &mut self.cx,
            ),
        }
    }

    pub(super) fn stream_payloads_read(&mut self, mut read: PayloadsRead) {
        if let Some((group, index, location, error)) = read.lost.take() {
            self.cluster.replicas.payload_lost(group, index, location, &error, &mut self.cx);
        }
        self.clients.streams.payloads_read(read, &mut self.cluster, &mut self.cx);
    }
}
