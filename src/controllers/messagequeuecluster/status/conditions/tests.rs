//! Tables of observations, and the conditions that follow from them.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::{
    super::super::{
        observe::{PodFacts, StatefulSetFacts},
        plan::{BootstrapGuard, ClusterPlan, LeafPlan},
        validate::validate,
    },
    *,
};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    broker_admin::{AdminError, Alarm, Health, RaftGroupCounts, ZoneFault},
    reconciler::Settings,
};

struct Scene {
    cluster: Option<ValidatedCluster>,
    blockers: Vec<Blocker>,
    observed: ObservedCluster,
    plan: ClusterPlan,
    failure: Option<String>,
    failure_lasts: bool,
    held: Vec<Blocker>,
    user_is_set: bool,
    was_bootstrapped: bool,
    changed: bool,
    stuck_since: Option<Timestamp>,
    planned: PlannedDowntime,
    waking: bool,
    lacking_lasts: bool,
}

impl Scene {
    /// Three bootstrapped, ready members in three zones.
    fn healthy() -> Self {
        Self::of(json!({}))
    }

    fn of(spec: serde_json::Value) -> Self {
        let mqc: MessageQueueCluster = serde_json::from_value(json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
            "metadata": { "name": "demo", "namespace": "ns" }, "spec": spec,
        }))
        .expect("a cluster");
        let settings = Settings { broker_image: "b:1".into(), controller_name: "c".into(), ingress: None };
        let cluster = validate(&mqc, &ObservedCluster::default(), &settings).cluster.expect("valid");
        let members = cluster.members.iter().map(|n| (*n, member(*n)));
        Self {
            observed: ObservedCluster { members: members.collect(), ..ObservedCluster::default() },
            cluster: Some(cluster),
            blockers: vec![],
            plan: ClusterPlan {
                rollout: Default::default(),
                restore: None,
                archives: Default::default(),
                hands_off: false,
                guard: BootstrapGuard::Bootstrapped { cluster_id: "c1".into() },
                leaf: LeafPlan::Keep { id: "l".into() },
                write: Default::default(),
                outdated: Default::default(),
                live: Default::default(),
                updating_member: None,
                has_mixed_templates: false,
                removal: None,
                allows_eviction: true,
                drain: vec![],
                serving: Default::default(),
                unprovided: Default::default(),
                resize: Default::default(),
                membership: None,
                set_user: false,
                former_users: Default::default(),
                stop: vec![],
                redirects_clients: false,
                set_min_in_sync: None,
                leave: None,
                definitions: None,
                set_factor: None,
                recovery: None,
                held: vec![],
                next: Duration::from_secs(5),
            },
            failure: None,
            failure_lasts: false,
            held: vec![],
            user_is_set: true,
            was_bootstrapped: true,
            changed: false,
            stuck_since: None,
            planned: PlannedDowntime::new(),
            waking: false,
            lacking_lasts: false,
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn picture(&self) -> ConditionInputs<'_> {
        ConditionInputs {
            cluster: self.cluster.as_ref(),
            blockers: &self.blockers,
            observed: &self.observed,
            plan: &self.plan,
            failure: self.failure.clone(),
            failure_lasts: self.failure_lasts,
            held: &self.held,
            user_is_set: self.user_is_set,
            definitions: None,
            was_bootstrapped: self.was_bootstrapped,
            changed: self.changed,
            template_failure: None,
            stuck_since: self.stuck_since,
            planned: self.planned.clone(),
            archives: ArchiveFindings::default(),
            waking: self.waking,
            lacking_lasts: self.lacking_lasts,
        }
    }

    fn pod(&mut self, number: u32) -> &mut PodFacts {
        self.observed.members.get_mut(&number).expect("a member").pod.as_mut().expect("a pod")
    }

    fn answer(&mut self, number: u32) -> &mut Health {
        let member = self.observed.members.get_mut(&number).expect("a member");
        member.answer.as_mut().expect("asked").as_mut().expect("an answer")
    }

    fn silence(&mut self, number: u32) {
        let member = format!("demo-{number}-0");
        let error = AdminError::NoAnswer { member, why: "timeout".into() };
        self.observed.members.get_mut(&number).expect("a member").answer = Some(Err(error));
    }
}

fn member(number: u32) -> MemberFacts {
    let name = format!("demo-{number}-0");
    MemberFacts {
        stateful_set: Some(StatefulSetFacts::default()),
        pod: Some(PodFacts {
            name: name.clone(),
            zone: Some(format!("zone-{}", number % 3)),
            ready: true,
            running: true,
            serving: true,
            ..PodFacts::default()
        }),
        answer: Some(Ok(Health {
            name,
            cluster_id: Some("c1".into()),
            state: MemberState::Started,
            ready: true,
            quorum: true,
            zone_fault_tolerant: true,
            groups: RaftGroupCounts { total: 3, ..RaftGroupCounts::default() },
            ..Health::default()
        })),
        ..MemberFacts::default()
    }
}

fn starting(scene: &mut Scene) {
    scene.was_bootstrapped = false;
    scene.user_is_set = false;
    scene.plan.guard = BootstrapGuard::Wait("waiting for demo-0-0 to respond".into());
    for n in 0..3 {
        scene.observed.members.get_mut(&n).expect("a member").answer = None;
        let pod = scene.pod(n);
        (pod.ready, pod.running) = (false, false);
    }
}

/// Members 0 and 1 know that member 1 has an alarm.
fn alarmed(disk: bool, memory: bool, transient_queues: bool) -> Scene {
    let alarm = Alarm { member: "demo-1-0".into(), memory, disk, transient_queues };
    Scene::healthy().with(|s| (0..2).for_each(|n| s.answer(n).alarms = vec![alarm.clone()]))
}

fn refused() -> Scene {
    Scene::healthy().with(|s| s.blockers = vec![blocker(Reason::MembersNotRemovable)])
}

fn without_ca() -> Scene {
    Scene::healthy().with(|s| {
        s.cluster.as_mut().expect("a cluster").frozen = true;
        s.blockers = vec![blocker(Reason::CertificatesInvalid)];
    })
}

fn catching_up() -> Scene {
    Scene::healthy().with(|s| s.answer(1).groups.lagging = 1)
}

/// The operator has restarted member 1 with a new template. It was the last member that needed one.
fn restarting() -> Scene {
    Scene::healthy().with(|s| {
        s.silence(1);
        s.planned = [(1, Reason::RollingOut)].into();
    })
}

/// The operator replaces member 1, because no node can use its volume. Until the member has left, its pod cannot be
/// scheduled.
fn replaced() -> Scene {
    Scene::healthy().with(|s| {
        s.silence(1);
        s.pod(1).unschedulable = Some("0/3 nodes".into());
        s.planned = [(1, Reason::Scaling)].into();
        s.observed.lost = [(1, "its node is gone".into())].into();
        s.plan.held = vec![Blocker { reason: Reason::MemberLost, message: "demo-1-0 is lost".into() }];
    })
}

fn waking() -> Scene {
    Scene::healthy().with(|s| {
        (0..3).for_each(|n| s.silence(n));
        s.waking = true;
    })
}

fn blocker(reason: Reason) -> Blocker {
    Blocker { reason, message: format!("{reason} in words") }
}

type Expected = (ConditionStatus, Reason);

#[test]
fn ready_gives_the_most_important_reason() {
    use ConditionStatus::{False, True};
    let table: Vec<(&str, Scene, Expected)> = vec![
        ("healthy", Scene::healthy(), (True, Reason::AllMembersReady)),
        ("starting", Scene::healthy().with(starting), (False, Reason::WaitingForMembers)),
        (
            "image missing",
            Scene::healthy().with(starting).with(|s| s.pod(1).waiting = Some(("ErrImagePull".into(), "404".into()))),
            (False, Reason::ImagePullFailed),
        ),
        (
            "no room",
            Scene::healthy().with(starting).with(|s| s.pod(1).unschedulable = Some("0/3 nodes".into())),
            (False, Reason::Unschedulable),
        ),
        (
            "no storage class",
            Scene::healthy().with(starting).with(|s| s.blockers = vec![blocker(Reason::StorageClassMissing)]),
            (False, Reason::StorageClassMissing),
        ),
        (
            "founding",
            Scene::healthy()
                .with(starting)
                .with(|s| s.plan.guard = BootstrapGuard::Bootstrap { cluster_id: "c".into(), member: 0 }),
            (False, Reason::Bootstrapping),
        ),
        ("one member down", Scene::healthy().with(|s| s.silence(1)), (False, Reason::MembersNotReady)),
        (
            "a majority down",
            Scene::healthy().with(|s| {
                s.silence(1);
                s.silence(2);
                s.pod(2).ready = false;
                s.answer(0).quorum = false;
            }),
            (False, Reason::QuorumLost),
        ),
        ("user not set", Scene::healthy().with(|s| s.user_is_set = false), (False, Reason::SettingUser)),
        ("rolling", Scene::healthy().with(|s| s.plan.outdated = [1].into()), (False, Reason::RollingOut)),
        (
            "invalid spec",
            Scene::healthy().with(|s| {
                s.cluster = None;
                s.blockers = vec![blocker(Reason::InvalidSpec)];
            }),
            (False, Reason::InvalidSpec),
        ),
        (
            "an invalid change to what runs",
            Scene::healthy().with(|s| s.blockers = vec![blocker(Reason::InvalidSpec)]),
            (False, Reason::InvalidSpec),
        ),
        (
            "data lost",
            Scene::healthy().with(|s| s.plan.guard = BootstrapGuard::DataLost("gone".into())),
            (False, Reason::DataLost),
        ),
        (
            "a write failed while something is missing",
            Scene::healthy().with(|s| {
                s.failure = Some("quota".into());
                s.user_is_set = false;
            }),
            (False, Reason::ApplyFailed),
        ),
        (
            "a write failed while all is well",
            Scene::healthy().with(|s| s.failure = Some("a hiccup".into())),
            (True, Reason::AllMembersReady),
        ),
        (
            "a write that fails again and again while all is well",
            Scene::healthy().with(|s| (s.failure, s.failure_lasts) = (Some("quota".into()), true)),
            (False, Reason::ApplyFailed),
        ),
        (
            "hibernated",
            Scene::of(json!({"hibernate": true})).with(|s| s.observed.members.clear()),
            (True, Reason::Hibernated),
        ),
        ("going to sleep", Scene::of(json!({"hibernate": true})), (False, Reason::Hibernated)),
        ("waking up", waking(), (False, Reason::Hibernated)),
        ("a member that the operator restarts", restarting(), (False, Reason::RollingOut)),
        ("a full disk", alarmed(true, false, false), (False, Reason::DiskAlarm)),
        ("too little memory", alarmed(false, true, false), (False, Reason::MemoryAlarm)),
        ("full transient queues", alarmed(false, false, true), (True, Reason::AllMembersReady)),
        ("a refused change", refused(), (False, Reason::MembersNotRemovable)),
        (
            "a refused change of a cluster without a majority",
            refused().with(|s| (0..3).for_each(|n| s.answer(n).quorum = false)),
            (False, Reason::QuorumLost),
        ),
        (
            "a volume that does not grow",
            Scene::healthy().with(|s| s.held = vec![blocker(Reason::StorageGrowthRefused)]),
            (False, Reason::StorageGrowthRefused),
        ),
        ("a lost authority", without_ca(), (True, Reason::AllMembersReady)),
        (
            "a change that waits for a lost authority",
            without_ca().with(|s| s.changed = true),
            (False, Reason::CertificatesInvalid),
        ),
        ("paused", Scene::of(json!({"paused": true})), (True, Reason::AllMembersReady)),
        (
            "paused with a change",
            Scene::of(json!({"paused": true})).with(|s| s.changed = true),
            (False, Reason::Paused),
        ),
        (
            "a change of which a write failed",
            Scene::healthy().with(|s| (s.failure, s.changed) = (Some("quota".into()), true)),
            (False, Reason::ApplyFailed),
        ),
    ];
    for (what, scene, expected) in table {
        let verdict = ready(&scene.picture());
        assert_eq!((verdict.status, verdict.reason), expected, "{what}: {}", verdict.message);
    }
}

#[test]
fn available_needs_a_majority_and_a_ready_pod() {
    use ConditionStatus::{False, True, Unknown};
    let table: Vec<(&str, Scene, Expected)> = vec![
        ("healthy", Scene::healthy(), (True, Reason::Quorum)),
        ("one member down", Scene::healthy().with(|s| s.silence(1)), (True, Reason::Quorum)),
        ("new", Scene::healthy().with(starting), (False, Reason::Bootstrapping)),
        (
            "no majority",
            Scene::healthy().with(|s| (0..3).for_each(|n| s.answer(n).quorum = false)),
            (False, Reason::QuorumLost),
        ),
        (
            "no pod ready",
            Scene::healthy().with(|s| (0..3).for_each(|n| s.pod(n).ready = false)),
            (False, Reason::WaitingForMembers),
        ),
        ("cut off", Scene::healthy().with(|s| (0..3).for_each(|n| s.silence(n))), (Unknown, Reason::NoAnswer)),
        ("going to sleep", Scene::of(json!({"hibernate": true})), (True, Reason::Quorum)),
        (
            "hibernated",
            Scene::of(json!({"hibernate": true})).with(|s| s.observed.members.clear()),
            (False, Reason::Hibernated),
        ),
        ("a refused change", refused(), (True, Reason::Quorum)),
        ("a full disk", alarmed(true, true, false), (False, Reason::DiskAlarm)),
        ("too little memory", alarmed(false, true, false), (False, Reason::MemoryAlarm)),
        ("full transient queues", alarmed(false, false, true), (True, Reason::Quorum)),
    ];
    for (what, scene, expected) in table {
        let verdict = available(&scene.picture());
        assert_eq!((verdict.status, verdict.reason), expected, "{what}: {}", verdict.message);
    }
}

#[test]
fn degraded_is_true_when_the_cluster_needs_attention() {
    use ConditionStatus::{False, True};
    let table: Vec<(&str, Scene, Expected)> = vec![
        ("healthy", Scene::healthy(), (False, Reason::Healthy)),
        ("new", Scene::healthy().with(starting), (False, Reason::Healthy)),
        ("one member down", Scene::healthy().with(|s| s.silence(1)), (True, Reason::MembersNotReady)),
        (
            "quarantine",
            Scene::healthy().with(|s| s.answer(1).groups.quarantined = 1),
            (True, Reason::ReplicaQuarantined),
        ),
        ("replicas that catch up", catching_up(), (False, Reason::Healthy)),
        (
            "replicas that do not catch up",
            catching_up().with(|s| s.lacking_lasts = true),
            (True, Reason::ReplicasCatchingUp),
        ),
        ("a member that the operator restarts", restarting(), (False, Reason::Healthy)),
        ("… and another one that is down", restarting().with(|s| s.silence(2)), (True, Reason::MembersNotReady)),
        ("a lost member that is being replaced", replaced(), (False, Reason::Healthy)),
        ("brokers that start again after a hibernation", waking(), (False, Reason::Healthy)),
        (
            "a refused change",
            Scene::healthy().with(|s| s.blockers = vec![blocker(Reason::MembersNotRemovable)]),
            (True, Reason::MembersNotRemovable),
        ),
        (
            "a refused change of a cluster without a majority",
            Scene::healthy().with(|s| {
                s.blockers = vec![blocker(Reason::MembersNotRemovable)];
                (0..3).for_each(|n| s.answer(n).quorum = false);
            }),
            (True, Reason::QuorumLost),
        ),
        (
            "brokers that cannot be asked",
            Scene::healthy().with(|s| {
                s.blockers = vec![blocker(Reason::CertificatesInvalid)];
                (0..3).for_each(|n| s.silence(n));
            }),
            (True, Reason::CertificatesInvalid),
        ),
        (
            "a volume that does not grow",
            Scene::healthy().with(|s| s.held = vec![blocker(Reason::StorageGrowthRefused)]),
            (True, Reason::StorageGrowthRefused),
        ),
        (
            "crashing",
            Scene::healthy().with(|s| s.pod(1).waiting = Some(("CrashLoopBackOff".into(), String::new()))),
            (True, Reason::BrokerCrashing),
        ),
        (
            "a lost member",
            Scene::healthy().with(|s| {
                s.silence(1);
                s.plan.held = vec![blocker(Reason::MemberLost)];
            }),
            (True, Reason::MemberLost),
        ),
        (
            "being founded",
            Scene::healthy()
                .with(starting)
                .with(|s| s.plan.guard = BootstrapGuard::Bootstrap { cluster_id: "c".into(), member: 0 }),
            (False, Reason::Healthy),
        ),
        ("rolling as planned", Scene::healthy().with(|s| s.plan.outdated = [1].into()), (False, Reason::Healthy)),
        ("a full disk", alarmed(true, false, true), (True, Reason::DiskAlarm)),
        (
            "a full disk and a refused change",
            alarmed(true, false, false).with(|s| s.blockers = vec![blocker(Reason::MembersNotRemovable)]),
            (True, Reason::DiskAlarm),
        ),
        ("too little memory", alarmed(false, true, false), (True, Reason::MemoryAlarm)),
        ("full transient queues", alarmed(false, false, true), (True, Reason::TransientQueuesFull)),
    ];
    for (what, scene, expected) in table {
        let verdict = degraded(&scene.picture());
        assert_eq!((verdict.status, verdict.reason), expected, "{what}: {}", verdict.message);
    }
}

#[test]
fn progressing_names_the_operators_current_work() {
    use ConditionStatus::{False, True};
    let table: Vec<(&str, Scene, Expected)> = vec![
        ("healthy", Scene::healthy(), (False, Reason::Idle)),
        ("new", Scene::healthy().with(starting), (True, Reason::CreatingMembers)),
        ("one member down", Scene::healthy().with(|s| s.silence(1)), (False, Reason::MembersNotReady)),
        ("replicas that catch up", catching_up(), (True, Reason::ReplicasCatchingUp)),
        ("a member that the operator restarts", restarting(), (True, Reason::RollingOut)),
        (
            "joining",
            Scene::healthy().with(|s| s.answer(1).state = MemberState::Joining),
            (True, Reason::JoiningMembers),
        ),
        (
            "growing",
            Scene::of(json!({"members": 5})).with(|s| drop(s.observed.members.remove(&4))),
            (True, Reason::Scaling),
        ),
        ("rolling", Scene::healthy().with(|s| s.plan.outdated = [1].into()), (True, Reason::RollingOut)),
        ("paused", Scene::of(json!({"paused": true})).with(|s| s.plan.outdated = [1].into()), (False, Reason::Idle)),
        (
            "lost",
            Scene::healthy().with(|s| s.plan.guard = BootstrapGuard::DataLost("gone".into())),
            (False, Reason::Idle),
        ),
    ];
    for (what, scene, expected) in table {
        let verdict = progressing(&scene.picture());
        assert_eq!((verdict.status, verdict.reason), expected, "{what}: {}", verdict.message);
    }
}

#[test]
fn zone_fault_tolerance_needs_three_zones_and_every_brokers_answer() {
    use ConditionStatus::{False, True, Unknown};
    let table: Vec<(&str, Scene, Expected)> = vec![
        ("healthy", Scene::healthy(), (True, Reason::EveryQueueSpansZones)),
        ("two members", Scene::of(json!({"members": 2})), (False, Reason::TooFewMembers)),
        ("unlabelled node", Scene::healthy().with(|s| s.pod(2).zone = None), (False, Reason::UnknownZones)),
        ("two zones", Scene::healthy().with(|s| s.pod(2).zone = Some("zone-0".into())), (False, Reason::TooFewZones)),
        (
            "a broker objects",
            Scene::healthy().with(|s| s.answer(2).zone_fault_tolerant = false),
            (False, Reason::ReplicasNotSpread),
        ),
        (
            "founded too small",
            Scene::healthy().with(|s| s.held = vec![blocker(Reason::FactorFixedAtFounding)]),
            (False, Reason::FactorFixedAtFounding),
        ),
        ("a broker is silent", Scene::healthy().with(|s| s.silence(2)), (False, Reason::NoAnswer)),
        ("new", Scene::healthy().with(starting), (Unknown, Reason::NoAnswer)),
    ];
    for (what, scene, expected) in table {
        let verdict = zone_fault_tolerant(&scene.picture());
        assert_eq!((verdict.status, verdict.reason), expected, "{what}: {}", verdict.message);
    }
}

#[test]
fn reconciling_and_stalled_are_never_both_present() {
    let present = |scene: &Scene| {
        let picture = scene.picture();
        (reconciling(&picture).map(|v| v.reason), stalled(&picture).map(|v| v.reason))
    };
    assert_eq!(present(&Scene::healthy()), (None, None));
    assert_eq!(present(&Scene::healthy().with(starting)), (Some(Reason::WaitingForMembers), None));
    let lost = Scene::healthy().with(|s| s.plan.guard = BootstrapGuard::DataLost("gone".into()));
    assert_eq!(present(&lost), (None, Some(Reason::DataLost)));
    let invalid = Scene::healthy().with(|s| {
        s.cluster = None;
        s.blockers = vec![blocker(Reason::InvalidSpec)];
    });
    assert_eq!(present(&invalid), (None, Some(Reason::InvalidSpec)));
    let serving = Scene::healthy().with(|s| s.blockers = vec![blocker(Reason::InvalidSpec)]);
    assert_eq!(present(&serving), (None, Some(Reason::InvalidSpec)));
    assert_eq!(available(&serving.picture()).status, ConditionStatus::True);
    assert_eq!(present(&alarmed(true, true, false)), (None, None), "the spec is in effect");
}

/// The state that kstatus, and so Flux and kpt, compute from the conditions.
fn kstatus(scene: &Scene) -> &'static str {
    let conditions = all(&scene.picture());
    let status = |wanted| conditions.iter().find(|(type_, _)| *type_ == wanted).map(|(_, verdict)| verdict.status);
    match (status(ConditionType::Reconciling), status(ConditionType::Stalled), status(ConditionType::Ready)) {
        (Some(ConditionStatus::True), ..) => "InProgress",
        (_, Some(ConditionStatus::True), _) => "Failed",
        (.., Some(ConditionStatus::True)) => "Current",
        _ => "InProgress",
    }
}

#[test]
fn kstatus_reports_failed_only_for_lasting_problems() {
    let rolling = || Scene::healthy().with(|s| (s.plan.outdated, s.changed) = ([1].into(), true));
    let stuck = || rolling().with(|s| s.stuck_since = Some(Timestamp::UNIX_EPOCH));
    let small_queues = || stuck().with(|s| s.held = vec![blocker(Reason::SmallQueueWait)]);
    let paused = || Scene::of(json!({"paused": true}));
    let no_class = || Scene::healthy().with(starting).with(|s| s.blockers = vec![blocker(Reason::StorageClassMissing)]);
    let table: Vec<(&str, Scene, &str)> = vec![
        ("healthy", Scene::healthy(), "Current"),
        ("new", Scene::healthy().with(starting), "InProgress"),
        ("a storage class that may come", no_class(), "InProgress"),
        ("rolling", rolling(), "InProgress"),
        ("a roll that stands still", stuck(), "Failed"),
        ("a roll that waits for small queues", small_queues(), "InProgress"),
        ("a refused change", refused(), "Failed"),
        ("a lost authority", without_ca(), "Current"),
        ("a change that waits for it", without_ca().with(|s| s.changed = true), "Failed"),
        ("paused", paused(), "Current"),
        ("paused with a change", paused().with(|s| s.changed = true), "InProgress"),
        ("a full disk", alarmed(true, false, false), "InProgress"),
        ("data lost", Scene::healthy().with(|s| s.plan.guard = BootstrapGuard::DataLost("gone".into())), "Failed"),
    ];
    for (what, scene, expected) in table {
        assert_eq!(kstatus(&scene), expected, "{what}");
    }
    let message = stalled(&stuck().picture()).expect("Stalled").message;
    assert!(message.contains("1970-01-01T00:00:00Z") && message.contains("demo-1-0"), "{message}");
    assert_eq!(degraded(&stuck().picture()).status, ConditionStatus::True);
}

#[test]
fn an_alarm_names_the_member_and_the_setting_to_raise() {
    let message = available(&alarmed(true, false, false).picture()).message;
    for words in ["publishers are blocked", "disk space: demo-1-0.", "storage.size"] {
        assert!(message.contains(words), "{words}: {message}");
    }
    assert!(!message.contains("memory"), "{message}");
    let message = available(&alarmed(true, true, false).picture()).message;
    for words in ["memory: demo-1-0", "storage.size and resources.limits.memory"] {
        assert!(message.contains(words), "{words}: {message}");
    }
    let message = degraded(&alarmed(false, false, true).picture()).message;
    assert!(message.contains("demo-1-0, so their publishers are blocked"), "{message}");
}

#[test]
fn labelling_nodes_is_advised_only_if_they_lack_the_label() {
    let table =
        [(None, true, "runs on no node"), (Some("n2"), true, "label the nodes"), (Some("n2"), false, "cannot read")];
    for (node, known, words) in table {
        let scene = Scene::healthy().with(|s| {
            let pod = s.pod(2);
            (pod.zone, pod.node, pod.node_known) = (None, node.map(str::to_owned), known);
        });
        let verdict = zone_fault_tolerant(&scene.picture());
        assert!(verdict.reason == Reason::UnknownZones && verdict.message.contains(words), "{}", verdict.message);
    }
}

#[test]
fn only_refused_volume_growth_makes_the_cluster_degraded() {
    let growing = |reason| Scene::healthy().with(|s| s.plan.held = vec![blocker(reason)]);
    let scene = growing(Reason::Scaling);
    assert_eq!(
        (progressing(&scene.picture()).reason, degraded(&scene.picture()).status),
        (Reason::Scaling, ConditionStatus::False)
    );
    assert_eq!((ready(&scene.picture()).reason, kstatus(&scene)), (Reason::Scaling, "InProgress"));
    let scene = growing(Reason::StorageGrowthRefused);
    assert_eq!(degraded(&scene.picture()).reason, Reason::StorageGrowthRefused);
    assert_eq!((ready(&scene.picture()).reason, kstatus(&scene)), (Reason::StorageGrowthRefused, "Failed"));
}

#[test]
fn an_unschedulable_pod_is_reported_with_advice() {
    let words = "0/1 nodes are available: 1 node(s) didn't match pod topology spread constraints";
    for (more, label) in [("", false), (" (missing required label)", true)] {
        let scene = Scene::healthy().with(starting).with(|s| s.pod(0).unschedulable = Some(format!("{words}{more}")));
        let message = ready(&scene.picture()).message;
        assert!(
            message.contains("ScheduleAnyway") && message.contains("give these nodes the label") == label,
            "{message}"
        );
    }
    let named = Scene::healthy().with(starting).with(|s| s.blockers = vec![blocker(Reason::Unschedulable)]);
    assert_eq!(ready(&named.picture()).reason, Reason::Unschedulable);
}

/// The operator joins the reports of all brokers, because each broker knows only the queues that it leads.
#[test]
fn each_queue_that_a_zone_failure_would_stop_is_named_once() {
    let few = "too few replicas in other zones";
    let fault = |zones: &[&str], why: &str, stops: &[&str], more| ZoneFault {
        zones: zones.iter().map(|&zone| zone.into()).collect(),
        why: why.into(),
        stops: stops.iter().map(|&name| name.into()).collect(),
        more,
    };
    let says = |scene: Scene, number: u32, faults: Vec<ZoneFault>| {
        scene.with(|s| {
            let answer = s.answer(number);
            (answer.zone_fault_tolerant, answer.zone_faults) = (false, faults);
        })
    };
    let (orders, jobs) = ("queue 'orders' in vhost '/'", "queue 'jobs' in vhost 'shop'");
    let scene = says(Scene::healthy(), 0, vec![fault(&["a"], few, &[orders], 3)]);
    let scene =
        says(scene, 1, vec![fault(&["a"], few, &["the metadata", jobs], 0), fault(&["a", "b"], "x", &["q"], 0)]);
    let scene = says(scene, 2, vec![]);
    let verdict = zone_fault_tolerant(&scene.picture());
    assert_eq!(verdict.reason, Reason::ReplicasNotSpread);
    assert_eq!(
        verdict.message,
        format!(
            "without zone a, these would stop: the metadata, {jobs}, {orders} and 3 more ({few}); without zone a or b, these would stop: q (x); demo-2-0 cannot confirm the zone tolerance of the queues it leads"
        )
    );
    let joining = scene.with(|s| s.answer(2).state = MemberState::Joining);
    assert!(zone_fault_tolerant(&joining.picture()).message.ends_with("; demo-2-0 has not joined yet"));
}

/// Older brokers send only a text. The API server refuses a status with a condition of more than 32,768 characters.
#[test]
fn texts_of_older_brokers_are_kept_up_to_a_limit() {
    let long = "x".repeat(20_000);
    let scene = Scene::healthy().with(|s| {
        for number in 0..3 {
            let answer = s.answer(number);
            let text = if number == 0 { "without zone a" } else { long.as_str() };
            (answer.zone_fault_tolerant, answer.zone_fault_blocker) = (false, Some(text.into()));
        }
    });
    let message = zone_fault_tolerant(&scene.picture()).message;
    assert!(message.starts_with("without zone a; x") && message.len() < 32_768, "{} characters", message.len());
}

#[test]
fn a_member_on_a_silent_node_is_reported_with_what_comes_next() {
    for (replaces, then) in [(true, "it is replaced if"), (false, "health.replaceMembers is not set")] {
        let mut scene = Scene::of(json!({ "health": { "replaceMembers": replaces } }));
        scene.silence(1);
        assert_eq!(ready(&scene.picture()).message, "not ready: demo-1-0 (does not respond)", "its node answers");
        let pod = scene.pod(1);
        pod.node = Some("n2".into());
        pod.node_unreachable_since = "2026-11-22T10:00:00Z".parse().ok();
        for verdict in [ready(&scene.picture()), degraded(&scene.picture())] {
            let said = verdict.message;
            assert!(said.contains("node n2 of demo-1-0 has been unreachable since 2026-11-22T10:00:00Z"), "{said}");
            assert!(said.contains("at 2026-11-22T10:05:00Z") && said.contains(then), "{said}");
            assert!(said.contains("kubectl taint nodes n2 node.kubernetes.io/out-of-service="), "{said}");
        }
    }
}

#[test]
fn a_running_cluster_with_a_new_volume_is_not_called_bootstrapping() {
    let mut scene = Scene::of(json!({}));
    scene.plan.guard = BootstrapGuard::Record { cluster_id: "id".into(), bootstrap_member: None, adopted: false };
    assert_eq!(ready(&scene.picture()).reason, Reason::JoiningMembers);
}

#[test]
fn too_few_zones_are_reported_with_a_way_to_spread_the_members() {
    for (members, for_now) in [(3, 4), (5, 6), (9, 8)] {
        let mut scene = Scene::of(json!({ "members": members }));
        (0..members).for_each(|number| scene.pod(number).zone = Some(format!("zone-{}", number % 2)));
        let said = zone_fault_tolerant(&scene.picture()).message;
        assert!(said.contains(&format!("set members to {for_now}, and to {members} again")), "{said}");
    }
}

#[test]
fn a_members_state_shows_the_progress_of_its_start_and_of_catching_up() {
    let state_of = |answer| state(&MemberFacts { answer: Some(answer), ..member(0) });
    let refusal = |error: &str| {
        Err(AdminError::Refused { member: "demo-0-0".into(), status: 503, error: error.into(), hint: String::new() })
    };
    let starting = "starting: replayed 4 of 9 log entries";
    assert_eq!(state_of(refusal(starting)), starting);
    assert_eq!(state_of(refusal("busy")), "does not respond");
    let health = serde_json::from_value(json!({"ready": true, "catchingUp": {"replicas": 2, "entries": 900}}));
    assert_eq!(state_of(Ok(health.expect("valid"))), "catching up: 900 log entries left in 2 replicas");
}
