//! What GitOps tools do: renames in either order, corrections, and commits while the cluster does not serve.

use super::*;

#[tokio::test]
async fn a_rename_that_prunes_first_removes_nothing_that_routes_or_holds_messages() {
    let site = Site::with_application().await;
    let ends_at_once =
        |object: &str| ["User", "Permission", "Shovel", "Federation"].iter().any(|it| object.contains(it));
    application().iter().for_each(|(object, _)| site.delete(object));
    assert_eq!(site.after(1).await, Duration::from_secs(9));
    application().iter().for_each(|(object, _)| assert_eq!(site.exists(object), !ends_at_once(object), "{object}"));
    assert!(!site.has("users/shop.app") && !site.has("parameters/shovel/v/move"));

    let calls = site.changes().1;
    let renamed = || application().into_iter().filter(|(object, _)| !ends_at_once(object));
    renamed().for_each(|(object, spec)| site.apply(&format!("{object}2"), spec));
    site.follow().await;
    renamed().for_each(|(object, _)| site.expect(&format!("{object}2"), "Ready", ""));
    assert_eq!((site.objects().len(), site.changes().1), (renamed().count(), calls));
}

#[tokio::test]
async fn a_binding_is_removed_only_after_its_replacement_is_declared() {
    let site = Site::with_application().await;
    let mut wider = binding("x", "q", "wider");
    wider["vhost"] = json!("v");
    site.delete("Binding shop/x-q");
    site.apply("Binding shop/wider", wider);
    site.brokers.refuse("POST /api/bindings/v/e/x/q/q as holdfast-topology", refusal(503, "busy"));
    site.follow().await;
    assert!(site.has("bindings/v/e/x/q/q/k"));
    site.brokers.accept();
    let calls = site.changes().1;
    site.follow().await;
    let calls = &site.brokers.calls()[calls..];
    assert!(calls.len() == 2 && calls[0].starts_with("POST") && calls[1].starts_with("DELETE"), "{calls:?}");
}

#[tokio::test]
async fn twins_are_ready_and_the_broker_object_goes_with_the_last() {
    let start = Site::with_application().await;
    start.put_secret("shop", "login", &[("username", "anna"), ("password", "hers")]);
    let user = ("User shop/anna", json!({ "importCredentialsSecret": { "name": "login" } }));
    start.apply(user.0, user.1.clone());
    start.follow().await;
    let all = application().into_iter().filter(|(object, _)| *object != "User shop/app").chain([user]);
    for ((object, spec), is_reverted) in all.flat_map(|row| [(row.clone(), false), (row, true)]) {
        let (site, twin) = (start.restarted(), format!("{object}2"));
        site.apply(&twin, spec);
        site.follow().await;
        let [first, last] = if is_reverted { [&twin, object] } else { [object, &twin] };
        [first, last].iter().for_each(|it| site.expect(it, "Ready", ""));
        site.delete(first);
        site.after(1).await;
        assert!(!site.exists(first) && site.brokers.calls() == start.brokers.calls(), "{first}");
        site.delete(last);
        site.follow().await;
        assert!(site.brokers.broker_objects().len() < start.brokers.broker_objects().len(), "{last}");
    }
    start.put_secret("shop", "other", &[("username", "anna"), ("password", "other")]);
    start.apply("User shop/other", json!({ "importCredentialsSecret": { "name": "other" } }));
    start.follow().await;
    start.expect("User shop/other", "Stalled OlderObject", "User shop/anna");
    assert!(start.has_password("anna", "hers"));
}

#[tokio::test]
async fn objects_of_a_hibernated_cluster_are_pruned_at_once_and_deleted_when_it_wakes() {
    let site = Site::with_application().await;
    site.set_broker_object("queues/v/q", "messages", json!(1));
    site.set_spec("hibernate", json!(true));
    let pruned = ["User shop/app", "Queue shop/q", "Binding shop/x-q", "Exchange shop/x"];
    pruned.iter().for_each(|object| site.delete(object));
    site.apply("Exchange shop/renamed", json!({ "name": "x", "vhost": "v" }));
    site.after(1).await;
    assert!(!pruned.iter().any(|object| site.exists(object)));
    site.expect("Shovel shop/move", "Dormant Hibernated", "");
    site.assert_rests().await;

    let site = site.restarted();
    site.set_spec("hibernate", json!(false));
    site.after(86_400).await;
    let broker_objects = ["users/shop.app", "queues/v/q", "bindings/v/e/x/q/q/k", "exchanges/v/x"];
    assert_eq!(broker_objects.map(|path| site.has(path)), [false, true, false, true]);
    assert!(site.api.get(TOMBSTONES).is_none());
}

#[tokio::test]
async fn an_object_with_a_mistyped_cluster_stalls_and_records_none() {
    let mut site = Site::new().await;
    site.apply("Queue shop/q", json!({ "name": "q" }));
    site.reconciler =
        Reconciler::new(ClusterName { namespace: "shop".into(), name: "dmeo".into() }, Namespaces::default());
    for state in ["Reconciling ClusterMissing", "Stalled ClusterMissing"] {
        site.follow().await;
        site.expect("Queue shop/q", state, "dmeo");
    }
    assert!(site.status_of("Queue shop/q")["clusterUid"].is_null());
    let site = site.restarted();
    site.brokers.refuse("PUT /api/queues/%2F/q as holdfast-topology", refusal(503, "busy"));
    site.follow().await;
    assert!(site.status_of("Queue shop/q")["clusterUid"].is_string(), "it is recorded before the declaration");
}
