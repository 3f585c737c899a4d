//! The set of queues and exchanges to which bindings route.

use super::binding_filter::FilteredTarget;
use crate::ids::QueueId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The queue or exchange to which a binding routes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Queue(QueueId),
    /// Another exchange of the same virtual host, by name.
    Exchange(String),
    /// One of the two, for some messages only.
    Filtered(Arc<FilteredTarget>),
}

impl Target {
    pub(crate) fn unfiltered(&self) -> &Target {
        if let Target::Filtered(filtered) = self { &filtered.target } else { self }
    }
}

/// A set of targets with the number of bindings to each. Several bindings can have the same target and differ only in
/// their arguments.
#[derive(Clone, Debug, Default)]
pub(super) struct Targets(BTreeMap<Target, u32>);

impl Targets {
    pub(super) fn add(&mut self, target: Target) {
        *self.0.entry(target).or_default() += 1;
    }

    pub(super) fn remove(&mut self, target: &Target) {
        if let Some(count) = self.0.get_mut(target) {
            *count -= 1;
            if *count == 0 {
                self.0.remove(target);
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Target> {
        self.0.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
