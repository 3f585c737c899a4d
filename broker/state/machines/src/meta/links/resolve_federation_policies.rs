//! Resolves which exchanges and queues are federated by policies, and from which upstreams.

use crate::field_table::{Arguments, Value};
use crate::meta::machine::MetaMachine;
use crate::meta::pattern::Pattern;
use crate::meta::record_types::Vhost;
use crate::meta::settings::policy_error::PolicyError;
use crate::meta::topology::internal_queues::QueueOperation;

pub(in crate::meta) const UPSTREAM: &str = "federation-upstream";
pub(in crate::meta) const UPSTREAM_SET: &str = "federation-upstream-set";
pub(in crate::meta) const UPSTREAM_PATTERN: &str = "federation-upstream-pattern";

/// The upstreams that a policy names. They need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Upstreams {
    One(String),
    Set(String),
    /// Those whose names match. This is also what the set `all` stands for.
    Matching(Pattern),
}

impl Upstreams {
    /// # Errors
    /// The definition has several keys of federation, or a pattern that is not a regular expression.
    pub(in crate::meta) fn of(definition: &Arguments) -> Result<Option<Upstreams>, PolicyError> {
        let texts = [UPSTREAM, UPSTREAM_SET, UPSTREAM_PATTERN].map(|key| definition.get(key).and_then(Value::as_text));
        Ok(Some(match texts {
            [None, None, None] => return Ok(None),
            [Some(name), None, None] => Upstreams::One(name.to_owned()),
            [None, Some("all"), None] => Upstreams::Matching(Pattern::everything()),
            [None, Some(set), None] => Upstreams::Set(set.to_owned()),
            [None, None, Some(pattern)] => Upstreams::Matching(Pattern::new(pattern)?),
            _ => return Err(PolicyError::SeveralUpstreamKeys),
        }))
    }
}

impl MetaMachine {
    /// The federated exchanges of a virtual host, by name. The default exchange and internal ones are never federated.
    pub fn federated_exchanges(&self, vhost: &str) -> impl Iterator<Item = (&str, &Upstreams)> {
        self.federating(vhost).into_iter().flat_map(|vhost| {
            let open = vhost.exchanges.iter().filter(|(name, info)| !name.is_empty() && !info.internal);
            open.filter_map(|(name, _)| Some((name.as_str(), vhost.exchange_policy(name)?.upstreams.as_ref()?)))
        })
    }

    /// The federated queues of a virtual host, by name. Exclusive ones, streams, internal queues and those that serve a
    /// downstream's link are never federated.
    pub fn federated_queues(&self, vhost: &str) -> impl Iterator<Item = (&str, &Upstreams)> {
        self.federating(vhost).into_iter().flat_map(move |vhost| {
            vhost.queues.iter().filter_map(move |(name, id)| {
                let upstreams = vhost.policies.get(self.policy_of(*id)?.user.as_ref()?)?.upstreams.as_ref()?;
                let queue = self.queue(*id).filter(|queue| queue.exclusive.is_none() && !queue.is_stream())?;
                let serves = queue.arguments.get("x-internal-purpose").is_some()
                    || QueueOperation::Federate.is_refused_for(name);
                (!serves).then_some((name.as_str(), upstreams))
            })
        })
    }

    /// The virtual host, if any of its policies federates. Most have none, so that no names need to be compared.
    fn federating(&self, vhost: &str) -> Option<&Vhost> {
        self.vhost(vhost).filter(|vhost| vhost.policies.values().any(|policy| policy.upstreams.is_some()))
    }
}
