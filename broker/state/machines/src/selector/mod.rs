//! JMS message selectors (Jakarta Messaging 3.1, §3.8): conditions on the properties of a message.
//!
//! No state machine parses or evaluates a selector while it applies a command, so a change here needs no machine
//! version.
//!
//! | file | holds |
//! |---|---|
//! | `tokens`, `parser` | the syntax of JMS |
//! | `erlang_term` | the syntax into which RabbitMQ's JMS client translates selectors |
//! | `expression`, `error` | what both are parsed into, and its limits |
//! | `evaluation`, `like` | three-valued logic, arithmetic and patterns |
//! | `message_fields`, `amqp1_properties` | the value of an identifier in a stored message |
//! | `message_filter` | the larger selectors with which people find, move and delete messages |

mod amqp1_properties;
mod erlang_term;
mod error;
mod evaluation;
mod expression;
mod like;
mod message_fields;
mod message_filter;
mod parser;
mod tokens;

use holdfast_amqp_codec::Properties;

pub use error::SelectorError;
use error::{Fault, Problem};
use evaluation::Evaluation;
use expression::{Expression, Inputs};
pub(crate) use message_fields::{MessageFields, may_have_group};
pub use message_filter::{FilterError, MessageFilter, QueuedMessage, Selection, position_in, position_text};

/// An argument of consumers and bindings.
pub const SELECTOR_ARGUMENT: &str = "x-holdfast-selector";
/// An argument of bindings: the client id whose messages are left out, or `true` for the connection that binds.
pub const NO_LOCAL_ARGUMENT: &str = "x-holdfast-no-local";
/// An argument of consumers: each `JMSXGroupID` stays with one consumer.
pub const GROUPS_ARGUMENT: &str = "x-holdfast-jms-groups";
/// An argument of consumers: ActiveMQ's exclusive consumer, which makes the others wait.
pub const EXCLUSIVE_ARGUMENT: &str = "x-holdfast-exclusive";
/// The argument of bindings from an `x-jms-topic` exchange.
pub(crate) const ERLANG_ARGUMENT: &str = "rjms_erlang_selector";
/// ActiveMQ's prefix for selectors that read strings as numbers or booleans where those are needed.
pub const CONVERT_STRINGS: &str = "convert_string_expressions:";

/// Camel's shared reply queue names each open request in its selector.
const MAX_BYTES: usize = 64 << 10;
/// The most memory that a parsed selector takes for each byte of its text. The metadata refuse bindings by this and by
/// [`MAX_BYTES`], so a change of either does need a machine version.
const PARSED_BYTES: usize = 64;

/// What memory accounts charge for parsing an argument of a consumer or binding, besides the argument itself.
pub fn parsed_bytes(arguments: &crate::field_table::Arguments) -> usize {
    let texts = [SELECTOR_ARGUMENT, ERLANG_ARGUMENT].into_iter().filter_map(|name| arguments.get(name)?.as_text());
    texts.map(Selector::memory_for).sum()
}

#[derive(Clone, Debug, PartialEq)]
pub struct Selector {
    root: Expression,
    inputs: Inputs,
    converts_strings: bool,
    text_bytes: usize,
}

impl Selector {
    /// # Errors
    /// The text is no condition, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Selector, SelectorError> {
        let converted = text.strip_prefix(CONVERT_STRINGS);
        let selector = Selector::read(converted.unwrap_or(text), parser::parse)?;
        Ok(Selector { converts_strings: converted.is_some(), ..selector })
    }

    /// # Errors
    /// The text is not what RabbitMQ's JMS client writes, or exceeds a limit.
    pub fn parse_erlang(text: &str) -> Result<Selector, SelectorError> {
        Selector::read(text, erlang_term::parse)
    }

    fn read(text: &str, parse: fn(&str, &mut Inputs) -> Result<Expression, Fault>) -> Result<Selector, SelectorError> {
        let mut inputs = Inputs::default();
        let root = if text.len() > MAX_BYTES { Err(Problem::TooLong.at(MAX_BYTES)) } else { parse(text, &mut inputs) };
        let root = root.map_err(|fault| fault.in_text(text))?;
        Ok(Selector { root, inputs, converts_strings: false, text_bytes: text.len() })
    }

    /// Whether the selector is true for a message that was delivered `delivery_count` times before.
    pub fn matches(&self, properties: &Properties, delivery_count: u32) -> bool {
        self.selects(&MessageFields::of(properties, delivery_count))
    }

    pub(crate) fn selects(&self, message: &MessageFields) -> bool {
        let values = &message.values(&self.inputs.slots);
        Evaluation { values, converts_strings: self.converts_strings }.truth(&self.root) == Some(true)
    }

    /// About how many bytes an evaluation visits at most.
    pub fn effort(&self, properties: &Properties) -> usize {
        self.fixed_effort() + self.effort_per_byte() * properties.as_bytes().len()
    }

    pub(crate) fn fixed_effort(&self) -> usize {
        4 * self.text_bytes
    }

    /// For each byte of a message's properties.
    pub(crate) fn effort_per_byte(&self) -> usize {
        self.inputs.searches + self.text_bytes / 64
    }

    /// How often its patterns may read a message's properties, after the first time.
    pub(crate) fn repeated_searches(&self) -> usize {
        self.inputs.searches.saturating_sub(1)
    }

    pub fn memory_bytes(&self) -> usize {
        self.text_bytes * PARSED_BYTES
    }

    pub(crate) fn memory_for(text: &str) -> usize {
        text.len().min(MAX_BYTES) * PARSED_BYTES
    }
}
