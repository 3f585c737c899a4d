//! `spec.kafkaTopics`.

use super::{client_certificates::variable, shovels::assert_no_member_changes, *};

#[tokio::test]
async fn the_defaults_of_topics_need_a_broker_that_has_them_and_change_no_pod_while_empty() {
    let world = World::new(json!({}));
    world.settle().await;
    world.set_spec("kafkaTopics", json!({}));
    assert_no_member_changes(&world).await;

    let world = World::new(json!({ "kafkaTopics": { "autoCreate": false, "retentionMs": -1 } }));
    world.run(6).await;
    assert_eq!(variable(&world, "HOLDFAST_KAFKA_TOPICS"), r#"{"autoCreate":false,"retentionMs":-1}"#);
    assert!(world.message(ConditionType::Stalled).starts_with("kafkaTopics has no effect"));
}

#[tokio::test]
async fn a_broker_is_too_old_even_if_a_webhook_rewrites_its_image() {
    for windows in [Value::Null, maintenance::nightly()] {
        let world = fake_scheduler::running(json!({ "maintenance": windows })).await;
        world.set_spec("kafkaTopics", json!({ "retentionMs": -1 }));
        for _ in 0..6 {
            for pod in world.api.below(PODS) {
                world.api.change(&pod, |pod| pod["spec"]["containers"][0]["image"] = json!("mirror.example/broker:1"));
            }
            world.run(1).await;
            assert_eq!(world.stalled().as_deref(), Some("BrokerTooOld"));
        }
        world.set_spec("image", json!("broker:2"));
        world.run(1).await;
        assert_eq!(world.stalled(), None);
    }
}
