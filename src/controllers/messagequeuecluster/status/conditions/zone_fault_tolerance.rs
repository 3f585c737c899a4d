//! Builds the status message that says what would stop if an availability zone failed: queues, or the cluster's
//! metadata.
//!
//! It combines information from all brokers.

use std::collections::BTreeMap;

use crate::broker_admin::{Health, MemberState, ZoneFault};

/// The longest message of a condition, with some margin.
const MAX_MESSAGE: usize = 30_000;
/// At most this many queues are named for the same zones and the same reason.
const NAMED: usize = 5;

/// Zones, and the reason why a queue would stop if one of them failed.
type Cause<'a> = (&'a [String], &'a str);

/// Each broker names queues that it leads. Queues with the same `Cause` share a sentence.
pub fn would_stop<'a>(answers: impl Iterator<Item = &'a Health>) -> Option<String> {
    let mut faults: BTreeMap<Cause<'_>, (Vec<&str>, u64)> = BTreeMap::new();
    let mut texts = Vec::new();
    for health in answers.filter(|health| !health.zone_fault_tolerant) {
        for ZoneFault { zones, why, stops, more } in &health.zone_faults {
            let (all, others) = faults.entry((zones, why)).or_default();
            all.extend(stops.iter().map(String::as_str));
            *others += more;
        }
        if health.zone_faults.is_empty() {
            texts.push(match &health.zone_fault_blocker {
                _ if health.state != MemberState::Started => format!("{} has not joined yet", health.name),
                // Brokers of an earlier version only send a text.
                Some(why) => why.clone(),
                None => format!("{} cannot confirm the zone tolerance of the queues it leads", health.name),
            });
        }
    }
    let sentence = |((zones, why), (mut stops, more)): (Cause<'_>, (Vec<&str>, u64))| {
        // The metadata come first.
        stops.sort_by_key(|name| (name.starts_with("queue "), *name));
        let more = more + stops.len().saturating_sub(NAMED) as u64;
        stops.truncate(NAMED);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("without zone {}, these would stop: {}{more} ({why})", zones.join(" or "), stops.join(", "))
    };
    let mut said = String::new();
    for text in faults.into_iter().map(sentence).chain(texts) {
        // The API server refuses a message that is too long, and queue names may be long.
        if said.is_empty() || said.len() + text.len() < MAX_MESSAGE {
            said.push_str(if said.is_empty() { "" } else { "; " });
            said.push_str(&text);
        }
    }
    (!said.is_empty()).then_some(said)
}
