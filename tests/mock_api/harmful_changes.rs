//! A change that harms its first member reaches no second one, and its revert heals that member.

use holdfast::broker_admin::Alarm;
use http::Method;

use super::{
    canary::on,
    live_changes::{READY, of_pods, ready, reason, restarted, run, settings, uids, until},
    pod_resize::{ACTUAL, memory},
    scale_down::names,
    *,
};

fn change_health(world: &World, pod: &str, change: impl FnOnce(&mut Health)) {
    let Some(mut health) = world.brokers.get(pod) else { return };
    change(&mut health);
    world.brokers.set(pod, health);
}

/// Runs passes in which a pod with the image `mesh` cannot reach its peers. `healthy` is what its broker would report.
async fn run_with_mesh(world: &World, healthy: &[Health], responds: bool, passes: usize) {
    for _ in 0..passes {
        run(world, 1).await;
        let images = of_pods(world, "/spec/containers/0/image");
        let cut = Vec::from_iter(healthy.iter().zip(images).filter(|(_, it)| it == "mesh").map(|(it, _)| &it.name));
        for mut health in healthy.iter().cloned() {
            let (name, is_cut) = (health.name.clone(), cut.contains(&&health.name));
            health.ready = !is_cut;
            health.quorum = !is_cut && 2 * cut.len() < healthy.len();
            health.behind = cut.iter().filter(|_| !is_cut).map(|name| ((*name).clone(), 1)).collect();
            health.groups.lagging = health.behind.len() as u64;
            health.members.iter_mut().for_each(|known| known.live = !cut.contains(&&known.name));
            match is_cut && !responds {
                true => world.brokers.silence(&name),
                false => world.brokers.set(&name, health),
            }
            let status = json!(if is_cut { "False" } else { "True" });
            world.api.change(&format!("{PODS}{name}"), |pod| pod["status"]["conditions"][0]["status"] = status);
        }
    }
}

#[tokio::test]
async fn a_member_that_its_template_cuts_off_gets_the_revert_or_the_correction() {
    for (members, responds, next) in
        [(3, true, "broker:1"), (3, false, "broker:1"), (3, false, "fixed"), (2, true, "broker:1"), (2, true, "fixed")]
    {
        let rollout = json!({ "smallQueueWaitSeconds": 0 });
        let world = ready(json!({ "members": members, "image": "broker:1", "rollout": rollout })).await;
        let healthy = Vec::from_iter(names(&world, PODS).iter().filter_map(|pod| world.brokers.get(pod)));
        world.set_spec("image", json!("mesh"));
        run_with_mesh(&world, &healthy, responds, 12).await;
        assert_eq!(on(&world, "mesh"), 1, "{members} {responds}");
        world.set_spec("image", json!(next));
        run_with_mesh(&world, &healthy, responds, 8).await;
        assert_eq!((on(&world, next), reason(&world).as_str()), (members, READY), "{responds} {:#?}", world.status());
    }
}

/// Runs passes in which kubelets resize at once, and a broker with 144Mi raises its alarm.
async fn run_with_alarms(world: &World, passes: usize) {
    for _ in 0..passes {
        run(world, 1).await;
        for path in world.api.below(PODS) {
            world.api.change(&path, |pod| {
                pod["status"]["containerStatuses"][0]["resources"] = pod["spec"]["containers"][0]["resources"].clone();
            });
        }
        for (pod, limit) in names(world, PODS).iter().zip(of_pods(world, ACTUAL)) {
            let alarm = (limit == "144Mi").then(|| Alarm { member: pod.clone(), memory: true, ..Alarm::default() });
            change_health(world, pod, |health| health.alarms = Vec::from_iter(alarm));
        }
    }
}

#[tokio::test]
async fn too_little_memory_stops_at_the_first_member() {
    let sized = |limit: &str| json!({ "requests": { "memory": "128Mi" }, "limits": { "memory": limit } });
    for (in_place, next) in [(true, "2Gi"), (true, "1Gi"), (false, "2Gi"), (false, "1Gi")] {
        let world = ready(json!({ "resources": sized("2Gi") })).await;
        let before = uids(&world);
        world.api.refuse(Method::PATCH, "/resize", 404, "not found", if in_place { 0 } else { u32::MAX });
        world.set_spec("resources", sized("144Mi"));
        run_with_alarms(&world, 20).await;
        assert_eq!(of_pods(&world, ACTUAL).iter().filter(|it| *it == "144Mi").count(), 1, "{in_place}");
        assert_eq!(world.stalled().as_deref(), Some("RolloutHalted"));
        assert!(!json!(world.status().rollout).to_string().contains("144Mi"));
        world.set_spec("resources", sized(next));
        run_with_alarms(&world, 14).await;
        assert_eq!((of_pods(&world, ACTUAL), reason(&world).as_str()), (vec![json!(next); 3], READY), "{in_place}");
        assert_eq!(restarted(&world, &before) == 0, in_place);
    }
}

#[tokio::test]
async fn more_memory_reaches_all_members_although_they_keep_their_alarms() {
    let world = ready(json!({ "resources": memory("1Gi") })).await;
    for pod in names(&world, PODS) {
        let alarm = Alarm { member: pod.clone(), memory: true, ..Alarm::default() };
        change_health(&world, &pod, |health| health.alarms = vec![alarm]);
    }
    world.set_spec("resources", memory("2Gi"));
    world.set_spec("image", json!("new"));
    run(&world, 6).await;
    assert_eq!(of_pods(&world, ACTUAL), ["2Gi"; 3]);
}

#[tokio::test]
async fn limits_that_need_a_larger_volume_wait_for_its_capacity() {
    let world = ready(json!({ "storage": { "size": "2Gi" }, "limits": { "diskFreeLimit": "512Mi" } })).await;
    let before = uids(&world);
    let limit = |pod: &str| settings(&world, pod)["limits"]["diskFreeLimitBytes"].as_u64().map(|bytes| bytes >> 20);
    let grow = |path: &str| world.api.change(path, |claim| claim["status"]["capacity"]["storage"] = json!("20Gi"));
    world.api.refuse(Method::PATCH, "/persistentvolumeclaims/", 403, "the class must support resize", u32::MAX);
    world.set_spec("storage", json!({ "size": "20Gi" }));
    world.set_spec("limits", json!({ "diskFreeLimit": "5Gi" }));
    run(&world, 4).await;
    assert_eq!((limit("demo-0-0"), world.stalled().as_deref()), (Some(512), Some("StorageGrowthRefused")));
    assert!(world.status().decisions.iter().any(|it| it.message.starts_with("limits.diskFreeLimit waits")));
    world.set_spec("limits", json!({ "diskFreeLimit": "5Gi", "journalSegmentMib": 1024 }));
    world.api.accept();
    grow(&format!("{VOLUMES}data-demo-0-0"));
    run(&world, 4).await;
    assert_eq!((limit("demo-0-0"), limit("demo-1-0"), restarted(&world, &before)), (Some(5120), Some(512), 0));
    world.api.below(VOLUMES).iter().for_each(|path| grow(path));
    until(&world, READY).await;
    assert_eq!((limit("demo-1-0"), restarted(&world, &before)), (Some(5120), 3));
}
