//! An object that Kubernetes rejects stops only what depends on it.

use http::Method;

use super::{
    client_certificates::field,
    default_user_secret::{log_in, pods, put_own},
    fake_scheduler::running,
    *,
};

pub async fn failing_passes(world: &World, count: usize) {
    for _ in 0..count {
        world.pass().await.expect_err("an object is rejected");
        world.start_pods();
    }
}

#[tokio::test]
async fn the_brokers_have_the_password_of_the_connection_secret_whatever_is_rejected() {
    let table = [
        ("statefulsets/", "second"),
        ("configmaps/", "second"),
        ("serviceaccounts/", "second"),
        ("persistentvolumeclaims/", "second"),
        ("secrets/demo-ca", "second"),
        ("secrets/demo-tls", "second"),
        ("secrets/demo-identity", "second"),
        ("secrets/demo-default-user", "first"),
    ];
    for (rejected, password) in table {
        let world = World::new(json!({ "defaultUser": { "secretName": "own" } }));
        put_own(&world, "own", log_in("admin", "first"));
        world.settle().await;
        let before = pods(&world);
        world.api.refuse(Method::PATCH, rejected, 422, "against the policy", u32::MAX);
        // This changes every object.
        world.set_spec("inheritedMetadata", json!({ "labels": { "team": "shop" } }));
        world.set_spec("replication", json!({ "minInSyncReplicas": 3 }));
        put_own(&world, "own", log_in("admin", "second"));
        failing_passes(&world, 2).await;
        assert_eq!(field(&world, "demo-default-user", "password"), password, "{rejected}");
        assert_eq!(world.brokers.password("admin").as_deref(), Some(password), "{rejected}");
        assert_eq!(world.status().replication.and_then(|it| it.min_in_sync_replicas), Some(3), "{rejected}");
        assert_eq!(pods(&world), before, "{rejected}");
        assert!(world.message(ConditionType::Ready).contains("against the policy"), "{rejected}");
        world.api.accept();
        world.settle().await;
    }
}

#[tokio::test]
async fn a_rejected_template_changes_no_configuration_and_stops_no_repair() {
    let world = running(json!({})).await;
    let config = || world.api.get("/api/v1/namespaces/shop/configmaps/demo-1");
    let before = config();
    world.api.refuse(Method::PATCH, "statefulsets/", 422, "more than 1 handler type", u32::MAX);
    world.set_spec("health", json!({ "recoverAfterSeconds": 900 }));
    world.set_spec("storage", json!({ "size": "20Gi" }));
    world.api.change(&format!("{SECRETS}demo-default-user"), |it| it["data"]["password"] = encoded("rotated"));
    failing_passes(&world, 2).await;
    assert_eq!(config(), before);
    assert_eq!(world.brokers.password("holdfast").as_deref(), Some("rotated"));
    let claim = world.api.get(&format!("{VOLUMES}data-demo-0-0")).expect("a claim");
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "20Gi");
}

#[tokio::test]
async fn a_rejected_member_does_not_keep_the_next_from_being_created() {
    let world = running(json!({})).await;
    world.api.refuse(Method::PATCH, "statefulsets/demo-3", 403, "denied", u32::MAX);
    world.set_spec("members", json!(5));
    failing_passes(&world, 1).await;
    assert!(world.api.get(&format!("{SETS}demo-4")).is_some());
}
