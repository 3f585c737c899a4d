//! Slow members, and compression between members.

use holdfast_admin::{SlowCause, SlowMember};

use super::{
    client_certificates::variable,
    shovels::{assert_no_member_changes, change_brokers},
    *,
};

#[tokio::test]
async fn a_slow_member_is_named_once_and_left_running() {
    let world = World::new(json!({}));
    world.settle().await;
    for (member, cause) in [("demo-2-0", SlowCause::Disk), ("demo-1-0", SlowCause::Network)] {
        let slow = SlowMember { member: member.into(), cause, detail: "98 ms".into() };
        change_brokers(&world, |health| health.slow_members = vec![slow.clone()]);
        assert_no_member_changes(&world).await;
        let message = format!("{member} is slow ({}): 98 ms; {}", cause.name(), cause.advice());
        assert_eq!(world.message(ConditionType::MemberSlow), message);
        assert_eq!(world.api.notes().iter().filter(|note| note.contains(&message)).count(), 1);
        assert_eq!(world.condition(ConditionType::Ready).0, "True");
        assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    }
    change_brokers(&world, |health| health.slow_members.clear());
    world.settle().await;
    assert!(world.status().condition(ConditionType::MemberSlow).is_none());
}

#[tokio::test]
async fn settings_need_a_broker_that_has_them_and_their_defaults_change_no_pod() {
    let world = World::new(json!({}));
    world.settle().await;
    change_brokers(&world, |health| health.features = vec!["avoidSlowMembers".into(), "peerCompression".into()]);
    world.set_spec("health", json!({ "avoidSlowMembers": true }));
    world.set_spec("replication", json!({ "compression": "none" }));
    assert_no_member_changes(&world).await;

    for (section, field, value, name, text) in [
        ("health", "avoidSlowMembers", json!(false), "HOLDFAST_AVOID_SLOW_MEMBERS", "false"),
        ("replication", "compression", json!("zstd"), "HOLDFAST_PEER_COMPRESSION", "zstd"),
    ] {
        let world = World::new(json!({ section: { field: value } }));
        world.run(6).await;
        assert_eq!(variable(&world, name), text);
        assert!(world.message(ConditionType::Stalled).starts_with(&format!("{section}.{field} has no effect")));
    }
}
