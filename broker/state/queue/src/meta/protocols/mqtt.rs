//! The client ids of MQTT: which connection has each, and its will. There are no times here: the leader of the metadata
//! measures how long a client has been gone, and proposes `WillSent` and `Expire`.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::codec::{Codec, DecodeError, Message, Reader, Writer, codec_enum, codec_struct};
use crate::ids::{QueueId, SessionId};
use crate::meta::effect::{Change, MetaReply, Refusal};
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::queue_names;
use crate::meta::state::QueueInfo;

pub use crate::meta::queue_names::RETAINED_QUEUE;

pub const MOST_RETAINED: u64 = 100_000;
/// The limit for all records with their wills.
const MOST_BYTES: u64 = 64 << 20;
const RECORD_BYTES: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId {
    pub vhost: String,
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Will {
    pub message: Message,
    pub retain: bool,
    pub delay_s: u32,
    /// The stored user whose permissions it needs. `None` for a client with the scopes of a token or of LDAP groups, and
    /// before [`crate::MachineVersion::WILL_USERS`].
    pub user: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MqttSession {
    /// The connection that has claimed the id last.
    pub holder: SessionId,
    pub is_released: bool,
    /// Whether the holder continues the session of an earlier connection.
    pub is_resumed: bool,
    pub expiry_s: u32,
    pub will: Option<Box<Will>>,
}

/// All but `Claim` have no effect unless they name the holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionCommand {
    /// If the holder leaves a will that is due now, this only ends the holder, unless `is_forced`. The claim is repeated
    /// once that will is sent, so that it cannot overtake what the new connection publishes.
    Claim {
        clean_start: bool,
        expiry_s: u32,
        will: Option<Box<Will>>,
        is_forced: bool,
    },
    Release {
        keeps_will: bool,
        expiry_s: Option<u32>,
    },
    WillSent,
    Expire,
}

#[derive(Clone, Debug, Default)]
pub(in crate::meta) struct MqttSessions {
    by_id: BTreeMap<ClientId, MqttSession>,
    bytes: u64,
}

codec_struct! {
    ClientId { vhost, name }
    MqttSession { holder, is_released, is_resumed, expiry_s, will }
    MqttSessions { by_id, bytes }
}

codec_enum!(SessionCommand, "command for an MQTT session" {
    1 => Claim { clean_start, expiry_s, will, is_forced },
    2 => Release { keeps_will, expiry_s },
    3 => WillSent,
    4 => Expire,
});

const RETAINS: u8 = 1;
const HAS_USER: u8 = 2;

/// Without a user, these are the bytes of machine version 10, which has `retain` in place of the flags.
impl Codec for Will {
    fn encode(&self, out: &mut Writer) {
        self.message.encode(out);
        out.u8(if self.retain { RETAINS } else { 0 } | if self.user.is_some() { HAS_USER } else { 0 });
        self.delay_s.encode(out);
        if let Some(user) = &self.user {
            user.encode(out);
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (message, flags, delay_s) = (Codec::decode(input)?, input.u8()?, Codec::decode(input)?);
        if flags & !(RETAINS | HAS_USER) != 0 {
            return Err(DecodeError::Invalid("a will has unknown flags"));
        }
        let user = (flags & HAS_USER != 0).then(|| Codec::decode(input)).transpose()?;
        Ok(Will { message, retain: flags & RETAINS != 0, delay_s, user })
    }
}

impl ClientId {
    pub fn queue_name(&self) -> String {
        queue_names::of_session(&self.name)
    }
}

impl MqttSession {
    fn will_user(&self) -> Option<&str> {
        self.will.as_ref()?.user.as_deref()
    }
}

fn bytes_of(id: &ClientId, session: &MqttSession) -> u64 {
    let will = session.will.as_ref().map(|will| &will.message);
    let will = will.map_or(0, |it| RECORD_BYTES + it.routing_key.len() + it.properties.len() + it.body.len());
    let user = session.will_user().map_or(0, str::len);
    (RECORD_BYTES + id.vhost.len() + id.name.len() + will + user) as u64
}

impl MqttSessions {
    pub(in crate::meta) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    fn put(&mut self, id: ClientId, session: MqttSession) {
        self.take(&id);
        self.bytes += bytes_of(&id, &session);
        self.by_id.insert(id, session);
    }

    fn take(&mut self, id: &ClientId) -> Option<MqttSession> {
        self.by_id.remove(id).inspect(|session| self.bytes -= bytes_of(id, session))
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, vhost: &str) {
        for (id, session) in self.by_id.extract_if(.., |id, _| id.vhost == vhost) {
            self.bytes -= bytes_of(&id, &session);
        }
    }

    /// A later user of the same name must not inherit the wills.
    pub(in crate::meta) fn user_deleted(&mut self, user: &str) {
        for (id, session) in self.by_id.iter_mut().filter(|(_, session)| session.will_user() == Some(user)) {
            self.bytes -= bytes_of(id, session);
            session.will = None;
            self.bytes += bytes_of(id, session);
        }
    }

    /// A session ends with its queue, so that its client learns that it must subscribe again.
    pub(in crate::meta) fn queue_deleted(&mut self, queue: &QueueInfo) {
        let id = queue_names::client_id(&queue.name)
            .filter(|_| queue.exclusive.is_none())
            .map(|name| ClientId { vhost: queue.vhost.clone(), name: name.to_owned() });
        if let Some(session) = id.and_then(|id| self.by_id.get_mut(&id)) {
            session.expiry_s = 0;
        }
    }

    /// For a restored cluster: the clients of the original may still be connected.
    pub(in crate::meta) fn drop_wills(&mut self) {
        for (id, session) in std::mem::take(self).by_id.into_iter().filter(|(_, session)| session.expiry_s > 0) {
            self.put(id, MqttSession { is_released: true, will: None, ..session });
        }
    }
}

impl MetaMachine {
    pub fn mqtt_session(&self, id: &ClientId) -> Option<&MqttSession> {
        self.mqtt.by_id.get(id)
    }

    pub fn mqtt_sessions_after(&self, id: &ClientId) -> impl Iterator<Item = (&ClientId, &MqttSession)> + use<'_> {
        self.mqtt.by_id.range((Bound::Excluded(id), Bound::Unbounded))
    }

    pub fn is_mqtt_client_connected(&self, session: &MqttSession) -> bool {
        !session.is_released && self.member_of_boot(session.holder.boot).is_some()
    }

    pub fn mqtt_queue(&self, id: &ClientId) -> Option<QueueId> {
        self.vhost(&id.vhost)?.queues.get(&id.queue_name()).copied()
    }

    pub fn retained_queue(&self, vhost: &str) -> Option<QueueId> {
        self.vhost(vhost)?.queues.get(RETAINED_QUEUE).copied()
    }

    /// A queue without a record was imported, for example from RabbitMQ.
    pub fn is_mqtt_session_kept(&self, id: &ClientId) -> bool {
        let queue = self.mqtt_queue(id).and_then(|queue| self.queue(queue));
        queue.is_none_or(|queue| queue.durable && queue.exclusive.is_none() && !queue.is_stream())
            && self.mqtt_session(id).map_or(queue.is_some(), |session| session.expiry_s > 0)
    }

    pub(in crate::meta) fn run_mqtt(
        &mut self,
        id: ClientId,
        holder: SessionId,
        command: SessionCommand,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        let own = self.mqtt_session(&id).filter(|session| session.holder == holder).cloned();
        let session = match (command, own) {
            (SessionCommand::Claim { clean_start, expiry_s, will, is_forced }, None) => {
                let will = will.filter(|will| will.user.as_ref().is_none_or(|user| self.user(user).is_some()));
                // The copy does not keep its log entry in memory.
                let will = Codec::from_bytes(&will.to_bytes()).unwrap_or(will);
                let is_resumed = !clean_start && self.is_mqtt_session_kept(&id);
                return self.claim_client_id(
                    id,
                    MqttSession { holder, is_released: false, is_resumed, expiry_s, will },
                    is_forced,
                    changes,
                );
            }
            (SessionCommand::Claim { .. }, Some(_)) | (_, None) => return Ok(MetaReply::Done),
            (SessionCommand::Release { keeps_will, expiry_s }, Some(own)) => MqttSession {
                is_released: true,
                expiry_s: expiry_s.filter(|_| own.expiry_s > 0).unwrap_or(own.expiry_s),
                will: own.will.filter(|_| keeps_will),
                ..own
            },
            (SessionCommand::WillSent, Some(own)) => MqttSession { will: None, ..own },
            (SessionCommand::Expire, Some(own)) => MqttSession { expiry_s: 0, ..own },
        };
        if session.expiry_s == 0 && session.will.is_none() {
            self.end_mqtt_session(&id, changes)
        } else {
            self.mqtt.put(id, session)
        }
        Ok(MetaReply::Done)
    }

    fn claim_client_id(
        &mut self,
        id: ClientId,
        new: MqttSession,
        is_forced: bool,
        changes: &mut Vec<Change>,
    ) -> Outcome {
        self.vhost_mut(&id.vhost)?;
        if self.mqtt.bytes + bytes_of(&id, &new)
            > MOST_BYTES + self.mqtt_session(&id).map_or(0, |old| bytes_of(&id, old))
        {
            let text =
                format!("the cluster's MQTT sessions and wills take {} MiB, which is the limit", MOST_BYTES >> 20);
            return Err(Refusal { code: 406, text });
        }
        if let Some(old) = self.mqtt.by_id.get_mut(&id) {
            if !std::mem::replace(&mut old.is_released, true) {
                changes.push(Change::ClientIdTaken { from: old.holder });
            }
            if let Some(will) = old.will.as_mut().filter(|will| !is_forced && (will.delay_s == 0 || !new.is_resumed)) {
                will.delay_s = 0;
                return Ok(MetaReply::Done);
            }
        }
        if !new.is_resumed {
            self.end_mqtt_session(&id, changes);
        }
        self.mqtt.put(id, new);
        Ok(MetaReply::Done)
    }

    fn end_mqtt_session(&mut self, id: &ClientId, changes: &mut Vec<Change>) {
        self.mqtt.take(id);
        if let Some(queue) = self.mqtt_queue(id) {
            self.drop_queue(queue, changes);
        }
    }
}
