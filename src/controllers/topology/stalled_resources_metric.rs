//! Exports a Prometheus metric that counts the custom resources for queues, users and other broker objects whose
//! condition is `Stalled`.
//!
//! It is computed from the watched resources at every scrape.

use std::{collections::BTreeMap, fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};

use super::TopologyResource;
use crate::api::v1alpha1::ConditionType;

/// Holds the function that lists the objects.
pub struct TopologyMetrics(pub Box<dyn Fn() -> Vec<Arc<TopologyResource>> + Send + Sync>);

impl fmt::Debug for TopologyMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TopologyMetrics")
    }
}

impl Collector for TopologyMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut counts: BTreeMap<[(&str, String); 3], i64> = BTreeMap::new();
        for object in (self.0)() {
            let Some(mut reason) = object.condition(ConditionType::Stalled).map(|it| it.reason) else { continue };
            // The encoder does not escape label values.
            reason.retain(|letter| letter.is_ascii_alphanumeric());
            let kind = (object.kind.resource)().kind;
            *counts
                .entry([("namespace", object.namespace.clone()), ("kind", kind), ("reason", reason)])
                .or_default() += 1;
        }
        let (name, help) = ("holdfast_topology_objects_stalled", "Topology objects whose condition Stalled is True");
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        counts.iter().try_for_each(|(labels, count)| ConstGauge::new(*count).encode(family.encode_family(labels)?))
    }
}
