//! A pod template that cannot run is `Stalled` soon, so that GitOps tools apply the revert.

use super::{fake_scheduler::running, *};

pub fn waiting(reason: &str) -> Value {
    json!({ "waiting": { "reason": reason, "message": "why" } })
}

/// Gives a container of the pod this state. `list` is `containerStatuses` or `initContainerStatuses`.
pub fn fail(world: &World, pod: &str, list: &str, state: &Value, restarts: u32) {
    let container = json!({ "name": "broker", "ready": false, "restartCount": restarts, "state": state });
    world.api.change(&format!("{PODS}{pod}"), |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["state"] = waiting("PodInitializing");
        pod["status"][list] = json!([container]);
    });
}

/// The pod that has the image `bad`.
fn with_bad_image(world: &World) -> String {
    let has_it = |pod: &String| {
        world.api.get(&format!("{PODS}{pod}")).is_some_and(|pod| pod["spec"]["containers"][0]["image"] == "bad")
    };
    scale_down::names(world, PODS).into_iter().find(has_it).expect("a pod with the new image")
}

async fn rolling(members: usize) -> (World, String) {
    let world = running(json!({ "members": members, "rollout": { "smallQueueWaitSeconds": 0 } })).await;
    world.set_spec("image", json!("bad"));
    world.run(1).await;
    let pod = with_bad_image(&world);
    (world, pod)
}

#[tokio::test]
async fn a_failing_container_is_stalled_within_two_minutes_until_the_revert() {
    let table = [
        // members, the container, why it waits, passes of 11 s until Stalled, the reason
        (3, "containerStatuses", "InvalidImageName", 1, "ImagePullFailed"),
        (3, "containerStatuses", "ImagePullBackOff", 6, "ImagePullFailed"),
        (1, "containerStatuses", "ErrImagePull", 6, "ImagePullFailed"),
        (3, "containerStatuses", "CreateContainerConfigError", 6, "BrokerCrashing"),
        (3, "initContainerStatuses", "CrashLoopBackOff", 6, "BrokerCrashing"),
    ];
    for (members, list, cause, passes, reason) in table {
        let (world, pod) = rolling(members).await;
        fail(&world, &pod, list, &waiting(cause), 0);
        world.run(passes - 1).await;
        assert_eq!(world.stalled(), None, "{cause}");
        world.run(1).await;
        assert_eq!(world.stalled().as_deref(), Some(reason), "{cause}");
        assert!(!world.status().is(ConditionType::Reconciling), "{cause}");
        world.set_spec("image", json!("broker:1"));
        world.run(1).await;
        assert_eq!(world.stalled(), None, "{cause}");
        world.settle().await;
    }
}

#[tokio::test]
async fn a_crash_loop_stays_stalled_between_crashes_and_ends_when_the_container_keeps_running() {
    let (mut world, pod) = rolling(3).await;
    world.seconds.fetch_add(60, Ordering::Relaxed);
    let runs = json!({ "running": { "startedAt": world.now() } });
    for state in [waiting("CrashLoopBackOff"), json!({ "terminated": { "exitCode": 1 } }), runs] {
        fail(&world, &pod, "containerStatuses", &state, 3);
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        world.run(1).await;
        assert!(world.message(ConditionType::Stalled).contains(&format!("kubectl logs -n shop {pod}")), "{state}");
    }
    world.api.remove(&format!("{SECRETS}demo-default-user"));
    world.run(1).await;
    assert!(world.stalled().is_some() && world.api.get(&format!("{SECRETS}demo-default-user")).is_some(), "a repair");
    world.run(2).await;
    assert_eq!(world.stalled(), None);
}

#[tokio::test]
async fn a_crash_loop_without_a_new_template_is_only_degraded() {
    let world = running(json!({})).await;
    fail(&world, "demo-1-0", "containerStatuses", &waiting("CrashLoopBackOff"), 3);
    world.set_spec("enablePDB", json!(false));
    world.run(8).await;
    assert_eq!((world.stalled(), world.condition(ConditionType::Degraded).1.as_str()), (None, "BrokerCrashing"));
}
