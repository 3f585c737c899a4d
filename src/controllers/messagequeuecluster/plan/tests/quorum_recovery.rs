//! Which disks allow an automatic forced recovery.

use super::*;

/// Members 0 and 1 have had no quorum for an hour, and member 2 has a blank disk.
fn without_quorum() -> ObservedCluster {
    let mut observed = seen(&bootstrapped(), |number| Health { quorum: false, ..started(number) });
    *health(&mut observed, 2) = blank(2);
    observed.quorum_lost_since = Some(now() - jiff::SignedDuration::from_hours(1));
    observed
}

#[test]
fn no_recovery_is_forced_while_one_member_has_quorum() {
    let mut observed = without_quorum();
    assert!(decide(&bootstrapped(), &observed).recovery.is_some());
    health(&mut observed, 1).quorum = true;
    assert_eq!(decide(&bootstrapped(), &observed).recovery, None);
}

#[test]
fn no_recovery_is_forced_on_the_disks_of_another_cluster() {
    let mut observed = without_quorum();
    (0..2).for_each(|number| health(&mut observed, number).cluster_id = Some("stranger".into()));
    assert_eq!(decide(&bootstrapped(), &observed).recovery, None);
}
