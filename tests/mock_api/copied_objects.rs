//! Objects that a tool such as Velero has copied, under the same namespace and name or under others.

use super::{scale_down::names, *};

const MADE_FOR: &str = "holdfast.dev/made-for";

/// Bootstraps `namespace/name`, and gives a new world those of its objects whose paths have one of the `parts`. As
/// Velero does, this keeps labels and annotations, and drops owners and the cluster's status.
async fn copied(namespace: &str, name: &str, parts: &[&str], by_released_operator: bool) -> World {
    let original = World::new(json!({}));
    original.settle().await;
    let mut mqc = original.api.get(CLUSTER).expect("the cluster");
    (mqc["metadata"]["namespace"], mqc["metadata"]["name"]) = (json!(namespace), json!(name));
    let path = CLUSTER.replace("shop", namespace).replace("demo", name);
    // The simulated kubelet knows only `shop/demo`, so the other cluster gets no further than its Secrets.
    let elsewhere = World::new(json!({}));
    mqc["status"] = Value::Null;
    elsewhere.api.put(&path, mqc.clone());
    reconcile(Arc::new(serde_json::from_value(mqc).expect("a cluster")), elsewhere.ctx.clone()).await.expect("a pass");

    let mut world = World::new(json!({}));
    for path in original.api.below("/").into_iter().filter(|path| parts.iter().any(|part| path.contains(part))) {
        let mut object = original.api.get(&path).expect("listed");
        if let Some(secret) = elsewhere.api.get(&path.replace("shop", namespace).replace("demo", name)) {
            for key in ["tls.crt", "tls.key", "ca.crt"].into_iter().filter(|key| secret["data"][key].is_string()) {
                object["data"][key] = secret["data"][key].clone();
            }
        }
        let metadata = object["metadata"].as_object_mut().expect("metadata");
        metadata.retain(|key, _| !["uid", "ownerReferences"].contains(&key.as_str()));
        if path.starts_with(VOLUMES) {
            let annotations = metadata["annotations"].as_object_mut().expect("annotations");
            assert_eq!(annotations.remove(MADE_FOR), Some(json!("shop/demo")));
            annotations
                .extend((!by_released_operator).then(|| (MADE_FOR.into(), json!(format!("{namespace}/{name}")))));
            annotations["holdfast.dev/founder"] = json!(format!("{name}-0-0/disk-1"));
        }
        world.api.put(&path, object);
    }
    world.brokers = original.brokers.clone();
    world.ctx = operator(world.ctx.client.clone(), world.brokers.clone(), world.seconds.clone());
    world
}

#[tokio::test]
async fn no_pod_starts_with_volumes_or_secrets_of_another_namespace_or_name() {
    let table: [(&str, &str, &[&str], bool, &str); 7] = [
        ("prod", "demo", &[VOLUMES], false, "prod/demo"),
        ("prod", "demo", &[VOLUMES, SECRETS], true, "prod/demo"),
        ("prod", "demo", &[VOLUMES, "secrets/demo-tls"], true, "prod/demo"),
        ("prod", "demo", &["secrets/demo-ca"], true, "prod/demo"),
        ("prod", "demo", &[VOLUMES, SECRETS, SETS, "configmaps"], true, "prod/demo"),
        ("shop", "orders", &[VOLUMES, SECRETS], false, "shop/orders"),
        ("shop", "orders", &[VOLUMES], true, "orders"),
    ];
    for (namespace, name, parts, by_released_operator, origin) in table {
        let world = copied(namespace, name, parts, by_released_operator).await;
        let kept =
            || [VOLUMES, SECRETS].map(|all| Vec::from_iter(world.api.below(all).iter().map(|it| world.api.get(it))));
        let before = kept();
        world.run(3).await;
        assert_eq!(world.stalled().as_deref(), Some("MadeElsewhere"), "{namespace}/{name}: {parts:?}");
        let said = world.message(ConditionType::Stalled);
        assert!(said.contains(&format!("cluster {origin},")) && said.contains("spec.bootstrap.recovery"), "{said}");
        assert_eq!((names(&world, PODS), kept()), (Vec::new(), before), "{parts:?}");

        [VOLUMES, SECRETS].iter().flat_map(|all| world.api.below(all)).for_each(|path| world.api.remove(&path));
        (0..3).for_each(|number| world.brokers.silence(&format!("demo-{number}-0")));
        world.settle().await;
    }
}

#[tokio::test]
async fn a_copy_under_the_same_namespace_and_name_is_adopted() {
    for by_released_operator in [false, true] {
        let world = copied("shop", "demo", &[VOLUMES, SECRETS, SETS, "configmaps"], by_released_operator).await;
        world.settle().await;
        assert_eq!(world.bootstraps(), 1, "only the original was founded");
        let claim = world.api.get(&format!("{VOLUMES}data-demo-0-0")).expect("a claim");
        assert_eq!(claim["metadata"]["annotations"][MADE_FOR], "shop/demo");
    }
}

#[tokio::test]
async fn a_copied_connection_secret_only_keeps_its_password() {
    let world = copied("prod", "demo", &["secrets/demo-default-user"], true).await;
    let path = format!("{SECRETS}demo-default-user");
    world.api.change(&path, |it| it["data"]["bootstrapServers"] = encoded("demo.prod.svc:9092"));
    world.settle().await;
    assert_eq!(world.api.get(&path).expect("the Secret")["data"]["bootstrapServers"], Value::Null);
}

#[tokio::test]
async fn the_connection_secret_of_a_copy_stops_pointing_at_the_original() {
    let table = [
        ("host", "mq.example", "demo.shop.svc"),
        ("uri", "amqp://u:p%40@mq.example:5672", "amqp://u:p%40@demo.shop.svc:5672"),
        ("managementUri", "http://demo-management.prod.svc:15672", "http://demo.shop.svc:15672"),
        ("httpUri", "http://u:p@demo.prod.svc:15672", "http://u:p@demo.shop.svc:15672"),
        ("bootstrapServers", "[2001:db8::1]:9092", "demo.shop.svc:9092"),
        ("mqttAddress", "mq.example:1883", "demo.shop.svc:1883"),
        ("password", "a@b:c", "a@b:c"),
    ];
    for is_paused in [false, true] {
        let (world, path) =
            (copied("prod", "demo", &[VOLUMES, SECRETS], false).await, format!("{SECRETS}demo-default-user"));
        world.set_spec("listeners", json!({ "advertisedAddress": "mq.example" }));
        world.set_spec("paused", json!(is_paused));
        table.iter().for_each(|(key, copied, _)| world.api.change(&path, |it| it["data"][key] = encoded(copied)));
        world.run(3).await;
        let secret = world.api.get(&path).expect("the Secret");
        table.iter().for_each(|(key, _, expected)| assert_eq!(secret["data"][key], encoded(expected), "{key}"));
        assert_eq!(world.api.take_writes().iter().filter(|write| write.contains("demo-default-user")).count(), 1);
    }
}

#[tokio::test]
async fn claims_that_override_a_recovery_cause_a_warning() {
    let world = copied("shop", "demo", &[VOLUMES, SECRETS], false).await;
    world.set_spec("bootstrap", json!({ "recovery": { "backup": { "name": "nightly" } } }));
    // With claims that lack their annotations, a restore begins until the brokers respond.
    world.api.change(CLUSTER, |it| it["status"] = json!({ "restore": { "barrier": "b" } }));
    world.settle().await;
    assert!(world.message(ConditionType::RecoverySkipped).contains("backup nightly"));
    assert!(
        world.api.warnings().contains(&world.message(ConditionType::RecoverySkipped)),
        "{:?}",
        world.api.warnings()
    );
    assert_eq!(world.status().restore, None);
    world.set_spec("bootstrap", Value::Null);
    world.run(1).await;
    assert_eq!(world.status().condition(ConditionType::RecoverySkipped), None);
}
