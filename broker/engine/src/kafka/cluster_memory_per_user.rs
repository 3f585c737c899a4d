//! Tracks the memory that each user's Kafka producers and consumer groups take across the cluster.
//!
//! Members report it to each other, because a client's member may have no replica of a partition, and any member may
//! come to run all group coordinators.

use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;
use holdfast_machines::queue::Producers;
use holdfast_machines::tenant_memory_accounts::{MemoryAccounts, Owner};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use super::soft_memory_limit::SoftLimitAccounts;
use crate::cluster::Cluster;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cx::Cx;
use crate::peer_protocol::kafka::{KafkaMessage, KafkaStateKind, Share, UsageReport};

const REPEAT_EVERY: Duration = Duration::from_secs(5);
const KEPT_FOR: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProducerStatus {
    /// A new one of a client that leaks producers. It must leave a quarter of the limit to the other clients.
    Leaked,
    New,
    /// One that already writes may exceed the limit by an eighth, to reach further partitions.
    Established,
}

struct MemberUsage {
    report: UsageReport,
    /// This member's own also has the producers that it has admitted since its report.
    producers: SoftLimitAccounts,
    average_user_bytes: u64,
    at: Instant,
}

#[derive(Default)]
pub(super) struct Usage {
    members: BTreeMap<MemberId, MemberUsage>,
    /// Of the whole cluster.
    pub offsets: MemoryAccounts,
    pub group_members: MemoryAccounts,
    repeat_at: Instant,
}

/// Sends a message to all other members that can be reached.
pub(super) fn broadcast(message: &KafkaMessage, cluster: &mut Cluster, cx: &mut Cx) {
    let meta = cluster.metadata().filter(|meta| meta.version() >= MachineVersion::OWNED_GROUPS);
    let members = meta.into_iter().flat_map(|meta| meta.members()).map(|(member, _)| member);
    for member in
        members.filter(|it| *it != cluster.me() && cluster.network.peers.is_reachable(*it)).collect::<Vec<_>>()
    {
        cluster.network.send_or_take(member, PeerMessage::Kafka(message.clone().into()), cx);
    }
}

fn shares_of(report: &UsageReport, kept: KafkaStateKind) -> impl Iterator<Item = (Owner<'_>, u64)> {
    report
        .shares
        .iter()
        .filter(move |it| it.kept == kept)
        .map(|it| (Owner { vhost: &it.vhost, user: &it.user }, it.bytes))
}

impl Usage {
    pub(super) fn reported(&mut self, member: MemberId, report: UsageReport, at: Instant) {
        let mut producers = SoftLimitAccounts::default();
        shares_of(&report, KafkaStateKind::Producers).for_each(|(owner, bytes)| producers.charge(owner, bytes));
        let average_user_bytes = producers.accounts().total() / producers.accounts().owners().count().max(1) as u64;
        self.members.insert(member, MemberUsage { report, producers, average_user_bytes, at });
    }

    /// Takes what this member's replicas and coordinators have.
    pub(super) fn counted(&mut self, shares: Vec<Share>, cluster: &mut Cluster, cx: &mut Cx) {
        let before = self.members.get(&cluster.me()).map_or(&[][..], |own| &own.report.shares);
        let is_due = shares != before || (!shares.is_empty() && cx.now >= self.repeat_at);
        let report = UsageReport { producer_limit: cx.config.budgets.producer_bytes, shares };
        if is_due {
            self.repeat_at = cx.now + REPEAT_EVERY;
            broadcast(&KafkaMessage::Usage { report: report.clone() }, cluster, cx);
        }
        self.reported(cluster.me(), report, cx.now);
        self.members.retain(|_, member| cx.now.since(member.at) < KEPT_FOR);
        (self.offsets, self.group_members) =
            (self.merged(KafkaStateKind::Offsets), self.merged(KafkaStateKind::Members));
    }

    /// After a coordinator has moved, two reports have its groups.
    fn merged(&self, kept: KafkaStateKind) -> MemoryAccounts {
        let mut all = MemoryAccounts::default();
        for (owner, bytes) in self.members.values().flat_map(|member| shares_of(&member.report, kept)) {
            all.charge(owner, bytes.saturating_sub(all.shares(owner).of_user));
        }
        all
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.values().all(|member| member.report.shares.is_empty())
    }

    pub(super) fn admits_producer(&self, owner: Owner<'_>, status: ProducerStatus) -> bool {
        self.is_within(owner, |limit| match status {
            ProducerStatus::Leaked => limit - limit / 4,
            ProducerStatus::New => limit,
            ProducerStatus::Established => limit + limit / 8,
        })
    }

    /// Whether producers take half of their memory on some member, and this user's take much of that.
    pub(super) fn is_filling(&self, owner: Owner<'_>) -> bool {
        !self.is_within(owner, |limit| limit / 2)
    }

    fn is_within(&self, owner: Owner<'_>, part_of: impl Fn(u64) -> u64) -> bool {
        self.members.values().all(|member| member.producers.admits(owner, part_of(member.report.producer_limit)))
    }

    pub(super) fn add_producer(&mut self, owner: Owner<'_>, me: MemberId) {
        self.members.get_mut(&me).into_iter().for_each(|own| own.producers.charge(owner, Producers::BYTES_OF_ONE));
    }

    /// Whether memory is short, and this user's producers are among the causes.
    pub(super) fn must_free_memory(&self, owner: Owner<'_>, has_memory_alarm: bool) -> bool {
        let is_cause = |member: &MemberUsage| {
            let shares = member.producers.accounts().shares(owner);
            let limit = member.report.producer_limit;
            // An alarm may have other causes, and forgetting a few producers would not end it.
            ((has_memory_alarm && shares.of_user > limit / 256) || shares.total > limit / 2)
                && shares.of_user >= member.average_user_bytes.max(1)
        };
        self.members.values().any(is_cause) || !self.admits_producer(owner, ProducerStatus::New)
    }
}
