//! Tests the chart's monitoring, as users of the Prometheus Operator have it: in a healthy cluster every panel of the
//! dashboard has data and no alert fires; each fault makes its alert fire, whose text helps, and which ends after the
//! repair.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::{CLUSTER, Context, NAMESPACE};
use crate::brokers::Brokers;
use crate::install::{self, OPERATOR_NAMESPACE, RELEASE, Release};
use crate::kubernetes::{Kubernetes, Pod, eventually, run as run_program};
use crate::prometheus::{Alert, Prometheus};
use crate::{pika, prometheus_operator};

/// The values in docs/monitoring.md, with the longest interval that it allows.
const VALUES: &str = "monitoring:
  podMonitor: {enabled: true, labels: {release: kube-prometheus-stack}, interval: 1m}
  prometheusRule: {enabled: true, labels: {release: kube-prometheus-stack}}
  dashboard: {enabled: true, namespace: monitoring}
";
const SELECTED: &str = "release=kube-prometheus-stack";
/// Time limit for one step. Each takes seconds, unless something is wrong.
const STEP: Duration = Duration::from_secs(60);
/// Panels with these series may be empty: the cluster has no backup schedule, archive, standby, consumer group or
/// finding. `tests/monitoring` checks the panels of the last four.
const MAY_BE_EMPTY: [&str; 5] =
    ["holdfast_backup_", "holdfast_archive_", "holdfast_standby_", "holdfast_top_consumer_lag_", "holdfast_finding"];
/// Whether this alert fires depends on the disk of the machine.
const DEPENDS_ON_THE_DISK: &str = "HoldfastSlowJournalSyncs";
/// The value that Grafana gives to `$__rate_interval` while the dashboard shows a few hours.
const RATE_INTERVAL: &str = "5m";
const UNREAD: &str = "unread";
/// The panels of the largest queues and the oldest messages leave out empty queues.
const WAITING: &str = "waiting";
/// The quota panels are empty without quotas. These are too high to be reached.
const QUOTAS: &str = r#"{"max-stored-bytes": 100000000000, "max-publish-messages-per-second": 1000000}"#;

pub(super) async fn run(context: &Context) -> Result<()> {
    let brokers = context.brokers().await?;
    prometheus_operator::install_kinds(&context.kubernetes).await?;
    switch_on().await?;
    rabbitmqctl(&["set_vhost_limits", QUOTAS]).await?;
    let outcome = observe(context, &brokers).await;
    // Switch monitoring off again for the following cases, even if this one has failed.
    Release::of_the_local_cluster().install(&context.images).await?;
    outcome.and(rabbitmqctl(&["clear_vhost_limits"]).await)
}

async fn rabbitmqctl(args: &[&str]) -> Result<()> {
    let exec = ["exec", "--namespace", NAMESPACE, &format!("svc/{CLUSTER}"), "--", "rabbitmqctl"];
    run_program("kubectl", &[&exec, args].concat(), None).await.map(drop)
}

/// Upgrades the release with the command in docs/monitoring.md.
pub(super) async fn switch_on() -> Result<()> {
    install::namespace(&Kubernetes { namespace: "monitoring".to_owned() }).await?;
    let upgrade = ["upgrade", RELEASE, "charts/holdfast", "--namespace", OPERATOR_NAMESPACE];
    let values = ["--reset-then-reuse-values", "--values=-", "--wait", "--timeout=90s"];
    run_program("helm", &[&upgrade[..], &values].concat(), Some(VALUES)).await.map(drop)
}

async fn observe(context: &Context, brokers: &Brokers) -> Result<()> {
    let kubernetes = &context.kubernetes;
    let pods = kubernetes.broker_pods(CLUSTER).await?;
    let uris: Vec<String> = pods.iter().map(|pod| brokers.uri(pod)).collect();
    use_a_queue(&uris).await?;
    pika::publish(&uris[0], WAITING, 10).await?;
    let prometheus = Prometheus::start(kubernetes, SELECTED).await?;
    every_pod_is_scraped(&prometheus, &pods).await?;
    let dashboard = dashboard(kubernetes).await?;
    let panels = eventually("the dashboard has data", STEP, || async {
        use_a_queue(&uris).await?;
        has_data(&prometheus, &dashboard, pods.len()).await
    })
    .await?;
    rabbitmqctl(&["delete_queue", WAITING]).await?;
    prometheus.no_alerts(DEPENDS_ON_THE_DISK, STEP).await?;
    println!("e2e: {panels} queries of the dashboard have data, and no alert fires");

    a_queue_grows(&prometheus, &uris[0]).await?;
    let away = &pods[1..];
    let outcome = members_are_away(kubernetes, &prometheus, away).await;
    for pod in away {
        kubernetes.kubectl(&["uncordon", &pod.node]).await?;
    }
    outcome?;
    kubernetes.wait_for_condition(CLUSTER, "Ready", "True", STEP).await?;
    prometheus.no_alerts(DEPENDS_ON_THE_DISK, STEP).await?;
    println!("e2e: the members are back, and no alert fires");
    Ok(())
}

/// Publishes and consumes at each member.
async fn use_a_queue(uris: &[String]) -> Result<()> {
    for uri in uris {
        pika::publish_with_confirms(uri, "read", 10).await?;
        pika::consume(uri, "read", 10).await?;
    }
    Ok(())
}

pub(super) async fn every_pod_is_scraped(prometheus: &Prometheus, brokers: &[Pod]) -> Result<()> {
    let operators = Kubernetes { namespace: OPERATOR_NAMESPACE.to_owned() }.get(&["pods"]).await?;
    let operators =
        operators["items"].as_array().into_iter().flatten().filter_map(|it| it["metadata"]["name"].as_str());
    let expected: BTreeSet<&str> = brokers.iter().map(|pod| pod.name.as_str()).chain(operators).collect();
    eventually("every pod of Holdfast is scraped", STEP, || async {
        let scraped = prometheus.query("up == 1").await?;
        let scraped: BTreeSet<&str> =
            scraped.iter().filter_map(|sample| sample.labels.get("pod")).map(|it| &**it).collect();
        ensure!(expected.is_subset(&scraped), "{scraped:?} are scraped, and not all of {expected:?}");
        Ok(())
    })
    .await
}

/// The dashboard that Grafana's sidecar would load.
async fn dashboard(kubernetes: &Kubernetes) -> Result<Value> {
    let found = kubernetes.get(&["configmaps", "--all-namespaces", "--selector=grafana_dashboard=1"]).await?;
    let text =
        found["items"][0]["data"]["holdfast.json"].as_str().context("there is no ConfigMap with the dashboard")?;
    Ok(serde_json::from_str(text)?)
}

/// Checks that the dashboard offers the cluster, and that every query has data for it. Returns the number of queries.
async fn has_data(prometheus: &Prometheus, dashboard: &Value, members: usize) -> Result<usize> {
    let chosen = BTreeMap::from([("namespace", NAMESPACE), ("cluster", CLUSTER)]);
    let fill_in = |query: &str| {
        let query = query.replace("$__rate_interval", RATE_INTERVAL);
        chosen.iter().fold(query, |query, (variable, value)| query.replace(&format!("${variable}"), value))
    };
    for variable in dashboard["templating"]["list"].as_array().context("variables")? {
        let Some(definition) = variable["definition"].as_str() else { continue };
        let name = variable["name"].as_str().context("the name of a variable")?;
        let inner = definition.strip_prefix("label_values(").and_then(|rest| rest.strip_suffix(")"));
        let (series, label) =
            inner.and_then(|it| it.rsplit_once(", ")).with_context(|| format!("read {definition}"))?;
        let offered = prometheus.query(&fill_in(&format!("count by ({label}) ({series})"))).await?;
        let is_offered = offered.iter().any(|sample| sample.labels.get(label).is_some_and(|it| it == chosen[name]));
        ensure!(is_offered, "the variable {name} offers {offered:?}");
    }
    let panels = dashboard["panels"].as_array().context("panels")?;
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array()).flatten();
    let queries: Vec<&str> = targets.filter_map(|target| target["expr"].as_str()).collect();
    let (mut with_data, mut empty) = (0, Vec::new());
    for query in queries {
        // Only raised alarms are shown. Here each member has to report that it has none.
        let healthy = if query.contains("rabbitmq_alarms_") { query.replace("> 0", "== 0") } else { query.to_owned() };
        let samples = prometheus.query(&fill_in(&healthy)).await?;
        let expected = if query.contains("by (pod") { members } else { 1 };
        match samples.iter().filter(|sample| sample.is_finite()).count() >= expected {
            true => with_data += 1,
            false if MAY_BE_EMPTY.iter().any(|series| query.contains(*series)) => {}
            false => empty.push(query),
        }
    }
    ensure!(empty.is_empty() && with_data > 0, "{} queries have no data: {empty:#?}", empty.len());
    Ok(with_data)
}

/// Publishes to a queue that nobody reads, and deletes it, as the alert says.
async fn a_queue_grows(prometheus: &Prometheus, uri: &str) -> Result<()> {
    let name = "HoldfastQueuesGrowWithoutConsumers";
    let alert = eventually(&format!("{name} fires"), STEP, || async {
        pika::publish(uri, UNREAD, 10).await?;
        prometheus.fires(name).await
    })
    .await?;
    says(&alert, &format!("Queues of cluster {NAMESPACE}/{CLUSTER} grow and have no consumer"))?;
    println!("e2e: {name} fires: {}", alert.annotations["summary"]);
    let queues = follow_advice(&alert).await?;
    let is_listed = queues.lines().any(|line| line.starts_with(UNREAD) && line.ends_with("\t0"));
    ensure!(is_listed, "the alert's command does not show that {UNREAD} has no consumers: {queues}");
    rabbitmqctl(&["delete_queue", UNREAD]).await?;
    prometheus.no_alerts(DEPENDS_ON_THE_DISK, STEP).await
}

/// Lets members end one after the other, on nodes that take no new pods, until a majority is away. They stay away.
async fn members_are_away(kubernetes: &Kubernetes, prometheus: &Prometheus, members: &[Pod]) -> Result<()> {
    let faults = [
        ("HoldfastTooFewReplicas", format!("Queues of cluster {NAMESPACE}/{CLUSTER} have fewer replicas")),
        ("HoldfastNoQuorum", format!("Cluster {NAMESPACE}/{CLUSTER} has no majority of its members")),
    ];
    for (member, (name, summary)) in members.iter().zip(&faults) {
        kubernetes.kubectl(&["cordon", &member.node]).await?;
        kubernetes.kubectl(&["delete", "pod", &member.name]).await?;
        // The alert must not end when Prometheus forgets the pod.
        eventually("Prometheus forgets the pod", STEP, || async {
            let scrapes = prometheus.query(&format!("up{{pod=\"{}\"}}", member.name)).await?;
            ensure!(scrapes.is_empty(), "it has {scrapes:?}");
            Ok(())
        })
        .await?;
        let alert = eventually(&format!("{name} fires"), STEP, || async {
            let alert = prometheus.fires(name).await?;
            says(&alert, summary)?;
            Ok(alert)
        })
        .await?;
        println!("e2e: {name} fires: {}", alert.annotations["summary"]);
        eventually("the alert's command names the missing member", STEP, || async {
            let described = follow_advice(&alert).await?;
            ensure!(is_missing(&described, &member.name), "{} is not said to be missing: {described}", member.name);
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Reads the member's entry in what `kubectl describe` prints of the cluster.
fn is_missing(described: &str, member: &str) -> bool {
    let fields = described.lines().filter_map(|line| line.trim().split_once(':'));
    let mut fields = fields.map(|(name, value)| (name, value.trim()));
    fields.any(|field| field == ("Name", member))
        && fields.find(|(name, _)| *name == "Ready") == Some(("Ready", "false"))
}

/// Checks the beginning of the alert's summary.
fn says(alert: &Alert, beginning: &str) -> Result<()> {
    let summary = alert.annotations.get("summary").context("an alert without a summary")?;
    ensure!(summary.starts_with(beginning), "the alert says {summary:?}");
    Ok(())
}

/// Runs the first command in the alert's description.
async fn follow_advice(alert: &Alert) -> Result<String> {
    let description = alert.annotations.get("description").context("an alert without a description")?;
    let command = description.split('`').nth(1).with_context(|| format!("no command in {description:?}"))?;
    let words: Vec<&str> = command.split_whitespace().collect();
    run_program(words[0], &words[1..], None).await
}
