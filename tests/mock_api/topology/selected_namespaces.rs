//! Teams that are chosen by the labels of their namespaces.

use super::*;

fn label(site: &Site, namespace: &str, purpose: &str) {
    let metadata = json!({ "name": namespace, "labels": { "purpose": purpose } });
    let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    site.api.put(&format!("/api/v1/namespaces/{namespace}"), object);
}

const OBJECTS: [&str; 4] = ["Vhost red/v", "Queue red/q", "Permission red/app", "Policy red/p"];

async fn review_environment(listed: Value) -> Site {
    let site = Site::new().await;
    let selected = json!({ "selector": { "matchLabels": { "purpose": "review" } }, "vhostPrefix": "review-" });
    site.set_spec("topology", json!({ "selectedNamespaces": selected, "namespaces": listed }));
    label(&site, "red", "review");
    let vhost = "review-red";
    site.apply("Vhost red/v", json!({ "name": vhost }));
    site.apply("Queue red/q", json!({ "name": "q", "vhost": vhost }));
    site.apply("User red/app", json!({}));
    site.apply("Permission red/app", json!({ "user": "red.app", "vhost": vhost, "permissions": { "read": ".*" } }));
    site.apply("Policy red/p", json!({ "name": "p", "vhost": vhost, "pattern": "", "definition": { "expires": 9 } }));
    site
}

#[tokio::test]
async fn a_selected_namespace_gets_its_own_virtual_host_and_no_other() {
    let site = review_environment(json!([])).await;
    label(&site, "green", "other");
    site.apply("Vhost green/v", json!({ "name": "review-green" }));
    site.apply("Queue red/other", json!({ "name": "q" }));
    site.follow().await;
    OBJECTS.iter().for_each(|object| site.expect(object, "Ready", ""));
    site.expect("Vhost green/v", "Stalled NotAllowed", "namespace green");
    site.expect("Queue red/other", "Stalled NotAllowed", "review-red");
    assert_eq!(site.broker_object("vhosts/review-red")["tags"], json!(["namespace:red"]));
    let uri = site.secret("red", "app-user-credentials", "httpUri").expect("a URI for KEDA");
    let password = site.secret("red", "app-user-credentials", "password").expect("a password");
    assert_eq!(uri, format!("http://red.app:{password}@demo.shop.svc:15672/review-red"));
    site.assert_rests().await;

    OBJECTS.iter().for_each(|object| site.delete(object));
    site.follow().await;
    site.after(11).await;
    assert!(!site.has("vhosts/review-red"));
}

#[tokio::test]
async fn a_selected_namespace_adopts_no_virtual_host() {
    for owner in ["a person", "the cluster's namespace", "a listed team"] {
        let listed = json!([{ "name": "blue", "vhosts": ["review-red"] }]);
        let site = review_environment(if owner == "a listed team" { listed } else { json!([]) }).await;
        match owner {
            "a person" => site.set_broker_object("vhosts/review-red", "name", json!("review-red")),
            "the cluster's namespace" => site.apply("Vhost shop/v", json!({ "name": "review-red" })),
            _ => {}
        }
        site.follow().await;
        OBJECTS.iter().for_each(|object| site.expect(object, "Stalled", "review-red"));
        let broker_objects = site.brokers.broker_objects().into_keys();
        let within =
            Vec::from_iter(broker_objects.filter(|it| it.contains("/review-red/") && !it.ends_with("/holdfast")));
        assert!(within.is_empty(), "{owner}: {within:?}");
        site.delete("Vhost red/v");
        site.after(11).await;
        assert_eq!(site.has("vhosts/review-red"), owner != "a listed team");
    }
}

#[tokio::test]
async fn a_team_ends_with_its_label_but_not_when_namespaces_cannot_be_read() {
    let site = review_environment(json!([])).await;
    site.follow().await;
    site.api.refuse(http::Method::GET, "/namespaces?", 403, "forbidden", 1);
    site.follow_with(&site.objects()).await.expect("a pass");
    site.expect("Queue red/q", "Stalled NotAllowed", "rbac.namespaces");
    assert!(site.has("users/holdfast-topology-red") && site.has_finalizer("Queue red/q"));

    label(&site, "red", "other");
    site.follow().await;
    assert!(!site.has("users/holdfast-topology-red") && site.has("queues/review-red/q"));
}

#[tokio::test]
async fn a_selected_namespace_gets_the_limits_of_the_spec() {
    let site = review_environment(json!([])).await;
    site.set_machine_version(11);
    let selected = json!({ "selector": {}, "vhostPrefix": "review-", "limits": { "storedBytes": "1Ki" } });
    site.set_spec("topology", json!({ "selectedNamespaces": selected }));
    site.follow().await;
    assert_eq!(site.broker_object("vhost-limits/review-red")["value"], json!({ "max-stored-bytes": 1024 }));
}
