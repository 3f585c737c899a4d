//! Reads the cluster's health from Kubernetes and from every member, so that the chaos test (`drill`) can
//! [decide](super::safety_check) whether removing a pod is safe.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use futures::future::{join_all, try_join_all};
use holdfast::{
    api::v1alpha1::MessageQueueCluster,
    cluster_view::observe::{MemberFacts, ObservedCluster, PodFacts},
};
use holdfast_admin::{ADMIN_PORT, AdminClient, Call, CallError, Hold, RaftGroupInfo, calls};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, ResourceExt as _};

use super::number;
use super::safety_check::ClusterState;
use super::wait::Wait;
use crate::admin_client::{ALL, Brokers};
use crate::kube_client::Connection;
use crate::port_forward::ReconnectingForward;
use crate::status::is_ready;

/// Time limit for one call.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for deleting the queue. Ctrl-C also ends the forwards, which then have to be opened again.
const CLEAN_UP: Duration = Duration::from_secs(20);

/// The members that the cluster had when the drill began.
pub struct Members {
    connection: Connection,
    cluster: String,
    all: Vec<Member>,
}

struct Member {
    pod: String,
    admin: AdminClient,
    forward: ReconnectingForward,
}

pub fn pods_of(cluster: &MessageQueueCluster) -> Vec<String> {
    cluster.status_or_default().members.into_iter().map(|member| member.name).collect()
}

impl Members {
    pub async fn reach(connection: &Connection, cluster: &MessageQueueCluster) -> Result<Self> {
        let brokers = &Brokers::of(connection, &cluster.names()).await?;
        let reach = |pod: String| async move {
            let forward = ReconnectingForward::open(connection, &pod, ADMIN_PORT).await?;
            anyhow::Ok(Member { admin: brokers.client_at(&pod, forward.address), pod, forward })
        };
        let all = try_join_all(pods_of(cluster).into_iter().map(reach)).await?;
        ensure!(!all.is_empty(), "its status lists no members");
        Ok(Self { connection: connection.clone(), cluster: cluster.name_any(), all })
    }

    pub fn pods(&self) -> Vec<String> {
        self.all.iter().map(|member| member.pod.clone()).collect()
    }

    pub async fn wake(&self, pod: &str) {
        join_all(self.all.iter().filter(|it| it.pod == pod).map(|it| it.forward.wake())).await;
    }

    /// Fails unless every member answers.
    pub async fn observe(&self) -> Result<ClusterState> {
        let cluster: MessageQueueCluster = self.connection.get(&self.cluster).await?;
        ensure!(pods_of(&cluster) == self.pods(), "the cluster has other members than when the drill began");
        // The queues may be many. The replicas come last, so that they are fresh when a pod is removed.
        let queues = self.all[0].ask(calls::GetQueues { limit: ALL }).await?.queues;
        let mut state = ClusterState {
            cluster,
            observed: ObservedCluster::default(),
            groups: Vec::new(),
            queues,
            backups: Vec::new(),
        };
        // No call is dropped when another fails: kubectl may end a forward whose connection is cut.
        for (member, answers) in self.all.iter().zip(join_all(self.all.iter().map(|it| self.answers(it))).await) {
            let (facts, groups, holds) = answers?;
            state.observed.members.insert(number(&member.pod), facts);
            state.groups.extend(groups);
            state.backups.extend(holds.into_iter().map(|hold| hold.id));
        }
        Ok(state)
    }

    async fn answers(&self, member: &Member) -> Result<(MemberFacts, Vec<RaftGroupInfo>, Vec<Hold>)> {
        let mut pod = self.pod(&member.pod).await?;
        if let Some(node) = &pod.node {
            // Not everybody may read nodes.
            let node = Api::<Node>::all(self.connection.client.clone()).get(node).await.ok();
            pod.node_going = node.and_then(|node| node.spec?.unschedulable).unwrap_or(false);
        }
        let holds = member.ask(calls::GetHolds {}).await?.holds;
        let health = member.ask(calls::GetHealth {}).await?;
        let groups = member.ask(calls::GetGroups { limit: ALL }).await?.groups;
        Ok((MemberFacts { pod: Some(pod), answer: Some(Ok(health)), ..MemberFacts::default() }, groups, holds))
    }

    pub async fn pod(&self, name: &str) -> Result<PodFacts> {
        let pod: Pod = self.connection.get(name).await?;
        Ok(PodFacts {
            name: name.to_owned(),
            uid: pod.uid().context("a pod without a UID")?,
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            going: pod.metadata.deletion_timestamp.is_some(),
            ready: is_ready(&pod),
            ..PodFacts::default()
        })
    }

    /// Deletes the queue, if it exists, through any member.
    pub async fn delete_queue(&self, vhost: &str, name: &str) -> Result<()> {
        let mut wait = Wait::new(Instant::now(), CLEAN_UP);
        for member in self.all.iter().cycle() {
            let call = calls::DeleteQueue { vhost: vhost.into(), name: name.into(), if_empty: false, if_unused: false };
            match member.admin.request(call, TIMEOUT).await {
                Ok(_) | Err(CallError::Refused { status: 404, .. }) => break,
                Err(error) => ensure!(wait.goes_on("the queue is not deleted yet").await, "{}: {error}", member.pod),
            }
        }
        Ok(())
    }
}

impl Member {
    async fn ask<C: Call>(&self, call: C) -> Result<C::Reply> {
        self.admin.request(call, TIMEOUT).await.map_err(|error| anyhow!("{}: {error}", self.pod))
    }
}
