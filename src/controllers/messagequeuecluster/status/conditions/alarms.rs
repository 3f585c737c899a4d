//! Reports members that are low on disk space or memory. Such an alarm blocks publishers on any member, but not
//! consumers.

use std::collections::BTreeMap;

use super::super::super::observe::ObservedCluster;
use crate::{api::v1alpha1::Reason, broker_admin::Alarm};

/// Why publishers wait, with advice; None if all can publish.
pub fn publishers_wait(observed: &ObservedCluster) -> Option<(Reason, String)> {
    let alarms = by_member(observed);
    let disks = names(&alarms, |alarm| alarm.disk);
    let memories = names(&alarms, |alarm| alarm.memory);
    let reason = match (disks.is_empty(), memories.is_empty()) {
        (true, true) => return None,
        (false, _) => Reason::DiskAlarm,
        (true, false) => Reason::MemoryAlarm,
    };
    let which = if memories.is_empty() { " if their queues have a replica on a full disk" } else { "" };
    let lacks = [("disk space", "storage.size", disks), ("memory", "resources.limits.memory", memories)];
    let lacks: Vec<_> = lacks.into_iter().filter(|(.., members)| !members.is_empty()).collect();
    let low = lacks.iter().map(|(what, _, members)| format!("low on {what}: {}", members.join(", ")));
    let fields: Vec<&str> = lacks.iter().map(|(_, field, _)| *field).collect();
    let message = format!(
        "publishers are blocked{which}, consumers continue; {}. Consume, purge or delete queues, or raise {}",
        low.collect::<Vec<_>>().join("; "),
        fields.join(" and ")
    );
    Some((reason, message))
}

/// Why publishers to queues that are not durable have to wait; None if they need not.
pub fn transient_queues_full(observed: &ObservedCluster) -> Option<(Reason, String)> {
    let full = names(&by_member(observed), |alarm| alarm.transient_queues);
    (!full.is_empty()).then(|| {
        let message = format!(
            "exclusive and other queues that are not durable use too much memory on {}, so their publishers are \
             blocked. Consume or delete them, or raise resources.limits.memory",
            full.join(", ")
        );
        (Reason::TransientQueuesFull, message)
    })
}

/// By member, its alarms. Members also report the alarms that others have told them about.
fn by_member(observed: &ObservedCluster) -> BTreeMap<&str, Alarm> {
    let mut alarms: BTreeMap<&str, Alarm> = BTreeMap::new();
    for alarm in observed.health().flat_map(|(_, health)| &health.alarms) {
        let known = alarms.entry(&alarm.member).or_default();
        known.memory |= alarm.memory;
        known.disk |= alarm.disk;
        known.transient_queues |= alarm.transient_queues;
    }
    alarms
}

fn names<'a>(alarms: &BTreeMap<&'a str, Alarm>, is_on: impl Fn(&Alarm) -> bool) -> Vec<&'a str> {
    alarms.iter().filter(|(_, alarm)| is_on(alarm)).map(|(member, _)| *member).collect()
}
