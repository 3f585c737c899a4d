//! Turns the delivery delays of JMS, ActiveMQ, Artemis and Azure Service Bus into the headers that the engine reads.

use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode};

use super::destinations::{TOPICS, invalid};
use crate::Refusal;
use crate::adapter::Message;

/// With this header set to `true`, a message waits for its `x-delay` before its exchange routes it.
pub const SCHEDULED_HEADER: &str = "x-holdfast-scheduled";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Meaning {
    /// In milliseconds.
    Delay,
    /// In milliseconds since 1970.
    Time,
    /// Between repeats. As in ActiveMQ, a message without another delay waits for one period.
    Period,
    Repeats,
}

fn meaning_of(name: &str) -> Option<Meaning> {
    match name {
        "AMQ_SCHEDULED_DELAY" | "x-opt-delivery-delay" => Some(Meaning::Delay),
        "AMQ_SCHEDULED_TIME" | "_AMQ_SCHED_DELIVERY" | "x-opt-delivery-time" | "x-opt-scheduled-enqueue-time" => {
            Some(Meaning::Time)
        }
        "AMQ_SCHEDULED_PERIOD" | "x-opt-delivery-period" => Some(Meaning::Period),
        "AMQ_SCHEDULED_REPEAT" | "AMQ_SCHEDULED_CRON" => Some(Meaning::Repeats),
        "x-opt-delivery-repeat" | "x-opt-delivery-cron" => Some(Meaning::Repeats),
        _ => None,
    }
}

/// Whether [`schedule`] reads the header of this name.
pub fn is_scheduling(name: &str) -> bool {
    meaning_of(name).is_some()
}

/// Consumers do not get such a property, since a message that they forward would be delayed again.
pub fn is_delay(name: &str) -> bool {
    matches!(meaning_of(name), Some(Meaning::Delay | Meaning::Period))
}

fn milliseconds(value: &FieldValue) -> Option<i64> {
    match (value, value.as_text().map(str::trim)) {
        (FieldValue::Void, _) | (_, Some("")) => Some(0),
        // The fraction of the second is lost, and a message must not come early.
        (FieldValue::Timestamp(seconds), _) => i64::try_from(*seconds).ok()?.checked_mul(1000)?.checked_add(999),
        (_, Some(text)) => text.parse().ok(),
        _ => value.as_i64(),
    }
}

fn delay_ms(headers: &FieldTable, now_ms: i64) -> Result<i64, Refusal> {
    let (mut longest, mut period) = (0, 0);
    for (name, value) in headers.iter() {
        let Some(meaning) = meaning_of(name.as_str()) else { continue };
        longest = longest.max(match (meaning, milliseconds(&value)) {
            (_, Some(0)) => 0,
            (Meaning::Repeats, _) => {
                let text = format!("repeated messages ({name}) are not supported: send each with its own delay");
                return Err(Refusal::new(ReplyCode::NotImplemented, text));
            }
            (Meaning::Delay, Some(delay @ 1..)) => delay,
            (Meaning::Period, Some(given @ 1..)) => {
                period = given;
                continue;
            }
            (Meaning::Time, Some(time)) => time.saturating_sub(now_ms),
            _ => return Err(invalid(format!("{name} must be a number of milliseconds, and not negative"))),
        });
    }
    Ok(if longest > 0 { longest } else { period })
}

/// Marks a message whose headers ask for a later delivery, and returns whether they do.
pub fn schedule(message: &mut Message, now_ms: i64) -> Result<bool, Refusal> {
    let Ok(Some(headers)) = message.properties.headers() else { return Ok(false) };
    // Such a message is written for both kinds of broker, and its exchange delays it.
    if !message.exchange.is_empty() && message.exchange != TOPICS && headers.get("x-delay").is_some() {
        return Ok(false);
    }
    let delay = delay_ms(&headers, now_ms)?;
    if delay > 0 {
        let is_kept = |name: &str| !is_delay(name) && !["x-delay", SCHEDULED_HEADER].contains(&name);
        let kept = headers.iter().filter(|(name, _)| is_kept(name.as_str())).map(|(name, it)| (name.into_bytes(), it));
        let added = [("x-delay".into(), FieldValue::I64(delay)), (SCHEDULED_HEADER.into(), FieldValue::Bool(true))];
        let headers = FieldTable::from_entries(kept.chain(added)).unwrap_or_default();
        message.properties = message.properties.with_headers(Some(&headers));
    }
    Ok(delay > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_and_times_are_read_and_repeats_rejected() {
        for (name, value, wanted) in [
            ("AMQ_SCHEDULED_DELAY", FieldValue::text(" 250"), Some(250)),
            ("AMQ_SCHEDULED_DELAY", FieldValue::I32(0), Some(0)),
            ("AMQ_SCHEDULED_DELAY", FieldValue::I32(-1), None),
            ("AMQ_SCHEDULED_DELAY", FieldValue::text("soon"), None),
            ("x-opt-delivery-time", FieldValue::I64(5300), Some(300)),
            ("x-opt-delivery-time", FieldValue::I64(i64::MIN), Some(0)),
            ("x-opt-scheduled-enqueue-time", FieldValue::Timestamp(6), Some(1999)),
            ("AMQ_SCHEDULED_PERIOD", FieldValue::I64(700), Some(700)),
            ("AMQ_SCHEDULED_PERIOD", FieldValue::I64(-1), None),
            ("AMQ_SCHEDULED_REPEAT", FieldValue::I32(0), Some(0)),
            ("AMQ_SCHEDULED_REPEAT", FieldValue::I32(2), None),
            ("AMQ_SCHEDULED_CRON", FieldValue::text("0 * * * *"), None),
        ] {
            let headers = FieldTable::from_entries([(name, value)]).unwrap();
            assert_eq!(delay_ms(&headers, 5000).ok(), wanted, "{headers:?}");
        }
        let both = [("AMQ_SCHEDULED_DELAY", FieldValue::I64(20)), ("AMQ_SCHEDULED_PERIOD", FieldValue::I64(700))];
        assert_eq!(delay_ms(&FieldTable::from_entries(both).unwrap(), 5000).ok(), Some(20));
    }
}
