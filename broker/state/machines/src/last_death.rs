//! Reads from a dead letter's `x-death` header where and why it last died.

use holdfast_amqp_codec::{FieldTable, FieldValue, Properties};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastDeath {
    pub queue: String,
    /// `rejected`, `expired`, `maxlen` or `delivery_limit`.
    pub reason: String,
}

impl LastDeath {
    pub fn of(properties: &Properties) -> Option<Self> {
        Self::in_headers(&properties.headers().ok()??)
    }

    pub fn in_headers(headers: &FieldTable) -> Option<Self> {
        let Some(FieldValue::Array(deaths)) = headers.get("x-death") else { return None };
        let Some(FieldValue::Table(last)) = deaths.iter().next() else { return None };
        let text = |name: &str| last.get(name).and_then(|value| value.as_text().map(str::to_owned));
        Some(Self { queue: text("queue")?, reason: text("reason")? })
    }
}
