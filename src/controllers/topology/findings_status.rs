//! Copies the brokers' findings into the status of `Queue`, `Topic` and `SuperStream` resources, so that a team sees them
//! in its own namespace. They change no condition.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;

use super::{Pass, kinds::BrokerObject, management_client::Cluster};
use crate::api::v1alpha1::topology::TopologyFinding;

/// Without the figures, which would cause a write in each pass, and without clients and routing keys.
const PATH: &str = "/api/holdfast/findings?columns=kind,severity,type,vhost,name,stream,topic,since_ms,advice";
const MAX_IN_STATUS: usize = 10;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Row {
    kind: String,
    severity: String,
    #[serde(rename = "type")]
    type_: String,
    vhost: Option<String>,
    name: String,
    stream: Option<String>,
    topic: Option<String>,
    since_ms: i64,
    advice: String,
}

pub(super) struct Findings(Vec<Row>);

impl Findings {
    /// `None` if they are not known, as with older brokers. Statuses then stay as they are.
    pub async fn read(pass: &Pass<'_>, cluster: &Cluster) -> Option<Self> {
        cluster.get_json(pass.ctx, PATH).await.ok().map(Self)
    }

    /// Those about a queue or topic itself, and about the groups and consumers that read it.
    pub fn of(&self, object: &dyn BrokerObject) -> Vec<TopologyFinding> {
        let key = object.key("");
        let is_topic = object.is_partitioned();
        let is_itself = |row: &Row| {
            row.name == key.name()
                && if is_topic { row.type_ == "topic" } else { matches!(&*row.type_, "queue" | "stream") }
        };
        let is_of_reader = |row: &Row| (if is_topic { &row.topic } else { &row.stream }).as_deref() == Some(key.name());
        let is_own = |row: &&Row| row.vhost == key.vhost && (is_itself(row) || is_of_reader(row));
        let finding = |row: &Row| TopologyFinding {
            kind: row.kind.clone(),
            severity: row.severity.clone(),
            reader: (!is_itself(row)).then(|| row.name.clone()),
            since: Timestamp::from_second(row.since_ms / 1000).ok().map(Time),
            advice: row.advice.clone(),
        };
        self.0.iter().filter(is_own).take(MAX_IN_STATUS).map(finding).collect()
    }
}
