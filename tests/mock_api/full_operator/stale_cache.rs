//! A stale cache causes no change, and hides none for long.

use super::*;

fn cordon(fleet: &Fleet, is_cordoned: bool) {
    fleet.api.change(&format!("{NODES}n1"), |node| node["spec"]["unschedulable"] = json!(is_cordoned));
}

fn change_health(fleet: &Fleet, pod: &str, change: impl FnOnce(&mut Health)) {
    let mut health = fleet.brokers.get(pod).expect("a broker");
    change(&mut health);
    fleet.brokers.set(pod, health);
}

/// In each row, only silent brokers hold a step back. The spec is reverted, unseen by the watch, before they return.
#[tokio::test(start_paused = true)]
async fn a_reverted_edit_is_not_carried_out_while_the_watch_lags() {
    let table = [
        ("image", json!("broker:2"), json!("broker:1")),
        ("members", json!(3), json!(4)),
        ("placement", json!({ "drainZones": ["zone-3"] }), json!({})),
    ];
    for (field, edited, former) in table {
        let fleet = Fleet::at_rest(json!({ "members": 4 }), NodeAccess::Watch).await;
        let silent = ["demo-1-0", "demo-2-0"].map(|pod| fleet.brokers.get(pod).expect("a broker"));
        silent.iter().for_each(|health| fleet.brokers.silence(&health.name));
        fleet.set_spec(field, edited);
        fleet.wait(8).await;
        fleet.server.state().is_stalled = true;
        fleet.set_spec(field, former);
        silent.iter().for_each(|health| fleet.brokers.set(&health.name, health.clone()));
        let noticed = fleet.seconds_until(|| {
            assert_eq!(fleet.status().leaving, None, "{field}");
            fleet.status().observed_generation == Some(3)
        });
        assert!(noticed.await < 5.0, "{field}: the step was never due");
        fleet.server.state().is_stalled = false;
        fleet.wait(10).await;
        let writes = fleet.api.take_writes();
        assert!(writes.iter().all(|it| it.starts_with("PATCH ")), "{field}: {writes:#?}");
        assert!(!fleet.was_told("remove") && !fleet.was_told("drain"), "{field}: {:?}", fleet.brokers.calls());
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_is_not_replaced_for_a_node_that_only_a_stopped_watch_misses() {
    for returns in [true, false] {
        let spec = json!({ "health": { "replaceMembers": true, "replaceAfterSeconds": 60 } });
        let (fleet, path) = (Fleet::at_rest(spec, NodeAccess::Watch).await, format!("{NODES}n3"));
        fleet.api.remove(&path);
        fleet.brokers.silence("demo-2-0");
        fleet.wait(70).await;
        fleet.server.state().is_stalled = true;
        if returns {
            fake_scheduler::add_node(&fleet, "n4", "zone-3");
        }
        let requests = fleet.wait(30).await;
        assert!(requests.iter().any(|it| it == "GET /api/v1/nodes"), "{requests:#?}");
        assert_eq!(fleet.api.below(SETS).len(), if returns { 3 } else { 4 });
    }
}

#[tokio::test(start_paused = true)]
async fn brokers_are_not_instructed_from_a_stopped_watch() {
    let fleet = Fleet::at_rest(json!({}), NodeAccess::Watch).await;
    change_health(&fleet, "demo-0-0", |health| health.groups.leading = 0);
    cordon(&fleet, true);
    fleet.wait(20).await;
    fleet.server.state().is_stalled = true;
    cordon(&fleet, false);
    change_health(&fleet, "demo-0-0", |health| health.groups.leading = 1);
    fleet.wait(20).await;
    assert!(!fleet.was_told("drain"), "{:?}", fleet.brokers.calls());
}

#[tokio::test(start_paused = true)]
async fn changes_are_noticed_within_two_minutes_after_the_watches_have_stopped() {
    let fleet = Fleet::at_rest(json!({}), NodeAccess::Watch).await;
    fleet.server.state().is_stalled = true;
    assert!((10.0..126.0).contains(&fleet.edit().await));
    cordon(&fleet, true);
    assert!(fleet.seconds_until(|| fleet.was_told("drain")).await < 126.0);
}

#[tokio::test(start_paused = true)]
async fn a_cordoned_or_dead_node_is_noticed_at_the_next_check() {
    for access in [NodeAccess::Watch, NodeAccess::Read] {
        let fleet = Fleet::at_rest(json!({}), access).await;
        cordon(&fleet, true);
        assert!(fleet.seconds_until(|| fleet.was_told("drain")).await < 5.5, "{access:?}");
        fleet.wait(20).await;
        let dead = json!({ "type": "Ready", "status": "Unknown", "lastTransitionTime": "2026-01-01T00:00:00Z" });
        fleet.api.change(&format!("{NODES}n2"), |node| node["status"] = json!({ "conditions": [dead] }));
        assert!(fleet.seconds_until(|| fleet.api.events().contains(&"MemberLost".into())).await < 5.5, "{access:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_changed_secret_is_noticed_within_thirty_seconds() {
    for interval in [5, 13, 20] {
        let fleet = Fleet::at_rest(json!({ "health": { "intervalSeconds": interval } }), NodeAccess::Watch).await;
        fleet.wait(60).await;
        // The second change comes just after the Secret was read.
        for password in ["first", "second"] {
            fleet.api.change(&format!("{SECRETS}demo-default-user"), |it| it["data"]["password"] = encoded(password));
            let seconds = fleet.seconds_until(|| fleet.brokers.password("holdfast").as_deref() == Some(password)).await;
            assert!(seconds <= 30.0, "{seconds} s with an interval of {interval} s");
            fleet.wait(1).await;
        }
    }
}
