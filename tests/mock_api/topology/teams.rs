//! Objects of other namespaces than the cluster's.

use super::*;

fn permission(user: &str, vhost: &str) -> Value {
    json!({ "user": user, "vhost": vhost, "permissions": { "read": ".*" } })
}

fn rule(vhost: &str) -> Value {
    json!({ "name": "p", "vhost": vhost, "pattern": ".*", "definition": { "max-length": 5 } })
}

/// Each team has its virtual host and a user. `root` is an administrator's.
async fn teams() -> Site {
    let site = Site::new().await;
    site.put_user("root", &["administrator"]);
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    site.apply("Vhost shop/g", json!({ "name": "g" }));
    site.apply("User blue/app", json!({ "tags": ["management"] }));
    site.apply("User green/app", json!({}));
    site.apply("Permission blue/app", permission("blue.app", "b"));
    site.apply("Queue blue/q", json!({ "name": "q", "vhost": "b" }));
    site.apply("Shovel blue/move", json!({ "name": "move", "vhost": "b", "uriSecret": { "name": "uris" } }));
    site.apply("OperatorPolicy shop/p", rule("b"));
    site.follow().await;
    site
}

#[tokio::test]
async fn a_team_acts_as_a_policymaker_of_its_virtual_hosts_for_as_long_as_it_has_them() {
    let site = teams().await;
    for object in ["Vhost blue/b", "User blue/app", "Permission blue/app", "Queue blue/q", "Shovel blue/move"] {
        site.expect(object, "Ready", "");
    }
    assert!(site.secret("blue", "app-user-credentials", "uri").is_some_and(|uri| uri.ends_with("/b")));
    let as_team = "PUT /api/parameters/shovel/b/move as holdfast-topology-blue";
    assert!(site.brokers.calls().iter().any(|call| call.starts_with(as_team)));
    assert_eq!(site.broker_object("users/holdfast-topology-blue")["tags"], json!(["policymaker", "holdfast-operator"]));
    let its = || {
        Vec::from_iter(site.brokers.broker_objects().into_keys().filter(|it| it.ends_with("/holdfast-topology-blue")))
    };
    assert_eq!(its(), ["permissions/b/holdfast-topology-blue", "users/holdfast-topology-blue"]);
    site.assert_rests().await;

    site.set_spec("topology", json!({ "namespaces": [{ "name": "blue", "vhosts": ["g"] }] }));
    site.follow().await;
    assert_eq!(its(), ["permissions/g/holdfast-topology-blue", "users/holdfast-topology-blue"]);
    site.expect("Queue blue/q", "Stalled NotAllowed", "\"b\"");
    site.set_spec("topology", json!({ "namespaces": [] }));
    site.delete("Queue blue/q");
    site.follow().await;
    assert!(its().is_empty() && site.state("Queue blue/q") == "gone" && !site.broker_object("queues/b/q").is_null());
}

#[tokio::test]
async fn a_team_changes_and_deletes_nothing_of_others() {
    let start = teams().await;
    for name in ["root", "green.app", "green.new", "shop.new", "holdfast", "holdfast-topology-green"] {
        start.put_secret("blue", name, &[("username", name), ("password", "mine")]);
    }
    let import = |name: &str| json!({ "importCredentialsSecret": { "name": name } });
    let topics = json!({ "user": "green.app", "vhost": "b", "permissions": { "exchange": "x" } });
    let table = [
        // the object, its spec, the user in its status, why it is refused
        ("Queue red/x", json!({ "name": "x", "vhost": "b" }), "", "does not list namespace red"),
        ("User red/x", json!({}), "red.x", "does not list namespace red"),
        ("Queue blue/x", json!({ "name": "x" }), "", "\"/\""),
        ("Vhost blue/x", json!({ "name": "g" }), "", "\"g\""),
        ("Policy blue/x", rule("g"), "", "\"g\""),
        ("OperatorPolicy blue/x", rule("b"), "", "OperatorPolicy"),
        ("User blue/x", json!({ "tags": ["monitoring"] }), "blue.x", "monitoring"),
        ("User blue/x", import("root"), "root", "does not belong to this namespace"),
        ("User blue/x", import("green.app"), "green.app", "does not belong to this namespace"),
        ("User blue/x", import("green.new"), "green.new", "reserved for namespace green"),
        ("User blue/x", import("shop.new"), "shop.new", "reserved for namespace shop"),
        ("User blue/x", import("holdfast"), "holdfast", "default user"),
        ("User blue/x", import("holdfast-topology-green"), "holdfast-topology-green", "operator's own"),
        ("Permission blue/x", permission("blue.app", "g"), "blue.app", "\"g\""),
        ("Permission blue/x", permission("green.app", "b"), "green.app", "does not belong to this namespace"),
        ("Permission blue/x", permission("root", "b"), "root", "does not belong to this namespace"),
        ("Permission blue/x", permission("holdfast-topology-blue", "b"), "", "operator's own"),
        ("TopicPermission blue/x", topics, "green.app", "does not belong to this namespace"),
    ];
    for (object, spec, user, why) in table {
        let site = start.restarted();
        site.apply(object, spec);
        // Being the oldest gives no right.
        site.api.change(&path(object), |it| it["metadata"]["creationTimestamp"] = json!("2020-01-01T00:00:00Z"));
        site.follow().await;
        site.expect(object, "Stalled NotAllowed", why);
        site.expect("OperatorPolicy shop/p", "Ready", "");
        site.expect("User green/app", "Ready", "");
        // Nor do a finalizer and a status that were copied from elsewhere.
        let uid = site.mqc().metadata.uid;
        site.api.change(&path(object), |it| {
            it["metadata"]["finalizers"] = json!(["holdfast.dev/topology"]);
            (it["status"]["clusterUid"], it["status"]["username"]) = (json!(uid), json!(user));
        });
        site.delete(object);
        site.follow().await;
        assert_eq!((site.state(object), site.brokers.calls()), ("gone".into(), start.brokers.calls()), "{why}");
        assert!(!site.api.take_writes().iter().any(|write| write.contains("/secrets")));
    }
}

#[tokio::test]
async fn a_permission_that_waits_for_a_name_does_not_get_the_user_of_another() {
    let site = teams().await;
    site.apply("Permission blue/early", permission("shop.late", "b"));
    site.follow().await;
    site.expect("Permission blue/early", "Reconciling UserMissing", "shop.late");
    site.apply("User shop/late", json!({}));
    site.follow().await;
    site.expect("Permission blue/early", "Stalled NotAllowed", "");
    assert!(site.broker_object("permissions/b/shop.late").is_null());
}

#[tokio::test]
async fn a_name_that_a_team_took_first_gets_no_permissions_that_were_meant_for_another() {
    let site = teams().await;
    for (namespace, password) in [("blue", "mine"), ("shop", "theirs")] {
        site.put_secret(namespace, "login", &[("username", "billing"), ("password", password)]);
        site.apply(&format!("User {namespace}/billing"), json!({ "importCredentialsSecret": { "name": "login" } }));
    }
    let by_reference = json!({ "userReference": { "name": "billing" }, "vhost": "/", "permissions": {} });
    let table = [
        ("Permission shop/a", by_reference, "Reconciling UserMissing"),
        ("Permission shop/b", permission("billing", "/"), "Stalled NotAllowed"),
        ("Permission shop/c", permission("billing", "b"), "Ready"),
        ("Permission shop/d", permission("blue.app", "/"), "Ready"),
    ];
    table.iter().for_each(|(object, spec, _)| site.apply(object, spec.clone()));
    for state in ["Stalled OlderObject", "Stalled NotAllowed"] {
        site.follow().await;
        site.expect("User shop/billing", state, "blue");
        table.iter().for_each(|(object, _, state)| site.expect(object, state, ""));
    }
    assert!(site.broker_object("permissions/%2F/billing").is_null());
}

#[tokio::test]
async fn a_team_cannot_get_rid_of_the_limits_of_its_virtual_host() {
    let start = teams().await;
    let site = start.restarted();
    site.apply("Vhost shop/b", json!({ "name": "b", "limits": { "queues": 3 } }));
    site.follow().await;
    site.expect("Vhost blue/b", "Stalled OlderObject", "Vhost shop/b is in the cluster's namespace");
    assert_eq!(site.broker_object("vhost-limits/b")["value"]["max-queues"], 3);

    for is_limited in [true, false] {
        let site = start.restarted();
        if !is_limited {
            site.delete("OperatorPolicy shop/p");
        }
        site.delete("Vhost blue/b");
        site.follow().await;
        assert_eq!(
            (site.state("Vhost blue/b"), !site.broker_object("vhosts/b").is_null()),
            ("gone".into(), is_limited)
        );
    }
}

#[tokio::test]
async fn a_teams_user_is_repaired_unless_it_has_got_more_than_the_team_has() {
    let site = teams().await;
    site.put_user("blue.app", &["administrator"]);
    site.follow().await;
    assert_eq!(site.broker_object("users/blue.app")["tags"], json!(["management", "namespace:blue"]));
    site.expect("Permission blue/app", "Ready", "");

    site.put_user("blue.app", &[]);
    site.set_broker_object("permissions/g/blue.app", "user", json!("blue.app"));
    site.set_broker_object("permissions/g/blue.app", "vhost", json!("g"));
    site.follow().await;
    site.expect("User blue/app", "Stalled NotAllowed", "the tag namespace:blue");
    assert_eq!(site.broker_object("users/blue.app")["password_hash"], "theirs");
}

#[tokio::test]
async fn a_teams_virtual_host_stays_for_objects_of_others_and_the_cluster_gets_an_event() {
    let start = teams().await;
    start.delete("OperatorPolicy shop/p");
    start.edit("Vhost blue/b", "deleteIfEmpty", json!(false));
    for (other, stays) in [("Queue shop/audit", true), ("Queue green/not-allowed", false)] {
        let site = start.restarted();
        site.apply(other, json!({ "name": "audit", "vhost": "b" }));
        site.delete("Vhost blue/b");
        site.follow().await;
        assert_eq!((site.exists("Vhost blue/b"), site.has("vhosts/b")), (false, stays));
        assert_eq!(site.api.warnings().iter().any(|it| it.starts_with("Vhost blue/b was deleted, but")), stays);
    }
}

#[tokio::test]
async fn the_clusters_namespace_wins_but_not_by_an_upgrade_alone() {
    let start = teams().await;
    start.apply("Policy blue/p", rule("b"));
    start.follow().await;
    let table = [
        ("Policy blue/p", rule("b")),
        ("Permission blue/app", permission("blue.app", "b")),
        ("Queue blue/q", json!({ "name": "q", "vhost": "b" })),
    ];
    for ((teams, spec), had_lost) in table.into_iter().flat_map(|row| [(row.clone(), false), (row, true)]) {
        let (site, own) = (start.restarted(), teams.replace("blue", "shop"));
        site.apply(&own, spec);
        if had_lost {
            let message = format!("{teams} is older, and also describes it: delete one of the two");
            let conditions = [("Ready", "False"), ("Stalled", "True")].map(|(type_, status)| {
                json!({
                    "type": type_, "status": status, "reason": "OlderObject", "message": message,
                    "lastTransitionTime": site.now(),
                })
            });
            site.api
                .change(&path(&own), |it| it["status"] = json!({ "observedGeneration": 1, "conditions": conditions }));
            for is_paused in [true, false] {
                site.set_spec("paused", json!(is_paused));
                site.follow().await;
            }
            site.expect(&own, "Stalled OlderObject", "change this spec");
            site.edit(&own, "deletionPolicy", json!("retain"));
        }
        site.follow().await;
        site.expect(&own, "Ready", "");
        site.expect(teams, "Stalled OlderObject", "is in the cluster's namespace");
    }
}

#[tokio::test]
async fn an_option_holds_teams_to_user_names_with_their_namespace() {
    let site = Site::new().await;
    site.set_spec(
        "topology",
        json!({ "prefixedUserNames": true, "namespaces": [{ "name": "blue", "vhosts": ["b"] }] }),
    );
    let table =
        [("blue", "monitoring", false), ("blue", "blue-x.a", false), ("blue", "blue.a", true), ("shop", "any", true)];
    for (namespace, name, is_allowed) in table {
        let object = format!("User {namespace}/{name}");
        site.put_secret(namespace, name, &[("username", name)]);
        site.apply(&object, json!({ "importCredentialsSecret": { "name": name } }));
        site.follow().await;
        site.expect(&object, if is_allowed { "Ready" } else { "Stalled NotAllowed" }, name);
    }
}
