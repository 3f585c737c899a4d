//! The options that say which messages a history or a replay is about.

use std::collections::BTreeSet;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use holdfast_archive::time_text;
use holdfast_machines::queue::Fate;
use holdfast_machines::selector::{MessageFilter, Selection};
use holdfast_recovery::history::{HistoryError, Query, RangeOf};
use holdfast_server::fatal_error::{ExitKind, Failure};
use jiff::{Span, SpanRelativeTo};

use super::Stopped;
use crate::archive::options::{InvalidTime, parse_time};

#[derive(Debug, Args)]
pub struct QueryArgs {
    /// The virtual host.
    #[arg(long, value_name = "NAME", default_value = "/")]
    pub vhost: String,
    /// A queue, stream or Kafka topic. A history without it covers the whole virtual host.
    #[arg(long, visible_alias = "topic", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub queue: Option<String>,
    /// The start of the range: a time with its zone, such as 2026-12-24T09:41:07Z, or a time ago, such as 90m. A history
    /// without it begins with the archive.
    #[arg(long, value_name = "TIME", value_parser = parse_moment)]
    since: Option<Moment>,
    /// The end of the range. Default: now, or the end of the archive.
    #[arg(long, value_name = "TIME", value_parser = parse_moment)]
    until: Option<Moment>,
    /// Whether the range selects messages by their arrival or by their end.
    #[arg(long, value_enum, ignore_case = true, default_value_t = By::Arrival)]
    by: By,
    /// Only the messages that match this selector, such as "holdfast_message_id = 'order-7'".
    #[arg(long, value_name = "SELECTOR")]
    selector: Option<String>,
    /// Only the messages with this text in their body.
    #[arg(long, value_name = "TEXT")]
    body_contains: Option<String>,
    /// Only the messages with one of these fates.
    #[arg(long, value_name = "FATE", value_delimiter = ',', ignore_case = true, value_parser = fate_parser())]
    fate: Vec<Fate>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum By {
    Arrival,
    End,
}

/// In milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    At(u64),
    Ago(u64),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum InvalidMoment {
    #[error(transparent)]
    Time(InvalidTime),
    #[error("it is neither a time such as 2026-12-24T09:41:07Z, nor a time ago such as 90m, 2h or 1d")]
    Malformed,
}

fn parse_moment(text: &str) -> Result<Moment, InvalidMoment> {
    let ago = || text.trim().parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    match parse_time(text) {
        Ok(time_ms) => Ok(Moment::At(time_ms)),
        Err(InvalidTime::Malformed) => {
            // "09:41" would be read as hours and minutes ago.
            let ago =
                ago().filter(|_| !text.contains(':')).and_then(|it| it.as_millis().unsigned_abs().try_into().ok());
            ago.map(Moment::Ago).ok_or(InvalidMoment::Malformed)
        }
        Err(other) => Err(InvalidMoment::Time(other)),
    }
}

fn fate_parser() -> impl TypedValueParser<Value = Fate> {
    let named = |name: String| Fate::ALL.into_iter().find(|fate| fate.name().eq_ignore_ascii_case(&name));
    PossibleValuesParser::new(Fate::ALL.map(Fate::name)).map(move |name| named(name).unwrap_or_default())
}

pub struct AskedRange {
    pub since_ms: Option<u64>,
    pub until_ms: Option<u64>,
}

impl QueryArgs {
    fn selection(&self) -> Selection {
        Selection { selector: self.selector.clone(), body_text: self.body_contains.clone() }
    }

    /// Checks all that can be known without the archive.
    pub fn resolve(&self, now_ms: u64) -> Result<AskedRange, Failure> {
        MessageFilter::new(&self.selection()).map_err(|error| Stopped::from(HistoryError::Filter(error)).0)?;
        let [since_ms, until_ms] = [self.since, self.until].map(|moment| match moment? {
            Moment::At(time_ms) => Some(time_ms),
            Moment::Ago(ms) => Some(now_ms.saturating_sub(ms)),
        });
        if let Some(time_ms) = since_ms.max(until_ms).filter(|time_ms| *time_ms > now_ms) {
            let problem = format!("{} is in the future: it is {} now", time_text(time_ms), time_text(now_ms));
            return Err(Failure::new(ExitKind::Config, problem, "check the time's zone"));
        }
        if until_ms.is_some() && since_ms > until_ms {
            return Err(Failure::new(ExitKind::Config, "--since is later than --until", "swap them"));
        }
        Ok(AskedRange { since_ms, until_ms })
    }

    pub fn fates(&self) -> Option<BTreeSet<Fate>> {
        (!self.fate.is_empty()).then(|| self.fate.iter().copied().collect())
    }

    /// Equal for equal options, also in later releases.
    pub fn identity(&self) -> String {
        let [since, until] = [self.since, self.until].map(|moment| match moment {
            Some(Moment::At(time_ms)) => time_ms.to_string(),
            Some(Moment::Ago(ms)) => format!("-{ms}"),
            None => String::new(),
        });
        let fates = BTreeSet::from_iter(self.fate.iter().map(|fate| fate.name()));
        let Self { vhost, queue, selector, body_contains, by, .. } = self;
        serde_json::json!([vhost, queue, since, until, matches!(by, By::End), selector, body_contains, fates])
            .to_string()
    }

    pub fn query(&self, since_ms: Option<u64>, until_ms: u64, fates: BTreeSet<Fate>) -> Query {
        Query {
            vhost: self.vhost.clone(),
            name: self.queue.clone(),
            since_ms,
            until_ms,
            range_of: if matches!(self.by, By::End) { RangeOf::End } else { RangeOf::Arrival },
            selection: self.selection(),
            fates,
            needs_bodies: false,
            new_name: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_time_with_a_zone_or_a_time_ago() {
        let cases = [
            ("1970-01-01T01:00:01+01:00", Ok(Moment::At(1_000))),
            ("90m", Ok(Moment::Ago(5_400_000))),
            ("1h 30m\r", Ok(Moment::Ago(5_400_000))),
            ("2h ago", Ok(Moment::Ago(7_200_000))),
            ("1d", Ok(Moment::Ago(86_400_000))),
            ("2026-12-24T09:41:07", Err(InvalidMoment::Time(InvalidTime::NoZone))),
            ("09:41:00", Err(InvalidMoment::Malformed)),
            ("1mo", Err(InvalidMoment::Malformed)),
            ("90", Err(InvalidMoment::Malformed)),
            ("", Err(InvalidMoment::Malformed)),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_moment(text), expected, "{text}");
        }
    }
}
