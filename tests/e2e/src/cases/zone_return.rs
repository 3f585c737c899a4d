//! A cluster is created while a zone is out of service. When the zone returns, a member moves there under load.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::Context;
use super::cluster_under_load::ClusterUnderLoad;

const CLUSTER: &str = "returning";
/// The only node of its zone.
const NODE: &str = "n3";
const AFTER: Duration = Duration::from_secs(10);
const LIMIT: Duration = Duration::from_secs(240);

pub(super) async fn run(context: &Context) -> Result<()> {
    let kubernetes = &context.kubernetes;
    let spec =
        format!("  placement: {{whenUnsatisfiable: ScheduleAnyway, rebalanceAfterSeconds: {}}}\n", AFTER.as_secs());
    kubernetes.kubectl(&["cordon", NODE]).await?;
    let loaded = ClusterUnderLoad::start(kubernetes, CLUSTER, 3, &spec).await;
    let began = Instant::now();
    kubernetes.kubectl(&["uncordon", NODE]).await?;
    let loaded = loaded?;
    kubernetes.wait_for_condition(CLUSTER, "ZoneFaultTolerant", "False", LIMIT).await?;

    kubernetes.wait_for_condition(CLUSTER, "Ready", "False", LIMIT).await?;
    kubernetes.wait_for_condition(CLUSTER, "ZoneFaultTolerant", "True", LIMIT).await?;
    let status = loaded.ready(LIMIT).await?;
    let took = began.elapsed();
    loaded.client_impact("a member moves to a zone that has returned", began)?;
    let mut nodes: Vec<String> = kubernetes.broker_pods(CLUSTER).await?.into_iter().map(|pod| pod.node).collect();
    nodes.sort();
    ensure!(nodes == ["n1", "n2", NODE] && took >= AFTER, "after {took:?}, members run on {nodes:?}: {status}");
    loaded.replicas(3, LIMIT).await?;
    let verdict = loaded.finish().await?;
    println!("e2e: each zone has a member {:.1} s after the third has returned; {verdict:?}", took.as_secs_f64());
    Ok(())
}
