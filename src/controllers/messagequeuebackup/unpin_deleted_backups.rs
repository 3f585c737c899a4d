//! Tells the brokers to release files that they still keep for a backup that no longer exists. Such files remain if a
//! backup is deleted while no operator runs.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use kube::{Api, ResourceExt, api::ListParams};
use uuid::Uuid;

use super::plan::HOLD;
use crate::{
    api::v1alpha1::{MessageQueueBackup, MessageQueueCluster},
    broker_admin::Endpoint,
    reconciler::{Context, elapsed},
};

/// Time between two checks of a cluster's holds.
const POLL_INTERVAL: Duration = HOLD;

/// Releases the holds of deleted backups. Brokers that do not answer are asked again at the next check.
pub async fn release(ctx: &Context, mqc: &MessageQueueCluster, endpoints: &[&Endpoint], now: Timestamp) {
    let is_due = ctx.with_cluster_state(&mqc.uid().unwrap_or_default(), |memory| {
        let is_due = memory.holds_seen.is_none_or(|seen| elapsed(seen, now) >= POLL_INTERVAL);
        memory.holds_seen = if is_due { Some(now) } else { memory.holds_seen };
        is_due
    });
    if !is_due {
        return;
    }
    // The holds are read before the backups. So the list of backups contains every backup that still needs its hold.
    let answers = join_all(endpoints.iter().map(|endpoint| ctx.brokers.holds(endpoint))).await;
    let held = endpoints
        .iter()
        .zip(answers)
        .flat_map(|(endpoint, ids)| ids.unwrap_or_default().into_iter().map(move |id| (endpoint, id)));
    let held: Vec<(&&Endpoint, String)> = held.filter(|(_, id)| backup_of(id).is_some()).collect();
    if held.is_empty() {
        return;
    }
    let backups = Api::<MessageQueueBackup>::namespaced(ctx.client.clone(), &mqc.namespace_or_default());
    let there: BTreeSet<String> = match backups.list_metadata(&ListParams::default()).await {
        Ok(found) => found.iter().filter_map(ResourceExt::uid).collect(),
        Err(error) => {
            let (namespace, cluster) = (mqc.namespace_or_default(), mqc.name_any());
            return tracing::info!(namespace, cluster, %error, "cannot list backups to find orphaned holds");
        }
    };
    for (endpoint, id) in held.iter().filter(|(_, id)| backup_of(id).is_some_and(|uid| !there.contains(uid))) {
        let (namespace, cluster, member) = (mqc.namespace_or_default(), mqc.name_any(), &endpoint.member);
        match ctx.brokers.release_hold(endpoint, id).await {
            Ok(()) => tracing::info!(namespace, cluster, member, barrier = id, "released the hold of a deleted backup"),
            Err(error) => tracing::info!(
                namespace, cluster, member, barrier = id, %error,
                "cannot release the hold of a deleted backup; trying again at the next check"
            ),
        }
    }
}

/// The UID of the backup that the barrier was taken for; None if a person took it.
fn backup_of(id: &str) -> Option<&str> {
    let (uid, attempt) = id.rsplit_once('-')?;
    (attempt.parse::<u32>().is_ok() && Uuid::parse_str(uid).is_ok()).then_some(uid)
}
