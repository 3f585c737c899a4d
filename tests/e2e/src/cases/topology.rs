//! Tests queues and users as resources: the example gives a first message, and all kinds are declared, repaired and
//! deleted in real brokers. The manifests are in `tests/e2e/topology`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::Context;
use super::management::Management;
use crate::kubernetes::{Kubernetes, eventually, run as run_program};
use crate::{install, pika};

const CLUSTER: &str = "orders";
const MANIFESTS: &str = "tests/e2e/topology";
/// A minute for the operator to notice a change, and the rest for a slow machine.
const STEP: Duration = Duration::from_secs(150);

/// An object, a patch of its spec that the API server must refuse, and a part of the reason.
const REFUSED: &[(&str, &str, &str)] = &[
    ("mqq/billing", r#"{"name": "other"}"#, "spec.name: Invalid value"),
    ("mqq/billing", r#"{"cluster": {"namespace": "other"}}"#, "cannot change"),
    ("mqq/billing", r#"{"cluster": {"name": null, "connectionSecret": {"name": "a"}}}"#, "cluster.connectionSecret"),
    ("mqq/billing", r#"{"name": "billing\n"}"#, "should match"),
    ("mqbind/extra", r#"{"arguments": {"b": 2}}"#, "spec.arguments: Invalid value"),
    ("mqperm/checkout", r#"{"user": "other"}"#, "either user or userReference"),
    ("mqperm/checkout", r#"{"vhost": "other"}"#, "cannot change"),
    ("mqshovel/extra", r#"{"destAddress": "a"}"#, "AMQP 1.0"),
    ("mqshovel/extra", r#"{"srcDeleteAfter": "queue-length"}"#, "can only be never"),
    ("mqss/extra", r#"{"partitions": 1}"#, "cannot be lowered"),
    ("mqss/extra-named", r#"{"partitions": 2, "routingKeys": ["us", "eu"]}"#, "at their end"),
];

pub(super) async fn run(_context: &Context) -> Result<()> {
    let [shop, team] = ["shop", "team"].map(|name| Kubernetes { namespace: format!("holdfast-e2e-{name}") });
    remove(&shop, &team).await?;
    load_curl().await?;
    install::namespace(&shop).await?;
    install::namespace(&team).await?;

    let outcome = steps(&shop, &team).await;
    if outcome.is_err() {
        for kubernetes in [&shop, &team] {
            println!("{}", kubernetes.kubectl(&["get", "mqc,pods,mqtopology", "--output=wide"]).await?);
        }
    }
    outcome.and(remove(&shop, &team).await)
}

async fn steps(shop: &Kubernetes, team: &Kubernetes) -> Result<()> {
    first_message(shop).await?;
    let pods = pod_uids(shop).await?;
    // The operator finds these two in its own time, while the next steps run.
    let changed = Instant::now();
    change_by_hand(shop).await?;
    let old_login = Management::of(shop, "extra-user-credentials").await?;
    old_login.get("/api/whoami").await.context("the imported password")?;
    patch(shop, "secret/extra-login", &json!({ "stringData": { "password": "second" } })).await?;

    changes_of_specs(shop).await?;
    second_namespace(shop, team).await?;
    is_repaired(shop).await?;
    until("the new password is in effect", || async {
        ensure!(shop.secret("extra-user-credentials", "password").await? == "second", "the Secret has the old one");
        Management::of(shop, "extra-user-credentials").await?.get("/api/whoami").await
    })
    .await?;
    ensure!(old_login.get("/api/whoami").await.is_err(), "the old password still works");
    println!("e2e: repairs and the new password were seen after {:.0} s", changed.elapsed().as_secs_f64());

    let expected = ["Binding/billing", "Policy/billing", "SuperStream/extra", "Vhost/extra"].map(str::to_owned).into();
    let repaired = [events(shop, "Repaired").await?, events(team, "Repaired").await?];
    ensure!(repaired == [expected, BTreeSet::new()], "other things were repaired than were changed: {repaired:?}");
    corrected_while_paused(shop).await?;
    deletion(shop).await?;
    ensure!(pod_uids(shop).await? == pods, "a member was restarted");
    Ok(())
}

/// The nodes reach no registry, so the application's image is made of this machine's curl.
async fn load_curl() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let archive = format!("{}/curl.tar", folder.path().display());
    run_program("release/image", &["/usr/bin/curl", "-o", &archive, "-t", "holdfast/curl:e2e"], None).await?;
    run_program("tests/cluster/cluster", &["load-image", &archive], None).await.map(drop)
}

async fn first_message(shop: &Kubernetes) -> Result<()> {
    let start = Instant::now();
    shop.kubectl(&["apply", "--kustomize", MANIFESTS]).await?;
    shop.kubectl(&["wait", "job/checkout", "--for=condition=Complete", "--timeout=150s"]).await?;
    let body = pika::peek(&shop.secret("checkout-user-credentials", "uri").await?, "billing").await?;
    ensure!(body == "first order", "the queue has {body:?}");
    println!("e2e: the first message was there {:.0} s after kubectl apply -k", start.elapsed().as_secs_f64());
    let objects = until_each(shop, |_, state| state == "Ready").await?;
    let kinds: BTreeSet<&str> = objects.iter().filter_map(|object| object["kind"].as_str()).collect();
    ensure!(kinds.len() == 13, "the manifests have only {kinds:?}");
    Ok(())
}

async fn change_by_hand(shop: &Kubernetes) -> Result<()> {
    let administrator = Management::of(shop, &format!("{CLUSTER}-default-user")).await?;
    // The default user has got its permissions with the virtual host.
    administrator.delete("/api/bindings/shop/e/events/q/billing/order.created").await?;
    administrator.delete("/api/queues/shop/extra-numbered-1").await?;
    administrator.delete("/api/vhost-limits/extra%2F%C3%BC%20%25/max-connections").await?;
    rabbitmqctl(shop, &["set_policy", "-p", "shop", "billing", "^billing$", r#"{"max-length": 7}"#]).await.map(drop)
}

async fn is_repaired(shop: &Kubernetes) -> Result<()> {
    let administrator = Management::of(shop, &format!("{CLUSTER}-default-user")).await?;
    until("what was changed by hand is repaired", || async {
        for (path, part) in [
            ("/api/bindings/shop/e/events/q/billing", "order.created"),
            ("/api/bindings/shop/e/extra-numbered.by-key/q/extra-numbered-1", "x-stream-partition-order"),
            ("/api/vhost-limits", r#""max-connections":50"#),
            ("/api/policies/shop/billing", r#""max-length":100000"#),
        ] {
            let found = administrator.get(path).await?;
            ensure!(found.contains(part), "{path}: {found}");
        }
        Ok(())
    })
    .await
}

async fn changes_of_specs(shop: &Kubernetes) -> Result<()> {
    for (object, spec, part) in REFUSED {
        let answer = patch(shop, object, &json!({ "spec": serde_json::from_str::<Value>(spec)? })).await;
        ensure!(answer.as_ref().is_err_and(|error| error.to_string().contains(part)), "{object} {spec}: {answer:?}");
    }
    patch(shop, "mqss/extra-named", &json!({ "spec": { "partitions": 2, "routingKeys": ["eu", "us"] } })).await?;
    patch(shop, "mqq/billing", &json!({ "spec": { "arguments": { "x-message-ttl": 1 } } })).await?;
    let objects =
        until_each(shop, |name, state| state == if name == "Queue/billing" { "Stalled" } else { "Ready" }).await?;
    let stalled = objects.iter().find(|object| state_of(object) == "Stalled").context("a Stalled object")?;
    ensure!(stalled["status"].to_string().contains("x-message-ttl"), "the argument is not named: {stalled}");
    patch(shop, "mqq/billing", &json!({ "spec": { "arguments": null } })).await
}

async fn second_namespace(shop: &Kubernetes, team: &Kubernetes) -> Result<()> {
    team.kubectl(&["apply", &format!("--filename={MANIFESTS}/team.yaml")]).await?;
    until_each(team, |_, state| state == "Stalled").await.context("before the cluster allows the namespace")?;
    let namespaces = json!([{ "name": team.namespace, "vhosts": ["team"] }]);
    patch(shop, &format!("mqc/{CLUSTER}"), &json!({ "spec": { "topology": { "namespaces": namespaces } } })).await?;
    until_each(team, |name, state| state == if name.contains("/refused") { "Stalled" } else { "Ready" }).await?;
    let uri = team.secret("team-user-credentials", "uri").await?;
    pika::publish(&uri, "new", 3).await?;
    ensure!(pika::consume(&uri, "done", 3).await? == 3, "the team's shovel has not moved its messages");
    team.kubectl(&["wait", "mqshovel/team", "--for=condition=LinkRunning", "--timeout=60s"]).await?;

    // The shovel has declared this queue as a classic one.
    let cluster = json!({ "name": CLUSTER, "namespace": shop.namespace });
    let spec = json!({ "cluster": cluster, "vhost": "team", "name": "new", "type": "quorum", "durable": true });
    team.apply(&manifest("Queue", "late", spec)).await?;
    team.kubectl(&["wait", "mqq/late", "--for=condition=Ready", "--timeout=60s"]).await.map(drop)
}

/// Also applies the route that [`deletion`] deletes with a delayed message.
async fn corrected_while_paused(shop: &Kubernetes) -> Result<()> {
    let mqc = format!("mqc/{CLUSTER}");
    patch(shop, &mqc, &json!({ "spec": { "paused": true } })).await?;
    let delayed = json!({ "x-delayed-type": "fanout" });
    for (kind, cluster, mut spec) in [
        ("Queue", "mistyped", json!({ "name": "later", "durable": true })),
        (
            "Exchange",
            CLUSTER,
            json!({ "name": "later", "type": "x-delayed-message", "durable": true, "arguments": delayed }),
        ),
        ("Binding", CLUSTER, json!({ "source": "later", "destination": "later", "destinationType": "queue" })),
    ] {
        spec["cluster"] = json!({ "name": cluster });
        shop.apply(&manifest(kind, "later", spec)).await?;
    }
    patch(shop, "mqq/later", &json!({ "spec": { "cluster": { "name": CLUSTER } } })).await?;
    for object in until_each(shop, |_, state| state == "Dormant").await? {
        ensure!(object["status"]["conditions"][1].is_null(), "Flux would wait for {object}");
    }
    // The next step finds out whether its user is deleted once the cluster serves.
    shop.kubectl(&["delete", "mquser/extra-without", "--timeout=60s"]).await?;
    patch(shop, &mqc, &json!({ "spec": { "paused": false } })).await?;
    until_each(shop, |_, state| state == "Ready").await.map(drop)
}

fn manifest(kind: &str, name: &str, spec: Value) -> String {
    json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
        .to_string()
}

async fn deletion(shop: &Kubernetes) -> Result<()> {
    let extras = || async {
        let definitions: Value = serde_json::from_str(&rabbitmqctl(shop, &["-q", "export_definitions", "-"]).await?)?;
        let lists = definitions.as_object().into_iter().flat_map(|lists| lists.values().filter_map(Value::as_array));
        anyhow::Ok(lists.flatten().map(Value::to_string).filter(|it| it.contains("extra")).collect::<Vec<_>>())
    };
    ensure!(extras().await?.iter().any(|it| it.contains("extra-named-us")), "the super stream has not grown");
    shop.kubectl(&["delete", &format!("--filename={MANIFESTS}/extras.yaml"), "--ignore-not-found", "--timeout=120s"])
        .await?;
    let left = extras().await?;
    ensure!(left.is_empty(), "these things have outlived their objects: {left:?}");

    let administrator = Management::of(shop, &format!("{CLUSTER}-default-user")).await?;
    let properties = json!({ "headers": { "x-delay": 600_000 } });
    let message = json!({ "properties": properties, "routing_key": "", "payload": "", "payload_encoding": "string" });
    administrator.post("/api/exchanges/%2F/later/publish", &message).await?;
    shop.kubectl(&[
        "delete",
        "mqq/billing",
        "mqvhost/shop",
        "mqbind/later",
        "mqq/later",
        "mqx/later",
        "--timeout=120s",
    ])
    .await?;
    let kept = events(shop, "Kept").await?;
    let expected = ["Queue/billing", "Vhost/shop", "Binding/later", "Queue/later", "Exchange/later"];
    ensure!(kept == expected.map(str::to_owned).into(), "the Events Kept are about {kept:?}");
    let bindings = administrator.get("/api/bindings/%2F/e/later/q/later").await?;
    ensure!(bindings.contains("later"), "the delayed message has lost its route");
    let body = pika::peek(&shop.secret("checkout-user-credentials", "uri").await?, "billing").await?;
    ensure!(body == "first order", "the message was deleted with its objects");
    Ok(())
}

/// The namespaces can go only if the finalizers go with the cluster.
async fn remove(shop: &Kubernetes, team: &Kubernetes) -> Result<()> {
    let delete = ["delete", "namespace", &shop.namespace, &team.namespace, "--ignore-not-found", "--timeout=150s"];
    run_program("kubectl", &delete, None).await?;
    install::offer_released_volumes().await
}

async fn patch(kubernetes: &Kubernetes, object: &str, patch: &Value) -> Result<()> {
    kubernetes.kubectl(&["patch", object, "--type=merge", "--patch", &patch.to_string()]).await.map(drop)
}

async fn rabbitmqctl(shop: &Kubernetes, args: &[&str]) -> Result<String> {
    shop.kubectl(&[&["exec", &format!("{CLUSTER}-0-0"), "--", "rabbitmqctl"], args].concat()).await
}

async fn pod_uids(shop: &Kubernetes) -> Result<Vec<String>> {
    Ok(shop.broker_pods(CLUSTER).await?.into_iter().map(|pod| pod.uid).collect())
}

/// Asks once a second, since each question starts several programs.
async fn until<T, F: Future<Output = Result<T>>>(what: &str, probe: impl Fn() -> F) -> Result<T> {
    eventually(what, STEP, || async {
        let answer = probe().await;
        if answer.is_err() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        answer
    })
    .await
}

/// Waits until each object of topology, as `Kind/name`, has a state that `is_wanted`. Returns the objects.
async fn until_each(kubernetes: &Kubernetes, is_wanted: impl Fn(&str, &str) -> bool) -> Result<Vec<Value>> {
    until(&format!("the objects in {}", kubernetes.namespace), || async {
        let objects = kubernetes.get(&["mqtopology"]).await?["items"].as_array().cloned().context("a list")?;
        for object in &objects {
            let name = name_of(&object["kind"], &object["metadata"]["name"]);
            ensure!(is_wanted(&name, state_of(object)), "{name} has {}", object["status"]);
        }
        Ok(objects)
    })
    .await
}

/// `Ready`, `Stalled`, `Dormant`, or nothing.
fn state_of(object: &Value) -> &'static str {
    let status = &object["status"];
    let conditions = || status["conditions"].as_array().into_iter().flatten();
    let is_true = |kind: &&str| conditions().any(|it| it["type"] == *kind && it["status"] == "True");
    let is_observed = status["observedGeneration"] == object["metadata"]["generation"];
    ["Stalled", "Ready", "Dormant"].into_iter().find(is_true).filter(|_| is_observed).unwrap_or_default()
}

fn name_of(kind: &Value, name: &Value) -> String {
    format!("{}/{}", kind.as_str().unwrap_or_default(), name.as_str().unwrap_or_default())
}

/// The objects that have an Event with this reason.
async fn events(kubernetes: &Kubernetes, reason: &str) -> Result<BTreeSet<String>> {
    let list = kubernetes.get(&["events", &format!("--field-selector=reason={reason}")]).await?;
    let about = list["items"].as_array().into_iter().flatten().map(|event| &event["involvedObject"]);
    Ok(about.map(|object| name_of(&object["kind"], &object["name"])).collect())
}
