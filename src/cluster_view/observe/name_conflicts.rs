//! Detects when the operator cannot create one of a cluster's Kubernetes objects because an unrelated object already
//! has the same name.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Secret, Service, ServiceAccount},
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};

use super::{super::existing_and_desired_members, MemberFacts, ObservedCluster, SecretFacts, ca::MEMBERS_CERTIFICATE};
use crate::{
    api::v1alpha1::{LEFT_ANNOTATION, MessageQueueCluster, OPTIONAL_ANNOTATION, Reason},
    certificates::is_same_ca,
    reconciler::{Context, Error, ErrorContext, blocked_reason::Blocker},
    resources::ownership::{Ownership, controller_of, ownership_of},
    secrets::text,
};

const AT_A_TIME: usize = 8;

/// A name that the cluster needs, but that belongs to another object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameConflict {
    pub kind: String,
    pub name: String,
    /// Why the object does not belong to the cluster.
    pub why: String,
}

impl ObservedCluster {
    /// Does another object, not the cluster's, have this name?
    pub fn is_taken(&self, kind: &str, name: &str) -> bool {
        self.taken.iter().any(|taken| taken.kind == kind && taken.name == name)
    }

    fn is_noted(&self, kind: &str, name: &str) -> bool {
        self.is_taken(kind, name) || self.leftovers.contains(&format!("{kind} {name}"))
    }

    pub fn names_taken(&self) -> Option<Blocker> {
        let all: Vec<String> = self.taken.iter().map(|t| format!("{} {} ({})", t.kind, t.name, t.why)).collect();
        (!all.is_empty()).then(|| Blocker {
            reason: Reason::NameTaken,
            message: format!(
                "names that the cluster needs are taken by objects that are not its own and are left alone: {}. Delete or rename them, or give the cluster another name. To hand over an object that has no controller, give it the labels named here",
                all.join("; ")
            ),
        })
    }

    /// Does the object belong to the cluster (and to `member`)? Other objects are recorded in `taken`, and objects that
    /// are about to be deleted in `leftovers`. A volume that is being deleted still has its data, so it counts as the
    /// cluster's.
    pub(super) fn is_own(
        &mut self,
        mqc: &MessageQueueCluster,
        kind: &str,
        meta: &ObjectMeta,
        member: Option<u32>,
    ) -> bool {
        let names = mqc.names();
        let name = meta.name.clone().unwrap_or_default();
        let labels = member.map_or_else(|| names.selector(), |number| names.member_labels(number));
        let found = ownership_of(meta, &mqc.owner().unwrap_or_default(), &labels);
        // No member gets the number of a former one while its claim is there, so nothing waits for that claim.
        let has_left = meta.annotations.as_ref().is_some_and(|it| it.contains_key(LEFT_ANNOTATION));
        let is_in_the_way = found == Ownership::Own && meta.deletion_timestamp.is_some() && !has_left;
        if found == Ownership::Predecessor || is_in_the_way {
            self.leftovers.push(format!("{kind} {name}"));
        }
        let is_own = found == Ownership::Own;
        if let Ownership::Foreign(why) = found {
            self.taken.push(NameConflict { kind: kind.to_owned(), name, why });
        }
        is_own
    }

    /// The Secrets that belong to the cluster. If a person has created the Secret of the CA again,
    /// it may lack labels and owner. It still counts if the brokers trust its certificate.
    pub(super) fn own_secrets(&mut self, read: SecretFacts, mqc: &MessageQueueCluster) -> SecretFacts {
        let mut own = |secret: Option<Secret>| secret.filter(|s| self.is_own(mqc, "Secret", &s.metadata, None));
        let (tls, user, identity) = (own(read.tls), own(read.user), own(read.identity));
        let trusted = tls.as_ref().and_then(|secret| text(secret, "ca.crt"));
        let is_trusted = |secret: &Secret| {
            let holds = |key| text(secret, key).zip(trusted.as_ref()).is_some_and(|(it, ca)| is_same_ca(&it, ca));
            controller_of(&secret.metadata).is_none() && (holds("tls.crt") || holds(MEMBERS_CERTIFICATE))
        };
        let ca =
            read.ca.filter(|ca| is_trusted(ca.secret()) || self.is_own(mqc, "Secret", &ca.secret().metadata, None));
        SecretFacts { ca_name: read.ca_name, ca, tls, user, identity, given_user: read.given_user }
    }
}

/// A name that the cluster needs. `member` is set if the object is one member's.
struct NeededName {
    resource: ApiResource,
    name: String,
    member: Option<u32>,
}

impl NeededName {
    fn new<K: Resource<DynamicType = ()>>(name: String, member: Option<u32>) -> Self {
        Self { resource: ApiResource::erase::<K>(&()), name, member }
    }
}

/// Records names that belong to other objects in `taken`. Reads only objects that are not known yet, so a complete
/// cluster causes no reads.
pub(super) async fn find_conflicts(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &mut ObservedCluster,
) -> Result<(), Error> {
    // Nothing is written for a paused cluster, so it needs no names.
    if mqc.spec.paused {
        return Ok(());
    }
    let namespace = mqc.namespace_or_default();
    let found: Vec<(NeededName, Option<ObjectMeta>)> = stream::iter(unknown(ctx, mqc, observed))
        .map(|needed| {
            let api = Api::<DynamicObject>::namespaced_with(ctx.client.clone(), &namespace, &needed.resource);
            async move {
                let found = api.get_metadata_opt(&needed.name).await;
                let found = found.doing(|| format!("cannot read {} {}", needed.resource.kind, needed.name))?;
                Ok::<_, Error>((needed, found.map(|found| found.metadata)))
            }
        })
        .buffered(AT_A_TIME)
        .try_collect()
        .await?;
    for (needed, meta) in found {
        if let Some(meta) = meta {
            observed.is_own(mqc, &needed.resource.kind, &meta, needed.member);
        }
    }
    Ok(())
}

/// They are listed, since a spec does not name the Services that it no longer asks for.
pub(super) async fn optional_services(
    ctx: &Context,
    mqc: &MessageQueueCluster,
) -> Result<BTreeMap<String, BTreeMap<String, String>>, Error> {
    let names = mqc.names();
    let (api, own) = (Api::<Service>::namespaced(ctx.client.clone(), &names.namespace), names.selector_string());
    let all = api.list(&ListParams::default().labels(&own)).await;
    let all = all.doing(|| format!("cannot list the Services of {}", names.cluster))?;
    let optional = all.into_iter().filter(|it| it.annotations().get(OPTIONAL_ANNOTATION) == it.metadata.name.as_ref());
    Ok(optional.map(|it| (it.name_any(), it.spec.and_then(|spec| spec.selector).unwrap_or_default())).collect())
}

fn unknown(ctx: &Context, mqc: &MessageQueueCluster, observed: &ObservedCluster) -> Vec<NeededName> {
    let names = mqc.names();
    let members = existing_and_desired_members::possible(mqc, observed);
    let mut needed = vec![
        NeededName::new::<ServiceAccount>(names.client_service(), None),
        NeededName::new::<Service>(names.client_service(), None),
        NeededName::new::<Service>(names.nodes_service(), None),
    ];
    if mqc.spec.accepts_service_accounts() {
        needed.push(NeededName::new::<ConfigMap>(names.service_account_keys(), None));
    }
    if mqc.spec.listeners.has_management_service() {
        needed.push(NeededName::new::<Service>(names.management_service(), None));
    }
    for service in &mqc.spec.listeners.additional_services {
        needed.push(NeededName::new::<Service>(names.additional_service(&service.name), None));
    }
    if members.len() > 1 && mqc.spec.wants_disruption_budget() {
        needed.push(NeededName::new::<PodDisruptionBudget>(names.client_service(), None));
    }
    let uid = mqc.uid().unwrap_or_default();
    needed.retain(|it| !ctx.applied.is_of(&uid, &it.resource.kind, &names.namespace, &it.name));
    for number in members {
        let facts = observed.members.get(&number);
        let absent = |is_there: fn(&MemberFacts) -> bool| !facts.is_some_and(is_there);
        let member = Some(number);
        needed.extend(absent(|m| m.has_config).then(|| NeededName::new::<ConfigMap>(names.member(number), member)));
        needed.extend(
            absent(|m| m.stateful_set.is_some()).then(|| NeededName::new::<StatefulSet>(names.member(number), member)),
        );
        // A StatefulSet uses the claim of this name, whoever created it. So the claim is checked only while the member
        // has no StatefulSet.
        needed.extend(
            absent(|m| m.volume.is_some() || m.stateful_set.is_some())
                .then(|| NeededName::new::<PersistentVolumeClaim>(names.volume(number), member)),
        );
    }
    // Objects from lists are already checked.
    needed.retain(|it| !observed.is_noted(&it.resource.kind, &it.name));
    needed
}
