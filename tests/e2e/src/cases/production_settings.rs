//! Tests the fields that production manifests set: a user-provided Secret, limits, the Service, metadata, and no
//! PodDisruptionBudget.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::management::Management;
use super::spec_changes::{patch, remove, wait_for_reason};
use crate::kubernetes::{Kubernetes, eventually};
use crate::pika;

const NAME: &str = "tuned";
/// The name that the connection Secret usually has, so that it has to give way.
const OWN_SECRET: &str = "tuned-default-user";
const CONNECTION_SECRET: &str = "tuned-connection";
/// Kubernetes allocates the lowest node ports last.
const NODE_PORT: u16 = 30_072;
const STEP: Duration = Duration::from_secs(180);
const CHILDREN: &str = "statefulsets,pods,configmaps,secrets,services,serviceaccounts,pvc,poddisruptionbudgets";

fn manifest() -> Value {
    json!({
        "apiVersion": "holdfast.dev/v1alpha1", "kind": "MessageQueueCluster", "metadata": { "name": NAME },
        "spec": {
            "members": 3,
            "storage": { "size": "1Gi" },
            "defaultUser": { "secretName": OWN_SECRET },
            "logLevel": "warning",
            "limits": {
                "connections": 500, "queues": 1, "memoryHighWatermark": "300Mi", "diskFreeLimit": "50Mi",
                "journalSegmentMib": 8, "scrubIntervalSeconds": 3600, "copyMibPerSecond": 50, "workers": 2,
            },
            "inheritedMetadata": { "labels": { "team": "shop" }, "annotations": { "example.com/owner": "shop" } },
            "enablePDB": false,
            "listeners": { "service": {
                "type": "LoadBalancer", "labels": { "edge": "yes" }, "nodePorts": { "amqp": NODE_PORT },
                "externalTrafficPolicy": "Local", "loadBalancerSourceRanges": ["203.0.113.0/24"],
                "loadBalancerClass": "example.com/first", "exposeManagement": false,
            }},
        },
    })
}

pub(super) async fn run(context: &Context) -> Result<()> {
    clean_up(context).await?;
    let outcome = async {
        begin(context).await?;
        check_objects(&context.kubernetes).await?;
        check_brokers(&context.kubernetes).await?;
        change_class(context).await?;
        take_back(context).await
    }
    .await;
    outcome.and(clean_up(context).await)
}

async fn clean_up(context: &Context) -> Result<()> {
    remove(context, NAME).await?;
    context.kubernetes.kubectl(&["delete", "secret", OWN_SECRET, "--ignore-not-found"]).await.map(drop)
}

async fn put_secret(kubernetes: &Kubernetes, password: &str) -> Result<()> {
    let data = json!({ "username": "admin", "password": format!("{password}\n") });
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": OWN_SECRET }, "stringData": data });
    kubernetes.apply(&secret.to_string()).await.map(drop)
}

/// The cluster comes before its Secret, as it may with External Secrets.
async fn begin(context: &Context) -> Result<()> {
    context.kubernetes.apply(&manifest().to_string()).await?;
    let says = wait_for_reason(context, NAME, "Stalled", "CredentialsUnusable").await?;
    ensure!(says.contains(OWN_SECRET), "the condition says: {says}");
    put_secret(&context.kubernetes, "first").await?;
    context.kubernetes.wait_for_condition(NAME, "Ready", "True", STEP).await.map(drop)
}

/// Each child as `Kind name`, with its metadata.
async fn children(kubernetes: &Kubernetes) -> Result<Vec<(String, Value)>> {
    let list = kubernetes.get(&[CHILDREN, &format!("--selector=app.kubernetes.io/instance={NAME}")]).await?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let child =
        |it: &Value| (format!("{} {}", text(&it["kind"]), text(&it["metadata"]["name"])), it["metadata"].clone());
    Ok(list["items"].as_array().context("a list")?.iter().map(child).collect())
}

async fn check_objects(kubernetes: &Kubernetes) -> Result<()> {
    let children = children(kubernetes).await?;
    ensure!(children.len() == 20, "there are {:?}", children.iter().map(|(name, _)| name).collect::<Vec<_>>());
    for (name, metadata) in children {
        ensure!(!name.starts_with("PodDisruptionBudget"), "there is a {name}");
        let inherits = metadata["labels"]["team"] == "shop" && metadata["annotations"]["example.com/owner"] == "shop";
        ensure!(inherits, "{name} has {metadata}");
    }
    let service = kubernetes.get(&["service", NAME]).await?;
    let (spec, given) = (&service["spec"], &manifest()["spec"]["listeners"]["service"]);
    for key in ["type", "externalTrafficPolicy", "loadBalancerSourceRanges", "loadBalancerClass"] {
        ensure!(spec[key] == given[key], "{key} of the Service is {}", spec[key]);
    }
    ensure!(service["metadata"]["labels"]["edge"] == "yes", "the Service has {}", service["metadata"]);
    let ports = spec["ports"].as_array().context("ports")?;
    ensure!(ports.len() == 2 && ports[0]["nodePort"] == NODE_PORT, "the Service has the ports {ports:?}");
    let own = kubernetes.get(&["secret", OWN_SECRET]).await?;
    let is_untouched = own["metadata"]["ownerReferences"].is_null() && own["data"]["uri"].is_null();
    ensure!(is_untouched, "the operator has written {OWN_SECRET}");
    Ok(())
}

async fn check_brokers(kubernetes: &Kubernetes) -> Result<()> {
    let pods = kubernetes.broker_pods(NAME).await?;
    let pod = pods.first().context("a pod")?;
    let uri = |password: &str| format!("amqp://admin:{password}@{}:5672/%2f", pod.ip);
    pika::publish(&uri("first"), "only", 1).await.context("log in with the Secret")?;
    let refused = pika::publish(&uri("first"), "one-too-many", 1).await.err().context("limits.queues is ignored")?;
    ensure!(format!("{refused:#}").contains("durable queue"), "a second queue is refused with: {refused:#}");
    let log = kubernetes.kubectl(&["logs", &pod.name]).await?;
    ensure!(!log.contains(" INFO "), "logLevel is ignored: {log}");
    let management = Management::of(kubernetes, CONNECTION_SECRET).await?;
    eventually("the console's Service answers", STEP, || management.get("/api/overview")).await?;

    put_secret(kubernetes, "second").await?;
    let second = uri("second");
    eventually("the new password works", STEP, || pika::publish(&second, "only", 1)).await?;
    ensure!(pika::publish(&uri("first"), "only", 1).await.is_err(), "the former password still works");
    ensure!(kubernetes.secret(CONNECTION_SECRET, "password").await? == "second", "the connection Secret is stale");
    Ok(())
}

/// Follows the advice of the condition.
async fn change_class(context: &Context) -> Result<()> {
    patch(context, NAME, r#"{"spec":{"listeners":{"service":{"loadBalancerClass":"example.com/second"}}}}"#).await?;
    let says = wait_for_reason(context, NAME, "Stalled", "ServiceRefused").await?;
    ensure!(says.contains("kubectl delete service"), "the condition says: {says}");
    context.kubernetes.kubectl(&["delete", "service", NAME]).await?;
    context.kubernetes.wait_for_condition(NAME, "Ready", "True", STEP).await?;
    let class = &context.kubernetes.get(&["service", NAME]).await?["spec"]["loadBalancerClass"];
    ensure!(class == "example.com/second", "the class is {class}");
    Ok(())
}

/// Removes the fields whose objects have to change or go.
async fn take_back(context: &Context) -> Result<()> {
    let spec = json!({ "inheritedMetadata": null, "enablePDB": null, "listeners": { "service": null } });
    patch(context, NAME, &json!({ "spec": spec }).to_string()).await?;
    let kubernetes = &context.kubernetes;
    kubernetes.wait_for_condition(NAME, "Ready", "True", STEP).await?;
    for (name, metadata) in children(kubernetes).await? {
        ensure!(name != format!("Service {NAME}-management"), "{name} is left");
        let keeps = metadata["labels"]["team"].is_string() || metadata["annotations"]["example.com/owner"].is_string();
        ensure!(!keeps, "{name} has {metadata}");
    }
    let spec = &kubernetes.get(&["service", NAME]).await?["spec"];
    ensure!(spec["type"] == "ClusterIP" && spec["ports"].as_array().map(Vec::len) == Some(4), "the Service is {spec}");
    kubernetes.get(&["poddisruptionbudget", NAME]).await?;
    patch(context, NAME, r#"{"spec":{"enablePDB":false}}"#).await?;
    kubernetes.wait_for_condition(NAME, "Ready", "True", STEP).await?;
    let budget = kubernetes.kubectl(&["get", "poddisruptionbudget", NAME, "--ignore-not-found"]).await?;
    ensure!(budget.is_empty(), "the budget is left: {budget}");
    Ok(())
}
