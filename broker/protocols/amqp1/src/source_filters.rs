//! Reads the filters of an AMQP 1.0 `source` (§3.5.8): a JMS selector, `noLocal`, and RabbitMQ's filters for streams.

use holdfast_amqp_codec::{FieldTable, FieldValue};
use holdfast_machines::selector::{NO_LOCAL_ARGUMENT, SELECTOR_ARGUMENT, Selector};
use holdfast_session::Refusal;

use crate::codec::Value;
use crate::error::{invalid, required, unsupported};
use crate::message_conversion::field_of;

/// Apache's codes in the registry of filters.
const NO_LOCAL_CODE: u64 = 0x468c_0000_0003;
const SELECTOR_CODE: u64 = 0x468c_0000_0004;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FilterKind {
    Selector,
    NoLocal,
    Stream { argument: &'static str },
}

impl FilterKind {
    /// An unknown filter is refused, since the client would get unwanted messages.
    pub fn of(key: Value, filter: Value) -> Result<Self, Refusal> {
        // The descriptor says what a filter is, and the key is only a label. It counts if the descriptor says nothing.
        let name = filter.descriptor().text().or(key.text()).unwrap_or_default();
        Ok(match (filter.descriptor().unsigned(), name) {
            (Some(SELECTOR_CODE), _) | (None, "apache.org:selector-filter:string" | "jms-selector") => Self::Selector,
            (Some(NO_LOCAL_CODE), _) | (None, "apache.org:no-local-filter:list" | "no-local") => Self::NoLocal,
            (_, "rabbitmq:stream-offset-spec") => Self::Stream { argument: "x-stream-offset" },
            (_, "rabbitmq:stream-filter") => Self::Stream { argument: "x-stream-filter" },
            (_, "rabbitmq:stream-match-unfiltered") => Self::Stream { argument: "x-stream-match-unfiltered" },
            _ => {
                let advice = "queues and topics have JMS selectors, and streams have offsets and filter values";
                return Err(unsupported(&format!("filters such as {name:?}"), advice));
            }
        })
    }
}

#[derive(Default)]
pub(crate) struct Filters<'a> {
    pub selector: Option<&'a str>,
    pub no_local: bool,
    pub stream_arguments: Vec<(&'static str, FieldValue)>,
}

impl<'a> Filters<'a> {
    pub fn read(filters: Value<'a>) -> Result<Self, Refusal> {
        let mut all = Self::default();
        for (key, filter) in filters.entries().filter(|(_, filter)| filter.raw.len() > 1 || !filter.is_null()) {
            match FilterKind::of(key, filter)? {
                FilterKind::Selector if all.selector.is_some() => {
                    return Err(invalid("a source has two selectors: join them with AND"));
                }
                FilterKind::Selector => {
                    all.selector = Some(required("selector", filter.text())?).filter(|text| !text.trim().is_empty());
                }
                FilterKind::NoLocal => all.no_local = true,
                FilterKind::Stream { argument } => {
                    all.stream_arguments.push((argument, required(argument, field_of(filter))?));
                }
            }
        }
        Ok(all)
    }

    pub fn parsed_selector(&self) -> Result<Option<Selector>, Refusal> {
        self.selector.map(Selector::parse).transpose().map_err(|error| invalid(error.to_string()))
    }

    pub fn selector_argument(&self) -> Option<(&'static str, FieldValue)> {
        self.selector.map(|text| (SELECTOR_ARGUMENT, FieldValue::text(text)))
    }

    /// Sorted by name, as the broker lists them. A subscription that outlives its connection has a client id.
    pub fn binding_arguments(&self, client_id: Option<&str>) -> FieldTable {
        let publisher = client_id.map_or(FieldValue::Bool(true), FieldValue::text);
        let no_local = self.no_local.then_some((NO_LOCAL_ARGUMENT, publisher));
        FieldTable::from_entries(no_local.into_iter().chain(self.selector_argument())).unwrap_or_default()
    }
}
