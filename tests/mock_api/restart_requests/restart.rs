//! Restarts on request.

use holdfast::api::v1alpha1::{RESTART_BASELINE_ANNOTATION, RESTARTED_AT_ANNOTATION};
use http::Method;

use super::*;

/// Member 0 leads the metadata.
const ALL: [&str; 3] = ["demo-1-0", "demo-2-0", "demo-0-0"];

fn rollout_restart(world: &World, member: u32) {
    world.api.change(&format!("{SETS}demo-{member}"), |set| {
        set["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT_ANNOTATION] = json!(world.now());
    });
}

#[tokio::test]
async fn each_value_restarts_once_and_neither_a_revert_nor_a_removal_does() {
    let world = running(json!({})).await;
    ask(&world, Restart, "from Git");
    assert_eq!(finish(&world).await, ALL);
    assert_nothing_happens(&world).await;
    ask(&world, Restart, "from the plugin");
    world.run(1).await;
    assert!(world.message(ConditionType::Ready).contains("still to be restarted"));
    ask(&world, Restart, "from Git");
    assert_eq!(finish(&world).await, ALL);
    assert_nothing_happens(&world).await;
    for value in ["demo-2-0", "demo-2-0@again"] {
        ask(&world, RestartMember, value);
        assert_eq!(finish(&world).await, ["demo-2-0"]);
    }
    remove_annotations(&world);
    assert_nothing_happens(&world).await;
    assert_eq!((world.status().requests, world.api.warnings()), (Vec::new(), Vec::new()));
}

#[tokio::test]
async fn a_restart_waits_for_its_record_and_for_each_member_and_can_be_withdrawn() {
    let world = running(json!({})).await;
    ask(&world, Restart, "1");
    world.api.refuse(Method::PATCH, "/status", 500, "etcd is down", u32::MAX);
    world.pass().await.expect_err("no status is written");
    world.api.accept();
    assert!(evicted(&world).is_empty());
    for _ in 0..4 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(evicted(&world), ["demo-1-0"]);
    assert!(world.brokers.calls().contains(&"drain_leaders demo-1-0".to_owned()));
    remove_annotations(&world);
    assert_nothing_happens(&world).await;
}

#[tokio::test]
async fn operators_that_die_before_each_status_restart_each_pod_once() {
    let mut world = running(json!({})).await;
    ask(&world, Restart, "1");
    world.run(1).await;
    world.api.refuse(Method::PATCH, "/status", 500, "the operator has ended", u32::MAX);
    for _ in 0..6 {
        world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
        world.pass().await.expect_err("no status is written");
        fake_scheduler::schedule(&world);
    }
    world.api.accept();
    assert_eq!(finish(&world).await, ALL);
}

#[tokio::test]
async fn a_hung_member_can_be_restarted_and_holds_up_the_others() {
    let world = running(json!({})).await;
    world.brokers.silence("demo-2-0");
    ask(&world, RestartMember, "demo-1-0");
    assert_nothing_happens(&world).await;
    ask(&world, RestartMember, "demo-2-0");
    for _ in 0..3 {
        world.pass().await.expect("a pass");
    }
    assert_eq!(evicted(&world), ["demo-2-0"]);
}

#[tokio::test]
async fn nothing_restarts_while_paused_or_while_a_pod_could_not_start_again() {
    for (key, value, undone) in [("paused", json!(true), json!(false)), ("pod", json!({ "spec": 7 }), Value::Null)] {
        let world = running(json!({ "members": 1 })).await;
        world.set_spec(key, value);
        ask(&world, Restart, "1");
        assert_nothing_happens(&world).await;
        world.set_spec(key, undone);
        assert_eq!(finish(&world).await, ["demo-0-0"]);
    }
}

#[tokio::test]
async fn an_upgrade_in_the_same_commit_is_the_restart() {
    for rollout in [json!({}), canary::gated()] {
        let world = canary::running(json!({ "rollout": rollout })).await;
        world.set_spec("image", json!("broker:2"));
        ask(&world, Restart, "1");
        canary::until(&world, canary::is_done).await;
        assert_eq!(evicted(&world), ALL);
    }
}

#[tokio::test]
async fn requests_wait_for_no_window_and_leave_a_waiting_change_waiting() {
    let world = running(json!({ "maintenance": maintenance::nightly() })).await;
    world.set_spec("image", json!("broker:2"));
    ask(&world, Restart, "1");
    assert_eq!(finish(&world).await, ALL);
    ask(&world, ReplaceMember, "demo-1-0");
    finish(&world).await;
    assert_eq!([0, 2, 3].map(|member| world.image_of(member)), ["broker:1"; 3]);
    assert!(world.status().only_waits_for_maintenance());
}

#[tokio::test]
async fn rollout_restart_counts_unless_an_earlier_release_has_ignored_it() {
    let world = running(json!({})).await;
    rollout_restart(&world, 1);
    for path in world.api.below(SETS) {
        world.api.change(&path, |set| {
            set["metadata"]["annotations"].as_object_mut().expect("annotations").remove(RESTART_BASELINE_ANNOTATION);
        });
    }
    assert_nothing_happens(&world).await;
    // The CRDs of that release may still be installed, and would reject these.
    assert_eq!((world.status().requests, world.status().pod_ids), (Vec::new(), None));
    rollout_restart(&world, 1);
    assert_eq!(finish(&world).await, ["demo-1-0"]);
    (0..3).for_each(|member| rollout_restart(&world, member));
    assert_eq!(finish(&world).await, ALL);
    assert_nothing_happens(&world).await;
}

#[tokio::test]
async fn git_cannot_revert_a_request_of_the_plugin_and_a_rollback_does_not_repeat_it() {
    let world = running(json!({})).await;
    ask(&world, Restart, "from Git");
    finish(&world).await;
    ask_by_plugin(&world, Restart, "1");
    // Argo CD heals the drift before the operator has looked.
    ask(&world, Restart, "from Git");
    assert_eq!(finish(&world).await, ALL);
    assert_nothing_happens(&world).await;

    // What 0.5.0 leaves of the status.
    world.api.change(CLUSTER, |it| {
        it["status"]["requests"] = json!([{ "kind": "Restart", "value": "from Git" }]);
        it["status"]["conditions"].as_array_mut().expect("conditions").retain(|it| it["type"] != "PluginAnnotations");
    });
    assert_eq!(world.mqc().key_for_plugin(Restart.annotation()), Restart.annotation());
    assert_nothing_happens(&world).await;
}
