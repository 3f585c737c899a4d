//! Warnings about parts of a spec that have no effect.

use super::*;

#[tokio::test]
async fn they_are_named_and_hold_up_nothing() {
    let broker = json!({ "name": "broker", "envs": [], "resources": { "limits": { "cpu": "1" } }, "args": null });
    let world = World::new(json!({
        "listeners": { "mqtt": { "anonymousUser": "devices" }, "kafka": { "enabled": false } },
        "pod": { "nodeSelector": {}, "metadata": { "labels": { "any": "key" } }, "spec": { "containers": [broker] } },
    }));
    world.settle().await;
    let said = world.message(ConditionType::FieldsIgnored);
    assert!(
        said.contains("of listeners.mqtt have") && said.contains(": pod.nodeSelector, pod.spec.containers[0].envs;"),
        "{said}"
    );
    assert!(world.api.warnings().contains(&said), "{:?}", world.api.warnings());
    world.set_spec("listeners", json!({}));
    world.run(1).await;
    assert_eq!(world.condition(ConditionType::FieldsIgnored).1, "UnknownPodField");
    world.set_spec("pod", json!({ "spec": { "tolerations": [] } }));
    world.run(1).await;
    assert_eq!(world.status().condition(ConditionType::FieldsIgnored), None);
}
