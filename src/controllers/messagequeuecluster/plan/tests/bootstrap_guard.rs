//! Tests whether a cluster is bootstrapped, depending on its disks.

use super::*;
use crate::api::v1alpha1::MemberStatus;

#[test]
fn a_cluster_is_bootstrapped_only_after_its_identity_is_recorded() {
    let new = mqc(json!({}), json!({}));
    // One member does not answer: wait.
    let mut observed = unrecorded(seen(&new, blank));
    member(&mut observed, 2).answer = Some(Err(silence(2)));
    assert!(matches!(decide(&new, &observed).guard, BootstrapGuard::Wait(why) if why.contains("demo-2-0")));
    // All answer, and nothing is recorded: record the identity, ask nobody.
    let observed = unrecorded(seen(&new, blank));
    let bootstrap_member = BootstrapMember { member: "demo-0-0".into(), uuid: "disk-0".into() };
    let record =
        BootstrapGuard::Record { cluster_id: FRESH.into(), bootstrap_member: Some(bootstrap_member), adopted: false };
    assert_eq!(decide(&new, &observed).guard, record);
    // Only the volumes have an id, as after a crash. That id is used, not a new one.
    let observed = seen(&new, blank);
    assert!(matches!(decide(&new, &observed).guard, BootstrapGuard::Record { cluster_id, .. } if cluster_id == ID));
    // Recorded everywhere: ask the bootstrap member.
    let mqc = bootstrapped();
    assert_eq!(decide(&mqc, &seen(&mqc, blank)).guard, BootstrapGuard::Bootstrap { cluster_id: ID.into(), member: 0 });
}

#[test]
fn a_known_cluster_with_blank_disks_is_not_bootstrapped_again() {
    let mqc = bootstrapped();
    let other_disks = |n| Health { member_uuid: format!("another-{n}"), ..blank(n) };
    assert!(matches!(decide(&mqc, &seen(&mqc, other_disks)).guard, BootstrapGuard::DataLost(_)));
    // Two blank disks of three are a loss, even if the third member does not answer.
    let mut observed = seen(&mqc, other_disks);
    member(&mut observed, 2).answer = Some(Err(silence(2)));
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::DataLost(_)));
    // The third disk still belongs to the cluster, but its member has no quorum.
    let mut observed = seen(&mqc, other_disks);
    *health(&mut observed, 2) = Health { quorum: false, ..started(2) };
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::DataLost(_)));
    // One blank disk of three is no loss, because its member joins again.
    let mut observed = seen(&mqc, started);
    *health(&mut observed, 2) = other_disks(2);
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Bootstrapped { .. }));
    // Members that do not answer are no loss.
    let mut observed = seen(&mqc, started);
    for n in 0..3 {
        member(&mut observed, n).answer = Some(Err(silence(n)));
    }
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Wait(_)));
}

#[test]
fn disks_of_the_cluster_are_adopted_and_foreign_ones_refused() {
    let applied_again = mqc(json!({}), json!({}));
    let guard = decide(&applied_again, &unrecorded(seen(&applied_again, started))).guard;
    assert_eq!(guard, BootstrapGuard::Record { cluster_id: ID.into(), bootstrap_member: None, adopted: true });

    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    health(&mut observed, 1).cluster_id = Some("stranger".into());
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Foreign(why) if why.contains("stranger")));
    // Disks that agree with each other do not overrule the recorded id.
    let observed = seen(&mqc, |n| Health { cluster_id: Some("stranger".into()), ..started(n) });
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Foreign(why) if why.contains("stranger")));
}

/// A bootstrapped cluster of `joined` members that grows or shrinks to `wanted`. New members run and are blank.
fn scaling(joined: u32, wanted: u32) -> (MessageQueueCluster, ObservedCluster) {
    let mut mqc = bootstrapped();
    mqc.spec.members = wanted as i32;
    let mut observed = seen(&mqc, started);
    let third = observed.members[&2].clone();
    observed.members.retain(|n, _| *n < joined);
    for number in joined..wanted {
        let mut new = third.clone();
        let volume = new.volume.as_mut().expect("a volume");
        (volume.member_uuid, volume.bootstrap_member) = (None, None);
        new.answer = Some(Ok(blank(number)));
        observed.members.insert(number, new);
    }
    for health in observed.members.values_mut().filter_map(|m| m.answer.as_mut()?.as_mut().ok()) {
        health.members.truncate(joined as usize);
    }
    (mqc, observed)
}

#[test]
fn new_blank_members_are_not_reported_as_data_loss() {
    for (joined, wanted) in [(1, 2), (1, 3), (2, 5), (3, 7), (3, 9)] {
        let (mqc, mut observed) = scaling(joined, wanted);
        assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Bootstrapped { .. }), "{joined} to {wanted}");
        for n in 0..joined {
            health(&mut observed, n).quorum = false;
        }
        assert!(
            matches!(decide(&mqc, &observed).guard, BootstrapGuard::Bootstrapped { .. }),
            "{joined} to {wanted}, no majority"
        );
        for n in 0..joined {
            member(&mut observed, n).answer = Some(Err(silence(n)));
        }
        assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Wait(_)), "{joined} to {wanted}, silent");
    }
}

#[test]
fn a_blank_disk_of_a_joined_member_is_data_loss_while_scaling_up() {
    let (mqc, mut observed) = scaling(1, 3);
    *health(&mut observed, 0) = Health { member_uuid: "another".into(), ..blank(0) };
    assert!(
        matches!(decide(&mqc, &observed).guard, BootstrapGuard::DataLost(why) if why.contains("demo-0-0 are blank"))
    );
    // The status names the joined members, even if the volumes are gone with their annotations.
    let mut remembered = mqc.clone();
    let status = remembered.status.as_mut().expect("a status");
    status.founder = None;
    status.members = vec![MemberStatus { name: "demo-0-0".into(), uuid: Some("disk-0".into()), ..Default::default() }];
    observed.members.values_mut().for_each(|m| m.volume.as_mut().expect("a volume").member_uuid = None);
    assert!(matches!(decide(&remembered, &observed).guard, BootstrapGuard::DataLost(_)));
}

#[test]
fn deleting_volumes_is_advised_only_if_all_are_blank() {
    let mqc = bootstrapped();
    let other_disks = |n| Health { member_uuid: format!("another-{n}"), ..blank(n) };
    let said = |observed: &ObservedCluster| match decide(&mqc, observed).guard {
        BootstrapGuard::DataLost(why) => why,
        other => panic!("{other:?}"),
    };
    let mut observed = seen(&mqc, other_disks);
    assert!(said(&observed).contains("delete this object and its volumes"));
    member(&mut observed, 2).answer = Some(Err(silence(2)));
    let why = said(&observed);
    assert!(why.contains("Delete nothing: demo-2-0 may still have them"), "{why}");
    member(&mut observed, 2).answer = Some(Ok(Health { quorum: false, ..started(2) }));
    let why = said(&observed);
    assert!(why.contains("Delete nothing: demo-2-0 still has"), "{why}");
    assert!(why.contains("if they are permanently lost, a forced recovery"), "{why}");
}

#[test]
fn a_new_cluster_waits_until_leftover_volumes_are_deleted() {
    let new = mqc(json!({}), json!({}));
    let mut observed = unrecorded(seen(&new, started));
    observed.leftovers = vec!["PersistentVolumeClaim data-demo-0-0".into()];
    let plan = decide(&new, &observed);
    assert!(plan.hands_off && matches!(plan.guard, BootstrapGuard::Wait(why) if why.contains("data-demo-0-0")));
    // A cluster whose id is recorded does not wait for deletions.
    let mqc = bootstrapped();
    let observed = ObservedCluster { leftovers: observed.leftovers, ..seen(&mqc, started) };
    assert!(matches!(decide(&mqc, &observed).guard, BootstrapGuard::Bootstrapped { .. }));
}
