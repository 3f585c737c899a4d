//! Reads messages from this member's replica of a stream, for consumers connected to this or another member.
//!
//! Disk reads for streams wait in a lane of their own, so that replaying a stream delays no queue.

use std::collections::BTreeMap;

use holdfast_kafka::records::Builder;
use holdfast_machines::codec::Message;
use holdfast_machines::ids::MemberId;
use holdfast_machines::queue::{HiddenBatches, Payload, Stream};

use super::cursors::StreamSource;
use super::read_cache::{MAX_READ_BYTES, bytes_of};
use crate::amqp::routing_headers::detached;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::kafka_background_jobs::Content;
use crate::io::payload_reads::{PayloadReadJob, PayloadsRead, STREAM_LANE};
use crate::io::{Output, Severity};
use crate::peer_protocol::stream_reads::{
    EndOffsets, Isolation, RangeRequest, RangeStart, ReaderMessage, Record, RecordRange, Removed, StreamId,
};

/// The most payloads of one read in the lane, and of one read within a round.
const MAX_PAYLOADS: usize = 1_024;
const FEW_PAYLOADS: usize = 64;
/// With this many readings under way, the disk is too slow for more.
const MAX_READS: usize = 64;

/// The payloads that hold a stretch.
struct ReadPlan {
    payloads: Vec<(Payload, Content)>,
    /// The first payload may begin earlier.
    from: u64,
    to: u64,
    /// Whether the stretch reaches the end of the stream.
    is_last: bool,
    hidden: HiddenBatches,
}

/// The reads that wait for the disk, each with the member that has asked.
#[derive(Default)]
pub(super) struct PendingReads {
    last: u64,
    in_flight: BTreeMap<u64, (MemberId, RangeRequest, ReadPlan)>,
    /// The last payload that did not fit its stream's state. Readers ask again and again, but it is logged once.
    malformed: Option<(StreamId, u64)>,
}

/// The stream as the replica here has it. It may be behind.
pub(super) fn own_stream(stream: StreamId, cluster: &Cluster) -> Option<&Stream> {
    let host = cluster.replicas.hosts().filter(|host| !host.awaits_snapshot(stream.group))?;
    let machine = host.machine(stream.group)?.queue()?;
    machine.stream(stream.queue).filter(|_| !cluster.replicas.is_of_earlier_incarnation(stream.group))
}

/// A replica that has missed a pass of compaction may have values whose tombstones are gone from the others.
pub(super) fn can_serve(replica: &Stream, place: &RangeStart) -> bool {
    place.from < EndOffsets::of(replica).at(place.isolation) && place.cleaned <= Removed::of(replica).cleaned
}

impl ReadPlan {
    /// Returns `None` if the replica here does not have the first message that is wanted.
    fn of(
        RangeRequest { place, end, max_bytes }: &RangeRequest,
        max_payloads: usize,
        cluster: &Cluster,
    ) -> Option<ReadPlan> {
        let (stream, host, group) = (own_stream(place.stream, cluster)?, cluster.replicas.hosts()?, place.stream.group);
        let end = Some(EndOffsets::of(stream).at(place.isolation).min(*end))
            .filter(|end| place.from < *end && can_serve(stream, place))?;
        let from = place.from.max(stream.first_offset());
        let from = place.filter.as_ref().map_or(from, |it| stream.next_match(from, it.values(), it.unfiltered));
        let (mut payloads, mut bytes) = (Vec::new(), 0);
        let hidden = |to| match place.isolation {
            Isolation::Committed => stream.aborted_in(from..to),
            Isolation::Uncommitted => HiddenBatches::default(),
        };
        let mut place_on_disk = host.disk_place_finder(group)?;
        // After a trim, the end may lie within the first batch of an open transaction.
        for payload in stream.payloads_from(from).take_while(|payload| payload.first.max(from) < end) {
            // Half, so that the last payload usually fits too, and need not be read twice.
            if bytes > max_bytes / 2 || payloads.len() >= max_payloads {
                return Some(ReadPlan {
                    payloads,
                    from,
                    to: payload.first,
                    is_last: false,
                    hidden: hidden(payload.first),
                });
            }
            let content = match place_on_disk(payload.index) {
                Some(location) => Content::OnDisk(location),
                None => Content::Here(host.payload_now(group, payload.index).ok()?),
            };
            bytes += match &content {
                Content::Here(here) => here.len() as u64,
                Content::OnDisk(location) => u64::from(location.len),
            };
            payloads.push((payload, content));
        }
        Some(ReadPlan { payloads, from, to: end, is_last: true, hidden: hidden(end) })
    }

    /// Whether the stretch begins on the disk, far from the end. That takes one look-up, and a plan one for each payload.
    fn is_replay(RangeRequest { place, end, .. }: &RangeRequest, cluster: &Cluster) -> Option<bool> {
        let stream = own_stream(place.stream, cluster).filter(|_| place.filter.is_none())?;
        let mut payloads = stream.payloads_from(place.from.max(stream.first_offset()));
        let (first, far) = (payloads.next()?, payloads.nth(FEW_PAYLOADS)?);
        Some(far.first < *end && cluster.replicas.hosts()?.place_on_disk(place.stream.group, first.index).is_some())
    }

    /// The same, if the disk is not needed. Only the last payloads are taken from the operating system's cache: those of
    /// a replay are copied and checked in the lane.
    fn at_hand(wanted: &RangeRequest, cluster: &Cluster) -> Option<ReadPlan> {
        if ReadPlan::is_replay(wanted, cluster) == Some(true) {
            return None;
        }
        let mut plan = ReadPlan::of(wanted, FEW_PAYLOADS, cluster)?;
        for (payload, content) in &mut plan.payloads {
            if let Content::OnDisk(_) = content {
                let host = cluster.replicas.hosts().filter(|_| plan.is_last)?;
                *content = Content::Here(host.payload_now(wanted.place.stream.group, payload.index).ok()?);
            }
        }
        Some(plan)
    }
}

impl StreamSource {
    /// Puts the messages into the cache, unless that needs the disk. Returns true if it did.
    pub(super) fn read_at_once(&mut self, wanted: &RangeRequest, cluster: &Cluster, cx: &mut Cx) -> bool {
        let range = ReadPlan::at_hand(wanted, cluster).and_then(|plan| self.decode(wanted, plan, cx));
        range.map(|range| self.cache.insert(range, cx)).is_some()
    }

    /// Answers a gateway, which may be this member.
    pub(super) fn read_replica(&mut self, wanted: RangeRequest, from: MemberId, cluster: &mut Cluster, cx: &mut Cx) {
        if let Some(plan) = ReadPlan::at_hand(&wanted, cluster) {
            return self.answer(from, wanted, Some(plan), cluster, cx);
        }
        let has_capacity = self.readings.in_flight.len() < MAX_READS;
        let Some(plan) = has_capacity.then(|| ReadPlan::of(&wanted, MAX_PAYLOADS, cluster)).flatten() else {
            return self.answer(from, wanted, None, cluster, cx);
        };
        let on_disk = |(payload, content): &(Payload, Content)| match content {
            Content::OnDisk(location) => Some((payload.index, *location)),
            Content::Here(_) => None,
        };
        self.readings.last += 1;
        let (id, group) = (STREAM_LANE | self.readings.last, wanted.place.stream.group);
        cx.outputs.push_back(Output::Read(PayloadReadJob {
            id,
            group,
            places: plan.payloads.iter().filter_map(on_disk).collect(),
        }));
        self.readings.in_flight.insert(id, (from, wanted, plan));
    }

    pub(super) fn payloads_read(&mut self, read: PayloadsRead, cluster: &mut Cluster, cx: &mut Cx) {
        let Some((from, wanted, mut plan)) = self.readings.in_flight.remove(&read.id) else { return };
        let on_disk = plan.payloads.iter_mut().filter(|(_, content)| matches!(content, Content::OnDisk(_)));
        for ((_, content), bytes) in on_disk.zip(read.payloads.into_iter().map_while(|(_, bytes)| bytes.ok())) {
            *content = Content::Here(bytes);
        }
        self.answer(from, wanted, Some(plan), cluster, cx);
    }

    fn answer(
        &mut self,
        to: MemberId,
        wanted: RangeRequest,
        plan: Option<ReadPlan>,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) {
        let range = plan.and_then(|plan| self.decode(&wanted, plan, cx));
        let answer = range.map_or(ReaderMessage::Unreadable(wanted.place), ReaderMessage::Messages);
        cluster.network.send_or_take(to, PeerMessage::Stream(answer), cx);
    }

    /// The stretch ends before the first payload that could not be read. Returns `None` if nothing is left of it.
    fn decode(
        &mut self,
        RangeRequest { place, max_bytes, .. }: &RangeRequest,
        plan: ReadPlan,
        cx: &mut Cx,
    ) -> Option<RecordRange> {
        let (mut records, mut to) = (Vec::new(), plan.to);
        let (mut bytes, mut read_bytes) = (0, 0);
        'payloads: for (payload, content) in plan.payloads {
            let messages = match content {
                Content::OnDisk(_) => None,
                Content::Here(here) => {
                    read_bytes += here.len() as u64;
                    payload.messages(&here).map_err(|error| self.malformed(place.stream, &payload, &error, cx)).ok()
                }
            };
            let Some(messages) = messages else {
                to = payload.first;
                break;
            };
            for mut one in messages.into_iter().filter(|one| plan.from < one.end() && one.offset < plan.to) {
                if plan.hidden.has(&one) {
                    one.message = Message::of_batch(Builder::empty(one.message.offsets()));
                }
                // The records of a batch are filtered when it is unpacked.
                if place.filter.as_ref().is_some_and(|filter| !filter.matches(&one.message))
                    && one.message.batch().is_none()
                {
                    continue;
                }
                if bytes > 0 && bytes + bytes_of(&one.message) > MAX_READ_BYTES.min(*max_bytes) {
                    to = one.offset;
                    break 'payloads;
                }
                bytes += bytes_of(&one.message);
                holdfast_kafka::records::append_time::fill_in(&mut one);
                records.push(Record { offset: one.offset, arrived_ms: one.arrived_ms, message: one.message });
            }
        }
        self.work += (read_bytes >> 10) as usize;
        // The messages are slices of the payloads, and would keep all the rest of them in memory.
        if bytes < read_bytes / 2 {
            records.iter_mut().for_each(|record| record.message = detached(std::mem::take(&mut record.message)));
        }
        (place.from < to).then(|| RecordRange { place: place.clone(), to, records })
    }

    fn malformed(&mut self, stream: StreamId, payload: &Payload, error: &impl std::fmt::Display, cx: &mut Cx) {
        if self.readings.malformed.replace((stream, payload.index)) != Some((stream, payload.index)) {
            let text = format!("the messages from offset {} on cannot be read here: {error}", payload.first);
            cx.event_about(stream.group, Severity::Error, text);
        }
    }
}
