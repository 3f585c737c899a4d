//! Says whose OpenWire's temporary destinations are, and keeps the messages of a temporary topic from others.
//!
//! A client names each `CONNECTION_ID:NUMBER`, and has the exclusive queue `jms-temp-KIND:NAME:SOCKET` for it. Every
//! client can learn a connection id and log in with it, so the names of an id belong to the user who has used one first.
//! The metadata remember that user when the queues end, since the client creates them again after a failover.

use std::collections::BTreeMap;

use crate::codec::codec_struct;
use crate::ids::QueueId;
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::QueueInfo;
use crate::meta::replies_and_changes::Refusal;
use crate::router::{Publication, RouteError};
use crate::version::MachineVersion;

/// The argument with the user who has declared a temporary destination's queue.
pub const CREATOR_ARGUMENT: &str = "x-holdfast-creator";
/// The argument with that client's connection id. Queues from before [`MachineVersion::TEMPORARY_OWNERS`] lack it.
pub const CONNECTION_ARGUMENT: &str = "x-holdfast-connection-id";
/// Beyond so many connection ids, the user who has the most loses the older half.
pub const MAX_REMEMBERED_IDS: usize = 8192;
const QUEUE_PREFIX: &str = "jms-temp-queue:";
const TOPIC_PREFIX: &str = "jms-temp-topic:";
/// Ends the routing key of a temporary topic. The key begins with the topic's name, for topic permissions.
const KEY_SUFFIX: &str = ":jms-temp";

/// The queue of a temporary destination. That of a topic stays empty.
#[derive(Clone, Copy, Debug)]
pub struct TemporaryQueue<'a> {
    pub queue: &'a str,
    /// The beginning of the queue's name, which tells queues from topics.
    pub prefix: &'static str,
    /// As the client has chosen it.
    pub name: &'a str,
    pub user: &'a str,
    pub connection_id: Option<&'a str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct FormerOwner {
    user: String,
    left_ms: u64,
}

/// The owners of the connection ids that have lost a queue, by virtual host and id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct FormerOwners {
    by_id: BTreeMap<(String, String), FormerOwner>,
}

codec_struct! {
    FormerOwner { user, left_ms }
    FormerOwners { by_id }
}

/// Whether only OpenWire's temporary destinations may have a queue of this name. Clients of other protocols reply to
/// such a name, also after its queue has gone.
pub fn is_reserved(queue: &str) -> bool {
    queue.starts_with(QUEUE_PREFIX) || queue.starts_with(TOPIC_PREFIX)
}

pub fn reserved_name(queue: &str) -> Refusal {
    let text = format!("names such as this are for OpenWire's temporary destinations, so choose another: '{queue}'");
    Refusal { code: 403, text }
}

impl<'a> TemporaryQueue<'a> {
    pub fn of(info: &'a QueueInfo) -> Option<Self> {
        info.exclusive?;
        let prefix = [QUEUE_PREFIX, TOPIC_PREFIX].into_iter().find(|prefix| info.name.starts_with(prefix))?;
        let (name, _socket) = info.name.strip_prefix(prefix)?.rsplit_once(':')?;
        let argument = |name| info.arguments.get(name)?.as_text();
        let (user, connection_id) = (argument(CREATOR_ARGUMENT).unwrap_or_default(), argument(CONNECTION_ARGUMENT));
        Some(Self { queue: &info.name, prefix, name, user, connection_id })
    }

    /// The connection id with which its name begins.
    pub fn id_in_name(&self) -> &'a str {
        self.name.rsplit_once(':').map_or(self.name, |(id, _number)| id)
    }

    /// False if its client has taken a name of another connection id.
    pub fn has_own_name(&self) -> bool {
        self.connection_id.is_none_or(|id| id == self.id_in_name())
    }

    /// For the default exchange, or for `amq.topic` if it is a topic.
    pub fn routing_key(&self) -> String {
        match self.queue.strip_prefix(TOPIC_PREFIX) {
            None => self.queue.to_owned(),
            Some(rest) if self.connection_id.is_some() => format!("{rest}{KEY_SUFFIX}"),
            // Members of the last release send to the topic's name.
            Some(_) => self.name.to_owned(),
        }
    }
}

impl FormerOwners {
    pub(in crate::meta) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// No user can make the metadata forget those who have fewer ids.
    fn shrink(&mut self) {
        let mut by_user = BTreeMap::<&str, Vec<_>>::new();
        for (id, owner) in &self.by_id {
            by_user.entry(&owner.user).or_default().push((owner.left_ms, id));
        }
        let mut ids = by_user.into_values().max_by_key(Vec::len).unwrap_or_default();
        ids.sort_unstable();
        let older: Vec<_> = ids.iter().take(ids.len().div_ceil(2)).map(|(_, id)| (*id).clone()).collect();
        older.iter().for_each(|id| drop(self.by_id.remove(id)));
    }
}

impl MetaMachine {
    /// The user who owns the names of a connection id, if it has ever lost a queue. Otherwise the oldest queue says it.
    pub fn former_owner(&self, vhost: &str, connection_id: &str) -> Option<&str> {
        let owner = self.former_owners.by_id.get(&(vhost.to_owned(), connection_id.to_owned()))?;
        Some(&owner.user)
    }

    pub(in crate::meta) fn check_not_reserved(&self, asked: &QueueInfo) -> Result<(), Refusal> {
        let is_refused =
            self.version >= MachineVersion::TEMPORARY_OWNERS && asked.exclusive.is_none() && is_reserved(&asked.name);
        if is_refused { Err(reserved_name(&asked.name)) } else { Ok(()) }
    }

    /// Called for each queue that has been deleted.
    pub(in crate::meta) fn remember_if_temporary(&mut self, queue: QueueId, info: &QueueInfo) {
        let Some(ended) = TemporaryQueue::of(info).filter(TemporaryQueue::has_own_name) else { return };
        if self.version < MachineVersion::TEMPORARY_OWNERS {
            return;
        }
        let (vhost, id) = (&info.vhost, ended.id_in_name());
        let older = || self.oldest_of_connection(vhost, id).filter(|(other, _)| *other < queue).map(|(_, it)| it.user);
        let user = self.former_owner(vhost, id).or_else(older).unwrap_or(ended.user).to_owned();
        let owner = FormerOwner { user, left_ms: self.time_ms() };
        self.former_owners.by_id.insert((vhost.clone(), id.to_owned()), owner);
        if self.former_owners.by_id.len() > MAX_REMEMBERED_IDS {
            self.former_owners.shrink();
        }
    }

    fn oldest_of_connection(&self, vhost: &str, id: &str) -> Option<(QueueId, TemporaryQueue<'_>)> {
        let names = &self.vhost(vhost)?.queues;
        let beginning_with = |prefix| names.range(format!("{prefix}{id}:")..format!("{prefix}{id};"));
        [QUEUE_PREFIX, TOPIC_PREFIX]
            .into_iter()
            .flat_map(beginning_with)
            .filter_map(|(_, queue)| Some((*queue, TemporaryQueue::of(self.queue(*queue)?)?)))
            .filter(|(_, it)| it.has_own_name() && it.id_in_name() == id)
            .min_by_key(|(queue, _)| *queue)
    }

    /// As [`crate::Router::route`]. A temporary topic's message goes only to exclusive queues of the topic's connection.
    pub fn route(&self, publication: &Publication<'_>, queues: &mut Vec<QueueId>) -> Result<(), RouteError> {
        let start = queues.len();
        self.router.route(publication, queues)?;
        let topic = publication.routing_keys.first().and_then(|key| key.strip_suffix(KEY_SUFFIX.as_bytes()));
        if let Some(topic) = topic.filter(|_| publication.exchange == "amq.topic") {
            let session_of = |queue: &QueueId| self.queue(*queue)?.exclusive;
            let name = format!("{TOPIC_PREFIX}{}", String::from_utf8_lossy(topic));
            let owner = self.vhost(publication.vhost).and_then(|it| it.queues.get(&name)).and_then(session_of);
            queues.extract_if(start.., |queue| owner.is_none() || session_of(queue) != owner).for_each(drop);
        }
        Ok(())
    }
}
