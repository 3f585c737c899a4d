//! Decides when to expand a member's volume automatically (`storage.autoGrow`).
//!
//! A volume grows when it is nearly full, or too small to take over replicas from a member that is leaving the cluster.
//! Each broker reports how full its own volume is. Only the volume claims record the growth, so `storage.size` stays
//! what Git says.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::PersistentVolumeClaim, storage::v1::StorageClass};
use kube::{Api, api::ListParams};

use super::{
    broker_settings::disk_free_limit,
    observe::{MemberFacts, ObservedCluster},
    validate::invalid,
    volume_sizes::{GIB, Growth, present},
};
use crate::{
    api::v1alpha1::{AutoGrowSpec, MessageQueueCluster, Reason},
    broker_admin::SpaceShortage,
    formats::quantity::quantity_bytes,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker, elapsed},
};

/// A file system offers at least this share of its volume. A broker that reports less has not seen the last expansion.
const USABLE_SHARE: f64 = 0.9;
/// The kubelet enlarges a mounted file system within this time, if the driver can.
const RESIZED_WITHIN: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct AutoGrowth {
    /// By member, the size to request.
    pub sizes: BTreeMap<u32, String>,
    /// Why a volume that needs to grow does not.
    pub problem: Option<Blocker>,
    /// By pod, the bytes to which its volume can grow.
    limits: BTreeMap<String, f64>,
}

/// The storage classes of the cluster's volumes that are known to forbid expansion.
pub async fn fixed_classes(ctx: &Context, mqc: &MessageQueueCluster, observed: &ObservedCluster) -> BTreeSet<String> {
    let mut fixed = BTreeSet::new();
    if mqc.spec.storage.auto_grow.is_some() {
        let api = Api::<StorageClass>::all(ctx.client.clone());
        for name in BTreeSet::from_iter(observed.members.values().filter_map(class)) {
            if api.get(name).await.is_ok_and(|class| class.allow_volume_expansion != Some(true)) {
                fixed.insert(name.clone());
            }
        }
    }
    fixed
}

/// The size that a copy of the cluster needs: `storage.size`, or that of the largest volume if they grow automatically.
pub async fn grown_size(ctx: &Context, mqc: &MessageQueueCluster) -> Result<String, Error> {
    let (names, size) = (mqc.names(), mqc.spec.storage.size.clone());
    if mqc.spec.storage.auto_grow.is_none() {
        return Ok(size);
    }
    let api = Api::<PersistentVolumeClaim>::namespaced(ctx.client.clone(), &names.namespace);
    let claims = api.list(&ListParams::default().labels(&names.selector_string())).await;
    let claims = claims.doing(|| format!("cannot list the volume claims of {}", names.cluster))?;
    let sizes = claims.into_iter().filter_map(|claim| Some(claim.status?.capacity?.remove("storage")?.0));
    Ok(sizes.fold(size, |max, it| if quantity_bytes(&it) > quantity_bytes(&max) { it } else { max }))
}

/// Reports a volume that has grown, while its file system waits for a new pod.
pub fn awaited_restart(mqc: &MessageQueueCluster, observed: &ObservedCluster, now: Timestamp) -> Option<Blocker> {
    mqc.spec.storage.auto_grow.as_ref()?;
    let names = mqc.names();
    observed.members.iter().find_map(|(number, member)| {
        let Some(Growth::FileSystem { since }) = member.volume.as_ref()?.growth else { return None };
        let pod = member.pod.as_ref()?;
        let message = format!(
            "volume {} has grown, but its file system has not (FileSystemResizePending). Its driver may do that only when a pod starts: while all members are ready, run `kubectl delete pod -n {} {}`",
            names.volume(*number),
            names.namespace,
            pod.name
        );
        let is_overdue = since.max(pod.created).is_none_or(|since| elapsed(since, now) >= RESIZED_WITHIN);
        is_overdue.then_some(Blocker { reason: Reason::FileSystemResizePending, message })
    })
}

fn class(member: &MemberFacts) -> Option<&String> {
    member.volume.as_ref()?.class.as_ref()
}

/// The size of a volume that ends the shortage. It does not depend on the claim, so an old report adds no second step.
fn needed_bytes(shortage: &SpaceShortage) -> f64 {
    (shortage.volume_bytes as f64 + shortage.missing_bytes as f64) / USABLE_SHARE
}

impl AutoGrowth {
    fn can_end(&self, shortage: &SpaceShortage) -> bool {
        self.limits.get(&shortage.member).is_some_and(|limit| needed_bytes(shortage) <= *limit)
    }

    /// Says that a leaving member waits for volumes to grow, if that ends all shortages.
    pub fn awaited_expansion(&self, leaving: &str, shortages: &[SpaceShortage]) -> Option<Blocker> {
        let lacks = SpaceShortage::describe(shortages).filter(|_| shortages.iter().all(|it| self.can_end(it)))?;
        let message = format!("{leaving} leaves once storage.autoGrow has made space for its replicas: {lacks}");
        Some(Blocker { reason: Reason::Scaling, message })
    }

    /// `replaced` are the members that are moving to another storage class.
    pub fn of(
        mqc: &MessageQueueCluster,
        observed: &ObservedCluster,
        replaced: &BTreeSet<u32>,
        blockers: &mut Vec<Blocker>,
    ) -> Self {
        let mut growth = Self::default();
        let Some(spec) = &mqc.spec.storage.auto_grow else { return growth };
        let (limit, size) = (&spec.limit, &mqc.spec.storage.size);
        if quantity_bytes(limit) < quantity_bytes(size) {
            blockers
                .push(invalid(format!("storage.autoGrow.limit is {limit}: set it to storage.size ({size}) or more")));
            return growth;
        }
        // Only one member of a standby has data, but a promotion copies it to the others at once.
        let is_standby = mqc.spec.standby.is_some() && !observed.is_bootstrapped(&mqc.status_or_default());
        let largest = observed.members.values().filter_map(present).max_by(|a, b| a.0.total_cmp(&b.0));
        let shared = largest.filter(|(bytes, _)| is_standby && Some(*bytes) <= quantity_bytes(limit));
        let mut fixed = None;
        for (number, member) in observed.members.iter().filter(|(number, _)| !replaced.contains(number)) {
            if let Some(class) = class(member).filter(|class| observed.fixed_classes.contains(*class)) {
                fixed = Some(class);
                continue;
            }
            let pod = mqc.names().pod(*number);
            if member.volume.as_ref().is_some_and(|volume| !matches!(volume.growth, Some(Growth::Failed(_)))) {
                growth.limits.extend(quantity_bytes(limit).map(|bytes| (pod.clone(), bytes)));
            }
            let mut shortages = observed.leaving.moves.iter().flat_map(|moves| &moves.shortages);
            let needed = shortages.find(|it| it.member == pod && growth.can_end(it)).map_or(0.0, needed_bytes);
            match next_size(spec, disk_free_limit(&mqc.spec), needed, &mqc.names().volume(*number), member) {
                Some(Ok(size)) => drop(growth.sizes.insert(*number, size)),
                Some(Err(problem)) => growth.problem = growth.problem.or(Some(problem)),
                None => {
                    let volume = member.volume.as_ref().filter(|volume| volume.bound);
                    let requested = volume.and_then(|volume| quantity_bytes(volume.requested.as_ref()?));
                    let larger = shared.as_ref().filter(|(bytes, _)| requested.is_some_and(|it| it < *bytes));
                    growth.sizes.extend(larger.map(|(_, size)| (*number, size.clone())));
                }
            }
        }
        blockers.extend(fixed.map(|class| Blocker {
            reason: Reason::StorageGrowthRefused,
            message: format!(
                "storage.autoGrow has no effect, since storage class '{class}' does not allow volume expansion: set allowVolumeExpansion on the class, change storage.storageClassName, or remove storage.autoGrow"
            ),
        }));
        growth
    }
}

/// None if the volume has free space, is growing, or its usage is unknown. `needed` is the size that moves ask for.
fn next_size(
    spec: &AutoGrowSpec,
    alarm: u64,
    needed: f64,
    claim: &str,
    member: &MemberFacts,
) -> Option<Result<String, Blocker>> {
    let (volume, health) = (member.volume.as_ref()?, member.health()?);
    let (capacity, limit) = (quantity_bytes(volume.capacity.as_ref()?)?, quantity_bytes(&spec.limit)?);
    let used = health.disk_bytes_used as f64;
    let total = (used + health.disk_bytes_free as f64).max(capacity * USABLE_SHARE);
    if needed <= capacity && used * 100.0 <= (total - alarm as f64).max(0.0) * f64::from(spec.threshold_percent) {
        return None;
    }
    let problem =
        |reason, why: String| Some(Err(Blocker { reason, message: format!("volume {claim} is nearly full, {why}") }));
    if let Some(Growth::Failed(why)) = &volume.growth {
        return problem(Reason::StorageGrowthRefused, format!("and its expansion fails: {why}. Kubernetes retries it"));
    }
    if volume.growth.is_some() || quantity_bytes(volume.requested.as_ref()?)? > capacity {
        return None;
    }
    if capacity >= limit {
        let why = format!("and has reached storage.autoGrow.limit ({}): raise it, or consume messages", spec.limit);
        return problem(Reason::StorageLimitReached, why);
    }
    let step = match spec.step.strip_suffix('%') {
        Some(percent) => capacity * percent.parse::<f64>().ok()? / 100.0,
        None => quantity_bytes(&spec.step)?,
    };
    let gib = ((capacity + step).max(needed) / GIB).ceil();
    Some(Ok(if gib * GIB < limit { format!("{gib}Gi") } else { spec.limit.clone() }))
}
