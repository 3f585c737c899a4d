//! Stores each virtual host's RabbitMQ-style policies, and computes a queue's effective policy from those that match
//! its name.

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};
use crate::field_table::{Arguments, Value};
use crate::ids::QueueId;
use crate::meta::links::resolve_federation_policies::Upstreams;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::pattern::Pattern;
use crate::meta::record_types::{QueueInfo, Vhost};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::settings::policy_error::PolicyError;
use crate::meta::settings::policy_keys::{self, Promote, Replication};
use crate::meta::topology::queue_types::QueueType;
use crate::meta::topology::vhosts_exchanges_bindings::ALTERNATE;
use crate::version::MachineVersion;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Maximum length of a policy's name and pattern in bytes, the same as for the names that it matches (AMQP short
/// strings).
const MAX_TEXT_BYTES: usize = 255;

/// The objects to which a policy applies, as named by RabbitMQ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ApplyTo {
    #[default]
    All,
    Queues,
    Exchanges,
    /// `classic_queues`: all queues that are neither quorum queues nor streams.
    ClassicQueues,
    QuorumQueues,
    /// From [`MachineVersion::STREAMS`] on.
    Streams,
}

codec_enum!(ApplyTo, "apply-to" { 1 => All, 2 => Queues, 3 => Exchanges, 4 => ClassicQueues, 5 => QuorumQueues, 6 => Streams });

impl ApplyTo {
    const NAMES: [(&'static str, ApplyTo); 6] = [
        ("all", ApplyTo::All),
        ("queues", ApplyTo::Queues),
        ("exchanges", ApplyTo::Exchanges),
        ("classic_queues", ApplyTo::ClassicQueues),
        ("quorum_queues", ApplyTo::QuorumQueues),
        ("streams", ApplyTo::Streams),
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, kind)| *kind == self).map_or("all", |(name, _)| name)
    }

    /// # Errors
    /// Lists the permitted names.
    pub fn from_name(name: &str) -> Result<ApplyTo, PolicyError> {
        let found = Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
        found.ok_or_else(|| {
            let names = Self::NAMES.map(|(name, _)| name);
            PolicyError::UnknownApplyTo { name: name.to_owned(), known: names.into() }
        })
    }
}

/// A policy as set by [`MetaCommand::PutPolicy`](crate::meta::MetaCommand::PutPolicy).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewPolicy {
    /// A regular expression that is searched for anywhere in the names of queues and exchanges.
    pub pattern: String,
    pub apply_to: ApplyTo,
    /// If several policies match, the one with the highest priority applies; among equal ones, the first by name.
    pub priority: i64,
    /// Keys and values. [`MetaCommand::PutPolicy`](crate::meta::MetaCommand::PutPolicy) refuses unknown keys.
    pub definition: Arguments,
}

codec_struct! {
    NewPolicy { pattern, apply_to, priority, definition }
}

impl NewPolicy {
    fn covers_queue(&self, queue: &QueueInfo) -> bool {
        let kind = QueueType::of(&queue.arguments);
        let capabilities = kind.capabilities();
        // A policy that mirrors all queues must not take the place of the one that limits a stream.
        let takes_replica_keys = kind != QueueType::Stream || self.apply_to == ApplyTo::Streams;
        [ApplyTo::All, ApplyTo::Queues, capabilities.apply_to].contains(&self.apply_to)
            && !self.has_any(capabilities.foreign_policy_keys)
            && (takes_replica_keys || !self.has_any(policy_keys::REPLICA_KEYS))
    }

    fn covers_exchanges(&self) -> bool {
        matches!(self.apply_to, ApplyTo::All | ApplyTo::Exchanges) && !self.has_any(policy_keys::STREAM_KEYS)
    }

    fn has_any(&self, keys: &[&str]) -> bool {
        keys.iter().any(|key| self.definition.get(key).is_some())
    }
}

/// A validated policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    asked: NewPolicy,
    pattern: Pattern,
    pub(in crate::meta) upstreams: Option<Upstreams>,
}

impl Policy {
    fn new(name: &str, asked: NewPolicy, is_operator: bool, version: MachineVersion) -> Result<Policy, PolicyError> {
        for (what, text) in [("name", name), ("pattern", asked.pattern.as_str())] {
            if text.len() > MAX_TEXT_BYTES {
                return Err(PolicyError::TooLong { what, bytes: text.len(), max: MAX_TEXT_BYTES });
            }
        }
        if name.is_empty() {
            return Err(PolicyError::NoName);
        }
        policy_keys::check(&asked.definition, is_operator, version)?;
        if asked.apply_to == ApplyTo::Streams && Replication::of(&asked.definition).manual_sync {
            return Err(PolicyError::ManualSyncOfStreams);
        }
        Ok(Policy { pattern: Pattern::new(&asked.pattern)?, upstreams: Upstreams::of(&asked.definition)?, asked })
    }

    fn fits(&self, name: &str, covers: impl Fn(&NewPolicy) -> bool) -> bool {
        covers(&self.asked) && self.pattern.matches(name)
    }

    /// The policy as it was set.
    pub fn asked(&self) -> &NewPolicy {
        &self.asked
    }
}

impl Codec for Policy {
    fn encode(&self, out: &mut Writer) {
        self.asked.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let asked = NewPolicy::decode(input)?;
        let pattern = Pattern::new(&asked.pattern).map_err(|_| DecodeError::Invalid("a policy's pattern"))?;
        let upstreams = Upstreams::of(&asked.definition).map_err(|_| DecodeError::Invalid("a policy's upstreams"))?;
        Ok(Policy { asked, pattern, upstreams })
    }
}

/// RabbitMQ's two kinds of policies: user policies and operator policies. At most one of each kind applies to a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyKind {
    User,
    /// Set by the cluster's administrators, not by the Kubernetes operator. Users cannot exceed its limits.
    Operator,
}

codec_enum!(PolicyKind, "policy kind" { 1 => User, 2 => Operator });

/// The combined policy of one queue or exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EffectivePolicy {
    /// The name of the matching user policy.
    pub user: Option<String>,
    /// The name of the matching operator policy.
    pub operator: Option<String>,
    /// The merged definition of both, sorted by key.
    pub definition: Arguments,
    pub(in crate::meta) replication: Replication,
}

impl Vhost {
    pub(in crate::meta) fn policies_of(&self, kind: PolicyKind) -> &BTreeMap<String, Policy> {
        match kind {
            PolicyKind::User => &self.policies,
            PolicyKind::Operator => &self.operator_policies,
        }
    }

    /// The policy of this kind that applies to a queue or exchange: the matching one with the highest priority.
    fn best(&self, kind: PolicyKind, name: &str, covers: impl Fn(&NewPolicy) -> bool) -> Option<Named<'_>> {
        let mut best: Option<Named<'_>> = None;
        for named in self.policies_of(kind) {
            if best.is_none_or(|best| rank(named) < rank(best)) && named.1.fits(name, &covers) {
                best = Some(named);
            }
        }
        best
    }

    /// The value of a key in the user policy that applies to an exchange.
    pub(in crate::meta) fn exchange_key(&self, exchange: &str, key: &str) -> Option<&Value> {
        // Most virtual hosts have no policy with this key, so that no patterns need to be compared.
        if !self.policies.values().any(|policy| policy.asked.definition.get(key).is_some()) {
            return None;
        }
        self.exchange_policy(exchange)?.asked.definition.get(key)
    }

    /// The user policy that applies to an exchange.
    pub(in crate::meta) fn exchange_policy(&self, exchange: &str) -> Option<&Policy> {
        Some(self.best(PolicyKind::User, exchange, NewPolicy::covers_exchanges)?.1)
    }

    fn effective(&self, name: &str, covers: impl Fn(&NewPolicy) -> bool) -> Option<EffectivePolicy> {
        EffectivePolicy::of(self.best(PolicyKind::User, name, &covers), self.best(PolicyKind::Operator, name, &covers))
    }
}

/// A policy with its name.
type Named<'a> = (&'a String, &'a Policy);

/// Of the policies that match, the one with the lowest rank applies.
fn rank<'a>((name, policy): Named<'a>) -> (Reverse<i64>, &'a String) {
    (Reverse(policy.asked.priority), name)
}

impl EffectivePolicy {
    fn of(user: Option<Named<'_>>, operator: Option<Named<'_>>) -> Option<EffectivePolicy> {
        if user.is_none() && operator.is_none() {
            return None;
        }
        let nothing = Arguments::default();
        let [of_user, of_operator] =
            [user, operator].map(|found| found.map_or(&nothing, |(_, policy)| &policy.asked.definition));
        let definition = policy_keys::merge(of_user, of_operator);
        let replication = Replication::of(&definition);
        let [user, operator] = [user, operator].map(|found| found.map(|(name, _)| name.clone()));
        Some(EffectivePolicy { user, operator, definition, replication })
    }
}

/// One policy that was set or deleted. It is compared with each queue once. Other policies are compared only with the
/// queues that lose this one.
struct Replaced<'a> {
    name: &'a str,
    before: Option<&'a Policy>,
    now: Option<Named<'a>>,
    /// The policies of this kind that can follow `before`, best first. Better ones did not match its queues.
    successors: Vec<Named<'a>>,
}

impl<'a> Replaced<'a> {
    fn new(name: &'a str, before: Option<&'a Policy>, all: &'a BTreeMap<String, Policy>) -> Replaced<'a> {
        let was_below = |(other, policy): &Named<'_>| {
            before.is_some_and(|before| {
                (Reverse(policy.asked.priority), other.as_str()) >= (Reverse(before.asked.priority), name)
            })
        };
        let mut successors: Vec<Named<'a>> = all.iter().filter(|named| named.0 == name || was_below(named)).collect();
        successors.sort_unstable_by_key(|named| rank(*named));
        Replaced { name, before, now: all.get_key_value(name), successors }
    }

    /// The policy of this kind for a queue to which `present` has applied so far.
    fn best(&self, queue: &QueueInfo, present: Option<Named<'a>>, was_this: bool) -> Option<Named<'a>> {
        let fits = |named: &Named<'_>| named.1.fits(&queue.name, |policy| policy.covers_queue(queue));
        if was_this {
            return self.successors.iter().copied().find(fits);
        }
        self.now.filter(|now| present.is_none_or(|present| rank(*now) < rank(present))).filter(fits).or(present)
    }

    fn concerns_exchange(&self, name: &str) -> bool {
        let mut both = self.before.into_iter().chain(self.now.map(|(_, policy)| policy));
        both.any(|policy| policy.fits(name, NewPolicy::covers_exchanges))
    }
}

impl MetaMachine {
    /// All policies of a kind, as virtual host, name and policy.
    pub fn policies(&self, kind: PolicyKind) -> impl Iterator<Item = (&str, &str, &Policy)> {
        self.vhosts.iter().flat_map(move |(vhost, info)| {
            info.policies_of(kind).iter().map(|(name, policy)| (vhost.as_str(), name.as_str(), policy))
        })
    }

    /// The effective policy of a queue, if a policy matches it.
    pub fn policy_of(&self, queue: QueueId) -> Option<&EffectivePolicy> {
        self.effective.get(&queue)
    }

    pub(in crate::meta) fn operator_definition(&self, vhost: &str, name: &str) -> Option<&Arguments> {
        Some(&self.vhost(vhost)?.operator_policies.get(name)?.asked.definition)
    }

    /// Whether policies permit an automatic forced recovery when the queue has lost its majority. Not permitted without
    /// a matching policy.
    pub fn promote(&self, queue: QueueId) -> Promote {
        self.policy_of(queue).map(|policy| policy.replication.promote).unwrap_or_default()
    }

    /// True if the effective policy of any queue says `ha-promote-on-failure: always`.
    pub fn promotes_any(&self) -> bool {
        self.effective.values().any(|policy| policy.replication.promote.on_failure)
    }

    /// The effective policy of an exchange, if a policy matches it.
    pub fn policy_of_exchange(&self, vhost: &str, name: &str) -> Option<EffectivePolicy> {
        self.vhost(vhost)?.effective(name, NewPolicy::covers_exchanges)
    }

    pub(in crate::meta) fn put_policy(
        &mut self,
        kind: PolicyKind,
        vhost: &str,
        name: String,
        policy: NewPolicy,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let policy = Policy::new(&name, policy, kind == PolicyKind::Operator, self.version)
            .map_err(|text| Refusal { code: 406, text: format!("policy '{name}': {text}") })?;
        self.check_pattern(&policy.pattern)?;
        let before = self.policies_mut(kind, vhost)?.insert(name.clone(), policy);
        self.apply_policy(kind, vhost, &name, before.as_ref(), changes);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn delete_policy(
        &mut self,
        kind: PolicyKind,
        vhost: &str,
        name: &str,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let Some(before) = self.policies_mut(kind, vhost)?.remove(name) else {
            return Err(Refusal { code: 404, text: format!("no policy '{name}' in vhost '{vhost}'") });
        };
        self.apply_policy(kind, vhost, name, Some(&before), changes);
        Ok(MetaReply::Done)
    }

    fn policies_mut(&mut self, kind: PolicyKind, vhost: &str) -> Result<&mut BTreeMap<String, Policy>, Refusal> {
        let Some(vhost) = self.vhosts.get_mut(vhost) else {
            return Err(Refusal { code: 404, text: format!("no vhost '{vhost}'") });
        };
        Ok(match kind {
            PolicyKind::User => &mut vhost.policies,
            PolicyKind::Operator => &mut vhost.operator_policies,
        })
    }

    /// Computes the effective policy of a queue from the present policies.
    pub(in crate::meta) fn match_policies(&self, queue: &QueueInfo) -> Option<EffectivePolicy> {
        self.vhost(&queue.vhost)?.effective(&queue.name, |policy| policy.covers_queue(queue))
    }

    /// Recomputes the effective policies of the queues that the change of one policy concerns, and moves their replicas
    /// accordingly. Also updates the alternate exchanges.
    fn apply_policy(
        &mut self,
        kind: PolicyKind,
        vhost: &str,
        name: &str,
        before: Option<&Policy>,
        changes: &mut Vec<Change>,
    ) {
        let Some(state) = self.vhosts.get(vhost) else { return };
        let replaced = Replaced::new(name, before, state.policies_of(kind));
        let has_alternate = |policy: &Policy| policy.asked.definition.get(ALTERNATE).is_some();
        if kind == PolicyKind::User && state.policies.values().chain(before).any(has_alternate) {
            for (name, info) in state.exchanges.iter().filter(|(name, _)| replaced.concerns_exchange(name)) {
                self.router.set_alternate(vhost, name, state.alternate_of(name, info).map(str::to_owned));
            }
        }
        let changed = |queue: &QueueId| {
            let (info, effective) = (self.queues.get(queue)?, self.effective.get(queue));
            let name_of = |kind| match kind {
                PolicyKind::User => effective?.user.as_deref(),
                PolicyKind::Operator => effective?.operator.as_deref(),
            };
            let present = |kind| state.policies_of(kind).get_key_value(name_of(kind)?);
            let was_this = name_of(kind) == Some(replaced.name);
            let best = replaced.best(info, present(kind), was_this);
            let is_this = best.is_some_and(|(name, _)| name == replaced.name);
            (was_this || is_this).then(|| match kind {
                PolicyKind::User => (*queue, EffectivePolicy::of(best, present(PolicyKind::Operator))),
                PolicyKind::Operator => (*queue, EffectivePolicy::of(present(PolicyKind::User), best)),
            })
        };
        for (queue, now) in state.queues.values().filter_map(changed).collect::<Vec<_>>() {
            let before = match now.clone() {
                Some(now) => self.effective.insert(queue, now),
                None => self.effective.remove(&queue),
            };
            let placed = |policy: Option<EffectivePolicy>| {
                let of = policy.map(|policy| policy.replication).unwrap_or_default();
                (of.mode, of.manual_sync, of.leader_zones)
            };
            if placed(before) != placed(now) {
                self.retarget_queue(queue, changes);
            }
        }
        changes.push(Change::Replication);
    }

    /// Recomputes the effective policies of all queues.
    pub(in crate::meta) fn derive_policies(&mut self) {
        self.effective = self.match_all_policies();
    }

    pub(in crate::meta) fn match_all_policies(&self) -> BTreeMap<QueueId, EffectivePolicy> {
        self.queues.iter().filter_map(|(id, queue)| Some((*id, self.match_policies(queue)?))).collect()
    }
}

/// Keys of a definition that have no effect in this machine version. Members refuse a policy with such a key.
pub fn keys_not_honoured(definition: &Arguments, version: MachineVersion) -> Vec<String> {
    let too_new = definition.iter().filter(|(name, value)| policy_keys::is_too_new(name, value, version));
    too_new.map(|(name, _)| name.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{BootId, MemberId};
    use crate::meta::pattern::COMPARED;
    use crate::meta::{Owner, Placement};
    use proptest::prelude::*;
    use proptest::sample::select;

    fn with_queues(names: impl IntoIterator<Item = String>) -> MetaMachine {
        let mut meta = MetaMachine::new();
        meta.put_vhost("/", &mut Vec::new()).expect("a virtual host");
        for (id, name) in (1..).map(QueueId).zip(names) {
            meta.vhost_mut("/").expect("created").queues.insert(name.clone(), id);
            let placement = Placement::Transient { owner: Owner { member: MemberId(1), boot: BootId(1) } };
            let (vhost, arguments) = ("/".to_owned(), Arguments::default());
            let info =
                QueueInfo { vhost, name, durable: false, exclusive: None, auto_delete: false, arguments, placement };
            meta.queues.insert(id, info);
        }
        meta
    }

    fn policy(pattern: &str, priority: i64, length: i64) -> NewPolicy {
        let definition = Arguments::from([("max-length", Value::I64(length))]);
        NewPolicy { pattern: pattern.into(), apply_to: ApplyTo::All, priority, definition }
    }

    #[test]
    fn a_change_of_one_policy_compares_each_queue_about_once() {
        const QUEUES: usize = 500;
        let mut meta = with_queues((0..QUEUES).map(|number| format!("q{}.{number}", number % 100)));
        let mut compared = |name: &str, policy: Option<NewPolicy>| {
            COMPARED.set(0);
            let outcome = match policy {
                Some(policy) => meta.put_policy(PolicyKind::User, "/", name.into(), policy, &mut Vec::new()),
                None => meta.delete_policy(PolicyKind::User, "/", name, &mut Vec::new()),
            };
            assert_eq!(outcome, Ok(MetaReply::Done));
            COMPARED.get()
        };
        for number in 0..100 {
            assert!(compared(&format!("p{number}"), Some(policy(&format!("^q{number}\\."), 1, 1))) <= QUEUES);
        }
        assert!(compared("p7", Some(policy("^q7\\.", 1, 2))) <= QUEUES);
        assert!(compared("p7", Some(policy("^other", 0, 2))) <= 2 * QUEUES);
        assert!(compared("p8", None) <= QUEUES);
        assert!(compared("all", Some(policy(".", 9, 1))) <= QUEUES);
        assert!(compared("all", Some(policy(".", 9, 2))) <= QUEUES);
    }

    proptest! {
        #[test]
        fn single_changes_give_the_same_as_matching_everything_again(
            steps in prop::collection::vec(
                (
                    select(&[PolicyKind::User, PolicyKind::Operator][..]),
                    select(&["p", "q", "r", "s"][..]),
                    prop::option::weighted(0.8, (select(&["", "^a", "b", "c$", "^ab$"][..]), 0..3_i64, 0..4_i64)),
                ),
                1..30,
            ),
        ) {
            let mut meta = with_queues(["a", "ab", "abc", "bc", "x"].map(str::to_owned));
            for (kind, name, set) in steps {
                let _ = match set {
                    Some((pattern, priority, length)) => {
                        let apply_to = if length == 3 { ApplyTo::QuorumQueues } else { ApplyTo::Queues };
                        let policy = NewPolicy { apply_to, ..policy(pattern, priority, length) };
                        meta.put_policy(kind, "/", name.into(), policy, &mut Vec::new())
                    }
                    None => meta.delete_policy(kind, "/", name, &mut Vec::new()),
                };
                prop_assert_eq!(&meta.effective, &meta.match_all_policies());
            }
        }
    }
}
