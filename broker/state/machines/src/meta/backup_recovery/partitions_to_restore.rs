//! Lists the partitions and bindings to create, with their new names, when a Kafka topic or a stream is restored from a
//! backup into a running cluster.

use crate::codec::codec_struct;
use crate::field_table::{Arguments, Value};
use crate::ids::QueueId;
use crate::meta::command::{Binding, Destination};
use crate::meta::machine::MetaMachine;
use crate::meta::protocols::kafka_topic_settings::{KAFKA_TOPIC, TopicSettings};
use crate::meta::record_types::{ExchangeInfo, QueueInfo};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredStream {
    /// Its id in the backup.
    pub original: QueueId,
    pub name: String,
    pub arguments: Arguments,
    pub settings: TopicSettings,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamLayout {
    pub streams: Vec<RestoredStream>,
    /// Those of a super stream. A restored virtual host brings its own, and the bindings too.
    pub exchanges: BTreeMap<String, ExchangeInfo>,
    /// Those that make the streams partitions.
    pub bindings: Vec<Binding>,
    /// The name under which Kafka clients knew the streams, if it changes.
    pub former_topic: Option<String>,
}

codec_struct! {
    RestoredStream { original, name, arguments, settings }
    StreamLayout { streams, exchanges, bindings, former_topic }
}

/// A stream of any name can be bound as a partition. No two of them get the same new name.
fn partition_name(stream: &str, name: &str, new_name: &str) -> String {
    match stream.strip_prefix(name).filter(|rest| rest.starts_with(['#', '-'])) {
        Some(rest) => format!("{new_name}{rest}"),
        None if name == new_name => stream.to_owned(),
        None => format!("{new_name}.{stream}"),
    }
}

impl MetaMachine {
    /// `None` unless it is a stream.
    pub fn stream_to_restore(&self, original: QueueId) -> Option<RestoredStream> {
        let QueueInfo { name, arguments, .. } = self.queue(original).filter(|info| info.is_stream())?.clone();
        Some(RestoredStream { original, name, arguments, settings: self.topic_settings(original).clone() })
    }

    fn bindings_to(&self, vhost: &str, stream: &str) -> impl Iterator<Item = &Binding> + use<'_> {
        let destination = Destination::Queue { name: stream.to_owned() };
        self.vhost(vhost).and_then(|vhost| vhost.bindings.get(&destination)).into_iter().flatten()
    }

    /// Under its own name, a partition returns into its super stream. Under another one, it is a topic by itself.
    pub fn layout_of_stream(&self, vhost: &str, name: &str, new_name: &str) -> Option<StreamLayout> {
        let mut stream = self.stream_to_restore(*self.vhost(vhost)?.queues.get(name)?)?;
        let mut numbered = self.bindings_to(vhost, name).filter(|binding| binding.partition().is_some());
        if name == new_name {
            let bindings = numbered.cloned().collect();
            return Some(StreamLayout { streams: vec![stream], bindings, ..StreamLayout::default() });
        }
        let topic = numbered.find(|it| self.is_super_stream(vhost, &it.source)).map_or(name, |it| &it.source);
        new_name.clone_into(&mut stream.name);
        stream.arguments.set(KAFKA_TOPIC, None);
        Some(StreamLayout { streams: vec![stream], former_topic: Some(topic.to_owned()), ..StreamLayout::default() })
    }

    /// `None` unless it is a super stream with partitions.
    pub fn layout_of_super_stream(&self, vhost: &str, name: &str, new_name: &str) -> Option<StreamLayout> {
        let own = self.is_super_stream(vhost, name).then(|| self.exchanges_of_super_stream(vhost, name))?;
        let renamed = |exchange: &str| exchange.replacen(name, new_name, 1);
        let mut layout = StreamLayout {
            exchanges: own
                .iter()
                .filter_map(|it| Some((renamed(it), self.exchange(vhost, it).ok()?.clone())))
                .collect(),
            former_topic: (name != new_name).then(|| name.to_owned()),
            ..StreamLayout::default()
        };
        let returns = |it: &&Binding| own.contains(&it.source) || (name == new_name && it.partition().is_some());
        for mut stream in self.partitions_of(vhost, name).into_iter().filter_map(|id| self.stream_to_restore(id)) {
            let bindings = self.bindings_to(vhost, &stream.name).filter(returns);
            stream.name = partition_name(&stream.name, name, new_name);
            layout.bindings.extend(bindings.map(|binding| Binding {
                source: renamed(&binding.source),
                destination: Destination::Queue { name: stream.name.clone() },
                ..binding.clone()
            }));
            if name != new_name && stream.arguments.get(KAFKA_TOPIC).is_some() {
                stream.arguments.set(KAFKA_TOPIC, Some(Value::string(new_name)));
            }
            layout.streams.push(stream);
        }
        Some(layout).filter(|layout| !layout.streams.is_empty())
    }
}
