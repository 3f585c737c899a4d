//! Validates the arguments of `basic.consume` on a stream, and refuses the AMQP methods that streams do not support.
//!
//! Errors have the same reply codes as in RabbitMQ.

use bytes::Bytes;
use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode, ShortStr};
use holdfast_machines::ids::{ConsumerId, QueueId};
use holdfast_machines::meta::interval_ms;
use holdfast_machines::queue::StreamStart;
use holdfast_session::Refusal;

use crate::cluster::Cluster;
use crate::peer_protocol::stream_reads::Filter;

const OFFSET: &str = "x-stream-offset";
const FILTER: &str = "x-stream-filter";
const UNFILTERED: &str = "x-stream-match-unfiltered";
const TRACKING: &str = "x-stream-automatic-offset-tracking";

/// Each value of a filter is looked up in each chunk that the reader passes.
const MAX_FILTER_VALUES: usize = 256;

/// A `basic.consume` of a stream.
pub(crate) struct Subscription<'a> {
    pub id: ConsumerId,
    pub queue: &'a str,
    pub vhost: &'a str,
    pub tag: &'a ShortStr,
    pub no_ack: bool,
    pub prefetch: u16,
    /// Whether the consumers of the channel share a prefetch.
    pub is_shared: bool,
    /// Whether the client is a shovel or a federation link.
    pub is_link: bool,
    pub arguments: &'a FieldTable,
}

/// What a consumer has asked for.
pub(super) struct StreamConsumeOptions {
    pub start: StreamStart,
    pub filter: Option<Filter>,
    pub name: Option<String>,
}

/// Refuses `method` if the queue is a stream.
pub(crate) fn refuse_for_stream(method: &str, queue: QueueId, cluster: &Cluster) -> Result<(), Refusal> {
    let Some(info) = cluster.metadata().filter(|meta| meta.is_stream(queue)).and_then(|meta| meta.queue(queue)) else {
        return Ok(());
    };
    let text = format!("{method} not supported by stream queues queue '{}' in vhost '{}'", info.name, info.vhost);
    Err(Refusal::new(ReplyCode::NotImplemented, text))
}

impl Subscription<'_> {
    /// `now_ms` is the agreed time.
    pub(super) fn check(&self, now_ms: u64) -> Result<StreamConsumeOptions, Refusal> {
        if self.arguments.get("x-priority").is_some() {
            return Err(self.invalid("x-priority", "the consumers of a stream have no priorities"));
        }
        let stream = format!("queue '{}' in vhost '{}'", self.queue, self.vhost);
        if self.prefetch == 0 {
            let text = format!("consumer prefetch count is not set for stream {stream}");
            return Err(Refusal::new(ReplyCode::PreconditionFailed, text));
        }
        if self.no_ack {
            let text = format!("automatic acknowledgement not supported by stream {stream}");
            return Err(Refusal::new(ReplyCode::NotImplemented, text));
        }
        if self.is_shared {
            return Err(Refusal::new(ReplyCode::NotImplemented, format!("{stream} does not support global qos")));
        }
        Ok(StreamConsumeOptions { start: self.start(now_ms)?, filter: self.filter()?, name: self.name()? })
    }

    fn invalid(&self, argument: &str, why: &str) -> Refusal {
        let text = format!("invalid arg '{argument}' for queue '{}' in vhost '{}': {why}", self.queue, self.vhost);
        Refusal::new(ReplyCode::PreconditionFailed, text)
    }

    fn start(&self, now_ms: u64) -> Result<StreamStart, Refusal> {
        let Some(value) = self.arguments.get(OFFSET).map(bytes_as_text) else { return Ok(StreamStart::Next) };
        let start = match (&value, value.as_text()) {
            (_, Some("first")) => Some(StreamStart::First),
            (_, Some("last")) => Some(StreamStart::Last),
            (_, Some("next")) => Some(StreamStart::Next),
            (_, Some(text)) => {
                interval_ms(text).map(|ago_ms| StreamStart::Time { at_ms: now_ms.saturating_sub(ago_ms) })
            }
            (FieldValue::Timestamp(seconds), _) => Some(StreamStart::Time { at_ms: seconds.saturating_mul(1000) }),
            _ => value.as_i64().map(|offset| StreamStart::Offset { offset: u64::try_from(offset).unwrap_or(0) }),
        };
        let why = "it must be first, last, next, an offset, a timestamp, or an interval such as 1h";
        start.ok_or_else(|| self.invalid(OFFSET, why))
    }

    fn filter(&self) -> Result<Option<Filter>, Refusal> {
        let unfiltered = self.is_set(UNFILTERED)?;
        let text = |value| if let FieldValue::LongStr(text) = bytes_as_text(value) { Some(text) } else { None };
        let values: Option<Vec<Bytes>> = match self.arguments.get(FILTER) {
            None => return Ok(None),
            Some(FieldValue::Array(values)) => values.iter().map(text).collect(),
            Some(value) => text(value).map(|value| vec![value]),
        };
        let why = || format!("it must be a string, or an array of at most {MAX_FILTER_VALUES} strings");
        let values = values.filter(|values| values.len() <= MAX_FILTER_VALUES);
        values.map(|values| Some(Filter::new(&values, unfiltered))).ok_or_else(|| self.invalid(FILTER, &why()))
    }

    fn name(&self) -> Result<Option<String>, Refusal> {
        // A link connects again by itself, and must go on where it was.
        if !self.is_set(TRACKING)? && !self.is_link {
            return Ok(None);
        }
        // No later consumer could use the offset of a tag that the session has made up.
        match std::str::from_utf8(self.tag.as_bytes()).ok().filter(|tag| !tag.starts_with("amq.ctag-")) {
            Some(name) => Ok(Some(name.to_owned())),
            None if self.is_link => {
                let text = "needs src-consumer-name, under which its offset is stored";
                Err(Refusal::new(
                    ReplyCode::PreconditionFailed,
                    format!("a shovel from stream '{}' {text}", self.queue),
                ))
            }
            None => Err(self.invalid(TRACKING, "the offset is stored under the consumer tag, so choose one, in UTF-8")),
        }
    }

    fn is_set(&self, argument: &str) -> Result<bool, Refusal> {
        match self.arguments.get(argument).map(bytes_as_text) {
            None => Ok(false),
            Some(FieldValue::Bool(is_set)) => Ok(is_set),
            Some(value) => {
                let parsed = value.as_text().and_then(|text| text.to_ascii_lowercase().parse().ok());
                parsed.ok_or_else(|| self.invalid(argument, "it must be a boolean"))
            }
        }
    }
}

/// Some clients send strings as byte arrays.
fn bytes_as_text(value: FieldValue) -> FieldValue {
    if let FieldValue::Octets(bytes) = value { FieldValue::LongStr(bytes) } else { value }
}
