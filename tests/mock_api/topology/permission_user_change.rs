//! Permissions whose user changes.

use super::*;

const PERMISSION: &str = "Permission shop/app";

#[tokio::test]
async fn permissions_follow_their_reference_also_with_a_new_operator() {
    let start = Site::with_application().await;
    let objects = [PERMISSION, "TopicPermission shop/app"];
    for is_pruned_first in [true, false] {
        let site = start.restarted();
        if is_pruned_first {
            argo_cd::prune(&site, "User shop/app");
            site.after(1).await;
        }
        site.apply("User shop/new", json!({}));
        objects.iter().for_each(|object| site.edit(object, "userReference", json!({ "name": "new" })));
        site.after(1).await;
        objects.iter().for_each(|object| site.expect(object, "Ready", "shop.new"));
        let site = site.restarted();
        site.after(1).await;
        let granted = Vec::from_iter(site.brokers.broker_objects().into_keys().filter(|it| it.contains("/v/shop.")));
        assert_eq!(granted, ["permissions/v/shop.new", "topic-permissions/v/shop.new/x"]);
        assert!(site.api.get(TOMBSTONES).is_none());
        site.assert_rests().await;
    }
}

#[tokio::test]
async fn the_former_user_loses_what_a_deletion_would_take() {
    fn of(user: &str) -> Value {
        json!({ "user": user, "vhost": "/", "permissions": {} })
    }
    type Change = fn(&Site);
    let table: [(&str, Change, [bool; 2]); 6] = [
        // the new user, a further change, whether anna and bert have the permission
        ("bert", |_| (), [false, true]),
        ("missing", |_| (), [false, false]),
        ("holdfast-topology", |_| (), [false, false]),
        ("bert", |site| site.delete(PERMISSION), [false, false]),
        ("bert", |site| site.edit(PERMISSION, "deletionPolicy", json!("retain")), [true, true]),
        ("bert", |site| site.apply("Permission shop/heir", of("anna")), [true, true]),
    ];
    let (start, users) = (Site::new().await, ["anna", "bert"]);
    users.iter().for_each(|user| start.put_user(user, &[]));
    start.apply(PERMISSION, of("anna"));
    start.follow().await;
    for (row, (user, change, expected)) in table.into_iter().enumerate() {
        let site = start.restarted();
        site.edit(PERMISSION, "user", json!(user));
        change(&site);
        site.after(1).await;
        site.after(60).await;
        assert_eq!(users.map(|user| site.has(&format!("permissions/%2F/{user}"))), expected, "row {row}");
        site.assert_rests().await;
    }
}

#[tokio::test]
async fn a_former_user_with_a_permission_keeps_its_topic_permission() {
    let site = Site::with_application().await;
    site.apply("User shop/new", json!({}));
    site.edit("TopicPermission shop/app", "userReference", json!({ "name": "new" }));
    site.after(1).await;
    site.after(60).await;
    for broker_object in ["permissions/v/shop.app", "topic-permissions/v/shop.app/x", "topic-permissions/v/shop.new/x"]
    {
        assert!(site.has(broker_object), "{broker_object}");
    }
    assert!(site.api.get(TOMBSTONES).is_none());
}
