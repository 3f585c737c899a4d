//! Detects members that are much slower than their peers, so that Raft leadership can move to faster members.
//!
//! Each member decides only whether it is slow itself, and reports the result to its peers.
//!
//! `placement` moves the leaders. See docs/internals/decisions.md, "Slow members".
//!
//! | file | holds |
//! |---|---|
//! | `health_sampler` | this member's measurements of one second |
//! | `peer_comparison` | the verdict about that second |
//! | `self_diagnosis` | from many verdicts: slow, recovered, or only under a heavy load |

mod health_sampler;
mod peer_comparison;
mod self_diagnosis;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_admin_types::{SlowCause, SlowMember};
use holdfast_machines::ids::MemberId;
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::io::Severity;
use crate::io::resource_usage_types::ResourceUsage;
use crate::peer_protocol::health_samples::{Cause, HealthSample, HealthSampleReport, SlowFinding, SpeedStatus};
use health_sampler::HealthSampler;
use peer_comparison::compare;
use self_diagnosis::Diagnosis;

/// Older measurements of a peer are not compared.
const COMPARED_FOR: Duration = Duration::from_secs(3);
/// A peer that has not reported for this long is down rather than slow.
const BELIEVED_FOR: Duration = Duration::from_secs(10);

struct ReceivedReport {
    report: HealthSampleReport,
    at: Instant,
}

#[derive(Default)]
pub(crate) struct SlowMemberDetector {
    pub(crate) sampler: HealthSampler,
    diagnosis: Diagnosis,
    peers: BTreeMap<MemberId, ReceivedReport>,
    /// It leaves with the next heartbeats, so that it wakes no idle peer.
    unsent: Option<HealthSampleReport>,
}

impl SlowMemberDetector {
    pub(crate) fn heard(&mut self, from: MemberId, report: HealthSampleReport, cx: &Cx) {
        self.peers.insert(from, ReceivedReport { report, at: cx.now });
    }

    pub(crate) fn own_cause(&self) -> Option<SlowCause> {
        self.diagnosis.speed_status().finding().map(public_cause)
    }

    pub(super) fn take_report(&mut self) -> Option<PeerMessage> {
        self.unsent.take().map(|report| PeerMessage::HealthSample(Box::new(report)))
    }

    fn judge(&mut self, own: &HealthSample, cx: &mut Cx) {
        let fresh = || self.peers.values().filter(|heard| cx.now.since(heard.at) < COMPARED_FOR);
        let peers: Vec<HealthSample> = fresh().map(|heard| heard.report.sample).collect();
        let relieved_of: Vec<Cause> = fresh().flat_map(|heard| &heard.report.relieved_of).copied().collect();
        let before = self.diagnosis.speed_status().finding();
        self.diagnosis.update(|cause| compare(cause, own, &peers), &relieved_of, cx.now);
        match self.diagnosis.speed_status().finding() {
            same if same == before => {}
            Some(finding) => {
                let (cause, detail) = (public_cause(finding), detail(finding));
                let (name, advice) = (cause.name(), cause.advice());
                let text = format!("this member is slow ({name}) and transfers its leaderships: {detail}; {advice}");
                cx.event(Severity::Warning, text);
            }
            None => cx.event(Severity::Info, "this member is no longer slow, and gets its leaderships back".into()),
        }
    }
}

fn public_cause(finding: SlowFinding) -> SlowCause {
    match finding.cause {
        Cause::Cpu => SlowCause::Cpu,
        Cause::Disk => SlowCause::Disk,
        Cause::Network => SlowCause::Network,
    }
}

fn detail(finding: SlowFinding) -> String {
    let what = match finding.cause {
        Cause::Cpu => "the wait for CPU",
        Cause::Disk => "a write",
        Cause::Network => "a round trip",
    };
    let [own, peers] = [finding.own_us, finding.peers_us].map(|us| us as f64 / 1000.0);
    format!("{what} takes {own:.1} ms, compared with {peers:.1} ms on its peers")
}

impl Cluster {
    /// Ends a second of measurements.
    pub(crate) fn usage_seen(&mut self, usage: ResourceUsage, cx: &mut Cx) {
        let write_age = Duration::from_millis(self.replicas.oldest_write_age_ms(cx));
        let sample = std::mem::take(&mut self.slowness.sampler).into_sample(usage, write_age);
        self.slowness.peers.retain(|_, heard| cx.now.since(heard.at) < BELIEVED_FOR);
        if self.metadata().is_none_or(|meta| meta.version() < MachineVersion::SLOW_MEMBERS) {
            return;
        }
        if !cx.config.avoids_slow_members {
            self.slowness.diagnosis = Diagnosis::default();
        } else if self.readiness.was_ready() {
            // A member that starts has more to do than its peers.
            self.slowness.judge(&sample, cx);
        }
        let own = &self.slowness.diagnosis;
        let report =
            HealthSampleReport { sample, speed_status: own.speed_status(), relieved_of: own.relieved_of(cx.now) };
        self.slowness.unsent = Some(report);
        let slow: BTreeSet<MemberId> = self.slow_members().map(|(member, _)| member).collect();
        if let Some(hosts) = self.replicas.hosts_mut() {
            hosts.all_mut().for_each(|host| host.set_slow(slow.clone()));
        }
    }

    pub(crate) fn speed_status_of(&self, member: MemberId) -> SpeedStatus {
        if member == self.me() {
            return self.slowness.diagnosis.speed_status();
        }
        self.slowness.peers.get(&member).map(|heard| heard.report.speed_status).unwrap_or_default()
    }

    /// The members that should lead nothing. This one may be among them.
    pub(crate) fn slow_members(&self) -> impl Iterator<Item = (MemberId, SlowFinding)> {
        let members = self.slowness.peers.keys().copied().chain([self.me()]);
        members.filter_map(|member| Some((member, self.speed_status_of(member).finding()?)))
    }

    pub(crate) fn slow_members_by_name(&self) -> Vec<SlowMember> {
        let named = |(member, finding)| {
            let member = self.member_view().name_of(member)?;
            Some(SlowMember { member, cause: public_cause(finding), detail: detail(finding) })
        };
        self.slow_members().filter_map(named).collect()
    }
}
