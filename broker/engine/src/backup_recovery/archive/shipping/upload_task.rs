//! Runs one upload of log entries and snapshots to the backup archive, one I/O job at a time.
//!
//! Each job gets the disk locations that its records have when the job starts.

use std::collections::VecDeque;

use holdfast_archive::{Error, PART_BYTES, StoreError};
use holdfast_journal::Location;
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};
use holdfast_replica::ExportBudget;

use super::select_and_read_entries::Range;
use crate::cluster::Cluster;
use crate::cluster::replicas::worker_sharding::Hosts;
use crate::cx::Cx;
use crate::peer_protocol::archive_shipping::{ShipError, ShipItem, ShipOrder, ShipReport};

use crate::io::archive_jobs::{ArchiveJob, ArchiveLane};
use crate::io::archive_upload::{ShipJob, ShipJobResult, ShipmentBuilder};
use crate::io::{Output, Severity};

/// The size of a job, in the chunks of a Raft snapshot: 4 MiB by default. Parts are twice as large, and a lane has
/// about five jobs' worth in memory.
const CHUNKS_OF_A_JOB: usize = 16;
/// The core thread looks up this many records in about a millisecond.
const RECORDS_OF_A_JOB: usize = 4096;
/// A shipment ends after the bytes of this many jobs, unless it is within a state. So points are listed while a long
/// backlog is shipped, and an error loses little work.
const JOBS_OF_A_SHIPMENT: u64 = 256;
/// It also ends once it refers to this many unchanged parts, so that its report and its page stay small.
const MAX_UNCHANGED_PARTS: usize = 16_384;
/// Once parts are stored, an order survives this long a time in which the store cannot be reached.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(1);

pub(super) struct UploadTask {
    /// The member that gave the order.
    pub(super) from: MemberId,
    pub(super) id: u64,
    lane: ArchiveLane,
    /// What is not begun yet.
    wanted: VecDeque<ShipItem>,
    /// The pieces of a job belong to the first of them, in order.
    ranges: VecDeque<Range>,
    failed: Vec<RaftGroupId>,
    /// `None` while a job has it.
    packing: Option<Box<ShipmentBuilder>>,
    packed_bytes: u64,
    unchanged_parts: usize,
    has_stored: bool,
    /// When the last job without an error ended, or the order began.
    progress_at: Instant,
    retry_at: Instant,
    /// The last place that could not be read.
    unread: Option<Location>,
}

fn job_bytes(cx: &Cx) -> usize {
    cx.config.replication.snapshot_chunk_bytes * CHUNKS_OF_A_JOB
}

impl UploadTask {
    pub(super) fn new(from: MemberId, order: ShipOrder, lane: ArchiveLane, cx: &Cx) -> Self {
        Self {
            from,
            id: order.id,
            lane,
            wanted: order.wanted.into(),
            ranges: VecDeque::new(),
            failed: Vec::new(),
            packing: Some(ShipmentBuilder::new(order.next_page, PART_BYTES.min(2 * job_bytes(cx)))),
            packed_bytes: 0,
            unchanged_parts: 0,
            has_stored: false,
            progress_at: cx.now,
            retry_at: cx.now,
            unread: None,
        }
    }

    /// False while the store or the disk hangs.
    pub(super) fn is_progressing(&self, now: Instant) -> bool {
        now.since(self.progress_at) < TIMEOUT
    }

    /// Hands out the next job, unless one is out or the store needs a pause.
    pub(super) fn advance(&mut self, hosts: &mut Hosts, cx: &mut Cx) {
        let Some(packing) = self.packing.take_if(|_| cx.now >= self.retry_at) else { return };
        let mut job = ShipJob { lane: self.lane, packing, pieces: Vec::new(), is_last: false };
        if !job.packing.has_upload_backlog() {
            self.fill(&mut job, hosts, cx);
        }
        cx.outputs.push_back(Output::Archive(ArchiveJob::Ship(job)));
    }

    fn fill(&mut self, job: &mut ShipJob, hosts: &mut Hosts, cx: &Cx) {
        let is_full = self.packed_bytes >= JOBS_OF_A_SHIPMENT * job_bytes(cx) as u64
            || self.unchanged_parts >= MAX_UNCHANGED_PARTS;
        if is_full {
            let open = usize::from(self.ranges.front().is_some_and(Range::is_open_state));
            self.leave_out(open, hosts);
        }
        let mut allowance = ExportBudget { records: RECORDS_OF_A_JOB, bytes: job_bytes(cx) };
        while !allowance.is_used_up() {
            let Some(range) = self.ranges.get(job.pieces.len()) else {
                let Some(wanted) = self.wanted.pop_front() else { break };
                match Range::all_for(wanted, hosts) {
                    Some(ranges) => self.ranges.extend(ranges),
                    None => self.failed.push(wanted.missing.group),
                }
                continue;
            };
            let Some((piece, ends)) = range.next_piece(hosts, &mut allowance) else {
                self.fail(job.pieces.len(), hosts);
                continue;
            };
            job.pieces.push(piece);
            if !ends {
                return;
            }
        }
        job.is_last = self.wanted.is_empty() && job.pieces.len() == self.ranges.len();
    }

    fn fail(&mut self, range: usize, hosts: &mut Hosts) {
        if let Some(range) = self.ranges.remove(range) {
            self.failed.push(range.group());
            range.end(hosts);
        }
    }

    /// Drops all that is left of the order but the first `kept` ranges.
    pub(super) fn leave_out(&mut self, kept: usize, hosts: &mut Hosts) {
        self.wanted.clear();
        self.ranges.drain(kept..).for_each(|range| range.end(hosts));
    }

    /// Takes the result of a job. Returns the report if the order has ended.
    pub(super) fn handle_result(
        &mut self,
        result: ShipJobResult,
        cluster: &mut Cluster,
        cx: &mut Cx,
    ) -> Option<ShipReport> {
        let ShipJobResult { mut packing, packed, unread, stored_bytes, error, .. } = result;
        let (member, hosts) = (cluster.me(), cluster.replicas.hosts_mut()?);
        self.has_stored |= stored_bytes > 0;
        for packed in packed {
            self.packed_bytes += packed.bytes;
            self.unchanged_parts += packed.unchanged_parts;
            if let Some(range) = self.ranges.pop_front_if(|range| range.packed(packed)) {
                range.end(hosts);
            }
        }
        let shipment = packing.take_shipment();
        let is_away = matches!(error, Some(Error::Store(StoreError::Unreachable(_))));
        if shipment.is_some() || (error.is_some() && !(is_away && self.has_stored && self.is_progressing(cx.now))) {
            self.leave_out(0, hosts);
            let (failed, error) = (std::mem::take(&mut self.failed), error.as_ref().map(ShipError::from));
            let shipment = shipment.filter(|shipment| !shipment.ranges.is_empty());
            return Some(ShipReport { id: self.id, member, shipment, failed, error });
        }
        self.packing = Some(packing);
        match error {
            Some(_) => self.retry_at = cx.now + RETRY_AFTER,
            None => self.progress_at = cx.now,
        }
        // The journal may have moved the payload just then. It is lost only if its place is still the same.
        if let (Some((index, location, error)), Some(group)) = (unread, self.ranges.front().map(Range::group))
            && self.unread.replace(location) == Some(location)
        {
            self.fail(0, hosts);
            if hosts.place_on_disk(group, index) == Some(location) {
                hosts.payload_lost_at(group, index, location, &error.to_string());
            }
            cx.event_about(group, Severity::Error, format!("entry {index} cannot be read for the archive: {error}"));
        }
        None
    }
}
