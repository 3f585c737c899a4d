//! Replacements on request.

use holdfast::broker_admin::AdminError;

use super::{super::scale_down::asked_to_leave, *};

fn zones(world: &World) -> Vec<String> {
    let mut zones = Vec::from_iter(world.status().members.into_iter().filter_map(|member| member.zone));
    zones.sort();
    zones
}

#[tokio::test]
async fn the_successor_joins_in_the_same_zone_before_the_member_leaves() {
    for members in [1, 3] {
        let world = running(json!({ "members": members, "storage": { "deletionPolicy": "Delete" } })).await;
        let before = zones(&world);
        // The scheduler prefers empty nodes.
        fake_scheduler::add_node(&world, "n4", "zone-2");
        ask(&world, ReplaceMember, "demo-0-0");
        for _ in 0..4 {
            world.pass().await.expect("a pass");
        }
        assert_eq!((names(&world, SETS).len(), asked_to_leave(&world).len()), (members + 1, 0));
        finish(&world).await;
        assert_eq!((asked_to_leave(&world), zones(&world)), (vec!["demo-0-0".to_owned()], before));
        assert_eq!((names(&world, VOLUMES).len(), world.api.warnings()), (members, Vec::new()));

        // A new member gets the name that the annotation still has.
        world.set_spec("members", json!(members + 1));
        finish(&world).await;
        assert_eq!(names(&world, PODS)[0], "demo-0-0");
        assert_nothing_happens(&world).await;
    }
}

#[tokio::test]
async fn a_member_that_the_quorum_needs_stays_also_after_the_other_is_back() {
    let world = running(json!({})).await;
    let health = world.brokers.get("demo-2-0").expect("a broker");
    world.brokers.silence("demo-2-0");
    world.run(3).await;
    ask(&world, ReplaceMember, "demo-1-0");
    assert_nothing_happens(&world).await;
    let why = refusal(&world);
    assert!(why.contains("only 1 of 3") && why.ends_with("replace demo-2-0"), "{why}");
    assert!(world.api.warnings().iter().any(|warning| warning.contains(&why)));
    world.brokers.set("demo-2-0", health);
    assert_nothing_happens(&world).await;
}

#[tokio::test]
async fn members_that_are_down_are_replaced_although_an_upgrade_waits_for_them() {
    for (members, down) in [(3, vec!["demo-2-0"]), (5, vec!["demo-2-0", "demo-3-0"])] {
        let world = running(json!({ "members": members })).await;
        down.iter().for_each(|member| world.brokers.silence(member));
        world.set_spec("image", json!("broker:2"));
        for member in &down {
            world.run(3).await;
            ask(&world, ReplaceMember, member);
        }
        finish(&world).await;
        assert_eq!(asked_to_leave(&world), Vec::from_iter(down.into_iter().rev()), "the latest request goes first");
        assert_eq!(canary::on(&world, "broker:2"), members);
    }
}

#[tokio::test]
async fn a_member_with_damaged_replicas_is_replaced_although_a_restart_waits_for_it() {
    let world = running(json!({})).await;
    let mut health = world.brokers.get("demo-2-0").expect("a broker");
    health.groups.quarantined = 1;
    world.brokers.set("demo-2-0", health);
    ask(&world, RestartMember, "demo-1-0");
    assert_nothing_happens(&world).await;
    ask(&world, ReplaceMember, "demo-2-0");
    assert_eq!(finish(&world).await, ["demo-2-0", "demo-1-0"], "a leaving member restarts once too");
    assert_eq!(asked_to_leave(&world), ["demo-2-0"]);
}

#[tokio::test]
async fn a_request_during_an_upgrade_waits_for_its_end() {
    let world = running(json!({})).await;
    world.set_spec("image", json!("broker:2"));
    world.pass().await.expect("a pass");
    ask(&world, ReplaceMember, "demo-2-0");
    world.run(2).await;
    assert_eq!(world.status().leaving, None);
    finish(&world).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-1", "demo-3"]);
}

#[tokio::test]
async fn a_scale_down_takes_the_named_member_unless_its_zone_needs_it() {
    for (member, left) in
        [("demo-1-0", vec!["demo-1-0", "demo-3-0"]), ("demo-2-0", vec!["demo-4-0", "demo-3-0", "demo-2-0"])]
    {
        let world = running(json!({ "members": 5 })).await;
        world.set_spec("members", json!(3));
        ask(&world, ReplaceMember, member);
        finish(&world).await;
        assert_eq!(asked_to_leave(&world), left);
        assert_eq!(zones(&world), ["zone-1", "zone-2", "zone-3"]);
    }
}

#[tokio::test]
async fn a_member_whose_replicas_do_not_fit_stays_and_the_request_can_be_withdrawn() {
    let world = running(json!({ "storage": { "deletionPolicy": "Delete" } })).await;
    // This frees a lower number for the next successor.
    ask(&world, ReplaceMember, "demo-1-0");
    finish(&world).await;
    let (member, error) = ("demo-0-0".into(), "its replicas do not fit".into());
    world.brokers.refuse("remove demo-3-0", AdminError::Refused { member, status: 409, error, hint: String::new() });
    ask(&world, ReplaceMember, "demo-3-0");
    world.run(8).await;
    let said = world.message(ConditionType::Stalled);
    assert!(
        said.contains("do not fit") && said.contains("remove the annotation holdfast.dev/replace-member"),
        "{said}"
    );
    remove_annotations(&world);
    finish(&world).await;
    assert_eq!(names(&world, SETS), ["demo-0", "demo-2", "demo-3"]);
}

#[tokio::test]
async fn after_a_revert_the_status_names_the_request_and_the_annotation_that_cancels_it() {
    let of_git = ReplaceMember.annotation();
    for key in [of_git.to_owned(), format!("kubectl.{of_git}")] {
        let world = running(json!({})).await;
        ask(&world, ReplaceMember, "demo-1-0");
        finish(&world).await;
        world.api.change(CLUSTER, |it| it["metadata"]["annotations"][&key] = json!("demo-2-0@disk"));
        world.pass().await.expect("a pass");
        ask(&world, ReplaceMember, "demo-1-0");
        for _ in 0..3 {
            world.pass().await.expect("a pass");
        }
        let said = json!(world.status()).to_string();
        assert!(!said.contains("names it") && said.contains(&format!("removing {key} does")), "{said}");
        let why = world.status().leaving.and_then(|it| it.replaced_because).expect("it goes on");
        assert!(why.contains("demo-2-0@disk"), "{why}");

        world
            .api
            .change(CLUSTER, |it| drop(it["metadata"]["annotations"].as_object_mut().expect("a map").remove(&key)));
        finish(&world).await;
        assert_eq!(names(&world, SETS), ["demo-0", "demo-2", "demo-3"]);
    }
}
