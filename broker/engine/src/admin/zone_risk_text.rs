//! Formats the warning that says which queues would lose quorum if a zone failed, and why.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::ZoneFault;

/// At most this many groups are named for the same zones and the same reason.
const NAMED: usize = 5;

/// Virtual host and name.
type QueueName = (String, String);

/// Zones and a reason. The failure of any one of these zones would stop a group.
type Cause = (BTreeSet<String>, String);

/// One group and one zone whose failure would stop it.
#[derive(Clone, Debug)]
pub(super) struct Risk {
    /// `None` for the metadata.
    pub queue: Option<QueueName>,
    pub zone: String,
    pub why: String,
}

/// Puts groups together that depend on the same zones for the same reason. Each group is in the result once.
pub(super) fn zone_faults(risks: Vec<Risk>) -> Vec<ZoneFault> {
    let mut groups: BTreeMap<Option<QueueName>, Cause> = BTreeMap::new();
    for Risk { queue, zone, why } in risks {
        let (zones, known) = groups.entry(queue).or_default();
        zones.insert(if zone.is_empty() { "(none given)".to_owned() } else { zone });
        // The reason can differ from zone to zone. The longest text usually names the most replicas.
        if why.len() > known.len() {
            *known = why;
        }
    }
    let mut faults: BTreeMap<Cause, Vec<String>> = BTreeMap::new();
    // The metadata come first.
    for (queue, fault) in groups {
        let name = match queue {
            None => "the metadata".to_owned(),
            Some((vhost, name)) => format!("queue '{name}' in vhost '{vhost}'"),
        };
        faults.entry(fault).or_default().push(name);
    }
    let fault = |((zones, why), mut stops): (Cause, Vec<String>)| {
        let more = stops.len().saturating_sub(NAMED) as u64;
        stops.truncate(NAMED);
        ZoneFault { zones: zones.into_iter().collect(), why, stops, more }
    };
    faults.into_iter().map(fault).collect()
}

/// Returns `None` if nothing would stop.
pub(super) fn described(faults: &[ZoneFault]) -> Option<String> {
    let describe = |ZoneFault { zones, why, stops, more }: &ZoneFault| {
        let more = if *more > 0 { format!(" and {more} more") } else { String::new() };
        format!("without zone {}, these would stop: {}{more} ({why})", zones.join(" or "), stops.join(", "))
    };
    let texts: Vec<String> = faults.iter().map(describe).collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_that_a_zone_failure_would_stop_is_named_once_with_the_reason() {
        let few = "too few replicas in other zones";
        let behind = "replicas on m2 are down or behind";
        let risk = |zone: &str, vhost: &str, name: &str, why: &str| Risk {
            queue: (!name.is_empty()).then(|| (vhost.to_owned(), name.to_owned())),
            zone: zone.to_owned(),
            why: why.to_owned(),
        };
        let mut risks = vec![
            risk("b", "/", "orders", behind),
            risk("a", "shop", "mails", few),
            risk("a", "", "", behind),
            risk("b", "", "", "replicas on m2 and m3 are down or behind"),
            risk("a", "/", "orders", behind),
            risk("a", "shop", "jobs", few),
        ];
        let expected = "without zone a, these would stop: queue 'jobs' in vhost 'shop', queue 'mails' in vhost 'shop' \
                        (too few replicas in other zones); without zone a or b, these would stop: the metadata \
                        (replicas on m2 and m3 are down or behind); without zone a or b, these would stop: queue \
                        'orders' in vhost '/' (replicas on m2 are down or behind)";
        assert_eq!(described(&zone_faults(risks.clone())).as_deref(), Some(expected));
        risks.extend((0..7).map(|number| risk("a", "shop", &format!("z{number}"), few)));
        let faults = zone_faults(risks);
        assert_eq!((faults[0].stops.len(), faults[0].more), (5, 4));
        assert!(described(&faults).is_some_and(|text| text.contains("queue 'z2' in vhost 'shop' and 4 more (too few")));
        assert_eq!(described(&[]), None);
    }
}
