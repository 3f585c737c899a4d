//! Snapshots that cannot be read or are damaged: is a new cluster bootstrapped without them, and what is reported?

use super::*;

/// A cluster that is being bootstrapped from the snapshots `a` and `b`, with the Jobs that read them.
async fn loading() -> (World, String, String) {
    let world = begun(json!({ "volumeSnapshots": ["a", "b"] })).await;
    snapshot(&world, "a", "b-1", true);
    snapshot(&world, "b", "b-1", true);
    pass(&world).await;
    let (of_a, of_b) = (job_of(&world, "a"), job_of(&world, "b"));
    (world, of_a, of_b)
}

fn condition(world: &World) -> (String, String) {
    let status = world.status();
    let ready = status.condition(ConditionType::Ready).expect("a condition");
    (ready.reason.clone(), ready.message.clone())
}

fn is_bootstrapped(world: &World) -> bool {
    world.brokers.calls().contains(&"restore b-1 demo-0-0".to_owned())
}

fn end(world: &World, job: &str, how: &str) {
    world.api.change(job, |job| job["status"] = json!({ "conditions": [{ "type": how, "status": "True" }] }));
}

/// The status of a pod that was scheduled at `since`, with its container in this state.
fn on_a_node(since: &str, state: Value) -> Value {
    json!({
        "conditions": [
            { "type": "PodScheduled", "status": "True", "lastTransitionTime": since },
            { "type": "PodReadyToStartContainers", "status": "False", "lastTransitionTime": since },
        ],
        "containerStatuses": [{
            "name": "loader", "image": "x", "imageID": "", "ready": false, "restartCount": 0, "state": state,
        }],
    })
}

fn creating() -> Value {
    json!({ "waiting": { "reason": "ContainerCreating" } })
}

#[tokio::test]
async fn a_restore_skips_an_unmountable_snapshot_once_all_data_has_arrived() {
    let (world, of_a, of_b) = loading().await;
    end(&world, &of_a, "Complete");
    pod_of(&world, &of_b, on_a_node(&world.now().to_string(), creating()));
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    world.seconds.fetch_add(280, Ordering::Relaxed);
    pass(&world).await;
    assert!(!is_bootstrapped(&world) && condition(&world).1.contains("not read yet: b"), "{:?}", condition(&world));

    pass(&world).await;
    assert!(!is_bootstrapped(&world), "that it was not read is written down first");
    pass(&world).await;
    assert!(is_bootstrapped(&world));
    let damaged = world.status().restore.expect("a restore").damaged;
    assert_eq!(damaged.len(), 1, "{damaged:?}");
    assert!(damaged[0].contains("VolumeSnapshot b was not read: its volume could not be attached"), "{damaged:?}");
    assert!(world.api.get(&of_b).is_none(), "it would wait for its volume for ever");
}

#[tokio::test]
async fn a_restore_waits_for_an_unmountable_snapshot_while_data_is_missing() {
    let (world, of_a, of_b) = loading().await;
    end(&world, &of_a, "Complete");
    let since = world.now().to_string();
    pod_of(&world, &of_b, on_a_node(&since, creating()));
    world.brokers.set_restore(progress(RestoreState::Receiving, 30));
    for _ in 0..5 {
        world.seconds.fetch_add(600, Ordering::Relaxed);
        pass(&world).await;
    }
    let (reason, message) = condition(&world);
    assert_eq!((reason.as_str(), is_bootstrapped(&world)), ("RestoreBlocked", false));
    for part in
        ["VolumeSnapshot b: its volume could not be attached or mounted", "kubectl describe pod", "name another"]
    {
        assert!(message.contains(part), "{part} in {message}");
    }
    assert!(world.api.get(&of_b).is_some());

    pod_of(&world, &of_b, on_a_node(&since, json!({ "running": {} })));
    world.brokers.set_restore(progress(RestoreState::Complete, 90));
    pass(&world).await;
    pass(&world).await;
    assert!(!is_bootstrapped(&world) && condition(&world).1.contains("not read yet: b"), "{:?}", condition(&world));
    end(&world, &of_b, "Complete");
    pass(&world).await;
    assert!(is_bootstrapped(&world));
    assert_eq!(world.status().restore.expect("a restore").damaged, Vec::<String>::new());
}

#[tokio::test]
async fn a_damaged_backup_stays_reported_after_its_jobs_are_gone() {
    let (world, of_a, of_b) = loading().await;
    let jobs = [of_a, of_b];
    world.brokers.set_restore(progress(RestoreState::Receiving, 30));
    let created = world.now().to_string();
    for job in &jobs {
        world.api.change(job, |job| job["metadata"]["creationTimestamp"] = json!(created));
        pod_of(&world, job, changed());
    }
    pass(&world).await;
    let told = condition(&world);
    assert!(told.0 == "BackupDamaged" && told.1.contains("VolumeSnapshot a: segment-0000000001.log"), "{told:?}");

    world.api.below(&format!("{PODS}demo-restore-")).iter().for_each(|pod| world.api.remove(pod));
    jobs.iter().for_each(|job| end(&world, job, "Failed"));
    world.seconds.fetch_add(60, Ordering::Relaxed);
    pass(&world).await;
    assert_eq!(condition(&world), told, "the Jobs have given up");
    jobs.iter().for_each(|job| world.api.remove(job));
    pass(&world).await;
    assert_eq!(condition(&world), told, "the Jobs are gone");
    pass(&world).await;
    assert_eq!((condition(&world), world.api.below(JOBS).len()), (told, 2), "it is tried again");
}
