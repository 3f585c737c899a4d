//! The kubectl plugin's commands for Kafka: `topics`, `groups` and `reset-offsets`.
//!
//! They call the brokers' management API, so they need neither a Kafka listener nor a user.

use anyhow::{Result, anyhow};
use clap::Args;
use holdfast_admin::{CallError, percent_encoded};
use indicatif::HumanBytes;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    kube_client::{Connection, object_name},
    output::{Exit, Output, table},
    queue_incident_commands::reach,
    status::span,
};

#[derive(Args)]
pub struct TopicsArguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Only this virtual host. Default: all
    #[arg(long)]
    vhost: Option<String>,
}

#[derive(Args)]
pub struct GroupsArguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// Only this virtual host. Default: all, or / with --group
    #[arg(long)]
    vhost: Option<String>,
    /// Show this group's partitions, with their offsets and consumers
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: Option<String>,
}

#[derive(Args)]
pub struct ResetArguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The consumer group
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: String,
    /// Its virtual host
    #[arg(long, default_value = "/")]
    vhost: String,
    /// Default: all topics in which the group has offsets
    #[arg(long)]
    topic: Option<String>,
    /// Only these partitions of the topic, such as 0,3
    #[arg(long, requires = "topic", value_delimiter = ',')]
    partitions: Option<Vec<u16>>,
    #[command(flatten)]
    target: Target,
    /// Reset the offsets. Without it, the command only shows what would change
    #[arg(long)]
    execute: bool,
}

/// The flags have the names of `kafka-consumer-groups`.
#[derive(Args)]
#[group(required = true, multiple = false)]
struct Target {
    /// Read all records again
    #[arg(long)]
    to_earliest: bool,
    /// Skip all records
    #[arg(long)]
    to_latest: bool,
    /// Continue at this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<u64>,
    /// Continue at the first record from this time on, such as 2026-12-24T09:41:00Z
    #[arg(long, value_name = "TIME")]
    to_datetime: Option<Timestamp>,
    /// Move each offset forward, or back if negative
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    shift_by: Option<i64>,
}

impl ResetArguments {
    fn body(&self) -> Value {
        let Target { to_earliest, to_latest, to_offset, to_datetime, shift_by } = self.target;
        let edge = to_earliest.then_some("earliest").or(to_latest.then_some("latest"));
        json!({
            "topic": self.topic,
            "partitions": self.partitions,
            "to": edge.map_or(json!(to_offset), Value::from),
            "to_ms": to_datetime.map(Timestamp::as_millisecond),
            "shift_by": shift_by,
            "dry_run": !self.execute,
        })
    }
}

/// Reads `/api/holdfast/KIND/VHOST/REST`, or posts `body` to it.
async fn call(connection: &Connection, cluster: Option<&str>, segments: &[&str], body: Option<Value>) -> Result<Value> {
    let broker = reach(connection, cluster).await?;
    let path = format!("/api/holdfast/{}", Vec::from_iter(segments.iter().map(|it| percent_encoded(it))).join("/"));
    let result = match body {
        Some(body) => broker.post(&path, &body).await,
        None => broker.get(&path).await,
    };
    match result {
        // A missing topic or group has a reason of its own.
        Err(CallError::Refused { status: 404, error, .. }) if error == "Not Found" => {
            Err(match (broker.get("/api/holdfast/topics?page=1&page_size=1").await, segments.get(1)) {
                (Ok(_), Some(vhost)) => anyhow!("there is no vhost '{vhost}'"),
                _ => anyhow!("the brokers are too old for this: set the cluster's spec.version to a newer one"),
            })
        }
        Err(CallError::Refused { error, .. }) => Err(anyhow!(error)),
        result => Ok(result?),
    }
}

pub async fn topics(connection: &Connection, output: Output, arguments: TopicsArguments) -> Result<Exit> {
    let segments = ["topics", arguments.vhost.as_deref().unwrap_or_default()];
    let topics = call(connection, arguments.cluster.as_deref(), &segments, None).await?;
    output.print(&topics, &topics_screen(&topics)).map(|()| Exit::Done)
}

pub async fn groups(connection: &Connection, output: Output, arguments: GroupsArguments) -> Result<Exit> {
    let (cluster, vhost) = (arguments.cluster.as_deref(), arguments.vhost.as_deref());
    if let Some(name) = &arguments.group {
        let group = call(connection, cluster, &["groups", vhost.unwrap_or("/"), name], None).await?;
        return output.print(&group, &group_screen(&group)).map(|()| Exit::Done);
    }
    let groups = call(connection, cluster, &["groups", vhost.unwrap_or_default()], None).await?;
    output.print(&groups, &groups_screen(items(&groups))).map(|()| Exit::Done)
}

pub async fn reset_offsets(connection: &Connection, output: Output, arguments: ResetArguments) -> Result<Exit> {
    let segments = ["groups", &arguments.vhost, &arguments.group, "reset-offsets"];
    let reset = call(connection, arguments.cluster.as_deref(), &segments, Some(arguments.body())).await?;
    output.print(&reset, &reset_screen(&reset)).map(|()| Exit::Done)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(values) => Vec::from_iter(values.iter().map(cell)).join(","),
        other => other.to_string(),
    }
}

fn cells(object: &Value, fields: &[&str]) -> Vec<String> {
    fields.iter().map(|field| cell(&object[field])).collect()
}

fn topics_screen(topics: &Value) -> String {
    let row = |topic: &Value| {
        let rate = |kind: &str| topic["message_stats"][kind]["rate"].as_f64().map(|rate| format!("{rate:.0}/s"));
        let size = topic["message_bytes"].as_u64().map(|bytes| HumanBytes(bytes).to_string());
        let mut row = cells(topic, &["vhost", "name", "partitions", "offline_partitions", "messages"]);
        row.extend([size, rate("publish_details"), rate("deliver_get_details")].map(|it| it.unwrap_or("-".to_owned())));
        row.push(cell(&topic["max_lag"]));
        row
    };
    match items(topics) {
        [] => "No topics.".to_owned(),
        all => table(
            &["VHOST", "TOPIC", "PARTITIONS", "OFFLINE", "RECORDS", "SIZE", "IN", "OUT", "LAG"],
            all.iter().map(row),
        ),
    }
}

fn groups_screen(groups: &[Value]) -> String {
    let row = |group: &Value| {
        let behind = group["lag_ms"].as_i64().filter(|ms| *ms > 0).map_or("-".to_owned(), |ms| span(ms / 1000));
        [cells(group, &["vhost", "name", "state", "members", "lag"]), vec![behind, cell(&group["topics"])]].concat()
    };
    match groups {
        [] => "No consumer groups.".to_owned(),
        all => table(&["VHOST", "GROUP", "STATE", "MEMBERS", "LAG", "BEHIND", "TOPICS"], all.iter().map(row)),
    }
}

fn group_screen(group: &Value) -> String {
    let fields = ["topic", "partition", "offset", "next_offset", "lag", "client_id"];
    let rows = items(&group["partition_details"]).iter().map(|partition| cells(partition, &fields));
    let partitions = table(&["TOPIC", "PARTITION", "OFFSET", "END", "LAG", "CLIENT"], rows);
    format!("{}\n\n{partitions}", groups_screen(std::slice::from_ref(group)))
}

fn reset_screen(reset: &Value) -> String {
    let fields = ["topic", "partition", "offset", "new_offset", "next_offset"];
    let rows = items(&reset["partitions"]).iter().map(|partition| cells(partition, &fields));
    let outcome = match (reset["dry_run"] == true, reset["state"].as_str()) {
        (false, Some("Dead")) => "The group did not exist. It is created with these offsets.",
        (false, _) => "The offsets are reset.",
        (true, Some("Dead")) => "This is a preview. The group does not exist: --execute would create it.",
        (true, Some("Empty")) => "This is a preview. To reset the offsets, add --execute.",
        (true, _) => "This is a preview. The group has members: stop its consumers, and then add --execute.",
    };
    format!("{}\n\n{outcome}", table(&["TOPIC", "PARTITION", "OFFSET", "NEW OFFSET", "END"], rows))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::{Command, Program};

    fn body_of(flags: &str) -> Option<Value> {
        let line = format!("holdfast reset-offsets --group g {flags}");
        let Command::ResetOffsets(arguments) = Program::try_parse_from(line.split_whitespace()).ok()?.command else {
            return None;
        };
        let mut body = arguments.body();
        body.as_object_mut()?.retain(|_, value| !value.is_null());
        Some(body)
    }

    #[test]
    fn a_reset_needs_one_target_and_is_a_preview_by_default() {
        assert_eq!(body_of("--to-earliest"), Some(json!({ "to": "earliest", "dry_run": true })));
        assert_eq!(body_of("--shift-by -5 --execute"), Some(json!({ "shift_by": -5, "dry_run": false })));
        assert_eq!(body_of("--to-datetime 1970-01-01T01:00:02+01:00"), Some(json!({ "to_ms": 2000, "dry_run": true })));
        let chosen = json!({ "topic": "t", "partitions": [0, 3], "to": 7, "dry_run": true });
        assert_eq!(body_of("--topic t --partitions 0,3 --to-offset 7"), Some(chosen));
        for wrong in ["--execute", "--to-earliest --to-latest", "--to-latest --partitions 1"] {
            assert_eq!(body_of(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_preview_says_what_is_in_the_way() {
        let partitions = json!([{ "topic": "t", "partition": 0, "offset": null, "new_offset": 3, "next_offset": 9 }]);
        let expected = [
            "TOPIC   PARTITION   OFFSET   NEW OFFSET   END",
            "t       0           -        3            9",
            "",
            "This is a preview. The group has members: stop its consumers, and then add --execute.",
        ];
        assert_eq!(
            reset_screen(&json!({ "dry_run": true, "state": "Stable", "partitions": partitions })),
            expected.join("\n")
        );
    }
}
