//! `kubectl holdfast findings`: lists the queues, groups and clients that are in trouble, each with its next step.
//!
//! Findings are about applications, so they never change the exit code.

use anyhow::{Result, anyhow};
use clap::Args;
use holdfast::api::v1alpha1::Names;
use holdfast_admin::{CallError, percent_encoded};
use jiff::Timestamp;
use serde_json::Value;

use crate::{
    admin_client::Broker,
    kube_client::{Connection, object_name},
    output::{Exit, Output, printable},
    queue_incident_commands::reach,
    status::span,
};

const PATH: &str = "/api/holdfast/findings";

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Only those of this virtual host
    #[arg(long)]
    vhost: Option<String>,
    /// Also list the muted ones
    #[arg(long)]
    muted: bool,
}

/// `None` if the brokers are too old to have findings.
async fn read(broker: &Broker, path: &str) -> Result<Option<Vec<Value>>> {
    match broker.get(path).await {
        Err(CallError::Refused { status: 404, .. }) => Ok(None),
        found => Ok(Some(serde_json::from_value(found?)?)),
    }
}

pub async fn of_cluster(broker: &Broker) -> Result<Option<Vec<Value>>> {
    read(broker, PATH).await
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let names = connection.cluster(arguments.cluster.as_deref()).await?.names();
    let broker = reach(connection, Some(&names.cluster)).await?;
    let vhost = arguments.vhost.as_ref().map(|name| format!("/{}", percent_encoded(name))).unwrap_or_default();
    let Some(all) = read(&broker, &format!("{PATH}{vhost}?muted={}", arguments.muted)).await? else {
        return Err(match (of_cluster(&broker).await?, arguments.vhost) {
            (Some(_), Some(vhost)) => anyhow!("there is no virtual host '{vhost}'"),
            _ => anyhow!("the brokers are too old for this: set the cluster's spec.version to a newer one"),
        });
    };
    let texts: Vec<String> = all.iter().map(|it| paragraph(it, &names, Timestamp::now())).collect();
    output
        .print(&all, &if all.is_empty() { "No findings.".to_owned() } else { texts.join("\n\n") })
        .map(|()| Exit::Done)
}

fn text(value: &Value) -> String {
    printable(value.as_str().unwrap_or_default())
}

/// The object and what is wrong with it.
pub fn headline(finding: &Value) -> String {
    let [severity, type_, name, summary] = ["severity", "type", "name", "summary"].map(|key| text(&finding[key]));
    let vhost = Some(text(&finding["vhost"])).filter(|it| !it.is_empty() && type_ != "vhost");
    format!("{severity}: {type_} '{name}'{} {summary}", vhost.map(|it| format!(" in vhost '{it}'")).unwrap_or_default())
}

/// A replay gets a Job of its own, so that it takes nothing from a member.
fn command(next_step: &str, Names { namespace, cluster, .. }: &Names) -> String {
    match next_step.strip_prefix("holdfast-broker restore replay ") {
        Some(options) => format!("kubectl holdfast replay -n {namespace} {cluster} {options}"),
        None => format!("kubectl exec -n {namespace} svc/{cluster} -- {next_step}"),
    }
}

fn paragraph(finding: &Value, names: &Names, now: Timestamp) -> String {
    let age = span((now.as_second() - finding["since_ms"].as_i64().unwrap_or_default() / 1000).max(0));
    let muted = if finding["muted"] == true { ", muted" } else { "" };
    let lines = [
        format!("{} ({}, for {age}{muted})", headline(finding), text(&finding["kind"])),
        text(&finding["client"]["description"]),
        text(&finding["advice"]),
        command(&text(&finding["next_step"]), names),
    ];
    lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n  ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_finding_ends_with_a_command_that_can_be_pasted() {
        let finding = json!({
            "kind": "queue-paused", "severity": "notice", "type": "queue", "vhost": "/", "name": "a\nb", "since_ms": 0,
            "summary": "is paused", "advice": "Resume it.", "next_step": "rabbitmqctl resume_queue q", "client": null,
        });
        let expected = [
            "notice: queue 'a\\nb' in vhost '/' is paused (queue-paused, for 3m)",
            "  Resume it.",
            "  kubectl exec -n shop svc/orders -- rabbitmqctl resume_queue q",
        ];
        let now = Timestamp::from_second(180).expect("a time");
        assert_eq!(
            paragraph(&finding, &Names { cluster: "orders".into(), namespace: "shop".into() }, now),
            expected.join("\n")
        );
        let names = Names { cluster: "orders".into(), namespace: "shop".into() };
        let replay = command("holdfast-broker restore replay --queue=q --since=1h", &names);
        assert_eq!(replay, "kubectl holdfast replay -n shop orders --queue=q --since=1h");
    }
}
