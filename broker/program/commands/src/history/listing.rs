//! Prints a history as it is read: a line for each message, and then the summary.

use std::fmt::Write;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_admin::jobs::printable;
use holdfast_amqp_codec::{BasicProperties, Properties};
use holdfast_machines::codec::Message;
use holdfast_machines::selector::position_text;
use holdfast_recovery::history::{FateCounts, Hole, PastMessage, Position};
use holdfast_recovery::pluralize::counted;
use holdfast_server::fatal_error::Failure;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::output::Output;
use super::{counts_json, counts_text};
use crate::backup::restore::Format;

const UNKNOWABLE: &str = "The archive has no message that was unroutable, that a queue refused or dropped as a duplicate, \
                          or that went only to exclusive or non-durable queues.";
/// The others are only counted. JSON has all.
const HOLES_SHOWN: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    Summary,
    Messages,
    Bodies,
}

pub struct Listing<'a> {
    format: Format,
    detail: Detail,
    output: &'a mut Output,
    /// By queue, in the order in which they come.
    counts: Vec<(String, FateCounts)>,
    /// In JSON, a message waits until it is known whether a comma follows.
    previous: Option<String>,
}

fn properties_of(message: &Message) -> BasicProperties {
    Properties::parse(message.properties.clone()).and_then(|it| it.view()).unwrap_or_default()
}

/// Always with milliseconds, so that the texts sort as the times do.
fn time_text(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|time_ms| Timestamp::from_millisecond(time_ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// Publishers choose these bytes, and must not control the terminal.
fn quoted(bytes: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(bytes))
}

fn row([arrived, fate, ended, deliveries, bytes, position, message]: [&str; 7]) -> String {
    let row = format!("{arrived:24}  {fate:16}  {ended:24}  {deliveries:>10}  {bytes:>8}  {position:20}  {message}");
    row.trim_end().to_owned()
}

fn text_of(past: &PastMessage<'_>, detail: Detail) -> String {
    let (message, mut names) = (past.message(), String::new());
    let id = properties_of(&message).message_id.map(|id| id.into_bytes());
    let key = Some(message.routing_key.clone()).filter(|key| !key.is_empty() && key != past.queue.as_bytes());
    for (name, value) in [("id", id), ("key", key), ("body", (detail == Detail::Bodies).then(|| message.body.clone()))]
    {
        let _ = value.map(|value| write!(names, "{name}={} ", quoted(&value)));
    }
    let position = match past.position {
        Position::InQueue(at) => position_text(at),
        Position::Offset(offset) => format!("offset {offset}"),
    };
    let (ended, deliveries) = (past.ended_ms().map(time_text), past.deliveries().map(|count| count.to_string()));
    let [ended, deliveries] = [&ended, &deliveries].map(|text| text.as_deref().unwrap_or("-"));
    row([
        &time_text(past.arrived_ms),
        past.fate().name(),
        ended,
        deliveries,
        &past.body_bytes.to_string(),
        &position,
        &names,
    ])
}

fn json_of(past: &PastMessage<'_>, detail: Detail) -> Value {
    let message = past.message();
    let properties = properties_of(&message);
    let mut fields = json!({
        "queue": past.queue,
        "arrived": time_text(past.arrived_ms),
        "deliveries": past.deliveries(),
        "fate": past.fate().name(),
        "ended": past.ended_ms().map(time_text),
        "exchange": String::from_utf8_lossy(&message.exchange),
        "routingKey": String::from_utf8_lossy(&message.routing_key),
        "messageId": properties.message_id.map(|id| id.to_string()),
        "correlationId": properties.correlation_id.map(|id| id.to_string()),
        "bodyBytes": past.body_bytes,
    });
    match past.position {
        Position::InQueue(at) => fields["position"] = position_text(at).into(),
        Position::Offset(offset) => fields["offset"] = offset.into(),
    }
    if detail == Detail::Bodies {
        match std::str::from_utf8(&message.body) {
            Ok(text) => fields["body"] = text.into(),
            Err(_) => fields["bodyBase64"] = STANDARD.encode(&message.body).into(),
        }
    }
    fields
}

pub fn holes_text(holes: &[Hole]) -> Vec<String> {
    let more = (holes.len() > HOLES_SHOWN).then(|| format!("and {} more", holes.len() - HOLES_SHOWN));
    holes.iter().take(HOLES_SHOWN).map(Hole::to_string).chain(more).collect()
}

impl<'a> Listing<'a> {
    pub fn begin(format: Format, detail: Detail, output: &'a mut Output) -> Result<Self, Failure> {
        if format == Format::Json {
            output.print(if detail == Detail::Summary { "{" } else { r#"{"messages":["# })?;
        }
        Ok(Self { format, detail, output, counts: Vec::new(), previous: None })
    }

    pub fn add(&mut self, past: &PastMessage<'_>) -> Result<(), Failure> {
        let is_first = self.counts.last().is_none_or(|(queue, _)| queue != past.queue);
        self.counts.extend(is_first.then(|| (past.queue.to_owned(), FateCounts::new())));
        if let Some((_, counts)) = self.counts.last_mut() {
            *counts.entry(past.fate()).or_default() += 1;
        }
        match (self.detail, self.format) {
            (Detail::Summary, _) => Ok(()),
            (detail, Format::Json) => match self.previous.replace(json_of(past, detail).to_string()) {
                Some(previous) => self.output.print(&(previous + ",")),
                None => Ok(()),
            },
            (detail, Format::Text) => {
                if is_first {
                    let gap = if self.counts.len() > 1 { [""].as_slice() } else { &[] };
                    let titles = row(["ARRIVED", "FATE", "ENDED", "DELIVERIES", "BYTES", "POSITION", "MESSAGE"]);
                    let name = format!("{}:", printable(past.queue));
                    gap.iter().chain(&[&*name, &*titles]).try_for_each(|line| self.output.print(line))?;
                }
                self.output.print(&text_of(past, detail))
            }
        }
    }

    /// Returns the number of messages. `reach` is that of the archive.
    pub fn end(self, holes: &[Hole], reach: RangeInclusive<u64>) -> Result<u64, Failure> {
        let mut all = FateCounts::new();
        self.counts
            .iter()
            .flat_map(|(_, counts)| counts)
            .for_each(|(fate, count)| *all.entry(*fate).or_default() += count);
        let (total, from, to) = (all.values().sum(), time_text(*reach.start()), time_text(*reach.end()));
        let mut lines = Vec::from_iter(self.previous);
        if self.format == Format::Json {
            let hole = |it: &Hole| {
                let from = (it.from_ms > 0).then(|| time_text(it.from_ms));
                json!({ "queue": it.queue, "from": from, "to": time_text(it.to_ms), "text": it.to_string() })
            };
            let queues: Value = self.counts.iter().map(|(queue, counts)| (queue, counts_json(counts))).collect();
            let summary = json!({ "messages": total, "fates": counts_json(&all), "queues": queues });
            let (holes, archive) = (Value::from_iter(holes.iter().map(hole)), json!({ "from": from, "to": to }));
            lines.extend((self.detail != Detail::Summary).then(|| "],".to_owned()));
            lines.push(format!(r#""summary":{summary},"holes":{holes},"archive":{archive}}}"#));
        } else {
            let line = |counts: &FateCounts| {
                format!("{}: {}", counted(counts.values().sum::<u64>(), "message"), counts_text(counts))
            };
            lines.extend((total > 0 && self.detail != Detail::Summary).then(String::new));
            let of_queues = self.counts.iter().filter(|_| self.counts.len() > 1);
            lines.extend(of_queues.map(|(queue, counts)| format!("{}: {}", printable(queue), line(counts))));
            lines.push(if total == 0 { "No message matches.".into() } else { line(&all) });
            lines.extend(holes_text(holes).into_iter().map(|hole| format!("Incomplete: {hole}.")));
            lines.extend([format!("The archive reaches from {from} to {to}."), UNKNOWABLE.to_owned()]);
        }
        lines.iter().try_for_each(|line| self.output.print(line)).map(|()| total)
    }
}
