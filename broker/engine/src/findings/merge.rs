//! Makes one list of the findings of several members, with one entry for each kind and object.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use holdfast_machines::ids::MemberId;

use super::wording::{counted, number};
use crate::stats::{Finding, FindingKind, FindingObject, FindingSeverity};

fn first_figure(finding: &Finding) -> u64 {
    finding.figures.first().map_or(0, |(_, value)| *value)
}

fn rank(finding: &Finding) -> (Reverse<FindingSeverity>, usize) {
    (Reverse(finding.severity), FindingKind::NAMES.iter().position(|it| *it == finding.kind).unwrap_or(usize::MAX))
}

/// The worst stands for all. They may be of several partitions, and each of several members.
fn combined(alike: Vec<Finding>) -> Option<Finding> {
    let since_ms = alike.iter().map(|it| it.since_ms).min()?;
    let by_stream: BTreeMap<_, _> = alike.iter().map(|it| (it.stream.clone(), first_figure(it))).collect();
    let mut worst = Finding { since_ms, ..alike.into_iter().max_by_key(|it| (it.severity, first_figure(it)))? };
    if by_stream.len() > 1 {
        let noun = if worst.topic.is_some() { "more partition" } else { "more stream" };
        worst.summary += &format!("; likewise in {}", counted(by_stream.len() as u64 - 1, noun));
        worst.figures.push(("streams".into(), by_stream.len() as u64));
        if worst.kind == FindingKind::RetentionLoss.name() {
            let total = by_stream.values().sum();
            worst.summary += &format!(", {} in all", number(total));
            worst.figures.push(("lost_in_all".into(), total));
        }
    }
    Some(worst)
}

/// The worst come first. A follower's finding counts only if its leader `is_silent`.
pub(crate) fn merged(all: Vec<Finding>, is_silent: impl Fn(MemberId) -> bool) -> Vec<Finding> {
    let mut alike: BTreeMap<(String, FindingObject), Vec<Finding>> = BTreeMap::new();
    for finding in all.into_iter().filter(|it| it.in_place_of.is_none_or(&is_silent)) {
        alike.entry((finding.kind.clone(), finding.object.clone())).or_default().push(finding);
    }
    let mut merged: Vec<Finding> = alike.into_values().filter_map(combined).collect();
    merged.sort_by_cached_key(rank);
    merged
}

/// Within each severity, the kinds and virtual hosts take turns.
pub(super) fn worst(all: Vec<Finding>, count: usize) -> Vec<Finding> {
    let mut taken: BTreeMap<(FindingSeverity, String, String), usize> = BTreeMap::new();
    let with_turn = |it: Finding| {
        let turn = taken.entry((it.severity, it.kind.clone(), it.object.vhost.clone())).or_default();
        *turn += 1;
        (*turn, it)
    };
    let mut all: Vec<(usize, Finding)> = all.into_iter().map(with_turn).collect();
    all.sort_by_key(|(turn, it)| (Reverse(it.severity), *turn));
    all.into_iter().take(count).map(|(_, it)| it).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loss(vhost: &str, group: &str, stream: &str, lost: u64) -> Finding {
        Finding {
            kind: FindingKind::RetentionLoss.name().into(),
            object: FindingObject { vhost: vhost.into(), name: group.into(), ..FindingObject::default() },
            stream: Some(stream.into()),
            topic: Some("t".into()),
            summary: format!("has lost {lost}"),
            figures: vec![("lost".into(), lost)],
            ..Finding::default()
        }
    }

    #[test]
    fn partitions_are_summed_and_followers_count_only_for_a_silent_leader() {
        let of_follower = |leader, it| Finding { in_place_of: Some(MemberId(leader)), ..it };
        let all = vec![
            loss("/", "g", "t-0", 5),
            of_follower(1, loss("/", "g", "t-1", 7)),
            of_follower(1, loss("/", "g", "t-1", 7)),
            of_follower(2, loss("/", "g", "t-2", 100)),
        ];
        let summaries: Vec<String> = merged(all, |it| it == MemberId(1)).into_iter().map(|it| it.summary).collect();
        assert_eq!(summaries, ["has lost 7; likewise in 1 more partition, 12 in all"]);
    }

    #[test]
    fn one_virtual_host_does_not_take_all_series() {
        let many = (0..9).map(|number| loss("a", &number.to_string(), "s", 1));
        let kept = worst(many.chain([loss("b", "g", "s", 1)]).collect(), 2);
        assert_eq!(kept.iter().map(|it| &*it.object.vhost).collect::<Vec<_>>(), ["a", "b"]);
    }
}
