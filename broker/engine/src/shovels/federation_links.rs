//! Works out which federation links should exist, from the configured policies and upstreams.
//!
//! Also tells each link the state of its local exchange or queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_amqp_codec::ShortStr;
use holdfast_machines::ids::QueueId;
use holdfast_machines::meta::{Component, LinkParameter, MetaMachine, Upstreams};
use holdfast_machines::queue::QueueMachine;
use holdfast_shovel::federation::{Binding, Declaration, Local};
use holdfast_shovel::link_config::{LinkKind, LinkName, Plan, Upstream};
use holdfast_shovel::parameters::{self, InvalidParameter};
use holdfast_shovel::status::Problem;
use holdfast_shovel::uri::Uri;

use crate::amqp::convert_arguments_and_errors::table_of;
use crate::shovels::definitions::Definition;

/// An upstream by its name, with the definition of each of its links.
type DefinedUpstream = (String, Definition);

/// The URIs of each upstream, by its revision. All its links share one copy, also those that begin at different times.
type SharedUris = BTreeMap<u64, Arc<[Uri]>>;

/// The most federation links in a virtual host. One policy can ask for millions, and every member keeps them all.
const MAX_LINKS: usize = 10_000;

/// Every federation link, on whichever member it runs. A virtual host that asks for too many is added to `over_budget`,
/// and its first link beyond the limit says so. Once there are `max` links in all, further virtual hosts get only an
/// equal share of that number.
pub(super) fn links(
    meta: &MetaMachine,
    earlier: impl Iterator<Item = Definition>,
    max: usize,
    over_budget: &mut BTreeSet<String>,
) -> Vec<(LinkName, Definition)> {
    let uris_of = |link: Definition| match link.plan {
        Ok(Plan::Federation(upstream)) => Some((link.revision, upstream.uris)),
        _ => None,
    };
    let mut shared: SharedUris = earlier.filter_map(uris_of).collect();
    let mut links = Vec::new();
    let has_upstreams = |vhost: &&str| meta.link_parameters_of(vhost, Component::Upstream).next().is_some();
    let vhosts: Vec<&str> = meta.vhosts().map(|(vhost, _)| vhost).filter(has_upstreams).collect();
    'vhosts: for &vhost in &vhosts {
        let allowed = max.saturating_sub(links.len()).max(max / vhosts.len()).min(MAX_LINKS);
        let limit = links.len() + allowed;
        let exchanges = meta.federated_exchanges(vhost).map(|(name, upstreams)| (name, upstreams, true));
        let queues = meta.federated_queues(vhost).map(|(name, upstreams)| (name, upstreams, false));
        let mut known: BTreeMap<(u8, &str), Vec<DefinedUpstream>> = BTreeMap::new();
        for (local, upstreams, is_exchange) in exchanges.chain(queues) {
            let key = match upstreams {
                Upstreams::One(name) => (0, name.as_str()),
                Upstreams::Set(name) => (1, name.as_str()),
                Upstreams::Matching(pattern) => (2, pattern.text()),
            };
            for (name, definition) in known.entry(key).or_insert_with(|| named(meta, vhost, upstreams, &mut shared)) {
                let kind = kind_of(local, is_exchange, definition);
                let name = LinkName { vhost: vhost.to_owned(), name: name.clone(), kind };
                if links.len() == limit {
                    links.push((name, Definition { plan: Err(too_many(allowed)), paused: None, ..definition.clone() }));
                    over_budget.insert(vhost.to_owned());
                    continue 'vhosts;
                }
                let mut definition = definition.clone();
                if !is_exchange && has_message_groups(meta, vhost, local) {
                    definition.plan = Err(splits_message_groups(local));
                }
                links.push((name, definition));
            }
        }
    }
    links
}

fn has_message_groups(meta: &MetaMachine, vhost: &str, queue: &str) -> bool {
    meta.vhost(vhost).and_then(|vhost| meta.grouping_of(*vhost.queues.get(queue)?)).is_some()
}

fn splits_message_groups(queue: &str) -> Problem {
    Problem {
        cause: format!(
            "queue '{queue}' has message groups, and federation would give one group to a consumer at each end"
        ),
        advice: "exclude the queue from the federation policy, and use a shovel or a federated exchange".into(),
    }
}

fn too_many(allowed: usize) -> Problem {
    let memory = if allowed < MAX_LINKS { ", or give the members more memory" } else { "" };
    Problem {
        cause: format!("the virtual host has {allowed} federation links: this one and all further ones do not run"),
        advice: format!("let the policies federate fewer exchanges and queues, or from fewer upstreams{memory}"),
    }
}

fn kind_of(local: &str, is_exchange: bool, definition: &Definition) -> LinkKind {
    let other_name = match &definition.plan {
        Ok(Plan::Federation(upstream)) if is_exchange => upstream.exchange.as_deref(),
        Ok(Plan::Federation(upstream)) => upstream.queue.as_deref(),
        _ => None,
    };
    let (local, upstream) = (local.to_owned(), other_name.unwrap_or(local).to_owned());
    if is_exchange { LinkKind::Exchange { local, upstream } } else { LinkKind::Queue { local, upstream } }
}

/// The upstreams that a policy names, as far as they exist.
fn named(meta: &MetaMachine, vhost: &str, upstreams: &Upstreams, shared: &mut SharedUris) -> Vec<DefinedUpstream> {
    let parameter = |name: &str| meta.link_parameter(vhost, Component::Upstream, name);
    let mut as_it_is =
        |name: &str, it: &LinkParameter| (name.to_owned(), define(vhost, it, parameters::upstream(&it.json), shared));
    match upstreams {
        Upstreams::One(name) => parameter(name).map(|it| as_it_is(name, it)).into_iter().collect(),
        Upstreams::Matching(pattern) => {
            let all = meta.link_parameters_of(vhost, Component::Upstream);
            all.filter(|(name, _)| pattern.matches(name)).map(|(name, it)| as_it_is(name, it)).collect()
        }
        Upstreams::Set(set) => {
            let Some(set) = meta.link_parameter(vhost, Component::UpstreamSet, set) else { return Vec::new() };
            let items = parameters::upstreams_of_set(&set.json, &|name| parameter(name).map(|it| it.json.as_str()));
            let item = |(name, upstream): (String, Upstream)| {
                let definition = define(vhost, parameter(&name)?, Ok(upstream), shared);
                Some((name, definition))
            };
            items.unwrap_or_default().into_iter().filter_map(item).collect()
        }
    }
}

fn define(
    vhost: &str,
    parameter: &LinkParameter,
    upstream: Result<Upstream, InvalidParameter>,
    shared: &mut SharedUris,
) -> Definition {
    let plan = upstream.map(|mut upstream| {
        // As in RabbitMQ, a URI without a path means the virtual host of the same name.
        for uri in Arc::make_mut(&mut upstream.uris).iter_mut().filter(|uri| uri.vhost.is_none() && vhost != "/") {
            uri.vhost = Some(vhost.to_owned());
        }
        match shared.get(&parameter.revision).filter(|known| **known == upstream.uris) {
            Some(known) => upstream.uris = known.clone(),
            None => drop(shared.insert(parameter.revision, upstream.uris.clone())),
        }
        Plan::Federation(Box::new(upstream))
    });
    let plan = plan.map_err(|invalid| Problem {
        cause: format!("the upstream's parameter cannot be used: {invalid}"),
        advice: "set the parameter again".into(),
    });
    Definition { plan, author: parameter.author.clone(), paused: parameter.paused, revision: parameter.revision }
}

/// The present state of a link's local exchange or queue. `queue` is that queue, and the machine that holds it.
pub(super) fn local(name: &LinkName, meta: &MetaMachine, queue: Option<(QueueId, &QueueMachine)>) -> Option<Local> {
    match &name.kind {
        LinkKind::Shovel => None,
        LinkKind::Exchange { local, .. } => {
            let info = meta.exchange(&name.vhost, local).ok()?;
            let (kind, arguments) = (info.kind.name(), table_of(&info.arguments));
            let bindings = meta.bindings_from(&name.vhost, local).filter_map(|binding| {
                let key = ShortStr::new(binding.routing_key.clone()).ok()?;
                Some(Binding { key, arguments: table_of(&binding.arguments) })
            });
            let declared = Declaration { kind, durable: info.durable, auto_delete: info.auto_delete, arguments };
            Some(Local::Exchange { declared, bindings: bindings.collect() })
        }
        LinkKind::Queue { .. } => {
            let (id, machine) = queue?;
            let info = meta.queue(id)?;
            let arguments = table_of(&info.arguments);
            let declared = Declaration { kind: "", durable: info.durable, auto_delete: info.auto_delete, arguments };
            Some(Local::Queue { declared, is_wanted: machine.wants_messages(id) })
        }
    }
}
