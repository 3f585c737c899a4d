//! Checks in simulations that no lease lasts too long, and that no member acts without a lease that it needs.
//!
//! These time-limited leases let a member trust its leadership or its copy of the metadata without a Raft read.
//!
//! A lease must not outlast the responses that prove it (docs/internals/decisions.md, "Leases instead of reads through
//! Raft").
//!
//! The simulator reads the frames on all links, and works out by itself which leases a member can have. The durations
//! here are the promised ones. They are not taken from the broker, so that a wrong duration there is noticed.
//!
//! | lease | proof | needed to |
//! |---|---|---|
//! | of the metadata | after the member's request, a majority of group 0 told the leader that they follow it | route, confirm and deliver |
//! | of a leader | a majority of the group answered an envelope of the leader, in its term | send effects |

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_engine::{Hosts, LeaseMessage, Metrics, ObservedLeaseMessage, observe_lease_messages};
use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_replica::Envelope;

use crate::Violation;
use crate::broker_process::Process;

/// How long a lease of the metadata lasts, from the member's request.
const METADATA_LEASE_US: u64 = 3_000_000;
/// How long a leader's lease lasts, from the sending of the envelopes that a majority has answered.
const LEADER_LEASE_US: u64 = 600_000;

/// What the voters of a group have answered to its leader.
#[derive(Default)]
struct Proof {
    /// For each voter, when the leader sent the newest message that the voter has answered.
    answered: BTreeMap<MemberId, u64>,
    /// The voters at the last look. The answers of a round count for them, even if that round has changed the voters.
    voter_sets: Vec<Vec<MemberId>>,
    since_us: u64,
}

impl Proof {
    fn answer(&mut self, from: MemberId, sent_us: u64) {
        let newest = self.answered.entry(from).or_default();
        *newest = sent_us.max(*newest);
    }

    /// The latest time since which a majority is known to have followed the leader; 0 if there is none.
    fn since_us(&mut self, host: &Hosts, group: RaftGroupId, now_us: u64) -> u64 {
        let voter_sets = host.voter_sets(group);
        let of_majority = |half: &Vec<MemberId>| {
            let of = |voter: &MemberId| match *voter == host.me() {
                true => now_us,
                false => self.answered.get(voter).copied().unwrap_or_default(),
            };
            let since = |at: &u64| half.iter().filter(|voter| of(voter) >= *at).count() > half.len() / 2;
            half.iter().map(of).filter(since).max().unwrap_or_default()
        };
        let proven = |voter_sets: &[Vec<MemberId>]| voter_sets.iter().map(of_majority).min().unwrap_or_default();
        self.since_us = self.since_us.max(proven(&voter_sets));
        if voter_sets != self.voter_sets {
            self.since_us = self.since_us.max(proven(&self.voter_sets));
            self.voter_sets = voter_sets;
        }
        self.since_us
    }
}

/// A lease of the metadata that has arrived at its member.
struct Granted {
    until_us: u64,
    commit: u64,
    fenced: Vec<RaftGroupId>,
}

/// What one process can know.
#[derive(Default)]
struct Knowledge {
    life: u64,
    granted: Vec<Granted>,
    /// The highest index of group 0 that the process has applied.
    applied: u64,
    /// The answers to its probes as the leader of group 0. They prove its own leases, and those that it grants.
    probes: Proof,
    /// The answers to its envelopes, for each group that it has led.
    leaderships: BTreeMap<RaftGroupId, Proof>,
    served: Served,
}

/// What a member has done for its clients. All of this needs a lease of the metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Served {
    routed: u64,
    /// Without direct replies.
    confirmed: u64,
    /// Only messages from queues count. Direct replies need no lease.
    delivered: u64,
}

impl Served {
    fn of(counters: &Metrics) -> Self {
        let all = counters.deliveries;
        let delivered = all.consumed_acked + all.consumed_unacked + all.got_acked + all.got_unacked;
        Self { routed: counters.published, confirmed: counters.confirmed - counters.replies_confirmed, delivered }
    }
}

#[derive(Default)]
pub struct Leases {
    /// When each request for a lease was sent, by its sender and number.
    requests: BTreeMap<(MemberId, u64), u64>,
    /// The same for probes.
    probes: BTreeMap<(MemberId, u64), u64>,
    /// By group, sender and receiver: when the newest envelope that has arrived was sent.
    envelopes: BTreeMap<(RaftGroupId, MemberId, MemberId), u64>,
    processes: BTreeMap<usize, Knowledge>,
}

fn host_of(process: &Process) -> Option<&Hosts> {
    process.running.as_ref()?.member.host()
}

fn knowledge_of<'a>(all: &'a mut BTreeMap<usize, Knowledge>, member: usize, process: &Process) -> &'a mut Knowledge {
    let known = all.entry(member).or_default();
    if known.life != process.life {
        *known = Knowledge { life: process.life, ..Knowledge::default() };
    }
    known
}

/// Says for how long a proof has been missing.
fn age(since_us: u64, now_us: u64) -> String {
    match since_us {
        0 => "no majority has ever answered it".to_owned(),
        _ => format!("a majority last answered what it sent {} us ago", now_us - since_us),
    }
}

impl Leases {
    /// Reads a frame that leaves a member. The round that made it was at `round_us`, which is earlier than `now_us` if
    /// the process was paused since.
    ///
    /// # Errors
    /// When the frame has an effect or grants a lease without a proof.
    pub fn sent(
        &mut self,
        member: usize,
        to: usize,
        frame: &Bytes,
        round_us: u64,
        now_us: u64,
        processes: &[Process],
    ) -> Result<(), Violation> {
        let Some(host) = host_of(&processes[member]) else { return Ok(()) };
        let known = knowledge_of(&mut self.processes, member, &processes[member]);
        let receiver = host_of(&processes[to]).map_or(MemberId(0), Hosts::me);
        let own =
            observe_lease_messages(host.me(), receiver, frame.clone()).into_iter().filter(|one| one.from == host.me());
        for ObservedLeaseMessage { from, to, message } in own {
            match message {
                LeaseMessage::Request { round } => {
                    self.requests.insert((from, round), now_us);
                }
                LeaseMessage::Probe { round } => {
                    self.probes.insert((from, round), now_us);
                }
                LeaseMessage::Grant { round, .. } => {
                    let since_us = known.probes.since_us(host, RaftGroupId::META, now_us);
                    if self.requests.get(&(to, round)).is_some_and(|asked_us| since_us < *asked_us) {
                        let age = age(since_us, now_us);
                        return Err(Violation(format!(
                            "m{member} grants a lease that was requested after its proof: {age}"
                        )));
                    }
                }
                // Transient queues have no replicas, and need no lease.
                LeaseMessage::Effect { group } if host.key(group).is_some() => {
                    let since_us = known.leaderships.entry(group).or_default().since_us(host, group, now_us);
                    if round_us >= since_us + LEADER_LEASE_US {
                        let age = age(since_us, round_us);
                        return Err(Violation(format!(
                            "m{member} sends an effect of group {group} without a lease: {age}"
                        )));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads a frame that arrives at a member.
    pub fn arrived(&mut self, from: usize, member: usize, frame: &Bytes, processes: &[Process]) {
        let (Some(sender), Some(host)) = (host_of(&processes[from]), host_of(&processes[member])) else { return };
        let known = knowledge_of(&mut self.processes, member, &processes[member]);
        let own =
            observe_lease_messages(sender.me(), host.me(), frame.clone()).into_iter().filter(|one| one.to == host.me());
        for ObservedLeaseMessage { from, to, message } in own {
            match message {
                LeaseMessage::Envelope(bytes) => {
                    let Ok(envelope) = Envelope::decode(bytes) else { continue };
                    let (group, (term, sent_at, echo)) = (envelope.group(), envelope.term_and_times());
                    let newest = self.envelopes.entry((group, from, to)).or_default();
                    *newest = sent_at.0.max(*newest);
                    if echo.0 > 0 && term == host.term(group) {
                        // A follower cannot have answered an envelope that has not reached it.
                        let reached_us = self.envelopes.get(&(group, to, from)).copied().unwrap_or_default();
                        known.leaderships.entry(group).or_default().answer(from, echo.0.min(reached_us));
                    }
                }
                LeaseMessage::ProbeAck { round, term } if term == host.term(RaftGroupId::META) => {
                    known.probes.answer(from, self.probes.get(&(to, round)).copied().unwrap_or_default());
                }
                LeaseMessage::Grant { round, commit, fenced } => {
                    let until_us = self.requests.get(&(to, round)).map_or(0, |asked_us| asked_us + METADATA_LEASE_US);
                    known.granted.push(Granted { until_us, commit, fenced });
                }
                _ => {}
            }
        }
    }

    /// Checks a member after a round at `now_us`.
    ///
    /// # Errors
    /// When it believes in a lease that has no proof, or has served clients without a lease.
    pub fn check(&mut self, member: usize, process: &Process, now_us: u64) -> Result<(), Violation> {
        let (Some(running), Some(host)) = (&process.running, host_of(process)) else { return Ok(()) };
        let known = knowledge_of(&mut self.processes, member, process);
        for group in host.groups().filter(|group| host.is_leading(*group)) {
            let since_us = known.leaderships.entry(group).or_default().since_us(host, group, now_us);
            if now_us >= since_us + LEADER_LEASE_US && running.member.has_leader_lease(group) {
                let age = age(since_us, now_us);
                return Err(Violation(format!(
                    "m{member} believes in its lease as the leader of group {group}, but {age}"
                )));
            }
        }
        known.probes.since_us(host, RaftGroupId::META, now_us);
        let applied_before = known.applied;
        known.applied = host.applied(RaftGroupId::META).max(applied_before);
        known.granted.retain(|lease| now_us < lease.until_us);
        // The leases that group 0's leader grants to itself are on no link.
        let has_own = known.probes.since_us > 0 && now_us < known.probes.since_us + METADATA_LEASE_US;
        let usable = || known.granted.iter().filter(|lease| lease.commit <= known.applied);
        if !has_own {
            let is_fenced = |group: &&RaftGroupId| usable().all(|lease| lease.fenced.contains(group));
            let mut fenced = usable().flat_map(|lease| &lease.fenced).filter(is_fenced);
            if let Some(group) = fenced.find(|group| running.member.has_lease_for(**group)) {
                return Err(Violation(format!(
                    "m{member} believes in a lease for group {group}, which all its leases fence"
                )));
            }
        }
        let served = Served::of(running.member.counters());
        let mut before = std::mem::replace(&mut known.served, served);
        if has_own || usable().next().is_some() {
            return Ok(());
        }
        if running.member.has_lease() {
            return Err(Violation(format!(
                "m{member} believes in a lease of the metadata, but all have run out or name an index after {}",
                known.applied
            )));
        }
        // When the metadata show that a queue is deleted, the publishes to it are confirmed.
        if known.applied > applied_before {
            before.confirmed = served.confirmed;
        }
        match served == before {
            true => Ok(()),
            false => Err(Violation(format!(
                "m{member} served clients without a lease of the metadata: {before:?}, {served:?}"
            ))),
        }
    }
}
