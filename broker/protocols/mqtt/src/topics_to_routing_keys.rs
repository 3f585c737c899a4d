//! Validates MQTT topics and topic filters, and maps them to AMQP routing keys.
//!
//! The mapping swaps `/` and `.`, so `fw/v1.2` keeps its two levels.

use holdfast_amqp_codec::ShortStr;

/// MQTT allows 65,535 bytes, but a routing key does not.
const MAX_BYTES: usize = 255;

/// Turns a topic into its routing key, and back.
pub fn swap(text: &str) -> String {
    text.chars()
        .map(|sign| match sign {
            '/' => '.',
            '.' => '/',
            other => other,
        })
        .collect()
}

/// Clients may disconnect when they get a string with control characters or non-characters (MQTT 5, section 1.5.4).
pub(crate) fn is_clean(text: &str) -> bool {
    let is_banned =
        |sign: char| sign.is_control() || matches!(sign, '\u{fdd0}'..='\u{fdef}') || sign as u32 & 0xfffe == 0xfffe;
    text.len() <= usize::from(u16::MAX) && !text.contains(is_banned)
}

/// A topic name is not empty, and has no wildcards (§4.7).
pub(crate) fn is_topic(text: &str) -> bool {
    (1..=MAX_BYTES).contains(&text.len()) && !text.contains(['+', '#']) && is_clean(text)
}

/// Only the broker publishes below `$SYS`, except that bridges report their state there.
pub(crate) fn is_brokers(topic: &str) -> bool {
    topic.starts_with('$') && matches("$SYS/#", topic) && !matches("$SYS/broker/connection/+/state", topic)
}

/// `+` takes a whole level, and `#` the whole last level (§4.7.1).
pub(crate) fn is_filter(text: &str) -> bool {
    let is_level = |level: &str| level == "+" || !level.contains(['+', '#']);
    let has_levels = text == "#" || text.strip_suffix("/#").unwrap_or(text).split('/').all(is_level);
    let is_whole = !text.starts_with("$share/") || shared(text).is_some();
    // EMQX's older form of a shared subscription. Taken literally, it would be granted and get nothing.
    let is_foreign = text.starts_with("$queue/");
    (1..=MAX_BYTES).contains(&text.len()) && has_levels && is_whole && !is_foreign && is_clean(text)
}

/// The parts of `$share/GROUP/FILTER` (§4.8.2).
pub(crate) struct Shared<'a> {
    pub group: &'a str,
    pub filter: &'a str,
}

/// `None` unless it is a shared subscription with both parts.
pub(crate) fn shared(filter: &str) -> Option<Shared<'_>> {
    let (group, filter) = filter.strip_prefix("$share/")?.split_once('/')?;
    (is_topic(group) && !filter.is_empty()).then_some(Shared { group, filter })
}

/// The binding key of a filter. It matches too much if the filter has a literal `*`, or begins with a wildcard.
pub(crate) fn pattern_of(filter: &str) -> ShortStr {
    ShortStr::truncated(&swap(filter).replace('+', "*"))
}

/// The reverse of [`pattern_of`], for a filter without a level that is a literal `*`.
pub(crate) fn filter_of(pattern: &str) -> String {
    swap(pattern).split('/').map(|level| if level == "*" { "+" } else { level }).collect::<Vec<_>>().join("/")
}

pub(crate) fn matches(filter: &str, topic: &str) -> bool {
    // A leading wildcard does not match the server's own topics (§4.7.2).
    if topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    let mut levels = topic.split('/');
    for wanted in filter.split('/') {
        // It includes the parent level: `a/#` matches `a` (§4.7.1.2).
        if wanted == "#" {
            return true;
        }
        if !levels.next().is_some_and(|level| wanted == "+" || wanted == level) {
            return false;
        }
    }
    levels.next().is_none()
}
