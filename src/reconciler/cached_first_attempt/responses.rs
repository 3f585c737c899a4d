//! Caches the API server's responses to reads.
//!
//! Watches serve only to invalidate cached responses, so they need not fetch whole objects.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderValue, Request, Response, StatusCode, Uri, header::ACCEPT};
use kube::{
    Client, Resource, ResourceExt,
    client::Body,
    runtime::watcher::{self, Event},
};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use tokio::{sync::Semaphore, time::Instant};

use super::{Access, NOTICED_WITHIN, WATCH_TRUSTED_FOR};
use crate::reconciler::reconcile_state::locked;

const INSTANCE: &str = "app.kubernetes.io/instance";
/// A larger response, such as a long file of definitions, is not kept.
const MAX_BYTES: usize = 128 << 10;
/// Limits the connections to a slow API server.
const CONCURRENT_READS: usize = 64;

/// The objects of a kind that its watch shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    All,
    /// Those that the operator has made for a cluster.
    Children,
}

pub struct Responses {
    /// A change removes the slot. So a response that was on its way meanwhile ends in a slot that nobody finds.
    slots: Mutex<HashMap<Subject, Arc<Slot>>>,
    /// By plural.
    watched: Mutex<HashMap<String, Coverage>>,
    reads: Semaphore,
}

type Slot = Mutex<HashMap<Variant, CachedResponse>>;

/// The objects that a request is about.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Subject {
    plural: String,
    namespace: Option<String>,
    selection: Selection,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Selection {
    Named(String),
    OfCluster(String),
    Any,
}

/// Tells apart the requests about one subject, such as those for an object and for its metadata.
#[derive(PartialEq, Eq, Hash)]
struct Variant {
    uri: String,
    accept: Option<HeaderValue>,
}

struct CachedResponse {
    requested: Instant,
    status: StatusCode,
    /// Compressed, because the objects of a cluster's members are nearly the same.
    body: Box<[u8]>,
}

impl Subject {
    fn of(uri: &Uri) -> Option<Self> {
        let parts: Vec<&str> = uri.path().split('/').collect();
        let (["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..]) = parts.as_slice() else { return None };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] => (Some((*namespace).to_owned()), rest),
            rest => (None, rest),
        };
        let selector = uri.query().unwrap_or_default().split('&').find_map(|it| it.strip_prefix("labelSelector="));
        let selector = percent_decode_str(selector.unwrap_or_default()).decode_utf8_lossy();
        let cluster = selector.split(',').find_map(|it| it.strip_prefix(INSTANCE)?.strip_prefix('='));
        let selection = match (rest.get(1), cluster) {
            (Some(name), _) => Selection::Named((*name).to_owned()),
            (None, Some(cluster)) => Selection::OfCluster(cluster.to_owned()),
            (None, None) => Selection::Any,
        };
        Some(Self { plural: (*rest.first()?).to_owned(), namespace, selection })
    }
}

impl Default for Responses {
    fn default() -> Self {
        Self { slots: Mutex::default(), watched: Mutex::default(), reads: Semaphore::new(CONCURRENT_READS) }
    }
}

impl Responses {
    /// Drops what an event of a watch has outdated. Call it before the event starts a pass.
    pub fn on_watch_event<K: Resource<DynamicType = ()>>(&self, event: &watcher::Result<Event<K>>, coverage: Coverage) {
        let (plural, mut slots) = (K::plural(&()).into_owned(), locked(&self.slots));
        if let Ok(Event::Apply(object) | Event::InitApply(object) | Event::Delete(object)) = event {
            let cluster = object.labels().get(INSTANCE).cloned().map(Selection::OfCluster);
            for selection in [Selection::Named(object.name_any()), Selection::Any].into_iter().chain(cluster) {
                slots.remove(&Subject { plural: plural.clone(), namespace: object.namespace(), selection });
            }
            return;
        }
        // The watch may have missed changes.
        slots.retain(|subject, _| subject.plural != plural);
        match event {
            Ok(Event::Init) => locked(&self.watched).remove(&plural),
            Ok(_) => locked(&self.watched).insert(plural, coverage),
            Err(_) => None,
        };
    }

    /// Were the cluster's pods read, without a change since?
    pub(super) fn has_pods_of(&self, cluster: &impl ResourceExt) -> bool {
        let selection = Selection::OfCluster(cluster.name_any());
        locked(&self.slots).contains_key(&Subject { plural: "pods".into(), namespace: cluster.namespace(), selection })
    }

    pub fn forget_expired(&self) {
        locked(&self.slots).retain(|_, slot| {
            locked(slot).retain(|_, kept| kept.requested.elapsed() < WATCH_TRUSTED_FOR);
            Arc::strong_count(slot) > 1 || !locked(slot).is_empty()
        });
    }

    /// For how long a response may be used. `unwatched` is the limit for objects that no watch shows.
    fn lifetime(&self, subject: &Subject, status: StatusCode, unwatched: Duration) -> Duration {
        let coverage = locked(&self.watched).get(&subject.plural).copied();
        match (status.as_u16(), coverage, &subject.selection, subject.plural.as_str()) {
            // The chart's `rbac.clusterFacts` is false.
            (403, ..) if subject.namespace.is_none() => WATCH_TRUSTED_FOR,
            (status, ..) if status != 200 && status != 404 => Duration::ZERO,
            (_, Some(Coverage::All), ..) | (_, Some(Coverage::Children), Selection::OfCluster(_), _) => {
                WATCH_TRUSTED_FOR
            }
            (_, Some(Coverage::Children), Selection::Named(_), _)
            | (.., "secrets" | "persistentvolumes" | "storageclasses" | "events") => unwatched,
            _ => Duration::ZERO,
        }
    }

    pub(super) async fn read(
        &self,
        client: &Client,
        request: Request<Body>,
        access: &Access,
    ) -> kube::Result<Response<Body>> {
        let Some(subject) = Subject::of(request.uri()) else { return client.send(request).await };
        let variant = Variant { uri: request.uri().to_string(), accept: request.headers().get(ACCEPT).cloned() };
        let slot = locked(&self.slots).entry(subject.clone()).or_default().clone();
        if let Access::Cached { max_age, .. } = access
            && let Some(kept) = locked(&slot).get(&variant)
            && kept.requested.elapsed() < self.lifetime(&subject, kept.status, *max_age)
            && let Ok(body) = lz4_flex::block::decompress_size_prepended(&kept.body)
        {
            let mut response = Response::new(Body::from(body));
            *response.status_mut() = kept.status;
            return Ok(response);
        }
        locked(&slot).remove(&variant);
        let _permit = self.reads.acquire().await;
        let requested = Instant::now();
        let (head, body) = client.send(request).await?.into_parts();
        let body = body.collect_bytes().await?;
        if !self.lifetime(&subject, head.status, NOTICED_WITHIN).is_zero()
            && let Some(body) = compact(&body)
        {
            locked(&slot).insert(variant, CachedResponse { requested, status: head.status, body });
        }
        Ok(Response::from_parts(head, Body::from(body)))
    }

    /// Drops what is known of the object even after an error, since the write may have happened.
    pub(super) async fn write(&self, client: &Client, request: Request<Body>) -> kube::Result<Response<Body>> {
        let subject = Subject::of(request.uri());
        let response = client.send(request).await;
        if let Some(subject) = subject {
            locked(&self.slots).remove(&subject);
        }
        response
    }
}

/// The compressed object or list without `managedFields`, which no pass reads. None if it is too large to keep.
fn compact(body: &[u8]) -> Option<Box<[u8]>> {
    if body.len() > 2 * MAX_BYTES {
        return None;
    }
    let strip = |object: &mut Value| {
        if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
            metadata.remove("managedFields");
        }
    };
    let mut document: Value = serde_json::from_slice(body).ok()?;
    strip(&mut document);
    document.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten().for_each(strip);
    let text = serde_json::to_vec(&document).ok()?;
    (text.len() <= MAX_BYTES).then(|| lz4_flex::block::compress_prepend_size(&text).as_slice().into())
}
