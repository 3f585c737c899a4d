//! `spec.standby`: following, changes of a standby, and its promotion.

use holdfast::broker_admin::{NamedQueues, SourceProblem};

use super::*;

const PRIMARY: &str = "s3://dr/primary";

fn standby(promote: &str) -> Value {
    json!({ "store": store(PRIMARY), "promote": promote })
}

fn has_point(world: &World) {
    world.brokers.change_source(FIRST, |source| (source.stage, source.point) = (SourceStage::Following, Some(POINT)));
}

/// Only the pod that follows is Ready.
async fn run(world: &World, passes: usize) {
    for _ in 0..passes {
        super::run(world, 1).await;
        for pod in scale_down::names(world, PODS) {
            let health = world.brokers.get(&pod).unwrap_or_default();
            let is_ready = health.ready || health.source.is_some_and(|source| source.point.is_some());
            let status = json!(if is_ready { "True" } else { "False" });
            world.api.change(&format!("{PODS}{pod}"), |pod| pod["status"]["conditions"][0]["status"] = status);
        }
    }
}

async fn following(spec: Value) -> World {
    let world = new(spec);
    run(&world, 3).await;
    assert_is(&world, ConditionType::Following, "False ReadingArchive");
    has_point(&world);
    run(&world, 1).await;
    assert_is(&world, ConditionType::Following, "True Following");
    world
}

async fn promoted(how: &str) -> World {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.set_spec("standby", standby(how));
    run(&world, 2).await;
    assert_eq!(calls(&world, "apply_source"), 1, "the second pass promotes");
    run(&world, 3).await;
    world
}

#[track_caller]
fn assert_nothing_began(world: &World) {
    assert_eq!(["bootstrap", "apply_source", "discard_source"].map(|kind| calls(world, kind)), [0; 3]);
}

#[tokio::test]
async fn the_empty_volumes_of_a_standby_grow_with_the_first() {
    let storage = json!({ "size": "10Gi", "storageClassName": "local", "autoGrow": { "limit": "1Ti" } });
    let world = new(json!({ "standby": standby("Never"), "storage": storage }));
    world.api.change("/apis/storage.k8s.io/v1/storageclasses/local", |it| it["allowVolumeExpansion"] = json!(true));
    run(&world, 3).await;
    let health = world.brokers.get(FIRST).expect("a broker");
    world.brokers.set(FIRST, Health { disk_bytes_used: 9 << 30, disk_bytes_free: 1 << 30, ..health });
    world.pass().await.expect("a pass");
    assert_eq!(crate::volumes::requests(&world), ["15Gi", "10Gi", "10Gi"]);
    crate::volumes::deliver(&world, 0, "15Gi");
    world.pass().await.expect("a pass");
    assert_eq!(crate::volumes::requests(&world), ["15Gi"; 3]);
}

#[tokio::test]
async fn a_standby_is_ready_and_can_be_upgraded_and_resized() {
    let spec = json!({ "standby": standby("Never"), "archive": { "store": store(OWN) }, "definitions": { "secretName": "d" } });
    let world = following(spec).await;
    assert_eq!(world.stalled().as_deref(), Some("DefinitionsRefused"));
    let data = json!({ "definitions.json": encoded("{}") });
    world.api.put(&format!("{SECRETS}d"), json!({ "metadata": { "name": "d" }, "data": data }));
    let changes = [
        ("paused", json!(false), 0),
        ("image", json!("new"), 3),
        ("members", json!(5), 0),
        ("members", json!(3), 0),
        ("pod", json!({ "spec": { "priorityClassName": "high" } }), 3),
        ("storage", json!({ "size": "10Gi", "deletionPolicy": "Delete" }), 0),
        ("standby", json!({ "store": store("s3://dr/moved") }), 1),
    ];
    for (field, value, expected) in changes {
        world.set_spec(field, value);
        run(&world, if field == "members" { 8 } else { expected + 2 }).await;
        assert_is(&world, ConditionType::Ready, "True Standby");
        assert_is(&world, ConditionType::Available, "False Standby");
        assert_is(&world, ConditionType::Degraded, "False Healthy");
        assert_is(&world, ConditionType::Progressing, "False Idle");
        let members = world.mqc().spec.members as usize;
        assert_eq!((restarts(&world), world.api.below(SETS).len()), (expected, members), "{field}");
    }
    assert_nothing_began(&world);
    assert_eq!(section(&world, 0, "HOLDFAST_SOURCE")["store"]["url"], "s3://dr/moved");
    assert_eq!(section(&world, 1, "HOLDFAST_SOURCE"), Value::Null);
    assert_eq!(world.status().standby.and_then(|standby| standby.point_time).as_deref(), Some(POINT_TIME));
}

#[tokio::test]
async fn a_new_operator_restarts_no_pod_of_a_standby() {
    let mut world = following(json!({ "standby": standby("Never") })).await;
    Arc::get_mut(&mut world.ctx).expect("no pass runs").settings.broker_image = "broker:2".into();
    run(&world, 2).await;
    assert_eq!((restarts(&world), world.image_of(0)), (0, json!("broker:1")));
}

#[tokio::test]
async fn a_standby_says_why_it_does_not_follow() {
    let world = following(json!({ "standby": standby("Never"), "archive": { "store": store(OWN) } })).await;
    let table = [
        (SourceProblem::SourceSilent, "False SourceSilent", "SourceSilent", false),
        (SourceProblem::StoreRefuses, "False StoreRefuses", "StoreRefuses", false),
        (SourceProblem::NeedsUpgrade, "False NeedsUpgrade", "NeedsUpgrade", true),
        (SourceProblem::WrongKey, "False WrongKey", "WrongKey", true),
        (SourceProblem::ArchiveDamaged, "False ArchiveDamaged", "ArchiveDamaged", true),
        (SourceProblem::OwnArchiveUnusable, "True Following", "OwnArchiveUnusable", false),
    ];
    for (problem, following, reason, is_stalled) in table {
        world.brokers.change_source(FIRST, |source| source.trouble = Some(problem));
        run(&world, 1).await;
        assert_is(&world, ConditionType::Following, following);
        assert_is(&world, ConditionType::Ready, &format!("False {reason}"));
        assert_is(&world, ConditionType::Degraded, &format!("True {reason}"));
        assert_eq!(world.stalled().is_some(), is_stalled, "{reason}");
    }
}

#[tokio::test]
async fn a_manifest_that_comes_with_promote_promotes_nothing() {
    let created = following(json!({ "standby": standby("Failover") })).await;
    let restored = following(json!({ "standby": standby("Never") })).await;
    let status = restored.api.get(CLUSTER).expect("the cluster")["status"].clone();
    recreate(&restored, json!({ "standby": standby("Failover") }));
    restored.api.change(CLUSTER, |object| object["status"] = status);
    for world in [created, restored] {
        run(&world, 4).await;
        assert_eq!(world.stalled().as_deref(), Some("PromotionRefused"));
        assert_nothing_began(&world);
        for promote in ["Never", "Failover"] {
            world.set_spec("standby", standby(promote));
            run(&world, 2).await;
        }
        assert_eq!(calls(&world, "apply_source"), 1);
    }
}

#[tokio::test]
async fn a_standby_whose_disk_is_lost_reads_again() {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.new_disk(FIRST);
    world.set_spec("standby", standby("ForcedFailover"));
    run(&world, 3).await;
    assert_eq!((calls(&world, "read_source"), world.status().standby.and_then(|standby| standby.point)), (2, None));
    has_point(&world);
    run(&world, 3).await;
    assert_eq!(world.stalled().as_deref(), Some("PromotionRefused"));
    assert_nothing_began(&world);
}

#[tokio::test]
async fn removing_standby_bootstraps_nothing_and_adding_it_deletes_nothing() {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.set_spec("standby", Value::Null);
    run(&world, 3).await;
    assert!(world.message(ConditionType::Stalled).contains("Put standby back"));
    assert_eq!((restarts(&world), section(&world, 0, "HOLDFAST_SOURCE")["store"]["url"].clone()), (0, json!(PRIMARY)));
    recreate(&world, json!({}));
    run(&world, 3).await;
    assert!(world.message(ConditionType::Stalled).contains("Put standby back"));
    world.set_spec("standby", standby("Never"));
    run(&world, 3).await;
    assert_is(&world, ConditionType::Ready, "True Standby");
    assert_nothing_began(&world);

    let world = primary().await;
    world.set_spec("standby", standby("Never"));
    run(&world, 3).await;
    assert!(world.message(ConditionType::Stalled).contains("this cluster has data"));
    assert_is(&world, ConditionType::Available, "True Quorum");
    assert_eq!((restarts(&world), calls(&world, "read_source"), world.status().standby), (0, 0, None));
}

#[tokio::test]
async fn a_switchover_waits_for_the_hand_over() {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.set_spec("standby", standby("Switchover"));
    run(&world, 3).await;
    assert_is(&world, ConditionType::Ready, "False WaitingForHandOver");
    assert_nothing_began(&world);
    world.brokers.change_source(FIRST, |source| source.handed_over = true);
    run(&world, 5).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
    assert_eq!((world.bootstraps(), restarts(&world)), (0, 0));
    assert!(world.status().condition(ConditionType::Following).is_none());
    let told = format!("the standby is the primary now (Switchover), and continues from point 41 of {POINT_TIME}");
    assert!(world.api.notes().contains(&told), "{:#?}", world.api.notes());
}

#[tokio::test]
async fn a_failover_that_waits_for_the_store_can_be_withdrawn_or_forced() {
    let world = following(json!({ "standby": standby("Never") })).await;
    let store_is_away = || world.brokers.change_source(FIRST, |it| it.trouble = Some(SourceProblem::StoreUnreachable));
    store_is_away();
    world.set_spec("standby", standby("Failover"));
    run(&world, 4).await;
    assert!(world.message(ConditionType::Ready).contains("ForcedFailover continues without object storage"));
    assert_eq!(calls(&world, "apply_source"), 1);
    world.set_spec("standby", standby("Never"));
    run(&world, 2).await;
    assert_eq!(world.brokers.get(FIRST).and_then(|health| health.source?.promotion), None);
    assert_is(&world, ConditionType::Ready, "True Standby");

    store_is_away();
    world.brokers.silence("demo-2-0");
    world.set_spec("standby", standby("ForcedFailover"));
    run(&world, 4).await;
    assert_is(&world, ConditionType::Available, "True Quorum");
    assert_is(&world, ConditionType::Degraded, "True Unfenced");
    assert_eq!(section(&world, 0, "HOLDFAST_SOURCE")["store"]["url"], PRIMARY, "the claim is still to be written");
    world.brokers.change_source(FIRST, |source| source.unfenced = false);
    run(&world, 2).await;
    assert_eq!((section(&world, 0, "HOLDFAST_SOURCE"), restarts(&world)), (Value::Null, 0));
}

#[tokio::test]
async fn a_promotion_that_is_refused_for_its_own_archive_gets_the_corrected_one() {
    let world = following(json!({ "standby": standby("Never"), "archive": { "store": store("s3://dr/used") } })).await;
    let (error, hint) = ("the archive has pages".into(), "use a new URL, or bootstrap.recovery".into());
    world.brokers.refuse("apply_source", AdminError::Refused { member: FIRST.into(), status: 409, error, hint });
    world.set_spec("standby", standby("Failover"));
    run(&world, 2).await;
    assert_eq!(world.stalled().as_deref(), Some("ArchiveTaken"));
    world.set_spec("archive", json!({ "store": store(OWN) }));
    run(&world, 1).await;
    assert_eq!((restarts(&world), section(&world, 0, "HOLDFAST_ARCHIVE")["store"]["url"].clone()), (1, json!(OWN)));
}

#[tokio::test]
async fn after_a_failover_the_cluster_names_the_queues_that_lack_copies() {
    let world = promoted("Failover").await;
    let lacking_copies = Some(NamedQueues { count: 2, names: vec!["//a".into(), "//b".into()] });
    for member in MEMBERS {
        let health = world.brokers.get(member).expect("a broker");
        world.brokers.set(member, Health { lacking_copies: lacking_copies.clone(), ..health });
    }
    run(&world, 1).await;
    assert_is(&world, ConditionType::Available, "True Quorum");
    assert_is(&world, ConditionType::Ready, "False QueuesLackCopies");
    assert_eq!(world.message(ConditionType::Ready), "a majority of the replicas is missing for 2 queues: //a, //b");
}

#[tokio::test]
async fn a_promoted_cluster_stays_the_primary_whatever_its_manifest_says() {
    let world = promoted("Failover").await;
    world.api.remove(&format!("{SECRETS}s3"));
    let promoted_at = world.status().standby.and_then(|standby| standby.promoted_at);
    for value in [standby("Never"), json!({ "store": store("s3://dr/other") }), Value::Null, standby("Failover")] {
        world.set_spec("standby", value);
        run(&world, 2).await;
        assert_is(&world, ConditionType::Ready, "True AllMembersReady");
        assert_eq!(world.status().standby.and_then(|standby| standby.promoted_at), promoted_at);
    }
    // Only the volumes know now that it was a standby.
    world.brokers.set(FIRST, Health { source: None, ..world.brokers.get(FIRST).expect("a broker") });
    recreate(&world, json!({ "standby": standby("Failover") }));
    run(&world, 5).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");

    MEMBERS.iter().for_each(|member| world.new_disk(member));
    run(&world, 3).await;
    assert_eq!(world.stalled().as_deref(), Some("DataLost"));
    let made = ["read_source", "apply_source", "discard_source", "bootstrap"].map(|kind| calls(&world, kind));
    assert_eq!((made, restarts(&world)), ([1, 1, 0, 0], 0));
}

#[tokio::test]
async fn a_standby_gets_another_storage_class_only_after_its_promotion() {
    let world = following(json!({ "standby": standby("Never"), "storage": { "storageClassName": "local" } })).await;
    storage_class::add_class(&world, "fast");
    storage_class::set_class(&world, "fast");
    run(&world, 3).await;
    assert_is(&world, ConditionType::Stalled, "True InvalidSpec");
    assert!(world.message(ConditionType::Stalled).contains("data-demo-0-0 has 'local'"));
    assert_is(&world, ConditionType::Following, "True Following");
    assert_eq!(storage_class::classes(&world), ["local"; 3]);
    world.set_spec("standby", standby("Failover"));
    run(&world, 40).await;
    assert_eq!((storage_class::classes(&world), world.stalled()), (vec![json!("fast"); 3], None));
}

#[tokio::test]
async fn a_bad_image_on_another_member_holds_up_no_promotion() {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.set_spec("image", json!("bad"));
    run(&world, 2).await;
    let state = crate::bad_template::waiting("InvalidImageName");
    crate::bad_template::fail(&world, "demo-1-0", "containerStatuses", &state, 0);
    run(&world, 1).await;
    assert_eq!(world.stalled().as_deref(), Some("ImagePullFailed"));
    world.set_spec("standby", standby("Failover"));
    run(&world, 2).await;
    assert_eq!(calls(&world, "apply_source"), 1);
}

#[tokio::test]
async fn a_switchover_suggests_a_failover_only_if_the_primary_is_silent() {
    let world = following(json!({ "standby": standby("Never") })).await;
    world.set_spec("standby", standby("Switchover"));
    for problem in [None, Some(SourceProblem::SourceSilent)] {
        world.brokers.change_source(FIRST, |source| source.trouble = problem);
        run(&world, 1).await;
        assert_eq!(json!(world.status().conditions).to_string().contains("Failover"), problem.is_some());
    }
}

#[tokio::test]
async fn a_forced_failover_that_goes_well_asks_for_no_correction() {
    let world = following(json!({ "standby": standby("Never"), "archive": { "store": store(OWN) } })).await;
    world.set_spec("standby", standby("ForcedFailover"));
    let goes_well = async || {
        world.pass().await.expect("a pass");
        assert_is(&world, ConditionType::Ready, "False Promoting");
        assert_is(&world, ConditionType::Degraded, "False Healthy");
        assert!(!json!(world.status().conditions).to_string().contains("spec.archive"));
    };
    goes_well().await;
    for problem in [SourceProblem::StoreUnreachable, SourceProblem::OwnArchiveUnusable] {
        let forced = Some(holdfast::broker_admin::Promotion::ForcedFailover);
        world.brokers.change_source(FIRST, |it| {
            (it.stage, it.promotion, it.trouble) = (SourceStage::Founding, forced, Some(problem))
        });
        goes_well().await;
    }
    let (pod, ended) = (format!("{PODS}{FIRST}"), json!({ "terminated": { "exitCode": 75 } }));
    crate::pod_start_blockers::put_event(&world, &pod, "Warning", "Unhealthy", "Readiness probe failed");
    for state in [ended.clone(), json!({ "waiting": { "reason": "CrashLoopBackOff" } })] {
        world.api.change(&pod, |pod| {
            pod["metadata"]["creationTimestamp"] = json!("2027-01-01T00:00:00Z");
            let container = &mut pod["status"]["containerStatuses"][0];
            (container["state"], container["lastState"]) = (state, ended.clone());
        });
        goes_well().await;
    }
}

#[tokio::test]
async fn quorum_is_not_reported_lost_while_a_promoted_cluster_starts() {
    let world = promoted("Failover").await;
    let bootstrapped_at_ms = Some(world.seconds.load(Ordering::Relaxed) as u64 * 1000);
    for member in MEMBERS {
        let mut health = Health { quorum: false, ready: false, ..world.brokers.get(member).expect("a broker") };
        health.source.iter_mut().for_each(|source| source.founded_at_ms = bootstrapped_at_ms);
        world.brokers.set(member, health);
    }
    for expected in ["False Bootstrapping", "False QuorumLost"] {
        world.pass().await.expect("a pass");
        assert_is(&world, ConditionType::Ready, expected);
        assert_is(&world, ConditionType::Available, expected);
        world.seconds.fetch_add(30, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn only_a_failover_gets_the_offset_gap() {
    let with_gap = |promote| json!({ "store": store(PRIMARY), "promote": promote, "offsetGap": 7 });
    for (how, gap) in [("Failover", Some(7)), ("Switchover", None)] {
        let world = following(json!({ "standby": with_gap("Never") })).await;
        world.brokers.change_source(FIRST, |source| source.handed_over = true);
        world.set_spec("standby", with_gap(how));
        run(&world, 2).await;
        assert_eq!((calls(&world, "apply_source"), world.brokers.offset_gap()), (1, gap), "{how}");
    }
    let world = new(json!({ "standby": with_gap("Never"), "image": "without-gaps" }));
    run(&world, 4).await;
    assert_eq!(world.stalled().as_deref(), Some("BrokerTooOld"));
    assert!(world.message(ConditionType::Stalled).contains("standby.offsetGap"));
}
