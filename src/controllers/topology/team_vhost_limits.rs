//! Applies the limits that a cluster's `spec.topology` sets on the virtual hosts of teams (other namespaces that use
//! the cluster).
//!
//! A `Vhost` resource sets these limits when it is declared. This step covers the virtual hosts without such a
//! resource, and removes limits that the spec no longer has.

use std::collections::BTreeSet;

use kube::Api;
use serde_json::{Value, json};

use super::{
    Pass,
    compact_resource::{ClusterName, Stage},
    kinds::{Key, Listed, Listing, Request, limits_conversion, path},
    management_client::{Cluster, Listings},
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, TeamSpec, topology::VhostLimits},
    reconciler::{Context, Error},
};

/// The global parameter that lists the virtual hosts whose limits come from the spec. Those of others are left alone.
const RECORD: &str = "holdfast-team-limits";

pub(super) fn teams(cluster: &Cluster) -> impl Iterator<Item = &TeamSpec> {
    cluster.object.spec.topology.iter().flat_map(|topology| &topology.namespaces)
}

/// Those of the first team that has the virtual host and limits. `listed` must have the virtual hosts.
pub(super) fn of<'a>(cluster: &'a Cluster, vhost: &str, listed: &Listed) -> Option<&'a VhostLimits> {
    teams(cluster)
        .filter(|team| team.limits.is_some() && team.vhosts.iter().any(|it| it == vhost))
        .find(|team| cluster.selected.refusal(&team.name, vhost, listed).is_none())?
        .limits
        .as_ref()
}

/// Such a cluster needs passes even without objects. So does one that cannot be read now.
pub(super) async fn may_exist(ctx: &Context, ClusterName { namespace, name }: &ClusterName) -> bool {
    match Api::<MessageQueueCluster>::namespaced(ctx.client.clone(), namespace).get_opt(name).await {
        Ok(found) => found.is_some_and(|cluster| cluster.spec.has_team_limits()),
        Err(kube::Error::Api(status)) => status.code >= 429,
        Err(error) => !matches!(error, kube::Error::BuildRequest(_)),
    }
}

pub(super) async fn reconcile(pass: &Pass<'_>, cluster: &Cluster, listings: &mut Listings) -> Result<(), Error> {
    if cluster.machine_version < limits_conversion::WITH_QUOTAS || teams(cluster).next().is_none() {
        return Ok(());
    }
    let parameters: Vec<Value> = cluster.get_json(pass.ctx, "/api/global-parameters").await?;
    let record = parameters.iter().find(|it| it["name"] == RECORD).and_then(|it| it["value"].as_array());
    let recorded: BTreeSet<&str> = record.into_iter().flatten().filter_map(Value::as_str).collect();
    if recorded.is_empty() && !cluster.object.spec.has_team_limits() {
        return Ok(());
    }
    listings.read(pass.ctx, cluster, BTreeSet::from([Listing::Vhosts, Listing::VhostLimits])).await?;
    let listed = &listings.listed;
    let exists = |vhost: &&str| listed.row(&Key::of_vhost(vhost)).is_some();
    let mut objects = pass.of_stage(Stage::Vhosts);
    objects.retain(|it| cluster.team_of(it).is_none() && !it.is_deleting());
    let of_administrators: BTreeSet<Key> = objects.iter().map(|it| it.broker_object.key("")).collect();

    // A team that is no longer listed keeps its users, and so its limits too.
    let mut limited: BTreeSet<&str> = recorded.iter().copied().filter(exists).collect();
    let mut requests = Vec::new();
    for vhost in teams(cluster).flat_map(|team| &team.vhosts).map(String::as_str).filter(exists) {
        let wanted = of(cluster, vhost, listed);
        let was_limited = limited.remove(vhost);
        limited.extend(wanted.map(|_| vhost));
        // The brokers would reject the request, and the other virtual hosts would not get theirs.
        let too_new = wanted.and_then(|it| limits_conversion::unsupported_rate(&it.rates, cluster.machine_version));
        if (wanted.is_some() || was_limited) && too_new.is_none() && !of_administrators.contains(&Key::of_vhost(vhost))
        {
            requests.extend(limits_conversion::request_for_vhost(
                vhost,
                &limits_conversion::of_vhost(None, wanted),
                listed,
            ));
        }
    }
    if limited != recorded {
        requests.push(Request::put(path(&["global-parameters", RECORD]), json!({ "value": limited })));
    }
    for request in &requests {
        listings.invalidate();
        cluster.send(pass.ctx, request, None).await?;
    }
    Ok(())
}
