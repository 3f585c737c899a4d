//! Collects the logs of Holdfast's own containers for a support bundle.
//!
//! Other containers are skipped, since their logs could contain anything.

use std::time::Duration;

use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::LogParams;
use serde_json::Value;

use super::bundle::{Content, Found};
use super::objects::{items, namespaced_name};
use super::redact::is_holdfast;
use crate::kube_client::{Connection, describe_error};

/// How many logs are read at the same time.
const AT_ONCE: usize = 8;

/// How much of each log is read.
#[derive(Clone, Copy)]
pub struct LogLimits {
    pub lines: i64,
    pub since: Option<Duration>,
}

#[derive(Debug, PartialEq)]
struct Log {
    namespace: String,
    pod: String,
    container: String,
    /// Of the run before the last restart.
    previous: bool,
}

pub async fn read(connection: &Connection, pods: &[Value], part: LogLimits) -> Vec<Found> {
    let read = |log: Log| async move {
        let which = LogParams {
            container: Some(log.container.clone()),
            previous: log.previous,
            tail_lines: Some(part.lines),
            since_seconds: part.since.map(|since| since.as_secs().clamp(1, u32::MAX.into()) as i64),
            ..LogParams::default()
        };
        let text = Api::<Pod>::namespaced(connection.client.clone(), &log.namespace).logs(&log.pod, &which).await;
        let run = if log.previous { ".previous" } else { "" };
        (format!("logs/{}/{}{run}.log", log.pod, log.container), text.map(Content::Text).map_err(describe_error))
    };
    stream::iter(pods.iter().flat_map(logs_of)).map(read).buffered(AT_ONCE).collect().await
}

fn logs_of(pod: &Value) -> Vec<Log> {
    let (namespace, name) = namespaced_name(&pod["metadata"]);
    let containers = items(&pod["spec"]["initContainers"]).chain(items(&pod["spec"]["containers"]));
    let mut logs = Vec::new();
    for container in containers.filter(|it| is_holdfast(&it["command"])).filter_map(|it| it["name"].as_str()) {
        let mut statuses =
            items(&pod["status"]["initContainerStatuses"]).chain(items(&pod["status"]["containerStatuses"]));
        let has_restarted = statuses.any(|it| it["name"] == container && it["restartCount"].as_u64() > Some(0));
        let log =
            |previous| Log { namespace: namespace.clone(), pod: name.clone(), container: container.into(), previous };
        logs.extend([Some(log(false)), has_restarted.then(|| log(true))].into_iter().flatten());
    }
    logs
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_holdfasts_containers_are_read_and_after_a_restart_twice() {
        let pod = json!({
            "spec": {
                "initContainers": [{ "name": "first", "command": ["holdfast-broker"] }],
                "containers": [{ "name": "agent" }, { "name": "broker", "command": ["holdfast-broker"] }],
            },
            "status": { "containerStatuses": [{ "name": "agent", "restartCount": 1 }, { "name": "broker", "restartCount": 2 }] },
        });
        let logs = logs_of(&pod);
        let found: Vec<_> = logs.iter().map(|log| (log.container.as_str(), log.previous)).collect();
        assert_eq!(found, [("first", false), ("broker", false), ("broker", true)]);
    }
}
