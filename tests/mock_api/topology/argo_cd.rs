//! Argo CD prunes before it applies, and waits for finalizers and for objects in progress without a time limit.

use super::*;

const BINDING: &str = "Binding shop/x-q";
const BOUND: &str = "bindings/v/e/x/q/q/k";

pub fn prune(site: &Site, object: &str) {
    site.api
        .change(&path(object), |it| it["metadata"]["annotations"] = json!({ "argocd.argoproj.io/tracking-id": "a" }));
    site.delete(object);
}

#[tokio::test]
async fn routes_outlast_a_slow_sync_but_users_do_not() {
    let start = Site::with_application().await;
    application().iter().for_each(|(object, _)| prune(&start, object));
    start.after(1).await;
    assert!(!start.has("users/shop.app") && !start.has("parameters/shovel/v/move"));
    let calls = start.changes().1;
    start.after(9).await;
    assert!(start.objects().is_empty(), "no finalizer holds up the next wave");
    start.assert_rests().await;
    assert_eq!(start.after(49).await, Duration::from_secs(1));

    for is_renamed in [true, false] {
        let site = start.restarted();
        for (object, spec) in application().into_iter().filter(|_| is_renamed) {
            site.apply(&format!("{object}2"), spec);
        }
        site.follow().await;
        assert_eq!([BOUND, "vhosts/v"].map(|path| site.has(path)), [is_renamed; 2]);
        assert_eq!(site.brokers.calls()[calls..].iter().any(|call| call.starts_with("DELETE")), !is_renamed);
        assert!(site.api.get(TOMBSTONES).is_none());
    }
}

#[tokio::test]
async fn a_pruned_topic_permission_restricts_until_its_successor_comes() {
    let start = Site::with_application().await;
    let (object, spec) = application().into_iter().find(|(it, _)| it.starts_with("TopicPermission")).expect("one");
    let is_lifted = |site: &Site| {
        site.brokers.calls().iter().any(|it| it.starts_with("DELETE") && it.contains("topic-permissions"))
    };
    prune(&start, object);
    for seconds in [1, 9, 100] {
        start.after(seconds).await;
        assert!(!is_lifted(&start));
    }
    for is_renamed in [true, false] {
        let site = start.restarted();
        if is_renamed {
            site.apply(&format!("{object}2"), spec.clone());
        }
        site.after(1).await;
        site.after(10).await;
        site.follow().await;
        assert_eq!(is_lifted(&site), !is_renamed);
        assert!(site.api.get(TOMBSTONES).is_none());
    }
}

#[tokio::test]
async fn the_grace_follows_the_tool_and_the_setting() {
    let start = Site::with_application().await;
    let table = [
        ("labels", json!({ "app.kubernetes.io/instance": "a" }), Some(600), 10),
        ("labels", json!({ "argocd.argoproj.io/instance": "a" }), None, 120),
        ("managedFields", json!([{ "manager": "argocd-controller" }]), Some(600), 600),
        ("annotations", json!({ "argocd.argoproj.io/tracking-id": "a" }), Some(10), 10),
    ];
    for (field, mark, setting, seconds) in table {
        let site = start.restarted();
        site.set_spec("topology", json!({ "argoCDGraceSeconds": setting }));
        site.api.change(&path(BINDING), |it| it["metadata"][field] = mark.clone());
        site.delete(BINDING);
        site.after(seconds - 1).await;
        assert!(site.has(BOUND), "{mark}");
        site.after(10).await;
        assert!(!site.has(BOUND), "{mark}");
    }
}

#[tokio::test]
async fn each_missing_reference_stalls_after_a_minute_and_still_heals() {
    let site = Site::new().await;
    let permissions = |field: &str, user: Value| json!({ "vhost": "/", field: user, "permissions": {} });
    let table = [
        ("Queue shop/a", json!({ "name": "a", "vhost": "v" }), "VhostMissing"),
        ("Binding shop/b", binding("x", "q", "k"), "QueueMissing"),
        ("Binding shop/c", binding("y", "q", "k"), "ExchangeMissing"),
        ("User shop/d", json!({ "importCredentialsSecret": { "name": "login" } }), "SecretMissing"),
        ("Federation shop/e", json!({ "name": "e", "uriSecret": { "name": "login" } }), "SecretMissing"),
        ("Permission shop/f", permissions("userReference", json!({ "name": "d" })), "UserMissing"),
        ("Permission shop/g", permissions("user", json!("bob")), "UserMissing"),
    ];
    site.apply("Exchange shop/x", json!({ "name": "x" }));
    table.iter().for_each(|(object, spec, _)| site.apply(object, spec.clone()));
    // The wait for the cluster does not count.
    let brokers = BROKERS.map(|pod| (pod, site.brokers.get(pod).expect("a broker")));
    BROKERS.iter().for_each(|pod| site.brokers.silence(pod));
    site.follow().await;
    brokers.into_iter().for_each(|(pod, health)| site.brokers.set(pod, health));
    for (seconds, state) in [(300, "Reconciling"), (59, "Reconciling"), (1, "Stalled")] {
        site.after(seconds).await;
        table.iter().for_each(|(object, _, reason)| site.expect(object, &format!("{state} {reason}"), ""));
    }
    let site = site.restarted();
    site.assert_rests().await;

    site.put_secret("shop", "login", &[("username", "anna"), ("uri", "amqp://far")]);
    site.put_user("bob", &[]);
    for (kind, name) in [("Vhost", "v"), ("Exchange", "y"), ("Queue", "q")] {
        site.apply(&format!("{kind} shop/{name}"), json!({ "name": name }));
    }
    site.after(60).await;
    table.iter().for_each(|(object, ..)| site.expect(object, "Ready", ""));
}

#[tokio::test]
async fn objects_stall_with_a_cluster_that_cannot_start() {
    let site = Site { world: World::new(json!({ "storage": { "size": "0" } })), reconciler: reconciler() };
    site.run(1).await;
    site.apply("Queue shop/q", json!({ "name": "q" }));
    for state in ["Reconciling", "Stalled"] {
        site.after(60).await;
        site.expect("Queue shop/q", state, "ClusterNotAvailable");
    }
    site.set_spec("storage", json!({}));
    site.settle().await;
    site.follow().await;
    site.expect("Queue shop/q", "Ready", "");
}

#[tokio::test]
async fn a_rename_that_cannot_sync_names_the_commits_that_do() {
    let site = Site::with_application().await;
    let changed = json!({ "name": "p", "vhost": "v", "pattern": "q", "definition": { "max-length": 5 } });
    site.apply("Policy shop/renamed", changed);
    site.delete("User shop/app");
    site.after(1).await;
    site.after(60).await;
    site.expect("Policy shop/renamed", "Stalled OlderObject", "revert that commit, and then use two commits");
    site.expect("Permission shop/app", "Stalled UserMissing", "correct it");
}
