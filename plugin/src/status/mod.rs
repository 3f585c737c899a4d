//! `kubectl holdfast status`: summarises a cluster on one screen.
//!
//! This file gathers the facts; `report` evaluates them, `queues_at_risk` finds the queues at risk, and `text_output`
//! writes the text.
//!
//! The members are asked directly, so the screen is true also while the operator is away.

mod canary;
mod queues_at_risk;
mod report;
#[cfg(test)]
mod tests;
mod text_output;
mod unready_resources;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use clap::Args;
use futures::future::join_all;
use holdfast::api::v1alpha1::{
    MessageQueueBackup, MessageQueueBackupSchedule, MessageQueueCluster, MessageQueueRecovery, MessageQueueRestore,
    Names,
};
use holdfast_admin::{Health, Queue, RaftGroupInfo, calls};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::ListParams};

pub use self::text_output::span;
use crate::{
    admin_client::{ALL, Broker, Brokers},
    kube_client::{Connection, Kind, Refusal, object_name},
    operator_liveness::Operator,
    output::{Exit, Output, warn},
    shovel_federation_status::{self, Link},
};

#[derive(Args)]
pub struct Arguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
}

struct Facts {
    cluster: MessageQueueCluster,
    pods: Vec<Pod>,
    operator: Operator,
    /// Or why the user may not ask the members.
    answers: Result<Responses, String>,
    backups: Vec<MessageQueueBackup>,
    schedules: Vec<MessageQueueBackupSchedule>,
    restores: Vec<MessageQueueRestore>,
    recoveries: Vec<MessageQueueRecovery>,
    /// Objects of topology that are not Ready.
    topology: Vec<report::Finding>,
}

#[derive(Default)]
struct Responses {
    /// For each pod that runs: its answer, or why there is none.
    members: BTreeMap<String, Result<MemberResponse, String>>,
    /// All queues, if a member is silent. They include those that only silent members have.
    queues: Vec<Queue>,
    /// Members without an answer whose pod is Ready. The cause may be on the way there, such as a slow API server.
    unreached: BTreeSet<String>,
    links_down: Option<Vec<Link>>,
    findings: Option<Vec<serde_json::Value>>,
}

impl Responses {
    fn of(members: BTreeMap<String, Result<MemberResponse, String>>, pods: &[Pod]) -> Self {
        let ready = pods.iter().filter(|pod| is_ready(pod)).map(ResourceExt::name_any);
        let unreached = ready.filter(|pod| members.get(pod).is_some_and(Result::is_err)).collect();
        Self { members, unreached, ..Self::default() }
    }
}

struct MemberResponse {
    health: Health,
    groups: Vec<RaftGroupInfo>,
}

pub async fn run(connection: &Connection, output: Output, arguments: Arguments) -> Result<Exit> {
    let cluster = connection.cluster(arguments.cluster.as_deref()).await?;
    let (names, name) = (cluster.names(), cluster.name_any());
    let mut pods = connection.pods(&names).await?;
    pods.retain(|pod| !has_left(pod, &cluster));
    let (answers, operator, backups, schedules, restores, recoveries, topology) = tokio::join!(
        ask(connection, &names, &pods),
        Operator::find(connection),
        related(connection, |it: &MessageQueueBackup| it.spec.cluster.name == name),
        related(connection, |it: &MessageQueueBackupSchedule| it.spec.cluster.name == name),
        related(connection, |it: &MessageQueueRestore| it.spec.cluster.name == name),
        related(connection, |it: &MessageQueueRecovery| it.spec.cluster.name == name),
        unready_resources::unready(connection, &names),
    );
    let report =
        report::of(&Facts { cluster, pods, operator, answers, backups, schedules, restores, recoveries, topology });
    output.print(&report, &text_output::of(&report, Timestamp::now()))?;
    Ok(if report.well { Exit::Done } else { Exit::Bad })
}

/// The pod of a removed member stays `Terminating` for as long as its node is down.
fn has_left(pod: &Pod, cluster: &MessageQueueCluster) -> bool {
    let members = cluster.status.as_ref().map(|status| &status.members).filter(|members| !members.is_empty());
    pod.metadata.deletion_timestamp.is_some()
        && members.is_some_and(|all| all.iter().all(|it| it.name != pod.name_any()))
}

/// The screen is of use without these objects, too.
async fn related<K: Kind>(connection: &Connection, is_own: impl Fn(&K) -> bool) -> Vec<K> {
    let all = connection.list(&ListParams::default()).await.inspect_err(|error| warn(&format!("{error:#}")));
    all.unwrap_or_default().into_iter().filter(is_own).collect()
}

async fn ask(connection: &Connection, names: &Names, pods: &[Pod]) -> Result<Responses, String> {
    let running: Vec<String> = pods.iter().filter(|pod| is_running(pod)).map(ResourceExt::name_any).collect();
    let brokers = match Brokers::of(connection, names).await {
        Ok(brokers) => brokers,
        Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code == 403) => {
            return Err(format!("you may not read the Secret '{}'", names.tls_secret()));
        }
        Err(error) => {
            let members = running.into_iter().map(|pod| (pod, Err(format!("{error:#}")))).collect();
            return Ok(Responses::of(members, pods));
        }
    };
    let asked = join_all(running.iter().map(|pod| ask_member(&brokers, pod))).await;
    let is_forbidden = |error: &anyhow::Error| error.root_cause().to_string().contains("pods/portforward");
    if asked.iter().filter_map(|it| it.as_ref().err()).any(is_forbidden) {
        return Err("you may not forward ports".into());
    }
    let answered: Vec<&(Broker, MemberResponse)> = asked.iter().flatten().collect();
    let mut queues = Vec::new();
    if let Some((broker, _)) = answered.iter().find(|(_, answer)| answer.health.members.len() > answered.len()) {
        queues = broker.ask(calls::GetQueues { limit: ALL }).await.map(|reply| reply.queues).unwrap_or_default();
    }
    let (mut links_down, mut findings) = (None, None);
    if let Some((broker, _)) = answered.iter().find(|(_, answer)| answer.health.quorum) {
        links_down = shovel_federation_status::down(broker).await.inspect_err(|error| warn(&format!("{error:#}"))).ok();
        findings =
            crate::findings::of_cluster(broker).await.inspect_err(|error| warn(&format!("{error:#}"))).ok().flatten();
    }
    let answers = asked.into_iter().map(|it| it.map(|(_, answer)| answer).map_err(|error| format!("{error:#}")));
    Ok(Responses { queues, links_down, findings, ..Responses::of(running.into_iter().zip(answers).collect(), pods) })
}

async fn ask_member(brokers: &Brokers, pod: &str) -> Result<(Broker, MemberResponse)> {
    let broker = brokers.connect(pod).await?;
    let health = broker.ask(calls::GetHealth {}).await?;
    let groups = match health.cluster_id {
        Some(_) => broker.ask(calls::GetGroups { limit: ALL }).await?.groups,
        None => Vec::new(),
    };
    Ok((broker, MemberResponse { health, groups }))
}

pub fn is_running(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
}

pub fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none() && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}
