//! Names the queues, groups and clients that are in trouble. See docs/findings.md.
//!
//! Every few seconds a member takes the stats of its replicas and clients, and `rules` turns them into findings.
//! Followers do so too, so a new leader knows at once what the old one knew. Nothing is stored or replicated.
//!
//! | file | holds |
//! |---|---|
//! | `watch_queues`, `watch_readers`, `watch_space`, `watch_clients`, `watch_members` | the stats, and their recent past |
//! | `trend` | how a number has changed, and when it reaches its limit |
//! | `rules` | the pure function from stats to findings |
//! | `collector` | the findings of one look, within limits |
//! | `settings` | what users mute, and the limits that they set |
//! | `next_steps`, `wording` | commands for the shell; numbers as text |
//! | `merge` | one list from those of all members |

mod collector;
pub(crate) mod merge;
pub(crate) mod next_steps;
mod rules;
pub(crate) mod settings;
mod trend;
mod watch_clients;
mod watch_members;
mod watch_queues;
mod watch_readers;
mod watch_space;
mod wording;

use std::collections::BTreeMap;

use holdfast_machines::ids::{MemberId, RaftGroupId};
use holdfast_machines::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::member::Member;
use crate::stats::{Finding, FindingKind, FindingObject};
use collector::{Collector, Found};
use settings::CurrentSettings;
use trend::LOOK_EVERY;

/// A member exports at most this many findings as metrics.
const MAX_SERIES: usize = 100;
/// A trend that pauses for less than this has not ended.
const TRENDS_LINGER: Duration = Duration::from_secs(20);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: FindingKind,
    object: FindingObject,
    stream: Option<String>,
}

struct Open {
    found: Found,
    first_seen: Instant,
    last_seen: Instant,
}

#[derive(Default)]
pub(crate) struct Findings {
    next_look: Instant,
    settings: CurrentSettings,
    queues: watch_queues::QueueWatch,
    space: watch_space::SpaceWatch,
    rebalances: watch_readers::RebalanceWatch,
    clients: watch_clients::ClientWatch,
    open: BTreeMap<Key, Open>,
}

/// How long the rules must find something before it is listed.
fn delay(kind: FindingKind) -> Duration {
    Duration::from_secs(match kind {
        FindingKind::NoLeader => 10,
        FindingKind::PublishersSlowed | FindingKind::HeavyReader | FindingKind::GroupRebalancing => 30,
        _ => 0,
    })
}

fn is_trend(kind: FindingKind) -> bool {
    use FindingKind::*;
    matches!(kind, DiskFilling | QuotaFilling | QueueFilling | RetentionRisk | RetentionLoss | FallingBehind)
        || matches!(kind, ProducerLeak | ConnectionLeak | ChannelLeak | QueueLeak | ConnectionChurn | GroupRebalancing)
}

/// An isolated member would report all others, so these kinds stay with the member that has found them.
fn is_about_others(kind: FindingKind) -> bool {
    matches!(kind, FindingKind::QuorumLost | FindingKind::MemberUnreachable)
}

/// The member that reports on a group instead of this one.
fn other_leader(group: RaftGroupId, cluster: &Cluster) -> Option<MemberId> {
    cluster.replicas.hosts()?.leader(group).filter(|leader| *leader != cluster.me())
}

impl Findings {
    pub(crate) fn group_applied(&mut self, group: RaftGroupId) {
        self.queues.changed.insert(group);
    }

    fn update(&mut self, all: Vec<Found>, now: Instant, wall_ms: u64) {
        for mut found in all {
            let key =
                Key { kind: found.kind, object: found.finding.object.clone(), stream: found.finding.stream.clone() };
            let before = self.open.get(&key);
            let first_seen = before.map_or(now, |it| it.first_seen);
            found.finding.since_ms = before.map_or(wall_ms, |it| it.found.finding.since_ms);
            self.open.insert(key, Open { found, first_seen, last_seen: now });
        }
        self.open
            .retain(|key, it| it.last_seen == now || (is_trend(key.kind) && now.since(it.last_seen) < TRENDS_LINGER));
    }

    fn listed(&self) -> impl Iterator<Item = &Found> {
        let has_lasted = |it: &&Open| it.last_seen.since(it.first_seen) >= delay(it.found.kind);
        self.open.values().filter(has_lasted).map(|it| &it.found)
    }

    /// What this member reports to any that asks.
    pub(crate) fn of_this_member(&self, cluster: &Cluster) -> impl Iterator<Item = Finding> {
        self.listed().filter(|it| !is_about_others(it.kind)).map(|it| Finding {
            in_place_of: it.group.and_then(|group| other_leader(group, cluster)),
            ..it.finding.clone()
        })
    }

    pub(crate) fn of_other_members(&self) -> impl Iterator<Item = Finding> {
        self.listed().filter(|it| is_about_others(it.kind)).map(|it| it.finding.clone())
    }
}

impl Member {
    pub(crate) fn tick_findings(&mut self) {
        // Drops count from the first look of a member that is ready.
        if self.cx.now >= self.findings.next_look
            || self.findings.queues.was_ready != self.cluster.readiness.was_ready()
        {
            self.look_for_findings();
        }
    }

    /// Ticks call it. It is public so that its cost can be measured.
    pub fn look_for_findings(&mut self) {
        let now = self.cx.now;
        self.findings.next_look = now + LOOK_EVERY;
        let Self { findings, cluster, leaders, clients, kafka, cx, .. } = self;
        let Some(meta) = cluster.metadata() else { return };
        findings.queues.sample(leaders, kafka, cluster, cx);
        findings.clients.sample(clients, meta, cx);
        let mut out = Collector::new(findings.settings.follow(meta));
        out.has_archive = cx.config.archive.as_ref().is_some_and(|archive| archive.continuous);
        findings.queues.judge(leaders, cluster, cx, &mut out);
        findings.space.judge(&findings.queues, &clients.publishers.quotas, cluster, &mut out);
        findings.rebalances.judge(kafka, &mut out);
        findings.clients.judge(clients, findings.queues.published_per_s(), cluster, cx, &mut out);
        watch_members::judge(&findings.queues, clients, cluster, &mut out);
        let found = out.finish();
        findings.update(found, now, cx.wall_ms);
    }

    /// For the metrics: the worst findings of this member and of the queues that it leads, without the muted ones.
    pub fn own_findings(&self) -> Vec<Finding> {
        let is_own = |group| group == self.cluster.local.transient_group() || self.cluster.leaders.leads(group);
        let own = self.findings.listed().filter(|it| !it.finding.is_muted && it.group.is_none_or(is_own));
        merge::worst(merge::merged(own.map(|it| it.finding.clone()).collect(), |_| false), MAX_SERIES)
    }
}
