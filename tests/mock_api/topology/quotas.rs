//! Quotas of virtual hosts, users and teams.

use super::*;

fn limit_team(site: &Site, limits: Value) {
    let teams =
        json!([{ "name": "blue", "vhosts": ["b", "c"], "limits": limits }, { "name": "green", "vhosts": ["g"] }]);
    site.set_spec("topology", json!({ "namespaces": teams }));
}

#[tokio::test]
async fn quotas_stall_their_objects_until_the_brokers_have_them() {
    let site = Site::new().await;
    limit_team(&site, json!({ "publishMessagesPerSecond": 5 }));
    site.apply("Vhost shop/v", json!({ "name": "v", "limits": { "storedBytes": "10Gi", "queues": 3 } }));
    site.apply("User shop/u", json!({ "limits": { "publishBytesPerSecond": "1.5M" } }));
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    let fields =
        [("Vhost shop/v", "storedBytes"), ("User shop/u", "publishBytesPerSecond"), ("Vhost blue/b", "spec.topology")];
    site.follow().await;
    fields.iter().for_each(|(object, field)| site.expect(object, "Stalled BrokerTooOld", field));

    site.set_machine_version(11);
    site.follow().await;
    fields.iter().for_each(|(object, _)| site.expect(object, "Ready", ""));
    assert_eq!(
        site.broker_object("vhost-limits/v")["value"],
        json!({ "max-stored-bytes": 10u64 << 30, "max-queues": 3 })
    );
    assert_eq!(site.broker_object("users/shop.u")["limits"], json!({ "max-publish-bytes-per-second": 1_500_000 }));
    assert_eq!(site.broker_object("vhost-limits/b")["value"], json!({ "max-publish-messages-per-second": 5 }));
    site.assert_rests().await;
}

#[tokio::test]
async fn read_quotas_stall_their_objects_until_the_brokers_have_them() {
    let site = Site::new().await;
    site.set_machine_version(13);
    let limits = json!({ "readBytesPerSecond": "2M" });
    limit_team(&site, limits.clone());
    site.apply("Vhost shop/v", json!({ "name": "v", "limits": limits }));
    site.apply("User shop/u", json!({ "limits": limits }));
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    let objects = ["Vhost shop/v", "User shop/u", "Vhost blue/b"];
    site.apply("User shop/p", json!({ "limits": { "newProducersPerSecond": 1 } }));
    site.follow().await;
    site.expect("User shop/p", "Stalled BrokerTooOld", "newProducersPerSecond");
    objects.iter().for_each(|object| site.expect(object, "Stalled BrokerTooOld", "readBytesPerSecond"));

    site.set_machine_version(14);
    site.follow().await;
    let expected = json!({ "max-read-bytes-per-second": 2_000_000 });
    assert_eq!(site.broker_object("vhost-limits/v")["value"], expected);
    assert_eq!(site.broker_object("vhost-limits/b")["value"], expected);
    assert_eq!(site.broker_object("users/shop.u")["limits"], expected);
    assert_eq!(site.broker_object("users/shop.p")["limits"], json!({ "max-new-producers-per-second": 1 }));
    site.assert_rests().await;
}

#[tokio::test]
async fn the_limits_of_teams_stall_a_cluster_of_old_brokers() {
    let site = Site::new().await;
    limit_team(&site, json!({ "storedBytes": "1Gi" }));
    site.run(3).await;
    assert_eq!(site.stalled().as_deref(), Some("BrokerTooOld"));
    site.set_features(&["shovels", "quotas"]);
    site.settle().await;
    limit_team(&site, json!({ "readBytesPerSecond": "1Mi" }));
    site.run(3).await;
    assert_eq!(site.stalled().as_deref(), Some("BrokerTooOld"));
    site.set_features(&["shovels", "quotas", "readQuotas"]);
    site.settle().await;
}

#[tokio::test]
async fn the_virtual_hosts_of_a_team_follow_its_limits_with_or_without_an_object() {
    let site = Site::new().await;
    site.set_machine_version(11);
    let limits = |vhost: &str| site.broker_object(&format!("vhost-limits/{vhost}"))["value"].clone();
    limit_team(&site, json!({ "storedBytes": "1k", "queues": 5 }));
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    for name in ["c", "g"] {
        let spec = json!({ "name": name, "deletionPolicy": "retain", "limits": { "queues": 7 } });
        site.apply(&format!("Vhost shop/{name}"), spec);
    }
    site.follow().await;
    assert_eq!(limits("c"), json!({ "max-stored-bytes": 1000, "max-queues": 7 }));
    site.assert_rests().await;

    ["Vhost shop/c", "Vhost shop/g", "Vhost blue/b"].into_iter().for_each(|object| site.delete(object));
    site.follow().await;
    assert_eq!(limits("c"), json!({ "max-stored-bytes": 1000, "max-queues": 5 }));
    assert!(!site.has("vhosts/b"), "a new one would get the same limits");

    limit_team(&site, Value::Null);
    site.follow().await;
    assert_eq!([limits("c"), limits("g")], [json!({}), json!({ "max-queues": 7 })]);
    site.assert_rests().await;
}
