//! Keeps limits that need more disk space from a member whose volume has not grown to `storage.size` yet. There they
//! could block all publishers.

use holdfast_admin::{LIVE_SETTINGS_FILE, LiveLimits, LiveSettings};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;

use super::{
    observe::{MemberFacts, ObservedCluster},
    validate::ValidatedCluster,
    volume_sizes::Growth,
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Reason},
    formats::quantity::quantity_bytes,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
};

/// The capacity of the member's volume, if that is less than `size`.
fn short_capacity(member: &MemberFacts, size: &str) -> Option<f64> {
    let capacity = quantity_bytes(member.volume.as_ref()?.capacity.as_deref()?)?;
    (capacity < quantity_bytes(size)?).then_some(capacity)
}

/// Sets [`MemberFacts::limits_before_growth`].
pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &mut ObservedCluster,
) -> Result<(), Error> {
    let names = mqc.names();
    for (number, member) in &mut observed.members {
        if !member.has_config || short_capacity(member, &mqc.spec.storage.size).is_none() {
            continue;
        }
        let (api, name) = (Api::<ConfigMap>::namespaced(ctx.client.clone(), &names.namespace), names.member(*number));
        let config = api.get_opt(&name).await.doing(|| format!("cannot read ConfigMap {name}"))?;
        let file = config.and_then(|config| config.data?.remove(LIVE_SETTINGS_FILE));
        let settings = file.and_then(|file| serde_json::from_str::<LiveSettings>(&file).ok());
        member.limits_before_growth = settings.map(|settings| settings.limits);
    }
    Ok(())
}

/// The member's live limits. A higher `diskFreeLimit` waits until its volume has grown.
pub(super) fn live_limits(cluster: &ValidatedCluster, member: Option<&MemberFacts>) -> LiveLimits {
    let (settings, wanted) = (&cluster.template.settings, cluster.template.settings.live_limits());
    let needed = |limits: &LiveLimits| settings.min_volume_bytes(limits.disk_free_limit_bytes);
    match member.and_then(|member| member.limits_before_growth).filter(|before| needed(before) < needed(&wanted)) {
        Some(before) => LiveLimits { disk_free_limit_bytes: before.disk_free_limit_bytes, ..wanted },
        None => wanted,
    }
}

/// Says that `diskFreeLimit` is not in effect on some member.
pub fn waiting(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Option<Blocker> {
    let waits = |member: &MemberFacts| live_limits(cluster, Some(member)) != cluster.template.settings.live_limits();
    let (number, _) = observed.members.iter().find(|(_, member)| waits(member))?;
    let (volume, size) = (cluster.names.volume(*number), &cluster.storage_size.0);
    let message = format!("limits.diskFreeLimit waits until volume {volume} has {size}");
    Some(Blocker { reason: Reason::ApplyingSettings, message })
}

/// For the limits that a broker reads only at its start: `journalSegmentMib`, and all of an older broker.
pub fn blocks_restart(cluster: &ValidatedCluster, observed: &ObservedCluster, number: u32) -> Option<Blocker> {
    let member = observed.members.get(&number)?;
    // Some drivers enlarge the file system only when a pod starts.
    let grows_at_start = matches!(member.volume.as_ref()?.growth, Some(Growth::FileSystem { .. }));
    let capacity = short_capacity(member, &cluster.storage_size.0).filter(|_| !grows_at_start)?;
    let limits = live_limits(cluster, Some(member).filter(|_| cluster.live.is_supported));
    (cluster.template.settings.min_volume_bytes(limits.disk_free_limit_bytes) as f64 >= capacity).then(|| {
        let (pod, volume, size) = (cluster.names.pod(number), cluster.names.volume(number), &cluster.storage_size.0);
        let message =
            format!("{pod} stays until volume {volume} has {size}, since the new limits would block publishers");
        Blocker { reason: Reason::RemovalHeld, message }
    })
}
