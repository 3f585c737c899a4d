//! Reads the restarts and replacements of members that a user has requested.
//!
//! A new value of an annotation is turned into a list of pods or members once, and recorded in `status.requests`. From
//! then on the list only shrinks, so an annotation can stay in Git for ever. No clock is compared.
//!
//! `kubectl rollout restart` needs no record, since the next pod inherits its annotation from the StatefulSet.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::{MemberFacts, ObservedCluster};
use crate::{
    api::v1alpha1::{
        ConditionType, MessageQueueCluster, MessageQueueClusterStatus, Names, PendingMember,
        RESTART_BASELINE_ANNOTATION, RESTARTED_AT_ANNOTATION, RequestKind, RequestStatus,
    },
    broker_admin::Queue,
    reconciler::{Context, elapsed, outdated_crd_check},
};

mod validation;

use validation::Refusal;

/// The values that are remembered of each annotation. A GitOps tool may set an earlier one again.
const MAX_REMEMBERED: usize = 10;
const MAX_VALUE_BYTES: usize = 200;
/// A member that is silent for a shorter time may only be restarting.
const DOWN_AFTER: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default)]
pub struct RequestFacts {
    /// The next `status.requests`.
    pub status: Vec<RequestStatus>,
    /// Is one of them not in the status yet?
    pub has_new: bool,
    /// Are the annotations ignored for now, since the installed CRD has no `status.requests`?
    pub awaits_crd: bool,
    /// The members whose present pod is to be restarted.
    pub restarts: BTreeSet<u32>,
    /// The members that are to be replaced.
    pub replacements: BTreeSet<u32>,
    /// Those of `replacements` that are down.
    pub down: BTreeSet<u32>,
}

/// The traces of `kubectl rollout restart` on a StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RolloutRestart {
    pub restarted_at: Option<String>,
    /// See [`RESTART_BASELINE_ANNOTATION`].
    pub baseline: Option<String>,
}

impl RequestFacts {
    /// The open requests to replace this member.
    pub fn to_replace(&self, number: u32) -> impl Iterator<Item = &RequestStatus> {
        let is_it = move |pending: &PendingMember| Names::number(&pending.name).parse() == Ok(number);
        self.status.iter().filter(move |it| it.kind == RequestKind::ReplaceMember && it.pending.iter().any(is_it))
    }

    /// The annotations whose removal cancels the member's replacement.
    pub fn keys_to_cancel(&self, number: u32) -> String {
        let keys = BTreeSet::from_iter(self.to_replace(number).map(|request| request.origin().0));
        Vec::from_iter(keys).join(" and ")
    }
}

impl RolloutRestart {
    pub(super) fn of(set: &StatefulSet) -> Self {
        let of_pods = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref()?.annotations.as_ref());
        Self {
            restarted_at: of_pods.and_then(|annotations| annotations.get(RESTARTED_AT_ANNOTATION)).cloned(),
            baseline: set.annotations().get(RESTART_BASELINE_ANNOTATION).cloned(),
        }
    }

    fn requested_at(&self) -> Option<&String> {
        let baseline = self.baseline.as_ref()?;
        self.restarted_at.as_ref().filter(|at| *at != baseline)
    }
}

impl ObservedCluster {
    /// Is the member lost, or down and to be replaced on request? No replacement waits for its return.
    pub fn is_given_up(&self, number: u32) -> bool {
        self.lost.contains_key(&number) || self.requests.down.contains(&number)
    }
}

pub(super) async fn observe(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    now: Timestamp,
) -> RequestFacts {
    let queues = validation::list_queues(ctx, mqc, observed).await;
    let mut facts = RequestFacts::default();
    for mut request in RequestKind::ALL.into_iter().flat_map(|kind| remembered(mqc, observed, queues.as_deref(), kind))
    {
        facts.has_new |= mqc.status.as_ref().is_none_or(|it| it.request(request.kind, &request.value).is_none());
        request.pending.retain(|pending| remaining(pending, observed).is_some());
        let members = request.pending.iter().filter_map(|pending| remaining(pending, observed));
        match request.kind {
            RequestKind::Restart | RequestKind::RestartMember => facts.restarts.extend(members),
            RequestKind::ReplaceMember => facts.replacements.extend(members),
        }
        facts.status.push(request);
    }
    if facts.has_new {
        let status = Box::new(MessageQueueClusterStatus { requests: facts.status.clone(), ..mqc.status_or_default() });
        if outdated_crd_check::lacks_field_of(ctx, mqc, &status).await {
            facts = RequestFacts { awaits_crd: true, ..RequestFacts::default() };
        }
    }
    for (number, member) in &observed.members {
        if awaits_rollout_restart(mqc, member) {
            facts.restarts.insert(*number);
        }
        if facts.replacements.contains(number) && is_down(member, now) {
            facts.down.insert(*number);
        }
    }
    facts
}

/// The requests of one kind, with the present values last. Removing an annotation withdraws all of its requests.
fn remembered(
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    queues: Option<&[Queue]>,
    kind: RequestKind,
) -> Vec<RequestStatus> {
    let status = mqc.status_or_default();
    let is_set = |key: &str| mqc.annotation_and_twin(kind.annotation()).any(|(set, _)| set == key);
    let mut requests =
        Vec::from_iter(status.requests.iter().filter(|it| it.kind == kind && is_set(&it.origin().0)).cloned());
    for (key, given) in mqc.annotation_and_twin(kind.annotation()) {
        let value = kind.recorded(key, &given[..given.floor_char_boundary(MAX_VALUE_BYTES)]);
        let present = status.request(kind, &value).cloned().unwrap_or_else(|| {
            // The object was created with the annotation, perhaps over the volumes or pods of an earlier one. Or the
            // operator was rolled back to one that did not know the plugin's annotation, and dropped its record.
            let is_leftover = status.observed_generation.is_none()
                || (key != kind.annotation() && !status.is(ConditionType::PluginAnnotations));
            let targets = if is_leftover { Ok(Vec::new()) } else { targets(mqc, observed, queues, kind, given) };
            let refusal = targets.as_ref().err().map(ToString::to_string);
            RequestStatus { kind, value: value.clone(), pending: targets.unwrap_or_default(), refusal }
        });
        requests.retain(|request| request.value != value);
        let mut earlier = Vec::from_iter(requests.extract_if(.., |request| request.origin().0 == *key));
        while earlier.len() >= MAX_REMEMBERED {
            earlier.remove(earlier.iter().position(|request| request.pending.is_empty()).unwrap_or(0));
        }
        requests.extend(earlier.into_iter().chain([present]));
    }
    requests
}

/// The members that a new request concerns. One without a pod needs no restart.
fn targets(
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    queues: Option<&[Queue]>,
    kind: RequestKind,
    value: &str,
) -> Result<Vec<PendingMember>, Refusal> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(Refusal::TooLong);
    }
    let (names, name) = (mqc.names(), value.split('@').next().unwrap_or(value));
    let named = || {
        let members = || Vec::from_iter(observed.members.keys().map(|number| names.pod(*number))).join(", ");
        let found = observed.members.iter().find(|(number, _)| names.pod(**number) == name);
        found.map(|(_, member)| member).ok_or_else(|| Refusal::NoSuchMember { members: members() })
    };
    let pod = |member: &MemberFacts| {
        member.pod.as_ref().map(|pod| PendingMember { name: pod.name.clone(), pod_uid: Some(pod.uid.clone()) })
    };
    match kind {
        RequestKind::Restart => Ok(observed.members.values().filter_map(pod).collect()),
        RequestKind::RestartMember => Ok(Vec::from_iter(pod(named()?))),
        RequestKind::ReplaceMember => {
            named()?;
            validation::check_replacement(mqc, &observed.with_recent_health(), queues, name)?;
            Ok(vec![PendingMember { name: name.to_owned(), pod_uid: None }])
        }
    }
}

/// The member's number, unless it has left the cluster or the pod to restart is gone.
fn remaining(pending: &PendingMember, observed: &ObservedCluster) -> Option<u32> {
    let number = Names::number(&pending.name).parse().ok()?;
    let pod = observed.members.get(&number)?.pod.as_ref();
    pending.pod_uid.as_ref().is_none_or(|uid| pod.is_some_and(|pod| pod.uid == *uid)).then_some(number)
}

/// A value from `spec.pod` is no request: it is rolled out like any other change of the template.
fn awaits_rollout_restart(mqc: &MessageQueueCluster, member: &MemberFacts) -> bool {
    let requested = member.stateful_set.as_ref().and_then(|set| set.rollout_restart.requested_at());
    let (Some(at), Some(pod)) = (requested, &member.pod) else { return false };
    let of_spec = mqc.spec.pod.as_ref().and_then(|it| it["metadata"]["annotations"][RESTARTED_AT_ANNOTATION].as_str());
    pod.restarted_at.as_ref() != Some(at) && of_spec != Some(at)
}

fn is_down(member: &MemberFacts, now: Timestamp) -> bool {
    let created = || member.pod.as_ref().filter(|pod| !pod.going || pod.is_out_of_reach())?.created;
    let since = member.silent_since.or(member.podless_since).or_else(created);
    member.health().is_none() && since.is_some_and(|since| elapsed(since, now) >= DOWN_AFTER)
}
