//! `spec.archive`: the pods, the status, and the hand-over.

use holdfast::broker_admin::{
    AdminError, ArchiveGap, ArchivePoint, ArchiveState, HandOverStage, SourceStage, Superseded,
};

use super::*;

pub mod failback;
mod restore;
mod rollback;
mod standby;

const FIRST: &str = "demo-0-0";
const MEMBERS: [&str; 3] = [FIRST, "demo-1-0", "demo-2-0"];
const OWN: &str = "s3://dr/own";
const POINT: ArchivePoint = ArchivePoint { point: 41, time_ms: 1_799_990_000_500 };
const POINT_TIME: &str = "2027-01-15T05:13:20.5Z";

fn store(url: &str) -> Value {
    json!({ "url": url, "region": "eu-north-1", "secretName": "s3" })
}

fn put_secret(world: &World, name: &str, keys: &[&str]) {
    let data: Value = keys.iter().map(|key| (*key, encoded("x"))).collect();
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "data": data });
    world.api.put(&format!("{SECRETS}{name}"), secret);
}

fn new(spec: Value) -> World {
    let world = World::new(spec);
    put_secret(&world, "s3", &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]);
    world
}

/// Runs passes with brokers that know archives, unless their image is `old`.
async fn run(world: &World, passes: usize) {
    for _ in 0..passes {
        world.run(1).await;
        for pod in scale_down::names(world, PODS) {
            let image = &world.api.get(&format!("{PODS}{pod}")).expect("listed")["spec"]["containers"][0]["image"];
            let known = match image.as_str().unwrap_or_default() {
                "old" => &[][..],
                "without-gaps" => &["archive"],
                _ => &["archive", "offsetGap"],
            };
            let features: Vec<String> = known.iter().map(|it| (*it).to_owned()).collect();
            world
                .brokers
                .get(&pod)
                .into_iter()
                .for_each(|it| world.brokers.set(&pod, Health { features: features.clone(), ..it }));
        }
    }
}

fn archive_works(world: &World) {
    world.brokers.change_archive(|archive| {
        (archive.url, archive.state, archive.continuous) = (OWN.into(), ArchiveState::Healthy, true);
        (archive.first_point, archive.last_point, archive.last_exact_point) = (Some(POINT), Some(POINT), Some(POINT));
    });
}

async fn primary() -> World {
    let world = new(json!({ "archive": { "store": store(OWN) } }));
    run(&world, 5).await;
    assert_is(&world, ConditionType::Ready, "False NoAnswer");
    archive_works(&world);
    run(&world, 1).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
    world
}

#[track_caller]
fn assert_is(world: &World, type_: ConditionType, expected: &str) {
    let (status, reason) = world.condition(type_);
    assert_eq!(format!("{status} {reason}"), expected, "{type_}: {:#?}", world.status().conditions);
}

fn pod_spec(world: &World, member: u32) -> Value {
    world.api.get(&format!("{SETS}demo-{member}")).expect("a set")["spec"]["template"]["spec"].clone()
}

/// A section of the configuration in the member's next pod.
fn section(world: &World, member: u32, variable: &str) -> Value {
    let variables = pod_spec(world, member)["containers"][0]["env"].as_array().cloned().expect("variables");
    let text = variables.into_iter().find(|it| it["name"] == variable).map(|it| it["value"].clone());
    text.map_or(Value::Null, |text| serde_json::from_str(text.as_str().expect("text")).expect("JSON"))
}

fn calls(world: &World, kind: &str) -> usize {
    world.brokers.calls().iter().filter(|call| call.starts_with(kind)).count()
}

fn restarts(world: &World) -> usize {
    world.api.take_writes().iter().filter(|write| write.ends_with("/eviction")).count()
}

/// Deletes the object, keeps its volumes, and applies this spec.
fn recreate(world: &World, spec: Value) {
    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    world.create(spec);
}

#[tokio::test]
async fn an_archive_reaches_the_members_in_a_roll_and_leaves_their_file_alone() {
    let sidecar = json!({ "spec": { "containers": [{ "name": "sidecar", "image": "s" }] } });
    let world = new(json!({ "pod": sidecar }));
    run(&world, 5).await;
    let file = || world.api.get("/api/v1/namespaces/shop/configmaps/demo-0").expect("a ConfigMap")["data"].clone();
    let (plain, plain_file) = (pod_spec(&world, 0), file());
    put_secret(&world, "keys", &["k1", "k2"]);
    let encryption = json!({ "secretName": "keys", "activeKey": "k2" });
    world.set_spec("archive", json!({ "store": store(OWN), "encryption": encryption, "maxBacklog": "1Gi" }));
    run(&world, 5).await;
    assert_eq!((restarts(&world), file()), (3, plain_file));
    let expected = json!({
        "store": { "url": OWN, "region": "eu-north-1", "credentialsPath": "/etc/holdfast/archive-credentials" },
        "encryption": { "keysPath": "/etc/holdfast/archive-keys", "activeKey": "k2" },
        "maxBacklog": 1 << 30,
    });
    assert_eq!(section(&world, 2, "HOLDFAST_ARCHIVE"), expected);
    let pod = pod_spec(&world, 2);
    let keys =
        json!({ "name": "archive-keys", "secret": { "secretName": "keys", "defaultMode": 0o440, "optional": true } });
    assert!(pod["volumes"].as_array().expect("volumes").contains(&keys), "{pod:#}");
    assert_eq!(pod["containers"][1], plain["containers"][1], "the sidecar gets no keys");

    put_secret(&world, "keys", &["k2", "k3"]);
    run(&world, 2).await;
    assert_eq!(restarts(&world), 0);
    world.set_spec("archive", Value::Null);
    run(&world, 5).await;
    assert_eq!((pod_spec(&world, 0), world.status().archive), (plain, None));
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
}

#[tokio::test]
async fn what_an_archive_lacks_is_named_and_no_member_restarts() {
    let world = new(json!({}));
    run(&world, 5).await;
    put_secret(&world, "half", &["AWS_ACCESS_KEY_ID"]);
    put_secret(&world, "keys", &["k1", "k2"]);
    let claim = json!({ "metadata": { "name": "single" }, "spec": { "accessModes": ["ReadWriteOnce"] } });
    world.api.put(&format!("{VOLUMES}single"), claim);
    let with = |key: &str, value: &str| {
        let mut store = store(OWN);
        store[key] = json!(value);
        json!({ "store": store })
    };
    let folder = |claim: &str| json!({ "store": { "url": "file:///a", "claimName": claim } });
    let keys = |encryption: Value| json!({ "store": store(OWN), "encryption": encryption });
    let table = [
        (with("secretName", "none"), "SecretMissing", "Secret none (archive.store.secretName) does not exist"),
        (with("secretName", "half"), "SecretMissing", "has no key AWS_SECRET_ACCESS_KEY"),
        (with("caSecretName", "keys"), "SecretMissing", "(archive.store.caSecretName) has no key ca.crt"),
        (keys(json!({ "secretName": "keys", "activeKey": "k9" })), "SecretMissing", "has no key k9"),
        (keys(json!({ "secretName": "keys" })), "InvalidSpec", "set archive.encryption.activeKey to one of k1, k2"),
        (folder("none"), "InvalidSpec", "PersistentVolumeClaim none (archive.store.claimName) does not exist"),
        (folder("single"), "InvalidSpec", "is not ReadWriteMany"),
        (json!({ "store": store(OWN), "maxBacklog": "10Gi" }), "InvalidSpec", "less than storage.size"),
    ];
    for (archive, reason, words) in table {
        world.set_spec("archive", archive);
        run(&world, 1).await;
        assert_eq!(world.stalled().as_deref(), Some(reason), "{words}");
        assert!(world.message(ConditionType::Stalled).contains(words), "{}", world.message(ConditionType::Stalled));
        assert_eq!(restarts(&world), 0);
    }
}

#[tokio::test]
async fn a_cluster_whose_archive_has_lost_its_secret_still_gets_members() {
    let world = primary().await;
    put_secret(&world, "s3", &[]);
    world.set_spec("members", json!(5));
    run(&world, 3).await;
    assert_eq!(world.stalled().as_deref(), Some("SecretMissing"));
    assert!(world.api.get(&format!("{SETS}demo-4")).is_some());
}

#[tokio::test]
async fn a_new_cluster_with_an_old_broker_says_so_and_is_not_bootstrapped() {
    let source = json!({ "store": store("s3://dr/other") });
    let table = [
        ("archive", json!({ "store": store(OWN) }), "archive has no effect"),
        ("standby", source.clone(), "standby has no effect"),
        ("bootstrap", json!({ "recovery": { "archive": source } }), "bootstrap.recovery has no effect"),
    ];
    for (field, value, words) in table {
        let world = new(json!({ "image": "old", field: value }));
        run(&world, 4).await;
        assert_eq!(world.stalled().as_deref(), Some("BrokerTooOld"), "{field}");
        assert!(world.message(ConditionType::Stalled).starts_with(words), "{field}");
        assert_eq!(world.brokers.calls(), [""; 0], "{field}");
        world.set_spec("image", json!("new"));
        run(&world, 6).await;
        assert_eq!((world.stalled(), world.bootstraps() + calls(&world, "read_source")), (None, 1), "{field}");
    }
}

#[tokio::test]
async fn addressing_comes_in_a_variable_of_its_own_and_stalls_with_an_older_broker() {
    for (field, variable, key, value) in [
        ("archive", "HOLDFAST_ARCHIVE", "proxy", "http://proxy.test:3128"),
        ("standby", "HOLDFAST_SOURCE", "addressingStyle", "VirtualHosted"),
    ] {
        let mut store = store(OWN);
        store[key] = json!(value);
        let world = new(json!({ field: { "store": store } }));
        run(&world, 4).await;
        assert_eq!(section(&world, 0, variable)["store"].get(key), None, "an older broker would not start");
        assert_eq!(section(&world, 0, &format!("{variable}_STORE")), json!({ key: value }));
        assert!(world.message(ConditionType::Stalled).starts_with(&format!("store.{key} has no effect")));
        for (pod, health) in MEMBERS.into_iter().filter_map(|pod| Some((pod, world.brokers.get(pod)?))) {
            world.brokers.set(pod, Health { features: vec!["archive".into(), "storeAddressing".into()], ..health });
        }
        world.run(1).await;
        assert_eq!(world.stalled(), None);
    }
}

#[tokio::test]
async fn google_and_azure_need_their_own_keys_and_a_broker_that_knows_them() {
    for (field, variable, url, key) in [
        ("archive", "HOLDFAST_ARCHIVE", "gs://dr/a", "GOOGLE_SERVICE_ACCOUNT_KEY"),
        ("standby", "HOLDFAST_SOURCE", "az://acme/backups/a", "AZURE_STORAGE_KEY"),
    ] {
        let world = new(json!({ field: { "store": { "url": url, "secretName": "s3" } } }));
        run(&world, 1).await;
        assert!(world.message(ConditionType::Stalled).contains(&format!("has no key {key}")));
        put_secret(&world, "s3", &[key]);
        run(&world, 4).await;
        assert_eq!(section(&world, 0, variable), Value::Null, "an older broker would not start");
        assert_eq!(section(&world, 0, &format!("{variable}_CLOUD"))["store"]["url"], url);
        assert!(world.message(ConditionType::Stalled).starts_with("store.url with gs:// or az:// has no effect"));
        assert_eq!(world.brokers.calls(), [""; 0], "{field}");
        for (pod, health) in MEMBERS.into_iter().filter_map(|pod| Some((pod, world.brokers.get(pod)?))) {
            world.brokers.set(pod, Health { features: vec!["archive".into(), "cloudStores".into()], ..health });
        }
        world.run(2).await;
        assert_eq!((world.stalled(), world.bootstraps() + calls(&world, "read_source")), (None, 1), "{field}");
    }
}

#[tokio::test]
async fn a_key_in_the_place_of_its_name_is_not_quoted() {
    let encryption = json!({ "secretName": "s3", "activeKey": "5e".repeat(32) });
    let world = new(json!({ "archive": { "store": store(OWN), "encryption": encryption } }));
    run(&world, 2).await;
    let message = world.message(ConditionType::Stalled);
    assert!(message.contains("activeKey") && !message.contains("5e5e"), "{message}");
}

#[tokio::test]
async fn no_cluster_is_bootstrapped_on_a_url_with_pages_until_the_spec_has_another() {
    let world = new(json!({ "archive": { "store": store("s3://dr/used") } }));
    let (error, hint) = ("the archive has pages".into(), "use a new URL, or bootstrap.recovery".into());
    world.brokers.refuse("bootstrap", AdminError::Refused { member: FIRST.into(), status: 409, error, hint });
    run(&world, 4).await;
    assert_eq!(world.stalled().as_deref(), Some("ArchiveTaken"));
    assert!(world.message(ConditionType::Stalled).contains("bootstrap.recovery"));

    world.brokers.accept();
    let refused = world.bootstraps();
    world.set_spec("archive", json!({ "store": store(OWN) }));
    run(&world, 1).await;
    assert_eq!((world.bootstraps(), restarts(&world)), (refused, 1), "the founder first gets the new URL");
    run(&world, 5).await;
    archive_works(&world);
    run(&world, 1).await;
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
}

#[tokio::test]
async fn a_store_that_is_away_needs_attention_and_stops_no_change() {
    let world = primary().await;
    assert_eq!(world.status().archive.and_then(|archive| archive.last_point).as_deref(), Some(POINT_TIME));
    world
        .brokers
        .change_archive(|archive| (archive.state, archive.last_point) = (ArchiveState::StoreUnreachable, None));
    world.set_spec("image", json!("new"));
    world.set_spec("members", json!(4));
    run(&world, 8).await;
    assert_eq!((restarts(&world), world.status().ready_members.as_deref()), (3, Some("4/4")));
    assert_is(&world, ConditionType::Ready, "True AllMembersReady");
    assert_is(&world, ConditionType::ArchiveHealthy, "False StoreUnreachable");
    assert_is(&world, ConditionType::Degraded, "True StoreUnreachable");
    assert_eq!(world.status().archive.and_then(|archive| archive.last_point).as_deref(), Some(POINT_TIME));

    // A store in which the archive has never begun is a spec that is not in effect.
    world.set_spec("archive", json!({ "store": store("s3://dr/typo") }));
    world.brokers.change_archive(|archive| (archive.url, archive.last_point) = ("s3://dr/typo".into(), Some(POINT)));
    run(&world, 6).await;
    assert_is(&world, ConditionType::Ready, "False StoreUnreachable");
    world.brokers.change_archive(|archive| archive.state = ArchiveState::ArchiveTaken);
    run(&world, 1).await;
    assert_eq!(world.stalled().as_deref(), Some("ArchiveTaken"));
}

#[tokio::test]
async fn moving_times_are_written_twice_a_minute_and_each_gap_is_one_event() {
    let world = primary().await;
    world.api.take_writes();
    for pass in 1..=6 {
        world.brokers.change_archive(|archive| {
            archive.last_point = Some(ArchivePoint { point: 50 + pass, time_ms: POINT.time_ms + pass * 11_000 });
            archive.backlog_bytes = pass;
        });
        run(&world, 1).await;
    }
    assert_eq!(world.api.take_writes(), vec![format!("PATCH {CLUSTER}/status"); 2]);

    let gap = |from_ms, to_ms| ArchiveGap { from_ms, to_ms };
    let steps =
        [vec![gap(1000, None)], vec![gap(1000, Some(2000))], vec![gap(1000, Some(2000)), gap(5000, Some(6000))]];
    for gaps in steps {
        world.brokers.change_archive(|archive| archive.gaps = gaps.clone());
        run(&world, 2).await;
    }
    let told = world.api.warnings().into_iter().filter(|note| note.contains("no exact point from 1970"));
    assert_eq!((told.count(), world.status().archive.map(|archive| archive.gaps.len())), (2, Some(2)));
}

fn set_hand_over(world: &World, wanted: bool) {
    world.set_spec("archive", json!({ "store": store(OWN), "handOver": wanted }));
}

fn set_stage(world: &World, stage: HandOverStage) {
    world.brokers.change_archive(|archive| archive.hand_over.as_mut().expect("a hand-over").stage = stage);
}

#[tokio::test]
async fn a_hand_over_can_be_repeated_and_taken_back_until_it_is_claimed() {
    let world = primary().await;
    set_hand_over(&world, true);
    run(&world, 2).await;
    assert_is(&world, ConditionType::Ready, "False HandingOver");
    assert_is(&world, ConditionType::Available, "False HandingOver");
    set_stage(&world, HandOverStage::GivenUp);
    run(&world, 2).await;
    assert_eq!((world.stalled().as_deref(), calls(&world, "hand_over")), (Some("HandOverFailed"), 1));
    assert_is(&world, ConditionType::Available, "True Quorum");

    for (wanted, available) in [(false, "True Quorum"), (true, "False HandingOver")].repeat(2) {
        set_hand_over(&world, wanted);
        run(&world, 3).await;
        assert_is(&world, ConditionType::Available, available);
    }
    assert_eq!((calls(&world, "hand_over"), calls(&world, "take_back")), (3, 1));
    set_stage(&world, HandOverStage::HandedOver);
    run(&world, 1).await;
    assert_is(&world, ConditionType::Ready, "True HandedOver");
    assert_is(&world, ConditionType::Degraded, "False Healthy");

    let by = Superseded { by: "dr/other".into(), point: POINT, tail_archived: true, ..Superseded::default() };
    world.brokers.change_archive(|archive| archive.superseded = Some(by.clone()));
    run(&world, 1).await;
    assert_is(&world, ConditionType::Ready, "True Superseded");
    assert_is(&world, ConditionType::Superseded, "True TailArchived");
    set_hand_over(&world, false);
    run(&world, 2).await;
    assert_eq!((world.stalled().as_deref(), calls(&world, "take_back"), restarts(&world)), (Some("Superseded"), 1, 0));
    MEMBERS.iter().for_each(|member| world.brokers.silence(member));
    run(&world, 3).await;
    assert_is(&world, ConditionType::Superseded, "True TailArchived");
    assert_is(&world, ConditionType::Available, "False Superseded");
}

#[tokio::test]
async fn a_cluster_that_is_created_with_hand_over_serves_and_is_stalled() {
    let spec = json!({ "archive": { "store": store(OWN), "handOver": true } });
    let (world, former) = (new(spec.clone()), primary().await);
    recreate(&former, spec);
    for world in [world, former] {
        run(&world, 5).await;
        archive_works(&world);
        run(&world, 2).await;
        assert_eq!((world.stalled().as_deref(), calls(&world, "hand_over")), (Some("HandOverFailed"), 0));
        assert_is(&world, ConditionType::Available, "True Quorum");
    }
}
