//! Backups of method Archive. The store keeps those that are complete, and no others.

use holdfast::{
    api::v1alpha1::VerificationResult,
    broker_admin::{ArchiveState, NamedQueues},
};

use super::*;
use crate::archive_fixture::{URL, in_store, refusal, set_features, stand_aside, store, store_keeps, write_archive};

async fn writing(mut template: Value) -> World {
    let world = World::new(json!({}));
    world.settle().await;
    write_archive(&world);
    template["method"] = json!("Archive");
    create(&world, "first", template);
    world
}

/// The brokers have begun the backup.
async fn begun(template: Value) -> World {
    let world = writing(template).await;
    step(&world).await;
    assert_eq!((status(&world).phase, in_store(&world).len()), (BackupPhase::Archiving, 0), "written down first");
    step(&world).await;
    assert_eq!(in_store(&world), [status(&world).archive.expect("a place").name]);
    world
}

async fn completed(template: Value) -> World {
    let world = begun(template).await;
    store_keeps(&world);
    until(&world, BackupPhase::Completed).await;
    step(&world).await;
    world
}

fn message(world: &World) -> String {
    status(world).conditions.remove(0).message
}

fn refuse_release(world: &World) {
    let name = backup(world, "first").name_in_archive();
    world.brokers.refuse(&format!("release_archive_backup {name}"), refusal(503, "the store is away"));
}

#[tokio::test]
async fn a_complete_backup_stays_in_the_store_when_its_object_is_deleted() {
    let world = completed(json!({})).await;
    let archive = status(&world).archive.expect("a place");
    assert_eq!((json!(archive.store), archive.point), (store(URL), Some(77)));
    assert_eq!(archive.encryption.map(|it| it.secret_name).as_deref(), Some("archive-keys"));
    let said = message(&world);
    assert!(said.starts_with("s3://dr/orders keeps point 77 of 2027-") && said.ends_with(&archive.name), "{said}");
    assert_eq!(world.api.notes().iter().filter(|note| **note == said).count(), 1);
    world.api.delete(BACKUP);
    assert_eq!((world.api.get(BACKUP), in_store(&world)), (None, vec![archive.name]));

    create(&world, "first", json!({ "method": "Archive" }));
    step(&world).await;
    step(&world).await;
    assert_eq!((status(&world).phase, in_store(&world).len()), (BackupPhase::Archiving, 2), "the name is another");
}

#[tokio::test]
async fn a_backup_says_what_its_cluster_lacks_for_an_archive() {
    type Change = fn(&World);
    let table: [(Change, &str, &str, bool); 8] = [
        // the change, the reason, a part of the message, whether it fails after a minute
        (|world| world.set_spec("archive", Value::Null), "ArchiveMissing", "set its spec.archive", true),
        (|world| stand_aside(world, "Superseded"), "Superseded", "back up its successor", true),
        (|world| stand_aside(world, "Standby"), "Standby", "back up its primary", false),
        (|world| stand_aside(world, "HandedOver"), "HandedOver", "spec.archive.handOver", false),
        (|world| set_features(world, &[]), "BrokerTooOld", "spec.version", false),
        (|world| world.set_spec("hibernate", json!(true)), "Hibernated", "spec.hibernate", false),
        (|world| world.brokers.silence("demo-0-0"), "QuorumLost", "is a leader with quorum", false),
        (|world| world.set_spec("archive", json!({ "store": store("s3://new") })), "RollingOut", "spec.archive", false),
    ];
    for (change, expected, part, fails) in table {
        let world = writing(json!({})).await;
        change(&world);
        step(&world).await;
        assert_eq!((status(&world).phase, reason(&world).as_str()), (BackupPhase::Pending, expected));
        world.seconds.fetch_add(60, Ordering::Relaxed);
        step(&world).await;
        assert_eq!(status(&world).phase == BackupPhase::Failed, fails, "{expected}");
        assert!(message(&world).contains(part), "{}", message(&world));
        assert!(world.brokers.calls().iter().all(|call| !call.starts_with("archive_backup")), "{expected}");
    }
}

#[tokio::test]
async fn a_backup_past_its_deadline_is_released_once_the_brokers_can() {
    let world = begun(json!({ "deadlineSeconds": 600 })).await;
    world.brokers.change_archive(|archive| {
        (archive.state, archive.message) = (ArchiveState::StoreUnreachable, Some("no route to the store".into()));
    });
    step(&world).await;
    assert_eq!((reason(&world).as_str(), message(&world).as_str()), ("StoreUnreachable", "no route to the store"));
    refuse_release(&world);
    world.seconds.fetch_add(600, Ordering::Relaxed);
    step(&world).await;
    assert_eq!(status(&world).phase, BackupPhase::Failed);
    assert!(message(&world).ends_with("not complete after 600 s: no route to the store"), "{}", message(&world));
    world.seconds.fetch_add(86_400, Ordering::Relaxed);
    step(&world).await;
    store_keeps(&world);
    world.brokers.accept();
    step(&world).await;
    assert_eq!((status(&world).phase, in_store(&world).len()), (BackupPhase::Failed, 0));
    assert_eq!(backup(&world, "first").metadata.finalizers.unwrap_or_default().len(), 0);
}

#[tokio::test]
async fn a_backup_that_the_store_got_while_no_operator_ran_completes_after_its_deadline() {
    let mut world = begun(json!({ "allowPartial": true })).await;
    store_keeps(&world);
    let behind = NamedQueues { count: 3, names: vec!["//bills".into()] };
    world.brokers.change_archive(|archive| archive.backups[0].queues_behind = behind.clone());
    world.seconds.fetch_add(4 * 3600, Ordering::Relaxed);
    world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
    step(&world).await;
    assert_eq!((status(&world).phase, status(&world).left_out.count), (BackupPhase::Completed, 3));
    assert!(message(&world).ends_with("//bills and 2 more"), "{}", message(&world));
}

#[tokio::test]
async fn only_a_lasting_refusal_of_the_brokers_uses_up_an_attempt() {
    let world = begun(json!({ "retries": 1 })).await;
    let call = format!("archive_backup {}", backup(&world, "first").name_in_archive());
    world.brokers.refuse(&call, refusal(503, "another member leads"));
    step(&world).await;
    assert_eq!((status(&world).phase, status(&world).failures.len()), (BackupPhase::Archiving, 0));
    world.brokers.refuse(&call, refusal(409, "another cluster writes there"));
    until(&world, BackupPhase::Failed).await;
    step(&world).await;
    assert_eq!((status(&world).attempt, status(&world).failures.len(), in_store(&world).len()), (2, 2, 0));
    assert!(message(&world).contains("another cluster writes there"), "{}", message(&world));
}

#[tokio::test]
async fn a_backup_deleted_before_it_is_complete_is_released() {
    for is_during_pass in [false, true] {
        let world = begun(json!({})).await;
        store_keeps(&world);
        if is_during_pass {
            let at = world.now().to_string();
            let delete = move |backup: &mut Value| backup["metadata"]["deletionTimestamp"] = json!(at);
            world.api.meanwhile(Method::GET, "/messagequeueclusters/demo", BACKUP, delete);
            step(&world).await;
        } else {
            world.api.delete(BACKUP);
        }
        step(&world).await;
        assert_eq!((world.api.get(BACKUP), in_store(&world).len()), (None, 0), "{is_during_pass}");
    }
}

#[tokio::test]
async fn a_deleted_backup_that_cannot_be_released_goes_with_a_warning() {
    for is_cluster_gone in [false, true] {
        let world = begun(json!({})).await;
        refuse_release(&world);
        let at = world.now().to_string();
        world.api.change(BACKUP, |backup| backup["metadata"]["deletionTimestamp"] = json!(at));
        step(&world).await;
        assert!(world.api.get(BACKUP).is_some());
        match is_cluster_gone {
            true => world.api.remove(CLUSTER),
            false => drop(world.seconds.fetch_add(120, Ordering::Relaxed)),
        }
        step(&world).await;
        assert_eq!(world.api.get(BACKUP), None);
        let command = format!("holdfast-broker archive release {}", in_store(&world)[0]);
        assert!(world.api.warnings().iter().any(|note| note.contains(&command)), "{:?}", world.api.warnings());
    }
}

#[tokio::test]
async fn the_brokers_are_not_asked_before_the_finalizer_is_set() {
    let world = writing(json!({})).await;
    world.api.refuse(Method::PATCH, "/messagequeuebackups/first", 403, "no right to patch", 1);
    step(&world).await;
    assert_eq!((status(&world).phase, reason(&world).as_str()), (BackupPhase::Pending, "ApplyFailed"));
}

#[tokio::test]
async fn a_backup_follows_its_cluster_to_another_archive() {
    let world = begun(json!({})).await;
    world.set_spec("archive", json!({ "store": store("s3://new") }));
    world.brokers.change_archive(|archive| (archive.url, archive.backups) = ("s3://new".into(), Vec::new()));
    until(&world, BackupPhase::Pending).await;
    assert!(message(&world).contains("another archive than s3://dr/orders"), "{}", message(&world));
    until(&world, BackupPhase::Archiving).await;
    step(&world).await;
    store_keeps(&world);
    until(&world, BackupPhase::Completed).await;
    assert_eq!(status(&world).archive.map(|it| (it.store.url, it.encryption)), Some(("s3://new".into(), None)));
}

#[tokio::test]
async fn a_backup_that_a_person_has_released_fails() {
    let world = completed(json!({})).await;
    world.brokers.change_archive(|archive| archive.backups.clear());
    step(&world).await;
    assert_eq!(status(&world).phase, BackupPhase::Completed, "a new leader may not know of it yet");
    world.seconds.fetch_add(600, Ordering::Relaxed);
    world.brokers.change_archive(|archive| archive.state = ArchiveState::Starting);
    step(&world).await;
    assert_eq!(status(&world).phase, BackupPhase::Completed, "the brokers have not read the store");
    world.brokers.change_archive(|archive| archive.state = ArchiveState::Healthy);
    step(&world).await;
    assert_eq!((status(&world).phase, reason(&world).as_str()), (BackupPhase::Failed, "NotInArchive"));
}

#[tokio::test]
async fn a_backup_in_an_archive_is_verified_by_a_cluster_that_only_reads() {
    use VerificationResult::{Damaged, Failed, Running, Verified};
    let table = [
        ("AllMembersReady", Verified),
        ("ArchiveDamaged", Damaged),
        ("WrongKey", Failed),
        ("StoreUnreachable", Running),
    ];
    for (said, expected) in table {
        let world = completed(json!({ "verification": {} })).await;
        world.api.change(BACKUP, |backup| backup["status"]["archive"]["store"]["credentials"] = json!("Ambient"));
        world.set_spec("standby", json!({ "store": store("s3://former") }));
        step(&world).await;
        let path = CLUSTER.replace("demo", &backup(&world, "first").verification_cluster());
        let spec = world.api.get(&path).expect("a cluster")["spec"].take();
        assert_eq!((&spec["archive"], &spec["standby"]), (&Value::Null, &Value::Null));
        assert_eq!(spec["bootstrap"]["recovery"], json!({ "backup": { "name": "first" } }));
        assert_eq!(spec["pod"]["spec"]["serviceAccountName"], "demo", "the store trusts that one");
        assert_eq!(spec["storage"]["size"], (12_u64 << 30).to_string());
        let (at, is_whole) = (world.now().to_string(), expected == Verified);
        let ready = if is_whole { "True" } else { "False" };
        world.api.change(&path, |cluster| {
            cluster["status"] = json!({
                "restore": { "point": 77, "queues": 3, "messages": 900, "completedAt": is_whole.then_some(&at) },
                "conditions": [{ "type": "Ready", "status": ready, "reason": said, "message": "", "lastTransitionTime": at }],
            });
        });
        step(&world).await;
        let (verification, totals) = (status(&world).verification.expect("a verification"), status(&world).totals);
        assert_eq!((verification.result, verification.messages), (expected, is_whole.then_some(900)));
        assert_eq!(totals.map(|totals| (totals.queues, totals.messages)), Some((3, is_whole.then_some(900))));
    }
}

#[tokio::test]
async fn a_copy_with_the_status_of_an_unfinished_backup_releases_nothing() {
    let world = begun(json!({})).await;
    world.api.change(BACKUP, |backup| backup["metadata"]["uid"] = json!("copy"));
    world.api.delete(BACKUP);
    step(&world).await;
    assert_eq!((world.api.get(BACKUP), in_store(&world).len()), (None, 1));
}
