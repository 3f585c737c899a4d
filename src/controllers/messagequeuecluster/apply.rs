//! Step 5: writes the objects, then asks the brokers, then removes at most one pod. After an error, everything that may
//! depend on the failed step is left for the next pass.

use std::{
    collections::{HashMap, hash_map},
    sync::Mutex,
};

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{PersistentVolumeClaim, Pod, Secret},
    },
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::{ObjectMeta, PartialObjectMeta},
};
use serde_json::json;

use super::{
    super::{Context, Doing, Error, counted::counted, delete_jobs, messagequeuebackup::orphans, ownership},
    build::{Children, Object},
    default_user, leave,
    observe::{DefinitionsFile, ObservedCluster},
    plan::{BootstrapGuard, ClusterPlan, restore::Restore},
    recover, remove,
    sizes::Resize,
    validate::{Blocker, Validation, hex_digest},
};
use crate::{
    api::v1alpha1::{DefinitionsStatus, MessageQueueCluster, REQUESTED_SIZE_ANNOTATION, Reason, SERVING_LABEL},
    api_error::in_words,
    broker_admin::{AdminError, Credentials, Endpoint},
};

/// What a pass has done. The status reports only this.
#[derive(Debug, Default)]
pub struct ApplyOutcome {
    pub failure: Option<Error>,
    /// What was done, for `status.decisions` and Events.
    pub done: Vec<Blocker>,
    /// What could not be done now.
    pub held: Vec<Blocker>,
    /// UID of a pod that is kept for now, because some queues have too few replicas without it.
    pub small_queues_need: Option<String>,
    /// The default user, if it was sent to the brokers.
    pub user: Option<default_user::Given>,
    /// Former default users that were removed, or that the definitions have taken over.
    pub settled_users: Vec<String>,
    /// The new number of replicas that confirms wait for, once the brokers have it.
    pub told_min_in_sync: Option<i32>,
    /// The new number of replicas of queues without a policy, once the brokers have it.
    pub told_factor: Option<i32>,
    /// The definitions that the brokers were given, and those that they refused.
    pub imported: Option<DefinitionsStatus>,
    /// Were all objects written that members and the cluster's identity need?
    pub applied: bool,
}

impl ApplyOutcome {
    pub fn failed(error: Error) -> Self {
        Self { failure: Some(error), ..Self::default() }
    }

    pub(super) fn did(&mut self, reason: Reason, message: String) {
        self.done.push(Blocker { reason, message });
    }

    pub(super) fn hold(&mut self, reason: Reason, message: String) {
        self.held.push(Blocker { reason, message });
    }
}

pub async fn apply(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    validation: &Validation,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    children: Children,
) -> ApplyOutcome {
    let mut outcome = ApplyOutcome::default();
    if plan.hands_off {
        outcome.failure = stop_twins(ctx, mqc, plan, &mut outcome).await.err();
        return outcome;
    }
    let (mut refused, mut written) = (None, Written::new());
    let owner = mqc.owner().unwrap_or_default();
    let result = async {
        refused = write_objects(ctx, &owner, &children, &mut written).await?;
        outcome.applied = true;
        if let BootstrapGuard::Record { cluster_id, adopted: true, .. } = &plan.guard {
            outcome.did(Reason::Adopted, format!("adopted the volumes of cluster {cluster_id}"));
        }
        resize_volumes(ctx, &children, &mut outcome).await;
        change_serving(ctx, &children.namespace, plan, &mut outcome).await?;
        if let Some(recovery) = &plan.recovery {
            recover::recover(ctx, mqc, validation, observed, recovery, &mut outcome).await?;
        }
        tell_brokers(ctx, mqc, observed, plan, &children, &written, &mut outcome).await?;
        if let (Some(step), Some(cluster)) = (&plan.leave, &validation.cluster) {
            leave::leave(ctx, cluster, observed, step, &mut outcome).await?;
        }
        move_leaders(ctx, mqc, observed, plan, &mut outcome).await;
        let answering = observed.members.values().filter(|member| member.health().is_some());
        let endpoints: Vec<&Endpoint> = answering.filter_map(|member| member.endpoint.as_ref()).collect();
        orphans::let_go(ctx, mqc, &endpoints, (ctx.clock)()).await;
        if let Some(removal) = &plan.removal {
            remove::remove_pod(ctx, mqc, observed, removal, &mut outcome).await?;
        }
        Ok(())
    };
    let result = result.await;
    outcome.failure = result.err().or(refused);
    outcome
}

async fn stop_twins(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    plan: &ClusterPlan,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let names = mqc.names();
    let api = Api::<StatefulSet>::namespaced(ctx.client.clone(), &names.namespace);
    for name in plan.stop.iter().map(|number| names.member(*number)) {
        let patch = Patch::Merge(json!({ "spec": { "replicas": 0 } }));
        api.patch(&name, &PatchParams::default(), &patch).await.doing(|| format!("cannot stop StatefulSet {name}"))?;
        outcome.did(Reason::MadeElsewhere, format!("the copied StatefulSet {name} is scaled to zero"));
    }
    Ok(())
}

/// By name, the resource versions of the Secrets that this pass has written.
type Written = HashMap<String, String>;

/// Writes all objects. Returns `Ok(Some(error))` if only objects were refused that members can run without.
async fn write_objects(
    ctx: &Context,
    owner: &OwnerReference,
    children: &Children,
    secrets: &mut Written,
) -> Result<Option<Error>, Error> {
    let write = |object, known| apply_object(ctx, &children.namespace, owner, object, known);
    let mut refused = None;
    // Return these errors only after the loops, so that one refused object does not keep the others from being written.
    let mut needed = Ok(());
    for volume in &children.volumes {
        needed = needed.and(write(volume, Known::Skipped).await.map(drop));
    }
    for object in &children.shared {
        let written = write(object, Known::Skipped).await;
        match object.resource.kind.as_str() {
            // Members run without a Service or a PodDisruptionBudget, so a refusal does not end the pass. But if
            // something else has just taken the name, the pass ends, and the next one reports that.
            "Service" | "PodDisruptionBudget" if !matches!(written, Err(Error::Taken { .. })) => {
                refused = refused.or(written.err())
            }
            // Brokers must not trust an authority that is not stored.
            "Secret" => secrets.extend(written?.map(|version| (object.name.clone(), version))),
            _ => needed = needed.and(written.map(drop)),
        }
    }
    needed?;
    for object in children.members.iter().chain(&children.loaders) {
        write(object, Known::Written).await?;
    }
    Ok(refused)
}

/// What happens to an object that has not changed since its last write, according to the cache.
#[derive(Clone, Copy, PartialEq)]
enum Known {
    Skipped,
    /// The plan has found the object outdated, so it is written all the same.
    Written,
}

/// Returns the object's resource version if it was written.
async fn apply_object(
    ctx: &Context,
    namespace: &str,
    owner: &OwnerReference,
    object: &Object,
    known: Known,
) -> Result<Option<String>, Error> {
    let key = key(&object.resource.kind, namespace, &object.name);
    let hash = hex_digest(&object.body.to_string());
    if known == Known::Skipped && ctx.applied.holds(&key, &hash) {
        return Ok(None);
    }
    // Two clusters may need objects with the same name: `a` and `a-nodes` both need a Service `a-nodes`.
    let Some(writing) = ctx.applied.begin(&key) else {
        let what = format!("{} {}", object.resource.kind, object.name);
        return Err(Error::Taken { what, why: "another cluster is making one at this moment".into() });
    };
    let applied = ownership::write(ctx, namespace, object, owner).await?;
    writing.done(hash, &owner.uid, &applied);
    Ok(applied.resource_version)
}

/// Requests new sizes of volumes. A refusal is reported and does not end the pass, because many storage classes do not
/// allow expansion.
async fn resize_volumes(ctx: &Context, children: &Children, outcome: &mut ApplyOutcome) {
    let api = Api::<PersistentVolumeClaim>::namespaced(ctx.client.clone(), &children.namespace);
    for (volume, Resize { size, instead_of }) in &children.resize {
        let advice = match instead_of {
            None => "Set storage.size back, or use a storage class that allows expansion".to_owned(),
            Some(former) => {
                format!(
                    "Kubernetes can undo a growth from version 1.32 on; with an earlier one, set storage.size to {former} again"
                )
            }
        };
        let patch = json!({
            "metadata": { "annotations": { REQUESTED_SIZE_ANNOTATION: size } },
            "spec": { "resources": { "requests": { "storage": size } } },
        });
        match api.patch(volume, &PatchParams::default(), &Patch::Merge(&patch)).await {
            Ok(_) => outcome.did(Reason::Scaling, format!("requested {size} for volume {volume}")),
            Err(error) => outcome.hold(
                Reason::StorageGrowthRefused,
                format!("cannot request {size} for volume {volume}: {}. {advice}", in_words(&error)),
            ),
        }
    }
}

async fn change_serving(
    ctx: &Context,
    namespace: &str,
    plan: &ClusterPlan,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let api = Api::<Pod>::namespaced(ctx.client.clone(), namespace);
    for (pod, serving) in &plan.serving {
        let patch = json!({ "metadata": { "labels": { SERVING_LABEL: serving.to_string() } } });
        match api.patch_metadata(pod, &PatchParams::default(), &Patch::Merge(&patch)).await {
            Err(kube::Error::Api(status)) if status.code == 404 => continue,
            other => other.doing(|| format!("cannot label pod {pod}"))?,
        };
        match serving {
            true => outcome.did(Reason::PutInService, format!("{pod} answers again and gets new connections")),
            false if plan.leave.as_ref().is_some_and(|leave| leave.name == *pod) => outcome
                .did(Reason::TakenOffService, format!("{pod} is leaving the cluster and gets no new connections")),
            false => outcome.did(Reason::TakenOffService, format!("{pod} does not answer and gets no new connections")),
        }
    }
    Ok(())
}

async fn tell_brokers(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    children: &Children,
    written: &Written,
    outcome: &mut ApplyOutcome,
) -> Result<(), Error> {
    let endpoint = |number: &u32| observed.members.get(number).and_then(|m| m.endpoint.as_ref());
    if let (BootstrapGuard::Found { member, cluster_id }, Some(request)) = (&plan.guard, &children.bootstrap)
        && let Some(endpoint) = endpoint(member)
    {
        match &plan.restore {
            None => {
                ctx.brokers.bootstrap(endpoint, request).await?;
                outcome.told_min_in_sync = Some(request.default_min_in_sync_replicas);
                outcome.did(Reason::Bootstrapped, format!("{} founded cluster {cluster_id}", endpoint.member));
            }
            Some(Restore { discard, apply, source, idle, .. }) => {
                // These Jobs would send discarded data again, or wait for ever for a volume.
                delete_jobs(ctx, &children.namespace, idle).await?;
                match (discard, source) {
                    (Some(other), _) => ctx.brokers.restore_discard(endpoint, other).await?,
                    (None, Some(source)) if *apply => {
                        ctx.brokers.restore_apply(endpoint, &source.barrier, request).await?
                    }
                    _ => {}
                }
            }
        }
    }
    let Some(endpoint) = observed.quorum_member().and_then(|(n, _)| endpoint(&n)) else { return Ok(()) };
    if let Some(members) = &plan.membership {
        ctx.brokers.put_members(endpoint, members).await?;
    }
    if let Some(copies) = plan.set_min_in_sync {
        ctx.brokers.put_min_in_sync(endpoint, copies).await?;
        outcome.told_min_in_sync = Some(copies);
    }
    if let Some(factor) = plan.set_factor {
        match ctx.brokers.put_factor(endpoint, factor).await {
            Ok(()) => {
                outcome.told_factor = Some(factor);
                outcome.did(Reason::Scaling, format!("queues without a policy get {}", counted(factor, "replica")));
            }
            Err(error @ (AdminError::NoAnswer { .. } | AdminError::Refused { status: 500.., .. })) => {
                outcome.hold(Reason::Scaling, format!("queues are to have {}: {error}", counted(factor, "replica")));
            }
            Err(error) => outcome.hold(
                Reason::FactorFixedAtFounding,
                format!("queues are to have {}, which brokers of an earlier version cannot change: {error}; set image or version to the present one", counted(factor, "replica")),
            ),
        }
    }
    let Some(secrets) = &children.secrets else { return Ok(()) };
    // This pass may have written the Secret itself, for example with a new password in place of a deleted one.
    let read = observed.secrets.user.as_ref().and_then(|secret| secret.metadata.resource_version.as_ref());
    let version = written.get(&mqc.names().user_secret()).or(read);
    if plan.set_user || (version != read && matches!(plan.guard, BootstrapGuard::Founded { .. })) {
        outcome.user = Some(default_user::give(ctx, mqc, observed, endpoint, &secrets.user, version.cloned()).await?);
    }
    default_user::remove_former(ctx, endpoint, plan, outcome).await;
    if let Some(file) = &plan.definitions {
        import(ctx, endpoint, file, &secrets.user, outcome).await;
        outcome.settled_users.extend(outcome.imported.iter().flat_map(|_| plan.former_users.defined.clone()));
    }
    Ok(())
}

/// Gives the brokers the file of definitions. They import what they can, and name the objects that they refuse.
async fn import(
    ctx: &Context,
    endpoint: &Endpoint,
    file: &DefinitionsFile,
    user: &Credentials,
    outcome: &mut ApplyOutcome,
) {
    let refused = match ctx.brokers.import_definitions(endpoint, user, &file.without_user(&user.name)).await {
        Ok(()) => {
            outcome.did(Reason::DefinitionsImported, "the definitions of spec.definitions are imported".into());
            None
        }
        Err(AdminError::Refused { status: 400, error, .. }) => {
            Some(format!("definitions: {error}. Correct the file; it is imported again when it changes"))
        }
        // The next pass tries again. For example, older members cannot import definitions until their upgrade.
        Err(error @ AdminError::Refused { status: ..500, .. }) => {
            return outcome.hold(Reason::DefinitionsRefused, format!("definitions: {error}"));
        }
        Err(error) => return outcome.hold(Reason::ImportingDefinitions, format!("definitions: {error}")),
    };
    if let Some(refused) = &refused {
        outcome.hold(Reason::DefinitionsRefused, refused.clone());
    }
    outcome.imported = Some(DefinitionsStatus { digest: file.digest.clone(), refused });
}

/// Moves leaders away from members whose pod is being deleted or whose node is being emptied. Errors do no harm,
/// because a stopping member hands its leaders over by itself.
async fn move_leaders(
    ctx: &Context,
    mqc: &MessageQueueCluster,
    observed: &ObservedCluster,
    plan: &ClusterPlan,
    outcome: &mut ApplyOutcome,
) {
    for number in &plan.drain {
        let Some(member) = observed.members.get(number) else { continue };
        let (Some(endpoint), Some(health)) = (&member.endpoint, member.health()) else { continue };
        match ctx.brokers.drain_leaders(endpoint, mqc.spec.rollout.drain_deadline()).await {
            Ok(remaining) => {
                let uid = member.pod.as_ref().map(|p| p.uid.as_str()).unwrap_or_default();
                let now = (ctx.clock)();
                ctx.remembered(&mqc.uid().unwrap_or_default(), |memory| memory.drained(uid, now, remaining));
                let moved = health.groups.leading.saturating_sub(remaining);
                if moved > 0 {
                    outcome
                        .did(Reason::LeadersMoved, format!("{} is going away: {moved} leaders moved", endpoint.member));
                }
            }
            Err(error) => outcome.hold(Reason::LeadersMoved, error.to_string()),
        }
    }
}

/// The hash of each object as it was last applied. A pass over an unchanged cluster writes nothing.
///
/// An entry is dropped when the watch shows a version that the operator did not write. The next pass then writes the
/// object again. Secrets are not watched. Each pass reads them and compares their versions instead.
///
/// A member's ConfigMap and StatefulSet are rendered only when their inputs change, so that an upgraded operator
/// restarts nothing. Until then, manual changes of these two objects stay.
#[derive(Debug, Default)]
pub struct AppliedCache {
    entries: Mutex<HashMap<Key, Entry>>,
    /// The objects that are being written, each with the version that the watch has shown meanwhile. The watch may be
    /// faster than the response to the write.
    seen: Mutex<HashMap<Key, Option<String>>>,
}

type Key = (String, String, String);

#[derive(Debug)]
struct Entry {
    hash: String,
    version: Option<String>,
    /// UID of the cluster that the object was written for.
    owner: String,
}

struct Writing<'a> {
    cache: &'a AppliedCache,
    key: Key,
}

fn key(kind: &str, namespace: &str, name: &str) -> Key {
    (kind.to_owned(), namespace.to_owned(), name.to_owned())
}

/// Identifies a version of an object, except for its status. The generation does not change with labels, annotations
/// and owners, so the version contains these too. Objects without a generation have their resource version instead.
fn version(meta: &ObjectMeta) -> Option<String> {
    let noted = || format!("{:?}{:?}{:?}", meta.labels, meta.annotations, meta.owner_references);
    let generation = meta.generation.map(|generation| format!("g{generation} {}", hex_digest(&noted())));
    generation.or_else(|| meta.resource_version.clone())
}

impl AppliedCache {
    fn holds(&self, key: &Key, hash: &str) -> bool {
        self.lock().get(key).is_some_and(|entry| entry.hash == hash)
    }

    /// Was the object last written for this cluster, without a later change by anybody else?
    pub fn is_of(&self, owner_uid: &str, kind: &str, namespace: &str, name: &str) -> bool {
        self.lock().get(&key(kind, namespace, name)).is_some_and(|entry| entry.owner == owner_uid)
    }

    /// Begins a write, and drops the cached entry. None if another write of the object is in progress.
    fn begin(&self, key: &Key) -> Option<Writing<'_>> {
        match self.lock_seen().entry(key.clone()) {
            hash_map::Entry::Occupied(_) => return None,
            hash_map::Entry::Vacant(free) => free.insert(None),
        };
        self.lock().remove(key);
        Some(Writing { cache: self, key: key.clone() })
    }

    /// Notes a version that the watch has shown, or the object's deletion.
    pub fn saw<K: Resource<DynamicType = ()>>(&self, meta: &PartialObjectMeta<K>, gone: bool) {
        let (namespace, name) = (meta.namespace().unwrap_or_default(), meta.name_any());
        self.compare(key(&K::kind(&()), &namespace, &name), Some(&meta.metadata).filter(|_| !gone));
    }

    /// Notes the version of a Secret that was read; None if there is no such Secret.
    pub fn read_secret(&self, namespace: &str, name: &str, found: Option<&Secret>) {
        self.compare(key("Secret", namespace, name), found.map(|secret| &secret.metadata));
    }

    fn compare(&self, key: Key, found: Option<&ObjectMeta>) {
        if let Some(seen) = self.lock_seen().get_mut(&key) {
            *seen = Some(found.and_then(version).unwrap_or_default());
        }
        let mut entries = self.lock();
        let stale = |entry: &Entry| found.is_none_or(|meta| entry.version != version(meta));
        if entries.get(&key).is_some_and(stale) {
            entries.remove(&key);
        }
    }

    fn lock_seen(&self) -> std::sync::MutexGuard<'_, HashMap<Key, Option<String>>> {
        self.seen.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<Key, Entry>> {
        self.entries.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Writing<'_> {
    /// Ends a successful write. Caches the object, unless the watch has shown a version that somebody else wrote.
    fn done(self, hash: String, owner_uid: &str, meta: &ObjectMeta) {
        let version = version(meta);
        let seen = self.cache.lock_seen().get(&self.key).cloned().flatten();
        if seen.is_none() || seen == version {
            let entry = Entry { hash, version, owner: owner_uid.to_owned() };
            self.cache.lock().insert(self.key.clone(), entry);
        }
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.cache.lock_seen().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(generation: i64, label: &str) -> ObjectMeta {
        let labels = Some([("mine".to_owned(), label.to_owned())].into());
        ObjectMeta { generation: Some(generation), labels, ..ObjectMeta::default() }
    }

    #[test]
    fn foreign_changes_invalidate_the_cache_of_applied_objects() {
        let key = || key("Service", "ns", "demo");
        let ours = seen(3, "ours");
        // What the watch shows before the response to the write, what it shows afterwards, and whether the write is
        // cached.
        type Step<'a> = (Option<ObjectMeta>, Option<ObjectMeta>, bool);
        let table: [Step<'_>; 5] = [
            (None, None, true),
            (Some(ours.clone()), Some(ours.clone()), true),
            (Some(seen(4, "ours")), None, false),
            (None, Some(seen(4, "ours")), false),
            (None, Some(seen(3, "theirs")), false),
        ];
        for (row, (meanwhile, later, known)) in table.into_iter().enumerate() {
            let cache = AppliedCache::default();
            let writing = cache.begin(&key()).expect("nobody else writes");
            meanwhile.iter().for_each(|meta| cache.compare(key(), Some(meta)));
            writing.done("hash".into(), "u", &ours);
            later.iter().for_each(|meta| cache.compare(key(), Some(meta)));
            assert_eq!(cache.holds(&key(), "hash"), known, "row {row}");
            assert_eq!(cache.is_of("u", "Service", "ns", "demo"), known, "row {row}");
            assert!(!cache.is_of("another", "Service", "ns", "demo"), "row {row}");
        }
        let cache = AppliedCache::default();
        let write = || cache.begin(&key()).expect("nobody else writes").done("hash".into(), "u", &ours);
        write();
        cache.compare(key(), None);
        assert!(!cache.holds(&key(), "hash"), "it is gone");
        write();
        let unanswered = cache.begin(&key());
        assert!(unanswered.is_some() && cache.begin(&key()).is_none(), "one write at a time");
        drop(unanswered);
        assert!(!cache.holds(&key(), "hash"), "a write that was not answered may or may not have been done");
        write();
        assert!(cache.holds(&key(), "hash"));
    }
}
