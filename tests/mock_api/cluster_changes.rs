//! Changes of a running cluster, by its user and by others.

use holdfast::broker_admin::{RaftGroupInfo, Replica};
use http::Method;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::PartialObjectMeta;

use super::*;

#[tokio::test]
async fn a_new_image_restarts_members_one_by_one_after_moving_leaders() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("broker:2"));
    let mut order = Vec::new();
    for _ in 0..12 {
        world.api.take_writes();
        world.pass().await.expect("a pass");
        let evicted: Vec<String> = world.api.take_writes().into_iter().filter(|w| w.ends_with("/eviction")).collect();
        assert!(evicted.len() <= 1, "one at a time");
        for write in evicted {
            let pod =
                write.trim_start_matches("POST ").trim_start_matches(PODS).trim_end_matches("/eviction").to_owned();
            assert!(world.brokers.calls().contains(&format!("drain_leaders {pod}")), "{pod} was drained first");
            let updated = (0..3).filter(|n| world.image_of(*n) == json!("broker:2")).count();
            order.push(pod);
            assert_eq!(updated, order.len(), "a template is written when its member's turn comes");
        }
        world.start_pods();
    }
    assert_eq!(order, ["demo-1-0", "demo-2-0", "demo-0-0"], "the metadata leader last");
    let told: Vec<String> = world.api.notes().into_iter().filter(|note| note.contains("is restarted")).collect();
    let expected: Vec<String> = order.iter().map(|pod| format!("{pod} is restarted: its template changed")).collect();
    assert_eq!(told, expected, "each by an Event of its own");
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
}

#[tokio::test]
async fn a_pass_with_an_outdated_spec_reverts_nothing() {
    let world = World::new(json!({ "image": "broker:1" }));
    world.settle().await;
    let old = Arc::new(world.mqc());
    world.set_spec("image", json!("broker:2"));
    for _ in 0..12 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    world.api.take_writes();
    for _ in 0..3 {
        reconcile(old.clone(), world.ctx.clone()).await.expect("a pass");
    }
    assert_eq!(world.api.take_writes(), Vec::<String>::new());
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), ["broker:2"; 3]);
}

#[tokio::test]
async fn a_roll_waits_for_a_silent_broker() {
    let world = World::new(json!({}));
    world.settle().await;
    world.brokers.silence("demo-2-0");
    world.set_spec("image", json!("broker:2"));
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction")));
    let held = world.status().decisions;
    assert!(held.iter().any(|d| d.reason == "RemovalHeld" && d.message.contains("demo-2-0")), "{held:?}");
    assert_eq!((0..2).filter(|n| world.image_of(*n) == json!("broker:2")).count(), 0);
}

#[tokio::test]
async fn a_pod_is_not_evicted_while_a_queue_lacks_voters_in_sync() {
    let voters = |names: &[&str]| {
        names.iter().map(|n| Replica { name: (*n).into(), voter: true, ..Replica::default() }).collect::<Vec<_>>()
    };
    let group = |names: &[&str], in_sync| RaftGroupInfo {
        id: 7,
        leading: true,
        in_sync_replicas: Some(in_sync),
        replicas: voters(names),
        ..RaftGroupInfo::default()
    };
    let world = World::new(json!({ "rollout": { "smallQueueWaitSeconds": 40, "drainSeconds": 2 } }));
    world.settle().await;
    world.brokers.set_groups("demo-2-0", vec![group(&["demo-0-0", "demo-1-0", "demo-2-0"], 2)]);
    world.set_spec("image", json!("broker:2"));
    let evicted = || world.api.take_writes().iter().any(|w| w.ends_with("/eviction"));
    for _ in 0..8 {
        world.pass().await.expect("a pass");
        assert!(!evicted(), "demo-1-0 is the second of two that are caught up");
    }
    let held = world.status().decisions;
    assert!(held.iter().any(|d| d.message.contains("group 7 would have 1 of the 2")), "{held:?}");
    // Without one of its two voters, the queue has no majority. The operator announces with an Event that it waits 40 s
    // for more replicas.
    world.brokers.set_groups("demo-2-0", vec![group(&["demo-1-0", "demo-2-0"], 2)]);
    for _ in 0..4 {
        world.pass().await.expect("a pass");
        assert!(!evicted());
    }
    assert!(world.api.events().contains(&"SmallQueueWait".to_owned()), "{:?}", world.api.events());
    world.pass().await.expect("a pass");
    assert!(evicted());
}

/// If each disturbance restarted the wait, which takes 60 s by default, a cluster with a disturbance every minute would
/// never get its new template.
#[tokio::test]
async fn a_disturbance_does_not_restart_the_small_queue_wait() {
    let world = World::new(json!({ "rollout": { "smallQueueWaitSeconds": 40 } }));
    world.settle().await;
    let replicas =
        ["demo-1-0", "demo-2-0"].map(|name| Replica { name: name.into(), voter: true, ..Replica::default() }).to_vec();
    let group = RaftGroupInfo { id: 7, leading: true, in_sync_replicas: Some(2), replicas, ..RaftGroupInfo::default() };
    world.brokers.set_groups("demo-2-0", vec![group]);
    world.set_spec("image", json!("broker:2"));
    let evicted = || world.api.take_writes().iter().any(|w| w.ends_with("/eviction"));
    let other = world.brokers.get("demo-0-0").expect("a broker");
    for pass in 0..4 {
        match pass {
            2 => world.brokers.silence("demo-0-0"),
            _ => world.brokers.set("demo-0-0", other.clone()),
        }
        world.pass().await.expect("a pass");
        assert!(!evicted(), "pass {pass}");
    }
    world.pass().await.expect("a pass");
    assert!(evicted(), "{:?}", world.status().decisions);
    // The next pod has its own waiting time.
    world.start_pods();
    world.pass().await.expect("a pass");
    world.pass().await.expect("a pass");
    assert!(!evicted(), "{:?}", world.status().decisions);
}

#[tokio::test]
async fn a_pod_stays_if_its_broker_cannot_be_asked_to_move_leaders() {
    let world = World::new(json!({}));
    world.settle().await;
    world.api.change(&format!("{PODS}demo-1-0"), |pod| pod["status"]["podIP"] = Value::Null);
    world.set_spec("image", json!("broker:2"));
    world.pass().await.expect("a pass");
    assert!(world.api.below(PODS).contains(&format!("{PODS}demo-1-0")));
    let held = world.status().decisions;
    assert!(held.iter().any(|d| d.message.contains("demo-1-0 stays for now: its broker cannot be asked")), "{held:?}");
}

#[tokio::test]
async fn a_pod_stays_when_another_fails_between_the_plan_and_the_eviction() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("broker:2"));
    world.api.meanwhile(Method::GET, "pods/demo-1-0", &format!("{PODS}demo-2-0"), |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
    });
    world.pass().await.expect("a pass");
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction")));
    let held = world.status().decisions;
    assert!(held.iter().any(|d| d.message == "demo-1-0 stays for now: demo-2-0 is not ready"), "{held:?}");
}

#[tokio::test]
async fn a_pod_stays_when_another_fails_while_its_leaders_move() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("broker:2"));
    world.brokers.silence_after("drain_leaders", "demo-2-0");
    world.pass().await.expect("a pass");
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction")));
    let held = world.status().decisions;
    let why = "demo-1-0 stays for now: demo-2-0 does not respond";
    assert!(held.iter().any(|d| d.message.starts_with(why)), "{held:?}");
}

#[tokio::test]
async fn an_eviction_refused_by_the_budget_is_retried() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("broker:2"));
    world.api.refuse(Method::POST, "/eviction", 429, "it would violate the disruption budget", 1);
    world.pass().await.expect("a refusal is no failure");
    assert!(world.status().decisions.iter().any(|d| d.message.contains("disruption budget")));
    world.settle().await;
}

/// While an eviction is refused, the brokers' earlier answers may become outdated.
#[tokio::test]
async fn a_refused_eviction_is_retried_only_after_asking_the_brokers() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("broker:2"));
    world.api.refuse(Method::POST, "/eviction", 429, "it would violate the disruption budget", 1);
    world.api.take_writes();
    world.pass().await.expect("a refusal is no failure");
    let evictions = || world.api.take_writes().iter().filter(|w| w.ends_with("/eviction")).count();
    assert_eq!(evictions(), 1);
    let replicas = ["demo-0-0", "demo-1-0", "demo-2-0"]
        .map(|name| Replica { name: name.into(), voter: true, ..Replica::default() })
        .to_vec();
    let group = RaftGroupInfo { id: 7, leading: true, in_sync_replicas: Some(2), replicas, ..RaftGroupInfo::default() };
    world.brokers.set_groups("demo-2-0", vec![group]);
    for _ in 0..3 {
        world.pass().await.expect("a pass");
        assert_eq!(evictions(), 0, "a replica has fallen behind");
    }
    world.brokers.set_groups("demo-2-0", Vec::new());
    world.pass().await.expect("a pass");
    assert_eq!(evictions(), 1);
}

#[tokio::test]
async fn a_cluster_created_with_a_bad_image_starts_once_it_is_corrected() {
    let world = World::new(json!({ "image": "no-such:1" }));
    world.pass().await.expect("a pass");
    world.api.run_pods();
    for member in 0..3 {
        world.api.change(&format!("{PODS}demo-{member}-0"), |pod| {
            pod["status"]["conditions"][0]["status"] = json!("False");
            pod["status"]["containerStatuses"][0]["state"] =
                json!({ "waiting": { "reason": "ImagePullBackOff", "message": "not found" } });
        });
    }
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "ImagePullFailed".into()));
    world.set_spec("image", json!("broker:2"));
    world.settle().await;
}

/// Makes the member's container fail to start, as with an image that does not exist.
fn fail(world: &World, member: u32) {
    world.brokers.silence(&format!("demo-{member}-0"));
    world.api.change(&format!("{PODS}demo-{member}-0"), |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["state"] =
            json!({ "waiting": { "reason": "ImagePullBackOff", "message": "not found" } });
    });
}

/// The user removes the image from the spec, as `git revert` does.
#[tokio::test]
async fn removing_a_failed_image_from_the_spec_restores_the_former_one() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("no-such:1"));
    world.pass().await.expect("a pass");
    world.start_pods();
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), ["broker:1", "no-such:1", "broker:1"].map(|image| json!(image)));
    let disk = world.brokers.get("demo-1-0").expect("a broker");
    fail(&world, 1);
    world.pass().await.expect("a pass");
    world.set_spec("image", Value::Null);
    world.api.take_writes();
    world.pass().await.expect("a pass");
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), ["broker:1"; 3].map(|image| json!(image)));
    assert!(world.api.take_writes().contains(&format!("POST {PODS}demo-1-0/eviction")), "at once");
    world.brokers.set("demo-1-0", disk);
    world.settle().await;

    world.set_spec("image", json!("broker:2"));
    for _ in 0..2 {
        world.settle().await;
    }
    world.set_spec("image", Value::Null);
    world.api.take_writes();
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), ["broker:2"; 3].map(|image| json!(image)));
    assert!(world.api.take_writes().iter().all(|write| !write.ends_with("/eviction")));
}

/// The earlier operator did not record the last image with which all members were Ready.
#[tokio::test]
async fn an_image_that_failed_before_an_operator_upgrade_is_also_reverted() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("no-such:1"));
    world.pass().await.expect("a pass");
    world.start_pods();
    fail(&world, 1);
    world.pass().await.expect("a pass");
    world.api.change(CLUSTER, |cluster| {
        cluster["status"].as_object_mut().expect("a status").remove("readyImage");
    });
    world.pass().await.expect("a pass");
    world.set_spec("image", Value::Null);
    world.pass().await.expect("a pass");
    assert_eq!([0, 1, 2].map(|n| world.image_of(n)), ["broker:1"; 3].map(|image| json!(image)));
}

/// `kubectl debug --copy-to=… --keep-labels` copies a pod with its labels.
#[tokio::test]
async fn a_debug_copy_of_a_members_pod_is_ignored() {
    let world = World::new(json!({}));
    world.settle().await;
    let mut copy = world.api.get(&format!("{PODS}demo-0-0")).expect("a pod");
    copy["metadata"]["name"] = json!("zz");
    copy["metadata"]["uid"] = json!("copied");
    for part in ["annotations", "ownerReferences"] {
        copy["metadata"].as_object_mut().expect("metadata").remove(part);
    }
    copy["status"]["conditions"][0]["status"] = json!("False");
    world.api.put(&format!("{PODS}zz"), copy);
    world.api.take_writes();
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
    assert!(world.api.take_writes().iter().all(|write| !write.ends_with("/eviction")));
}

#[tokio::test]
async fn a_lost_ca_is_replaced_only_after_hibernation() {
    let world = World::new(json!({}));
    world.settle().await;
    let tls = || world.api.get(&format!("{SECRETS}demo-tls")).expect("a Secret")["data"].clone();
    let before = tls();
    world.api.remove(&format!("{SECRETS}demo-ca"));
    world.api.take_writes();
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    let writes = world.api.take_writes();
    assert!(writes.iter().all(|w| !w.contains("secrets/")), "{writes:?}");
    let degraded = world.status().condition(ConditionType::Degraded).expect("Degraded").clone();
    assert_eq!(degraded.reason, "CertificatesInvalid");
    assert!(degraded.message.contains("hibernate: true"), "{}", degraded.message);
    assert_eq!(world.condition(ConditionType::Ready).0, "True", "brokers serve, and can still be asked");
    world.set_spec("hibernate", json!(true));
    world.settle().await;
    world.pass().await.expect("a pass");
    world.set_spec("hibernate", json!(false));
    world.settle().await;
    assert_ne!(tls()["ca.crt"], before["ca.crt"]);
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
}

#[tokio::test]
async fn a_lost_stateful_set_annotation_is_restored_without_evictions() {
    let world = World::new(json!({}));
    world.settle().await;
    let set = format!("{SETS}demo-1");
    let noted = || world.api.get(&set).expect("a set")["metadata"]["annotations"]["holdfast.dev/inputs"].clone();
    let before = noted();
    world.api.change(&set, |set| set["metadata"]["annotations"] = json!({}));
    world.api.take_writes();
    for _ in 0..5 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction")));
    assert_eq!(noted(), before);
}

#[tokio::test]
async fn a_foreign_change_of_a_shared_object_is_corrected() {
    let world = World::new(json!({}));
    world.settle().await;
    let path = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/demo";
    let seen = || -> PartialObjectMeta<PodDisruptionBudget> {
        serde_json::from_value(world.api.get(path).expect("a budget")).expect("metadata")
    };
    world.api.change(path, |budget| budget["metadata"]["generation"] = json!(1));
    world.ctx.applied.on_watch_event(&seen(), false);
    world.pass().await.expect("a pass");
    world.ctx.applied.on_watch_event(&seen(), false);
    world.api.take_writes();
    world.pass().await.expect("a pass");
    assert_eq!(world.api.take_writes(), Vec::<String>::new(), "what was seen is what was written");
    // A change of labels must be corrected too, although it does not raise the generation.
    world.api.change(path, |budget| budget["metadata"]["labels"] = json!({ "mine": "yes" }));
    world.ctx.applied.on_watch_event(&seen(), false);
    world.pass().await.expect("a pass");
    let labels = world.api.get(path).expect("a budget")["metadata"]["labels"].clone();
    assert_eq!(labels["app.kubernetes.io/instance"], json!("demo"));
}

#[tokio::test]
async fn a_cluster_with_an_invalid_pod_template_keeps_running() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("pod", json!({ "spec": { "containers": 7 } }));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "InvalidSpec".into()));
    assert_eq!(world.condition(ConditionType::Available).0, "True");
    world.brokers.silence("demo-1-0");
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    let pod = world.api.get(&format!("{PODS}demo-1-0")).expect("a pod");
    assert_eq!(pod["metadata"]["labels"]["holdfast.dev/serving"], json!("false"), "pods are still looked after");
    assert!(world.api.below(SETS).len() == 3);
}

#[tokio::test]
async fn hibernation_stops_all_brokers_and_keeps_the_cluster_id() {
    let world = World::new(json!({}));
    world.settle().await;
    let id = world.status().cluster_id;
    world.set_spec("hibernate", json!(true));
    world.settle().await;
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("True".into(), "Hibernated".into()));
    assert_eq!(world.condition(ConditionType::Available).0, "False");
    assert_eq!(world.api.below(PODS), Vec::<String>::new());
    world.set_spec("hibernate", json!(false));
    world.settle().await;
    assert_eq!((world.status().cluster_id, world.bootstraps()), (id, 1));
}

/// If the cluster stayed Ready, `kubectl wait --for=condition=Ready` would succeed for a refused change.
#[tokio::test]
async fn a_cluster_is_not_ready_while_its_spec_has_a_refused_change() {
    let world = World::new(json!({ "members": 5 }));
    world.settle().await;
    world.set_spec("members", json!(2));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "MembersNotRemovable".into()));
    assert_eq!(world.condition(ConditionType::Stalled), ("True".into(), "MembersNotRemovable".into()));
    assert_eq!(world.condition(ConditionType::Available).0, "True");
    world.set_spec("members", json!(5));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready).0, "True");
    assert!(world.status().condition(ConditionType::Stalled).is_none());
}

#[tokio::test]
async fn a_paused_cluster_is_not_ready_while_a_change_waits() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("paused", json!(true));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("True".into(), "AllMembersReady".into()));
    let changes = [
        ("image", json!("broker:2"), Value::Null),
        ("listeners", json!({ "service": { "type": "NodePort" } }), json!({})),
    ];
    for (key, value, former) in changes {
        world.set_spec(key, value);
        world.pass().await.expect("a pass");
        assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "Paused".into()), "{key}");
        assert_eq!(world.condition(ConditionType::Available).0, "True");
        world.set_spec(key, former);
        world.pass().await.expect("a pass");
        assert_eq!(world.condition(ConditionType::Ready).0, "True", "{key} was taken back");
    }
    world.set_spec("hibernate", json!(true));
    world.pass().await.expect("a pass");
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "Paused".into()));
    assert_eq!(world.condition(ConditionType::Available).0, "True", "nobody was stopped");
    world.set_spec("paused", json!(false));
    world.settle().await;
    assert_eq!(world.condition(ConditionType::Ready), ("True".into(), "Hibernated".into()));
}

#[tokio::test]
async fn a_roll_without_progress_for_ten_minutes_is_stalled() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("image", json!("huge:1"));
    world.pass().await.expect("a pass");
    world.api.run_pods();
    world.api.change(&format!("{PODS}demo-1-0"), |pod| {
        pod["metadata"]["creationTimestamp"] = json!(world.now());
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["state"] = json!({ "waiting": { "reason": "ContainerCreating" } });
    });
    let stalled = || world.status().condition(ConditionType::Stalled).map(|c| c.reason.clone());
    for _ in 0..50 {
        world.pass().await.expect("a pass");
        assert_eq!(stalled(), None, "{:?}", world.status().progress);
    }
    for _ in 0..6 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(stalled().as_deref(), Some("MembersNotReady"));
    assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "MembersNotReady".into()));
    assert_eq!(world.condition(ConditionType::Available).0, "True");
    assert!(world.status().condition(ConditionType::Reconciling).is_none());
    world.set_spec("image", json!("broker:2"));
    world.pass().await.expect("a pass");
    assert_eq!(stalled(), None);
    assert_eq!(world.condition(ConditionType::Reconciling).0, "True");
    world.settle().await;
    assert_eq!(world.status().progress, None);
}
