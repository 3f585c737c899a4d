//! Members that cannot run while a change waits.

use super::*;
use crate::{canary::holding, default_user_secret::pods, pod_start_blockers::put_event};

/// The member's pod has found no node for a minute. Its next pod finds one.
fn make_pending(world: &World, member: u32) {
    world.api.change(&format!("{PODS}demo-{member}-0"), |pod| {
        pod["spec"]["nodeName"] = Value::Null;
        pod["status"] = json!({ "conditions": [{ "type": "PodScheduled", "status": "False" }] });
    });
    world.seconds.fetch_add(60, Ordering::Relaxed);
}

#[tokio::test]
async fn pending_members_get_a_new_node_selector_at_once() {
    for (rollout, pending) in [json!({}), gated()].into_iter().flat_map(|it| [1, 2, 3].map(|n| (it.clone(), n))) {
        let world = running(json!({ "rollout": rollout, "maintenance": nightly() })).await;
        let before = pods(&world);
        for node in world.api.below("/api/v1/nodes/") {
            world.api.change(&node, |node| node["metadata"]["labels"]["pool"] = json!("new"));
        }
        (0..pending).for_each(|member| make_pending(&world, member));
        world.set_spec("pod", json!({ "spec": { "nodeSelector": { "pool": "new" } } }));
        until(&world, |world| is_done(world) || world.status().only_waits_for_maintenance()).await;
        for (member, (before, after)) in (0..).zip(before.into_iter().zip(pods(&world))) {
            let set = world.api.get(&format!("{SETS}demo-{member}")).expect("a set");
            let has_it = set["spec"]["template"]["spec"]["nodeSelector"]["pool"] == "new";
            assert_eq!([has_it, before != after], [member < pending; 2], "{rollout}: {member} of {pending}");
        }
        assert_eq!(is_done(&world), pending == 3);
        assert!(world.api.events().contains(&"MaintenanceStarted".to_owned()));
    }
}

#[tokio::test]
async fn an_eviction_while_a_webhook_is_down_restarts_no_healthy_member() {
    // Passes of 11 s without a pod.
    for (passes, causes) in [(2, &[][..]), (6, &["does not create its pod"])] {
        let world = waiting_for(NEW, json!({})).await;
        let before = pods(&world);
        world.api.remove(&format!("{PODS}demo-2-0"));
        put_event(&world, &format!("{SETS}demo-2"), "Warning", "FailedCreate", "failed calling webhook");
        for _ in 0..passes {
            world.pass().await.expect("a pass");
        }
        assert_waits(&world).await;
        assert_eq!((&pods(&world)[..2], on(&world, NEW)), (&before[..2], causes.len()));
        assert_early_starts(&world, causes);
    }
}

#[tokio::test]
async fn a_member_that_runs_again_waits_like_the_others() {
    for rollout in [json!({}), gated()] {
        let mut world = waiting_for(NEW, rollout.clone()).await;
        fail(&world, "demo-2-0", "containerStatuses", &waiting("InvalidImageName"), 0);
        assert_waits(&world).await;
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        world.set_spec("image", json!("broker:3"));
        assert_waits(&world).await;
        assert_eq!((on(&world, GOOD), on(&world, NEW), holding(&world)), (2, 1, usize::from(rollout == gated())));
        open_window(&world);
        until(&world, is_done).await;
        assert_eq!(on(&world, "broker:3"), 3);
        assert_early_starts(&world, &["InvalidImageName"]);
    }
}

#[tokio::test]
async fn a_zone_outage_that_outlasts_a_window_begins_no_rolling_restart() {
    for rollout in [json!({}), gated()] {
        let world = waiting_for(NEW, rollout).await;
        let (node, pod) = ("/api/v1/nodes/n3", format!("{PODS}demo-2-0"));
        let removed = world.api.get(node).expect("a node");
        world.api.remove(node);
        world.api.remove(&pod);
        run(&world, 6).await;
        let mut long = nightly();
        long["windows"][0]["duration"] = json!("3m");
        world.set_spec("maintenance", long);
        open_window(&world);
        run(&world, 15).await;
        world.api.put(node, removed);
        world.api.remove(&pod);
        assert_waits(&world).await;
        assert_eq!((on(&world, GOOD), on(&world, NEW)), (2, 1));
    }
}

#[tokio::test]
async fn a_bad_change_reaches_no_second_member_and_its_correction_does_not_wait() {
    for (bad, rollout) in [("absent", json!({})), ("mute", gated())] {
        let world = waiting_for(bad, rollout).await;
        for member in [1, 2] {
            make_pending(&world, member);
            run(&world, 3).await;
            assert_eq!(on(&world, bad), 1, "{bad}");
        }
        make_pending(&world, 2);
        world.set_spec("image", json!(NEW));
        assert_waits(&world).await;
        assert_eq!(on(&world, NEW), 2, "{bad}");
        world.set_spec("image", json!(GOOD));
        until(&world, is_done).await;
        assert_eq!(on(&world, GOOD), 3, "{bad}");
    }
}

#[tokio::test]
async fn an_early_member_keeps_the_listeners_and_the_archive_of_the_others() {
    let world = waiting_for(NEW, json!({})).await;
    world.set_spec("listeners", json!({ "mqtt": { "enabled": true } }));
    world
        .set_spec("archive", json!({ "store": { "url": "s3://dr/own", "region": "north", "credentials": "Ambient" } }));
    make_pending(&world, 2);
    assert_waits(&world).await;
    let set = world.api.get(&format!("{SETS}demo-2")).expect("a set").to_string();
    assert!(set.contains(NEW) && !set.contains("mqtt") && !set.contains("s3://"), "{set}");
}
