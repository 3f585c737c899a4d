//! Objects under names that a cluster needs. The operator adopts objects of the cluster, and never touches other
//! objects.

use http::Method;
use k8s_openapi::api::core::v1::Service;
use kube::core::PartialObjectMeta;

use super::*;

const NAMESPACE: &str = "/api/v1/namespaces/shop/";
const SERVICE: &str = "/api/v1/namespaces/shop/services/demo";
const NODES_SERVICE: &str = "/api/v1/namespaces/shop/services/demo-nodes";

/// An object of another application, under a name that cluster `demo` needs.
fn of_an_application(kind: &str, name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": kind, "spec": { "selector": { "app": "orders" } }, "data": { "theirs": "eA==" },
        "metadata": { "name": name, "namespace": "shop", "labels": { "app": "orders" } },
    })
}

/// Reports to the operator, as its watch would, that the client Service is gone.
fn service_is_gone(world: &World) {
    let metadata = json!({ "metadata": { "name": "demo", "namespace": "shop" } });
    let seen: PartialObjectMeta<Service> = serde_json::from_value(metadata).expect("metadata");
    world.ctx.applied.on_watch_event(&seen, true);
}

fn said(world: &World, type_: ConditionType) -> String {
    world.status().condition(type_).unwrap_or_else(|| panic!("no condition {type_}")).message.clone()
}

#[tokio::test]
async fn a_new_cluster_creates_nothing_until_its_names_are_free() {
    let budgets = "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/";
    let table = [
        (NAMESPACE.to_owned() + "services/", "Service", "demo"),
        (NAMESPACE.to_owned() + "services/", "Service", "demo-nodes"),
        (NAMESPACE.to_owned() + "serviceaccounts/", "ServiceAccount", "demo"),
        (budgets.to_owned(), "PodDisruptionBudget", "demo"),
        (SECRETS.to_owned(), "Secret", "demo-ca"),
        (SECRETS.to_owned(), "Secret", "demo-tls"),
        (SECRETS.to_owned(), "Secret", "demo-default-user"),
        (SECRETS.to_owned(), "Secret", "demo-identity"),
        (NAMESPACE.to_owned() + "configmaps/", "ConfigMap", "demo-1"),
        (SETS.to_owned(), "StatefulSet", "demo-1"),
        (VOLUMES.to_owned(), "PersistentVolumeClaim", "data-demo-2-0"),
    ];
    for (path, kind, name) in table {
        let world = World::new(json!({ "storage": { "deletionPolicy": "Delete" } }));
        let path = path + name;
        world.api.put(&path, of_an_application(kind, name));
        let before = world.api.get(&path);
        for _ in 0..2 {
            world.pass().await.expect("a pass");
        }
        let writes = world.api.take_writes();
        assert!(writes.iter().all(|write| write.ends_with("demo/status")), "{kind} {name}: {writes:?}");
        assert_eq!(world.condition(ConditionType::Ready), ("False".into(), "NameTaken".into()));
        let message = said(&world, ConditionType::Stalled);
        assert!(message.contains(&format!("{kind} {name} (")) && message.contains("Delete or rename"), "{message}");

        // The application's object is unchanged. Once it is gone, the cluster is bootstrapped.
        assert_eq!(world.api.get(&path), before, "{kind} {name}");
        world.api.remove(&path);
        world.settle().await;
    }
}

#[tokio::test]
async fn foreign_objects_with_names_of_a_running_cluster_are_left_alone() {
    let world = World::new(json!({}));
    world.settle().await;
    for path in [SERVICE.to_owned(), format!("{SECRETS}demo-tls")] {
        let kind = if path == SERVICE { "Service" } else { "Secret" };
        let name = path.rsplit('/').next().expect("a name").to_owned();
        world.api.put(&path, of_an_application(kind, &name));
    }
    service_is_gone(&world);
    let theirs = || [world.api.get(SERVICE), world.api.get(&format!("{SECRETS}demo-tls"))];
    let before = theirs();
    world.set_spec("image", json!("broker:2"));
    world.api.take_writes();
    for _ in 0..5 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    assert_eq!(theirs(), before);
    assert!(world.api.take_writes().iter().all(|w| !w.ends_with("/eviction")), "a pod could not start again");
    assert_eq!(world.condition(ConditionType::Degraded), ("True".into(), "NameTaken".into()));
    let message = said(&world, ConditionType::Degraded);
    assert!(message.contains("Service demo (") && message.contains("Secret demo-tls ("), "{message}");
    assert_eq!(world.condition(ConditionType::Available).0, "True");

    world.api.remove(CLUSTER);
    world.api.collect_garbage();
    assert_eq!(theirs(), before, "deleting the cluster deletes nothing of others");
    assert_eq!(world.api.get(NODES_SERVICE), None);
}

/// A person may have made the claim, for example from a snapshot.
#[tokio::test]
async fn a_running_members_claim_may_lack_labels() {
    let world = World::new(json!({}));
    world.settle().await;
    let path = format!("{VOLUMES}data-demo-1-0");
    world.api.change(&path, |claim| claim["metadata"]["labels"] = json!({}));
    let by_hand = world.api.get(&path);
    world.set_spec("image", json!("broker:2"));
    for _ in 0..30 {
        world.pass().await.expect("a pass");
        world.start_pods();
    }
    assert_eq!(world.image_of(1), json!("broker:2"));
    assert_eq!(world.condition(ConditionType::Degraded).0, "False");
    assert_eq!(world.api.get(&path), by_hand);
}

#[tokio::test]
async fn a_name_wanted_by_two_clusters_stays_with_the_first() {
    let world = World::new(json!({}));
    let other = CLUSTER.to_owned() + "-nodes";
    world.api.put(
        &other,
        json!({
            "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster",
            "metadata": { "name": "demo-nodes", "namespace": "shop", "generation": 1 }, "spec": {},
        }),
    );
    let other = || -> MessageQueueCluster {
        serde_json::from_value(world.api.get(&other).expect("the other cluster")).expect("a cluster")
    };
    let owner = || world.api.get(NODES_SERVICE).map(|it| it["metadata"]["ownerReferences"][0]["name"].clone());
    let mut owners = Vec::new();
    for _ in 0..4 {
        let _ = futures::future::join(world.pass(), reconcile(Arc::new(other()), world.ctx.clone())).await;
        owners.push(owner());
    }
    assert!(owners[0].is_some() && owners.iter().all(|owner| *owner == owners[0]), "{owners:?}");
    let loser = if owners[0] == Some(json!("demo")) { other() } else { world.mqc() };
    let ready = loser.status_or_default().condition(ConditionType::Ready).expect("Ready").clone();
    let winner = owners[0].as_ref().and_then(Value::as_str).expect("a name");
    assert!(
        ready.message.contains(&format!("Service demo-nodes (MessageQueueCluster {winner} controls it)")),
        "{}",
        ready.message
    );
}

/// `kubectl delete --cascade=orphan` and Velero leave objects with labels but without an owner.
#[tokio::test]
async fn a_new_cluster_adopts_orphaned_objects_without_restarts() {
    let world = World::new(json!({}));
    world.settle().await;
    let id = world.status().cluster_id;
    world.api.remove(CLUSTER);
    let children: Vec<String> = world.api.below("/").into_iter().filter(|path| !path.starts_with(PODS)).collect();
    for path in &children {
        world.api.change(path, |object| drop(object["metadata"].as_object_mut().map(|m| m.remove("ownerReferences"))));
    }
    world.create(json!({}));
    world.api.take_writes();
    world.settle().await;
    assert!(world.api.take_writes().iter().all(|write| !write.ends_with("/eviction")));
    assert_eq!((world.status().cluster_id, world.bootstraps()), (id, 1));
    let uid = json!(world.mqc().metadata.uid);
    for path in [SERVICE, NODES_SERVICE, &format!("{SECRETS}demo-ca"), &format!("{SECRETS}demo-default-user")] {
        let object = world.api.get(path).expect("still there");
        assert_eq!(object["metadata"]["ownerReferences"][0]["uid"], uid, "{path}");
    }
}

#[tokio::test]
async fn a_ca_restored_by_hand_is_adopted_if_brokers_trust_it() {
    for is_trusted in [true, false] {
        let world = World::new(json!({}));
        world.settle().await;
        let path = format!("{SECRETS}demo-ca");
        let mut data = world.api.get(&path).expect("a Secret")["data"].clone();
        if !is_trusted {
            data["tls.crt"] = json!("YW5vdGhlcg==");
        }
        let by_hand = json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "data": data,
            "metadata": { "name": "demo-ca", "namespace": "shop" },
        });
        world.api.remove(&path);
        world.pass().await.expect("a pass");
        world.api.put(&path, by_hand);
        let before = world.api.get(&path);
        for _ in 0..2 {
            world.pass().await.expect("a pass");
        }
        let after = world.api.get(&path).expect("a Secret");
        assert_eq!(after["data"], data);
        assert_eq!(after["metadata"]["ownerReferences"].is_array(), is_trusted);
        assert_eq!(Some(after) == before, !is_trusted);
        assert_eq!(world.condition(ConditionType::Degraded).1 == "NameTaken", !is_trusted);
    }
}

#[tokio::test]
async fn an_object_that_changes_before_the_write_is_checked_again() {
    for is_replaced in [true, false] {
        let world = World::new(json!({}));
        world.settle().await;
        service_is_gone(&world);
        world.api.meanwhile(Method::PATCH, "services/demo", SERVICE, move |service| match is_replaced {
            true => *service = of_an_application("Service", "demo"),
            false => service["metadata"]["annotations"] = json!({ "somebodys": "note" }),
        });
        let pass = world.pass().await;
        let service = world.api.get(SERVICE).expect("a Service");
        assert_eq!(service["spec"]["selector"]["app"] == "orders", is_replaced);
        assert_eq!(pass.is_err(), is_replaced);
        if !is_replaced {
            assert_eq!(service["metadata"]["annotations"]["somebodys"], "note");
        }
        world.pass().await.expect("a pass");
        assert_eq!(world.condition(ConditionType::Degraded).1 == "NameTaken", is_replaced);
    }
}
