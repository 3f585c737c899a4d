//! Passes the outputs of this member's Raft replicas, such as batches to write to disk, to the modules that handle
//! them.

use holdfast_journal::{Batch, Op};
use holdfast_machines::AnyEffect;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::{Machine, MachineVersion};
use holdfast_replica::{HostOutput, LargeEntryAllowance, STUCK_AFTER};

use crate::cluster::replicas::workers::{Shape, WorkerOutput, lane};
use crate::io::{Output, Severity};
use crate::member::Member;

impl Member {
    /// Returns true if there were any outputs.
    pub(crate) fn drain_host(&mut self) -> bool {
        let mut any = false;
        loop {
            let made = self.cluster.replicas.work();
            if made.is_empty() {
                return any;
            }
            any = true;
            for one in made {
                match one {
                    WorkerOutput::Envelope { to, bytes, shape } => {
                        self.cx.metrics.envelopes += 1;
                        self.cluster.network.send_envelope(to, bytes, shape, &mut self.cx)
                    }
                    WorkerOutput::Malformed { from, error } => self.cx.bad_envelope(from, &error),
                    WorkerOutput::Output(output) => self.host_output(output),
                }
            }
            self.take_to_self();
        }
    }

    /// Hands a batch to the journal. The first one at machine version 9 allows the format of reused segments.
    fn write(&mut self, mut batch: Batch) {
        let has_version = || self.cluster.metadata().is_some_and(|meta| meta.version() >= MachineVersion::LINKS);
        if !self.cx.reuses_segments && has_version() {
            self.cx.reuses_segments = true;
            batch.ops.push(Op::ReuseSegments);
        }
        if let Some(allowance) = LargeEntryAllowance::of(&batch, self.cx.now)
            && let Some(hosts) = self.cluster.replicas.hosts_mut()
        {
            hosts.all_mut().for_each(|host| host.allow_for_large_entry(allowance));
        }
        self.cx.write(batch);
    }

    fn host_output(&mut self, output: HostOutput<AnyEffect>) {
        match output {
            HostOutput::Send { to, envelope } => {
                self.cluster.network.send_envelope(
                    to,
                    envelope.encode_after(&[]),
                    Shape::Message(lane(&envelope)),
                    &mut self.cx,
                );
            }
            HostOutput::Write(batch) => self.write(batch),
            HostOutput::Encode(encoding) => self.cx.outputs.push_back(Output::Encode(encoding)),
            HostOutput::Applied { group, index, leading, effects, .. } => self.applied(group, index, leading, effects),
            HostOutput::LeaderChanged { group, term, me_leading, .. } => self.leader_changed(group, term, me_leading),
            HostOutput::SnapshotInstalled { group: RaftGroupId::META, .. } => self.compare_with_metadata(),
            HostOutput::SnapshotInstalled { group, .. } => self.findings.group_applied(group),
            HostOutput::MembershipChanged { group, .. } => {
                self.placement.membership_changed(group, &mut self.cluster, &self.cx)
            }
            // Expected: the leader of the next incarnation already sends to the replica that will replace this one.
            HostOutput::OtherIncarnation { group, .. } if self.cluster.replicas.is_of_earlier_incarnation(group) => {}
            HostOutput::OtherIncarnation { group, from, theirs } => self.cx.event_about(
                (group, from),
                Severity::Warning,
                format!("the member has another incarnation of the group ({})", theirs.counter),
            ),
            HostOutput::Repairing { group, why } => {
                self.cx.metrics.journal_damages += 1;
                let text = format!("a replica is damaged and requests the lost records from its peers: {why}");
                self.cx.event_about(group, Severity::Warning, text);
            }
            HostOutput::Panicked { group, why } => {
                self.cx.metrics.replicas_panicked += 1;
                let text = format!("a replica panicked, and restarts from disk: {why}");
                self.cx.event_about(group, Severity::Error, text);
            }
            HostOutput::Rebuilt { group } => {
                self.cx.event_about(group, Severity::Info, "the replica has restarted from disk");
            }
            HostOutput::Repaired { group, entries } => {
                self.cx.metrics.journal_repaired += entries as u64;
                self.cx.metrics.replicas_repaired += 1;
                // A group that lost its majority may be waiting for this repair, to begin its next incarnation from the
                // replica. The next tick tries again.
                self.placement.defer_replica_creation();
                if group == RaftGroupId::META {
                    self.cluster.freshness.replays_metadata(&self.cluster.replicas);
                }
                let text = format!("the replica is repaired, with {entries} entries from its peers");
                self.cx.event_about(group, Severity::Info, text);
            }
            HostOutput::Quarantined { group, why } => {
                self.publisher().stop_sending_dead_letters(group);
                self.leaders.no_longer_leads(group, &mut self.cluster);
                if !self.cluster.diverged.record_quarantined(group, &why, &self.cluster.replicas, &mut self.cx) {
                    self.cx.metrics.replicas_quarantined += 1;
                    self.cx.event_about(group, Severity::Error, format!("the replica is quarantined: {why}"));
                }
            }
            HostOutput::Stuck { group, member } => {
                let text = format!(
                    "the member's replica is behind and has made no progress for {} s: check that member's log and disk",
                    STUCK_AFTER.as_secs()
                );
                self.cx.event_about((group, member), Severity::Warning, text);
            }
        }
    }
}
