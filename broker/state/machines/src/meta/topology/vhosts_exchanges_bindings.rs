//! Declares and deletes virtual hosts, exchanges and bindings.

use crate::field_table::{Arguments, Value};
use crate::ids::{QueueId, SessionId};
use crate::invariant;
use crate::machine::ApplyMeta;
use crate::meta::command::{Binding, Destination};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::record_types::{ExchangeInfo, ExchangeKind, Vhost};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::topology::internal_queues::QueueOperation;
use crate::meta::topology::memory_accounting::Cost;
use crate::meta::topology::queues::{boolean, inequivalent, inequivalent_arguments};
use crate::router::{MAX_HOPS, Target, weight};
use crate::version::MachineVersion;
use bytes::Bytes;
use std::ops::Range;

/// The exchanges that exist in every virtual host (AMQP 0-9-1 §3.1.3.1, and RabbitMQ's `amq.headers`).
const DECLARED: [(&str, ExchangeKind); 6] = [
    ("", ExchangeKind::Direct),
    ("amq.direct", ExchangeKind::Direct),
    ("amq.fanout", ExchangeKind::Fanout),
    ("amq.headers", ExchangeKind::Headers),
    ("amq.match", ExchangeKind::Headers),
    ("amq.topic", ExchangeKind::Topic),
];

/// An argument of exchanges, and a key of policies.
pub(in crate::meta) const ALTERNATE: &str = "alternate-exchange";

impl Vhost {
    /// The exchange that gets the messages which this one cannot route. The exchange's own argument takes precedence
    /// over the policy. As in RabbitMQ, policies do not give the default exchange an alternate.
    pub(crate) fn alternate_of<'a>(&'a self, name: &str, info: &'a ExchangeInfo) -> Option<&'a str> {
        let of_policy = || self.exchange_key(name, ALTERNATE).filter(|_| !name.is_empty());
        info.arguments.get(ALTERNATE).or_else(of_policy)?.as_text()
    }
}

impl MetaMachine {
    pub fn vhost(&self, name: &str) -> Option<&Vhost> {
        self.vhosts.get(name)
    }

    pub fn vhosts(&self) -> impl Iterator<Item = (&str, &Vhost)> {
        self.vhosts.iter().map(|(name, vhost)| (name.as_str(), vhost))
    }

    /// # Errors
    /// 404 with RabbitMQ's text, used for passive declares and publishes.
    pub fn exchange(&self, vhost: &str, name: &str) -> Result<&ExchangeInfo, Refusal> {
        let found = self.vhost(vhost).and_then(|vhost| vhost.exchanges.get(name));
        found.ok_or_else(|| Refusal { code: 404, text: format!("no exchange '{name}' in vhost '{vhost}'") })
    }

    pub fn is_bound(&self, vhost: &str, binding: &Binding) -> bool {
        let mut binding = binding.clone();
        binding.arguments.0.sort();
        let bindings = self.vhost(vhost).and_then(|vhost| vhost.bindings.get(&binding.destination));
        bindings.is_some_and(|bindings| bindings.contains(&binding))
    }

    pub(in crate::meta) fn vhost_mut(&mut self, name: &str) -> Result<&mut Vhost, Refusal> {
        self.vhosts.get_mut(name).ok_or_else(|| Refusal { code: 530, text: format!("vhost {name} not found") })
    }

    pub(in crate::meta) fn put_vhost(&mut self, name: &str, changes: &mut Vec<Change>) -> Outcome {
        if self.vhosts.contains_key(name) {
            return Ok(MetaReply::Done);
        }
        let mut vhost = Vhost::default();
        for (exchange, kind) in DECLARED {
            let info = ExchangeInfo { kind, durable: true, ..ExchangeInfo::default() };
            self.router.add_exchange(name, exchange, &info, None);
            vhost.exchanges.insert(exchange.to_owned(), info);
        }
        self.vhosts.insert(name.to_owned(), vhost);
        self.creation_eras.vhost_created(name);
        self.add_trace_exchange(name);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn delete_vhost(&mut self, name: &str, changes: &mut Vec<Change>) -> Outcome {
        let queues: Vec<QueueId> =
            self.vhost(name).map(|vhost| vhost.queues.values().copied().collect()).unwrap_or_default();
        for queue in queues {
            self.drop_queue(queue, changes);
        }
        if let Some(deleted) = self.vhosts.remove(name) {
            invariant!(deleted.queues.is_empty(), "no queue outlives its virtual host");
            self.creation_eras.vhost_deleted(name, self.version);
        }
        self.tenants.vhost_deleted(name);
        self.kafka_access.vhost_deleted(name);
        self.traced.remove(name);
        self.protected_vhosts.remove(name);
        self.links.vhost_deleted(name);
        self.mqtt.vhost_deleted(name);
        self.accounts.vhost_deleted(name);
        self.restores.remove(name);
        self.stream_restores.remove(name);
        self.router.remove_vhost(name);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn declare_exchange(
        &mut self,
        meta: &ApplyMeta,
        vhost: &str,
        name: &str,
        kind: &str,
        info: ExchangeInfo,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let as_in_rabbitmq = self.version >= MachineVersion::COMPARED_AS_IN_RABBITMQ;
        let Some(kind) = ExchangeKind::from_name(kind, self.version) else {
            let code = if as_in_rabbitmq { 406 } else { 503 };
            let is_coming = kind == ExchangeKind::FederationUpstream.name();
            let advice = if is_coming { ": it is supported once all members run this release" } else { "" };
            return Err(Refusal { code, text: format!("unknown exchange type '{kind}'{advice}") });
        };
        if name.is_empty() && as_in_rabbitmq {
            return Err(default_exchange_refusal());
        }
        let info = ExchangeInfo { kind, ..info };
        if let Ok(present) = self.exchange(vhost, name) {
            check_equivalent(vhost, name, present, &info)?;
            return Ok(MetaReply::Done);
        }
        if name.is_empty() || name.starts_with("amq.") {
            let text = format!("exchange name '{name}' contains reserved prefix 'amq.*'");
            return Err(Refusal { code: 403, text });
        }
        self.check_not_locked(vhost, name)?;
        if let Some(value) = info.arguments.get(ALTERNATE).filter(|value| !matches!(value, Value::LongString(_))) {
            let text = format!(
                "invalid arg '{ALTERNATE}' for exchange '{name}' in vhost '{vhost}': {{unacceptable_type,{}}}",
                value.type_name()
            );
            return Err(Refusal { code: 406, text });
        }
        let Some(rule) = info.rule() else {
            let text = format!(
                "exchange '{name}' in vhost '{vhost}': invalid argument, 'x-delayed-type' must be an existing exchange type"
            );
            return Err(Refusal { code: 406, text });
        };
        let has = |name: &str| info.arguments.get(name).is_some();
        if rule == ExchangeKind::ConsistentHash && has("hash-header") && has("hash-property") {
            let text =
                format!("exchange '{name}' in vhost '{vhost}': hash-header and hash-property are mutually exclusive");
            return Err(Refusal { code: 406, text });
        }
        if kind == ExchangeKind::FederationUpstream
            && info.arguments.get(MAX_HOPS).and_then(Value::as_integer).is_none()
        {
            let text = format!("exchange '{name}' in vhost '{vhost}': the argument {MAX_HOPS} must be a whole number");
            return Err(Refusal { code: 406, text });
        }
        self.vhost_mut(vhost)?;
        if kind == ExchangeKind::Delayed {
            self.declare_delay_queue(meta, vhost, name, changes)?;
        }
        let state = self.vhost_mut(vhost)?;
        state.exchanges.insert(name.to_owned(), info.clone());
        let alternate = state.alternate_of(name, &info).map(str::to_owned);
        self.router.add_exchange(vhost, name, &info, alternate);
        let cost = Cost::of_object(name, &info.arguments);
        self.accounts.open(vhost, &Destination::Exchange { name: name.to_owned() }, cost);
        self.route_delays(vhost, name);
        Ok(MetaReply::Done)
    }

    /// Tells the router the alternate exchanges of a virtual host whose policies have changed.
    pub(in crate::meta) fn route_alternates(&mut self, vhost: &str) {
        let Some(state) = self.vhosts.get(vhost) else { return };
        for (name, info) in &state.exchanges {
            self.router.set_alternate(vhost, name, state.alternate_of(name, info).map(str::to_owned));
        }
    }

    pub(in crate::meta) fn delete_exchange(&mut self, vhost: &str, name: &str, if_unused: bool) -> Outcome {
        if name.is_empty() || name.starts_with("amq.") {
            let text = format!("deletion of system exchange '{name}' in vhost '{vhost}' not allowed");
            return Err(Refusal { code: 403, text });
        }
        if self.exchange(vhost, name).is_err() {
            return Ok(MetaReply::Done);
        }
        if if_unused && self.router.is_source(vhost, name) {
            return Err(Refusal { code: 406, text: format!("exchange '{name}' in vhost '{vhost}' in use") });
        }
        self.drop_exchanges(vhost, vec![name.to_owned()]);
        Ok(MetaReply::Done)
    }

    /// Deletes all exchanges that are not durable, with their bindings, after all members were down at the same time.
    /// As in RabbitMQ, auto-delete exchanges that lose their last binding by this are kept.
    pub(in crate::meta) fn drop_transient_exchanges(&mut self, changes: &mut Vec<Change>) -> Outcome {
        for (vhost, name) in self.transient_exchanges() {
            self.drop_exchange(&vhost, &name);
        }
        changes.push(Change::TransientExchangesDropped);
        Ok(MetaReply::Done)
    }

    /// Exchanges that are not durable, as virtual host and name.
    pub fn transient_exchanges(&self) -> Vec<(String, String)> {
        let of = |(vhost, state): (&String, &Vhost)| {
            let brief = state.exchanges.iter().filter(|(_, exchange)| !exchange.durable);
            brief.map(|(name, _)| (vhost.clone(), name.clone())).collect::<Vec<_>>()
        };
        self.vhosts.iter().flat_map(of).collect()
    }

    /// Deletes exchanges, and also auto-delete exchanges that lose their last binding by this. Uses a loop, because
    /// recursion along a chain of exchanges could exhaust the stack.
    fn drop_exchanges(&mut self, vhost: &str, mut going: Vec<String>) {
        while let Some(name) = going.pop() {
            going.extend(self.drop_exchange(vhost, &name));
        }
    }

    /// Deletes an exchange. Returns the auto-delete exchanges that lose their last binding by this.
    fn drop_exchange(&mut self, vhost: &str, name: &str) -> Vec<String> {
        let destinations = self.destinations_of(vhost, name);
        let Some(state) = self.vhosts.get_mut(vhost) else { return Vec::new() };
        let kind = state.exchanges.remove(name).map(|info| info.kind);
        for destination in destinations {
            let Some(bindings) = state.bindings.get_mut(&destination) else { continue };
            for binding in bindings.extract_if(between(name, &destination), |_| true) {
                self.accounts.release(vhost, &destination, Cost::of_binding(&binding, self.version));
            }
            if bindings.is_empty() {
                state.bindings.remove(&destination);
            }
        }
        let exchange = Destination::Exchange { name: name.to_owned() };
        let unused = self.unbind_all_to(vhost, &exchange);
        self.accounts.close(vhost, &exchange);
        self.router.remove_exchange(vhost, name);
        self.exchange_dropped(vhost, name, kind.unwrap_or_default());
        unused
    }

    /// All bindings that have this exchange as their source.
    pub fn bindings_from(&self, vhost: &str, name: &str) -> impl Iterator<Item = &Binding> {
        let all = self.vhost(vhost).map(|vhost| &vhost.bindings);
        let to = move |destination| Some(all?.get(&destination)?.range(between(name, &destination)));
        self.destinations_of(vhost, name).into_iter().filter_map(to).flatten()
    }

    /// The queues and exchanges to which an exchange has bindings.
    fn destinations_of(&self, vhost: &str, name: &str) -> Vec<Destination> {
        let destination = |target: &Target| match target {
            Target::Queue(queue) => Some(Destination::Queue { name: self.queue(*queue)?.name.clone() }),
            Target::Exchange(name) => Some(Destination::Exchange { name: name.clone() }),
            // `targets_of` takes the filters off.
            Target::Filtered(_) => None,
        };
        self.router.targets_of(vhost, name).into_iter().filter_map(destination).collect()
    }

    /// Deletes all bindings to a destination, and also auto-delete exchanges that lose their last binding by this.
    pub(in crate::meta) fn drop_bindings_to(&mut self, vhost: &str, destination: &Destination) {
        let unused = self.unbind_all_to(vhost, destination);
        self.drop_exchanges(vhost, unused);
    }

    /// Deletes all bindings to a destination. Returns the auto-delete exchanges that lose their last binding by this.
    fn unbind_all_to(&mut self, vhost: &str, destination: &Destination) -> Vec<String> {
        let Some(state) = self.vhosts.get_mut(vhost) else { return Vec::new() };
        let bindings = state.bindings.remove(destination).unwrap_or_default();
        bindings.into_iter().filter_map(|binding| self.unroute(vhost, &binding)).collect()
    }

    pub(in crate::meta) fn bind(&mut self, vhost: &str, mut binding: Binding, session: SessionId) -> Outcome {
        let target = self.ends_of(vhost, &binding, session)?;
        if binding.source.is_empty()
            || matches!(&binding.destination, Destination::Exchange { name } if name.is_empty())
        {
            return Err(default_exchange_refusal());
        }
        if let Destination::Queue { name } = &binding.destination {
            QueueOperation::Bind.check(vhost, name)?;
        }
        match self.exchange(vhost, &binding.source)?.rule().unwrap_or_default() {
            ExchangeKind::Headers => check_match_argument(&binding)?,
            ExchangeKind::ConsistentHash if weight(&binding.routing_key).is_none() => {
                let key = String::from_utf8_lossy(&binding.routing_key);
                let text = format!("the binding key must be a number of at least 1, the queue's weight: '{key}'");
                return Err(Refusal { code: 406, text });
            }
            _ => {}
        }
        binding.arguments.0.sort();
        let bindings = self.vhost_mut(vhost)?.bindings.entry(binding.destination.clone()).or_default();
        if bindings.insert(binding.clone()) {
            self.accounts.charge(vhost, &binding.destination, Cost::of_binding(&binding, self.version));
            self.router.add_binding(vhost, &binding, target, self.version);
        }
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn unbind(&mut self, vhost: &str, mut binding: Binding, session: SessionId) -> Outcome {
        // As in RabbitMQ, it is no error if an exchange, the queue or the binding does not exist.
        if let Err(refusal) = self.ends_of(vhost, &binding, session) {
            return if refusal.code == 404 { Ok(MetaReply::Done) } else { Err(refusal) };
        }
        if binding.source.is_empty() {
            return Err(default_exchange_refusal());
        }
        binding.arguments.0.sort();
        let all = &mut self.vhost_mut(vhost)?.bindings;
        let Some(bindings) = all.get_mut(&binding.destination) else { return Ok(MetaReply::Done) };
        invariant!(!bindings.is_empty(), "a destination's list is removed with its last binding");
        let removed = bindings.remove(&binding);
        if bindings.is_empty() {
            all.remove(&binding.destination);
        }
        let unused = if removed { self.unroute(vhost, &binding) } else { None };
        self.drop_exchanges(vhost, unused.into_iter().collect());
        Ok(MetaReply::Done)
    }

    /// Checks that both ends of a binding exist and that the connection may use them. Returns the destination as the
    /// router's target.
    fn ends_of(&self, vhost: &str, binding: &Binding, session: SessionId) -> Result<Target, Refusal> {
        let target = match &binding.destination {
            Destination::Queue { name } => Target::Queue(self.queue_named(vhost, name, session)?.0),
            Destination::Exchange { name } => {
                self.exchange(vhost, name)?;
                Target::Exchange(name.clone())
            }
        };
        self.exchange(vhost, &binding.source)?;
        Ok(target)
    }

    /// Removes a binding from the router. Returns its source if that is an auto-delete exchange without further
    /// bindings.
    fn unroute(&mut self, vhost: &str, binding: &Binding) -> Option<String> {
        self.accounts.release(vhost, &binding.destination, Cost::of_binding(binding, self.version));
        self.router.remove_binding(vhost, binding, self.version);
        let auto_delete = self.exchange(vhost, &binding.source).is_ok_and(|exchange| exchange.auto_delete);
        (auto_delete && !self.router.is_source(vhost, &binding.source)).then(|| binding.source.clone())
    }
}

/// Bindings are sorted by the name of their source, so all from `source` to `destination` lie in this range.
fn between(source: &str, destination: &Destination) -> Range<Binding> {
    let lower_bound = |source: String| Binding {
        source,
        destination: destination.clone(),
        routing_key: Bytes::new(),
        arguments: Arguments::default(),
    };
    lower_bound(source.to_owned())..lower_bound(format!("{source}\0"))
}

fn default_exchange_refusal() -> Refusal {
    Refusal { code: 403, text: "operation not permitted on the default exchange".to_owned() }
}

fn check_match_argument(binding: &Binding) -> Result<(), Refusal> {
    let text = match binding.arguments.get("x-match") {
        None => return Ok(()),
        Some(value) => match value.as_text() {
            Some("all" | "any" | "all-with-x" | "any-with-x") => return Ok(()),
            Some(other) => {
                format!("Invalid x-match field value \"{other}\"; expected all, any, all-with-x, or any-with-x")
            }
            None => format!("Invalid x-match field type {} (value {value}); expected longstr", value.type_name()),
        },
    };
    Err(Refusal { code: 406, text })
}

pub(super) fn check_equivalent(
    vhost: &str,
    name: &str,
    present: &ExchangeInfo,
    asked: &ExchangeInfo,
) -> Result<(), Refusal> {
    let what = format!("exchange '{name}' in vhost '{vhost}'");
    if present.kind != asked.kind {
        return Err(inequivalent("type", &what, &quoted(asked.kind), &quoted(present.kind)));
    }
    let flags = [
        ("durable", asked.durable, present.durable),
        ("auto_delete", asked.auto_delete, present.auto_delete),
        ("internal", asked.internal, present.internal),
    ];
    for (flag, asked, present) in flags {
        if asked != present {
            return Err(inequivalent(flag, &what, &boolean(asked), &boolean(present)));
        }
    }
    let hops = (present.kind == ExchangeKind::FederationUpstream).then_some(MAX_HOPS);
    inequivalent_arguments(
        &what,
        [ALTERNATE, "x-delayed-type"].into_iter().chain(hops),
        &asked.arguments,
        &present.arguments,
    )
}

fn quoted(kind: ExchangeKind) -> String {
    format!("'{}'", kind.name())
}
