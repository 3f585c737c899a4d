//! The links that the metadata ask for, on whichever member they run.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_queue::meta::{Author, Component, LinkParameter, MetaMachine, Pause};
use holdfast_shovel::parameters;
use holdfast_shovel::plan::{LinkKind, LinkName, Plan};
use holdfast_shovel::status::Trouble;
use holdfast_shovel::uri::Uri;

use crate::shovels::federated;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) plan: Result<Plan, Trouble>,
    pub(crate) author: Author,
    pub(crate) paused: Option<Pause>,
    /// That of the parameter.
    pub(crate) revision: u64,
}

#[derive(Default)]
pub(super) struct Definitions {
    pub(super) links: BTreeMap<LinkName, Definition>,
    /// The virtual hosts that ask for more federation links than `links` has.
    pub(super) crowded: BTreeSet<String>,
    /// The index of the metadata from which they were read.
    index: u64,
}

impl Definitions {
    /// Reads the metadata, unless they still have the same index. Only a shovel that has changed is parsed again.
    pub(super) fn read(&mut self, meta: &MetaMachine, index: u64) {
        if std::mem::replace(&mut self.index, index) == index {
            return;
        }
        let mut known = std::mem::take(&mut self.links);
        self.crowded.clear();
        if meta.link_parameters().next().is_none() {
            return;
        }
        let shovels = meta.link_parameters().filter(|(_, component, ..)| *component == Component::Shovel);
        let shovels = shovels.map(|(vhost, _, name, parameter)| {
            let name = LinkName { vhost: vhost.to_owned(), name: name.to_owned(), kind: LinkKind::Shovel };
            let LinkParameter { json, author, paused, revision } = parameter;
            let same = known.remove(&name).filter(|known| known.revision == *revision);
            let plan = same.map_or_else(|| plan_of_shovel(json), |same| same.plan);
            (name, Definition { plan, author: author.clone(), paused: *paused, revision: *revision })
        });
        self.links = shovels.chain(federated::links(meta, &mut self.crowded)).collect();
    }
}

fn plan_of_shovel(json: &str) -> Result<Plan, Trouble> {
    parameters::shovel(json).map(|shovel| Plan::Shovel(Box::new(shovel))).map_err(|invalid| Trouble {
        cause: format!("the shovel's parameter cannot be used: {invalid}"),
        advice: "set the parameter again".into(),
    })
}

/// The URI of a virtual host of this cluster.
fn local_uri(vhost: &str) -> Uri {
    Uri { vhost: Some(vhost.to_owned()), ..Uri::default() }
}

/// The first URIs of a link's source and destination, as text without passwords.
pub(super) fn shown_uris(name: &LinkName, plan: &Plan) -> (String, String) {
    let first = |uris: &[Uri]| uris.first().map(Uri::to_string).unwrap_or_default();
    match plan {
        Plan::Shovel(shovel) => (first(&shovel.source.uris), first(&shovel.destination.uris)),
        Plan::Federation(upstream) => (first(&upstream.uris), local_uri(&name.vhost).to_string()),
    }
}

pub(super) fn without_passwords(mut plan: Plan) -> Plan {
    let lists = match &mut plan {
        Plan::Shovel(shovel) => vec![&mut shovel.source.uris, &mut shovel.destination.uris],
        Plan::Federation(upstream) => vec![&mut upstream.uris],
    };
    lists.into_iter().flatten().for_each(|uri| uri.password = None);
    plan
}
