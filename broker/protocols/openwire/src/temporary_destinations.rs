//! Temporary queues and topics, and the advisories without which clients refuse to send to them.
//!
//! Each is an exclusive queue `jms-temp-KIND:NAME:CONNECTION`. That of a topic stays empty, and only shows that the topic
//! exists. The client chooses `NAME`, and creates it again after a failover, when its stale connection may still have
//! the old queue. So one destination can have several queues, and each gets its messages. The engine decides whose
//! queues a name leads to, and lists the others under aliases.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use holdfast_amqp_codec::{FieldTable, Method, ShortStr};
use holdfast_session::adapter::Session;
use holdfast_session::adapter::temporary_queues::{Listing, TEMPORARY_PREFIX, TemporaryQueues};

use crate::codec::{
    BodyKind, Command, ConsumerId, Destination, DestinationChange, DestinationInfo, DestinationKind, Dispatch,
    JmsMessage,
};
use crate::connection::CONTROL_CHANNEL;
use crate::error::{Class, JmsError, quoted};
use crate::message_conversion::generated_id;

const QUEUE_ADVISORIES: &str = "ActiveMQ.Advisory.TempQueue";
const TOPIC_ADVISORIES: &str = "ActiveMQ.Advisory.TempTopic";
/// A client needs one, and its application rarely another.
const MAX_WATCHERS: usize = 8;
const ENTRY_BYTES: usize = 320;

/// A consumer of advisories.
#[derive(Debug)]
struct Watcher {
    id: ConsumerId,
    topics: BTreeSet<&'static str>,
    sent: i64,
    /// Where its first list of the existing destinations goes on. `None` after that list.
    unlisted: Option<Bound<String>>,
}

#[derive(Debug, Default)]
pub(crate) struct TemporaryDestinations {
    /// Those of the whole virtual host.
    queues: Arc<TemporaryQueues>,
    /// The stems of those that this connection has created.
    own: BTreeSet<String>,
    watchers: Vec<Watcher>,
    /// The stems that have come or gone, of which the watchers have not been told. One that does both drops out, so a
    /// client that reads nothing cannot make this grow for ever.
    changed: BTreeSet<String>,
}

/// What the names of a destination's queues have in common.
fn stem_of(destination: &Destination) -> String {
    let kind = if destination.kind == DestinationKind::TemporaryQueue { "queue" } else { "topic" };
    format!("{TEMPORARY_PREFIX}{kind}:{}", destination.name())
}

fn queue_name(stem: &str, session: &Session) -> Result<ShortStr, JmsError> {
    ShortStr::new(format!("{stem}:{:016x}", session.config().tag_seed))
        .map_err(|_| Class::InvalidDestination.error("the name of a temporary destination has at most 223 bytes"))
}

/// The C++ client deletes its temporary destinations before it closes their consumers.
fn delete_queue(stem: &str, session: &mut Session) {
    if let Ok(queue) = queue_name(stem, session) {
        session.send(CONTROL_CHANNEL, Method::QueueDelete { queue, if_unused: false, if_empty: false, no_wait: false });
    }
}

/// `None` unless the destination consists of the advisory topics that are served.
pub(crate) fn advisory_topics(destination: &Destination) -> Option<BTreeSet<&'static str>> {
    let served = |name: &str| {
        let name = name.strip_prefix("topic://").unwrap_or(name);
        [QUEUE_ADVISORIES, TOPIC_ADVISORIES].into_iter().find(|topic| *topic == name)
    };
    (destination.kind == DestinationKind::Topic).then(|| destination.name().split(',').map(served).collect())?
}

impl Watcher {
    fn has_listed(&self, stem: &str) -> bool {
        self.unlisted.as_ref().is_none_or(|from| matches!(from, Bound::Excluded(last) if stem <= last.as_str()))
    }

    fn advise(&mut self, stem: &str, change: DestinationChange, session: &mut Session) {
        let (kind, topic, name) = match stem.strip_prefix(TEMPORARY_PREFIX).and_then(|rest| rest.split_once(':')) {
            Some(("queue", name)) => (DestinationKind::TemporaryQueue, QUEUE_ADVISORIES, name),
            Some(("topic", name)) => (DestinationKind::TemporaryTopic, TOPIC_ADVISORIES, name),
            _ => return,
        };
        let Some(changed) = Destination::checked(kind, name).filter(|_| self.topics.contains(topic)) else { return };
        self.sent += 1;
        let destination = Some(Destination::new(DestinationKind::Topic, topic));
        let advisory = DestinationInfo { destination: Some(changed), change, ..Default::default() };
        let message = JmsMessage {
            kind: BodyKind::Empty,
            id: Some(generated_id(session.config().tag_seed, self.sent)),
            destination: destination.clone(),
            jms_type: Some("Advisory".to_owned()),
            advisory: Some(advisory),
            ..JmsMessage::default()
        };
        let (consumer, message) = (Some(self.id.clone()), Some(message.into()));
        let dispatch = Dispatch { consumer, destination, message, ..Dispatch::default() };
        session.write(&Command::Dispatch(dispatch).encode());
    }
}

impl TemporaryDestinations {
    pub fn declare(&self, destination: &Destination, session: &mut Session) -> Result<(), JmsError> {
        let declare = Method::QueueDeclare {
            queue: queue_name(&stem_of(destination), session)?,
            passive: false,
            durable: false,
            exclusive: true,
            auto_delete: false,
            no_wait: false,
            arguments: FieldTable::default(),
        };
        session.send(CONTROL_CHANNEL, declare);
        Ok(())
    }

    pub fn add_own(&mut self, destination: &Destination) {
        self.own.insert(stem_of(destination));
    }

    pub fn delete(&mut self, destination: &Destination, session: &mut Session) {
        if let Some(stem) = self.own.take(&stem_of(destination)) {
            delete_queue(&stem, session);
        }
    }

    pub fn delete_all(&mut self, session: &mut Session) {
        std::mem::take(&mut self.own).iter().for_each(|stem| delete_queue(stem, session));
    }

    fn own_listing(&self, destination: &Destination, session: &Session) -> Option<&Listing> {
        self.queues.by_queue.get(queue_name(&stem_of(destination), session).ok()?.as_str())
    }

    /// The name of a temporary queue's queue, or the routing key of a temporary topic.
    pub fn own_source(&self, destination: &Destination, session: &Session) -> Result<ShortStr, JmsError> {
        let stem = stem_of(destination);
        if !self.own.contains(&stem) {
            let text = format!("only the connection that created {} can consume from it", quoted(destination.name()));
            return Err(Class::InvalidDestination.error(text));
        }
        let listed = self.own_listing(destination, session).map(|listing| listing.routing_key.clone());
        listed.map_or_else(|| queue_name(&stem, session), Ok)
    }

    /// Gives a temporary destination of this connection the name that leads to it, which may be an alias.
    pub fn use_listed_name(&self, destination: &mut Destination, session: &Session) {
        if destination.is_temporary()
            && let Some(listing) = self.own_listing(destination, session)
        {
            destination.name = Some(listing.name.clone());
        }
    }

    /// The newest is the last. There is none if the destination was deleted.
    pub fn routing_keys(&self, destination: &Destination) -> &[ShortStr] {
        self.queues.by_stem.get(&stem_of(destination)).map_or(&[], Vec::as_slice)
    }

    pub fn watch(&mut self, id: ConsumerId, topics: BTreeSet<&'static str>) -> Result<(), JmsError> {
        if self.watchers.len() >= MAX_WATCHERS {
            let text = format!("a connection has at most {MAX_WATCHERS} consumers of advisories: close one");
            return Err(Class::ResourceAllocation.error(text));
        }
        self.watchers.push(Watcher { id, topics, sent: 0, unlisted: Some(Bound::Unbounded) });
        Ok(())
    }

    pub fn is_watcher(&self, id: &ConsumerId) -> bool {
        self.watchers.iter().any(|watcher| watcher.id == *id)
    }

    pub fn remove_watchers(&mut self, is_removed: impl Fn(&ConsumerId) -> bool) {
        self.watchers.retain(|watcher| !is_removed(&watcher.id));
    }

    pub fn update(&mut self, queues: Arc<TemporaryQueues>) {
        for stem in queues.changed.iter().filter(|_| !self.watchers.is_empty()) {
            if !self.changed.remove(stem) {
                self.changed.insert(stem.clone());
            }
        }
        self.queues = queues;
    }

    pub fn owes_advisories(&self) -> bool {
        !self.changed.is_empty() || self.watchers.iter().any(|watcher| watcher.unlisted.is_some())
    }

    /// Sends the advisories about one destination.
    pub fn advise_next(&mut self, session: &mut Session) {
        if self.advise_of_change(session) {
            return;
        }
        for watcher in &mut self.watchers {
            let Some(from) = watcher.unlisted.take() else { continue };
            if let Some((stem, _)) = self.queues.by_stem.range((from, Bound::Unbounded)).next() {
                watcher.advise(stem, DestinationChange::Add, session);
                watcher.unlisted = Some(Bound::Excluded(stem.clone())).filter(|_| session.takes_deliveries());
            }
        }
    }

    /// Call it before a delivery, which may name a new destination.
    pub fn advise_of_changes(&mut self, session: &mut Session) {
        while self.advise_of_change(session) {}
    }

    /// Returns false if there is none.
    fn advise_of_change(&mut self, session: &mut Session) -> bool {
        let Some(stem) = self.changed.pop_first() else { return false };
        let exists = self.queues.by_stem.contains_key(&stem);
        let change = if exists { DestinationChange::Add } else { DestinationChange::Remove };
        for watcher in self.watchers.iter_mut().filter(|watcher| watcher.has_listed(&stem)) {
            watcher.advise(&stem, change, session);
        }
        true
    }

    pub fn size_bytes(&self) -> usize {
        (self.own.len() + self.watchers.len() + self.changed.len()) * ENTRY_BYTES
    }
}
