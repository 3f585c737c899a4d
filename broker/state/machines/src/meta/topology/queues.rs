//! Declares and deletes queues in the cluster's replicated metadata.
//!
//! Also checks that a repeated declaration matches the existing queue, and enforces exclusive access.

use crate::field_table::{Arguments, Value};
use crate::ids::{Incarnation, MemberId, QueueId, RaftGroupId, SessionId};
use crate::machine::ApplyMeta;
use crate::meta::command::Destination;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::placement::member_selection::{self, PlacementConstraints};
use crate::meta::record_types::{Owner, Placement, QueueInfo, RaftGroupMetadata};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::settings::message_group_arguments::InvalidGrouping;
use crate::meta::settings::streams::{MAX_SEGMENT_BYTES, MIN_FILTER_BYTES, interval_ms};
use crate::meta::topology::internal_queues::{LimitRule, QueueKindRules};
use crate::meta::topology::memory_accounting::Cost;
use crate::meta::topology::queue_types::{NamedType, QueueType};
use crate::queue::{Grouping, QueueSettings};
use crate::snapshot;
use crate::version::MachineVersion;
use crate::{impossible, invariant};
use std::collections::BTreeMap;

/// Arguments that must be equal when an existing queue is declared again. Differences in other arguments are ignored,
/// as in RabbitMQ.
const COMPARED: [&str; 18] = [
    "x-expires",
    "x-message-ttl",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-dead-letter-strategy",
    "x-max-length",
    "x-max-length-bytes",
    "x-max-in-memory-length",
    "x-max-in-memory-bytes",
    "x-max-priority",
    "x-overflow",
    "x-queue-mode",
    "x-queue-version",
    QueueType::ARGUMENT,
    "x-single-active-consumer",
    "x-delivery-limit",
    "x-quorum-initial-group-size",
    "x-queue-master-locator",
];

/// Further arguments that must be equal when a stream is declared again.
const COMPARED_OF_STREAMS: [&str; 4] =
    ["x-max-age", "x-stream-max-segment-size-bytes", "x-initial-cluster-size", "x-queue-leader-locator"];

/// The settings from a declaration that the queue's own machine needs.
pub fn queue_settings(queue: &QueueInfo) -> QueueSettings {
    let limit = queue.arguments.get("x-delivery-limit").and_then(Value::as_integer);
    QueueSettings {
        auto_delete: queue.auto_delete,
        // -1 means no limit.
        delivery_limit: limit.filter(|limit| *limit >= 0).map(|limit| u32::try_from(limit).unwrap_or(u32::MAX)),
        dead_letters: queue.arguments.get("x-dead-letter-exchange").is_some()
            || QueueKindRules::of(&queue.name).limits == LimitRule::UntilDue,
    }
}

/// The connection that declares a queue.
#[derive(Clone, Copy, Default)]
pub(in crate::meta) struct Declarer<'a> {
    pub session: SessionId,
    /// Members that the gateway cannot reach. A new queue is placed on others if there are enough.
    pub silent: &'a [MemberId],
    /// See [`PlacementConstraints::siblings`].
    pub siblings: Option<&'a BTreeMap<MemberId, member_selection::Load>>,
    pub is_restore: bool,
}

impl MetaMachine {
    pub fn queue(&self, id: QueueId) -> Option<&QueueInfo> {
        self.queues.get(&id)
    }

    /// True if the queue was ever declared, even if it was deleted since.
    pub fn was_declared(&self, id: QueueId) -> bool {
        id.0 <= self.last_queue
    }

    pub fn queues(&self) -> impl Iterator<Item = (QueueId, &QueueInfo)> {
        self.queues.iter().map(|(id, queue)| (*id, queue))
    }

    pub fn queues_after(&self, id: QueueId) -> impl Iterator<Item = QueueId> {
        self.queues.range(QueueId(id.0.saturating_add(1))..).map(|(id, _)| *id)
    }

    /// The number of queues that have their own Raft group on disk.
    pub fn replicated_queues(&self) -> u64 {
        self.groups.len().saturating_sub(1) as u64
    }

    /// The largest number of queue replicas that any member holds or should hold.
    pub fn max_replicas(&self) -> u64 {
        self.loads.values().map(|load| load.replicas).max().unwrap_or_default()
    }

    /// The number of queues, transient ones included.
    pub fn queue_count(&self) -> usize {
        self.queues.len()
    }

    /// The queue with this name, for a session that wants to use it.
    ///
    /// # Errors
    /// 404 if it does not exist; 405 if it is exclusive to another connection or being restored. The texts are those of
    /// RabbitMQ.
    pub fn queue_named(&self, vhost: &str, name: &str, session: SessionId) -> Result<(QueueId, &QueueInfo), Refusal> {
        let id = self.vhost(vhost).and_then(|vhost| vhost.queues.get(name));
        let Some((id, queue)) = id.and_then(|id| Some((*id, self.queues.get(id)?))) else {
            return Err(Refusal { code: 404, text: format!("no queue '{name}' in vhost '{vhost}'") });
        };
        if self.is_being_restored(vhost, name) {
            let text = format!("queue '{name}' in vhost '{vhost}' is being restored from a backup, and not complete");
            return Err(Refusal { code: 405, text });
        }
        if queue.exclusive.is_some_and(|owner| owner != session) {
            return Err(locked(queue));
        }
        Ok((id, queue))
    }

    /// Declares a queue. `asked.placement` is ignored, since the placement is decided here.
    pub(in crate::meta) fn declare_queue(
        &mut self,
        meta: &ApplyMeta,
        mut asked: QueueInfo,
        by: Declarer<'_>,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !by.is_restore && self.version >= MachineVersion::REPLAYS {
            asked.arguments.set(super::replay_queues::ARGUMENT, None);
        }
        match self.queue_named(&asked.vhost, &asked.name, by.session) {
            Ok((queue, present)) => {
                match self.undeclared.get(&queue).copied() {
                    Some(known) => self.declare_adopted(queue, &asked, &known, changes)?,
                    None => check_equivalent(present, &asked, self.version)?,
                }
                // Whoever declares the queue of a shared subscription may rely on it without being on its list.
                self.accounts.take_subscribers(&asked.vhost, &Destination::Queue { name: asked.name });
                return Ok(MetaReply::QueueDeclared { queue, created: false });
            }
            Err(refusal) if refusal.code != 404 => return Err(refusal),
            Err(_) => {}
        }
        if !QueueKindRules::of(&asked.name).is_declarable(self.version) {
            let text = format!("queue name '{}' contains reserved prefix 'amq.*'", asked.name);
            return Err(Refusal { code: 403, text });
        }
        self.check_not_reserved(&asked)?;
        check_arguments(&asked, self)?;
        if asked.is_stream() {
            self.check_not_locked(&asked.vhost, &asked.name)?;
        }
        self.vhost_mut(&asked.vhost)?;
        self.check_queue_limit(&asked)?;
        let queue = QueueId(self.last_queue + 1);
        let placement = self.place_queue(meta, queue, &asked, by, changes)?;
        self.last_queue = queue.0;
        self.router.add_queue(&asked.vhost, &asked.name, queue);
        let same_named = self.vhost_mut(&asked.vhost)?.queues.insert(asked.name.clone(), queue);
        invariant!(same_named.is_none(), "a name leads to one queue");
        if let Some(policy) = self.match_policies(&asked) {
            self.effective.insert(queue, policy);
        }
        let info = QueueInfo { placement, ..asked };
        self.transients.add(queue, &info);
        self.accounts.open(&info.vhost, &Destination::Queue { name: info.name.clone() }, Cost::of_queue(&info));
        let replaced = self.queues.insert(queue, info);
        invariant!(replaced.is_none(), "a queue's id is never reused");
        if let Placement::Replicated { group } = placement {
            self.await_copies_of_new(group);
        }
        changes.push(Change::QueueCreated { queue });
        Ok(MetaReply::QueueDeclared { queue, created: true })
    }

    /// Completes a queue that a forced recovery has added without its declaration. The new declaration must agree with
    /// the settings known to the queue's own machine.
    fn declare_adopted(
        &mut self,
        id: QueueId,
        asked: &QueueInfo,
        known: &QueueSettings,
        changes: &mut Vec<Change>,
    ) -> Result<(), Refusal> {
        let Some(present) = self.queues.get(&id) else {
            impossible!("an adopted queue exists when it is declared");
            return Ok(());
        };
        let (auto_delete, arguments) = (asked.auto_delete, asked.arguments.clone());
        let declared = QueueInfo { auto_delete, arguments, ..present.clone() };
        if self.version >= MachineVersion::STREAMS && declared.is_stream() != present.is_stream() {
            let [new, known] = [&declared, present].map(|it| if it.is_stream() { "'stream'" } else { "another type" });
            return Err(inequivalent(QueueType::ARGUMENT, &describe(asked), new, known));
        }
        check_equivalent(&declared, asked, self.version)?;
        check_arguments(&declared, self)?;
        check_settings(&declared, known)?;
        let object = Destination::Queue { name: asked.name.clone() };
        self.accounts.release(&asked.vhost, &object, Cost::of_queue(present));
        self.accounts.charge(&asked.vhost, &object, Cost::of_queue(&declared));
        match self.match_policies(&declared) {
            Some(policy) => drop(self.effective.insert(id, policy)),
            None => drop(self.effective.remove(&id)),
        }
        self.queues.insert(id, declared);
        self.undeclared.remove(&id);
        self.retarget_queue(id, changes);
        changes.push(Change::Replication);
        Ok(())
    }

    fn place_queue(
        &mut self,
        meta: &ApplyMeta,
        queue: QueueId,
        asked: &QueueInfo,
        Declarer { session, silent, siblings, .. }: Declarer<'_>,
        changes: &mut Vec<Change>,
    ) -> Result<Placement, Refusal> {
        let near = self.member_of_boot(session.boot);
        if asked.exclusive.is_some() || !asked.durable {
            // A boot that has ended or is unknown cannot hold a queue.
            let Some(member) = near else {
                return Err(Refusal { code: 541, text: "the declaring member does not run".to_owned() });
            };
            return Ok(Placement::Transient { owner: Owner { member, boot: session.boot } });
        }
        let (silent, siblings) = (silent.iter().copied().collect(), siblings.cloned().unwrap_or_default());
        let constraints = PlacementConstraints { silent, siblings, ..self.constraints_for_new(asked, near) };
        let Some(chosen) = self.place(&constraints) else {
            return Err(Refusal { code: 541, text: "the cluster has no members".to_owned() });
        };
        invariant!(chosen.voters.contains(&chosen.leader), "the first leader of a group is one of its voters");
        self.last_group += 1;
        let group = RaftGroupId(self.last_group);
        let incarnation = Incarnation { counter: 1, nonce: self.nonce(meta, group) };
        let bootstrapped = RaftGroupMetadata::bootstrapped(incarnation, &chosen.voters, chosen.leader);
        let info = RaftGroupMetadata { queues: [queue].into(), ..bootstrapped };
        member_selection::count(&mut self.loads, &info);
        let replaced = self.groups.insert(group, info);
        invariant!(replaced.is_none(), "a group's id is never reused");
        changes.push(Change::GroupCreated { group });
        Ok(Placement::Replicated { group })
    }

    /// The number of replicas of a queue without a policy: 1 with fewer than 3 expected members, else 3, unless the
    /// cluster sets another number.
    pub fn factor(&self) -> u32 {
        match &self.cluster {
            Some(cluster) if cluster.replication_factor > 0 => cluster.replication_factor,
            Some(cluster) if cluster.expected.len() >= 3 => 3,
            _ => 1,
        }
    }

    /// A number that cannot be predicted without the log of group 0. It differs between clusters, and between
    /// recoveries of the same cluster.
    fn nonce(&self, meta: &ApplyMeta, group: RaftGroupId) -> u64 {
        let cluster = self.cluster.as_ref().map_or("", |cluster| cluster.cluster_id.as_str());
        let epoch = self.cluster.as_ref().map_or(0, |cluster| cluster.epoch);
        let seed = format!("{cluster}/{epoch}/{group}/{}/{}", meta.term, meta.index);
        snapshot::digest(seed.as_bytes())
    }

    /// Deletes a queue and its bindings, and also its group if the group has no other queue.
    pub(in crate::meta) fn drop_queue(&mut self, id: QueueId, changes: &mut Vec<Change>) {
        let Some(queue) = self.queues.remove(&id) else { return };
        self.remember_if_stream(id, &queue);
        self.remember_if_temporary(id, &queue);
        self.offset_gaps.queue_deleted(id);
        self.transients.remove(id, &queue);
        self.topic_settings.remove(&id);
        self.mqtt.queue_deleted(&queue);
        self.effective.remove(&id);
        self.undeclared.remove(&id);
        let named = self.vhosts.get_mut(&queue.vhost).and_then(|vhost| vhost.queues.remove(&queue.name));
        invariant!(named == Some(id), "a queue's virtual host lists it under its name");
        let object = Destination::Queue { name: queue.name.clone() };
        self.drop_bindings_to(&queue.vhost, &object);
        self.accounts.close(&queue.vhost, &object);
        self.router.remove_queue(&queue.vhost, &queue.name);
        self.forget_restore(&queue.vhost, &queue.name);
        let owner = match queue.placement {
            Placement::Transient { owner } => Some(owner.boot),
            Placement::Replicated { group } => {
                self.leave_group(id, group, changes);
                None
            }
        };
        changes.push(Change::QueueDeleted { queue: id, owner });
    }

    fn leave_group(&mut self, queue: QueueId, id: RaftGroupId, changes: &mut Vec<Change>) {
        let Some(group) = self.groups.get_mut(&id) else {
            impossible!("a group exists as long as its queues");
            return;
        };
        let was_listed = group.queues.remove(&queue);
        invariant!(was_listed, "a group lists its queues");
        if group.queues.is_empty() {
            invariant!(id != RaftGroupId::META, "the metadata group is never destroyed");
            let incarnation = group.incarnation;
            member_selection::discount(&mut self.loads, group);
            self.groups.remove(&id);
            self.unsettled.remove(&id);
            self.unsynchronised.remove(&id);
            self.record_copies(id);
            changes.push(Change::GroupDestroyed { group: id, incarnation });
        }
    }
}

fn describe(queue: &QueueInfo) -> String {
    format!("queue '{}' in vhost '{}'", queue.name, queue.vhost)
}

fn locked(queue: &QueueInfo) -> Refusal {
    let text = format!(
        "cannot obtain exclusive access to locked {}. It could be originally declared on another connection or the \
         exclusive property value does not match that of the original declaration.",
        describe(queue)
    );
    Refusal { code: 405, text }
}

pub(super) fn check_equivalent(present: &QueueInfo, asked: &QueueInfo, version: MachineVersion) -> Result<(), Refusal> {
    if asked.exclusive.is_some() != present.exclusive.is_some() {
        return Err(locked(present));
    }
    let what = describe(asked);
    let as_in_rabbitmq = version >= MachineVersion::COMPARED_AS_IN_RABBITMQ;
    // An exclusive queue ends with its connection in any case, so its `durable` flag makes no difference.
    let is_durable = |queue: &QueueInfo| queue.durable && !(as_in_rabbitmq && queue.exclusive.is_some());
    let flags =
        [("durable", is_durable(asked), is_durable(present)), ("auto_delete", asked.auto_delete, present.auto_delete)];
    for (flag, asked, present) in flags {
        if asked != present {
            return Err(inequivalent(flag, &what, &boolean(asked), &boolean(present)));
        }
    }
    let is_compared = |name: &&str| *name != QueueType::ARGUMENT || !as_in_rabbitmq || !has_same_type(asked, present);
    let of_streams = COMPARED_OF_STREAMS.into_iter().filter(|_| present.is_stream());
    let of_groups =
        [Grouping::BY, Grouping::MAX_UNACKED].into_iter().filter(|_| version >= MachineVersion::MESSAGE_GROUPS);
    inequivalent_arguments(
        &what,
        COMPARED.into_iter().filter(is_compared).chain(of_streams).chain(of_groups),
        &asked.arguments,
        &present.arguments,
    )
}

/// Compares queue types if only one of two declarations names a type: true if the existing queue fits this type. A
/// replicated queue fits `classic` and `quorum`, any other queue only `classic`. Both must name the type `stream`.
///
/// False if both declarations name a type, or neither does. The caller then compares the arguments.
fn has_same_type(asked: &QueueInfo, present: &QueueInfo) -> bool {
    match (NamedType::in_arguments(&asked.arguments), NamedType::in_arguments(&present.arguments)) {
        _ if asked.is_stream() || present.is_stream() => false,
        (None, Some(NamedType::Known(kind))) | (Some(NamedType::Known(kind)), None) => {
            kind.capabilities().may_be_transient || matches!(present.placement, Placement::Replicated { .. })
        }
        _ => false,
    }
}

/// Checks that a declaration agrees with the settings of a queue whose declaration is unknown.
fn check_settings(declared: &QueueInfo, known: &QueueSettings) -> Result<(), Refusal> {
    let (what, asked) = (describe(declared), queue_settings(declared));
    let limit = |settings: &QueueSettings| settings.delivery_limit.map_or("none".to_owned(), |limit| limit.to_string());
    let some = |is_there: bool| if is_there { "a value" } else { "none" };
    let fields = [
        ("auto_delete", boolean(asked.auto_delete), boolean(known.auto_delete)),
        ("x-delivery-limit", limit(&asked), limit(known)),
        ("x-dead-letter-exchange", some(asked.dead_letters).to_owned(), some(known.dead_letters).to_owned()),
    ];
    match fields.iter().find(|(_, asked, known)| asked != known) {
        Some((field, asked, known)) => Err(inequivalent(field, &what, asked, known)),
        None => Ok(()),
    }
}

/// RabbitMQ's error for a property that differs from the existing one.
pub(in crate::meta) fn inequivalent(field: &str, what: &str, asked: &str, present: &str) -> Refusal {
    let text = format!("inequivalent arg '{field}' for {what}: received {asked} but current is {present}");
    Refusal { code: 406, text }
}

pub(in crate::meta) fn boolean(value: bool) -> String {
    format!("'{value}'")
}

/// Fails for the first argument in `names` that differs between two declarations.
pub(in crate::meta) fn inequivalent_arguments(
    what: &str,
    names: impl IntoIterator<Item = &'static str>,
    asked: &Arguments,
    present: &Arguments,
) -> Result<(), Refusal> {
    let text = |value: Option<&Value>| match value {
        None => "none".to_owned(),
        Some(value) => format!("the value '{value}' of type '{}'", value.type_name()),
    };
    for name in names {
        let (asked, present) = (asked.get(name), present.get(name));
        let same = match (asked, present) {
            (None, None) => true,
            (Some(asked), Some(present)) => asked.equivalent(present),
            _ => false,
        };
        if !same {
            return Err(inequivalent(name, what, &text(asked), &text(present)));
        }
    }
    Ok(())
}

/// The values that RabbitMQ permits for an argument.
enum Rule {
    NotNegative,
    /// A number of at least 0, or -1 for no limit.
    LimitOrNone,
    Positive,
    AtMost(i64),
    AtLeast(i64),
    /// A text such as `7D`.
    Interval,
    Text,
    OneOf(&'static [&'static str]),
    Boolean,
}

/// The longest time to live, in milliseconds: ten years.
const TEN_YEARS_MS: i64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// Rules that hold from [`MachineVersion::QUEUE_LIMITS`] on.
const LIMIT_RULES: [(&str, Rule); 9] = [
    ("x-expires", Rule::AtMost(TEN_YEARS_MS)),
    ("x-message-ttl", Rule::AtMost(TEN_YEARS_MS)),
    ("x-consumer-timeout", Rule::NotNegative),
    ("x-delayed-retry-type", Rule::OneOf(&["disabled", "all", "failed", "returned"])),
    ("x-delayed-retry-min", Rule::Positive),
    ("x-delayed-retry-max", Rule::Positive),
    ("x-message-deduplication", Rule::Boolean),
    ("x-queue-version", Rule::Positive),
    ("x-queue-version", Rule::AtMost(2)),
];

/// Holds from [`MachineVersion::RETRY_MULTIPLIER`] on.
const MULTIPLIER_RULE: (&str, Rule) = ("x-delayed-retry-multiplier", Rule::Positive);

/// Rules that hold only for streams. They replace other rules for the same arguments.
const STREAM_RULES: [(&str, Rule); 6] = [
    // Clients of RabbitMQ's stream protocol set the older names, so exported definitions have them.
    ("x-queue-leader-locator", Rule::OneOf(&["client-local", "balanced", "least-leaders", "random"])),
    ("x-max-age", Rule::Interval),
    ("x-initial-cluster-size", Rule::Positive),
    ("x-stream-max-segment-size-bytes", Rule::AtMost(MAX_SEGMENT_BYTES)),
    ("x-stream-filter-size-bytes", Rule::AtLeast(MIN_FILTER_BYTES as i64)),
    ("x-stream-filter-size-bytes", Rule::AtMost(u8::MAX as i64)),
];

const RULES: [(&str, Rule); 15] = [
    ("x-expires", Rule::Positive),
    ("x-message-ttl", Rule::NotNegative),
    ("x-max-length", Rule::NotNegative),
    ("x-max-length-bytes", Rule::NotNegative),
    ("x-max-priority", Rule::AtMost(255)),
    ("x-delivery-limit", Rule::LimitOrNone),
    ("x-quorum-initial-group-size", Rule::Positive),
    ("x-dead-letter-exchange", Rule::Text),
    ("x-dead-letter-routing-key", Rule::Text),
    ("x-dead-letter-strategy", Rule::OneOf(&["at-most-once", "at-least-once"])),
    ("x-overflow", Rule::OneOf(&["drop-head", "reject-publish", "reject-publish-dlx"])),
    ("x-queue-leader-locator", Rule::OneOf(&["client-local", "balanced"])),
    ("x-queue-master-locator", Rule::OneOf(&["client-local", "min-masters", "random"])),
    ("x-queue-mode", Rule::OneOf(&["default", "lazy"])),
    ("x-single-active-consumer", Rule::Boolean),
];

/// The type of a queue argument's value, for protocols whose headers are all text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentType {
    Integer,
    Boolean,
    Text,
}

/// The arguments that have no [`Rule`], because other code checks them or they have no effect.
const WITHOUT_RULES: [(&str, ArgumentType); 5] = [
    (QueueType::ARGUMENT, ArgumentType::Text),
    (Grouping::BY, ArgumentType::Text),
    (Grouping::MAX_UNACKED, ArgumentType::Integer),
    ("x-max-in-memory-length", ArgumentType::Integer),
    ("x-max-in-memory-bytes", ArgumentType::Integer),
];

impl ArgumentType {
    /// `None` if queues have no argument of this name.
    pub fn of(name: &str) -> Option<ArgumentType> {
        let rules = RULES.iter().chain(&LIMIT_RULES).chain(&STREAM_RULES).chain([&MULTIPLIER_RULE]);
        let mut all = rules.map(|(name, rule)| (*name, rule.argument_type())).chain(WITHOUT_RULES);
        all.find(|(known, _)| *known == name).map(|(_, kind)| kind)
    }
}

impl Rule {
    fn argument_type(&self) -> ArgumentType {
        match self {
            Rule::NotNegative | Rule::LimitOrNone | Rule::Positive | Rule::AtMost(_) | Rule::AtLeast(_) => {
                ArgumentType::Integer
            }
            Rule::Interval | Rule::Text | Rule::OneOf(_) => ArgumentType::Text,
            Rule::Boolean => ArgumentType::Boolean,
        }
    }

    /// Says why a value is not permitted, in RabbitMQ's words.
    fn broken_by(&self, value: &Value) -> Option<String> {
        let wrong_type = || Some(format!("{{unacceptable_type,{}}}", value.type_name()));
        match self {
            Rule::NotNegative | Rule::LimitOrNone | Rule::Positive | Rule::AtMost(_) | Rule::AtLeast(_) => {
                match (self, value.as_integer()) {
                    (_, None) => wrong_type(),
                    (Rule::LimitOrNone, Some(-1)) => None,
                    (_, Some(number)) if number < 0 => Some(format!("{{value_negative,{number}}}")),
                    (Rule::Positive, Some(0)) => Some("{value_zero,0}".to_owned()),
                    (Rule::AtMost(max), Some(number)) if number > *max => {
                        Some(format!("{{max_value_exceeded,{number}}}"))
                    }
                    (Rule::AtLeast(min), Some(number)) if number < *min => {
                        Some(format!("it must be at least {min}, not {number}"))
                    }
                    _ => None,
                }
            }
            Rule::Interval => match value.as_text() {
                None => wrong_type(),
                Some(text) if interval_ms(text).is_some() => None,
                Some(_) => Some("invalid_max_age; write a number above 0 and Y, M, D, h, m or s, as in 7D".to_owned()),
            },
            Rule::Text => {
                if value.as_text().is_some() {
                    None
                } else {
                    wrong_type()
                }
            }
            Rule::OneOf(choices) => match value.as_text() {
                None => wrong_type(),
                Some(text) if choices.contains(&text) => None,
                Some(text) => Some(format!("{{unsupported_value,<<\"{text}\">>}}")),
            },
            Rule::Boolean => {
                if matches!(value, Value::Bool(_)) {
                    None
                } else {
                    wrong_type()
                }
            }
        }
    }
}

/// An argument value that asks for the default behaviour.
enum Plain {
    Text(&'static str),
    False,
}

impl Plain {
    fn is(&self, value: &Value) -> bool {
        match self {
            Plain::Text(text) => value.as_text() == Some(text),
            Plain::False => *value == Value::Bool(false),
        }
    }
}

/// Arguments that change how messages are handled, but have no effect before [`MachineVersion::QUEUE_LIMITS`]. Each is
/// listed with the values that ask for the default behaviour. Earlier machine versions refuse all other values, because
/// clients would rely on an effect that is missing.
///
/// Not listed are arguments that are only hints in RabbitMQ too: `x-queue-mode`, `x-queue-version`,
/// `x-max-in-memory-length`, `x-max-in-memory-bytes`, `x-queue-leader-locator`, `x-queue-master-locator`,
/// `x-quorum-initial-group-size`.
const WITHOUT_LIMITS: [(&str, &[Plain]); 11] = [
    ("x-message-ttl", &[]),
    ("x-expires", &[]),
    ("x-max-length", &[]),
    ("x-max-length-bytes", &[]),
    // `reject-publish` is accepted because at-least-once dead-lettering needs it in RabbitMQ. It has no effect without
    // a length limit.
    ("x-overflow", &[Plain::Text("drop-head"), Plain::Text("reject-publish")]),
    ("x-max-priority", &[]),
    ("x-single-active-consumer", &[Plain::False]),
    ("x-delayed-retry-type", &[]),
    ("x-delayed-retry-min", &[]),
    ("x-delayed-retry-max", &[]),
    ("x-deduplication-header", &[]),
];

/// Returns the type of a new queue, if the broker has this type and the queue's flags fit it.
fn check_type(queue: &QueueInfo, version: MachineVersion) -> Result<QueueType, Refusal> {
    let what = describe(queue);
    let precondition = |text: String| Err(Refusal { code: 406, text });
    match NamedType::in_arguments(&queue.arguments).unwrap_or(NamedType::Known(QueueType::default())) {
        NamedType::Known(kind) if kind.capabilities().since > version => {
            // Replies are part of the state, so these are the texts of the released versions.
            if version < MachineVersion::COMPARED_AS_IN_RABBITMQ {
                return Err(Refusal { code: 540, text: format!("{what}: queue type 'stream' is not implemented") });
            }
            precondition(format!(
                "invalid arg 'x-queue-type' for {what}: there are no streams in this version; declare a 'quorum' queue"
            ))
        }
        NamedType::Known(kind) if kind.capabilities().may_be_transient => Ok(kind),
        NamedType::Known(_) if !queue.durable => precondition(format!("invalid property 'non-durable' for {what}")),
        NamedType::Known(_) if queue.exclusive.is_some() => {
            precondition(format!("invalid property 'exclusive-owner' for {what}"))
        }
        NamedType::Known(kind) if kind.fits(&queue.name, queue.auto_delete) => Ok(kind),
        NamedType::Known(_) if queue.auto_delete => precondition(format!("invalid property 'auto-delete' for {what}")),
        NamedType::Known(kind) => precondition(format!("a queue of the type '{}' needs a name", kind.name())),
        NamedType::Unknown(value) => {
            precondition(format!("invalid arg 'x-queue-type' for {what}: unsupported queue type '{value}'"))
        }
    }
}

pub(in crate::meta) fn check_arguments(queue: &QueueInfo, meta: &MetaMachine) -> Result<(), Refusal> {
    let (version, unchecked) = (meta.version, meta.rabbitmq_compatibility().behaviour().unchecked_arguments);
    let what = describe(queue);
    let precondition = |text: String| Err(Refusal { code: 406, text });
    let capabilities = check_type(queue, version)?.capabilities();
    let limit_rules = LIMIT_RULES.iter().filter(|_| version >= MachineVersion::QUEUE_LIMITS);
    let multiplier_rule = Some(&MULTIPLIER_RULE).filter(|_| version >= MachineVersion::RETRY_MULTIPLIER);
    let stream_rules: &[(&str, Rule)] = if queue.is_stream() { &STREAM_RULES } else { &[] };
    let common = RULES.iter().chain(limit_rules).filter(|(name, _)| stream_rules.iter().all(|(own, _)| own != name));
    for (name, rule) in common.chain(stream_rules).chain(multiplier_rule).filter(|(name, _)| !unchecked.contains(name))
    {
        if let Some(reason) = queue.arguments.get(name).and_then(|value| rule.broken_by(value)) {
            return precondition(format!("invalid arg '{name}' for {what}: {reason}"));
        }
    }
    if version >= MachineVersion::MESSAGE_GROUPS
        && let Err(InvalidGrouping { argument, reason }) = Grouping::of(&queue.arguments)
    {
        return precondition(format!("invalid arg '{argument}' for {what}: {reason}"));
    }
    let has = |name: &str| queue.arguments.get(name).is_some();
    let has_limits = version >= MachineVersion::QUEUE_LIMITS;
    let (refused, reason) = capabilities.refused_arguments;
    if let Some(name) = refused.iter().find(|name| has_limits && has(name)) {
        return precondition(format!("invalid arg '{name}' for {what}: {reason}"));
    }
    if has("x-dead-letter-routing-key") && !has("x-dead-letter-exchange") {
        let reason = "routing_key_but_no_dlx_defined";
        return precondition(format!("invalid arg 'x-dead-letter-routing-key' for {what}: {reason}"));
    }
    let retries = queue.arguments.get("x-delayed-retry-type").and_then(Value::as_text);
    if has_limits && retries.is_some_and(|kind| kind != "disabled") && !has("x-delayed-retry-min") {
        return precondition(format!("invalid arg 'x-delayed-retry-type' for {what}: x-delayed-retry-min is missing"));
    }
    for (name, without_effect) in WITHOUT_LIMITS.iter().filter(|_| !has_limits) {
        let asked = queue.arguments.get(name).filter(|value| !without_effect.iter().any(|plain| plain.is(value)));
        if let Some(value) = asked {
            return precondition(format!(
                "arg '{name}' for {what}: this version does not support it yet (received '{value}'); declare the queue without it"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a STOMP client could not declare an existing queue that has the argument.
    #[test]
    fn each_compared_argument_has_a_type() {
        for name in COMPARED.into_iter().chain(COMPARED_OF_STREAMS) {
            assert!(ArgumentType::of(name).is_some(), "{name}");
        }
    }
}
