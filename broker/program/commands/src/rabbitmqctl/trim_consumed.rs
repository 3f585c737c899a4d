//! The command `trim_consumed`, which frees disk space by deleting what all readers of a topic or stream have consumed.

use std::collections::BTreeMap;

use holdfast_engine::admin::KAFKA_GROUP_PREFIX;
use http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{Api, CommandError, CtlArgs, segment};

/// The management API describes a stream as a topic with one partition.
#[derive(Deserialize)]
struct Topic {
    #[serde(default)]
    compacted: bool,
    partition_details: Vec<Partition>,
}

/// A deleted partition has no name, and one whose leader is silent has no offset.
#[derive(Deserialize)]
struct Partition {
    partition: i32,
    name: Option<String>,
    first_offset: Option<u64>,
}

#[derive(Deserialize)]
struct Named {
    name: String,
}

#[derive(Deserialize)]
struct NamedConsumer {
    name: String,
    offset: u64,
}

#[derive(Deserialize)]
struct Group {
    partition_details: Vec<GroupPartition>,
}

#[derive(Deserialize)]
struct GroupPartition {
    topic: String,
    partition: i32,
    offset: Option<u64>,
}

/// The stored offsets of groups and named consumers, by name and partition.
#[derive(Default)]
struct Readers(BTreeMap<String, BTreeMap<i32, u64>>);

impl Readers {
    /// If two sources disagree, the lower offset counts.
    fn add(&mut self, name: String, partition: i32, offset: u64) {
        let known = self.0.entry(name).or_default().entry(partition).or_insert(offset);
        *known = offset.min(*known);
    }

    /// All readers are past the messages before this offset. One without an offset here still needs the whole partition.
    fn consumed_before(&self, partition: i32) -> u64 {
        self.0.values().map(|offsets| offsets.get(&partition).copied().unwrap_or(0)).min().unwrap_or(0)
    }

    fn names(&self) -> String {
        Vec::from_iter(self.0.keys().map(|name| format!("{name:?}"))).join(", ")
    }
}

async fn read<T: DeserializeOwned>(api: &Api, path: &str) -> Result<T, CommandError> {
    serde_json::from_value(api.get(path).await?)
        .map_err(|error| CommandError::failed(format!("the member's response to /api/{path} is unexpected: {error}")))
}

/// Fails unless the coordinator and each partition's leader respond, since a missing reader would lose messages.
async fn readers_of(api: &Api, vhost: &str, name: &str, topic: &Topic) -> Result<Readers, CommandError> {
    let mut readers = Readers::default();
    for Partition { partition, name: stream, .. } in &topic.partition_details {
        let Some(stream) = stream else { continue };
        let path = format!("holdfast/streams/{vhost}/{}/consumers", segment(stream));
        for consumer in read::<Vec<NamedConsumer>>(api, &path).await? {
            readers.add(consumer.name, *partition, consumer.offset);
        }
    }
    // Leaders list groups too, but only some seconds after their first commit.
    for Named { name: group } in read::<Vec<Named>>(api, &format!("holdfast/groups/{vhost}")).await? {
        let described: Group = read(api, &format!("holdfast/groups/{vhost}/{}", segment(&group))).await?;
        for it in described.partition_details.into_iter().filter(|it| it.topic == name) {
            readers.add(format!("{KAFKA_GROUP_PREFIX}{group}"), it.partition, it.offset.unwrap_or(0));
        }
    }
    Ok(readers)
}

/// Carries out the command. Returns what to print.
pub async fn execute(args: &CtlArgs, api: &Api, name: &str) -> Result<String, CommandError> {
    let vhost = segment(&args.vhost);
    let refuse = |why: String| Err(CommandError::failed(format!("nothing was deleted, because {why}")));
    let topic: Topic = read(api, &format!("holdfast/topics/{vhost}/{}", segment(name))).await?;
    if topic.compacted {
        return refuse(format!("{name} is compacted, so its old records are current values: grow the volumes"));
    }
    let readers = readers_of(api, &vhost, name, &topic).await?;
    if readers.0.is_empty() {
        return refuse(format!(
            "no group or named consumer has an offset in {name}: lower its retention, or grow the volumes"
        ));
    }
    let mut messages = 0;
    for Partition { partition, name: stream, first_offset } in &topic.partition_details {
        let before = readers.consumed_before(*partition);
        let consumed = before.saturating_sub(first_offset.unwrap_or(0));
        let Some(stream) = stream.as_ref().filter(|_| consumed > 0) else { continue };
        messages += match args.execute {
            true => trim(api, &format!("holdfast/streams/{vhost}/{}/trim", segment(stream)), before).await?,
            false => consumed,
        };
    }
    let readers = readers.names();
    Ok(match args.execute {
        true => format!("Messages removed from {name}: {messages}. Its readers are {readers}"),
        false => format!(
            "Messages that all readers of {name} have consumed: at most {messages}. Its readers are {readers}. \
             Applications that store no offset are not among them. To delete these messages, add --execute"
        ),
    })
}

/// Returns the number of deleted messages.
async fn trim(api: &Api, path: &str, before: u64) -> Result<u64, CommandError> {
    let done = api.call(Method::POST, path, Some(json!({ "before": before }))).await?;
    Ok(done["trimmed"].as_u64().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_keeps_what_any_reader_of_the_topic_lacks() {
        let mut readers = Readers::default();
        assert_eq!(readers.consumed_before(0), 0, "nobody has read it");
        for (name, partition, offset) in [("a", 0, 9), ("b", 0, 7), ("a", 1, 5), ("a", 2, 8), ("b", 2, 3), ("b", 2, 6)]
        {
            readers.add(name.into(), partition, offset);
        }
        assert_eq!([0, 1, 2].map(|partition| readers.consumed_before(partition)), [7, 0, 3]);
    }
}
