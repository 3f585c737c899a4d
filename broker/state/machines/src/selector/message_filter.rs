//! The filter with which people find, move and delete messages: a selector with more fields, and a text in the body.
//!
//! Consumers' selectors do not have these fields, so for them the names still mean headers.

use bytes::Bytes;
use holdfast_amqp_codec::Properties;

use super::evaluation::Evaluation;
use super::expression::Value;
use super::{MessageFields, Selector, SelectorError};
use crate::codec::{Message, codec_struct};
use crate::ids::MessageRef;
use crate::last_death::LastDeath;

const PREFIX: &str = "holdfast_";

/// What a user has asked for. Without either, it is all messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    pub selector: Option<String>,
    pub body_text: Option<String>,
}

codec_struct! {
    Selection { selector, body_text }
}

impl Selection {
    /// Jobs keep their selections in snapshots.
    pub const MAX_BYTES: usize = 4 << 10;

    pub fn bytes(&self) -> usize {
        self.selector.iter().chain(&self.body_text).map(String::len).sum()
    }

    /// The selector for the one message at this place.
    pub fn selector_of(at: MessageRef) -> String {
        format!("{PREFIX}position = '{}'", position_text(at))
    }
}

/// A message's place, as users see it. Texts sort as the places do.
pub fn position_text(at: MessageRef) -> String {
    format!("{:012x}{:08x}", at.index, at.sub)
}

/// Reads a [`position_text`].
pub fn position_in(text: &str) -> Option<MessageRef> {
    let (index, sub) = text.split_at_checked(text.len().checked_sub(8)?)?;
    Some(MessageRef { index: u64::from_str_radix(index, 16).ok()?, sub: u32::from_str_radix(sub, 16).ok()? })
}

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum FilterError {
    #[error(transparent)]
    Selector(#[from] SelectorError),
    #[error("the selector and the text have more than {} bytes: use a shorter one", Selection::MAX_BYTES)]
    TooLong,
    #[error("the {0} is empty: leave it out to select all messages")]
    Empty(&'static str),
    #[error("the selector names `{0}`, which is no field: use one of {names}", names = Field::names())]
    UnknownField(String),
}

#[derive(Clone, Copy, Debug)]
enum Field {
    Position,
    MessageId,
    Exchange,
    RoutingKey,
    DeliveryCount,
    AgeSeconds,
    DeathReason,
    DeathQueue,
}

impl Field {
    const ALL: [(&str, Field); 8] = [
        ("position", Self::Position),
        ("message_id", Self::MessageId),
        ("exchange", Self::Exchange),
        ("routing_key", Self::RoutingKey),
        ("delivery_count", Self::DeliveryCount),
        ("age_seconds", Self::AgeSeconds),
        ("death_reason", Self::DeathReason),
        ("death_queue", Self::DeathQueue),
    ];

    fn names() -> String {
        Self::ALL.map(|(name, _)| format!("{PREFIX}{name}")).join(", ")
    }
}

/// A message, with what its queue knows of it.
#[derive(Clone, Copy)]
pub struct QueuedMessage<'a> {
    pub at: MessageRef,
    pub message: &'a Message,
    pub delivery_count: u32,
    pub age_ms: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct MessageFilter {
    selector: Option<Selector>,
    /// By the numbers of their identifiers. No header of the same name can take their place.
    fields: Vec<(usize, Field)>,
    body_text: Option<memchr::memmem::Finder<'static>>,
}

impl MessageFilter {
    /// # Errors
    /// An empty text is an error too: a script that has lost its selector must not get all messages.
    pub fn new(selection: &Selection) -> Result<Self, FilterError> {
        match selection {
            _ if selection.bytes() > Selection::MAX_BYTES => return Err(FilterError::TooLong),
            Selection { selector: Some(text), .. } if text.trim().is_empty() => {
                return Err(FilterError::Empty("selector"));
            }
            Selection { body_text: Some(text), .. } if text.is_empty() => return Err(FilterError::Empty("text")),
            _ => {}
        }
        let selector = selection.selector.as_deref().map(Selector::parse).transpose()?;
        let mut fields = Vec::new();
        for (name, slot) in selector.iter().flat_map(|selector| &selector.inputs.slots) {
            let Some(short) = name.strip_prefix(PREFIX) else { continue };
            let known = Field::ALL.iter().find(|(known, _)| *known == short);
            fields.push((*slot, known.ok_or_else(|| FilterError::UnknownField(name.clone()))?.1));
        }
        let body_text = selection.body_text.as_ref().map(|text| memchr::memmem::Finder::new(text).into_owned());
        Ok(Self { selector, fields, body_text })
    }

    pub fn matches(&self, queued: QueuedMessage<'_>) -> bool {
        self.selector.as_ref().is_none_or(|selector| self.selects(selector, queued))
            && self.body_text.as_ref().is_none_or(|text| text.find(&queued.message.body).is_some())
    }

    /// False if the same message may match at one time, and not at another.
    pub fn is_constant(&self) -> bool {
        let changing = ["JMSRedelivered", "JMSXDeliveryCount"];
        self.fields.iter().all(|(_, field)| !matches!(field, Field::DeliveryCount | Field::AgeSeconds))
            && self.selector.iter().flat_map(|it| &it.inputs.slots).all(|(name, _)| !changing.contains(&name.as_str()))
    }

    /// About how many bytes [`MessageFilter::matches`] visits. Text is searched many bytes at a time.
    pub fn effort(&self, message: &Message) -> usize {
        let of_selector = |it: &Selector| it.fixed_effort() + (1 + it.effort_per_byte()) * message.properties.len();
        self.selector.as_ref().map_or(0, of_selector) + self.body_text.as_ref().map_or(0, |_| message.body.len() / 4)
    }

    fn selects(&self, selector: &Selector, queued: QueuedMessage<'_>) -> bool {
        let QueuedMessage { at, message, delivery_count, age_ms } = queued;
        let properties = Properties::parse(message.properties.clone()).unwrap_or_default();
        let stored = MessageFields::of(&properties, delivery_count);
        let mut values = stored.values(&selector.inputs.slots);
        let text = |text: String| Value::Text(Bytes::from(text));
        for (slot, field) in &self.fields {
            let value = match field {
                Field::Position => Some(text(position_text(at))),
                Field::MessageId => stored.field("JMSMessageID"),
                Field::Exchange => Some(Value::Text(message.exchange.clone())),
                Field::RoutingKey => Some(Value::Text(message.routing_key.clone())),
                Field::DeliveryCount => Some(Value::Integer(delivery_count.into())),
                Field::AgeSeconds => age_ms.map(|ms| Value::Float(ms as f64 / 1e3)),
                Field::DeathReason => LastDeath::of(&properties).map(|death| text(death.reason)),
                Field::DeathQueue => LastDeath::of(&properties).map(|death| text(death.queue)),
            };
            values[*slot] = value.unwrap_or(Value::Null);
        }
        Evaluation { values: &values, converts_strings: selector.converts_strings }.truth(&selector.root) == Some(true)
    }
}
