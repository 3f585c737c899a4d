//! Describes how a queue, user or other object in the broker differs from the spec of its Kubernetes resource.

use serde_json::{Map, Value};

use super::{Key, Request};

#[derive(Clone, Debug, PartialEq)]
pub enum Comparison {
    Same,
    /// The requests declare the broker object, in this order.
    Missing(Vec<Request>),
    /// `what` names the fields or parts that differ, without their values.
    Differs {
        what: String,
        requests: Vec<Request>,
    },
    /// Only a deletion would make the broker object what the spec says. The text names the argument, and says what to
    /// do.
    CannotChange(String),
}

impl Comparison {
    /// For a broker object that `request` declares and also changes. `wanted` has the fields that its `row` should
    /// have.
    pub(super) fn of_mutable(row: Option<&Value>, wanted: &Value, request: Request) -> Self {
        let Some(row) = row else { return Self::Missing(vec![request]) };
        let differing = fields(wanted).filter(|(name, value)| row[name] != **value);
        Self::of_differences(differing.map(|(name, _)| name.as_str()).collect(), vec![request])
    }

    pub(super) fn of_differences(names: Vec<&str>, requests: Vec<Request>) -> Self {
        if names.is_empty() { Self::Same } else { Self::Differs { what: names.join(", "), requests } }
    }

    /// For a broker object that exists and cannot change. Both values are objects with the names that the spec has.
    pub(super) fn of_immutable(key: &Key, present: &Value, wanted: &Value) -> Self {
        let Some(name) = differing(present, wanted).first().copied() else { return Self::Same };
        let shown = |value: &Value| match value {
            Value::Null => "not set".to_owned(),
            value => value.to_string().chars().take(100).collect(),
        };
        Self::CannotChange(format!(
            "{name} of {key} cannot change: it is {} in the cluster, and {} in the spec. Write what the cluster has, \
             or delete it in the cluster, which also deletes its messages and bindings, and it is declared again",
            shown(&present[name]),
            shown(&wanted[name]),
        ))
    }

    /// The first comparison, unless that finds no difference.
    pub(super) fn or_else(self, next: impl FnOnce() -> Self) -> Self {
        if self == Self::Same { next() } else { self }
    }
}

/// The names of the fields that only one of two objects has, or that have different values.
pub(super) fn differing<'a>(one: &'a Value, other: &'a Value) -> Vec<&'a str> {
    let names = fields(one).chain(fields(other)).map(|(name, _)| name.as_str());
    let mut names: Vec<&str> = names.filter(|name| one[name] != other[name]).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flat_map(Map::iter)
}

/// Whether a listed value has these texts, in any order.
pub(super) fn has_same_items(listed: &Value, wanted: &Value) -> bool {
    let sorted = |list: &Value| {
        let mut items: Vec<String> = list.as_array().into_iter().flatten().map(Value::to_string).collect();
        items.sort_unstable();
        items.dedup();
        items
    };
    sorted(listed) == sorted(wanted)
}
