//! Tests declarations: waiting, adoption, repair, and resources that cannot own their broker object.

use holdfast::controllers::topology::TopologyMetrics;
use http::Method;

use super::*;

#[tokio::test]
async fn objects_in_any_order_are_ready_after_one_pass_and_then_rest() {
    let site = Site::with_application().await;
    for (object, _) in application() {
        site.expect(object, "Ready Declared", "");
    }
    assert_eq!(site.api.warnings(), [""; 0]);
    site.assert_rests().await;
}

#[tokio::test]
async fn an_object_says_what_it_waits_for() {
    let table = [
        // what is left out, who waits, why
        ("Vhost shop/v", "Queue shop/q", "VhostMissing", "virtual host \"v\""),
        ("Queue shop/q", "Binding shop/x-q", "QueueMissing", "queue \"q\""),
        ("Exchange shop/x", "Binding shop/x-q", "ExchangeMissing", "exchange \"x\""),
        ("User shop/app", "Permission shop/app", "UserMissing", "User app"),
    ];
    let start = Site::new().await;
    for (absent, waiting, reason, part) in table {
        let site = start.restarted();
        let (late, others): (Vec<_>, Vec<_>) = application().into_iter().partition(|(object, _)| *object == absent);
        others.into_iter().for_each(|(object, spec)| site.apply(object, spec));
        site.follow().await;
        site.expect(waiting, &format!("Reconciling {reason}"), part);
        assert!(!site.has_finalizer(waiting));
        site.after(60).await;
        site.expect(waiting, &format!("Stalled {reason}"), part);
        site.assert_rests().await;
        late.into_iter().for_each(|(object, spec)| site.apply(object, spec));
        site.follow().await;
        site.expect(waiting, "Ready", "");
    }
}

#[tokio::test]
async fn objects_wait_for_a_cluster_that_does_not_serve() {
    type Change = fn(&mut Value);
    let table: [(Change, &str); 5] = [
        (|it| it["metadata"]["deletionTimestamp"] = json!("2027-01-15T08:00:00Z"), "Reconciling ClusterMissing"),
        (|it| it["spec"]["hibernate"] = json!(true), "Dormant Hibernated"),
        (|it| it["spec"]["paused"] = json!(true), "Dormant Paused"),
        (|it| it["status"] = json!({}), "Reconciling ClusterNotAvailable"),
        (
            |it| (it["spec"]["standby"], it["status"]) = (json!({ "store": { "url": "s3://dr/one" } }), json!({})),
            "Dormant Standby",
        ),
    ];
    let start = Site::new().await;
    for (change, state) in table {
        let site = start.restarted();
        let serving = site.api.get(CLUSTER).expect("the cluster");
        site.api.change(CLUSTER, change);
        site.apply("Queue shop/q", json!({ "name": "q" }));
        site.follow().await;
        site.expect("Queue shop/q", state, "shop/demo");
        assert!(site.broker_object("queues/%2F/q").is_null());
        site.api.put(CLUSTER, serving);
        site.follow().await;
        site.expect("Queue shop/q", "Ready", "");
    }
}

#[tokio::test]
async fn objects_stay_ready_during_a_short_outage() {
    let site = Site::with_application().await;
    BROKERS.iter().for_each(|pod| site.brokers.silence(pod));
    site.assert_rests().await;
    site.follow().await;
    site.expect("Queue shop/q", "Reconciling ClusterNotAvailable", "");
}

#[tokio::test]
async fn objects_of_other_operators_are_left_alone() {
    let mut site = Site::new().await;
    site.apply("Queue blue/q", json!({ "name": "q", "vhost": "b" }));
    site.set_spec("controllerName", json!("another"));
    site.assert_rests().await;
    site.reconciler =
        Reconciler::new(ClusterName { namespace: "shop".into(), name: "demo".into() }, Namespaces::listed("blue"));
    site.follow().await;
    site.expect("Queue blue/q", "Stalled NamespaceNotWatched", "only blue");
}

#[tokio::test]
async fn what_exists_is_adopted_without_a_change() {
    let site = Site::with_application().await;
    for (object, spec) in application() {
        site.api.remove(&path(object));
        site.apply(object, spec);
    }
    let calls = site.changes().1;
    site.follow().await;
    assert_eq!((site.changes().1, site.count_of("Adopted")), (calls, 12));
    application().iter().for_each(|(object, _)| site.expect(object, "Ready", ""));
}

#[tokio::test]
async fn what_is_changed_or_deleted_by_hand_is_repaired_by_the_next_pass() {
    let site = Site::with_application().await;
    let without_hashes = || {
        let mut broker_objects = site.brokers.broker_objects();
        let user = broker_objects.get_mut("users/shop.app").and_then(Value::as_object_mut).expect("the user");
        user.retain(|key, _| key != "password_hash");
        broker_objects
    };
    let before = without_hashes();
    site.set_broker_object("policies/v/p", "pattern", json!("other"));
    site.set_broker_object("users/holdfast-topology", "password_hash", json!("other"));
    site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.remove("queues/v/q")));
    site.follow().await;
    assert_eq!(without_hashes(), before);
    assert_eq!(site.api.take_writes(), [""; 0], "the objects stay Ready");
    let warnings = site.api.warnings();
    assert!(warnings.len() == 2 && warnings[0].contains("differed in pattern") && warnings[1].contains("was missing"));

    site.brokers.change_broker_objects(|broker_objects| broker_objects.retain(|path, _| path == "vhosts/%2F"));
    site.follow().await;
    assert_eq!((without_hashes(), site.count_of("Repaired")), (before, 2 + 11), "one Event repeats an earlier one");
    site.edit("Policy shop/p", "priority", json!(3));
    site.follow().await;
    assert_eq!((site.broker_object("policies/v/p")["priority"].as_i64(), site.count_of("Repaired")), (Some(3), 13));
}

#[tokio::test]
async fn a_queue_is_never_deleted_for_an_argument_that_cannot_change() {
    let site = Site::with_application().await;
    let before = site.broker_object("queues/v/q");
    site.edit("Queue shop/q", "arguments", json!({ "x-max-length": 1 }));
    site.follow().await;
    site.expect("Queue shop/q", "Stalled CannotChange", "x-max-length");
    site.assert_rests().await;

    // An object that could never adopt the queue does not delete it either.
    site.api.remove(&path("Queue shop/q"));
    site.apply("Queue shop/other", json!({ "name": "q", "vhost": "v", "durable": false, "deleteIfEmpty": false }));
    site.follow().await;
    site.expect("Queue shop/other", "Stalled CannotChange", "durable");
    site.delete("Queue shop/other");
    site.follow().await;
    assert_eq!(site.broker_object("queues/v/q"), before);
}

#[tokio::test]
async fn the_older_object_wins_and_hands_its_broker_object_on() {
    let site = Site::with_application().await;
    let rule = json!({ "name": "p", "vhost": "v", "pattern": "young", "definition": { "max-length": 1 } });
    for name in ["Policy shop/a", "Policy shop/b"] {
        site.apply(name, rule.clone());
    }
    site.follow().await;
    site.expect("Policy shop/a", "Stalled OlderObject", "Policy shop/p is older");
    site.assert_rests().await;
    site.delete("Policy shop/a");
    site.follow().await;
    assert_eq!(site.broker_object("policies/v/p")["pattern"], ".*");

    site.delete("Policy shop/p");
    site.follow().await;
    assert_eq!(
        (site.state("Policy shop/p"), site.broker_object("policies/v/p")["pattern"].take()),
        ("gone".into(), json!("young"))
    );
    site.expect("Policy shop/b", "Ready", "");
    assert!(!site.brokers.calls().iter().any(|call| call.starts_with("DELETE")));
}

#[tokio::test]
async fn a_refusal_concerns_only_its_object() {
    let start = Site::new().await;
    for (status, state) in [(400, "Stalled BrokerRefuses"), (503, "Reconciling BrokerRefuses")] {
        let site = start.restarted();
        site.brokers.refuse("PUT /api/policies/v/p", refusal(status, "the broker's words"));
        site.api.refuse(Method::PATCH, "/exchanges/x", 500, "etcd is slow", 1);
        application().into_iter().for_each(|(object, spec)| site.apply(object, spec));
        assert_eq!(site.follow().await, Duration::from_secs(5));
        site.expect("Policy shop/p", state, "the broker's words");
        site.expect("Queue shop/q", "Ready", "");
        assert!(site.broker_object("exchanges/v/x").is_null(), "nothing is declared without a finalizer");
        site.brokers.accept();
        site.follow().await;
        application().iter().for_each(|(object, _)| site.expect(object, "Ready", ""));
    }
}

#[tokio::test]
async fn what_a_released_broker_lacks_is_stalled_by_name() {
    let site = Site::new().await;
    site.set_features(&[]);
    site.brokers.refuse("GET /api/parameters/shovel", refusal(404, "Not Found"));
    application().into_iter().for_each(|(object, spec)| site.apply(object, spec));
    site.follow().await;
    for object in ["Shovel shop/move", "Federation shop/up", "SuperStream shop/s"] {
        site.expect(object, "Stalled BrokerTooOld", "demo-0-0");
    }
    site.expect("Binding shop/x-q", "Ready", "");
    site.brokers.refuse("GET /api/whoami", refusal(404, ""));
    site.follow().await;
    site.expect("Queue shop/q", "Stalled BrokerTooOld", "topology resources");
}

#[tokio::test]
async fn a_listing_that_fails_makes_only_its_own_objects_wait() {
    let site = Site::with_application().await;
    site.brokers.refuse("GET /api/policies", refusal(503, "busy"));
    site.apply("Queue shop/new", json!({ "name": "new" }));
    for state in ["Ready", "Ready", "Reconciling ClusterNotAvailable"] {
        site.follow().await;
        site.expect("Policy shop/p", state, "");
        site.expect("Queue shop/new", "Ready", "");
    }
    site.assert_rests().await;
    site.brokers.accept();
    site.follow().await;
    site.expect("Policy shop/p", "Ready", "");
}

#[tokio::test]
async fn an_object_that_was_refused_does_not_delete_the_queue_of_another() {
    let site = Site::with_application().await;
    site.brokers.refuse("PUT /api/queues/v/r as holdfast-topology", refusal(400, "invalid argument"));
    site.apply("Queue shop/r", json!({ "name": "r", "vhost": "v", "deleteIfEmpty": false }));
    site.follow().await;
    site.expect("Queue shop/r", "Stalled BrokerRefuses", "");
    let theirs = json!({ "name": "r", "vhost": "v", "durable": true, "arguments": {}, "messages": 1 });
    site.brokers
        .change_broker_objects(|broker_objects| drop(broker_objects.insert("queues/v/r".into(), theirs.clone())));
    site.follow().await;
    site.assert_rests().await;
    site.delete("Queue shop/r");
    site.follow().await;
    assert_eq!((site.state("Queue shop/r"), site.broker_object("queues/v/r")), ("gone".into(), theirs));
}

#[tokio::test]
async fn huge_arguments_stall_only_their_object_and_the_metric_counts_it() {
    let site = Site::new().await;
    site.apply("Queue shop/huge", json!({ "name": "q", "arguments": { "a": "x".repeat(17_000) } }));
    site.apply("Queue shop/q", json!({ "name": "q", "arguments": { "a": "x".repeat(16_000) } }));
    site.follow().await;
    site.expect("Queue shop/huge", "Stalled InvalidSpec", "arguments has more than 16 KiB");
    site.expect("Queue shop/q", "Ready", "");
    let objects = site.objects();
    site.ctx.telemetry.add(TopologyMetrics(Box::new(move || objects.clone())));
    let series = r#"holdfast_topology_objects_stalled{namespace="shop",kind="Queue",reason="InvalidSpec"} 1"#;
    assert!(site.ctx.telemetry.render().expect("metrics").contains(series));
}
