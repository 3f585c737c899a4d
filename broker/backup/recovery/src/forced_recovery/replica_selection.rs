//! Chooses the surviving replica from which to recover a Raft group that has lost quorum.
//!
//! An intact copy with everything that can have been confirmed comes first. Otherwise, the copy with the smallest loss
//! is chosen. The loss counts its unreadable entries and messages, and the entries that it lacks of the furthest log:
//! the one that ends in the highest term, and within this term at the highest index. A newer copy with a single bad
//! record is thus better than an old intact one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::disk_inventory::{CopyInventory, Replica};

/// The copies of one incarnation of a group, by member.
pub(super) type Copies<'a> = BTreeMap<u64, &'a CopyInventory>;

/// The replicas with intact copies. Only they can take part in the group's present incarnation.
pub(super) fn intact_replicas(copies: &Copies) -> BTreeSet<Replica> {
    let whole = copies.iter().filter(|(_, copy)| copy.damage.is_none() && !copy.is_diverged);
    whole.map(|(member, copy)| Replica { member: *member, generation: copy.generation }).collect()
}

/// Tells whether every decision needed at least one of the voters in `here`.
pub(super) fn intersects_every_quorum(memberships: &[Vec<Vec<Replica>>], here: &BTreeSet<Replica>) -> bool {
    let party = |half: &Vec<Replica>| {
        let away = half.iter().filter(|replica| !here.contains(replica)).count();
        away < half.len() / 2 + 1
    };
    memberships.iter().all(|voter_sets| voter_sets.iter().any(party))
}

/// Returns the copy to continue from. Among equal copies, that of `preferred` is taken, or else that of the lowest
/// member. The group's log is known to have reached the index `reached`.
pub(super) fn best_copy<'a>(
    copies: &Copies<'a>,
    reached: u64,
    preferred: Option<u64>,
) -> Option<(u64, &'a CopyInventory)> {
    // If the other copies have continued without the diverged ones, clients rely on their history.
    let here = intact_replicas(copies);
    let has_continued = copies
        .values()
        .any(|it| !it.is_diverged && it.last_index > 0 && intersects_every_quorum(&it.memberships, &here));
    let copies: &Copies =
        &copies.clone().into_iter().filter(|(_, copy)| !(has_continued && copy.is_diverged)).collect();
    let reached = copies.values().map(|copy| copy.commit).fold(reached, u64::max);
    let whole = copies.iter().filter(|(_, copy)| copy.damage.is_none()).map(|(member, copy)| (*member, *copy));
    let has_all = |(_, copy): &(u64, &CopyInventory)| {
        copy.last_index >= reached && intersects_every_quorum(&copy.memberships, &here)
    };
    min_lost(&whole.collect(), preferred).filter(has_all).or_else(|| min_lost(copies, preferred))
}

fn min_lost<'a>(copies: &Copies<'a>, preferred: Option<u64>) -> Option<(u64, &'a CopyInventory)> {
    let usable = || copies.iter().filter(|(_, copy)| copy.last_index > 0);
    let end = |copy: &CopyInventory| (copy.last_term, copy.last_index);
    let furthest = usable().map(|(_, copy)| *copy).max_by_key(|copy| end(copy))?;
    let rank = |(member, copy): &(&u64, &&CopyInventory)| {
        let lost = copy.unreadable_entries + copy.unreadable_messages() + lacking(copy, furthest);
        (Reverse(lost), copy.damage.is_none(), end(copy), preferred == Some(**member), Reverse(**member))
    };
    usable().max_by_key(rank).map(|(member, copy)| (*member, *copy))
}

/// Returns how many entries of the furthest log a copy lacks. The two logs are equal up to the last entry that has the
/// same term and index in both (Raft §5.3). What the copy has after this entry was never committed, and does not count.
fn lacking(copy: &CopyInventory, furthest: &CopyInventory) -> u64 {
    if copy.last_term == furthest.last_term {
        return furthest.last_index - copy.last_index;
    }
    let shared = |(term, last): (&u64, &u64)| Some(*last.min(furthest.terms.get(term)?));
    let same_up_to = copy.terms.iter().filter_map(shared).fold(copy.commit, u64::max);
    furthest.last_index.saturating_sub(same_up_to).max(1)
}
