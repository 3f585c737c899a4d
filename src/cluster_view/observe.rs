//! Reconcile step 1: reads a cluster's Kubernetes objects, and asks every broker for its health.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use futures::future::{join_all, try_join, try_join4};
use jiff::Timestamp;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, PodSpec, Secret, Taint, Toleration},
        storage::v1::StorageClass,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{Api, Resource, ResourceExt, api::ListParams};

use super::{
    claim_metadata,
    custom_labels_and_annotations::MetadataKeys,
    disk_limit_during_growth,
    disruption::Disruption,
    live_settings::{REVISION_ANNOTATION, TemplateRecord},
    pod_resize::ResizeFacts,
    rollout_check_and_rollback, storage_class_change,
    volume_sizes::{self, Growth},
    zone_assignment::Placement,
};
use crate::{
    api::v1alpha1::{
        BOOTSTRAP_MEMBER_ANNOTATION, BROKER_CONTAINER, CLUSTER_ID_ANNOTATION, EARLY_UPDATE_ANNOTATION,
        INPUTS_ANNOTATION, MADE_FOR_ANNOTATION, MEMBER_LABEL, MEMBER_UUID_ANNOTATION, MIN_EPOCH_ANNOTATION,
        MessageQueueCluster, MessageQueueClusterStatus, Names, PLACEMENT_ANNOTATION, REQUESTED_SIZE_ANNOTATION,
        RESTARTED_AT_ANNOTATION, SERVING_LABEL, SOURCE_ANNOTATION, STANDBY_ANNOTATION, TRIED_ZONES_ANNOTATION,
        ZONE_ANNOTATION,
    },
    broker_admin::{AdminError, Credentials, Endpoint, Health},
    reconciler::{
        Context, Error, ErrorContext,
        blocked_reason::Blocker,
        cached_first_attempt::nodes::{self, NodeFacts},
        elapsed,
    },
    resources::ownership::{Version, controller_of},
    secrets::text,
};

mod archives;
pub mod authentication;
mod broker_health;
pub mod ca;
pub mod client_tls;
mod container_failures;
mod default_user_credentials;
mod demoted_primary_volumes;
pub mod lost_volumes;
mod member_removal;
mod missing_references;
mod name_conflicts;
mod pod_start_blockers;
mod read_definitions_file;
mod restart_requests;
pub mod restore;
pub mod scheduled_backup_health;
mod stranded_members;
mod zone_rebalancing;
mod zones;

pub use broker_health::{ClusterHistory, brokers_of, refresh_health};
pub use default_user_credentials::UnusableCredentials;
pub use member_removal::{LeavingFacts, MembershipState};
pub use name_conflicts::NameConflict;
pub use read_definitions_file::{DefinitionsFile, MissingDefinitions};
pub use zone_rebalancing::{RebalanceFacts, ZoneMove};
use zones::ZoneFacts;

#[derive(Clone, Debug, Default)]
pub struct ObservedCluster {
    pub members: BTreeMap<u32, MemberFacts>,
    pub secrets: SecretFacts,
    pub ca: ca::CaFacts,
    pub client_tls: client_tls::ClientTlsFacts,
    /// A TLS Secret for connections to other systems that brokers cannot load.
    pub outgoing_tls_problem: Option<Blocker>,
    /// The Services that the operator has made because some spec asked for them, each with its selector.
    pub optional_services: BTreeMap<String, BTreeMap<String, String>>,
    /// Why the storage class cannot provide volumes; None if it can.
    pub storage_class_problem: Option<String>,
    /// With `storage.autoGrow`: the classes of the volumes that do not allow expansion.
    pub fixed_classes: std::collections::BTreeSet<String>,
    /// Zones that have nodes. None if they are not needed, or if nodes cannot be listed.
    pub zones: Option<BTreeSet<String>>,
    /// Zones that have nodes, all of which are out of service. Read only while a listed zone is chosen for a member.
    pub zones_out_of_service: BTreeSet<String>,
    /// Which Secrets and ConfigMaps that the pods need are missing; None if all are there.
    pub missing_reference: Option<String>,
    /// Which Secrets of `shovels.secretNames` are missing. Pods start without them.
    pub missing_for_links: Option<String>,
    pub authentication: authentication::AuthenticationFacts,
    /// Does the ConfigMap with the API server's keys exist?
    pub has_service_account_keys: bool,
    /// What is wrong with the Secrets and claims of archives.
    pub archive_problems: archives::ArchiveProblems,
    /// Objects of a deleted cluster with this name, and objects that are being deleted, as `PersistentVolumeClaim
    /// data-demo-0-0`.
    pub leftovers: Vec<String>,
    pub taken: Vec<NameConflict>,
    /// Since when no broker has reported a quorum, as far as this operator process knows.
    pub quorum_lost_since: Option<Timestamp>,
    /// Since when replicas have been missing or behind without any progress, as far as this operator process knows.
    /// None while all are up to date.
    pub lacking_since: Option<Timestamp>,
    /// Since when every pass has failed; None if the last one succeeded.
    pub failing_since: Option<Timestamp>,
    /// When a forced recovery was last refused, and why.
    pub recovery_held: Option<(Timestamp, Blocker)>,
    /// The restore that a new cluster begins with. None once the cluster is bootstrapped.
    pub restore: Option<restore::RestoreFacts>,
    pub leaving: LeavingFacts,
    pub rebalance: RebalanceFacts,
    pub requests: restart_requests::RequestFacts,
    pub schedules: Vec<scheduled_backup_health::ScheduleFacts>,
    /// Members whose volume cannot return, and why. Empty unless `health.replaceMembers` is set.
    pub lost: BTreeMap<u32, String>,
    /// Members that no template can start, since their node or their volume is missing.
    pub stranded: BTreeSet<u32>,
    /// The file of `spec.definitions`, or why there is none.
    pub definitions: Option<Result<DefinitionsFile, MissingDefinitions>>,
    /// The steps that have failed their preflight in this pass.
    pub refused: BTreeMap<Disruption, Blocker>,
}

#[derive(Clone, Debug, Default)]
pub struct MemberFacts {
    pub stateful_set: Option<StatefulSetFacts>,
    pub has_config: bool,
    /// The revision of the live settings in its ConfigMap.
    pub settings_revision: Option<String>,
    pub pod: Option<PodFacts>,
    pub volume: Option<VolumeFacts>,
    /// The broker's answer; None if there is no pod to ask.
    pub answer: Option<Result<Health, AdminError>>,
    pub silent_since: Option<Timestamp>,
    /// Has the broker been silent for longer than a start or a busy moment takes?
    pub silence_lasts: bool,
    pub endpoint: Option<Endpoint>,
    /// How many passes in a row the broker has answered.
    pub answers_in_row: u32,
    /// Has this operator process seen the member ready at least once since the pod was created?
    pub was_ready: bool,
    /// The last answer of a broker whose pod is Ready and which has been silent only for a short time. Conditions use
    /// this answer, so that they do not change at once.
    pub recent: Option<Health>,
    /// Since when there has been no pod, as far as this operator process knows.
    pub podless_since: Option<Timestamp>,
    /// When the member was last drained of leaders, and how many groups it still led afterwards. Only for members whose
    /// pod is being deleted or whose node is being emptied.
    pub kept_leaders: Option<(Timestamp, u64)>,
    /// Has the pod waited for a node for `health.replaceAfterSeconds`, with a claim that was never bound?
    pub waits_in_vain: bool,
    /// Why Kubernetes does not create or start the pod.
    pub start_blocker: Option<String>,
    /// Since when its running broker has not been ready, has had no quorum or has been behind, as far as this operator
    /// process knows.
    pub unfit_since: Option<Timestamp>,
    /// The live limits in its ConfigMap. Read only while its volume is smaller than `storage.size`.
    pub limits_before_growth: Option<holdfast_admin::LiveLimits>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatefulSetFacts {
    pub uid: String,
    pub created: Option<Timestamp>,
    pub inputs: Option<String>,
    pub record: Option<TemplateRecord>,
    /// The hash of the archive that the member reads, from an annotation.
    pub source: Option<String>,
    /// The [`Placement`] of the member's pods, from an annotation.
    pub placement: Option<String>,
    /// The zone that the pod template requires.
    pub zone: Option<String>,
    /// The zones in which the member has found no node, from an annotation.
    pub tried_zones: Vec<String>,
    /// Has it got its template ahead of a maintenance window? From an annotation.
    pub is_updated_early: bool,
    pub replicas: i32,
    pub rollout_restart: restart_requests::RolloutRestart,
    /// Does the pod template name the group of the volume's files?
    pub has_fs_group: bool,
    /// The Secrets that the pod template mounts.
    pub secrets: BTreeSet<String>,
    /// The size in the volume claim template, which is immutable.
    pub claim_size: Option<String>,
    /// The storage class in the volume claim template.
    pub claim_class: Option<String>,
    /// The labels in the volume claim template.
    pub claim_labels: BTreeMap<String, String>,
    /// The annotations in the volume claim template.
    pub claim_annotations: BTreeMap<String, String>,
    /// Its owner references; null if it has none.
    pub claim_owners: serde_json::Value,
    /// The recorded cluster id, and the lowest epoch that the member's disk may have.
    pub min_epoch: Option<(String, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodFacts {
    pub name: String,
    pub uid: String,
    pub ip: Option<IpAddr>,
    pub inputs: Option<String>,
    pub record: Option<TemplateRecord>,
    pub resize: ResizeFacts,
    /// The hash of the archive that the member reads, from an annotation.
    pub source: Option<String>,
    /// The pod's placement, from an annotation.
    pub placement: Option<String>,
    pub node: Option<String>,
    /// The node's zone, by `placement.topologyKey`; None if it is unknown.
    pub zone: Option<String>,
    /// Could the node be read?
    pub node_known: bool,
    /// Is the node about to lose its pods (cordoned, or tainted NoExecute)?
    pub node_going: bool,
    /// Since when the node has not been Ready.
    pub node_unreachable_since: Option<Timestamp>,
    pub going: bool,
    pub ready: bool,
    /// The image of the broker's container.
    pub image: Option<String>,
    /// The other containers that run as long as the broker.
    pub sidecars: Vec<String>,
    /// Does the broker's container run?
    pub running: bool,
    /// Since when the broker's container has run.
    pub started: Option<Timestamp>,
    pub created: Option<Timestamp>,
    pub serving: bool,
    /// The last `kubectl rollout restart` before the pod was created, from an annotation.
    pub restarted_at: Option<String>,
    /// Reason and message of a waiting container, such as `ImagePullBackOff`.
    pub waiting: Option<(String, String)>,
    pub failure: Option<container_failures::ContainerFailure>,
    /// Has the broker ended with the code that asks for a restart, as it does after a promotion?
    pub awaits_restart: bool,
    /// None if the broker has not restarted in this pod.
    pub restarts: Option<container_failures::Restarts>,
    /// The scheduler's message if no node fits.
    pub unschedulable: Option<String>,
}

/// Why a container waits, if that does not end by itself.
const FAILURES: [&str; 8] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
    "ErrImageNeverPull",
    "CrashLoopBackOff",
    "CreateContainerConfigError",
    "CreateContainerError",
    "RunContainerError",
];
/// Most volumes and images are available within this time. A pod that still waits may have a template with a mistake.
/// If the pod is only slow, replacing it does no harm.
const STARTS_WITHIN: Duration = Duration::from_secs(60);

impl PodFacts {
    /// Does the template keep the broker from running? Then waiting does not help.
    pub fn template_fails(&self) -> bool {
        !self.running && self.waiting.as_ref().is_some_and(|(reason, _)| FAILURES.contains(&reason.as_str()))
    }

    /// Can the pod be deleted without asking the brokers? No broker runs in such a pod, or is about to start there.
    pub fn cannot_run(&self, now: Timestamp) -> bool {
        let late = self.created.is_some_and(|at| elapsed(at, now) >= STARTS_WITHIN);
        let waits = self.unschedulable.is_some() || (self.waiting.is_some() && late);
        !self.running && (self.template_fails() || waits)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeFacts {
    /// The claim's UID, and the resource version that was read.
    pub version: Version,
    /// The claim's storage class. Kubernetes fills in the default one.
    pub class: Option<String>,
    pub requested: Option<String>,
    /// The size that the operator last requested.
    pub asked_for: Option<String>,
    pub capacity: Option<String>,
    /// The state of the growth from `capacity` to `requested`.
    pub growth: Option<Growth>,
    /// The zone that the member last ran in, from an annotation.
    pub zone: Option<String>,
    pub cluster_id: Option<String>,
    pub bootstrap_member: Option<String>,
    /// The `namespace/name` of the cluster that the disk has joined.
    pub made_for: Option<String>,
    /// The member's UUID, recorded when its disk had joined the cluster.
    pub member_uuid: Option<String>,
    pub bound: bool,
    /// Has the scheduler chosen the node for which the volume is to be made?
    pub has_node: bool,
    /// Has the claim lost its volume?
    pub lost: bool,
    /// The name of the claim's volume.
    pub name: Option<String>,
    /// Since when the claim has waited for a new, empty volume. None if the volume may hold data.
    pub waits_since: Option<Timestamp>,
    /// Does the cluster own the claim? Then the claim is deleted with the cluster.
    pub owned: bool,
    /// Is its cluster a standby, or was it one? From an annotation.
    pub of_standby: bool,
    /// The inherited keys that it has from its template. From an annotation.
    pub inherited: Option<MetadataKeys>,
    pub demotions: demoted_primary_volumes::Demotions,
}

/// The cluster's Secrets. They are read whole, so that they can be written again with the same contents.
#[derive(Clone, Debug, Default)]
pub struct SecretFacts {
    /// See [`ca_name`].
    pub ca_name: String,
    pub ca: Option<ca::CaSecret>,
    pub tls: Option<Secret>,
    /// The connection Secret.
    pub user: Option<Secret>,
    pub identity: Option<Secret>,
    /// The contents of the Secret of `spec.defaultUser`, or why they cannot be used.
    pub given_user: Option<Result<Credentials, UnusableCredentials>>,
}

impl MemberFacts {
    pub fn health(&self) -> Option<&Health> {
        self.answer.as_ref()?.as_ref().ok()
    }

    /// Why the running broker has not responded for long; None if it has.
    pub fn lasting_silence(&self) -> Option<&str> {
        match &self.answer {
            Some(Err(AdminError::NoAnswer { why, .. })) if self.silence_lasts => Some(why),
            _ => None,
        }
    }

    /// Does the member have a volume? The volume may tie the member to a zone.
    pub fn has_volume(&self) -> bool {
        self.volume.as_ref().is_some_and(|volume| volume.bound)
    }

    /// Does the member's claim have a volume, or did it have one?
    pub fn was_bound(&self) -> bool {
        self.volume.as_ref().is_some_and(|volume| volume.bound || volume.lost || volume.name.is_some())
    }

    /// Is the member tied to no zone yet, by a volume or by a node?
    pub fn is_unplaced(&self) -> bool {
        let has_node = self.volume.as_ref().is_some_and(|volume| volume.has_node);
        !self.was_bound() && !has_node && self.pod.as_ref().is_none_or(|pod| pod.node.is_none())
    }

    /// Has the broker reached a quorum since its start, and is its pod Ready?
    pub fn is_ready(&self) -> bool {
        self.health().is_some_and(|h| h.ready) && self.pod.as_ref().is_some_and(|p| p.ready && !p.going)
    }
}

impl ObservedCluster {
    /// The brokers' answers, by member number.
    pub fn health(&self) -> impl Iterator<Item = (u32, &Health)> {
        self.members.iter().filter_map(|(n, m)| Some((*n, m.health()?)))
    }

    /// The cluster's id, and the lowest epoch that the members' disks may have. None in the first epoch. The limit
    /// keeps out disks that a forced recovery left behind. Such disks could be a majority of the earlier epoch, and
    /// confirm messages that the cluster never receives.
    ///
    /// A new epoch counts once every member reports it, because until then the recovery may not be complete.
    pub fn min_epoch(&self, members: &[u32]) -> Option<(String, u64)> {
        let ids: BTreeSet<&str> =
            self.members.values().filter_map(|m| m.volume.as_ref()?.cluster_id.as_deref()).collect();
        let recorded = self.members.values().filter_map(|m| m.stateful_set.as_ref()?.min_epoch.clone());
        let Some(id) = ids.first().filter(|_| ids.len() == 1) else {
            return recorded.max_by_key(|(_, epoch)| *epoch);
        };
        let epoch = |number: &u32| {
            let health = self.members.get(number)?.health()?;
            (health.cluster_id.as_deref() == Some(*id)).then_some(health.cluster_epoch)
        };
        let epochs: Option<BTreeSet<u64>> = members.iter().map(epoch).collect();
        let common = epochs.filter(|epochs| epochs.len() == 1).and_then(|epochs| epochs.first().copied());
        let recorded = recorded.filter(|(of, _)| of == id).map(|(_, epoch)| epoch);
        recorded.chain(common).max().filter(|epoch| *epoch > 1).map(|epoch| ((*id).to_owned(), epoch))
    }

    /// The members that may have a quorum although no broker reports one: their pods are Ready, but they do not respond
    /// to the operator. Empty if the operator knows whether there is a quorum.
    pub fn unseen(&self) -> Vec<&MemberFacts> {
        let is_ready = |member: &&MemberFacts| member.pod.as_ref().is_some_and(|pod| pod.ready && !pod.going);
        let unseen: Vec<_> = self.members.values().filter(is_ready).filter(|it| it.health().is_none()).collect();
        // A blank member has no vote, and knows nothing of the cluster.
        let blank = self.health().filter(|(_, health)| health.cluster_id.is_none()).count();
        let may_serve = self.health().count() == blank || unseen.len() * 2 > self.members.len() - blank;
        if may_serve && self.quorum_member().is_none() { unseen } else { Vec::new() }
    }

    /// Does a broker list the member with this pod name as having joined?
    pub fn has_joined(&self, name: &str) -> bool {
        self.health().any(|(_, health)| health.members.iter().any(|known| known.id.is_some() && known.name == name))
    }

    /// A member that reports a quorum, preferably the leader of the metadata group.
    pub fn quorum_member(&self) -> Option<(u32, &Health)> {
        let in_touch = || self.health().filter(|(_, h)| h.quorum);
        in_touch().find(|(_, h)| h.metadata_leader.as_deref() == Some(&h.name)).or_else(|| in_touch().next())
    }
}

impl ObservedCluster {
    /// A copy for conditions. In this copy, brokers that have been silent only for a moment still have their last
    /// answer.
    pub fn with_recent_health(&self) -> Self {
        let mut seen = self.clone();
        for member in seen.members.values_mut() {
            if let (Some(Err(_)), Some(recent)) = (&member.answer, member.recent.take()) {
                member.answer = Some(Ok(recent));
            }
        }
        seen
    }

    /// Was the cluster never bootstrapped? Then its volumes hold no data.
    pub fn is_new(&self, status: &MessageQueueClusterStatus) -> bool {
        let is_known = |m: &MemberFacts| {
            m.volume
                .as_ref()
                .is_some_and(|v| v.cluster_id.is_some() || v.bootstrap_member.is_some() || v.member_uuid.is_some())
                || m.health().is_some_and(|h| h.cluster_id.is_some())
        };
        status.cluster_id.is_none() && self.secrets.identity.is_none() && !self.members.values().any(is_known)
    }

    /// Was the cluster ever bootstrapped? The brokers may be silent, so the status and the volumes count too.
    pub fn is_bootstrapped(&self, status: &MessageQueueClusterStatus) -> bool {
        let has_joined = |m: &MemberFacts| m.volume.as_ref().is_some_and(|volume| volume.member_uuid.is_some());
        status.was_bootstrapped()
            || self.members.values().any(has_joined)
            || self.health().any(|(_, health)| health.cluster_id.is_some())
    }
}

impl SecretFacts {
    pub const GENERATED_USER: &str = "holdfast";

    /// The name of the default user.
    pub fn user_name(&self) -> String {
        self.default_user().map_or_else(|| self.connection_name(), |user| user.name)
    }

    /// The default user, unless there is no password yet. While the Secret of `spec.defaultUser` cannot be used, the
    /// user of the connection Secret stays.
    pub fn default_user(&self) -> Option<Credentials> {
        match &self.given_user {
            Some(Ok(given)) => Some(given.clone()),
            _ => self.connection_user(),
        }
    }

    /// The user of the connection Secret.
    pub fn connection_user(&self) -> Option<Credentials> {
        Some(Credentials { name: self.connection_name(), password: self.connection_field("password")? })
    }

    fn connection_name(&self) -> String {
        self.connection_field("username").unwrap_or_else(|| Self::GENERATED_USER.into())
    }

    fn connection_field(&self, key: &str) -> Option<String> {
        text(self.user.as_ref()?, key).filter(|value| !value.is_empty())
    }
}

/// Reads all objects and asks the brokers. A broker that does not answer does not end the pass.
pub async fn observe(ctx: &Context, mqc: &MessageQueueCluster, now: Timestamp) -> Result<ObservedCluster, Error> {
    let (mut observed, secrets) = try_join(children(ctx, mqc), read_secrets(ctx, mqc)).await?;
    observed.secrets = observed.own_secrets(secrets, mqc);
    observed.secrets.given_user = default_user_credentials::read(ctx, mqc).await?;
    name_conflicts::find_conflicts(ctx, mqc, &mut observed).await?;
    observed.optional_services = name_conflicts::optional_services(ctx, mqc).await?;
    let rolled_back = rollout_check_and_rollback::rolled_back_to(mqc, &observed, &ctx.settings);
    observed.client_tls = client_tls::read(ctx, rolled_back.as_ref().unwrap_or(mqc), &observed.secrets).await?;
    observed.ca = ca::read(mqc, &observed, now);
    observed.outgoing_tls_problem = client_tls::outgoing_problem(ctx, mqc).await?;
    let some_wait = observed.members.values().any(|m| m.volume.as_ref().is_some_and(|v| !v.bound));
    if some_wait || !storage_class_change::members_of_others(mqc, &observed).is_empty() {
        observed.storage_class_problem = storage_class_problem(ctx, mqc).await;
    }
    observed.fixed_classes = super::volume_auto_grow::fixed_classes(ctx, mqc, &observed).await;
    zones::record_waits(mqc, &mut observed, now);
    if let Some(ZoneFacts { with_nodes, out_of_service }) = zones::observe(ctx, mqc, &observed, now).await {
        (observed.zones, observed.zones_out_of_service) = (Some(with_nodes), out_of_service);
    }
    broker_health::poll_health(ctx, mqc, &mut observed, now).await?;
    observed.leaving.moves = member_removal::query_leader(ctx, mqc, &observed).await;
    observed.restore = restore::observe(ctx, mqc, &observed, now).await?;
    observed.schedules = scheduled_backup_health::observe(ctx, mqc, now).await?;
    observed.rebalance = zone_rebalancing::observe(ctx, mqc, &observed, now).await;
    observed.lost = lost_volumes::observe(ctx, mqc, &observed, now).await;
    observed.requests = restart_requests::observe(ctx, mqc, &observed, now).await;
    observed.definitions = read_definitions_file::read(ctx, mqc).await?;
    observed.missing_reference = missing_references::missing(ctx, mqc).await?;
    observed.authentication = authentication::observe(ctx, mqc, now).await?;
    observed.missing_for_links = missing_references::missing_for_links(ctx, mqc).await?;
    observed.archive_problems = archives::problems(ctx, mqc, &observed).await?;
    disk_limit_during_growth::observe(ctx, mqc, &mut observed).await?;
    pod_start_blockers::record(ctx, mqc, &mut observed, now).await;
    observed.stranded = stranded_members::observe(ctx, &observed).await;
    Ok(observed)
}

async fn children(ctx: &Context, mqc: &MessageQueueCluster) -> Result<ObservedCluster, Error> {
    let (names, topology_key) = (&mqc.names(), &mqc.spec.placement.topology_key);
    let own = ListParams::default().labels(&names.selector_string());
    let client = || ctx.client.clone();
    let (sets, configs, pods, volumes) = (
        Api::<StatefulSet>::namespaced(client(), &names.namespace),
        Api::<ConfigMap>::namespaced(client(), &names.namespace),
        Api::<Pod>::namespaced(client(), &names.namespace),
        Api::<PersistentVolumeClaim>::namespaced(client(), &names.namespace),
    );
    let (sets, configs, pods, volumes) =
        try_join4(sets.list(&own), configs.list_metadata(&own), pods.list(&own), volumes.list(&own))
            .await
            .doing(|| format!("cannot list what belongs to {}", names.cluster))?;

    let mut observed = ObservedCluster::default();
    let mut own_sets = BTreeSet::new();
    for set in sets {
        if let Some(number) = observed.own_number(mqc, &set, Names::member) {
            own_sets.insert(set.uid().unwrap_or_default());
            observed.member(number).stateful_set = Some(stateful_set_facts(&set, topology_key));
        }
    }
    for config in configs {
        observed.has_service_account_keys |= config.name_any() == names.service_account_keys();
        if let Some(number) = observed.own_number(mqc, &config, Names::member) {
            observed.member(number).has_config = true;
            observed.member(number).settings_revision = config.annotations().get(REVISION_ANNOTATION).cloned();
        }
    }
    let mut condemned = Vec::new();
    for volume in volumes {
        match observed.own_number(mqc, &volume, Names::volume) {
            Some(number) if member_removal::is_being_deleted(&volume) => condemned.push(number),
            Some(number) if member_removal::is_kept(&volume) => {
                observed.leaving.kept_volumes.insert(number);
            }
            Some(number) => observed.member(number).volume = Some(volume_facts(&volume)),
            None => {}
        }
    }
    let orphaned = |pod: &&Pod| controller_of(&pod.metadata).is_some_and(|set| !own_sets.contains(set.uid.as_str()));
    observed.leftovers.extend(pods.iter().filter(orphaned).map(|pod| format!("Pod {}", pod.name_any())));
    for (number, pod) in by_member(ctx, names, pods.items, topology_key).await {
        observed.member(number).pod = Some(pod);
    }
    observed.separate_removed(&mqc.status_or_default(), condemned);
    Ok(observed)
}

impl ObservedCluster {
    fn member(&mut self, number: u32) -> &mut MemberFacts {
        self.members.entry(number).or_default()
    }

    /// The number of the member that the object belongs to. The name must match too, since copies of an object have the
    /// same labels.
    fn own_number<K: Resource<DynamicType = ()>>(
        &mut self,
        mqc: &MessageQueueCluster,
        object: &K,
        name: fn(&Names, u32) -> String,
    ) -> Option<u32> {
        let number = number_of(object.meta()).filter(|number| object.name_any() == name(&mqc.names(), *number))?;
        self.is_own(mqc, &K::kind(&()), object.meta(), Some(number)).then_some(number)
    }
}

async fn pods(ctx: &Context, names: &Names, topology_key: &str) -> Result<BTreeMap<u32, PodFacts>, Error> {
    let api = Api::<Pod>::namespaced(ctx.client.clone(), &names.namespace);
    let own = ListParams::default().labels(&names.selector_string());
    let pods = api.list(&own).await.doing(|| format!("cannot list the pods of {}", names.cluster))?;
    Ok(by_member(ctx, names, pods.items, topology_key).await)
}

/// Assigns the pods to their members. Copies from `kubectl debug --copy-to --keep-labels` have the same labels but
/// another name, and are left out.
async fn by_member(ctx: &Context, names: &Names, pods: Vec<Pod>, topology_key: &str) -> BTreeMap<u32, PodFacts> {
    let nodes = read_nodes(ctx, &pods).await;
    let number = |pod: &Pod| number_of(&pod.metadata).filter(|number| pod.name_any() == names.pod(*number));
    pods.iter().filter_map(|pod| Some((number(pod)?, pod_facts(pod, &nodes, topology_key)))).collect()
}

fn number_of(meta: &ObjectMeta) -> Option<u32> {
    meta.labels.as_ref()?.get(MEMBER_LABEL)?.parse().ok()
}

async fn read_secrets(ctx: &Context, mqc: &MessageQueueCluster) -> Result<SecretFacts, Error> {
    let names = mqc.names();
    let api = Api::<Secret>::namespaced(ctx.client.clone(), &names.namespace);
    let (ca, tls_name, user_name, identity_name) =
        (names.ca_secret(), names.tls_secret(), mqc.connection_secret(), names.identity_secret());
    let (ca_data, tls, user, identity) =
        try_join4(api.get_opt(&ca), api.get_opt(&tls_name), api.get_opt(&user_name), api.get_opt(&identity_name))
            .await
            .doing(|| format!("cannot read the Secrets of {}", names.cluster))?;
    let read = [(&ca, &ca_data), (&tls_name, &tls), (&user_name, &user), (&identity_name, &identity)];
    for (name, secret) in read {
        ctx.applied.read_secret(&names.namespace, name, secret.as_ref());
    }
    let ca_name = ca_name(mqc);
    let ca = ca_data.map(|secret| ca::CaSecret::parse(secret, &ca_name));
    Ok(SecretFacts { ca_name, ca, tls, user, identity, given_user: None })
}

/// Reads the pods' nodes. The result is empty if the operator may not read nodes.
async fn read_nodes(ctx: &Context, pods: &[Pod]) -> BTreeMap<String, Arc<NodeFacts>> {
    let wanted: BTreeSet<&str> = pods.iter().filter_map(|p| p.spec.as_ref()?.node_name.as_deref()).collect();
    let found = join_all(wanted.into_iter().map(|name| nodes::get(ctx, name))).await;
    found.into_iter().flatten().map(|node| (node.name.clone(), node)).collect()
}

fn stateful_set_facts(set: &StatefulSet, topology_key: &str) -> StatefulSetFacts {
    let claim = set.spec.as_ref().and_then(|s| s.volume_claim_templates.as_ref()?.first());
    let volumes = set.spec.as_ref().and_then(|s| s.template.spec.as_ref()?.volumes.as_ref());
    let tried = set.annotations().get(TRIED_ZONES_ANNOTATION);
    StatefulSetFacts {
        uid: set.uid().unwrap_or_default(),
        created: set.creation_timestamp().map(|at| at.0),
        record: TemplateRecord::of(set.annotations()),
        inputs: set.annotations().get(INPUTS_ANNOTATION).cloned(),
        source: set.annotations().get(SOURCE_ANNOTATION).cloned(),
        placement: set.annotations().get(PLACEMENT_ANNOTATION).cloned(),
        zone: pinned_zone(set, topology_key),
        tried_zones: tried.into_iter().flat_map(|zones| zones.split(',')).map(str::to_owned).collect(),
        is_updated_early: set.annotations().contains_key(EARLY_UPDATE_ANNOTATION),
        replicas: set.spec.as_ref().and_then(|s| s.replicas).unwrap_or(1),
        rollout_restart: restart_requests::RolloutRestart::of(set),
        has_fs_group: set
            .spec
            .as_ref()
            .and_then(|s| s.template.spec.as_ref()?.security_context.as_ref()?.fs_group)
            .is_some(),
        secrets: volumes.into_iter().flatten().filter_map(|it| it.secret.as_ref()?.secret_name.clone()).collect(),
        claim_size: claim
            .and_then(|c| c.spec.as_ref()?.resources.as_ref())
            .and_then(|r| r.requests.as_ref()?.get("storage"))
            .map(|q| q.0.clone()),
        claim_class: claim.and_then(|c| c.spec.as_ref()?.storage_class_name.clone()),
        claim_owners: serde_json::json!(claim.and_then(|c| c.metadata.owner_references.as_ref())),
        claim_labels: claim.and_then(|c| c.metadata.labels.clone()).unwrap_or_default(),
        claim_annotations: claim.and_then(|c| c.metadata.annotations.clone()).unwrap_or_default(),
        min_epoch: set.annotations().get(MIN_EPOCH_ANNOTATION).and_then(|it| {
            let (cluster_id, epoch) = it.rsplit_once('/')?;
            Some((cluster_id.to_owned(), epoch.parse().ok()?))
        }),
    }
}

/// The annotation comes first, because the affinity also has the terms of the user's template.
fn pinned_zone(set: &StatefulSet, topology_key: &str) -> Option<String> {
    if let Some(placement) = set.annotations().get(PLACEMENT_ANNOTATION) {
        return Placement::zone_in(placement).map(str::to_owned);
    }
    let affinity = set.spec.as_ref()?.template.spec.as_ref()?.affinity.as_ref()?.node_affinity.as_ref()?;
    let terms = &affinity.required_during_scheduling_ignored_during_execution.as_ref()?.node_selector_terms;
    let mut expressions = terms.iter().flat_map(|term| term.match_expressions.iter().flatten());
    expressions.find(|it| it.key == topology_key && it.operator == "In")?.values.as_ref()?.first().cloned()
}

fn volume_facts(volume: &PersistentVolumeClaim) -> VolumeFacts {
    let requested = volume.spec.as_ref().and_then(|s| s.resources.as_ref()).and_then(|r| r.requests.as_ref());
    let capacity = volume.status.as_ref().and_then(|s| s.capacity.as_ref());
    VolumeFacts {
        class: volume.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()),
        asked_for: volume.annotations().get(REQUESTED_SIZE_ANNOTATION).cloned(),
        requested: requested.and_then(|r| r.get("storage")).map(|q| q.0.clone()),
        capacity: capacity.and_then(|c| c.get("storage")).map(|q| q.0.clone()),
        growth: volume_sizes::growth(volume),
        zone: volume.annotations().get(ZONE_ANNOTATION).cloned(),
        cluster_id: volume.annotations().get(CLUSTER_ID_ANNOTATION).cloned(),
        version: volume.meta().into(),
        bootstrap_member: volume.annotations().get(BOOTSTRAP_MEMBER_ANNOTATION).cloned(),
        member_uuid: volume.annotations().get(MEMBER_UUID_ANNOTATION).cloned(),
        made_for: volume.annotations().get(MADE_FOR_ANNOTATION).cloned(),
        has_node: volume.annotations().contains_key("volume.kubernetes.io/selected-node"),
        bound: phase(volume) == Some("Bound"),
        lost: phase(volume) == Some("Lost"),
        name: volume.spec.as_ref().and_then(|spec| spec.volume_name.clone()),
        waits_since: waits_since(volume),
        owned: controller_of(&volume.metadata).is_some(),
        of_standby: volume.annotations().contains_key(STANDBY_ANNOTATION),
        inherited: claim_metadata::inherited_keys(volume.annotations()),
        demotions: demoted_primary_volumes::Demotions::of(volume),
    }
}

fn phase(volume: &PersistentVolumeClaim) -> Option<&str> {
    volume.status.as_ref()?.phase.as_deref()
}

fn waits_since(volume: &PersistentVolumeClaim) -> Option<Timestamp> {
    let spec = volume.spec.as_ref()?;
    let begins_empty = spec.volume_name.is_none() && spec.data_source.is_none() && spec.data_source_ref.is_none();
    volume.creation_timestamp().filter(|_| begins_empty && phase(volume) == Some("Pending")).map(|at| at.0)
}

fn pod_facts(pod: &Pod, nodes: &BTreeMap<String, Arc<NodeFacts>>, topology_key: &str) -> PodFacts {
    let spec = pod.spec.as_ref();
    let status = pod.status.as_ref();
    let node_name = spec.and_then(|s| s.node_name.clone());
    let node = node_name.as_ref().and_then(|name| nodes.get(name));
    let condition =
        |type_: &str| status.and_then(|s| s.conditions.as_ref()).and_then(|all| all.iter().find(|c| c.type_ == type_));
    let container = status
        .and_then(|s| s.container_statuses.as_ref())
        .and_then(|all| all.iter().find(|c| c.name == BROKER_CONTAINER))
        .and_then(|c| c.state.as_ref());
    let waiting = container.and_then(|s| s.waiting.as_ref());
    PodFacts {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        ip: status.and_then(|s| s.pod_ip.as_deref()).and_then(|ip| ip.parse().ok()),
        record: TemplateRecord::of(pod.annotations()),
        resize: ResizeFacts::of(pod),
        inputs: pod.annotations().get(INPUTS_ANNOTATION).cloned(),
        source: pod.annotations().get(SOURCE_ANNOTATION).cloned(),
        placement: pod.annotations().get(PLACEMENT_ANNOTATION).cloned(),
        zone: node.and_then(|n| n.label(topology_key).map(str::to_owned)),
        node_known: node.is_some(),
        node_going: node.is_some_and(|node| node_is_going(node, pod)),
        node_unreachable_since: node.and_then(|node| node.unreachable_since),
        node: node_name,
        going: pod.metadata.deletion_timestamp.is_some(),
        created: pod.creation_timestamp().map(|at| at.0),
        ready: condition("Ready").is_some_and(|c| c.status == "True"),
        image: spec.and_then(|s| s.containers.iter().find(|c| c.name == BROKER_CONTAINER)?.image.clone()),
        sidecars: spec.map(sidecars).unwrap_or_default(),
        running: container.is_some_and(|s| s.running.is_some()),
        started: container.and_then(|s| s.running.as_ref()?.started_at.as_ref()).map(|at| at.0),
        serving: pod.labels().get(SERVING_LABEL).is_some_and(|v| v == "true"),
        restarted_at: pod.annotations().get(RESTARTED_AT_ANNOTATION).cloned(),
        waiting: waiting.map(|w| (w.reason.clone().unwrap_or_default(), w.message.clone().unwrap_or_default())),
        failure: container_failures::failure(pod),
        awaits_restart: container_failures::awaits_restart(pod),
        restarts: container_failures::restarts(pod),
        unschedulable: condition("PodScheduled")
            .filter(|c| c.status == "False")
            .map(|c| c.message.clone().unwrap_or_else(|| "no node fits".into())),
    }
}

fn sidecars(pod: &PodSpec) -> Vec<String> {
    let native = pod.init_containers.iter().flatten().filter(|it| it.restart_policy.as_deref() == Some("Always"));
    native.chain(&pod.containers).map(|it| it.name.clone()).filter(|name| name != BROKER_CONTAINER).collect()
}

/// Is the node cordoned, or does a NoExecute taint evict this pod? A taint that the pod tolerates for ever does not
/// count, because it only reserves the node.
fn node_is_going(node: &NodeFacts, pod: &Pod) -> bool {
    let tolerations = pod.spec.as_ref().and_then(|s| s.tolerations.as_deref()).unwrap_or_default();
    let stays = |taint: &Taint| tolerations.iter().any(|t| t.toleration_seconds.is_none() && tolerates(t, taint));
    node.is_cordoned || node.taints.iter().any(|taint| taint.effect == "NoExecute" && !stays(taint))
}

/// Does the toleration match the taint, as Kubernetes decides it? Without an effect, it matches every effect. Without a
/// key, it matches every taint.
pub fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let given = |text: &Option<String>| text.as_deref().filter(|text| !text.is_empty()).map(str::to_owned);
    given(&toleration.effect).is_none_or(|effect| effect == taint.effect)
        && given(&toleration.key).is_none_or(|key| key == taint.key)
        && match toleration.operator.as_deref() {
            Some("Exists") => true,
            _ => given(&toleration.key).is_some() && given(&toleration.value) == given(&taint.value),
        }
}

/// Why no volume can be provided; None if the class exists, or if the operator cannot find out.
async fn storage_class_problem(ctx: &Context, mqc: &MessageQueueCluster) -> Option<String> {
    let api = Api::<StorageClass>::all(ctx.client.clone());
    match &mqc.spec.storage.storage_class_name {
        Some(name) => match api.get_opt(name).await {
            Ok(None) => Some(format!(
                "storage class '{name}' does not exist: create it, or set storage.storageClassName to one that does"
            )),
            _ => None,
        },
        None => {
            let classes = api.list_metadata(&ListParams::default()).await.ok()?;
            let is_default = |meta: &ObjectMeta| {
                meta.annotations
                    .as_ref()
                    .is_some_and(|a| a.get("storageclass.kubernetes.io/is-default-class").is_some_and(|v| v == "true"))
            };
            (!classes.iter().any(|class| is_default(&class.metadata))).then(|| {
                "the Kubernetes cluster has no default storage class: set storage.storageClassName, or mark a class as default".into()
            })
        }
    }
}

/// The common name of the cluster's CA, which every later signature needs.
pub fn ca_name(mqc: &MessageQueueCluster) -> String {
    let names = mqc.names();
    format!("{}/{}", names.namespace, names.cluster)
}
