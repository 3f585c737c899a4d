//! A `User` and its connection Secret, as Velero restores them into another namespace.

use super::*;

const SECRET: &str = "app-user-credentials";

/// Copies those of `shop`, without owners and status.
fn copy(site: &Site, namespace: &str, cluster_namespace: &str, by_released_operator: bool) {
    let mut secret = site.api.get(&format!("{SECRETS}{SECRET}")).expect("a Secret");
    let former = secret["metadata"].take();
    secret["metadata"] = json!({ "name": SECRET, "namespace": namespace, "labels": former["labels"] });
    if !by_released_operator {
        secret["metadata"]["annotations"] = former["annotations"].clone();
    }
    site.api.put(&format!("/api/v1/namespaces/{namespace}/secrets/{SECRET}"), secret);
    let object = format!("User {namespace}/app");
    site.apply(&object, json!({}));
    site.edit(&object, "cluster", json!({ "name": "demo", "namespace": cluster_namespace }));
}

#[tokio::test]
async fn a_copied_secret_stops_pointing_at_the_original() {
    let start = Site::with_application().await;
    let uris =
        |site: &Site, namespace| ["host", "uri", "httpUri"].map(|key| site.secret(namespace, SECRET, key).expect(key));
    let original = uris(&start, "shop");
    // The copy's cluster does not exist, or the copy names the original, which rejects it.
    for (cluster_namespace, by_released_operator) in [("test", false), ("test", true), ("shop", false), ("shop", true)]
    {
        let mut site = start.restarted();
        copy(&site, "test", cluster_namespace, by_released_operator);
        let cluster = ClusterName { namespace: cluster_namespace.into(), name: "demo".into() };
        site.reconciler = Reconciler::new(cluster.clone(), Namespaces::default());
        for _ in 0..4 {
            let objects = Vec::from_iter(site.objects().into_iter().filter(|it| it.cluster() == cluster));
            site.follow_with(&objects).await.expect("a pass");
        }
        assert_eq!(uris(&site, "test"), original.clone().map(|it| it.replace("demo.shop.svc", "demo.test.svc")));
        assert_eq!((&uris(&site, "shop"), site.count_of("MadeElsewhere")), (&original, 1));
    }
}

#[tokio::test]
async fn a_copy_that_the_cluster_accepts_gets_its_own_user() {
    let site = Site::with_application().await;
    copy(&site, "blue", "shop", false);
    site.follow().await;
    let uri = site.secret("blue", SECRET, "uri").expect("a URI");
    assert!(uri.starts_with("amqp://blue.app:") && uri.contains("@demo.shop.svc:"), "{uri}");
    site.assert_rests().await;
}
