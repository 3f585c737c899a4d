//! Defines the simulated shovel and federation topologies, through which messages flow from producers to consumers.
//!
//! The name of each queue begins with its region.

use std::fmt;

use holdfast_engine::admin::{AdminAction, ImportedObject, ManagementAction};
use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::{
    ApplyTo, Author, Binding, Component, Destination, LinkCommand, LinkParameter, NewPolicy, ParameterName, PolicyKind,
};

use super::cluster_pair::Regions;
use crate::Violation;
use crate::rng::Rng;
use Region::{East, West};

/// One of the two clusters. Its name is the cluster's id, and the host in URIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Region {
    East,
    West,
}

impl Region {
    pub const BOTH: [Self; 2] = [East, West];

    /// The region whose name begins this name of a queue, an exchange or a host.
    pub fn of(name: &str) -> Self {
        if name.starts_with(East.name()) { East } else { West }
    }

    pub fn name(self) -> &'static str {
        match self {
            East => "east",
            West => "west",
        }
    }
}

impl fmt::Display for Region {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A shovel from a queue to a queue.
    ToQueue,
    /// A shovel from a queue to an exchange.
    ToExchange,
    /// A shovel from an exchange to a queue.
    FromExchange,
    FederatedExchange,
    FederatedQueue,
}

#[derive(PartialEq, Eq)]
pub struct Link {
    /// The name of its parameter.
    pub name: &'static str,
    /// The cluster that runs it.
    pub region: Region,
    pub kind: Kind,
    pub from: &'static str,
    pub to: &'static str,
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.name, self.region)
    }
}

/// Each message that is published to one of `sources` must reach all `destinations`.
#[derive(Debug, PartialEq, Eq)]
pub struct Flow {
    /// The queues of the producers.
    pub sources: &'static [&'static str],
    pub links: &'static [Link],
    /// Each queue with the exchange that it is bound to.
    bindings: &'static [(&'static str, &'static str)],
    pub destinations: &'static [&'static str],
}

const fn shovel(name: &'static str, region: Region, from: &'static str, to: &'static str) -> Link {
    Link { name, region, kind: Kind::ToQueue, from, to }
}

const fn plain(
    sources: &'static [&'static str],
    links: &'static [Link],
    destinations: &'static [&'static str],
) -> Flow {
    Flow { sources, links, bindings: &[], destinations }
}

/// This exchange routes nothing until [`open_gate`] binds [`BEHIND_GATE`] to it.
pub const GATE: &str = "west.gate";
const BEHIND_GATE: &str = "west.yard";

/// The types of exchanges that can send a message to all their queues, and those that choose one.
const TO_ALL: [&str; 5] = ["topic", "direct", "fanout", "headers", "x-delayed-message"];
const TO_ONE: [&str; 3] = ["x-consistent-hash", "x-modulus-hash", "x-random"];

pub static FLOWS: [Flow; 10] = [
    plain(&["east.pushed"], &[shovel("push", East, "east.pushed", "west.pushed")], &["west.pushed"]),
    plain(&["east.pulled"], &[shovel("pull", West, "east.pulled", "west.pulled")], &["west.pulled"]),
    plain(&["east.here"], &[shovel("local", East, "east.here", "east.there")], &["east.there"]),
    // Both ends are remote, so the leader of the metadata runs it.
    plain(&["east.left"], &[shovel("afar", West, "east.left", "east.right")], &["east.right"]),
    // There and back: what names a message on the first link must mean nothing on the second.
    plain(
        &["west.first"],
        &[shovel("out", West, "west.first", "east.middle"), shovel("back", West, "east.middle", "west.last")],
        &["west.last"],
    ),
    // Each of several queues may have stored a message, or refused it, when its link fails.
    Flow {
        sources: &["west.spread"],
        links: &[Link { name: "spread", region: West, kind: Kind::ToExchange, from: "west.spread", to: "east.fan" }],
        bindings: &[("east.one", "east.fan"), ("east.two", "east.fan"), ("east.three", "east.fan")],
        destinations: &["east.one", "east.two", "east.three"],
    },
    // Two shovels share a destination, whose messages have the same numbers at their sources.
    plain(
        &["east.mine", "west.yours"],
        &[shovel("join", East, "east.mine", "west.ours"), shovel("join", West, "west.yours", "west.ours")],
        &["west.ours"],
    ),
    // Messages are unroutable at first.
    Flow {
        sources: &["east.early"],
        links: &[Link { name: "early", region: West, kind: Kind::ToExchange, from: "east.early", to: GATE }],
        bindings: &[("west.red", BEHIND_GATE), ("west.blue", BEHIND_GATE)],
        destinations: &["west.red", "west.blue"],
    },
    Flow {
        sources: &["east.read", "west.read"],
        links: &[
            Link { name: "news", region: West, kind: Kind::FederatedExchange, from: "east.news", to: "west.news" },
            Link { name: "news", region: East, kind: Kind::FederatedExchange, from: "west.news", to: "east.news" },
        ],
        bindings: &[("east.read", "east.news"), ("west.read", "west.news")],
        destinations: &["east.read", "west.read"],
    },
    plain(
        &["east.jobs"],
        &[Link { name: "jobs", region: West, kind: Kind::FederatedQueue, from: "east.jobs", to: "west.jobs" }],
        &["west.jobs"],
    ),
];

/// The flow of [`super::backlog`]. Its source only names the producers' ledger, and is bound to nothing.
pub static TAPPED: Flow = plain(
    &["east.tapped"],
    &[Link { name: "tap", region: East, kind: Kind::FromExchange, from: "east.tap", to: "west.tapped" }],
    &["west.tapped"],
);

impl Flow {
    /// The flow that has this source.
    pub fn with_source(source: &str) -> Option<&'static Self> {
        FLOWS.iter().find(|flow| flow.sources.contains(&source))
    }

    pub fn number(&self) -> u64 {
        FLOWS.iter().position(|flow| flow == self).unwrap_or_default() as u64
    }

    pub fn has_gate(&self) -> bool {
        self.links.iter().any(|link| link.to == GATE)
    }

    /// The exchange to which the producers of a source publish.
    pub fn source_exchange(&self, source: &str) -> &'static str {
        self.bindings.iter().find(|(queue, _)| *queue == source).map_or("", |(_, exchange)| exchange)
    }

    /// Declares its exchanges and bindings, and sets the parameters and policies of its links. Half of the shovels
    /// declare their queues themselves. Half of the source queues have a delivery limit, which no link may use up.
    pub fn set_up(&self, regions: &mut Regions, rng: &mut Rng) -> Result<(), Violation> {
        let mut features = rng.clone().split(1);
        let has_one_queue_each = self.links.iter().all(|link| link.kind == Kind::FederatedExchange);
        let kinds = if has_one_queue_each && features.chance(50) { &TO_ONE[..] } else { &TO_ALL };
        let kind = kinds[features.index(kinds.len())];
        let keys = match kind {
            "direct" => self.sources,
            "x-consistent-hash" => &["1"],
            _ => &["#"],
        };
        for (queue, exchange) in self.bindings {
            regions.admin_request(Region::of(queue), &declare_queue(queue))?;
            regions.admin_request(Region::of(queue), &declare_exchange(exchange, kind))?;
            for key in keys {
                regions.admin_request(
                    Region::of(queue),
                    &bind(exchange, key, Destination::Queue { name: (*queue).to_owned() }),
                )?;
            }
        }
        for link in self.links {
            match link.kind {
                Kind::ToQueue if rng.chance(50) => {}
                Kind::ToQueue | Kind::FederatedQueue => {
                    regions.admin_request(Region::of(link.from), &declare_queue(link.from))?;
                    regions.admin_request(Region::of(link.to), &declare_queue(link.to))?;
                }
                Kind::FromExchange => {
                    regions.admin_request(Region::of(link.from), &declare_exchange(link.from, "fanout"))?
                }
                Kind::ToExchange if link.to == GATE => {
                    regions.admin_request(Region::of(GATE), &declare_exchange(GATE, "topic"))?
                }
                Kind::ToExchange | Kind::FederatedExchange => {}
            }
            if link.kind != Kind::FederatedExchange && features.chance(50) {
                let definition = Arguments::from([("delivery-limit", Value::I64(features.range(0, 3) as i64))]);
                regions.admin_request(Region::of(link.from), &policy(link.from, ApplyTo::Queues, definition))?;
            }
            regions.admin_request(link.region, &link.parameter(rng))?;
            if link.component() == Component::Upstream {
                let definition = Arguments::from([("federation-upstream", Value::string(link.name))]);
                regions.admin_request(link.region, &policy(link.to, ApplyTo::All, definition))?;
            }
        }
        Ok(())
    }
}

impl Link {
    pub fn component(&self) -> Component {
        match self.kind {
            Kind::ToQueue | Kind::ToExchange | Kind::FromExchange => Component::Shovel,
            Kind::FederatedExchange | Kind::FederatedQueue => Component::Upstream,
        }
    }

    /// The queue whose leader runs the link. Without one, the leader of the metadata does.
    pub fn local_queue(&self) -> Option<&'static str> {
        let queues = match self.kind {
            Kind::ToQueue | Kind::FederatedQueue => &[self.to, self.from][..],
            Kind::ToExchange => &[self.from],
            Kind::FromExchange => &[self.to],
            Kind::FederatedExchange => &[],
        };
        queues.iter().copied().find(|queue| Region::of(queue) == self.region)
    }

    fn uri(&self, end: &str) -> String {
        match Region::of(end) {
            region if region == self.region => "amqp://".to_owned(),
            region => format!("amqp://guest:guest@{region}"),
        }
    }

    pub fn parameter(&self, rng: &mut Rng) -> AdminAction {
        let Self { from, to, .. } = self;
        let (source, destination) = (self.uri(from), self.uri(to));
        let (prefetch, delay) = ([5, 30, 1000][rng.index(3)], [1, 1, 5][rng.index(3)]);
        let place = match self.kind {
            Kind::ToQueue | Kind::FromExchange | Kind::FederatedQueue => "queue",
            Kind::ToExchange | Kind::FederatedExchange => "exchange",
        };
        let origin = match self.kind {
            Kind::FromExchange => format!(r#""src-exchange":"{from}","src-exchange-key":"any""#),
            _ => format!(r#""src-queue":"{from}""#),
        };
        let keys = match self.component() {
            Component::Shovel => format!(
                r#""src-uri":"{source}",{origin},"dest-uri":"{destination}","dest-{place}":"{to}",
                "dest-add-forward-headers":{},"src-prefetch-count":{prefetch}"#,
                rng.chance(30)
            ),
            _ => format!(r#""uri":"{source}","{place}":"{from}","prefetch-count":{prefetch}"#),
        };
        let json = format!(r#"{{{keys},"reconnect-delay":{delay}}}"#);
        let parameter = LinkParameter::new(json, Author::User("guest".to_owned()));
        change(LinkCommand::Put { name: self.parameter_name(), parameter })
    }

    pub fn restart(&self) -> AdminAction {
        change(LinkCommand::Restart { name: self.parameter_name() })
    }

    pub fn pause(&self) -> AdminAction {
        change(LinkCommand::Pause { only: Some(self.parameter_name()) })
    }

    pub fn resume(&self) -> AdminAction {
        change(LinkCommand::Resume { only: Some(self.parameter_name()) })
    }

    fn parameter_name(&self) -> ParameterName {
        ParameterName { vhost: "/".to_owned(), component: self.component(), name: self.name.to_owned() }
    }
}

fn change(command: LinkCommand) -> AdminAction {
    AdminAction::Manage(ManagementAction::ChangeLinks(command))
}

fn declare(what: ImportedObject) -> AdminAction {
    AdminAction::Manage(ManagementAction::Declare { vhost: "/".to_owned(), what })
}

fn declare_queue(name: &str) -> AdminAction {
    declare(ImportedObject::Queue {
        name: name.into(),
        durable: true,
        auto_delete: false,
        arguments: Arguments::default(),
    })
}

fn declare_exchange(name: &str, kind: &str) -> AdminAction {
    let arguments = match kind {
        "x-delayed-message" => Arguments::from([("x-delayed-type", Value::string("topic"))]),
        _ => Arguments::default(),
    };
    let (name, kind) = (name.to_owned(), kind.to_owned());
    declare(ImportedObject::Exchange { name, kind, durable: true, auto_delete: false, internal: false, arguments })
}

fn bind(source: &str, key: &'static str, destination: Destination) -> AdminAction {
    let (source, routing_key, arguments) = (source.to_owned(), key.into(), Arguments::default());
    declare(ImportedObject::Binding(Binding { source, destination, routing_key, arguments }))
}

pub fn open_gate() -> AdminAction {
    bind(GATE, "#", Destination::Exchange { name: BEHIND_GATE.to_owned() })
}

/// A policy for one queue or exchange.
pub fn policy(name: &str, apply_to: ApplyTo, definition: Arguments) -> AdminAction {
    let policy = NewPolicy { pattern: format!("^{name}$"), apply_to, priority: 0, definition };
    AdminAction::PutPolicy { kind: PolicyKind::User, vhost: "/".to_owned(), name: name.to_owned(), policy }
}
