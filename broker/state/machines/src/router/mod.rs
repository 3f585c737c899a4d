//! Routing: finds the queues for an exchange and routing key.

mod binding_filter;
mod binding_targets;
mod effort;
mod federation_loop_prevention;
mod hash_exchanges;
mod headers;
mod topic;

pub use binding_filter::Candidate;
pub(crate) use binding_targets::Target;
pub use effort::{Effort, Verdicts};
pub(crate) use federation_loop_prevention::MAX_HOPS;
pub use hash_exchanges::murmur2;
pub(crate) use hash_exchanges::weight;

use crate::field_table::Arguments;
use crate::ids::QueueId;
use crate::meta::{Binding, Destination, ExchangeInfo, ExchangeKind, QueueOperation, Refusal, Vhost, queue_names};
use crate::planted_bug;
use crate::version::MachineVersion;
use binding_filter::FilteredTarget;
use binding_targets::Targets;
use bytes::Bytes;
use effort::{BINDING_BYTES, SelectorCost};
use federation_loop_prevention::{Downstream, gets_copies};
use hash_exchanges::OneOf;
use headers::Headers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use topic::TopicTrie;

/// The longest delay: ten years.
pub(crate) const MAX_DELAY_MS: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// The routes of all virtual hosts. They are derived from the metadata and updated with them, so that a publish needs
/// only a look-up by exchange and key.
#[derive(Clone, Debug, Default)]
pub struct Router {
    vhosts: BTreeMap<String, Routes>,
    /// The sums over the exchanges of the virtual hosts that have selectors.
    selector_costs: BTreeMap<String, SelectorCost>,
}

#[derive(Clone, Debug, Default)]
struct Routes {
    exchanges: BTreeMap<String, Exchange>,
    queues: BTreeMap<String, QueueId>,
}

#[derive(Clone, Debug)]
struct Exchange {
    rules: Rules,
    /// The federation links of an exchange that picks one target. They get every message, and are not in `rules`.
    copies: Targets,
    /// Number of bindings whose source is this exchange.
    bindings: usize,
    /// The sum over their selectors.
    repeated_searches: usize,
    selector_cost: SelectorCost,
    internal: bool,
    /// The exchange that gets messages which this one cannot route (`alternate-exchange`).
    alternate: Option<String>,
    /// The queue of an exchange with delays, for messages that are not due yet.
    delays: Option<QueueId>,
    /// The cluster for which an exchange of the type `x-federation-upstream` collects messages.
    downstream: Option<Box<Downstream>>,
}

#[derive(Clone, Debug)]
enum Rules {
    Direct(BTreeMap<Bytes, Targets>),
    Fanout(Targets),
    /// As `Fanout`, and its bindings may have selectors in RabbitMQ's form.
    JmsTopic(Targets),
    Topic(TopicTrie),
    Headers(Vec<(Arguments, Target)>),
    OneOf(OneOf),
}

impl Rules {
    fn filtered(&self, target: Target, binding: &Binding) -> Target {
        match self {
            Rules::OneOf(_) => target,
            _ => FilteredTarget::around(target, binding, matches!(self, Rules::JmsTopic(_))),
        }
    }
}

/// The parts of a publish that decide about its route.
pub struct Publication<'a> {
    pub vhost: &'a str,
    /// Empty for the default exchange.
    pub exchange: &'a str,
    /// The routing key, and the keys in the `CC` and `BCC` headers.
    pub routing_keys: &'a [&'a [u8]],
    /// Returns the message headers. Only called if the route includes an exchange that reads them.
    pub headers: &'a dyn Fn() -> Arguments,
    /// Returns a property by its name, such as `message_id`. Only called if the route includes an exchange that hashes
    /// a property.
    pub property: &'a dyn Fn(&str) -> Option<Bytes>,
    /// For bindings with a selector or `noLocal`.
    pub candidate: Candidate<'a>,
    /// A different number for each message. Exchanges of the type `x-random` choose a target by it.
    pub draw: u64,
    /// True for dead letters, which the broker may publish to `internal` exchanges.
    pub by_broker: bool,
}

/// Why a client cannot publish to an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteError {
    NoSuchExchange,
    /// The exchange is `internal`: it only accepts messages from other exchanges.
    Internal,
    /// Matching its `CC` and `BCC` keys would stall the member.
    TooManyKeys,
}

impl RouteError {
    /// The channel error, with RabbitMQ's text.
    pub fn refusal(self, vhost: &str, exchange: &str) -> Refusal {
        match self {
            RouteError::NoSuchExchange => {
                Refusal { code: 404, text: format!("no exchange '{exchange}' in vhost '{vhost}'") }
            }
            RouteError::Internal => {
                let text = format!("cannot publish to internal exchange '{exchange}' in vhost '{vhost}'");
                Refusal { code: 403, text }
            }
            RouteError::TooManyKeys => {
                let text = format!(
                    "too many CC and BCC keys for the patterns of exchange '{exchange}' in vhost '{vhost}': send \
                     several messages with fewer keys"
                );
                Refusal { code: 406, text }
            }
        }
    }
}

impl Router {
    /// Appends the queues to which a message is routed, without duplicates and sorted by id. If none is appended, the
    /// message is unroutable, which is not an error.
    ///
    /// # Errors
    /// The exchange does not exist, or clients cannot publish to it, or the message has too many keys.
    pub fn route(&self, publication: &Publication<'_>, queues: &mut Vec<QueueId>) -> Result<(), RouteError> {
        let routes = self.vhosts.get(publication.vhost).ok_or(RouteError::NoSuchExchange)?;
        let first = routes.exchanges.get(publication.exchange).ok_or(RouteError::NoSuchExchange)?;
        if first.internal && !publication.by_broker {
            return Err(RouteError::Internal);
        }
        let start = queues.len();
        let mut walk = Walk {
            routes,
            publication,
            headers: None,
            onward: Vec::new(),
            reached: None,
            steps: 0,
            steps_of_copies: 0,
            queues,
        };
        walk.visit(publication.exchange, first);
        walk.follow();
        if let Some(effort) = publication.candidate.effort {
            effort.spend_on_bindings(walk.steps * BINDING_BYTES);
        }
        if walk.is_given_up() {
            queues.truncate(start);
            return Err(RouteError::TooManyKeys);
        }
        if queues.len() > start + 1 {
            let mut found = queues.split_off(start);
            found.sort_unstable();
            found.dedup();
            queues.append(&mut found);
        }
        Ok(())
    }

    /// Creates the routes for the present metadata.
    pub(crate) fn of(vhosts: &BTreeMap<String, Vhost>, version: MachineVersion) -> Router {
        let mut router = Router::default();
        for (vhost, state) in vhosts {
            for (name, info) in &state.exchanges {
                router.add_exchange(vhost, name, info, state.alternate_of(name, info).map(str::to_owned));
            }
            for (name, id) in &state.queues {
                router.add_queue(vhost, name, *id);
            }
            for binding in state.bindings.values().flatten() {
                if let Some(target) = router.target(vhost, &binding.destination) {
                    router.add_binding(vhost, binding, target, version);
                }
            }
        }
        router
    }

    pub(crate) fn add_exchange(&mut self, vhost: &str, name: &str, info: &ExchangeInfo, alternate: Option<String>) {
        let rules = match info.rule().unwrap_or_default() {
            ExchangeKind::Direct => Rules::Direct(BTreeMap::new()),
            ExchangeKind::Fanout | ExchangeKind::FederationUpstream => Rules::Fanout(Targets::default()),
            ExchangeKind::JmsTopic => Rules::JmsTopic(Targets::default()),
            ExchangeKind::Topic => Rules::Topic(TopicTrie::default()),
            ExchangeKind::Headers => Rules::Headers(Vec::new()),
            kind @ (ExchangeKind::ConsistentHash | ExchangeKind::ModulusHash | ExchangeKind::Random) => {
                Rules::OneOf(OneOf::new(kind, &info.arguments))
            }
            // `rule` never returns this kind: it returns the rule that `x-delayed-type` names instead.
            ExchangeKind::Delayed => Rules::Direct(BTreeMap::new()),
        };
        let downstream =
            (info.kind == ExchangeKind::FederationUpstream).then(|| Box::new(Downstream::of(&info.arguments)));
        let exchange = Exchange {
            rules,
            copies: Targets::default(),
            bindings: 0,
            repeated_searches: 0,
            selector_cost: SelectorCost::default(),
            internal: info.internal,
            alternate,
            delays: None,
            downstream,
        };
        self.remove_exchange(vhost, name);
        self.vhosts.entry(vhost.to_owned()).or_default().exchanges.insert(name.to_owned(), exchange);
    }

    pub(crate) fn set_alternate(&mut self, vhost: &str, name: &str, alternate: Option<String>) {
        if let Some(exchange) = self.exchange_mut(vhost, name) {
            exchange.alternate = alternate;
        }
    }

    pub(crate) fn remove_exchange(&mut self, vhost: &str, name: &str) {
        if let Some(exchange) = self.vhosts.get_mut(vhost).and_then(|routes| routes.exchanges.remove(name)) {
            change_cost(&mut self.selector_costs, vhost, |all| all.minus(exchange.selector_cost));
        }
    }

    pub(crate) fn add_queue(&mut self, vhost: &str, name: &str, id: QueueId) {
        let routes = self.vhosts.entry(vhost.to_owned()).or_default();
        match queue_names::delayed_exchange(name) {
            None if QueueOperation::Publish.is_refused_for(name) => {}
            None => drop(routes.queues.insert(name.to_owned(), id)),
            // Only the exchange of this queue publishes to it, so the queue has no route by its name.
            Some(exchange) => {
                if let Some(exchange) = routes.exchanges.get_mut(exchange) {
                    exchange.delays = Some(id);
                }
            }
        }
    }

    /// Removes a queue. Its bindings must be removed first.
    pub(crate) fn remove_queue(&mut self, vhost: &str, name: &str) {
        let Some(routes) = self.vhosts.get_mut(vhost) else { return };
        routes.queues.remove(name);
        if let Some(exchange) =
            queue_names::delayed_exchange(name).and_then(|exchange| routes.exchanges.get_mut(exchange))
        {
            exchange.delays = None;
        }
    }

    pub(crate) fn remove_vhost(&mut self, vhost: &str) {
        self.vhosts.remove(vhost);
        self.selector_costs.remove(vhost);
    }

    pub(crate) fn add_binding(&mut self, vhost: &str, binding: &Binding, target: Target, version: MachineVersion) {
        let Some(exchange) = self.exchange_mut(vhost, &binding.source) else { return };
        exchange.bindings += 1;
        let target = exchange.rules.filtered(target, binding);
        exchange.repeated_searches += target.repeated_searches();
        let cost = target.selector_cost();
        exchange.selector_cost = exchange.selector_cost.plus(cost);
        match &mut exchange.rules {
            Rules::Direct(keys) => keys.entry(binding.routing_key.clone()).or_default().add(target),
            Rules::Fanout(targets) | Rules::JmsTopic(targets) => targets.add(target),
            Rules::Topic(trie) => trie.add(&binding.routing_key, target),
            Rules::Headers(rules) => rules.push((binding.arguments.clone(), target)),
            Rules::OneOf(_) if gets_copies(binding, version) => exchange.copies.add(target),
            Rules::OneOf(targets) => targets.add(binding, target),
        }
        change_cost(&mut self.selector_costs, vhost, |all| all.plus(cost));
    }

    pub(crate) fn remove_binding(&mut self, vhost: &str, binding: &Binding, version: MachineVersion) {
        let Some(target) = self.target(vhost, &binding.destination) else { return };
        let Some(exchange) = self.exchange_mut(vhost, &binding.source) else { return };
        exchange.bindings = exchange.bindings.saturating_sub(1);
        let target = exchange.rules.filtered(target, binding);
        exchange.repeated_searches = exchange.repeated_searches.saturating_sub(target.repeated_searches());
        let cost = target.selector_cost();
        exchange.selector_cost = exchange.selector_cost.minus(cost);
        match &mut exchange.rules {
            Rules::Direct(keys) => {
                if let Some(targets) = keys.get_mut(&binding.routing_key) {
                    targets.remove(&target);
                    if targets.is_empty() {
                        keys.remove(&binding.routing_key);
                    }
                }
            }
            Rules::Fanout(targets) | Rules::JmsTopic(targets) => targets.remove(&target),
            Rules::Topic(trie) => trie.remove(&binding.routing_key, &target),
            Rules::OneOf(_) if gets_copies(binding, version) => exchange.copies.remove(&target),
            Rules::OneOf(targets) => targets.remove(binding, &target),
            Rules::Headers(rules) => {
                let at =
                    rules.iter().position(|(arguments, other)| *arguments == binding.arguments && *other == target);
                at.map(|at| rules.remove(at));
                if rules.len() < rules.capacity() / 4 {
                    rules.shrink_to_fit();
                }
            }
        }
        change_cost(&mut self.selector_costs, vhost, |all| all.minus(cost));
    }

    /// The targets of all bindings of an exchange, without duplicates.
    pub(crate) fn targets_of(&self, vhost: &str, name: &str) -> BTreeSet<&Target> {
        let exchange = self.vhosts.get(vhost).and_then(|routes| routes.exchanges.get(name));
        let all: Vec<&Target> = match exchange.map(|exchange| &exchange.rules) {
            None => Vec::new(),
            Some(Rules::Direct(keys)) => keys.values().flat_map(Targets::iter).collect(),
            Some(Rules::Fanout(targets) | Rules::JmsTopic(targets)) => targets.iter().collect(),
            Some(Rules::Topic(trie)) => trie.targets().collect(),
            Some(Rules::Headers(rules)) => rules.iter().map(|(_, target)| target).collect(),
            Some(Rules::OneOf(targets)) => {
                targets.iter().chain(exchange.into_iter().flat_map(|it| it.copies.iter())).collect()
            }
        };
        all.into_iter().map(Target::unfiltered).collect()
    }

    /// Names the first exchange or virtual host whose routes differ in `other`. Used to check invariants.
    pub(crate) fn difference(&self, other: &Router) -> Option<String> {
        if self.selector_costs != other.selector_costs {
            return Some("the costs of selectors".to_owned());
        }
        let vhosts: BTreeSet<&String> = self.vhosts.keys().chain(other.vhosts.keys()).collect();
        for vhost in vhosts {
            let (Some(here), Some(there)) = (self.vhosts.get(vhost), other.vhosts.get(vhost)) else {
                return Some(format!("vhost '{vhost}'"));
            };
            if here.queues != there.queues || !here.exchanges.keys().eq(there.exchanges.keys()) {
                return Some(format!("queues or exchanges of vhost '{vhost}'"));
            }
            for ((name, one), another) in here.exchanges.iter().zip(there.exchanges.values()) {
                let said =
                    |it: &Exchange| (it.bindings, it.internal, it.alternate.clone(), it.delays, it.copies.is_empty());
                if said(one) != said(another) || self.targets_of(vhost, name) != other.targets_of(vhost, name) {
                    return Some(format!("exchange '{name}' in vhost '{vhost}'"));
                }
            }
        }
        None
    }

    /// True if the exchange is the source of a binding.
    pub(crate) fn is_source(&self, vhost: &str, name: &str) -> bool {
        self.vhosts
            .get(vhost)
            .and_then(|routes| routes.exchanges.get(name))
            .is_some_and(|exchange| exchange.bindings > 0)
    }

    fn repeated_searches(&self, vhost: &str) -> usize {
        self.vhosts.get(vhost).map_or(0, |routes| routes.exchanges.values().map(|it| it.repeated_searches).sum())
    }

    fn exchange_mut(&mut self, vhost: &str, name: &str) -> Option<&mut Exchange> {
        self.vhosts.get_mut(vhost)?.exchanges.get_mut(name)
    }

    fn target(&self, vhost: &str, destination: &Destination) -> Option<Target> {
        match destination {
            Destination::Queue { name } => self.vhosts.get(vhost)?.queues.get(name).copied().map(Target::Queue),
            Destination::Exchange { name } => Some(Target::Exchange(name.clone())),
        }
    }
}

fn change_cost(
    costs: &mut BTreeMap<String, SelectorCost>,
    vhost: &str,
    change: impl FnOnce(SelectorCost) -> SelectorCost,
) {
    let cost = change(costs.remove(vhost).unwrap_or_default());
    if cost != SelectorCost::default() {
        costs.insert(vhost.to_owned(), cost);
    }
}

/// What the `CC` and `BCC` keys of a client's message may take: tens of milliseconds. A usual key takes about ten steps.
const MAX_STEPS_OF_COPIES: usize = 1 << 20;

/// The route of one message through the exchanges.
struct Walk<'a, 'b> {
    routes: &'a Routes,
    publication: &'a Publication<'a>,
    headers: Option<Arguments>,
    /// Exchanges to which the message was forwarded and that were not visited yet.
    onward: Vec<&'a str>,
    /// The targets that a message with several routing keys has reached. Each of its keys may lead to the same ones.
    reached: Option<BTreeSet<*const Targets>>,
    /// How many keys, bindings and parts of them were tried.
    steps: usize,
    /// Those that topic exchanges took for `CC` and `BCC`.
    steps_of_copies: usize,
    queues: &'b mut Vec<QueueId>,
}

impl<'a> Walk<'a, '_> {
    /// The broker's own messages were confirmed already, so they are routed whatever it takes.
    fn is_given_up(&self) -> bool {
        self.steps_of_copies > MAX_STEPS_OF_COPIES && !self.publication.by_broker
    }

    /// Visits the exchanges to which the message was forwarded. Each is visited only once, since bindings can form a
    /// cycle.
    fn follow(&mut self) {
        if self.onward.is_empty() {
            return;
        }
        let mut seen = BTreeSet::from([self.publication.exchange]);
        while let Some(name) = self.onward.pop() {
            if let Some(exchange) = self.routes.exchanges.get(name).filter(|_| seen.insert(name)) {
                self.visit(name, exchange);
            }
        }
    }

    /// Applies the bindings of an exchange. If none matches, the message goes to the alternate exchange.
    fn visit(&mut self, name: &str, exchange: &'a Exchange) {
        if let Some(queue) = exchange.delays.filter(|_| self.is_delayed()) {
            return self.queues.push(queue);
        }
        let before = (self.queues.len(), self.onward.len());
        if name.is_empty() {
            self.name_queues();
        } else if exchange.downstream.as_ref().is_none_or(|downstream| downstream.wants(self.headers())) {
            self.by_rules(&exchange.rules);
        }
        if (self.queues.len(), self.onward.len()) == before {
            self.onward.extend(exchange.alternate.as_deref());
        }
        exchange.copies.iter().for_each(|target| self.go(target));
    }

    fn headers(&mut self) -> &Arguments {
        self.headers.get_or_insert_with(self.publication.headers)
    }

    /// True if the message has to wait. After the wait, its `x-delay` header is negative, so it does not wait again.
    fn is_delayed(&mut self) -> bool {
        planted_bug!(DelayIgnored => return false);
        let headers = self.headers.take().unwrap_or_else(self.publication.headers);
        let delay =
            headers.get("x-delay").and_then(|value| value.as_integer().or_else(|| value.as_text()?.parse().ok()));
        self.headers = Some(headers);
        delay.is_some_and(|delay| delay > 0)
    }

    /// Routes through the default exchange, to which every queue is bound with its own name as the key.
    fn name_queues(&mut self) {
        for key in self.publication.routing_keys {
            let queue = std::str::from_utf8(key).ok().and_then(|name| self.routes.queues.get(name));
            self.queues.extend(queue);
        }
    }

    fn by_rules(&mut self, rules: &'a Rules) {
        let keys = self.publication.routing_keys;
        match rules {
            Rules::Direct(bound) => {
                self.steps += keys.len();
                keys.iter().filter_map(|key| bound.get(*key)).for_each(|targets| self.go_once(targets));
            }
            Rules::Fanout(targets) | Rules::JmsTopic(targets) => targets.iter().for_each(|target| self.go(target)),
            Rules::OneOf(targets) => targets.choose(self.publication).into_iter().for_each(|target| self.go(target)),
            Rules::Topic(trie) => {
                for (position, key) in keys.iter().enumerate() {
                    if self.is_given_up() {
                        return;
                    }
                    let tried = trie.matches(key, |targets| self.go_once(targets));
                    self.steps += tried;
                    self.steps_of_copies += if position > 0 { tried } else { 0 };
                }
            }
            Rules::Headers(rules) => {
                let headers = self.headers.take().unwrap_or_else(self.publication.headers);
                let by_name = Headers::of(&headers);
                self.steps += headers.0.len();
                for (binding, target) in rules {
                    self.steps += 1 + binding.0.len();
                    if headers::matches(binding, &by_name) {
                        self.go(target);
                    }
                }
                self.headers = Some(headers);
            }
        }
    }

    fn go_once(&mut self, targets: &'a Targets) {
        let has_one_key = self.publication.routing_keys.len() == 1;
        if has_one_key || self.reached.get_or_insert_default().insert(std::ptr::from_ref(targets)) {
            targets.iter().for_each(|target| self.go(target));
        }
    }

    fn go(&mut self, target: &'a Target) {
        self.steps += 1;
        match target {
            Target::Queue(id) => self.queues.push(*id),
            Target::Exchange(name) => self.onward.push(name),
            Target::Filtered(filtered) => self.go_through(filtered),
        }
    }

    fn go_through(&mut self, filtered: &'a Arc<FilteredTarget>) {
        if filtered.admits(self.publication.candidate) {
            self.go(&filtered.target);
        }
    }
}
