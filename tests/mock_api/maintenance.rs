//! Rolling restarts with `spec.maintenance`. The clock begins on 15 January 2027 at 8:00 UTC.

use ConditionType::{Degraded, MaintenancePending, Progressing, Reconciling, Stalled};
use holdfast::{api::v1alpha1::START_MAINTENANCE_ANNOTATION, certificates};

use super::{
    bad_template::{fail, waiting},
    canary::{GOOD, gated, is_done, is_rolled_back, on, run, running, until},
    *,
};

mod early_update;

const DAY: i64 = 24 * 3600;
const NEW: &str = "broker:2";

/// A window at midnight UTC, which is too short for any work to end in it.
pub fn nightly() -> Value {
    json!({ "timeZone": "Europe/Berlin", "windows": [{ "schedule": "0 1 * * *", "duration": "1m" }] })
}

/// The next two passes are in the window.
pub fn open_window(world: &World) {
    world.seconds.store((world.now().as_second() / DAY + 1) * DAY + 30, Ordering::Relaxed);
}

/// As `kubectl holdfast maintain`.
pub fn start(world: &World) {
    let ticket = world.mqc().maintenance_ticket().expect("something waits");
    world.api.change(CLUSTER, |it| it["metadata"]["annotations"] = json!({ START_MAINTENANCE_ANNOTATION: ticket }));
}

/// Checks that there is one Event about an early start for each of `causes`.
fn assert_early_starts(world: &World, causes: &[&str]) {
    let events = world.api.events().into_iter().zip(world.api.notes());
    let notes = Vec::from_iter(events.filter(|(reason, _)| reason == "MaintenanceStarted").map(|(_, note)| note));
    assert_eq!(notes.len(), causes.len(), "{notes:#?}");
    assert!(notes.iter().zip(causes).all(|(note, cause)| note.contains(cause)), "{notes:#?}");
}

async fn assert_waits(world: &World) {
    run(world, 4).await;
    let status = world.status();
    assert!(status.only_waits_for_maintenance() && status.is(MaintenancePending), "{:#?}", status.conditions);
    assert!(
        ![Reconciling, Stalled, Degraded, Progressing].into_iter().any(|it| status.is(it)),
        "{:#?}",
        status.conditions
    );
}

async fn waiting_for(image: &str, rollout: Value) -> World {
    let world = running(json!({ "rollout": rollout })).await;
    world.set_spec("maintenance", nightly());
    world.set_spec("image", json!(image));
    assert_waits(&world).await;
    world
}

#[tokio::test]
async fn a_restart_begins_in_the_window_and_ends_after_it() {
    for rollout in [json!({}), gated()] {
        let mut world = waiting_for(NEW, rollout).await;
        let said = world.message(MaintenancePending);
        assert!(said.contains("a rolling restart") && said.contains("2027-01-16T00:00:00Z"), "{said}");
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        world.seconds.fetch_add(3600, Ordering::Relaxed);
        assert_waits(&world).await;
        assert_eq!(on(&world, GOOD), 3);
        open_window(&world);
        until(&world, is_done).await;
        assert_eq!((on(&world, NEW), world.status().condition(MaintenancePending)), (3, None));
        assert_early_starts(&world, &[]);
    }
}

#[tokio::test]
async fn no_pod_port_or_secret_changes_before_the_window() {
    let table = [
        ("logLevel", json!("debug")),
        ("rollout", gated()),
        ("health", json!({ "recoverAfterSeconds": 900 })),
        ("inheritedMetadata", json!({ "labels": { "team": "shop" } })),
        ("listeners", json!({ "amqp": { "enabled": false } })),
        ("listeners", json!({ "mqtt": { "enabled": true }, "management": { "enabled": false } })),
        ("authentication", json!({ "issuers": [{ "url": "https://id.example", "audience": "mq" }] })),
        ("archive", json!({ "store": { "url": "s3://dr/own", "region": "north", "credentials": "Ambient" } })),
    ];
    for (field, value) in table {
        let world = waiting_for(NEW, json!({})).await;
        world.api.take_writes();
        world.set_spec(field, value);
        assert_waits(&world).await;
        let said = world.message(MaintenancePending);
        assert_eq!(said.contains("all changes of listeners"), field == "listeners", "{field}: {said}");
        let writes = world.api.take_writes();
        assert!(writes.iter().all(|it| it.contains("status") || it.contains("events")), "{field}: {writes:#?}");
    }
}

#[tokio::test]
async fn new_and_recreated_members_get_what_the_others_run() {
    let world = waiting_for(NEW, json!({})).await;
    world.set_spec("members", json!(5));
    world.api.remove(&format!("{SETS}demo-1"));
    world.api.remove(&format!("{PODS}demo-1-0"));
    run(&world, 6).await;
    assert_waits(&world).await;
    assert_eq!(on(&world, GOOD), 5);
}

#[tokio::test]
async fn a_restart_that_could_not_begin_in_its_window_waits_for_the_next() {
    let world = waiting_for(NEW, json!({})).await;
    let healthy = world.brokers.get("demo-2-0").expect("a broker");
    world.brokers.set("demo-2-0", Health { ready: false, ..healthy.clone() });
    open_window(&world);
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    world.brokers.set("demo-2-0", healthy);
    assert_waits(&world).await;
    assert_eq!(on(&world, GOOD), 3);
}

#[tokio::test]
async fn a_manual_start_counts_once() {
    for rollout in [json!({}), gated()] {
        let world = waiting_for(NEW, rollout).await;
        start(&world);
        until(&world, is_done).await;
        assert_early_starts(&world, &["started manually"]);
        world.set_spec("image", json!("broker:3"));
        assert_waits(&world).await;
        assert_eq!(on(&world, NEW), 3);
        world.set_spec("image", json!(NEW));
        assert_eq!(until(&world, is_done).await, 1, "a revert ends the wait");
    }
}

#[tokio::test]
async fn rollbacks_and_reverts_do_not_wait() {
    let world = waiting_for("mute", gated()).await;
    open_window(&world);
    until(&world, is_rolled_back).await;
    world.set_spec("image", json!(NEW));
    assert_waits(&world).await;
    assert_eq!(on(&world, GOOD), 3);

    let world = waiting_for("absent", json!({})).await;
    open_window(&world);
    run(&world, 6).await;
    assert_eq!(on(&world, "absent"), 1);
    world.set_spec("image", json!(GOOD));
    until(&world, is_done).await;
}

#[tokio::test]
async fn the_correction_of_a_rejected_template_waits_for_the_next_window() {
    let world = waiting_for(NEW, json!({})).await;
    world.api.refuse(http::Method::PATCH, "statefulsets/", 422, "invalid", 2);
    open_window(&world);
    rejected_objects::failing_passes(&world, 2).await;
    world.set_spec("image", json!("broker:3"));
    assert_waits(&world).await;
    assert_eq!(on(&world, GOOD), 3);
}

#[tokio::test]
async fn a_cluster_wakes_with_the_present_spec() {
    let world = waiting_for("broker:3", gated()).await;
    world.set_spec("hibernate", json!(true));
    run(&world, 2).await;
    world.api.below(PODS).iter().for_each(|pod| world.api.remove(pod));
    world.set_spec("rollout", json!({}));
    world.set_spec("image", json!(NEW));
    world.set_spec("hibernate", json!(false));
    until(&world, is_done).await;
    assert_eq!(on(&world, NEW), 3);
}

#[tokio::test]
async fn another_certificate_waits_only_if_the_present_one_lasts() {
    let listeners = |secret: &str| json!({ "clientTLS": { "secretName": secret } });
    let world = World::new(json!({ "maintenance": nightly(), "listeners": listeners("old") }));
    let pair = certificates::new_ca("test", world.now()).expect("a certificate");
    for name in ["old", "new"] {
        let data = json!({ "tls.crt": encoded(&pair.certificate), "tls.key": encoded(&pair.key) });
        world.api.put(&format!("{SECRETS}{name}"), json!({ "metadata": { "name": name }, "data": data }));
    }
    until(&world, is_done).await;
    world.set_spec("listeners", listeners("new"));
    assert_waits(&world).await;
    let renewed = certificates::new_ca("renewed", world.now()).expect("a certificate").certificate;
    world.api.change(&format!("{SECRETS}old"), |it| it["data"]["ca.crt"] = encoded(&renewed));
    assert_waits(&world).await;
    let trusted = world.api.get(&format!("{SECRETS}demo-default-user")).expect("a Secret")["data"]["ca.crt"].take();
    let trusted: k8s_openapi::ByteString = serde_json::from_value(trusted).expect("base64");
    assert!(
        String::from_utf8_lossy(&trusted.0).contains(renewed.trim()),
        "the CA of the served certificate is missing"
    );
    let expiry = certificates::first_expiry(&pair.certificate).expect("a time").as_second();
    world.seconds.store(expiry - DAY / 2, Ordering::Relaxed);
    until(&world, is_done).await;
    assert_early_starts(&world, &["Secret old"]);
}

#[tokio::test]
async fn an_invalid_window_is_reported_and_stays_closed() {
    let table = [("/timeZone", "Mars/Olympus"), ("/windows/0/schedule", "0 1 30 2 *"), ("/windows/0/duration", "long")];
    for (field, value) in table {
        let (world, mut spec) = (waiting_for(NEW, json!({})).await, nightly());
        *spec.pointer_mut(field).expect("a field") = json!(value);
        world.set_spec("maintenance", spec);
        open_window(&world);
        run(&world, 3).await;
        assert!(world.message(Stalled).contains(value) && on(&world, GOOD) == 3, "{value}");
        world.set_spec("maintenance", Value::Null);
        until(&world, is_done).await;
    }
}
