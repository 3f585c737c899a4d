//! The Kafka ACLs of permissions.

use super::*;

const PERMISSION: &str = "Permission shop/app";
const ACLS: &str = "holdfast/acls/v/shop.app";

fn of_topic(operations: &[&str]) -> Value {
    json!([{ "resource": { "type": "topic", "name": "orders" }, "operations": operations }])
}

async fn site_with(acls: Value) -> Site {
    let site = Site::with_application().await;
    site.set_machine_version(13);
    site.edit(PERMISSION, "acls", acls);
    site.follow().await;
    site.expect(PERMISSION, "Ready", "");
    site
}

fn rows(site: &Site) -> Vec<String> {
    let fields = ["resource_type", "pattern_type", "name", "operation"];
    let line = |row: &Value| fields.map(|field| row[field].as_str().expect("text")).join(" ");
    site.broker_object(ACLS)["acls"].as_array().into_iter().flatten().map(line).collect()
}

#[tokio::test]
async fn rules_become_managed_rows_and_are_repaired() {
    let site = site_with(json!([
        { "resource": { "type": "cluster" }, "operation": "IdempotentWrite" },
        { "resource": { "type": "group", "name": "app-", "patternType": "prefix" }, "operation": "Read", "host": "*" },
        { "resource": { "type": "topic", "name": "*" }, "operations": ["Write", "Read", "Read"], "type": "allow" },
    ]))
    .await;
    let expected = [
        "topic literal * Read",
        "topic literal * Write",
        "group prefix app- Read",
        "cluster literal kafka-cluster IdempotentWrite",
    ];
    assert_eq!(rows(&site), expected);
    for path in [ACLS, "users/shop.app", "users/holdfast-topology"] {
        assert_eq!(site.broker_object(path)["managed_by_operator"], true, "{path}");
    }
    site.assert_rests().await;
    site.set_broker_object(ACLS, "acls", json!([]));
    site.follow().await;
    assert_eq!(rows(&site), expected);
}

#[tokio::test]
async fn an_old_broker_stalls_acls_by_name() {
    let site = Site::with_application().await;
    site.set_machine_version(12);
    site.edit(PERMISSION, "acls", of_topic(&["Read"]));
    site.follow().await;
    site.expect(PERMISSION, "Stalled BrokerTooOld", "acls");
}

#[tokio::test]
async fn a_rejected_rule_changes_neither_acls_nor_patterns() {
    let site = site_with(of_topic(&["Read"])).await;
    site.edit(PERMISSION, "permissions", json!({ "write": ".*" }));
    for (field, value, says) in [
        ("type", json!("deny"), "not enforced"),
        ("host", json!("10.0.0.1"), "not enforced"),
        ("resource", json!({ "type": "cluster" }), "administrator"),
        ("resource", json!({ "type": "group", "name": "ü".repeat(128) }), "255 bytes"),
    ] {
        let mut acls = of_topic(&["All"]);
        acls[0][field] = value;
        site.edit(PERMISSION, "acls", acls);
        site.follow().await;
        site.expect(PERMISSION, "Stalled InvalidSpec: acls[0]", says);
        assert_eq!(rows(&site), ["topic literal orders Read"]);
        assert_eq!(site.broker_object("permissions/v/shop.app")["write"], "");
    }
}

#[tokio::test]
async fn only_managed_acls_go_with_their_field_or_object() {
    let start = site_with(of_topic(&["Read"])).await;
    for (is_managed, is_deleted) in [(true, false), (true, true), (false, false), (false, true)] {
        let site = start.restarted();
        site.set_broker_object(ACLS, "managed_by_operator", json!(is_managed));
        site.edit(PERMISSION, "acls", Value::Null);
        if is_deleted {
            site.delete(PERMISSION);
        }
        site.follow().await;
        assert_eq!((site.has(ACLS), site.exists(PERMISSION)), (!is_managed, !is_deleted));
    }
}

#[tokio::test]
async fn acls_shrink_but_do_not_grow_while_a_restriction_is_missing() {
    let site = site_with(of_topic(&["Read", "Write"])).await;
    site.edit("TopicPermission shop/app", "permissions", json!({ "exchange": "x", "read": "(" }));
    for (operation, state) in [("Read", "Ready"), ("All", "Stalled RestrictionNotInEffect")] {
        site.edit(PERMISSION, "acls", of_topic(&[operation]));
        site.follow().await;
        site.expect(PERMISSION, state, "");
        assert_eq!(rows(&site), ["topic literal orders Read"]);
    }
}

#[tokio::test]
async fn a_team_cannot_take_a_name_that_has_acls_in_another_virtual_host() {
    let site = Site::new().await;
    site.set_machine_version(13);
    for (user, vhost, state) in [("anna", "g", "Stalled NotAllowed"), ("bert", "b", "Ready")] {
        let (set, object) = (format!("holdfast/acls/{vhost}/{user}"), format!("User blue/{user}"));
        site.set_broker_object(&set, "vhost", json!(vhost));
        site.set_broker_object(&set, "user", json!(user));
        site.put_secret("blue", user, &[("username", user), ("password", "p")]);
        site.apply(&object, json!({ "importCredentialsSecret": { "name": user } }));
        site.follow().await;
        site.expect(&object, state, user);
    }
}
