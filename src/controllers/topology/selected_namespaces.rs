//! Finds the namespaces whose labels allow them to declare queues, users and the like in a cluster
//! (`spec.topology.selectedNamespaces`).
//!
//! For one reconcile, they are treated like the team namespaces that the spec lists by name.
//!
//! Whoever creates such a namespace chooses its name, and so that of its virtual host. So the team has the virtual
//! host only if that has the team's tag, which it gets when the team creates it.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt, api::ListParams, core::Selector};

use super::{
    kinds::{Key, Listed},
    ownership_rules::team_tag,
};
use crate::{
    api::v1alpha1::{MessageQueueCluster, TeamSpec},
    reconciler::{Context, Error, ErrorContext},
};

#[derive(Default)]
pub(super) struct SelectedTeams {
    teams: BTreeSet<String>,
    /// Why it is unknown which namespaces are selected. Nothing is then taken from any of them.
    pub unknown: Option<String>,
}

impl SelectedTeams {
    /// Adds the selected teams to this copy of the cluster's spec.
    pub async fn add_to(ctx: &Context, cluster: &mut MessageQueueCluster) -> Result<Self, Error> {
        let own = cluster.namespace_or_default();
        let Some(topology) = &mut cluster.spec.topology else { return Ok(Self::default()) };
        let Some(spec) = &topology.selected_namespaces else { return Ok(Self::default()) };
        let unknown = |why: String| {
            let unknown = Some(format!("the cluster's spec.topology.selectedNamespaces has no effect: {why}"));
            Ok(Self { unknown, ..Self::default() })
        };
        let params = match Selector::try_from(spec.selector.clone()) {
            Ok(selector) => ListParams::default().labels_from(&selector),
            Err(error) => return unknown(format!("{error}. Correct its selector")),
        };
        let found = match Api::<Namespace>::all(ctx.client.clone()).list_metadata(&params).await {
            Err(kube::Error::Api(status)) if status.code == 403 => {
                return unknown("the operator may not list namespaces. Set the chart's rbac.namespaces to true".into());
            }
            Err(kube::Error::Api(status)) if status.code == 400 => {
                return unknown(format!("{}. Correct its selector", status.message));
            }
            found => found.doing(|| "cannot list the selected namespaces".to_owned())?,
        };
        let listed: BTreeSet<&String> = topology.namespaces.iter().map(|team| &team.name).chain([&own]).collect();
        let given: BTreeSet<&String> = topology.namespaces.iter().flat_map(|team| &team.vhosts).collect();
        let team = |name: String| {
            let vhost = Some(format!("{}{name}", spec.vhost_prefix)).filter(|vhost| !given.contains(vhost));
            TeamSpec { name, vhosts: Vec::from_iter(vhost), limits: spec.limits.clone() }
        };
        let teams: BTreeSet<String> = found.iter().map(|it| it.name_any()).filter(|it| !listed.contains(it)).collect();
        let added = Vec::from_iter(teams.iter().cloned().map(team));
        topology.namespaces.extend(added);
        Ok(Self { teams, unknown: None })
    }

    pub fn has(&self, namespace: &str) -> bool {
        self.teams.contains(namespace)
    }

    /// Why a selected namespace may not use a virtual host that exists. `listed` must have the virtual hosts.
    pub fn refusal(&self, namespace: &str, vhost: &str, listed: &Listed) -> Option<String> {
        let row = self.has(namespace).then(|| listed.row(&Key::of_vhost(vhost)))??;
        let mark = team_tag(namespace);
        (!row["tags"].as_array().is_some_and(|tags| tags.iter().any(|tag| *tag == *mark))).then(|| {
            format!(
                "virtual host {vhost:?} exists, and does not belong to this namespace: use a namespace with another name, or have an administrator give it the tag {mark}"
            )
        })
    }
}
