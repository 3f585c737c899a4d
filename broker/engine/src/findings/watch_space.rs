//! Finds out how fast backlogs fill this member's volume, and the storage quotas.

use std::collections::BTreeMap;

use holdfast_machines::meta::MetaMachine;

use super::collector::{Collector, Object};
use super::rules::space::{Backlog, QuotaStats, VolumeStats};
use super::rules::{Stats, judge};
use super::trend::{Filling, HALF_S, History};
use super::watch_queues::QueueWatch;
use crate::clients::quotas::Quotas;
use crate::cluster::Cluster;
use crate::stats::{FindingKind, FindingObject};

#[derive(Default)]
pub(super) struct SpaceWatch {
    /// What each virtual host with a quota stores.
    stored: BTreeMap<String, History>,
    /// What was last named as filling the volume.
    named: Vec<FindingObject>,
}

fn largest_in<'a>(vhost: &str, quotas: &Quotas, meta: &'a MetaMachine) -> Option<(Object<'a>, u64)> {
    let mut sizes: BTreeMap<Object<'a>, u64> = BTreeMap::new();
    for queue in meta.vhost(vhost)?.queues.values() {
        *sizes.entry(Object::of_queue(meta.queue(*queue)?)).or_default() += quotas.stored_bytes_of(*queue);
    }
    sizes.into_iter().max_by_key(|(_, bytes)| *bytes)
}

impl SpaceWatch {
    pub(super) fn judge(&mut self, queues: &QueueWatch, quotas: &Quotas, cluster: &Cluster, out: &mut Collector<'_>) {
        let Some(meta) = cluster.metadata() else { return };
        self.judge_volume(queues, meta, cluster, out);
        let mut before = std::mem::take(&mut self.stored);
        for quota in quotas.storage_uses() {
            let vhost = quota.tenant.name();
            let mut stored = before.remove(vhost).unwrap_or(History::new(quota.used));
            stored.push(quota.used);
            let filling = Filling { used: stored.trend(), free: quota.limit.saturating_sub(quota.used) };
            let largest =
                (filling.free == 0 || filling.used.grows()).then(|| largest_in(vhost, quotas, meta)).flatten();
            judge(&Stats::Quota(QuotaStats { vhost, filling, largest }), out);
            self.stored.insert(vhost.to_owned(), stored);
        }
    }

    fn judge_volume(&mut self, queues: &QueueWatch, meta: &MetaMachine, cluster: &Cluster, out: &mut Collector<'_>) {
        let Some(space) = cluster.alarms.space() else { return };
        let on_disk = || queues.watched.iter().filter(|(_, it)| it.group != cluster.local.transient_group());
        let is_half_full = space.low || space.free_bytes < space.total_bytes / 2;
        if !is_half_full && !on_disk().any(|(_, it)| it.bytes.trend().recent_growth() > 0) {
            return;
        }
        let has_tenants = meta.user_vhosts().filter(|(_, vhost)| !vhost.queues.is_empty()).nth(1).is_some();
        let mut backlogs: BTreeMap<Object<'_>, Backlog<'_>> = BTreeMap::new();
        for (queue, it) in on_disk() {
            let Some(object) = meta.queue(*queue).map(Object::of_queue) else { continue };
            let is_object =
                |it: &FindingObject| (it.type_, &*it.vhost, &*it.name) == (object.type_, object.vhost, object.name);
            let sum = backlogs.entry(object).or_insert_with(|| Backlog {
                object,
                was_named: self.named.iter().any(is_object),
                stuck_consumer: it.idlest.filter(|idle| idle.idle_s >= HALF_S / 2).map(|idle| idle.session),
                tenant: has_tenants.then(|| meta.vhost_limits(object.vhost)),
                ..Backlog::default()
            });
            (sum.bytes, sum.headroom) = (sum.bytes.plus(it.bytes.trend()), sum.headroom.saturating_add(it.headroom));
            sum.consumed_bytes += if meta.topic_settings(*queue).compacts() { 0 } else { it.consumed_bytes() };
        }
        let stats = VolumeStats {
            member: &cluster.member_view().name_or_number(cluster.me()),
            total_bytes: space.total_bytes,
            free_bytes: space.free_bytes.saturating_sub(space.limit_bytes),
            has_alarm: space.low,
            backlogs: &backlogs.into_values().collect::<Vec<_>>(),
        };
        judge(&Stats::Volume(stats), out);
        self.named = out.objects_of(FindingKind::DiskFilling).cloned().collect();
    }
}
