//! Derives the key that assigns a message to a message group, within which messages are delivered in order.
//!
//! A change here needs a new state machine version.

use crate::codec::{Message, codec_enum, codec_struct};
use crate::snapshot::digest;
use bytes::Bytes;
use holdfast_amqp_codec::{FieldArray, FieldTable, FieldValue, JMS_GROUP_HEADER, ORIGIN_HEADER, Properties};

/// These two say how a message was published before a link sent it to a queue by name, as in federation.
const ORIGINAL_EXCHANGE_HEADER: &str = "x-original-exchange";
const ORIGINAL_KEY_HEADER: &str = "x-original-routing-key";
/// Of a longer name, only the beginning and a digest are kept. A collision would join two groups, which keeps the
/// order of each.
const MAX_NAME_BYTES: usize = 128;

/// How a queue groups its messages. It never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grouping {
    pub by: GroupBy,
    /// How many messages of a group its consumer may have at a time; at least 1.
    pub max_unacked: u16,
}

/// What names a message's group. A message that lacks it may still have a group id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupBy {
    Header {
        name: String,
    },
    RoutingKey,
    /// AMQP 1.0's `group-id`, or the header `JMSXGroupID`.
    GroupId,
}

codec_struct! {
    Grouping { by, max_unacked }
}
codec_enum!(GroupBy, "source of message groups" { 1 => Header { name }, 2 => RoutingKey, 3 => GroupId });

impl GroupBy {
    /// The name of the message's group, if it has one.
    pub fn group_of(&self, message: &Message) -> Option<Bytes> {
        let name = self.whole_name(message)?;
        if name.len() <= MAX_NAME_BYTES {
            return Some(name);
        }
        let end = format!("~{:016x}", digest(&name));
        Some([&name[..MAX_NAME_BYTES - end.len()], end.as_bytes()].concat().into())
    }

    fn whole_name(&self, message: &Message) -> Option<Bytes> {
        let key = || Some(message.routing_key.clone()).filter(|key| !key.is_empty());
        if *self == GroupBy::RoutingKey && !message.exchange.is_empty() && !message.routing_key.is_empty() {
            return key();
        }
        let properties = Properties::parse(message.properties.clone()).ok()?;
        let headers = properties.headers().ok()?.unwrap_or_default();
        let header = |name: &str| name_in(headers.get(name)?);
        // A `group-id` is stored as `app_id`. For other protocols, that names the publishing application.
        let of_amqp_1 = || Some(headers.get(ORIGIN_HEADER).and_then(|_| properties.view().ok()?.app_id)?.into_bytes());
        let group_id = || header(JMS_GROUP_HEADER).or_else(of_amqp_1);
        match self {
            GroupBy::Header { name } => header(name).or_else(group_id),
            // With the default exchange, the key is only the name of this queue.
            GroupBy::RoutingKey if message.exchange.is_empty() => {
                let before_link = header(ORIGINAL_EXCHANGE_HEADER).and_then(|_| header(ORIGINAL_KEY_HEADER));
                before_link.or_else(|| key_before_deaths(&headers)).or_else(group_id).or_else(key)
            }
            GroupBy::RoutingKey | GroupBy::GroupId => group_id(),
        }
    }
}

/// Notes a message's routing key in its headers, so that it keeps its group if a link sends it to a queue by name.
pub fn with_original_key(message: Message) -> Message {
    let noted = || {
        let properties = Properties::parse(message.properties.clone()).ok().filter(|_| !message.exchange.is_empty())?;
        let headers = properties.headers().ok()?.unwrap_or_default();
        let headers = headers.with(ORIGINAL_EXCHANGE_HEADER, FieldValue::LongStr(message.exchange.clone())).ok()?;
        let headers = headers.with(ORIGINAL_KEY_HEADER, FieldValue::LongStr(message.routing_key.clone())).ok()?;
        Some(properties.with_headers(Some(&headers)).into_bytes())
    };
    Message { properties: noted().unwrap_or(message.properties), ..message }
}

/// 7 and "7" are one group, since some protocols have only text.
fn name_in(value: FieldValue) -> Option<Bytes> {
    let name: Bytes = match value {
        FieldValue::Void => return None,
        FieldValue::LongStr(bytes) | FieldValue::Octets(bytes) => bytes,
        FieldValue::Bool(it) => it.to_string().into(),
        // JavaScript clients send large integers so.
        FieldValue::F64(it) if it == it as i64 as f64 => (it as i64).to_string().into(),
        other => match other.as_i64() {
            Some(number) => number.to_string().into(),
            None => format!("~{:016x}", digest(FieldArray::from_values([other]).as_bytes())).into(),
        },
    };
    Some(name).filter(|name| !name.is_empty())
}

/// The routing key with which a dead letter was first published, unless that named a queue.
fn key_before_deaths(headers: &FieldTable) -> Option<Bytes> {
    let FieldValue::Array(deaths) = headers.get("x-death")? else { return None };
    let first_queue = headers.get("x-first-death-queue");
    deaths.iter().find_map(|death| {
        let FieldValue::Table(death) = death else { return None };
        name_in(death.get("exchange")?).filter(|_| death.get("queue") == first_queue)?;
        let FieldValue::Array(keys) = death.get("routing-keys")? else { return None };
        name_in(keys.iter().next()?)
    })
}
