//! The status names what keeps a member from starting.

use super::{fake_scheduler::running, scale_down::names, *};

fn put_secret(world: &World, keys: &[&str]) {
    let pair = holdfast::certificates::new_ca("mine", world.now()).expect("a certificate");
    let value = |key: &str| encoded(if key == "tls.key" { &pair.key } else { &pair.certificate });
    let data: Value = keys.iter().map(|key| (*key, value(key))).collect();
    world.api.put(&format!("{SECRETS}mine"), json!({ "metadata": { "name": "mine" }, "data": data }));
}

fn client_tls() -> Value {
    json!({ "clientTLS": { "secretName": "mine" } })
}

fn volume(volume: Value) -> Value {
    json!({ "spec": { "volumes": [volume] } })
}

fn broker(key: &str, item: Value) -> Value {
    json!({ "spec": { "containers": [{ "name": "broker", key: [item] }] } })
}

fn evictions(world: &World) -> usize {
    world.api.take_writes().iter().filter(|write| write.ends_with("/eviction")).count()
}

#[tokio::test]
async fn a_missing_secret_is_found_before_the_roll_begins() {
    let key = json!({ "name": "mine", "key": "tls.key" });
    let projected =
        json!({ "sources": [{ "secret": { "name": "mine", "items": [{ "key": "tls.key", "path": "k" }] } }] });
    let table = [
        ("listeners", client_tls(), true),
        ("pod", volume(json!({ "name": "v", "secret": { "secretName": "mine" } })), false),
        ("pod", volume(json!({ "name": "v", "projected": projected })), true),
        ("pod", broker("env", json!({ "name": "A", "valueFrom": { "secretKeyRef": key } })), true),
        ("pod", broker("envFrom", json!({ "secretRef": { "name": "mine" } })), false),
    ];
    for (field, value, needs_the_key) in table {
        let world = running(json!({})).await;
        world.set_spec(field, value.clone());
        let is_stalled = async |expected: &str| {
            world.run(2).await;
            assert_eq!((world.stalled().as_deref(), evictions(&world)), (Some("SecretMissing"), 0), "{value}");
            let said = world.message(ConditionType::Degraded);
            assert!(said.starts_with("Secret mine") && said.contains(expected), "{said}");
        };
        is_stalled("does not exist").await;
        if needs_the_key {
            put_secret(&world, &["tls.crt"]);
            is_stalled("has no key tls.key").await;
        }
        put_secret(&world, &["tls.crt", "tls.key"]);
        world.settle().await;
        assert_eq!(evictions(&world), 3, "{value}");
    }
}

fn variable_from_connection_secret(key: &str) -> Value {
    broker("env", json!({ "name": "A", "valueFrom": { "secretKeyRef": { "name": "demo-default-user", "key": key } } }))
}

#[tokio::test]
async fn no_pod_is_stopped_for_a_missing_claim_or_a_wrong_key_of_the_operators_secret() {
    let claim = volume(json!({ "name": "v", "persistentVolumeClaim": { "claimName": "nope" } }));
    for (pod, expected) in [
        (claim, "PersistentVolumeClaim nope (pod) does not exist"),
        (variable_from_connection_secret("typo"), "Secret demo-default-user (pod) has no key typo"),
    ] {
        let world = running(json!({})).await;
        world.set_spec("pod", pod);
        world.run(2).await;
        let said = world.message(ConditionType::Stalled);
        assert!(said.starts_with(expected) && evictions(&world) == 0, "{said}");
    }
}

#[tokio::test]
async fn a_pod_may_use_a_key_that_the_same_change_adds() {
    let world = running(json!({ "listeners": { "management": { "enabled": false } } })).await;
    world.set_spec("listeners", json!({ "management": { "enabled": true } }));
    world.set_spec("pod", variable_from_connection_secret("managementUri"));
    world.settle().await;
    assert_eq!(evictions(&world), 3);
}

#[tokio::test]
async fn objects_that_a_pod_can_start_without_hold_up_nothing() {
    let mut synced = broker("envFrom", json!({ "secretRef": { "name": "mine" } }));
    synced["spec"]["volumes"] = json!([{ "name": "v", "csi": { "driver": "secrets-store.csi.k8s.io" } }]);
    let pods = [
        volume(json!({ "name": "v", "configMap": { "name": "mine", "optional": true } })),
        broker("envFrom", json!({ "secretRef": { "name": "demo-default-user" } })),
        synced,
    ];
    for pod in pods {
        running(json!({ "pod": pod, "imagePullSecrets": [{ "name": "mine" }] })).await;
    }
}

#[tokio::test]
async fn a_new_cluster_waits_for_what_is_missing_and_a_running_one_reports_it() {
    let pod = volume(json!({ "name": "v", "configMap": { "name": "settings" } }));
    let world = World::new(json!({ "listeners": client_tls(), "pod": pod }));
    world.run(2).await;
    assert_eq!(names(&world, SETS), Vec::<String>::new());
    let said = world.message(ConditionType::Stalled);
    assert!(said.contains("ConfigMap settings (pod)") && said.contains("Secret mine (listeners.clientTLS)"), "{said}");
    put_secret(&world, &["tls.crt", "tls.key"]);
    world.api.put("/api/v1/namespaces/shop/configmaps/settings", json!({ "metadata": { "name": "settings" } }));
    world.settle().await;
    world.api.remove(&format!("{SECRETS}mine"));
    world.run(1).await;
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "SecretMissing".into()));
    assert_eq!(world.condition(ConditionType::Ready).0, "True", "its spec is in effect");
    world.set_spec("listeners", json!({ "certificateLogin": { "mode": "Optional", "secretName": "logins" } }));
    world.run(1).await;
    assert!(world.message(ConditionType::Stalled).starts_with("Secret logins (listeners.certificateLogin)"));
    world.set_spec("listeners", client_tls());
    world.set_spec("hibernate", json!(true));
    world.settle().await;
}

pub(super) fn put_event(world: &World, about: &str, type_: &str, reason: &str, message: &str) {
    let uid = world.api.get(about).expect("the object")["metadata"]["uid"].clone();
    let name = world.api.version().0.to_string();
    let event = json!({ "metadata": { "name": name }, "involvedObject": { "uid": uid }, "type": type_, "reason": reason,
        "message": message, "lastTimestamp": world.now() });
    world.api.put(&format!("/api/v1/namespaces/shop/events/{name}"), event);
}

async fn passes(world: &World, count: usize) {
    for _ in 0..count {
        world.pass().await.expect("a pass");
    }
}

#[tokio::test]
async fn a_quotas_refusal_of_a_pod_is_quoted() {
    let world = running(json!({})).await;
    let set = format!("{SETS}demo-1");
    put_event(&world, &set, "Warning", "FailedCreate", "an earlier refusal");
    passes(&world, 1).await;
    put_event(&world, &set, "Normal", "SuccessfulCreate", "create Pod demo-1-0");
    put_event(&world, &format!("{SETS}demo-2"), "Warning", "FailedCreate", "about another member");
    world.set_spec("resources", json!({ "requests": { "memory": "64Gi" } }));
    passes(&world, 3).await;
    assert_eq!(world.condition(ConditionType::Degraded).0, "False", "the operator has just restarted it");
    let refusal = r#"pods "demo-1-0" is forbidden: exceeded quota: small, requested: requests.memory=64Gi"#;
    put_event(&world, &set, "Warning", "FailedCreate", refusal);
    passes(&world, 1).await;
    for type_ in [ConditionType::Ready, ConditionType::Degraded] {
        assert_eq!(world.condition(type_).1, "MemberCannotStart");
        assert!(world.message(type_).contains(refusal), "{}", world.message(type_));
    }
    world.api.refuse(http::Method::GET, "/events", 403, "events is forbidden", u32::MAX);
    passes(&world, 4).await;
    assert!(world.message(ConditionType::Degraded).contains("kubectl describe statefulset demo-1 -n shop"));
    world.set_spec("resources", json!({}));
    world.run(8).await;
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
}

#[tokio::test]
async fn the_kubelets_reason_is_quoted_for_a_pod_that_does_not_start() {
    let world = running(json!({})).await;
    let pod = format!("{PODS}demo-1-0");
    world.api.change(&pod, |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["state"] = json!({ "waiting": { "reason": "ContainerCreating" } });
    });
    put_event(&world, &pod, "Warning", "FailedAttachVolume", "Multi-Attach error");
    passes(&world, 2).await;
    assert_eq!(world.message(ConditionType::Degraded), "demo-1-0 does not start: Multi-Attach error");
}
