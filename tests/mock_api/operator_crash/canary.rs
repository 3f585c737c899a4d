//! Kills operators during updates that are gated by the canary.

use super::{
    super::canary::{GOOD, gated, holding, is_done, is_rolled_back, on, running, work},
    members::round,
    *,
};

#[tokio::test]
async fn a_rollback_is_completed_and_no_second_member_gets_the_bad_image() {
    for image in ["mute", "crashing"] {
        let world = running(json!({ "rollout": gated() })).await;
        world.set_spec("image", json!(image));
        let meanwhile = |world: &World| {
            work(world);
            assert_eq!([world.image_of(0), world.image_of(2)], [GOOD; 2]);
        };
        let is_done = |world: &World| is_rolled_back(world) && has_passed(world);
        assert_eq!(on(&is_continued(world, Task { round, meanwhile, is_done }).await, GOOD), 3);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn an_update_is_completed_and_holds_the_machine_version_while_it_can_be_rolled_back() {
    let world = running(json!({ "rollout": gated() })).await;
    world.set_spec("image", json!("new"));
    let meanwhile = |world: &World| {
        work(world);
        let last_good = world.status().rollout.and_then(|it| it.last_good_spec).expect("a record");
        assert!(!last_good.contains(GOOD) || holding(world) == on(world, "new"));
    };
    assert_eq!(on(&is_continued(world, Task { round, meanwhile, is_done }).await, "new"), 3);
}

fn has_passed(world: &World) -> bool {
    names(world, PODS)
        .iter()
        .all(|pod| world.brokers.get(pod).and_then(|it| it.canary).is_some_and(|it| it.passing_ms >= 20_000))
}
