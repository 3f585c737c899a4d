//! Computes the status condition `LinkRunning`, which says whether the brokers are running the shovel or federation
//! links of a `Shovel` or `Federation` resource.

use serde::Deserialize;

use super::{
    Pass, SOON,
    kinds::{Key, Listing},
    management_client::Cluster,
};
use crate::{
    api::v1alpha1::Reason,
    reconciler::conditions::{ConditionState, ConditionStatus},
};

const PATH: &str = "/api/links?columns=vhost,name,kind,resource,state,error,advice";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Link {
    vhost: String,
    /// That of the shovel or the upstream.
    name: String,
    kind: String,
    /// The federated exchange or queue.
    resource: Option<String>,
    state: String,
    error: Option<String>,
    advice: Option<String>,
}

/// All links of a cluster, or why they are not known.
pub(super) struct LinkStates(Result<Vec<Link>, String>);

impl LinkStates {
    pub async fn read(pass: &Pass<'_>, cluster: &Cluster) -> Self {
        Self(cluster.get_json(pass.ctx, PATH).await.map_err(|error| error.to_string()))
    }

    /// An upstream has a link for each federated exchange and queue. One that is failing decides.
    pub fn verdict(&self, pass: &Pass, key: &Key) -> ConditionState {
        let unknown = |message: &str| ConditionState::new(ConditionStatus::Unknown, Reason::LinkStateUnknown, message);
        let links = match &self.0 {
            Ok(links) => links,
            Err(error) => return unknown(&format!("cannot read the state of links: {error}")),
        };
        let is_shovel = key.listing == Listing::Shovels;
        let own = links.iter().filter(|link| {
            key.vhost.as_ref() == Some(&link.vhost) && link.name == key.name() && (link.kind == "shovel") == is_shovel
        });
        let Some(link) = own.min_by_key(|link| (link.state == "running", link.state == "starting", &link.resource))
        else {
            let unused = "no policy federates an exchange or queue with this upstream";
            return match is_shovel {
                true => unknown("the cluster does not report the shovel yet"),
                false => ConditionState::new(ConditionStatus::False, Reason::NoLinks, unused),
            };
        };
        let reason = match link.state.as_str() {
            "running" => {
                return ConditionState::new(ConditionStatus::True, Reason::Running, format!("{key} is running"));
            }
            "starting" if link.error.is_none() => {
                pass.next_within(SOON);
                return unknown("the link is starting");
            }
            "blocked" => Reason::LinkBlocked,
            "paused" => Reason::Paused,
            _ => Reason::LinkDown,
        };
        let of = link.resource.as_ref().map(|name| format!(" of {} {name:?}", link.kind)).unwrap_or_default();
        let words = [Some(format!("the link{of} moves no messages")), link.error.clone(), link.advice.clone()];
        ConditionState::new(ConditionStatus::False, reason, words.into_iter().flatten().collect::<Vec<_>>().join(": "))
    }
}
