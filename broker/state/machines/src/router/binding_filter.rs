//! Selectors and `noLocal` on bindings: conditions that a message must meet besides the rule of its exchange.

use std::cmp::Ordering;
use std::sync::Arc;

use holdfast_amqp_codec::Properties;

use super::binding_targets::Target;
use super::effort::{Effort, SelectorCost};
use crate::field_table::Value;
use crate::meta::{Binding, ExchangeKind, MetaMachine, Refusal};
use crate::selector::{ERLANG_ARGUMENT, MessageFields, NO_LOCAL_ARGUMENT, SELECTOR_ARGUMENT, Selector, SelectorError};
use crate::{Machine, MachineVersion};

/// For all bindings of a virtual host, since one publish may meet them all. The memory budget bounds the other work of
/// selectors, but a short pattern can read a long header many times.
const MAX_REPEATED_SEARCHES: usize = 4096;

/// What filters see of a message.
#[derive(Clone, Copy, Default)]
pub struct Candidate<'a> {
    /// Without them, every selector counts as true.
    pub properties: Option<&'a Properties>,
    /// Whether the value of a [`NO_LOCAL_ARGUMENT`] names the publisher.
    pub is_from: Option<&'a dyn Fn(&str) -> bool>,
    /// Without it, the work is neither counted nor limited.
    pub effort: Option<&'a Effort>,
}

impl<'a> Candidate<'a> {
    /// A message that no client publishes just now.
    pub fn of(properties: &'a Properties) -> Self {
        Self { properties: Some(properties), is_from: None, effort: None }
    }
}

/// The arguments of a binding that filter.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Conditions {
    selector: Option<Value>,
    erlang_selector: Option<Value>,
    no_local: Option<Value>,
}

impl Conditions {
    fn of(binding: &Binding, is_jms_topic: bool) -> Option<Self> {
        let get = |name| binding.arguments.get(name).cloned();
        let erlang_selector = get(ERLANG_ARGUMENT).filter(|_| is_jms_topic);
        let all = Self { selector: get(SELECTOR_ARGUMENT), erlang_selector, no_local: get(NO_LOCAL_ARGUMENT) };
        Some(all).filter(|all| *all != Self::default())
    }

    fn are_texts(&self) -> bool {
        [&self.selector, &self.erlang_selector, &self.no_local].into_iter().flatten().all(|it| it.as_text().is_some())
    }

    fn selectors(&self) -> Result<Box<[Selector]>, SelectorError> {
        let jms = self.selector.iter().map(|it| Selector::parse(it.as_text().unwrap_or_default()));
        let erlang = self.erlang_selector.iter().map(|it| Selector::parse_erlang(it.as_text().unwrap_or_default()));
        jms.chain(erlang).collect()
    }
}

#[derive(Debug)]
pub(crate) struct FilteredTarget {
    pub(crate) target: Target,
    conditions: Conditions,
    /// Derived from `conditions`. `None` if one is invalid, which selects nothing.
    selectors: Option<Box<[Selector]>>,
    cost: SelectorCost,
}

impl FilteredTarget {
    /// Returns the target itself if the binding has no filter.
    pub(super) fn around(target: Target, binding: &Binding, is_jms_topic: bool) -> Target {
        let Some(conditions) = Conditions::of(binding, is_jms_topic) else { return target };
        let selectors = conditions.selectors().ok();
        let cost = selectors.iter().flatten().map(cost_of).fold(SelectorCost::default(), SelectorCost::plus);
        Target::Filtered(Arc::new(Self { target, selectors, conditions, cost }))
    }

    pub(super) fn admits(self: &Arc<Self>, candidate: Candidate<'_>) -> bool {
        let excluded = self.conditions.no_local.as_ref().and_then(Value::as_text);
        let is_excluded = excluded.zip(candidate.is_from).is_some_and(|(client, is_from)| is_from(client));
        let Some(selectors) = self.selectors.as_ref().filter(|_| !is_excluded) else { return false };
        let Some(properties) = candidate.properties.filter(|_| !selectors.is_empty()) else { return true };
        let evaluate = || selectors.iter().all(|it| it.selects(&MessageFields::of(properties, 0)));
        match candidate.effort {
            Some(effort) => effort.selects(self, self.cost.for_properties(properties.as_bytes().len()), evaluate),
            None => evaluate(),
        }
    }
}

/// Each selector also reads all headers to find its own.
fn cost_of(selector: &Selector) -> SelectorCost {
    SelectorCost { fixed: selector.fixed_effort(), per_byte: selector.effort_per_byte() + 1 }
}

impl Target {
    pub(super) fn selector_cost(&self) -> SelectorCost {
        if let Target::Filtered(filtered) = self { filtered.cost } else { SelectorCost::default() }
    }

    pub(super) fn repeated_searches(&self) -> usize {
        let Target::Filtered(filtered) = self else { return 0 };
        filtered.selectors.as_deref().map_or(0, repeated_searches)
    }
}

fn repeated_searches(selectors: &[Selector]) -> usize {
    selectors.iter().map(Selector::repeated_searches).sum()
}

impl Ord for FilteredTarget {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.target, &self.conditions).cmp(&(&other.target, &other.conditions))
    }
}

impl PartialOrd for FilteredTarget {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for FilteredTarget {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for FilteredTarget {}

impl MetaMachine {
    /// In any virtual host.
    #[inline]
    pub fn has_binding_selectors(&self) -> bool {
        !self.router().selector_costs.is_empty()
    }

    /// The [`Effort`] for a message that meets the selectors of all bindings.
    pub fn max_selector_effort(&self, vhost: &str, properties: &Properties) -> usize {
        self.router().selector_costs.get(vhost).map_or(0, |cost| cost.for_properties(properties.as_bytes().len()))
    }

    fn has_room_for(&self, selectors: &[Selector], vhost: &str) -> bool {
        let added = repeated_searches(selectors);
        added == 0 || added + self.router().repeated_searches(vhost) <= MAX_REPEATED_SEARCHES
    }

    /// Gateways check this before they propose a binding, so that the grammar is no part of the machine version.
    ///
    /// # Errors
    /// The binding has a filter that cannot work, or lacks one that its exchange needs.
    pub fn check_binding_filter(&self, vhost: &str, binding: &Binding) -> Result<(), Refusal> {
        let source = &binding.source;
        let kind = self.exchange(vhost, source).ok().and_then(|exchange| exchange.rule()).unwrap_or_default();
        let is_jms_topic = kind == ExchangeKind::JmsTopic;
        let text = match Conditions::of(binding, is_jms_topic) {
            None if !is_jms_topic => return Ok(()),
            None => format!("a binding from '{source}' needs the argument {ERLANG_ARGUMENT} or {SELECTOR_ARGUMENT}"),
            Some(_) if self.version() < MachineVersion::SELECTORS => {
                "selectors and noLocal work once all members run this release: finish the upgrade first".to_owned()
            }
            Some(_)
                if matches!(kind, ExchangeKind::ConsistentHash | ExchangeKind::ModulusHash | ExchangeKind::Random) =>
            {
                format!("exchange '{source}' picks one queue, so a filter would drop messages: select in the consumer")
            }
            Some(conditions) if !conditions.are_texts() => {
                format!("the selector and {NO_LOCAL_ARGUMENT} of a binding must be strings")
            }
            Some(conditions) => match conditions.selectors() {
                Ok(selectors) if self.has_room_for(&selectors, vhost) || self.is_bound(vhost, binding) => return Ok(()),
                Ok(_) => format!(
                    "the LIKE patterns of all subscriptions in vhost '{vhost}' would need more than \
                     {MAX_REPEATED_SEARCHES} searches: use only one of the form '%text%', without '_'"
                ),
                Err(error) => error.to_string(),
            },
        };
        Err(Refusal { code: 406, text })
    }
}
