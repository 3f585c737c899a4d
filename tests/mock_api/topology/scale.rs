//! Counts the calls that the operator makes for 2,000 topology resources.

use std::collections::BTreeMap;

use super::{
    super::call_observer::{CallObserver, Moment},
    *,
};

const USERS: usize = 100;
const QUEUES: usize = 899;

fn counted(calls: impl IntoIterator<Item = String>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    calls.into_iter().for_each(|call| *counts.entry(call).or_default() += 1);
    counts
}

#[tokio::test]
async fn two_thousand_objects_cost_three_writes_each_and_none_at_rest() {
    let mut site = Site::new().await;
    let calls = Arc::new(Mutex::new(Vec::new()));
    let seen = calls.clone();
    let observer: CallObserver = Arc::new(move |call, moment| {
        seen.lock().expect("calls").extend((moment == Moment::Sent).then(|| call.to_owned()));
    });
    site.world.ctx = operator(site.api.client(observer), site.brokers.clone(), site.seconds.clone());
    site.apply("Vhost shop/v", json!({ "name": "v" }));
    site.apply("Exchange shop/x", json!({ "name": "x", "vhost": "v" }));
    for n in 0..USERS {
        site.apply(&format!("User shop/u{n}"), json!({}));
        let permission = json!({ "userReference": { "name": format!("u{n}") }, "vhost": "v", "permissions": {} });
        site.apply(&format!("Permission shop/u{n}"), permission);
    }
    for queue in (0..QUEUES).map(|n| format!("q{n}")) {
        site.apply(&format!("Queue shop/{queue}"), json!({ "name": queue, "vhost": "v" }));
        let binding = json!({ "vhost": "v", "source": "x", "destination": queue, "destinationType": "queue" });
        site.apply(&format!("Binding shop/{queue}"), binding);
    }
    let (objects, before) = (site.objects(), site.changes().1);
    assert_eq!(objects.len(), 2_000);

    for pass in 1..=8 {
        let next = site.follow_with(&objects).await.expect("a pass");
        assert_eq!(next < Duration::from_secs(1), pass < 8);
        // A repair does not wait until all are declared.
        assert!(!site.broker_object("permissions/v/shop.u0").is_null());
        if pass == 1 {
            site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.remove("permissions/v/shop.u0")));
        }
    }
    site.expect("Binding shop/q99", "Ready", "");
    // The finalizer and two statuses, and each user's Secret. The brokers also get the repair and the operator's user.
    let (writes, sent) = site.changes();
    assert_eq!((writes.len(), sent - before), (3 * 2_000 + USERS, 2_000 + 1 + 2));

    // A minute at rest.
    calls.lock().expect("calls").clear();
    for _ in 0..2 {
        assert_eq!(site.follow_with(&objects).await.expect("a pass"), Duration::from_secs(30));
    }
    let listings = counted(site.brokers.take_reads());
    let expected =
        ["bindings", "exchanges", "holdfast/findings", "permissions", "queues", "users", "vhost-limits", "vhosts"];
    assert_eq!(listings, expected.map(|listing| (listing.to_owned(), 2)).into());
    assert_eq!(site.changes(), (Vec::new(), sent));
    let calls = counted(std::mem::take(&mut *calls.lock().expect("calls")));
    let (of_users, others): (Vec<_>, Vec<_>) = calls.iter().partition(|(call, _)| call.ends_with("-user-credentials"));
    assert!(of_users.len() == USERS && of_users.iter().all(|(_, count)| **count == 1), "{of_users:?}");
    // The cluster, its pods, three nodes and four Secrets.
    let is_read = |call: &str| call.starts_with("GET ") && !call.ends_with("/secrets");
    assert!(others.len() == 9 && others.iter().all(|(call, count)| is_read(call) && **count == 2), "{others:?}");
}
