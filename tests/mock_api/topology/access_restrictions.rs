//! A restriction that cannot be applied never leaves more access.

use super::*;

const PERMISSION: &str = "Permission shop/app";
const TOPICS: &str = "TopicPermission shop/app";
const GRANTED: &str = "permissions/v/shop.app";
const RESTRICTED: &str = "topic-permissions/v/shop.app/x";

fn invalid_patterns() -> Value {
    json!({ "exchange": "x", "read": "(" })
}

#[tokio::test]
async fn a_permission_waits_for_its_topic_permissions_and_limits() {
    type Change = fn(&Site);
    let of_team: Change = |site| {
        let team = json!({ "name": "blue", "vhosts": ["v"], "limits": { "storedBytes": "1k" } });
        site.set_spec("topology", json!({ "namespaces": [team] }));
        site.delete("Vhost shop/v");
    };
    let table: [(Change, &str, &str); 5] = [
        (|site| site.brokers.refuse("PUT /api/topic-permissions/v/shop.app", refusal(400, "no")), "Stalled", TOPICS),
        (|site| site.brokers.refuse("PUT /api/topic-permissions/v/shop.app", refusal(503, "")), "Reconciling", TOPICS),
        (|site| site.brokers.refuse("PUT /api/parameters/vhost-limits/v/limits", refusal(400, "")), "Stalled", "Vhost"),
        (|site| site.edit("User shop/app", "limits", json!({ "publishMessagesPerSecond": 1 })), "Stalled", "User"),
        (of_team, "Stalled", "spec.topology"),
    ];
    let start = Site::new().await;
    start.apply("User shop/app", json!({}));
    start.follow().await;
    start.set_broker_object("vhosts/v", "name", json!("v"));
    application().into_iter().filter(|(it, _)| !start.exists(it)).for_each(|(it, spec)| start.apply(it, spec));
    start.put_user("anna", &[]);
    start.apply("Permission shop/unrelated", json!({ "user": "anna", "vhost": "/", "permissions": {} }));
    for (change, state, cause) in table {
        let site = start.restarted();
        change(&site);
        site.follow().await;
        assert!(!site.has(GRANTED), "{cause}");
        site.expect(PERMISSION, &format!("{state} RestrictionNotInEffect"), cause);
        site.expect("Permission shop/unrelated", "Ready", "");
        site.brokers.accept();
        site.set_machine_version(11);
        site.follow().await;
        site.expect(PERMISSION, "Ready", "");
    }
}

#[tokio::test]
async fn a_rejected_change_keeps_the_former_restriction_and_holds_up_no_revocation() {
    let site = Site::with_application().await;
    site.set_broker_object(RESTRICTED, "read", json!("^former"));
    site.edit(TOPICS, "permissions", invalid_patterns());
    for (wanted, in_effect) in [("^a", "^a"), ("^a|^b", "^a"), ("", "")] {
        site.edit(PERMISSION, "permissions", json!({ "read": wanted }));
        site.follow().await;
        assert_eq!([GRANTED, RESTRICTED].map(|it| site.broker_object(it)["read"].take()), [in_effect, "^former"]);
    }
}

#[tokio::test]
async fn a_rejected_topic_permission_that_comes_after_the_permission_denies_all_until_it_goes() {
    let site = Site::with_application().await;
    site.delete(TOPICS);
    site.follow().await;
    site.apply(TOPICS, json!({ "user": "shop.app", "vhost": "v", "permissions": invalid_patterns() }));
    for _ in 0..2 {
        site.follow().await;
        assert_eq!(["read", "write"].map(|it| site.broker_object(RESTRICTED)[it].take()), [r"[^\s\S]"; 2]);
        site.expect(TOPICS, "Stalled BrokerRefuses", "all routing keys are denied");
    }
    site.delete(TOPICS);
    site.follow().await;
    assert!(site.has(GRANTED) && !site.has(RESTRICTED));
}

#[tokio::test]
async fn a_permission_does_not_follow_a_renamed_user_without_its_topic_permission() {
    let site = Site::with_application().await;
    site.delete("User shop/app");
    site.apply("User shop/new", json!({}));
    for (object, is_granted) in [(PERMISSION, false), (TOPICS, true)] {
        site.edit(object, "userReference", json!({ "name": "new" }));
        site.follow().await;
        site.follow().await;
        assert_eq!(site.has("permissions/v/shop.new"), is_granted);
    }
}

#[tokio::test]
async fn a_team_cannot_hold_up_the_permissions_of_others() {
    let site = Site::new().await;
    site.apply("Vhost blue/v", json!({ "name": "v", "limits": { "queues": 1 } }));
    site.apply("Vhost shop/b", json!({ "name": "b" }));
    site.apply(
        "TopicPermission blue/x",
        json!({ "user": "shop.app", "vhost": "b", "permissions": invalid_patterns() }),
    );
    site.apply("Permission shop/b", json!({ "user": "shop.app", "vhost": "b", "permissions": {} }));
    application().into_iter().for_each(|(object, spec)| site.apply(object, spec));
    site.follow().await;
    [PERMISSION, "Permission shop/b"].iter().for_each(|object| site.expect(object, "Ready", ""));
    assert!(!site.has("topic-permissions/b/shop.app/x"));
}

#[tokio::test]
async fn a_topic_permission_outlasts_the_access_that_is_deleted_with_it() {
    let start = Site::with_application().await;
    for (object, broker_object) in [(PERMISSION, GRANTED), ("User shop/app", "users/shop.app")] {
        let site = start.restarted();
        site.brokers.refuse(&format!("DELETE /api/{broker_object}"), refusal(503, "busy"));
        [TOPICS, object].iter().for_each(|it| site.delete(it));
        site.follow().await;
        assert!(site.has(RESTRICTED), "{object}");
        site.expect(TOPICS, "Reconciling Deleting", object);
        site.brokers.accept();
        site.follow().await;
        assert!(!site.has(RESTRICTED) && !site.exists(TOPICS), "{object}");
    }
}
