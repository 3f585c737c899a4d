//! Decides whether the chaos test (`kubectl holdfast drill`) can safely remove a pod. Does no I/O.
//!
//! This is the rule by which the operator restarts members, without its exceptions: the operator has to go on at some
//! time, and a drill does not.

use std::collections::BTreeSet;

use holdfast::{
    api::v1alpha1::{CertificateLoginMode, ConditionType, MessageQueueCluster},
    cluster_view::observe::ObservedCluster,
    controllers::messagequeuecluster::plan::others_unfit,
};
use holdfast_admin::{Queue, RaftGroupInfo, StopImpact};

/// The names of drills' queues begin with this.
pub const QUEUE_PREFIX: &str = "holdfast-drill-";

/// Why no pod may be removed.
#[derive(Debug, PartialEq, Eq)]
pub enum Blocker {
    /// It may end by itself, as when a replica catches up.
    Passing(String),
    /// Waiting does not help.
    Lasting(String),
}

/// The cluster at one moment.
pub struct ClusterState {
    pub cluster: MessageQueueCluster,
    /// Every member that the status lists, with its pod and its health.
    pub observed: ObservedCluster,
    /// The groups of all members that answer: each group is there once for each of its replicas.
    pub groups: Vec<RaftGroupInfo>,
    pub queues: Vec<Queue>,
    /// The backups for which members hold files.
    pub backups: Vec<String>,
}

/// What the drill may put up with.
pub struct Allowed<'a> {
    pub own_queue: &'a str,
    pub transient_queues: bool,
}

/// Why this cluster cannot have a drill, whatever its brokers say.
pub fn unsuitable(cluster: &MessageQueueCluster) -> Option<&'static str> {
    let (spec, status) = (&cluster.spec, cluster.status_or_default());
    let login = spec.listeners.certificate_login.as_ref().map(|login| login.mode);
    let reasons = [
        (cluster.metadata.deletion_timestamp.is_some(), "it is being deleted"),
        (spec.hibernate, "it hibernates: set spec.hibernate to false first"),
        (spec.paused, "spec.paused is set, so the operator does not manage it"),
        (
            status.condition(ConditionType::Following).is_some(),
            "it is a standby, which serves no clients: run the drill on its primary",
        ),
        (status.is(ConditionType::Superseded), "a standby has taken its place: run the drill there"),
        (spec.members < 3, "with fewer than three members, there is no majority without one of them"),
        (
            !spec.listeners.amqp.enabled && login == Some(CertificateLoginMode::Required),
            "its only AMQP listener requires a client certificate (listeners.certificateLogin), and the drill has none",
        ),
    ];
    reasons.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

/// Why the operator may be about to change something.
pub fn not_settled(cluster: &MessageQueueCluster) -> Option<String> {
    let status = cluster.status_or_default();
    if status.observed_generation != cluster.metadata.generation {
        return Some("the operator has not seen the present spec yet".to_owned());
    }
    match status.condition(ConditionType::Ready) {
        Some(ready) if ready.status == "True" => {}
        Some(ready) => return Some(format!("the cluster is not Ready ({}): {}", ready.reason, ready.message)),
        None => return Some("the cluster is not Ready".to_owned()),
    }
    let progressing = status.condition(ConditionType::Progressing).filter(|it| it.status == "True");
    progressing.map(|it| format!("the operator is changing the cluster ({}): {}", it.reason, it.message))
}

impl ClusterState {
    /// Why the pod of this member has to stay.
    pub fn blocker(&self, member: u32, allowed: &Allowed<'_>) -> Option<Blocker> {
        let pod = self.cluster.names().pod(member);
        // While a member is away, the others report fewer voters or other leaders. So what passes comes first.
        let unsuitable = || unsuitable(&self.cluster).map(|why| Blocker::Lasting(why.to_owned()));
        unsuitable()
            .or_else(|| self.unrest().map(Blocker::Passing))
            .or_else(|| self.other_drill(allowed).map(Blocker::Lasting))
            .or_else(|| self.groups.iter().find_map(|group| needs(group, &pod)))
            .or_else(|| self.transient_queue(&pod, allowed).map(Blocker::Lasting))
            .or_else(|| self.cannot_return(member).map(Blocker::Lasting))
    }

    /// Which member is not ready, or which replicas have not caught up.
    pub fn unfit(&self) -> Option<String> {
        let names = self.cluster.names();
        let members: Vec<u32> = self.observed.members.keys().copied().collect();
        members.iter().find_map(|member| others_unfit(&names, &members, &self.observed, *member))
    }

    /// Why the cluster is not whole and at rest.
    fn unrest(&self) -> Option<String> {
        let backup = || self.backups.first().map(|backup| format!("the members hold files for the backup {backup}"));
        self.unfit()
            .or_else(|| not_settled(&self.cluster))
            .or_else(|| self.alarm())
            .or_else(|| self.leaderless())
            .or_else(backup)
    }

    fn alarm(&self) -> Option<String> {
        let mut alarms = self.observed.health().flat_map(|(_, health)| &health.alarms);
        let alarm = alarms.find(|alarm| alarm.memory || alarm.disk)?;
        let lacks = if alarm.memory { "memory" } else { "disk space" };
        Some(format!("{} is low on {lacks}, so publishers are blocked", alarm.member))
    }

    /// Only a leader knows which replicas have caught up, and it may have moved between the members' answers.
    fn leaderless(&self) -> Option<String> {
        let led: BTreeSet<u64> = self.groups.iter().filter(|group| group.leading).map(|group| group.id).collect();
        if led.is_empty() {
            return Some("no member reports the replicas of the metadata".to_owned());
        }
        let unled = self.groups.iter().find(|group| !led.contains(&group.id))?;
        Some(format!("no member leads {}", subject(unled)))
    }

    /// Two drills could each remove a pod at the same time. Each declares its queue before it looks for the other's.
    fn other_drill(&self, allowed: &Allowed<'_>) -> Option<String> {
        let is_other = |queue: &&Queue| queue.name.starts_with(QUEUE_PREFIX) && queue.name != allowed.own_queue;
        let Queue { name, vhost, .. } = self.queues.iter().find(is_other)?;
        Some(format!(
            "another drill runs, with queue '{name}' in vhost '{vhost}'; if it was killed, its queue expires within five minutes"
        ))
    }

    fn transient_queue(&self, pod: &str, allowed: &Allowed<'_>) -> Option<String> {
        let is_there = |queue: &&Queue| queue.group.is_none() && queue.leader.as_deref() == Some(pod);
        let Queue { name, vhost, .. } = self.queues.iter().find(is_there).filter(|_| !allowed.transient_queues)?;
        Some(format!(
            "queue '{name}' in vhost '{vhost}' is exclusive or not durable, and would be lost with {pod}: pass \
             --lose-transient-queues if its clients can tolerate that"
        ))
    }

    fn cannot_return(&self, member: u32) -> Option<String> {
        let pod = self.observed.members.get(&member)?.pod.as_ref().filter(|pod| pod.node_going)?;
        Some(format!("the node of {} is cordoned, so the pod may not be rescheduled", pod.name))
    }
}

/// Why the group cannot do without the pod.
fn needs(group: &RaftGroupInfo, pod: &str) -> Option<Blocker> {
    let voters = || group.replicas.iter().filter(|replica| replica.voter);
    if !group.leading || !voters().any(|replica| replica.name == pod) {
        return None;
    }
    let (subject, voters, min) = (subject(group), voters().count(), group.min_in_sync_replicas);
    match group.impact_of_stopping(pod) {
        StopImpact::TooFewVoters => Some(Blocker::Lasting(format!(
            "{subject} would lose its majority without {pod}, which has 1 of its {voters} replicas: give it three or more"
        ))),
        _ if min >= voters => Some(Blocker::Lasting(format!(
            "{subject} would refuse publishes without {pod}, since its minInSyncReplicas is {min} of {voters} replicas: \
             lower that, or give it more replicas"
        ))),
        StopImpact::TooFewInSync { left, needed } => Some(Blocker::Passing(format!(
            "without {pod}, {subject} would have {left} of the {needed} caught-up replicas that it needs"
        ))),
        StopImpact::Enough => None,
    }
}

fn subject(group: &RaftGroupInfo) -> String {
    match group.queues.first() {
        Some(queue) => format!("queue '{}'", queue.strip_prefix("//").unwrap_or(queue)),
        None if group.id == 0 => "the metadata".to_owned(),
        None => format!("group {}", group.id),
    }
}

#[cfg(test)]
mod tests;
