//! Raises and clears memory and disk alarms. An alarm on any member blocks publishers throughout the cluster.
//!
//! Their connections get `connection.blocked`, and nothing more is read from them.
//!
//! As in RabbitMQ, a connection is blocked at its first publish after the alarm began. Clients can therefore still log
//! in, acknowledge, purge and delete. If some virtual hosts have caused a memory alarm, only their connections are
//! blocked ([`super::vhosts_causing_alarms`]). A disk alarm blocks only those that publish to that disk
//! ([`super::disk_alarm_scope`]). That first publish needs room like any other ([`super::disk_owner`]).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_journal::{MaintenanceReport, Space};
use holdfast_machines::ids::MemberId;
use holdfast_machines::tenant_memory_accounts::MemoryAccounts;
use holdfast_machines::time::{Duration, Instant};

use crate::api::alarm_types::Alarms;
use crate::cluster::Cluster;
use crate::cluster::network::Network;
use crate::cluster::network::loopback::ToSelf;
use crate::cluster::network::peer_message::PeerMessage;
use crate::cluster::network::peers::Peers;
use crate::cluster::replicas::worker_sharding::Hosts;
use crate::cluster::vhosts_causing_alarms::{BlockedVhosts, Causes};
use crate::cx::Cx;
use crate::cx::metrics::Metrics;
use crate::io::{Memory, Severity};

/// A memory alarm ends only when the memory in use is 1/20 below the watermark. Otherwise, it might begin and end many
/// times in a row.
const MEMORY_HYSTERESIS_PART: u64 = 20;

const FIND_CAUSES_EVERY: Duration = Duration::from_millis(500);
/// Without news of its causes, an alarm blocks everybody after this time.
const CAUSES_LAST: Duration = Duration::from_secs(3);
/// A queue may leave a full disk, or be deleted, while the alarm lasts.
const RECHECK_BLOCKED_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct ReportedCauses {
    causes: Causes,
    at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct AlarmState {
    /// How much memory this process uses and may use, from the last `Input::Memory`.
    pub(crate) memory: Memory,
    pub(crate) own: Alarms,
    /// The alarms of all members together.
    pub(crate) cluster: Alarms,
    /// Whether publishers to this member's transient queues must wait.
    pub(crate) transient_full: bool,
    /// When this member last logged that it refused to create an object for want of memory.
    pub(crate) refused_at: Option<Instant>,
    space: Option<Space>,
    /// See [`MaintenanceReport::collectable_bytes`].
    pub(crate) collectable_bytes: u64,
    /// Of this member too.
    causes: BTreeMap<MemberId, ReportedCauses>,
    /// Who has caused this member's present memory alarm.
    causing: BTreeSet<String>,
    find_causes_at: Instant,
    /// By the memory alarms in `cluster`.
    blocked: BlockedVhosts,
    /// The members with a disk alarm.
    full_disks: Vec<MemberId>,
    recheck_blocked_at: Instant,
}

impl AlarmState {
    /// The journal's last report on the disk. `None` before the first report.
    pub(crate) fn space(&self) -> Option<Space> {
        self.space
    }

    pub(crate) fn memory_seen(&mut self, memory: Memory, network: &mut Network, cx: &mut Cx) {
        self.memory = memory;
        let limit = match self.own.memory {
            true => memory.high_watermark_bytes - memory.high_watermark_bytes / MEMORY_HYSTERESIS_PART,
            false => memory.high_watermark_bytes,
        };
        let high = memory.high_watermark_bytes > 0 && memory.used_bytes > limit;
        if high != self.own.memory {
            let (used, high_watermark) = (memory.used_bytes >> 20, memory.high_watermark_bytes >> 20);
            let text = match high {
                true => format!(
                    "memory alarm: {used} MiB are in use, the high watermark is {high_watermark} MiB; publishers are \
                     blocked"
                ),
                false => format!("the memory alarm is over: {used} MiB are in use"),
            };
            cx.event(if high { Severity::Warning } else { Severity::Info }, text);
        }
        if high != self.own.memory {
            (self.causing, self.find_causes_at) = (BTreeSet::new(), cx.now);
        }
        self.own.memory = high;
        self.combine(network, cx);
    }

    /// Returns the reason if clients may not create queues, exchanges and other lasting objects now. The limit is
    /// halfway between the high watermark and the process's limit.
    pub(crate) fn memory_runs_out(&self) -> Option<String> {
        let Memory { used_bytes, high_watermark_bytes: watermark, limit_bytes: limit } = self.memory;
        let max = watermark + limit.saturating_sub(watermark) / 2;
        (watermark > 0 && limit > 0 && used_bytes > max).then(|| {
            let (used, limit) = (used_bytes >> 20, limit >> 20);
            format!(
                "this member has {used} of {limit} MiB of memory in use: delete unused queues or close unused \
                 connections"
            )
        })
    }

    /// Whether a memory alarm blocks the publishers of this virtual host.
    pub(crate) fn waits_for_memory(&self, vhost: &str) -> bool {
        self.cluster.memory && self.blocked.includes(vhost)
    }

    pub(crate) fn full_disks(&self) -> impl Iterator<Item = MemberId> {
        self.full_disks.iter().copied()
    }

    /// Whether this virtual host must wait while the member's transient queues are full.
    pub(crate) fn has_filled_transient(&self, vhost: &str, member: MemberId) -> bool {
        self.causes.get(&member).is_none_or(|told| told.causes.transient.includes(vhost))
    }

    pub(crate) fn wants_causes(&self, now: Instant) -> bool {
        (self.own.memory || self.transient_full) && now >= self.find_causes_at
    }

    /// Both ledgers have one owner for each virtual host.
    pub(crate) fn find_causes(
        &mut self,
        all: &MemoryAccounts,
        transient: &MemoryAccounts,
        network: &mut Network,
        cx: &mut Cx,
    ) {
        self.find_causes_at = cx.now + FIND_CAUSES_EVERY;
        let known = self.causing.len();
        let memory = BlockedVhosts::by_memory(all, self.memory, &mut self.causing);
        if self.causing.len() > known {
            let names = Vec::from_iter(&self.causing);
            cx.event(
                Severity::Warning,
                format!("the virtual hosts {names:?} have caused the memory alarm; see /api/holdfast/holdings"),
            );
        }
        let causes = Causes {
            memory: if self.memory_runs_out().is_some() { BlockedVhosts::All } else { memory },
            transient: BlockedVhosts::by_transient_queues(transient, cx.config.budgets.transient_bytes as u64),
        };
        for member in network.peers.iter().map(|(member, _)| member).collect::<Vec<_>>() {
            network.send(member, PeerMessage::AlarmCauses(causes.clone()), cx);
        }
        self.causes_reported(network.me(), causes, cx.now);
    }

    pub(crate) fn causes_reported(&mut self, by: MemberId, causes: Causes, at: Instant) {
        self.causes.insert(by, ReportedCauses { causes, at });
    }

    /// The alarms of this member, and of all members that are not suspected.
    pub(crate) fn of_members(&self, me: MemberId, peers: &Peers) -> impl Iterator<Item = (MemberId, Alarms)> {
        let peers = peers.iter().filter(|(_, peer)| !peer.suspected).map(|(member, peer)| (member, peer.alarms));
        peers.chain([(me, self.own)])
    }

    /// The members with a memory or disk alarm.
    pub(crate) fn alarmed_members(&self, me: MemberId, peers: &Peers) -> Vec<(MemberId, Alarms)> {
        self.of_members(me, peers).filter(|(_, alarms)| alarms.any()).collect()
    }

    /// Combines the alarms of all members. A publisher is unblocked when the last alarm that concerns it ends.
    pub(crate) fn combine(&mut self, network: &mut Network, cx: &mut Cx) {
        self.own.disk = self.space.is_some_and(|space| space.low);
        let full = self.transient_full;
        if std::mem::replace(&mut self.own.transient, full) != full {
            let (severity, text) = match full {
                true => (
                    Severity::Warning,
                    "exceed their memory budget, so their publishers are blocked: consume from these queues or delete \
                     them",
                ),
                false => (Severity::Info, "are within their memory budget again"),
            };
            cx.event(severity, format!("the transient queues of this member {text}"));
        }
        self.causes.retain(|_, told| cx.now.since(told.at) < CAUSES_LAST);
        let (mut all, mut blocked, mut full_disks) = (Alarms::default(), BlockedVhosts::NOBODY, Vec::new());
        for (member, alarms) in self.alarmed_members(network.me(), &network.peers) {
            all = all.and(alarms);
            full_disks.extend(alarms.disk.then_some(member));
            if alarms.memory {
                blocked = blocked.and(self.causes.get(&member).map_or(&BlockedVhosts::All, |told| &told.causes.memory));
            }
        }
        let is_due = all.disk && cx.now >= self.recheck_blocked_at;
        if self.cluster.any() && (self.blocked != blocked || self.full_disks != full_disks || is_due) {
            self.recheck_blocked_at = cx.now + RECHECK_BLOCKED_EVERY;
            network.send_to_self(ToSelf::AlarmsOver);
        }
        (self.cluster, self.blocked, self.full_disks) = (all, blocked, full_disks);
    }
}

impl Cluster {
    pub(crate) fn journal_maintenance(&mut self, maintenance: MaintenanceReport, cx: &mut Cx) {
        for finding in &maintenance.findings {
            cx.event(Severity::Error, format!("the journal is damaged: {finding}"));
        }
        if let Some(host) = self.replicas.hosts_mut() {
            host.handle_maintenance(&maintenance, cx.now);
        }
        if let Some(space) = maintenance.space {
            let low_before = self.alarms.space.is_some_and(|before| before.low);
            if space.low != low_before {
                let text = match space.low {
                    true => format!(
                        "the disk is nearly full: {} MiB are free; consume, purge or delete queues, or add {} MiB",
                        space.free_bytes >> 20,
                        space.missing_bytes().div_ceil(1 << 20)
                    ),
                    false => format!("the disk has enough space again: {} MiB are free", space.free_bytes >> 20),
                };
                cx.event(if space.low { Severity::Error } else { Severity::Info }, text);
            }
            self.alarms.space = Some(space);
            self.alarms.collectable_bytes = maintenance.collectable_bytes;
            self.alarms.combine(&mut self.network, cx);
            super::disk_owner::follow_reports(self);
        }
    }

    pub(crate) fn count_cluster(&self, metrics: &mut Metrics) {
        let alarms = &self.alarms;
        metrics.groups = self.replicas.hosts().map_or(0, |host| host.group_count() as u64);
        metrics.groups_leading = self.leaders.led_here().len() as u64;
        metrics.replicas_diverged = self.diverged.kept(&self.replicas).count() as u64;
        metrics.replicas_stuck = self.replicas.hosts().into_iter().flat_map(Hosts::stuck_replicas).count() as u64;
        metrics.queues_woken = self.replicas.hosts().map_or(0, Hosts::woken_count);
        metrics.write_us = self.replicas.hosts().map_or(0, |host| host.usual_write_time().as_micros() as u64);
        metrics.raft = self.replicas.hosts().map(Hosts::log_totals).unwrap_or_default();
        metrics.memory_high_watermark_bytes = alarms.memory.high_watermark_bytes;
        metrics.memory_alarm = alarms.own.memory;
        metrics.disk_alarm = alarms.own.disk;
        metrics.cluster_alarm = alarms.cluster.any();
    }
}
