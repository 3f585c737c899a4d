//! The requests of an operator that has nothing to do.

use holdfast::api::v1alpha1::{MessageQueueBackup, MessageQueueBackupSchedule};

use super::*;

#[tokio::test(start_paused = true)]
async fn a_cluster_at_rest_costs_few_requests_with_any_role() {
    for (access, max) in [(NodeAccess::Watch, 0.3), (NodeAccess::Read, 0.9), (NodeAccess::Nothing, 0.3)] {
        let fleet = Fleet::at_rest(json!({}), access).await;
        fleet.wait(50).await;
        let requests = fleet.wait(125).await;
        let rate = requests.len() as f64 / 125.0;
        println!("requests/s for a cluster at rest, node access {access:?}: {rate:.2}");
        assert!(rate <= max, "{access:?}: {requests:#?}");
        assert!(requests.iter().all(|it| it.starts_with("GET ") && !it.ends_with("/secrets")), "{requests:#?}");
        assert!(fleet.longest_gap() < 5.5 && fleet.edit().await < 1.0);
        assert_eq!(fleet.condition(ConditionType::Ready).0, "True");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unschedulable_cluster_costs_few_requests_and_lists_no_nodes() {
    let world = World::new(json!({}));
    for node in world.api.below(NODES) {
        world.api.change(&node, |node| node["spec"]["taints"] = json!([{ "key": "full", "effect": "NoSchedule" }]));
    }
    world.run(8).await;
    let mut fleet = Fleet::of(world);
    fleet.start(all_kinds);
    fleet.wait(60).await;
    let requests = fleet.wait(60).await;
    assert!(requests.len() <= 60 && requests.iter().all(|it| !it.ends_with("/nodes")), "{requests:#?}");

    fleet.api.below(NODES).iter().for_each(|node| fleet.api.change(node, |node| node["spec"] = json!({})));
    fake_scheduler::schedule(&fleet);
    assert!(fleet.seconds_until(|| fleet.status().is(ConditionType::Ready)).await < 5.0);
    assert_eq!(fleet.bootstraps(), 1);
}

/// The requests and the bytes of their responses in ten minutes, if each cluster has one object of the kind.
async fn cost(kind: &str, controller: fn(Runner) -> Runner, clusters: usize) -> [usize; 2] {
    let mut fleet = Fleet::of(World::new(json!({})));
    for name in (0..clusters).map(|number| format!("c{number}")) {
        fleet.add_cluster(&name, json!({ "members": 1 })).await;
        let pod = format!("{name}-0-0");
        let health = fleet.brokers.get(&pod).expect("a broker");
        fleet.brokers.set(&pod, Health { features: vec!["shovels".into()], machine_version: Some(9), ..health });
        let metadata = json!({ "name": name, "namespace": "shop", "generation": 1, "creationTimestamp": fleet.now() });
        let mut object = json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": metadata,
            "spec": { "cluster": { "name": name } } });
        match kind {
            "Vhost" => object["spec"]["name"] = json!(name),
            "MessageQueueBackupSchedule" => object["spec"]["schedule"] = json!("0 3 * * *"),
            _ => {
                object["status"] = json!({ "phase": "Completed", "snapshots": [{ "name": name, "member": pod }] });
                let path = format!("/apis/snapshot.storage.k8s.io/v1/namespaces/shop/volumesnapshots/{name}");
                fleet.api.put(&path, json!({ "metadata": metadata }));
            }
        }
        fleet.api.put(&format!("{KINDS}/{}s/{name}", kind.to_lowercase()), object);
    }
    fleet.start(controller);
    fleet.wait(20).await;
    fleet.server.state().response_bytes = 0;
    let requests = fleet.wait(600).await;
    assert!(requests.iter().all(|it| it.starts_with("GET ")), "{requests:#?}");
    [requests.len(), fleet.server.state().response_bytes]
}

#[tokio::test(start_paused = true)]
async fn backups_schedules_and_topology_cost_no_more_than_their_number() {
    type Controller = fn(Runner) -> Runner;
    let table: [(&str, Controller, usize); 3] = [
        ("MessageQueueBackup", Runner::with::<MessageQueueBackup>, 5),
        ("MessageQueueBackupSchedule", Runner::with::<MessageQueueBackupSchedule>, 10),
        ("Vhost", Runner::with_topology, 140),
    ];
    for (kind, controller, max) in table {
        let ([one, bytes_of_one], [three, bytes]) = (cost(kind, controller, 1).await, cost(kind, controller, 3).await);
        println!("requests in ten minutes for one {kind}: {one}; for three, of three clusters: {three}");
        assert!((1..=max).contains(&one) && three <= 3 * one, "{kind}: {one} and {three} requests");
        assert!(bytes <= bytes_of_one * 31 / 10, "{kind}: {bytes_of_one} and {bytes} bytes");
    }
}
