//! Adds the cluster's defaults for Kafka topics (`spec.kafkaTopics`) to the request that creates a topic.
//!
//! A topic keeps the defaults that it was created with, and the brokers' own copy may be stale: they get a change
//! seconds later, or only with a restart if they are old.

use serde_json::{Value, json};

use super::{
    compact_resource::TopologyResource, kinds::Request, management_client::Cluster, status_writer::Interruption,
};
use crate::{
    api::v1alpha1::{KafkaTopicsSpec, MessageQueueCluster, MessageQueueClusterSpec, Reason},
    cluster_view::broker_settings::TOPICS_VARIABLE,
};

/// The machine version of the first release that accepts defaults in that request.
const WITH_REQUEST_DEFAULTS: u32 = 12;

/// Adds the defaults to the request that creates a `Topic`. With older brokers it waits until they have them.
pub(super) fn add_to(
    requests: &mut [Request],
    cluster: &Cluster,
    object: &TopologyResource,
) -> Result<(), Interruption> {
    let spec = &cluster.object.spec;
    let is_set_in_pod = || spec.pod.as_ref().is_some_and(|pod| pod.to_string().contains(TOPICS_VARIABLE));
    if (object.kind.resource)().kind != "Topic" || is_set_in_pod() {
        return Ok(());
    }
    let (wanted, running) = (spec.kafka_topics.unwrap_or_default(), running(&cluster.object));
    if cluster.machine_version >= WITH_REQUEST_DEFAULTS {
        if let [Request { body: Some(Value::Object(body)), .. }] = requests
            && (spec.kafka_topics.is_some() || running != Some(wanted))
        {
            body.insert("defaults".into(), json!(wanted));
        }
    } else if (KafkaTopicsSpec { auto_create: wanted.auto_create, ..running.unwrap_or_default() }) != wanted {
        let message = "waiting until all brokers have restarted with the cluster's spec.kafkaTopics, since the topic \
                       would keep the previous defaults. If that waits for a window, `kubectl holdfast maintain` starts it";
        return Err(Interruption::waits(Reason::NotInEffect, message.to_owned()));
    }
    Ok(())
}

/// The defaults with which all members were last ready. Unknown during a rolling restart without a canary.
fn running(cluster: &MessageQueueCluster) -> Option<KafkaTopicsSpec> {
    let recorded = cluster.status.as_ref()?.rollout.as_ref()?.last_good_spec.as_ref()?;
    Some(serde_json::from_str::<MessageQueueClusterSpec>(recorded).ok()?.kafka_topics.unwrap_or_default())
}
