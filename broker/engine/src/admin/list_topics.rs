//! Lists Kafka topics with the streams that are their partitions, the virtual hosts that have consumer groups, and the
//! groups that a user may see.

use std::collections::BTreeSet;

use holdfast_access::{Gate, Identity, KafkaLogin};
use holdfast_kafka::topics::{Catalog, Topic, View, topic_of};
use holdfast_machines::meta::MetaMachine;

use crate::api::{PartitionStream, TopicLayout, Vhosts};
use crate::kafka::consumer_groups_queue;

pub(super) fn vhosts_with_groups(vhosts: &Vhosts, metadata: Option<&MetaMachine>) -> Vec<String> {
    let Some(meta) = metadata else { return Vec::new() };
    let names = vhosts.within(meta).into_iter().map(|(name, _)| name);
    names.filter(|name| consumer_groups_queue(meta, name).is_some()).map(str::to_owned).collect()
}

/// Those that the user could list as a Kafka client.
pub(super) fn visible_groups(user: &Identity, vhost: &str, mut groups: Vec<String>, meta: &MetaMachine) -> Vec<String> {
    let gate = Gate::new(meta, user, vhost).over_kafka(KafkaLogin::Authenticated);
    let view = View {
        meta,
        vhost,
        catalog: &Catalog::default(),
        checked: &Default::default(),
        gate,
        defaults: &Default::default(),
    };
    groups.retain(|group| view.lists_group(group));
    groups
}

pub(super) fn topics_in(vhosts: &Vhosts, only: Option<&str>, metadata: Option<&MetaMachine>) -> Vec<TopicLayout> {
    let Some(meta) = metadata else { return Vec::new() };
    let stream = |queue| Some(PartitionStream { queue, name: meta.queue(queue)?.name.clone() });
    let mut layouts = Vec::new();
    for (vhost, content) in vhosts.within(meta) {
        let names: BTreeSet<&str> = match only {
            Some(name) => [name].into(),
            None => content.queues.values().filter_map(|queue| topic_of(meta, *queue)).collect(),
        };
        layouts.extend(names.into_iter().filter_map(|name| Topic::find(meta, vhost, name)).map(|topic| TopicLayout {
            vhost: vhost.to_owned(),
            name: topic.name,
            partitions: topic.partitions.into_iter().map(|queue| queue.and_then(stream)).collect(),
        }));
    }
    layouts
}
