//! Changes of `spec.resources`.

use http::Method;

use super::{
    canary::gated,
    live_changes::{READY, closed_window, of_pods, ready, reason, restarted, run, uids, until},
    *,
};

pub const ACTUAL: &str = "/status/containerStatuses/0/resources/limits/memory";

pub fn memory(limit: &str) -> Value {
    json!({ "requests": { "memory": "256Mi" }, "limits": { "memory": limit } })
}

async fn with_closed_window() -> World {
    ready(json!({ "resources": memory("1Gi"), "maintenance": closed_window(), "rollout": gated() })).await
}

/// Runs passes with kubelets that take their time. That of the last member reports `blocker` instead of resizing.
pub async fn resize(world: &World, blocker: Option<&str>) {
    for _ in 0..8 {
        run(world, 3).await;
        let desired = of_pods(world, "/spec/containers/0/resources/limits/memory");
        assert!(desired.iter().zip(of_pods(world, ACTUAL)).filter(|(desired, actual)| *desired != actual).count() <= 1);
        for path in world.api.below(PODS) {
            world.api.change(&path, |pod| match blocker.filter(|_| path.ends_with("demo-2-0")) {
                None => {
                    pod["status"]["containerStatuses"][0]["resources"] =
                        pod["spec"]["containers"][0]["resources"].clone()
                }
                Some(reason) => {
                    let pending = json!({ "type": "PodResizePending", "status": "True", "reason": reason });
                    pod["status"]["conditions"] = json!([pod["status"]["conditions"][0], pending]);
                }
            });
        }
    }
}

#[tokio::test]
async fn pods_are_resized_one_at_a_time_and_then_left_to_an_autoscaler() {
    for world in [with_closed_window().await, ready(json!({ "resources": memory("1Gi") })).await] {
        let before = uids(&world);
        for limit in ["2Gi", "512Mi"] {
            world.set_spec("resources", memory(limit));
            run(&world, 1).await;
            assert_eq!(reason(&world), "ResizingPods");
            resize(&world, None).await;
            assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, 0));
            assert_eq!(of_pods(&world, ACTUAL), [limit; 3]);
        }
        world.api.change(&format!("{PODS}demo-0-0"), |pod| pod["spec"]["containers"][0]["resources"] = memory("3Gi"));
        world.api.remove(&format!("{PODS}demo-1-0"));
        resize(&world, None).await;
        assert_eq!(of_pods(&world, ACTUAL), ["3Gi", "512Mi", "512Mi"]);
        assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, 1));
    }
}

#[tokio::test]
async fn a_resize_does_not_wait_with_a_new_image() {
    let world = with_closed_window().await;
    let before = uids(&world);
    world.set_spec("resources", memory("2Gi"));
    world.set_spec("image", json!("new"));
    resize(&world, None).await;
    assert_eq!(of_pods(&world, ACTUAL), ["2Gi"; 3]);
    assert_eq!((reason(&world).as_str(), restarted(&world, &before)), ("WaitingForMaintenance", 0));
}

#[tokio::test]
async fn what_kubernetes_cannot_resize_restarts_in_the_window() {
    for (status, blocker, event) in [
        (404, None, "Kubernetes 1.33"),
        (422, None, "QoS"),
        (0, Some("Infeasible"), "demo-2-0 cannot be resized in place: Infeasible"),
        (0, Some("Deferred"), "Deferred"),
    ] {
        let world = with_closed_window().await;
        let before = uids(&world);
        world.api.refuse(Method::PATCH, "/resize", status, "QoS", 2 * u32::from(status > 0));
        world.set_spec("resources", memory("2Gi"));
        resize(&world, blocker).await;
        assert_eq!((reason(&world).as_str(), restarted(&world, &before)), ("WaitingForMaintenance", 0), "{event}");
        assert!(world.api.notes().iter().any(|note| note.contains(event)), "{event}");
        world.set_spec("maintenance", Value::Null);
        until(&world, READY).await;
        assert_eq!(of_pods(&world, ACTUAL), ["2Gi"; 3]);
    }
}

#[tokio::test]
async fn a_revert_resizes_back_and_restarts_only_a_pod_that_cannot() {
    for refusals in [0, 1] {
        let world = with_closed_window().await;
        let before = uids(&world);
        world.set_spec("resources", memory("2Gi"));
        resize(&world, Some("Infeasible")).await;
        world.api.change(&format!("{PODS}demo-2-0"), |pod| pod["spec"]["containers"][0]["resources"] = memory("1Gi"));
        world.api.refuse(Method::PATCH, "/resize", 422, "memory limits cannot be decreased", 2 * refusals);
        world.set_spec("resources", memory("1Gi"));
        resize(&world, Some("Infeasible")).await;
        assert_eq!(of_pods(&world, ACTUAL), ["1Gi"; 3]);
        assert_eq!((reason(&world).as_str(), restarted(&world, &before)), (READY, refusals as usize));
    }
}

#[tokio::test]
async fn removing_a_limit_restarts_the_pods() {
    let world = ready(json!({ "resources": memory("1Gi") })).await;
    world.set_spec("resources", json!({}));
    until(&world, READY).await;
    assert!(of_pods(&world, ACTUAL).iter().all(Value::is_null));
}
