//! Watches the topology resources, such as `Queue` and `User`, and schedules one reconcile for each affected cluster.
//!
//! A cluster is due when its spec or resources have changed, or when its last reconcile has asked for another. kube's
//! controller cannot do this, since resources may name a cluster that does not exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{
    StreamExt,
    stream::{BoxStream, FuturesUnordered, SelectAll},
};
use kube::{
    Api, ResourceExt,
    api::DynamicObject,
    core::PartialObjectMeta,
    runtime::{
        WatchStreamExt,
        watcher::{self, Event},
    },
};
use tokio::time::{Instant, sleep_until};
use tracing::Instrument;

use super::{
    IDLE_INTERVAL, LABEL, Reconciler, SOON, TopologyMetrics,
    compact_resource::{ClusterName, KINDS, TopologyResource},
    locked,
};
use crate::{
    api::v1alpha1::MessageQueueCluster,
    reconciler::{Context, Namespaces, watched_namespaces::status_of},
};

/// Changes within this time start one pass, such as those of one `kubectl apply`.
const DEBOUNCE: Duration = Duration::from_secs(1);
/// Clusters that have a pass at the same time. Each holds its listings in memory.
const CONCURRENCY: usize = 4;
/// Objects in one answer of the API server. They take many times their size until they are read.
const PAGE: u32 = 100;
/// The kinds that the previous release lacks. Their CRD, and the permission for them, may come after the operator.
const NEW_KINDS: [&str; 1] = ["Topic"];
/// Time between two looks for such a kind.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// The place of its kind in [`KINDS`], its namespace and its name.
type ObjectKey = (usize, String, String);

#[derive(Default)]
pub struct Objects(Mutex<BTreeMap<ObjectKey, Arc<TopologyResource>>>);

impl Objects {
    pub fn uids(&self) -> Vec<String> {
        locked(&self.0).values().map(|object| object.uid.clone()).collect()
    }

    fn of(&self, cluster: &ClusterName) -> Vec<Arc<TopologyResource>> {
        locked(&self.0).values().filter(|object| object.cluster() == *cluster).cloned().collect()
    }
}

/// What the watches have shown.
#[derive(Default)]
struct WatchState {
    objects: Arc<Objects>,
    /// The kinds whose first list is complete. No pass begins before all are, since an older object may be missing.
    listed: BTreeSet<usize>,
    /// While a kind is listed: its known objects that the list has not shown yet.
    unconfirmed: BTreeSet<ObjectKey>,
    /// The UID and generation of each cluster.
    clusters: BTreeMap<ClusterName, (Option<String>, Option<i64>)>,
}

impl WatchState {
    /// Returns the clusters that need a pass. The operator's own writes start none.
    fn object(&mut self, kind: usize, event: Event<DynamicObject>) -> Vec<ClusterName> {
        let mut all = locked(&self.objects.0);
        let key_of = |object: &DynamicObject| (kind, object.namespace().unwrap_or_default(), object.name_any());
        match event {
            Event::Init => {
                self.unconfirmed.extend(all.keys().filter(|key| key.0 == kind).cloned());
                Vec::new()
            }
            Event::InitDone => {
                self.listed.insert(kind);
                let gone = self.unconfirmed.extract_if(.., |key| key.0 == kind);
                gone.filter_map(|key| all.remove(&key)).map(|object| object.cluster()).collect()
            }
            Event::Delete(object) => Vec::from_iter(all.remove(&key_of(&object)).map(|object| object.cluster())),
            Event::Apply(object) | Event::InitApply(object) => {
                let key = key_of(&object);
                self.unconfirmed.remove(&key);
                let before = all.remove(&key);
                let read = TopologyResource::new(&KINDS[kind], object).inspect_err(|error| {
                    let (kind, namespace, name) = ((KINDS[kind].resource)().kind, &key.1, &key.2);
                    tracing::warn!(kind, namespace, name, %error, "the object is skipped: cannot read its spec");
                });
                let now = read.ok().map(Arc::new);
                all.extend(now.clone().map(|now| (key, now)));
                let desired_state = |it: &Arc<TopologyResource>| (it.uid.clone(), it.generation, it.is_deleting());
                let has_changed = before.as_ref().map(desired_state) != now.as_ref().map(desired_state);
                before.iter().chain(&now).filter(|_| has_changed).map(|object| object.cluster()).collect()
            }
        }
    }

    fn cluster(&mut self, event: Event<PartialObjectMeta<MessageQueueCluster>>) -> Option<ClusterName> {
        let (cluster, is_gone) = match event {
            Event::Apply(cluster) | Event::InitApply(cluster) => (cluster, false),
            Event::Delete(cluster) => (cluster, true),
            Event::Init | Event::InitDone => return None,
        };
        let name = ClusterName { namespace: cluster.namespace()?, name: cluster.name_any() };
        let version = (cluster.uid(), cluster.metadata.generation);
        let before = self.clusters.remove(&name);
        if !is_gone {
            self.clusters.insert(name.clone(), version.clone());
        }
        (is_gone || before != Some(version)).then_some(name)
    }
}

/// The passes of one cluster.
struct PassSchedule {
    reconciler: Arc<Reconciler>,
    due: Option<Instant>,
    is_running: bool,
    failures: u32,
}

impl PassSchedule {
    fn within(&mut self, time: Duration) {
        let at = Instant::now() + time;
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

/// The cluster whose pass is due first, and when.
fn next_of(all: &BTreeMap<ClusterName, PassSchedule>) -> Option<(Instant, ClusterName)> {
    let waiting = all.iter().filter(|(_, schedule)| !schedule.is_running);
    waiting.filter_map(|(name, schedule)| Some((schedule.due?, name))).min().map(|(due, name)| (due, name.clone()))
}

/// Ends after the shutdown, once the passes in progress have ended.
pub async fn run(ctx: Arc<Context>, namespaces: Namespaces, objects: Arc<Objects>, shutdown: impl Future<Output = ()>) {
    ctx.telemetry.add_kind(LABEL);
    let watched = objects.clone();
    ctx.telemetry.add(TopologyMetrics(Box::new(move || locked(&watched.0).values().cloned().collect())));
    let mut of_objects = SelectAll::new();
    for kind in 0..KINDS.len() {
        of_objects.push(events(&ctx, &namespaces, kind));
    }
    let clusters = ctx.watch(&namespaces, watcher::Config::default().any_semantic());
    let mut of_clusters = clusters.default_backoff().boxed();
    let mut seen = WatchState { objects, ..WatchState::default() };
    let mut all: BTreeMap<ClusterName, PassSchedule> = BTreeMap::new();
    let mut running = FuturesUnordered::new();
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        let may_begin = seen.listed.len() == KINDS.len() && running.len() < CONCURRENCY;
        let next = next_of(&all).filter(|_| may_begin);
        let mut changed = Vec::new();
        tokio::select! {
            () = &mut shutdown => break,
            Some((kind, event)) = of_objects.next() => changed = seen.object(kind, event),
            // The controller of clusters logs the failures of such a watch.
            Some(event) = of_clusters.next() => changed.extend(event.ok().and_then(|event| seen.cluster(event))),
            () = sleep_until(next.as_ref().map_or_else(Instant::now, |(due, _)| *due)), if next.is_some() => {
                if let Some((schedule, name)) = next.and_then(|(_, name)| Some((all.get_mut(&name)?, name))) {
                    (schedule.due, schedule.is_running) = (None, true);
                    running.push(pass(ctx.clone(), schedule.reconciler.clone(), seen.objects.of(&name)));
                }
            }
            Some((name, ended)) = running.next() => {
                let Some(schedule) = all.get_mut(&name) else { continue };
                schedule.is_running = false;
                schedule.failures = if matches!(ended, Ended::Failed) { schedule.failures.saturating_add(1) } else { 0 };
                match ended {
                    Ended::Failed => schedule.within(SOON.saturating_mul(schedule.failures).min(IDLE_INTERVAL)),
                    Ended::NextWithin(time) => schedule.within(time),
                    Ended::WithoutObjects if schedule.due.is_none() => drop(all.remove(&name)),
                    Ended::WithoutObjects => {}
                }
            }
        }
        for name in changed {
            let new = |name: &ClusterName| PassSchedule {
                reconciler: Arc::new(Reconciler::new(name.clone(), namespaces.clone())),
                due: None,
                is_running: false,
                failures: 0,
            };
            all.entry(name).or_insert_with_key(new).within(DEBOUNCE);
        }
    }
    while running.next().await.is_some() {}
}

enum Ended {
    NextWithin(Duration),
    /// Such a pass only takes from teams what the cluster no longer allows. No further one follows.
    WithoutObjects,
    Failed,
}

async fn pass(
    ctx: Arc<Context>,
    reconciler: Arc<Reconciler>,
    objects: Vec<Arc<TopologyResource>>,
) -> (ClusterName, Ended) {
    let ClusterName { namespace, name } = &reconciler.cluster;
    let span = tracing::error_span!("pass", kind = %LABEL, namespace, name);
    let ended = match reconciler.pass(&ctx, &objects).instrument(span.clone()).await {
        Ok(_)
            if objects.is_empty()
                && reconciler.tombstones.is_empty()
                && !super::team_vhost_limits::may_exist(&ctx, &reconciler.cluster).await =>
        {
            Ended::WithoutObjects
        }
        Ok(time) => Ended::NextWithin(time),
        Err(error) => {
            span.in_scope(|| tracing::warn!("{error}"));
            ctx.telemetry.failed(LABEL);
            Ended::Failed
        }
    };
    (reconciler.cluster.clone(), ended)
}

/// The objects are read one by one, so that one that cannot be read does not end the watch of its kind.
fn events(ctx: &Context, namespaces: &Namespaces, kind: usize) -> BoxStream<'static, (usize, Event<DynamicObject>)> {
    let resource = (KINDS[kind].resource)();
    let name = resource.kind.clone();
    ctx.telemetry.add_kind(&name);
    let api = |scope: Option<&str>| match scope {
        Some(namespace) => Api::<DynamicObject>::namespaced_with(ctx.watches.clone(), namespace, &resource),
        None => Api::all_with(ctx.watches.clone(), &resource),
    };
    let (mut may_be_absent, mut was_absent) = (NEW_KINDS.contains(&name.as_str()), false);
    namespaces
        .watch(api, watcher::Config::default().page_size(PAGE))
        .default_backoff()
        .filter_map(move |event| {
            let mut pause = None;
            let event = match event {
                Ok(event) => {
                    may_be_absent &= matches!(event, Event::Init);
                    Some(event)
                }
                // Its list counts as empty, so that the other kinds are reconciled.
                Err(error) if may_be_absent && matches!(status_of(&error), Some(403 | 404)) => {
                    match std::mem::replace(&mut was_absent, true) {
                        true => pause = Some(LOOK_AGAIN),
                        false => tracing::warn!(kind = name, %error, "the kind is skipped until its CRD (crds/topology/) and RBAC rules are installed"),
                    }
                    Some(Event::InitDone)
                }
                Err(error) => {
                    let advice = "if its CRD is missing, install it (crds/topology/), or run without --topology";
                    tracing::warn!(kind = name, %error, "cannot watch: {advice}");
                    None
                }
            };
            async move {
                if let Some(pause) = pause {
                    tokio::time::sleep(pause).await;
                }
                event.map(|event| (kind, event))
            }
        })
        .boxed()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn vhost(name: &str, generation: i64, spec: Value) -> DynamicObject {
        let metadata = json!({ "name": name, "namespace": "shop", "uid": name, "generation": generation });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).expect("an object")
    }

    #[test]
    fn only_changes_of_what_is_wanted_start_a_pass() {
        let good = |name, generation| vhost(name, generation, json!({ "name": "v", "cluster": { "name": "demo" } }));
        let table = [
            // the event, whether it starts a pass, the objects afterwards
            (Event::Init, false, ""),
            (Event::InitApply(good("a", 1)), true, "a"),
            (Event::InitDone, false, "a"),
            (Event::Apply(good("a", 1)), false, "a"),
            (Event::Apply(good("a", 2)), true, "a"),
            (Event::Apply(good("b", 1)), true, "ab"),
            (Event::Apply(vhost("c", 1, json!(7))), false, "ab"),
            // The watch has missed a deletion.
            (Event::Init, false, "ab"),
            (Event::InitApply(good("b", 1)), false, "ab"),
            (Event::InitDone, true, "b"),
            (Event::Delete(good("b", 1)), true, ""),
        ];
        let mut seen = WatchState::default();
        for (row, (event, starts, objects)) in table.into_iter().enumerate() {
            let changed = seen.object(0, event);
            assert!(changed.iter().all(|cluster| cluster.namespace == "shop" && cluster.name == "demo"));
            assert_eq!((!changed.is_empty(), seen.objects.uids().concat().as_str()), (starts, objects), "row {row}");
        }
    }
}
