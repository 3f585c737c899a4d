//! Finds the streams that a name stands for: one stream, or the partitions of a topic or super stream.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::rabbitmqctl::{Api, CommandError, segment};

/// The management API, for the objects of one virtual host.
#[derive(Clone, Copy)]
pub(super) struct Vhost<'a> {
    pub(super) api: &'a Api,
    pub(super) name: &'a str,
}

#[derive(Deserialize)]
pub(super) struct Topic {
    /// In the order of their numbers. A deleted one has no name.
    partition_details: Vec<Partition>,
}

#[derive(Deserialize)]
struct Partition {
    name: Option<String>,
}

/// What the API says of a queue or stream.
#[derive(Deserialize)]
struct Described {
    #[serde(rename = "type")]
    type_: String,
    kafka_topic: Option<String>,
    #[serde(default)]
    topic_config: serde_json::Value,
    first_offset: Option<u64>,
    next_offset: Option<u64>,
}

pub(super) struct Stream {
    pub(super) name: String,
    pub(super) first_offset: u64,
    pub(super) next_offset: u64,
}

impl Topic {
    pub(super) fn stream_of(&self, partition: usize) -> Option<&str> {
        self.partition_details.get(partition)?.name.as_deref()
    }
}

impl Vhost<'_> {
    pub(super) fn path(self, kind: &str, rest: &str) -> String {
        format!("{kind}/{}{rest}", segment(self.name))
    }

    pub(super) async fn read<T: DeserializeOwned>(self, kind: &str, rest: &str) -> Result<T, CommandError> {
        let path = self.path(kind, rest);
        let unexpected = |error| CommandError::failed(format!("the response to /api/{path} is unexpected: {error}"));
        serde_json::from_value(self.api.get(&path).await?).map_err(unexpected)
    }

    pub(super) async fn topic(self, name: &str) -> Result<Topic, CommandError> {
        self.read("holdfast/topics", &format!("/{}", segment(name))).await
    }

    pub(super) async fn streams_of(self, name: &str) -> Result<Vec<Stream>, CommandError> {
        if name.is_empty() {
            return Err(CommandError::usage("the name is empty: give that of a topic or stream".to_owned()));
        }
        let names = match self.api.exists(&self.path("queues", &format!("/{}", segment(name)))).await? {
            true => vec![name.to_owned()],
            false => self.topic(name).await?.partition_details.into_iter().filter_map(|it| it.name).collect(),
        };
        let mut streams = Vec::new();
        for stream in names {
            streams.push(self.stream(stream, name).await?);
        }
        Ok(streams)
    }

    /// `given` is the name in the command.
    async fn stream(self, name: String, given: &str) -> Result<Stream, CommandError> {
        let it: Described = self.read("queues", &format!("/{}", segment(&name))).await?;
        let is_compacted = it.topic_config["cleanup.policy"].as_str().is_some_and(|it| it.contains("compact"));
        let why =
            match (it.kafka_topic.filter(|topic| name == given && topic != given), it.first_offset, it.next_offset) {
                _ if it.type_ != "stream" => format!("{name} is a queue, which keeps no consumed messages"),
                _ if is_compacted => {
                    format!("{given} is compacted, so its old records are current values: grow the volumes")
                }
                (Some(topic), ..) => format!("{name} is a partition: give the name of its topic, {topic}"),
                (None, Some(first_offset), Some(next_offset)) => return Ok(Stream { name, first_offset, next_offset }),
                (None, ..) => format!("the leader of {name} does not respond: try again"),
            };
        Err(CommandError::failed(why))
    }
}
