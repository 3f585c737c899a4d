//! Tables of specs, and the results of their validation.

use super::*;
use crate::cluster_view::observe::{StatefulSetFacts, VolumeFacts};

fn settings() -> Settings {
    Settings { broker_image: "registry:5000/holdfast/broker:dev".into(), controller_name: "c".into(), ingress: None }
}

fn mqc(spec: Value) -> MessageQueueCluster {
    serde_json::from_value(serde_json::json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
        "metadata": { "name": "demo", "namespace": "ns", "uid": "u" }, "spec": spec,
    }))
    .expect("a cluster")
}

fn check(spec: Value, observed: &ObservedCluster) -> Validation {
    validate(&mqc(spec), observed, &settings())
}

fn existing(count: u32, capacity: &str) -> ObservedCluster {
    let members = (0..count).map(|n| {
        let volume =
            VolumeFacts { requested: Some(capacity.into()), capacity: Some(capacity.into()), ..VolumeFacts::default() };
        let set = StatefulSetFacts::default();
        (n, MemberFacts { stateful_set: Some(set), volume: Some(volume), ..MemberFacts::default() })
    });
    ObservedCluster { members: members.collect(), ..ObservedCluster::default() }
}

#[test]
fn the_default_cluster_has_three_members_and_three_replicas() {
    let found = check(serde_json::json!({}), &ObservedCluster::default());
    let cluster = found.cluster.expect("valid");
    assert_eq!((cluster.members, cluster.replication_factor), (vec![0, 1, 2], 3));
    assert_eq!(cluster.template.image, "registry:5000/holdfast/broker:dev");
    assert_eq!(found.blockers, vec![]);
}

#[test]
fn a_refused_setting_is_explained_with_a_correction() {
    let cases = [
        (
            serde_json::json!({"members": 3, "replication": {"factor": 5, "minInSyncReplicas": 4}}),
            Reason::InvalidSpec,
            "with 3 members queues get 3 replicas, so nothing could be confirmed: set it to 3 or less, or members to 5 or more",
        ),
        (serde_json::json!({"pod": {"spec": {"containers": 7}}}), Reason::InvalidSpec, "partial pod template"),
        (serde_json::json!({"replication": {"minInSyncReplicas": 4}}), Reason::InvalidSpec, "set it to 3 or less"),
        (
            serde_json::json!({"members": 1, "replication": {"minInSyncReplicas": 2}}),
            Reason::InvalidSpec,
            "set it to 1 or less",
        ),
        (serde_json::json!({"members": 5, "storage": {"size": "1Gi"}}), Reason::StorageNotShrinkable, "20Gi or more"),
    ];
    for (spec, reason, words) in cases {
        let found = check(spec.clone(), &existing(if reason == Reason::InvalidSpec { 0 } else { 5 }, "20Gi"));
        let said = found.blockers.iter().find(|b| b.reason == reason);
        assert!(said.is_some_and(|b| b.message.contains(words)), "{spec}: {:?}", found.blockers);
    }
}

#[test]
fn settings_that_cannot_work_are_refused_and_reach_no_member() {
    use serde_json::json;
    let memory = |watermark, limit: Value| json!({"limits": {"memoryHighWatermark": watermark}, "resources": {"limits": {"memory": limit}}});
    let variable =
        json!({"spec": {"containers": [{"name": "broker", "env": [{"name": "RUST_LOG", "value": "warn"}]}]}});
    let table = [
        (memory("3Gi", json!("4Gi")), None),
        (memory("4Gi", json!("4096Mi")), Some("limits.memoryHighWatermark is 4Gi, but resources.limits.memory")),
        (memory("1G", json!(500_000_000)), Some("would be killed")),
        (memory("60", json!("4Gi")), Some("at least 16Mi")),
        (json!({"limits": {"diskFreeLimit": "9Gi"}}), None),
        (json!({"limits": {"diskFreeLimit": "9.9Gi"}}), Some("lower limits.diskFreeLimit, or raise storage.size")),
        (json!({"limits": {"journalSegmentMib": 1024}}), None),
        (json!({"limits": {"journalSegmentMib": 1024}, "storage": {"size": "7Gi"}}), Some("more than 7168Mi")),
        (json!({"limits": {"connections": 1}, "storage": {"size": "100Mi"}}), None),
        (json!({"pod": variable}), None),
        (json!({"pod": variable, "logLevel": "debug"}), Some("logLevel has no effect")),
        (json!({"inheritedMetadata": {"labels": {"team": "a b"}}}), Some("inheritedMetadata.labels has 'team'")),
        (json!({"inheritedMetadata": {"annotations": {"team": "a b"}}}), None),
        (json!({"inheritedMetadata": {"annotations": {"holdfast.dev/left": "true"}}}), Some("the operator's")),
    ];
    for (spec, words) in table {
        let found = check(spec.clone(), &existing(3, "1Mi"));
        let said = found.blockers.first().filter(|it| it.reason == Reason::InvalidSpec).map(|it| &it.message);
        assert_eq!(said.is_some(), words.is_some(), "{spec}: {said:?}");
        assert!(said.zip(words).is_none_or(|(said, words)| said.contains(words)), "{spec}: {said:?}");
        let cluster = found.cluster.expect("it runs");
        assert_eq!(cluster.frozen, words.is_some(), "{spec}");
        assert!(!json!(cluster.template.inherited).to_string().contains("holdfast.dev/"), "{spec}");
    }
}

#[test]
fn fields_that_are_empty_or_not_for_pods_restart_no_member() {
    let inputs = |spec| check(spec, &ObservedCluster::default()).cluster.expect("valid").inputs(0, "leaf");
    let spec = serde_json::json!({
        "limits": {}, "inheritedMetadata": {}, "enablePDB": false, "defaultUser": {"secretName": "own"},
        "listeners": {"service": {"type": "NodePort", "labels": {"a": "b"}, "exposeManagement": false}},
    });
    assert_eq!(inputs(spec), inputs(serde_json::json!({})));
}

#[test]
fn the_certificate_names_the_management_service() {
    let spec = serde_json::json!({"listeners": {"service": {"exposeManagement": false}}});
    let names = check(spec, &ObservedCluster::default()).cluster.expect("valid").certificate_names();
    assert!(names.contains(&"demo-management.ns.svc".to_owned()), "{names:?}");
}

#[test]
fn an_unknown_zone_is_reported_with_the_existing_ones() {
    let said = |zones: &[&str]| {
        let zones = Some(zones.iter().map(|&zone| zone.to_owned()).collect());
        let observed = ObservedCluster { zones, ..ObservedCluster::default() };
        let found = check(serde_json::json!({"placement": {"zones": ["zone-1", "zone-l", "zone-3"]}}), &observed);
        assert!(found.cluster.is_some(), "the others start");
        found.blockers.into_iter().map(|b| b.message).collect::<Vec<_>>().join("; ")
    };
    let typo = said(&["zone-1", "zone-2", "zone-3"]);
    assert!(typo.contains("demo-1-0 is to run in zone 'zone-l'") && typo.contains("zone-1, zone-2, zone-3"), "{typo}");
    assert!(said(&[]).contains("label the nodes"));
    assert_eq!(said(&["zone-1", "zone-l", "zone-3"]), "");
}

#[test]
fn zones_to_drain_must_exist_and_leave_another_one() {
    const ALL: [&str; 3] = ["zone-1", "zone-2", "zone-3"];
    type Case = (&'static str, &'static [&'static str], Option<&'static [&'static str]>, &'static str, bool);
    let table: [Case; 6] = [
        ("one of three", &["zone-1"], Some(&ALL), "", true),
        (
            "mistyped",
            &["zone1"],
            Some(&ALL),
            "lists 'zone1', but no member is there and no node is labelled topology.kubernetes.io/zone=zone1: nodes are in zone-1, zone-2, zone-3",
            false,
        ),
        ("no node has a label", &["zone1"], Some(&[]), "no node has that label", false),
        ("nodes that cannot be listed", &["zone1"], None, "", false),
        ("all", &ALL, Some(&ALL), "lists every zone that has nodes (zone-1, zone-2, zone-3)", false),
        ("had members until its nodes were deleted", &["zone-0"], Some(&ALL), "", false),
    ];
    for (what, drained, nodes, expected, is_drained) in table {
        let mut observed = existing(3, "10Gi");
        for (member, zone) in observed.members.values_mut().zip(ALL) {
            member.volume.as_mut().expect("a volume").zone = Some(zone.into());
        }
        observed.zones = nodes.map(|zones| zones.iter().map(|&zone| zone.to_owned()).collect());
        let mut mqc = mqc(serde_json::json!({ "placement": { "drainZones": drained } }));
        let former = serde_json::json!({ "members": [{ "name": "demo-0-0", "zone": "zone-0", "ready": true }] });
        mqc.status = Some(serde_json::from_value(former).expect("a status"));
        let found = validate(&mqc, &observed, &settings());
        let unknown = found.cluster.as_ref().and_then(|cluster| cluster.unknown_zone.clone());
        let said: Vec<String> = found.blockers.into_iter().map(|b| b.message).chain(unknown).collect();
        assert_eq!(said.len(), usize::from(!expected.is_empty()), "{what}: {said:?}");
        assert!(said.concat().contains(expected), "{what}: {said:?}");
        let places = found.cluster.expect("it goes on").places;
        assert_eq!((0..3).any(|number| places.is_drained(number)), is_drained, "{what}");
        let emptied = validate_zone_drain::emptied(&mqc.status_or_default(), &places, &observed);
        assert_eq!(emptied.concat(), if drained == ["zone-0"] { "zone-0" } else { "" }, "{what}");
    }
}

#[test]
fn leftover_volumes_of_the_same_cluster_become_members() {
    let left = |count: u32, id: &str| {
        let mut observed = existing(count, "10Gi");
        for member in observed.members.values_mut() {
            member.stateful_set = None;
            member.volume.as_mut().expect("a volume").cluster_id = Some(id.into());
        }
        observed
    };
    let found = check(serde_json::json!({"members": 1}), &left(5, "c1"));
    assert_eq!(found.blockers, vec![]);
    assert_eq!(found.cluster.map(|c| (c.members.len(), c.surplus)), Some((5, 4)), "all start, then four leave");
    // Volumes with another cluster id, or none, are no members.
    let mut blank = left(5, "c1");
    blank.members.values_mut().for_each(|m| m.volume.as_mut().expect("a volume").cluster_id = None);
    assert_eq!(check(serde_json::json!({}), &blank).blockers, vec![]);
    let mut bootstrapped = mqc(serde_json::json!({}));
    bootstrapped.status = serde_json::from_value(serde_json::json!({"clusterID": "c2"})).expect("a status");
    assert_eq!(validate(&bootstrapped, &left(5, "c1"), &settings()).blockers, vec![]);
}

#[test]
fn queues_get_as_many_replicas_as_the_members_allow() {
    // Members, `replication.factor`, the number that the brokers were told, the number to tell them, and the factor that
    // is not reached.
    let table = [
        (5, Some(5), None, 5, None),
        (4, Some(5), None, 3, Some(5)),
        (3, Some(5), Some(5), 3, Some(5)),
        (2, Some(3), Some(3), 1, Some(3)),
        (1, Some(3), None, 1, Some(3)),
        (5, Some(5), Some(3), 5, None),
        (9, Some(7), None, 7, None),
        (9, Some(9), None, 7, Some(9)),
        (5, None, Some(5), 5, None),
        (5, None, None, 3, None),
    ];
    for (members, factor, told, expected, unreached) in table {
        let mut cluster = mqc(serde_json::json!({"members": members, "replication": {"factor": factor}}));
        cluster.status = serde_json::from_value(serde_json::json!({"replication": {"factor": told}})).ok();
        let found = validate(&cluster, &existing(5, "10Gi"), &settings());
        let what = format!("{members} members, {factor:?}, told {told:?}: {:?}", found.blockers);
        let cluster = found.cluster.expect("valid");
        assert_eq!((cluster.wanted_factor, cluster.unreached_factor), (expected, unreached), "{what}");
        assert_eq!(found.blockers, vec![], "{what}");
    }
}

#[test]
fn fewer_members_than_replicas_are_refused() {
    let mut bootstrapped = mqc(serde_json::json!({"members": 2}));
    bootstrapped.status =
        serde_json::from_value(serde_json::json!({"clusterID": "c", "replication": {"factor": 3}})).ok();
    let found = validate(&bootstrapped, &existing(5, "10Gi"), &settings());
    assert_eq!(found.blockers.iter().map(|b| b.reason).collect::<Vec<_>>(), [Reason::MembersNotRemovable]);
    assert!(found.blockers[0].message.contains("set members to 3 or more"), "{}", found.blockers[0].message);
    assert_eq!(found.cluster.map(|c| (c.members.len(), c.surplus)), Some((5, 0)), "nobody leaves");
    bootstrapped.spec.members = 3;
    let found = validate(&bootstrapped, &existing(5, "10Gi"), &settings());
    assert_eq!((found.blockers, found.cluster.map(|c| c.surplus)), (vec![], Some(2)));
    let replication = serde_json::json!({"clusterID": "c", "replication": {"factor": 5}});
    bootstrapped.status = serde_json::from_value(replication).expect("a status");
    for (members, fewer) in [
        (1, "if one replica is enough, replication.factor to 1"),
        (2, "if one replica is enough, replication.factor to 1"),
        (3, "if 3 replicas are enough, replication.factor to 3"),
        (4, "if 3 replicas are enough, replication.factor to 3"),
    ] {
        bootstrapped.spec.members = members;
        let said = validate(&bootstrapped, &existing(5, "10Gi"), &settings()).blockers.remove(0).message;
        assert!(said.contains("set members to 5 or more") && said.contains(fewer), "{said}");
    }
}

#[test]
fn a_refused_storage_size_does_not_block_other_changes() {
    let found = check(serde_json::json!({"members": 3, "storage": {"size": "1Gi"}}), &existing(5, "20Gi"));
    let cluster = found.cluster.expect("still valid");
    assert_eq!((cluster.members.len(), cluster.surplus), (5, 2));
    assert_eq!(cluster.storage_size.0, "20Gi");
}

#[test]
fn a_volume_larger_than_requested_does_not_count_as_shrinking() {
    let mut observed = existing(3, "10Gi");
    for member in observed.members.values_mut() {
        if let Some(volume) = &mut member.volume {
            volume.capacity = Some("50Gi".into());
        }
    }
    let found = check(serde_json::json!({"storage": {"size": "10Gi"}}), &observed);
    assert_eq!(found.blockers, vec![]);
}

#[test]
fn a_new_members_volume_is_as_large_as_the_autoscaled_ones() {
    let mut observed = existing(3, "20Gi");
    for member in observed.members.values_mut() {
        member.stateful_set.as_mut().expect("a set").claim_size = Some("10Gi".into());
    }
    let mut bootstrapped = mqc(serde_json::json!({"members": 4, "storage": {"size": "10Gi"}}));
    bootstrapped.status = serde_json::from_value(serde_json::json!({"clusterID": "c"})).expect("a status");
    let found = validate(&bootstrapped, &observed, &settings());
    assert_eq!((found.blockers, found.cluster.expect("valid").storage_size.0), (vec![], "20Gi".into()));
}

#[test]
fn a_bootstrapped_cluster_keeps_its_image_after_an_operator_upgrade() {
    let tagged = check(serde_json::json!({"version": "1.2"}), &ObservedCluster::default()).cluster.expect("valid");
    assert_eq!(tagged.template.image, "registry:5000/holdfast/broker:1.2");
    let mut bootstrapped = mqc(serde_json::json!({}));
    for (status, expected) in [
        (serde_json::json!({"clusterID": "c", "image": "old:1"}), "old:1"),
        (serde_json::json!({"clusterID": "c", "image": "bad:2", "readyImage": "old:1"}), "old:1"),
        (serde_json::json!({"image": "bad:2"}), "registry:5000/holdfast/broker:dev"),
    ] {
        bootstrapped.status = serde_json::from_value(status).expect("a status");
        let kept = validate(&bootstrapped, &ObservedCluster::default(), &settings()).cluster.expect("valid");
        assert_eq!(kept.template.image, expected);
    }
}

/// If the hash changed, an upgrade of the operator would restart every cluster. New fields are not in the hash while
/// they have their defaults.
#[test]
fn the_hash_of_the_template_inputs_is_stable() {
    let plain = check(serde_json::json!({"image": "b:1"}), &ObservedCluster::default()).cluster.expect("valid");
    let full = check(
        serde_json::json!({
            "image": "b:1", "imagePullPolicy": "Always", "imagePullSecrets": [{"name": "pull"}],
            "placement": {"zones": ["a"], "whenUnsatisfiable": "ScheduleAnyway"},
            "resources": {"limits": {"cpu": 2}}, "pod": {"spec": {"priorityClassName": "high"}},
        }),
        &ObservedCluster::default(),
    );
    let hashes = [plain.inputs(0, "leaf"), full.cluster.expect("valid").inputs(0, "leaf")];
    assert_eq!(hashes, ["3d52023f3aa02915", "9c5474d97378189e"]);
}

#[test]
fn only_pod_template_settings_change_the_template_hash() {
    let base = check(serde_json::json!({}), &ObservedCluster::default()).cluster.expect("valid").inputs(0, "leaf");
    let same = [
        serde_json::json!({"members": 5}),
        serde_json::json!({"storage": {"size": "99Gi"}}),
        serde_json::json!({"health": {"intervalSeconds": 9, "failureThreshold": 4, "successThreshold": 2}}),
        serde_json::json!({"health": {"replaceAfterSeconds": 60}}),
        serde_json::json!({"rollout": {"smallQueueWaitSeconds": 1, "drainSeconds": 9}}),
        serde_json::json!({"replication": {"factor": 1, "minInSyncReplicas": 1}}),
        serde_json::json!({"hibernate": true}),
        serde_json::json!({"placement": {"zones": ["a"]}}),
    ];
    for spec in same {
        let cluster = check(spec.clone(), &ObservedCluster::default()).cluster.expect("valid");
        assert!(cluster.current_inputs("leaf").contains(&base), "{spec}");
    }
    let other = [
        serde_json::json!({"image": "x:1"}),
        serde_json::json!({"resources": {"limits": {"cpu": 2}}}),
        serde_json::json!({"listeners": {"amqp": {"enabled": false}}}),
        serde_json::json!({"health": {"recoverAfterSeconds": 60}}),
        serde_json::json!({"podIDs": "Platform"}),
    ];
    for spec in other {
        let cluster = check(spec.clone(), &ObservedCluster::default()).cluster.expect("valid");
        assert!(!cluster.current_inputs("leaf").contains(&base), "{spec}");
    }
}
