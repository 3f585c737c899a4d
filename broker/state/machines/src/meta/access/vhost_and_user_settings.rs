//! Stores the topic permissions, limits and descriptions of virtual hosts and users.
//!
//! They exist from [`crate::MachineVersion::MANAGEMENT`] on.

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_struct};
use crate::meta::access::permission_map::PermissionMap;
use crate::meta::access::quotas::Quotas;
use crate::meta::access::users::Permission;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::pattern::name_variables::{Spelling, literal};
use crate::meta::pattern::topic_permissions::KeyPattern;
use crate::meta::pattern::{ClientIdInKeys, Pattern};
use crate::meta::queue_names;
use crate::meta::record_types::{ExchangeKind, QueueInfo};
use crate::meta::replies_and_changes::{Change, MetaReply, Refusal};
use crate::meta::topology::internal_queues::QueueKindRules;
use crate::meta::topology::queue_types::QueueType;
use crate::version::MachineVersion;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Limits of a virtual host or a user. `None` = no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of client connections, over all members.
    pub connections: Option<u64>,
    /// Maximum number of queues of a virtual host.
    pub queues: Option<u64>,
    /// Maximum number of channels of a user, over all members.
    pub channels: Option<u64>,
    /// How fast each Kafka client of a user may create idempotent producers. From [`MachineVersion::CLIENT_QUOTAS`] on.
    pub new_producers_per_second: Option<u64>,
    pub quotas: Quotas,
}

impl Limits {
    /// Its name in the management API and in logs.
    pub const PRODUCER_RATE: &str = "max-new-producers-per-second";
}

/// Details of a virtual host that its administrators can set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VhostDetails {
    pub description: String,
    /// Tags. The broker does not interpret them.
    pub tags: Vec<String>,
    /// The type of queues that are declared without one.
    pub default_queue_type: Option<QueueType>,
}

/// Which routing keys a user may use with a topic exchange. Without a topic permission, the user may use all keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicPermission {
    pub vhost: String,
    pub user: String,
    pub exchange: String,
    /// A regular expression for the keys of publishes. `{username}` and `{vhost}` stand for the names of the user and
    /// the virtual host, and `{client_id}` for the id of an MQTT client.
    pub write: String,
    /// As `write`, for the keys of bindings.
    pub read: String,
}

impl TopicPermission {
    /// Fills the names of the user and the virtual host into one of the patterns.
    pub(in crate::meta) fn with_names(&self, text: &str, spelling: Spelling) -> String {
        text.replace("{username}", &literal(&self.user, spelling)).replace("{vhost}", &literal(&self.vhost, spelling))
    }

    /// The text that must be a regular expression for a machine of this version to accept the pattern.
    fn as_validated(&self, text: &str, version: MachineVersion) -> String {
        match version >= MachineVersion::LITERAL_NAMES {
            true => self.with_names(text, Spelling::Unchanged),
            false => text.replace("{username}", &self.user).replace("{vhost}", &self.vhost),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct TopicGrant {
    exchange: String,
    write: KeyPattern,
    read: KeyPattern,
}

/// Topic permissions by virtual host and user, ordered by exchange. Most users have one, for which a map is too large.
type Topics = BTreeMap<String, PermissionMap<Vec<TopicGrant>>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct Tenants {
    topics: Topics,
    vhost_limits: BTreeMap<String, Limits>,
    user_limits: BTreeMap<String, Limits>,
    vhosts: BTreeMap<String, VhostDetails>,
}

codec_struct! {
    TopicPermission { vhost, user, exchange, write, read }
}

/// The first byte of encoded limits has these flags. Without quotas, it is that of an `Option`, as in earlier versions.
const HAS_CONNECTIONS: u8 = 1;
const HAS_QUOTAS: u8 = 2;
const HAS_READ_RATE: u8 = 4;
const HAS_PRODUCER_RATE: u8 = 8;

impl Codec for Limits {
    fn encode(&self, out: &mut Writer) {
        let Quotas { stored_bytes, bytes_per_second, messages_per_second, read_bytes_per_second } = self.quotas;
        let quotas = Some([stored_bytes, bytes_per_second, messages_per_second]).filter(|it| *it != [None; 3]);
        let flags = [
            self.connections.map(|_| HAS_CONNECTIONS),
            quotas.map(|_| HAS_QUOTAS),
            read_bytes_per_second.map(|_| HAS_READ_RATE),
            self.new_producers_per_second.map(|_| HAS_PRODUCER_RATE),
        ];
        out.u8(flags.into_iter().flatten().sum());
        self.connections.iter().for_each(|connections| connections.encode(out));
        self.queues.encode(out);
        self.channels.encode(out);
        quotas.iter().flatten().for_each(|quota| quota.encode(out));
        read_bytes_per_second.iter().chain(&self.new_producers_per_second).for_each(|rate| rate.encode(out));
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let flags = input.u8()?;
        if flags & !(HAS_CONNECTIONS | HAS_QUOTAS | HAS_READ_RATE | HAS_PRODUCER_RATE) != 0 {
            return Err(DecodeError::Invalid("limits have an unknown flag"));
        }
        let number = |flag: u8, input: &mut Reader| (flags & flag != 0).then(|| u64::decode(input)).transpose();
        let quota = |input: &mut Reader| if flags & HAS_QUOTAS != 0 { Codec::decode(input) } else { Ok(None) };
        Ok(Limits {
            connections: number(HAS_CONNECTIONS, input)?,
            queues: Codec::decode(input)?,
            channels: Codec::decode(input)?,
            quotas: Quotas {
                stored_bytes: quota(input)?,
                bytes_per_second: quota(input)?,
                messages_per_second: quota(input)?,
                read_bytes_per_second: number(HAS_READ_RATE, input)?,
            },
            new_producers_per_second: number(HAS_PRODUCER_RATE, input)?,
        })
    }
}

/// The default type is stored as its name, which is empty if none is set.
impl Codec for VhostDetails {
    fn encode(&self, out: &mut Writer) {
        self.description.encode(out);
        self.tags.encode(out);
        self.default_queue_type.map_or("", QueueType::name).to_owned().encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (description, tags) = (Codec::decode(input)?, Codec::decode(input)?);
        let default_queue_type = QueueType::from_default(&String::decode(input)?)
            .map_err(|_| DecodeError::Invalid("the default queue type of a virtual host is unknown"))?;
        Ok(VhostDetails { description, tags, default_queue_type })
    }
}

impl Codec for Tenants {
    fn encode(&self, out: &mut Writer) {
        // As a list, without a copy of all permissions in memory.
        out.varint(self.topics.values().flat_map(|users| users.values()).map(|grants| grants.len() as u64).sum());
        self.topic_permissions().for_each(|permission| permission.encode(out));
        self.vhost_limits.encode(out);
        self.user_limits.encode(out);
        self.vhosts.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut tenants = Tenants::default();
        for _ in 0..input.length()? {
            tenants.set_topic(Codec::decode(input)?);
        }
        tenants.vhost_limits = Codec::decode(input)?;
        tenants.user_limits = Codec::decode(input)?;
        tenants.vhosts = Codec::decode(input)?;
        Ok(tenants)
    }
}

impl Tenants {
    fn set_topic(&mut self, permission: TopicPermission) {
        let [write, read] = [&permission.write, &permission.read].map(|text| KeyPattern::new(&permission, text));
        let TopicPermission { vhost, user, exchange, .. } = permission;
        let users = self.topics.entry(vhost).or_default();
        let mut grants = users.remove(&user).map_or_else(|| Vec::with_capacity(1), Arc::unwrap_or_clone);
        let grant = TopicGrant { exchange, write, read };
        match grants.binary_search_by(|it| it.exchange.cmp(&grant.exchange)) {
            Ok(at) => grants[at] = grant,
            Err(at) => grants.insert(at, grant),
        }
        users.insert(user, grants);
    }

    fn topic_permissions(&self) -> impl Iterator<Item = TopicPermission> {
        let pairs = self.topics.iter().flat_map(|(vhost, users)| users.keys().map(move |user| (user, vhost)));
        pairs.flat_map(|(user, vhost)| self.topic_permissions_of(user, vhost))
    }

    fn topic_permissions_of(&self, user: &str, vhost: &str) -> Vec<TopicPermission> {
        let exchanges = self.topics.get(vhost).and_then(|users| users.get(user)).into_iter().flat_map(|it| it.iter());
        let permission = |TopicGrant { exchange, write, read }: &TopicGrant| {
            let (write, read) = (write.text.to_string(), read.text.to_string());
            TopicPermission { vhost: vhost.to_owned(), user: user.to_owned(), exchange: exchange.clone(), write, read }
        };
        exchanges.map(permission).collect()
    }

    pub(super) fn set_user_limits(&mut self, user: &str, limits: Limits) {
        set_limits(&mut self.user_limits, user, limits);
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, name: &str) {
        self.topics.remove(name);
        self.vhost_limits.remove(name);
        self.vhosts.remove(name);
    }

    pub(in crate::meta) fn user_deleted(&mut self, name: &str) {
        self.user_limits.remove(name);
        self.topics.values_mut().for_each(|users| drop(users.remove(name)));
    }
}

/// Keeps only limits that limit something.
fn set_limits(all: &mut BTreeMap<String, Limits>, name: &str, limits: Limits) {
    if limits == Limits::default() {
        all.remove(name);
    } else {
        all.insert(name.to_owned(), limits);
    }
}

impl MetaMachine {
    /// Whether a user may publish with this routing key ([`Permission::Write`]), or bind with it. As in RabbitMQ, topic
    /// permissions limit only exchanges of the type `topic`.
    pub fn may_use_topic(
        &self,
        user: &str,
        vhost: &str,
        permission: Permission,
        exchange: &str,
        key: &[u8],
        client_id: Option<&ClientIdInKeys>,
    ) -> bool {
        let Some(pattern) = self.key_pattern(user, vhost, permission, exchange) else { return true };
        std::str::from_utf8(key).is_ok_and(|key| pattern.matches(key, user, vhost, client_id))
    }

    /// Whether no topic permission limits a user on this exchange.
    pub fn may_use_all_topics(&self, user: &str, vhost: &str, permission: Permission, exchange: &str) -> bool {
        self.key_pattern(user, vhost, permission, exchange)
            .is_none_or(|pattern| pattern.text.trim_start_matches('^').trim_end_matches('$') == ".*")
    }

    fn key_pattern(&self, user: &str, vhost: &str, permission: Permission, exchange: &str) -> Option<&KeyPattern> {
        let grants = self.tenants.topics.get(vhost)?.get(user)?;
        let grant = &grants[grants.binary_search_by(|it| it.exchange.as_str().cmp(exchange)).ok()?];
        if self.exchange(vhost, exchange).is_ok_and(|exchange| exchange.kind != ExchangeKind::Topic) {
            return None;
        }
        Some(if permission == Permission::Write { &grant.write } else { &grant.read })
    }

    /// All topic permissions, ordered by virtual host, user and exchange.
    pub fn topic_permissions(&self) -> impl Iterator<Item = TopicPermission> {
        self.tenants.topic_permissions()
    }

    /// The topic permissions of a user in a virtual host, ordered by exchange.
    pub fn topic_permissions_of(&self, user: &str, vhost: &str) -> Vec<TopicPermission> {
        self.tenants.topic_permissions_of(user, vhost)
    }

    pub fn vhost_limits(&self, vhost: &str) -> Limits {
        self.tenants.vhost_limits.get(vhost).copied().unwrap_or_default()
    }

    pub fn user_limits(&self, user: &str) -> Limits {
        self.tenants.user_limits.get(user).copied().unwrap_or_default()
    }

    pub fn users_with_limits(&self) -> impl Iterator<Item = &str> {
        self.tenants.user_limits.keys().map(String::as_str)
    }

    /// The quotas of the virtual hosts that have any limit.
    pub fn vhost_quotas(&self) -> impl Iterator<Item = (&str, Quotas)> {
        self.tenants.vhost_limits.iter().map(|(name, limits)| (name.as_str(), limits.quotas))
    }

    pub fn user_quotas(&self) -> impl Iterator<Item = (&str, Quotas)> {
        self.tenants.user_limits.iter().map(|(name, limits)| (name.as_str(), limits.quotas))
    }

    /// The details of a virtual host; empty if none were set.
    pub fn vhost_details(&self, vhost: &str) -> VhostDetails {
        self.tenants.vhosts.get(vhost).cloned().unwrap_or_default()
    }

    pub(in crate::meta) fn set_topic_permission(
        &mut self,
        permission: TopicPermission,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !self.users.contains_key(&permission.user) {
            return Err(Refusal { code: 404, text: format!("no user '{}'", permission.user) });
        }
        self.vhost_mut(&permission.vhost)?;
        let compiled = |text| Pattern::compact(&permission.as_validated(text, self.version));
        for pattern in [compiled(&permission.write)?, compiled(&permission.read)?] {
            self.check_pattern(&pattern)?;
        }
        self.tenants.set_topic(permission);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    /// Removes a user's topic permissions in a virtual host: for one exchange, or with an empty name for all.
    pub(in crate::meta) fn clear_topic_permissions(
        &mut self,
        vhost: &str,
        user: &str,
        exchange: &str,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if let Some(users) = self.tenants.topics.get_mut(vhost)
            && let Some(mut exchanges) = users.remove(user).map(Arc::unwrap_or_clone)
        {
            exchanges.retain(|it| !exchange.is_empty() && it.exchange != exchange);
            if !exchanges.is_empty() {
                users.insert(user.to_owned(), exchanges);
            }
            self.tenants.topics.retain(|_, users| !users.is_empty());
        }
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn set_vhost_limits(
        &mut self,
        vhost: &str,
        limits: Limits,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        self.vhost_mut(vhost)?;
        set_limits(&mut self.tenants.vhost_limits, vhost, limits);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn set_user_limits(
        &mut self,
        user: &str,
        limits: Limits,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        if !self.users.contains_key(user) {
            return Err(Refusal { code: 404, text: format!("no user '{user}'") });
        }
        self.tenants.set_user_limits(user, limits);
        changes.push(Change::Access);
        Ok(MetaReply::Done)
    }

    pub(in crate::meta) fn set_vhost_details(&mut self, vhost: &str, details: VhostDetails) -> Outcome {
        self.vhost_mut(vhost)?;
        self.tenants.vhosts.insert(vhost.to_owned(), details);
        Ok(MetaReply::Done)
    }

    /// The queues of a virtual host that count towards `max-queues`.
    pub fn counted_queues(&self, vhost: &str) -> u64 {
        let Some(vhost) = self.vhost(vhost) else { return 0 };
        let uncounted =
            queue_names::SINGLETONS.into_iter().filter(|name| !QueueKindRules::of(name).is_counted(self.version));
        let singletons = uncounted.filter(|name| vhost.queues.contains_key(*name)).count();
        (vhost.queues.len() - singletons - queue_names::jms_client_ids_in(vhost)) as u64
    }

    /// Refuses a new queue if its virtual host has reached its limit.
    pub(in crate::meta) fn check_queue_limit(&self, asked: &QueueInfo) -> Result<(), Refusal> {
        let QueueInfo { vhost, name, .. } = asked;
        match self
            .vhost_limits(vhost)
            .queues
            .filter(|max| self.counted_queues(vhost) >= *max && QueueKindRules::of(name).is_counted(self.version))
        {
            None => Ok(()),
            Some(max) => {
                let text = format!("cannot declare queue '{name}': queue limit in vhost '{vhost}' ({max}) is reached");
                Err(Refusal { code: 406, text })
            }
        }
    }
}
