//! Writes the status message about members whose Kubernetes node is unreachable.
//!
//! It covers the time until the operator considers such a member permanently lost.

use jiff::SignedDuration;

use super::{
    super::super::{observe::PodFacts, plan::out_of_service_command, validate::ValidatedCluster},
    ConditionInputs,
};
use crate::api::v1alpha1::Reason;

/// Names the members that are not ready, and says what happens to those whose node is silent.
pub fn members_not_ready(p: &ConditionInputs<'_>, cluster: &ValidatedCluster, unready: &[String]) -> String {
    let mut message = format!("not ready: {}", unready.join(", "));
    let is_reported = |pod: &PodFacts| {
        let mut lost = p.plan.held.iter().filter(|b| b.reason == Reason::MemberLost);
        lost.any(|b| b.message.starts_with(&format!("{} ", pod.name)))
    };
    let members = cluster.members.iter().filter_map(|number| p.observed.members.get(number));
    let pods = members.filter(|member| !member.is_ready()).filter_map(|member| member.pod.as_ref());
    for pod in pods.filter(|pod| !is_reported(pod)) {
        message.extend(outlook(pod, cluster));
    }
    message
}

/// When the member will count as lost, and what a person can do earlier. None if its node answers.
fn outlook(pod: &PodFacts, cluster: &ValidatedCluster) -> Option<String> {
    let (node, since) = (pod.node.as_deref()?, pod.node_unreachable_since?);
    let after = cluster.health.replace_after();
    let lost_at = since.checked_add(SignedDuration::try_from(after).ok()?).ok()?;
    let then = match cluster.health.replace_members {
        true => "it is replaced if its volume cannot be attached to another node",
        false => "it is reported as lost, but not replaced, since health.replaceMembers is not set",
    };
    Some(format!(
        "; the node {node} of {} has been unreachable since {since}. If it still is at {lost_at} \
         (health.replaceAfterSeconds: {}), {then}. To continue sooner, make sure that the machine is off, and confirm \
         that with `{}`",
        pod.name,
        after.as_secs(),
        out_of_service_command(node)
    ))
}
