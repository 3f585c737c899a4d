//! Deletions, and the finalizer.

use super::*;

const QUEUE: &str = "queues/v/q";

#[tokio::test]
async fn deleting_the_objects_deletes_their_broker_objects_unless_they_retain_them() {
    let start = Site::with_application().await;
    for policy in ["delete", "retain"] {
        let site = start.restarted();
        site.api.remove(&format!("{SECRETS}uris"));
        for (object, _) in application() {
            site.edit(object, "deletionPolicy", json!(policy));
            site.delete(object);
        }
        site.follow().await;
        assert!(site.objects().is_empty());
        site.follow().await;
        let deletions = site.brokers.calls().iter().filter(|call| call.starts_with("DELETE")).count();
        let left: Vec<String> = site.brokers.broker_objects().into_keys().collect();
        match policy {
            "delete" => {
                assert_eq!((left, deletions), (vec!["users/holdfast-topology".into(), "vhosts/%2F".into()], 14))
            }
            _ => {
                assert!(
                    left.len() + 1 == start.brokers.broker_objects().len(),
                    "only the operator's permission goes: {left:?}"
                )
            }
        }
    }
}

#[tokio::test]
async fn what_holds_messages_stays_unless_the_object_says_so() {
    let table = [("Queue shop/q", QUEUE), ("Vhost shop/v", QUEUE), ("SuperStream shop/s", "queues/v/s-eu")];
    let start = Site::with_application().await;
    for ((object, queue), if_empty) in table.into_iter().flat_map(|row| [(row, true), (row, false)]) {
        let site = start.restarted();
        site.set_broker_object(queue, "messages", json!(7));
        if !if_empty {
            site.edit(object, "deleteIfEmpty", json!(false));
        }
        site.delete(object);
        site.follow().await;
        assert_eq!(site.state(object), "gone");
        assert_eq!(site.broker_object(queue)["messages"] == 7, if_empty, "{object}");
        assert_eq!(site.api.warnings().iter().any(|note| note.contains("holds messages")), if_empty, "{object}");
    }
}

#[tokio::test]
async fn messages_that_were_not_counted_are_not_deleted() {
    let uncertainties: [fn(&Site); 4] = [
        |site| site.brokers.publish_after_count(QUEUE),
        |site| site.set_broker_object(QUEUE, "messages", Value::Null),
        |site| site.set_broker_object(QUEUE, "stale_since_ms", json!(1)),
        |site| BROKERS.iter().for_each(|pod| site.brokers.silence(pod)),
    ];
    let start = Site::with_application().await;
    for (object, uncertainty) in
        uncertainties.into_iter().flat_map(|uncertainty| [("Queue shop/q", uncertainty), ("Vhost shop/v", uncertainty)])
    {
        let site = start.restarted();
        uncertainty(&site);
        site.delete(object);
        site.follow().await;
        site.expect(object, "Reconciling", "deletionPolicy to retain");
        site.edit(object, "deletionPolicy", json!("retain"));
        site.follow().await;
        assert!(site.state(object) == "gone" && !site.broker_object(QUEUE).is_null(), "{object}");
    }
}

#[tokio::test]
async fn an_object_that_has_changed_since_the_watch_showed_it_deletes_nothing() {
    let site = Site::with_application().await;
    site.delete("Queue shop/q");
    let stale = site.objects();
    site.edit("Queue shop/q", "deletionPolicy", json!("retain"));
    assert!(site.follow_with(&stale).await.expect("a pass") < Duration::from_secs(1));
    site.follow().await;
    assert!(site.state("Queue shop/q") == "gone" && !site.broker_object(QUEUE).is_null());
}

#[tokio::test]
async fn a_broker_that_does_not_answer_keeps_the_finalizer() {
    let site = Site::with_application().await;
    let silence = AdminError::NoAnswer { member: "demo-0-0".into(), why: "nothing".into() };
    site.brokers.refuse("DELETE /api/users/shop.app", silence);
    site.delete("User shop/app");
    site.apply("Queue shop/new", json!({ "name": "new" }));
    site.follow().await;
    site.expect("User shop/app", "Reconciling ClusterNotAvailable", "does not respond");
    site.expect("Queue shop/new", "Ready", "");
}

#[tokio::test]
async fn nothing_is_deleted_in_a_cluster_that_is_gone_or_was_replaced() {
    let table: [fn(&Site); 3] = [
        |site| site.api.remove(CLUSTER),
        |site| site.api.change(CLUSTER, |it| it["metadata"]["deletionTimestamp"] = json!("2027-01-15T08:00:00Z")),
        |site| {
            site.api.change(CLUSTER, |it| it["metadata"]["uid"] = json!("successor"));
            for secret in site.api.below(&format!("{SECRETS}demo-")) {
                site.api.change(&secret, |it| it["metadata"]["ownerReferences"] = json!([]));
            }
        },
    ];
    let start = Site::with_application().await;
    for (row, change) in table.into_iter().enumerate() {
        let site = start.restarted();
        site.edit("Queue shop/q", "deleteIfEmpty", json!(false));
        site.delete("Queue shop/q");
        change(&site);
        site.follow().await;
        assert!(site.state("Queue shop/q") == "gone" && !site.broker_object(QUEUE).is_null(), "row {row}");
        let is_replaced = row == 2;
        site.expect("Exchange shop/x", if is_replaced { "Ready" } else { "Reconciling ClusterMissing" }, "");
        assert_eq!(site.has_finalizer("Exchange shop/x"), is_replaced);
    }
}

#[tokio::test]
async fn the_finalizers_of_others_stay() {
    let site = Site::with_application().await;
    let all = json!(["example.com/theirs", "holdfast.dev/topology"]);
    site.api.change(&path("Queue shop/q"), |it| it["metadata"]["finalizers"] = all);
    site.delete("Queue shop/q");
    site.follow().await;
    let object = site.api.get(&path("Queue shop/q")).expect("the object");
    assert!(object["metadata"]["finalizers"] == json!(["example.com/theirs"]) && site.broker_object(QUEUE).is_null());
    site.follow().await;
    site.after(60).await;
    site.expect("Binding shop/x-q", "Stalled QueueMissing", "");
    site.assert_rests().await;
}

#[tokio::test]
async fn queues_are_closed_for_the_last_count_and_then_deleted_or_reopened() {
    let table = [("Queue shop/q", QUEUE), ("Vhost shop/v", "queues/v/s-eu"), ("SuperStream shop/s", "queues/v/s-eu")];
    let start = Site::with_application().await;
    start.set_machine_version(10);
    for ((object, queue), is_late) in table.into_iter().flat_map(|row| [(row, true), (row, false)]) {
        let site = start.restarted();
        if is_late {
            site.brokers.publish_after_count(queue);
        }
        site.delete(object);
        site.follow().await;
        assert_eq!(
            (site.exists(object), site.has(queue), site.has("closed-queues/v")),
            (false, is_late, false),
            "{object}"
        );
    }
}

#[tokio::test]
async fn an_object_that_was_never_accepted_deletes_nothing() {
    let start = Site::with_application().await;
    for was_accepted in [true, false] {
        let site = start.restarted();
        if !was_accepted {
            site.api.remove(&path("Policy shop/p"));
            site.apply("Policy shop/p", json!({ "name": "p", "vhost": "v", "pattern": "", "definition": {} }));
        }
        site.edit("Policy shop/p", "pattern", json!("("));
        site.brokers.refuse("PUT /api/policies/v/p", refusal(400, "invalid pattern"));
        site.follow().await;
        site.follow().await;
        site.delete("Policy shop/p");
        site.follow().await;
        assert_eq!((site.exists("Policy shop/p"), site.has("policies/v/p")), (false, !was_accepted));
    }
}

#[tokio::test]
async fn after_a_failback_objects_adopt_again_and_earlier_deletions_delete_nothing() {
    let site = Site::new().await;
    let queues = ["before", "during", "after"];
    queues.iter().for_each(|name| site.apply(&format!("Queue shop/{name}"), json!({ "name": name, "durable": true })));
    site.follow().await;
    let left = || site.brokers.broker_objects().keys().filter(|path| path.starts_with("queues/")).count();
    let mut primary = site.api.get(CLUSTER).expect("the cluster");
    site.api.change(CLUSTER, |it| it["status"]["conditions"][1]["reason"] = json!("Superseded"));
    site.delete("Queue shop/before");
    site.follow().await;
    assert!(site.api.get(TOMBSTONES).is_some());

    primary["status"]["earlierArchives"] = json!([{ "url": "s3://a/b", "clusterID": "a", "fencingRecord": "1-1" }]);
    site.api.put(CLUSTER, primary.clone());
    site.api.change(CLUSTER, |it| it["status"]["conditions"][1]["reason"] = json!("Standby"));
    site.delete("Queue shop/during");
    site.follow().await;
    site.api.put(CLUSTER, primary);
    for _ in 0..3 {
        site.follow().await;
    }
    site.expect("Queue shop/after", "Ready", "");
    assert_eq!((left(), site.api.get(TOMBSTONES)), (3, None));
    site.delete("Queue shop/after");
    for _ in 0..3 {
        site.follow().await;
    }
    assert_eq!(left(), 2);
}
