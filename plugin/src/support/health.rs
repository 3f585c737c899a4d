//! Collects each member's health, Raft groups, queues and metrics for a support bundle.

use anyhow::anyhow;
use futures::future::join_all;
use holdfast::api::v1alpha1::Names;
use serde_json::{Value, json};

use super::bundle::{Content, Found, LINKS_DOWN};
use super::objects::namespaced_name;
use crate::admin_client::{ALL, Brokers, METRICS_PORT, metrics};
use crate::kube_client::Connection;
use crate::port_forward::Forward;
use crate::shovel_federation_status;

/// The names of those pods that are members.
pub fn members(names: &Names, pods: &[Value]) -> Vec<String> {
    let is_member = |pod: &String| Names::number(pod).parse().is_ok_and(|number| names.pod(number) == *pod);
    pods.iter().map(|pod| namespaced_name(&pod["metadata"]).1).filter(is_member).collect()
}

pub async fn read(connection: &Connection, names: &Names, members: &[String]) -> Vec<Found> {
    if members.is_empty() {
        return vec![("health".into(), Err(anyhow!("no pod of a member was found")))];
    }
    let admin = async {
        match Brokers::of(connection, names).await {
            Ok(brokers) => {
                join_all(members.iter().map(|pod| answers(&brokers, pod))).await.into_iter().flatten().collect()
            }
            Err(error) => vec![("health".into(), Err(error))],
        }
    };
    // Metrics need no certificate, so they may be there when the rest is not.
    let scrape = |pod| async move {
        let text = async { metrics(&Forward::open(connection, pod, 0, METRICS_PORT).await?).await };
        (format!("metrics/{pod}.txt"), text.await.map(Content::Text))
    };
    let (admin, metrics) = tokio::join!(admin, join_all(members.iter().map(String::as_str).map(scrape)));
    admin.into_iter().chain(metrics).collect()
}

async fn answers(brokers: &Brokers, pod: &str) -> Vec<Found> {
    let broker = match brokers.connect(pod).await {
        Ok(broker) => broker,
        Err(error) => return vec![(format!("health/{pod}"), Err(error))],
    };
    let ask = async |route: &str| broker.get(&format!("/v1/{route}")).await;
    let health = match ask("health").await {
        Ok(health) => health,
        Err(error) => return vec![(format!("health/{pod}"), Err(error.into()))],
    };
    let (mut routes, mut found) = (Vec::new(), Vec::new());
    if health["clusterId"].is_string() {
        routes.extend(["groups", "queues"].map(|name| (name, format!("{name}?limit={ALL}"))));
    }
    if health["metadataLeader"] == pod {
        routes.push(("rebalance", "rebalance".to_owned()));
        found.push((
            LINKS_DOWN.to_owned(),
            shovel_federation_status::down(&broker).await.map(|links| Content::Value(json!(links))),
        ));
    }
    found.push((format!("health/{pod}/health.json"), Ok(Content::Value(health))));
    for (name, route) in routes {
        found.push((format!("health/{pod}/{name}.json"), ask(&route).await.map(Content::Value).map_err(Into::into)));
    }
    found
}
