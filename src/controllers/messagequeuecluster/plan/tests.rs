//! Tables of observations and the decisions that follow from them.

use std::{net::IpAddr, sync::OnceLock};

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::{
    super::{
        observe::{ca::CaSecret, *},
        validate,
    },
    *,
};
use crate::{
    api::v1alpha1::BootstrapMember,
    broker_admin::{AdminError, Health, KnownMember, MemberState, RaftGroupCounts},
    certificates::{self, KeyedCertificate},
    reconciler::Settings,
};

mod bootstrap_guard;
mod hand_over;
mod member_removal;
mod member_replacement;
mod quorum_recovery;
mod rolling_restart;
mod standby;
mod storage_class_change;
mod zone_rebalancing;

const ID: &str = "cluster-1";
const FRESH: &str = "fresh";
const ZONES: [&str; 3] = ["zone-1", "zone-2", "zone-3"];

fn now() -> Timestamp {
    "2026-11-22T10:00:00Z".parse().expect("a time")
}

fn mqc(spec: Value, status: Value) -> MessageQueueCluster {
    serde_json::from_value(json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
        "metadata": { "name": "demo", "namespace": "ns", "uid": "u" }, "spec": spec, "status": status,
    }))
    .expect("a cluster")
}

fn bootstrapped() -> MessageQueueCluster {
    mqc(json!({"image": "b:1"}), json!({ "clusterID": ID, "founder": { "member": "demo-0-0", "uuid": "disk-0" } }))
}

fn blank(member: u32) -> Health {
    Health { name: format!("demo-{member}-0"), member_uuid: format!("disk-{member}"), ..Health::default() }
}

fn started(member: u32) -> Health {
    let known = |n: u32| KnownMember {
        name: format!("demo-{n}-0"),
        id: Some(u64::from(n) + 1),
        zone: ZONES[n as usize].into(),
        live: true,
        ready: true,
        ..KnownMember::default()
    };
    Health {
        cluster_id: Some(ID.into()),
        state: MemberState::Started,
        ready: true,
        quorum: true,
        metadata_leader: Some("demo-0-0".into()),
        zone: ZONES[member as usize].into(),
        zone_fault_tolerant: true,
        members: (0..3).map(known).collect(),
        groups: RaftGroupCounts { total: 4, leading: if member == 0 { 2 } else { 1 }, ..RaftGroupCounts::default() },
        ..blank(member)
    }
}

fn silence(member: u32) -> AdminError {
    AdminError::NoAnswer { member: format!("demo-{member}-0"), why: "timeout".into() }
}

/// Three members that run `mqc`'s present template.
fn seen(mqc: &MessageQueueCluster, health: impl Fn(u32) -> Health) -> ObservedCluster {
    let mut observed = ObservedCluster { secrets: secrets(mqc), ..ObservedCluster::default() };
    let inputs = |n| cluster(mqc, &ObservedCluster::default()).inputs(n, "leaf-1");
    for number in 0..3u32 {
        observed.members.insert(
            number,
            MemberFacts {
                stateful_set: Some(StatefulSetFacts {
                    inputs: Some(inputs(number)),
                    placement: Some("ScheduleAnyway".into()),
                    replicas: 1,
                    ..StatefulSetFacts::default()
                }),
                has_config: true,
                pod: Some(PodFacts {
                    name: format!("demo-{number}-0"),
                    uid: format!("pod-{number}"),
                    ip: Some(IpAddr::from([10, 0, 0, number as u8])),
                    inputs: Some(inputs(number)),
                    placement: Some("ScheduleAnyway".into()),
                    node: Some(format!("n{number}")),
                    zone: Some(ZONES[number as usize].into()),
                    ready: true,
                    running: true,
                    created: Some(now() - jiff::SignedDuration::from_hours(1)),
                    serving: true,
                    ..PodFacts::default()
                }),
                volume: Some(VolumeFacts {
                    class: None,
                    asked_for: None,
                    version: Default::default(),
                    requested: Some("10Gi".into()),
                    capacity: Some("10Gi".into()),
                    growth: None,
                    zone: None,
                    cluster_id: Some(ID.into()),
                    bootstrap_member: Some("demo-0-0/disk-0".into()),
                    member_uuid: Some(format!("disk-{number}")),
                    made_for: None,
                    has_node: false,
                    bound: true,
                    lost: false,
                    name: None,
                    waits_since: None,
                    owned: false,
                    of_standby: false,
                    demotions: Default::default(),
                    inherited: Default::default(),
                }),
                answer: Some(Ok(health(number))),
                ..MemberFacts::default()
            },
        );
    }
    observed
}

fn secrets(mqc: &MessageQueueCluster) -> SecretFacts {
    let secret = |data: Value, annotations: Value| {
        serde_json::from_value(
            json!({ "metadata": { "annotations": annotations, "resourceVersion": "7" }, "data": data }),
        )
        .expect("a Secret")
    };
    static CA: OnceLock<KeyedCertificate> = OnceLock::new();
    let pair = CA.get_or_init(|| certificates::new_ca("ns/demo", now()).expect("an authority"));
    let text = |text: &str| json!(ByteString(text.as_bytes().to_vec()));
    let ca = json!({ "tls.crt": text(&pair.certificate), "tls.key": text(&pair.key) });
    let ca = Some(CaSecret::parse(secret(ca, json!({})), "ns/demo"));
    let mut facts = SecretFacts { ca_name: "ns/demo".into(), ca, ..SecretFacts::default() };
    let ca = ObservedCluster { secrets: facts.clone(), ..ObservedCluster::default() };
    facts.tls = Some(secret(
        json!({ "ca.crt": text(&pair.certificate) }),
        json!({
            LEAF_ANNOTATION: "leaf-1",
            RENEW_ANNOTATION: "2027-01-01T00:00:00Z",
            NAMES_ANNOTATION: certified_names(&cluster(mqc, &ObservedCluster::default()), &ca),
        }),
    ));
    facts.user = Some(secret(json!({}), json!({})));
    // The Secret has "cluster-1" in base64.
    facts.identity = Some(secret(json!({"clusterId": "Y2x1c3Rlci0x"}), json!({})));
    facts
}

fn cluster(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> ValidatedCluster {
    let settings = Settings { broker_image: "default:1".into(), controller_name: "c".into(), ingress: None };
    validate::validate(mqc, observed, &settings).cluster.expect("valid")
}

fn decide(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> ClusterPlan {
    let settings = Settings { broker_image: "default:1".into(), controller_name: "c".into(), ingress: None };
    plan(mqc, &validate::validate(mqc, observed, &settings), observed, FRESH, now())
}

fn member(observed: &mut ObservedCluster, number: u32) -> &mut MemberFacts {
    observed.members.get_mut(&number).expect("a member")
}

fn pod(observed: &mut ObservedCluster, number: u32) -> &mut PodFacts {
    member(observed, number).pod.as_mut().expect("a pod")
}

fn health(observed: &mut ObservedCluster, number: u32) -> &mut Health {
    member(observed, number).answer.as_mut().expect("asked").as_mut().expect("an answer")
}

fn unrecorded(mut observed: ObservedCluster) -> ObservedCluster {
    observed.secrets.identity = None;
    for member in observed.members.values_mut() {
        if let Some(volume) = &mut member.volume {
            (volume.cluster_id, volume.bootstrap_member, volume.member_uuid) = (None, None, None);
        }
    }
    observed
}

#[test]
fn a_healthy_cluster_is_left_alone() {
    let mqc = bootstrapped();
    let plan = decide(&mqc, &seen(&mqc, started));
    assert_eq!(plan.guard, BootstrapGuard::Bootstrapped { cluster_id: ID.into() });
    assert!(plan.write.is_empty() && plan.removal.is_none() && plan.drain.is_empty() && plan.serving.is_empty());
    assert_eq!((plan.membership, plan.resize.len(), plan.leaf), (None, 0, LeafPlan::Keep { id: "leaf-1".into() }));
}

#[test]
fn the_user_is_set_again_after_an_adoption_or_a_password_change() {
    let mut mqc = bootstrapped();
    assert!(decide(&mqc, &seen(&mqc, started)).set_user);
    for (version, due) in [("7", false), ("6", true)] {
        mqc.status =
            serde_json::from_value(json!({ "clusterID": ID, "binding": {"name": "s", "resourceVersion": version} }))
                .ok();
        assert_eq!(decide(&mqc, &seen(&mqc, started)).set_user, due);
    }
}

/// The cluster runs `b:1`, and the spec now says `b:2`.
fn changed() -> (MessageQueueCluster, ObservedCluster) {
    let observed = seen(&bootstrapped(), started);
    let mut mqc = bootstrapped();
    mqc.spec.image = Some("b:2".into());
    (mqc, observed)
}

#[test]
fn leaders_leave_a_terminating_member_if_another_can_take_them() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    pod(&mut observed, 0).node_going = true;
    assert_eq!(decide(&mqc, &observed).drain, vec![0]);
    pod(&mut observed, 1).going = true;
    assert_eq!(decide(&mqc, &observed).drain, vec![0, 1]);
    health(&mut observed, 0).groups.leading = 0;
    assert_eq!(decide(&mqc, &observed).drain, vec![1]);
    pod(&mut observed, 2).ready = false;
    pod(&mut observed, 0).going = true;
    assert_eq!(decide(&mqc, &observed).drain, Vec::<u32>::new(), "nobody is left to take them");
}

#[test]
fn an_unsuccessful_move_of_leaders_is_retried_after_a_minute() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    pod(&mut observed, 0).node_going = true;
    for (seconds, kept, asked) in [(59, 2, false), (60, 2, true), (1, 1, true)] {
        member(&mut observed, 0).kept_leaders = Some((now() - jiff::SignedDuration::from_secs(seconds), kept));
        pod(&mut observed, 0).going = true;
        assert_eq!(!decide(&mqc, &observed).drain.is_empty(), asked, "{seconds} s ago {kept} stayed");
        pod(&mut observed, 0).going = false;
        assert!(decide(&mqc, &observed).drain.is_empty(), "only its node is going");
    }
}

#[test]
fn a_silent_broker_gets_no_new_connections_until_it_answers() {
    let mqc = bootstrapped();
    for (silent_seconds, off) in [(14, false), (15, true)] {
        let mut observed = seen(&mqc, started);
        member(&mut observed, 1).answer = Some(Err(silence(1)));
        member(&mut observed, 1).silent_since = Some(now() - jiff::SignedDuration::from_secs(silent_seconds));
        let changes = decide(&mqc, &observed).serving;
        assert_eq!(changes.get("demo-1-0"), off.then_some(&false), "{silent_seconds} s");
    }
    let mut mqc = mqc;
    mqc.spec.health.success_threshold = 2;
    let mut observed = seen(&mqc, started);
    pod(&mut observed, 1).serving = false;
    for (answers, back) in [(1, false), (2, true)] {
        member(&mut observed, 1).answers_in_row = answers;
        assert_eq!(decide(&mqc, &observed).serving.get("demo-1-0"), back.then_some(&true), "{answers} answers");
    }
}

#[test]
fn a_lost_ca_is_replaced_only_when_no_pods_are_left() {
    let mqc = bootstrapped();
    let other = || certificates::new_ca("ns/demo", now()).expect("an authority");
    type Loss = Box<dyn Fn(&mut ObservedCluster)>;
    let table: [(&str, Loss); 3] = [
        ("deleted", Box::new(|o| o.secrets.ca = None)),
        ("unusable", Box::new(|o| set_in_ca_secret(o, "tls.key", "nonsense"))),
        (
            "another",
            Box::new(move |o| {
                let other = other();
                set_in_ca_secret(o, "tls.crt", &other.certificate);
                set_in_ca_secret(o, "tls.key", &other.key);
            }),
        ),
    ];
    for (what, lose) in &table {
        let mut observed = seen(&mqc, started);
        lose(&mut observed);
        let plan = decide(&mqc, &observed);
        assert_eq!(plan.leaf, LeafPlan::Keep { id: "leaf-1".into() }, "{what}");
        assert!(plan.write.is_empty() && plan.removal.is_none() && plan.outdated.is_empty(), "{what}: {plan:?}");
        // Without pods, no broker trusts the lost CA.
        observed.members.values_mut().for_each(|m| (m.pod, m.answer) = (None, None));
        assert!(matches!(decide(&mqc, &observed).leaf, LeafPlan::Issue { .. }), "{what}");
    }
}

fn set_in_ca_secret(observed: &mut ObservedCluster, key: &str, value: &str) {
    let mut secret = observed.secrets.ca_secret().expect("a Secret").clone();
    secret.data.get_or_insert_default().insert(key.into(), ByteString(value.as_bytes().to_vec()));
    observed.secrets.ca = Some(CaSecret::parse(secret, &observed.secrets.ca_name));
}

#[test]
fn an_invalid_pod_template_blocks_only_the_rollout() {
    let (mut mqc, mut observed) = changed();
    mqc.spec.pod = Some(json!({ "spec": { "containers": 7 } }));
    pod(&mut observed, 0).node_going = true;
    pod(&mut observed, 1).serving = false;
    member(&mut observed, 1).answers_in_row = 1;
    pod(&mut observed, 2).zone = Some("zone-9".into());
    let plan = decide(&mqc, &observed);
    assert!(!plan.hands_off && plan.write.is_empty() && plan.removal.is_none(), "{plan:?}");
    assert_eq!((plan.drain, plan.serving.len(), plan.membership.is_some()), (vec![0], 1, true));
}

#[test]
fn a_member_on_an_unreachable_node_is_reported_lost_but_kept() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    for (seconds, lost) in [(299, false), (300, true)] {
        pod(&mut observed, 1).node_unreachable_since = Some(now() - jiff::SignedDuration::from_secs(seconds));
        let plan = decide(&mqc, &observed);
        let held = plan.held.iter().find(|b| b.reason == Reason::MemberLost);
        assert_eq!(held.is_some_and(|b| b.message.contains("demo-1-0 is lost: its node n1")), lost, "{seconds} s");
        let advice = "kubectl taint nodes n1 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
        assert_eq!(held.is_some_and(|b| b.message.contains(advice)), lost, "{seconds} s");
        assert!(plan.removal.is_none());
    }
}

#[test]
fn brokers_are_sent_a_changed_min_in_sync_replicas() {
    let mut mqc = bootstrapped();
    let observed = seen(&mqc, started);
    let told = |mqc: &MessageQueueCluster| decide(mqc, &observed).set_min_in_sync;
    assert_eq!(told(&mqc), Some(0), "an adopted cluster may have another figure");
    let status = mqc.status.as_mut().expect("a status");
    status.replication = serde_json::from_value(json!({ "factor": 3, "minInSyncReplicas": 0 })).ok();
    assert_eq!(told(&mqc), None);
    mqc.spec.replication = serde_json::from_value(json!({ "minInSyncReplicas": 2 })).ok();
    assert_eq!(told(&mqc), Some(2));
    mqc.spec.replication = serde_json::from_value(json!({ "minInSyncReplicas": 4 })).ok();
    assert_eq!(told(&mqc), None, "refused: it stays as it is");
}

#[test]
fn unfinished_volume_growth_is_reported() {
    let mut mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    mqc.spec.storage.size = "20Gi".into();
    let held =
        |observed: &ObservedCluster| decide(&mqc, observed).held.into_iter().map(|b| b.reason).collect::<Vec<_>>();
    assert_eq!(held(&observed), [], "it is asked for in this pass");
    for n in 0..3 {
        member(&mut observed, n).volume.as_mut().expect("a volume").requested = Some("20Gi".into());
    }
    member(&mut observed, 1).volume.as_mut().expect("a volume").capacity = Some("20Gi".into());
    member(&mut observed, 2).volume.as_mut().expect("a volume").growth =
        Some(volume_sizes::Growth::Failed("full".into()));
    assert_eq!(held(&observed), [Reason::Scaling, Reason::StorageGrowthRefused]);
}

#[test]
fn brokers_are_sent_a_changed_replication_factor() {
    let mut mqc = bootstrapped();
    let observed = seen(&mqc, started);
    for (recorded, given, told) in [(1, None, Some(3)), (3, None, None), (1, Some(1), None), (3, Some(1), Some(1))] {
        mqc.status.as_mut().expect("a status").replication = serde_json::from_value(json!({ "factor": recorded })).ok();
        mqc.spec.replication = given.and_then(|factor: i32| serde_json::from_value(json!({ "factor": factor })).ok());
        assert_eq!(decide(&mqc, &observed).set_factor, told, "{recorded}, {given:?}");
    }
}

#[test]
fn if_no_broker_answers_all_stay_in_the_client_service() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    for n in 0..3 {
        member(&mut observed, n).answer = Some(Err(silence(n)));
        member(&mut observed, n).silent_since = Some(now() - jiff::SignedDuration::from_secs(600));
    }
    assert!(decide(&mqc, &observed).serving.is_empty());
}

#[test]
fn brokers_are_sent_changed_zones_but_not_unknown_ones() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    pod(&mut observed, 2).zone = Some("zone-9".into());
    let told = decide(&mqc, &observed).membership.expect("told");
    assert_eq!(told.iter().filter_map(|m| m.zone.as_deref()).collect::<Vec<_>>(), ["zone-1", "zone-2", "zone-9"]);
    // One unreadable zone does not change the list of members.
    pod(&mut observed, 2).zone = None;
    assert_eq!(decide(&mqc, &observed).membership, None);
    // A new member is listed once its pod has a node.
    let mut larger = bootstrapped();
    larger.spec.members = 4;
    assert_eq!(decide(&larger, &observed).membership, None);
}

/// If the hash changed, an upgrade of the operator would renew every certificate.
#[test]
fn the_hash_of_the_certificate_names_is_stable() {
    let mut mqc = bootstrapped();
    mqc.spec.listeners.extra_sans = vec!["mq.example.org".into(), "10.0.0.1".into()];
    assert_eq!(certified(&cluster(&mqc, &ObservedCluster::default()), "authority"), "8343269aa80680a3");
}

#[test]
fn a_new_leaf_certificate_restarts_no_member() {
    let mqc = bootstrapped();
    let mut observed = seen(&mqc, started);
    let issued = LeafPlan::Issue { id: "leaf-1".into() };
    let mut renamed = bootstrapped();
    renamed.spec.listeners.extra_sans = vec!["mq.example.org".into()];
    let plan = decide(&renamed, &observed);
    assert_eq!((&plan.leaf, plan.outdated.len()), (&issued, 0));
    let annotations = |o: &mut ObservedCluster, key: &str, value: &str| {
        let tls = o.secrets.tls.as_mut().expect("a Secret");
        tls.metadata.annotations.get_or_insert_default().insert(key.into(), value.into());
    };
    annotations(&mut observed, RENEW_ANNOTATION, "2026-11-22T09:59:59Z");
    let plan = decide(&mqc, &observed);
    assert_eq!((&plan.leaf, plan.outdated.len()), (&issued, 0), "brokers take up the new files by themselves");
}

#[test]
fn a_paused_cluster_is_not_changed() {
    let (mut mqc, observed) = changed();
    mqc.spec.paused = true;
    let plan = decide(&mqc, &observed);
    assert!(plan.hands_off && plan.removal.is_none() && plan.write.is_empty() && !plan.set_user);
}
