//! Reads the definitions of all shovels and federation links from the cluster's metadata, including those that run on
//! other members.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_machines::MachineVersion;
use holdfast_machines::meta::{Author, Component, Creation, LinkParameter, MetaMachine, Pause};
use holdfast_shovel::link_behavior::Unroutable;
use holdfast_shovel::link_config::{BrokerObject, LinkKind, LinkName, Plan, Shovel};
use holdfast_shovel::parameters;
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::Uri;

use crate::shovels::federation_links;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) plan: Result<Plan, Problem>,
    pub(crate) author: Author,
    pub(crate) paused: Option<Pause>,
    /// That of the parameter.
    pub(crate) revision: u64,
}

#[derive(Default)]
pub(super) struct Definitions {
    pub(super) links: BTreeMap<LinkName, Definition>,
    /// The virtual hosts that ask for more federation links than `links` has.
    pub(super) over_budget: BTreeSet<String>,
    /// How many federation links this member has the memory to keep.
    pub(super) max_federated: usize,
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
        self.over_budget.clear();
        if meta.link_parameters().next().is_none() {
            return;
        }
        let shovels = meta.link_parameters().filter(|(_, component, ..)| *component == Component::Shovel);
        let shovels = shovels.map(|(vhost, _, name, parameter)| {
            let name = LinkName { vhost: vhost.to_owned(), name: name.to_owned(), kind: LinkKind::Shovel };
            let LinkParameter { json, author, paused, revision, creation } = parameter;
            let same = known.remove(&name).filter(|known| known.revision == *revision);
            let mut plan = same.map_or_else(|| plan_of_shovel(json), |same| same.plan);
            if let (Ok(Plan::Shovel(shovel)), Some(creation)) = (&mut plan, creation) {
                fill_in(shovel, &name.name, *creation);
            }
            (name, Definition { plan, author: author.clone(), paused: *paused, revision: *revision })
        });
        self.links = shovels.collect();
        self.links.extend(federation_links::links(
            meta,
            known.into_values(),
            self.max_federated,
            &mut self.over_budget,
        ));
    }
}

fn plan_of_shovel(json: &str) -> Result<Plan, Problem> {
    parameters::shovel(json).map(|shovel| Plan::Shovel(Box::new(shovel))).map_err(|invalid| Problem {
        cause: format!("the shovel's parameter cannot be used: {invalid}"),
        advice: "set the parameter again".into(),
    })
}

/// Sets the defaults that depend on a shovel's creation.
fn fill_in(shovel: &mut Shovel, name: &str, Creation { id, version }: Creation) {
    match (&shovel.source.object, &shovel.destination.object) {
        // The queue may be a stream, which stores the offset under this name. A consumer tag has at most 255 bytes.
        (BrokerObject::Queue { .. }, _) => {
            let derived = || format!("shovel-{}-{id:016x}", name.chars().take(50).collect::<String>());
            shovel.consumer_name.get_or_insert_with(derived);
        }
        (_, BrokerObject::Exchange { .. }) if version >= MachineVersion::SHOVEL_IDS => {
            shovel.unroutable.get_or_insert(Unroutable::IsDropped);
        }
        _ => {}
    }
}

/// The URI of a virtual host of this cluster.
fn local_uri(vhost: &str) -> Uri {
    Uri { vhost: Some(vhost.to_owned()), ..Uri::default() }
}

/// The first URIs of a link's source and destination, as text without passwords.
pub(super) fn redacted_uris(name: &LinkName, plan: &Plan) -> (String, String) {
    let first = |uris: &[Uri]| uris.first().map(Uri::to_string).unwrap_or_default();
    match plan {
        Plan::Shovel(shovel) => (first(&shovel.source.uris), first(&shovel.destination.uris)),
        Plan::Federation(upstream) => (first(&upstream.uris), local_uri(&name.vhost).to_string()),
    }
}

/// A plan for reports: each end has only its first URI, without the login.
pub(super) fn abridged(mut plan: Plan) -> Plan {
    let shown = |uris: &[Uri]| uris.first().and_then(|uri| Uri::parse(&uri.to_string()).ok()).into_iter();
    match &mut plan {
        Plan::Shovel(shovel) => {
            shovel.source.uris = shown(&shovel.source.uris).collect();
            shovel.destination.uris = shown(&shovel.destination.uris).collect();
        }
        Plan::Federation(upstream) => upstream.uris = shown(&upstream.uris).collect(),
    }
    plan
}
