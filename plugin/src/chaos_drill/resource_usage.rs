//! Samples the members' CPU and memory usage during the chaos test (`kubectl holdfast drill`).
//!
//! Both are in the members' own metrics. Older brokers do not report CPU; then it comes from metrics-server.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast::{api::v1alpha1::BROKER_CONTAINER, formats::quantity::quantity};
use http::Request;
use serde::Serialize;
use serde_json::Value;
use tokio::time::sleep;

use super::member_health::Members;
use crate::admin_client::{METRICS_PORT, metrics};
use crate::kube_client::Connection;
use crate::port_forward::Forward;

const EVERY: Duration = Duration::from_secs(1);

/// What one member has used. A value is absent if nothing has reported it.
#[derive(Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    pub pod: String,
    pub mean_cpu_cores: Option<f64>,
    pub peak_cpu_cores: Option<f64>,
    pub peak_memory_bytes: Option<u64>,
}

pub struct Meter {
    connection: Connection,
    members: Vec<Tally>,
}

#[derive(Default)]
struct Tally {
    pod: String,
    /// The CPU time that the present process had used at the last reading.
    last: Option<(f64, Instant)>,
    cores: Vec<f64>,
    peak_memory_bytes: Option<u64>,
}

impl Meter {
    pub fn new(connection: &Connection, members: &Members) -> Self {
        let members = members.pods().into_iter().map(|pod| Tally { pod, ..Tally::default() }).collect();
        Self { connection: connection.clone(), members }
    }

    /// Takes readings until it is dropped. One that fails is left out.
    pub async fn run(&mut self) -> Infallible {
        join_all(self.members.iter_mut().map(|tally| tally.watch(&self.connection))).await;
        std::future::pending().await
    }

    pub fn usage(&self) -> Vec<Usage> {
        self.members.iter().map(Tally::usage).collect()
    }
}

impl Tally {
    async fn watch(&mut self, connection: &Connection) {
        loop {
            // The forward ends with its pod, and the next pod counts from zero.
            self.last = None;
            if let Ok(forward) = Forward::open(connection, &self.pod, 0, METRICS_PORT).await {
                while let Ok(metrics) = metrics(&forward).await {
                    self.record(&metrics, Instant::now());
                    if self.last.is_none() {
                        self.cores.extend(from_metrics_server(connection, &self.pod).await);
                    }
                    sleep(EVERY).await;
                }
            }
            sleep(EVERY).await;
        }
    }

    fn record(&mut self, metrics: &str, now: Instant) {
        let value = |name| metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
        let bytes = value("process_resident_memory_bytes ").map(|bytes| bytes as u64);
        self.peak_memory_bytes = self.peak_memory_bytes.max(bytes);
        if let Some(seconds) = value("process_cpu_seconds_total ")
            && let Some((before, then)) = self.last.replace((seconds, now))
            && seconds >= before
        {
            self.cores.push((seconds - before) / (now - then).as_secs_f64());
        }
    }

    fn usage(&self) -> Usage {
        let sum = self.cores.iter().copied().reduce(|a, b| a + b);
        Usage {
            pod: self.pod.clone(),
            mean_cpu_cores: sum.map(|sum| sum / self.cores.len() as f64),
            peak_cpu_cores: self.cores.iter().copied().reduce(f64::max),
            peak_memory_bytes: self.peak_memory_bytes,
        }
    }
}

async fn from_metrics_server(connection: &Connection, pod: &str) -> Option<f64> {
    let path = format!("/apis/metrics.k8s.io/v1beta1/namespaces/{}/pods/{pod}", connection.namespace);
    cores_in(&connection.client.request(Request::get(path).body(Vec::new()).ok()?).await.ok()?)
}

fn cores_in(pod_metrics: &Value) -> Option<f64> {
    let broker = pod_metrics["containers"].as_array()?.iter().find(|it| it["name"] == BROKER_CONTAINER)?;
    let cpu = broker["usage"]["cpu"].as_str()?;
    let small = |(unit, per_core): (char, f64)| Some(quantity(cpu.strip_suffix(unit)?)? / per_core);
    [('n', 1e9), ('u', 1e6)].into_iter().find_map(small).or_else(|| quantity(cpu))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rates_come_from_two_readings_of_one_process() {
        let (mut tally, start) = (Tally::default(), Instant::now());
        tally.record("", start);
        assert_eq!(tally.usage(), Usage::default());
        for (at, seconds, bytes) in [(0, 100.0, 7), (10, 105.0, 9), (20, 0.5, 8), (24, 1.5, 8)] {
            let metrics = format!("process_cpu_seconds_total {seconds}\nprocess_resident_memory_bytes {bytes}\n");
            tally.record(&metrics, start + Duration::from_secs(at));
        }
        let usage = tally.usage();
        assert_eq!(
            (usage.mean_cpu_cores, usage.peak_cpu_cores, usage.peak_memory_bytes),
            (Some(0.375), Some(0.5), Some(9))
        );
    }

    #[test]
    fn metrics_server_is_read_in_each_of_its_units() {
        for (cpu, cores) in
            [("250000000n", Some(0.25)), ("250000u", Some(0.25)), ("250m", Some(0.25)), ("0", Some(0.0)), ("", None)]
        {
            let containers =
                json!([{ "name": "agent", "usage": { "cpu": "9" } }, { "name": "broker", "usage": { "cpu": cpu } }]);
            assert_eq!(cores_in(&json!({ "containers": containers })), cores, "{cpu}");
        }
    }
}
