//! Chooses which members' volumes to snapshot for a backup, and which members' snapshots to read for a restore.
//!
//! It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

/// The number of snapshots that should hold each queue, so that one damaged snapshot loses nothing. A queue with fewer
/// replicas is in fewer snapshots.
pub const COPIES: usize = 2;

/// Chooses few members that together hold `copies` replicas of every queue, or all replicas if a queue has fewer.
/// `holders` are the sets of members with a complete replica of a queue. Among equally useful members, one in a zone
/// without a chosen member comes first, then the first by name, so that repeated calls give the same result.
pub fn cover(holders: &[BTreeSet<String>], zones: &BTreeMap<String, String>, copies: usize) -> BTreeSet<String> {
    let mut chosen: BTreeSet<String> = BTreeSet::new();
    let missing = |set: &BTreeSet<String>, chosen: &BTreeSet<String>| {
        set.len().min(copies).saturating_sub(set.intersection(chosen).count())
    };
    loop {
        let open: Vec<&BTreeSet<String>> = holders.iter().filter(|set| missing(set, &chosen) > 0).collect();
        let candidates: BTreeSet<&String> =
            open.iter().flat_map(|set| set.iter()).filter(|member| !chosen.contains(*member)).collect();
        let used: BTreeSet<&String> = chosen.iter().filter_map(|member| zones.get(member)).collect();
        let worth = |member: &&String| {
            let helps = open.iter().filter(|set| set.contains(*member)).count();
            (helps, zones.get(*member).is_some_and(|zone| !used.contains(zone)))
        };
        // `max_by_key` returns the last of several equal members. In reverse order, that is the first by name.
        match candidates.into_iter().rev().max_by_key(worth) {
            Some(member) => chosen.insert(member.clone()),
            None => return chosen,
        };
    }
}

/// Removes `members` from the sets, in this order, wherever [`COPIES`] others remain.
pub fn avoiding(holders: &[BTreeSet<String>], members: &[String]) -> Vec<BTreeSet<String>> {
    let mut holders = holders.to_vec();
    for member in members {
        for set in holders.iter_mut().filter(|set| set.len() > COPIES) {
            set.remove(member);
        }
    }
    holders
}

/// Restricts the sets in `holders` to `members`, and drops empty sets and supersets. One member of each remaining set
/// is enough to read all data that is left.
pub fn among(holders: &[BTreeSet<String>], members: &BTreeSet<String>) -> Vec<BTreeSet<String>> {
    let left: BTreeSet<BTreeSet<String>> =
        holders.iter().map(|set| set & members).filter(|set| !set.is_empty()).collect();
    let is_met = |set: &BTreeSet<String>| left.iter().any(|other| other != set && other.is_subset(set));
    left.iter().filter(|set| !is_met(set)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &str) -> BTreeSet<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn zones(pairs: &str) -> BTreeMap<String, String> {
        pairs.split_whitespace().filter_map(|p| p.split_once('=')).map(|(m, z)| (m.to_owned(), z.to_owned())).collect()
    }

    #[test]
    fn the_fewest_members_that_hold_each_queue_twice_are_backed_up() {
        let table: [(&[&str], &str, &str); 6] = [
            (&["a b c"], "a=1 b=2 c=3", "a b"),
            (&["a b c"], "a=1 b=1 c=3", "a c"),
            (&["a b c", "a b c d e", "c d e"], "a=1 b=2 c=3 d=1 e=2", "a c d"),
            (&["a"], "a=1", "a"),
            (&["a", "b c", "a b"], "a=1 b=2 c=3", "a b c"),
            (&[], "a=1", ""),
        ];
        for (holders, zone_list, expected) in table {
            let holders: Vec<BTreeSet<String>> = holders.iter().map(|names| set(names)).collect();
            let chosen = cover(&holders, &zones(zone_list), COPIES);
            for held_by in &holders {
                assert!(held_by.intersection(&chosen).count() >= held_by.len().min(COPIES), "{held_by:?}: {chosen:?}");
            }
            assert_eq!(chosen.len(), set(expected).len(), "{holders:?}: {chosen:?}");
            if holders.len() < 2 {
                assert_eq!(chosen, set(expected));
            }
        }
    }

    #[test]
    fn a_restore_reads_the_fewest_snapshots_that_cover_all_queues() {
        // holders, readable members, reduced sets, members to read
        let table: [(&[&str], &str, &[&str], &str); 5] = [
            (&["a b c"], "a b", &["a b"], "a"),
            (&["a b c", "c d e"], "a b c d e", &["a b c", "c d e"], "c"),
            (&["a b c", "a b c d e"], "a b d", &["a b"], "a"),
            (&["a b", "c d"], "a b", &["a b"], "a"),
            (&["a b"], "c", &[], ""),
        ];
        for (holders, members, left, read) in table {
            let holders: Vec<BTreeSet<String>> = holders.iter().map(|names| set(names)).collect();
            let found = among(&holders, &set(members));
            assert_eq!(found, left.iter().map(|names| set(names)).collect::<Vec<_>>(), "{holders:?}");
            assert_eq!(cover(&found, &BTreeMap::new(), 1), set(read), "{holders:?}");
        }
    }
}
