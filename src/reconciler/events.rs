//! Publishes Kubernetes Events, and merges repeated ones into a series.
//!
//! kube's own Recorder counts all Events with the same reason together. The restarts of three members would then look
//! like three restarts of the first. This module counts only Events with the same text together.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::{
    api::{core::v1::ObjectReference, events::v1::Event as StoredEvent},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
    runtime::events::{Event, EventType, Reporter},
};
use serde_json::json;

use super::elapsed;

/// An Event that is not repeated for this long begins a new series.
const SERIES_ENDS_AFTER: Duration = Duration::from_secs(360);

pub struct Recorder {
    client: Client,
    reporter: Reporter,
    published: Arc<Mutex<HashMap<Key, Series>>>,
}

/// The object's UID, the reason and the text.
type Key = (Option<String>, String, Option<String>);

#[derive(Clone)]
struct Series {
    /// The Event object's name.
    name: String,
    count: i32,
    last: Timestamp,
}

impl Series {
    fn goes_on(&self, now: Timestamp) -> bool {
        elapsed(self.last, now) < SERIES_ENDS_AFTER
    }
}

impl Recorder {
    pub fn new(client: Client, reporter: Reporter) -> Self {
        Self { client, reporter, published: Arc::default() }
    }

    /// The same recorder with another client.
    pub(super) fn with_client(&self, client: Client) -> Self {
        Self { client, reporter: self.reporter.clone(), published: self.published.clone() }
    }

    /// Publishes the Event, or raises the count of an earlier one with the same text.
    pub async fn publish(&self, event: &Event, about: &ObjectReference) -> Result<(), kube::Error> {
        let now = Timestamp::now();
        let key = (about.uid.clone(), event.reason.clone(), event.note.clone());
        let api = Api::<StoredEvent>::namespaced(self.client.clone(), about.namespace.as_deref().unwrap_or("default"));
        if let Some(series) = self.again(&key, now) {
            let patch = json!({ "series": { "count": series.count, "lastObservedTime": MicroTime(now) } });
            match api.patch(&series.name, &PatchParams::default(), &Patch::Merge(&patch)).await {
                // The Event was deleted, so a new one is created.
                Err(kube::Error::Api(status)) if status.code == 404 => {}
                other => return other.map(|_| self.remember(key, series)),
            }
        }
        let stored = self.stored(event, about, now);
        let name = stored.metadata.name.clone().unwrap_or_default();
        api.create(&PostParams::default(), &stored).await?;
        self.remember(key, Series { name, count: 1, last: now });
        Ok(())
    }

    /// Drops the series that have ended, and those about objects with other UIDs than these.
    pub(super) fn forget_all_but(&self, existing: &HashSet<String>, now: Timestamp) {
        let exists = |uid: &Option<String>| uid.as_ref().is_some_and(|uid| existing.contains(uid));
        self.lock().retain(|(uid, ..), series| exists(uid) && series.goes_on(now));
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.lock().len()
    }

    fn again(&self, key: &Key, now: Timestamp) -> Option<Series> {
        let series = self.lock().get(key).filter(|series| series.goes_on(now))?.clone();
        Some(Series { count: series.count + 1, last: now, ..series })
    }

    fn remember(&self, key: Key, series: Series) {
        self.lock().insert(key, series);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Series>> {
        self.published.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stored(&self, event: &Event, about: &ObjectReference, now: Timestamp) -> StoredEvent {
        let Reporter { controller, instance } = &self.reporter;
        let name = about.name.as_ref().unwrap_or(controller);
        StoredEvent {
            metadata: ObjectMeta {
                name: Some(format!("{name}.{:x}", now.as_nanosecond())),
                namespace: about.namespace.clone(),
                ..ObjectMeta::default()
            },
            type_: Some(match event.type_ {
                EventType::Normal => "Normal".into(),
                EventType::Warning => "Warning".into(),
            }),
            reason: Some(event.reason.clone()),
            action: Some(event.action.clone()),
            note: event.note.clone(),
            event_time: Some(MicroTime(now)),
            regarding: Some(about.clone()),
            related: event.secondary.clone(),
            reporting_controller: Some(controller.clone()),
            reporting_instance: Some(instance.as_ref().unwrap_or(controller).clone()),
            ..StoredEvent::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use http_body_util::BodyExt;
    use kube::client::Body;
    use serde_json::Value;

    use super::*;

    #[tokio::test]
    async fn only_events_with_the_same_text_are_counted_as_a_series() {
        let (service, mut handle) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let reporter = Reporter { controller: "test".into(), instance: None };
        let recorder = Recorder::new(Client::new(service, "default"), reporter);
        let server = tokio::spawn(async move {
            let mut seen = Vec::new();
            while let Some((request, send)) = handle.next_request().await {
                let (parts, body) = request.into_parts();
                let body: Value =
                    serde_json::from_slice(&body.collect().await.expect("a body").to_bytes()).expect("JSON");
                let gone = parts.method == Method::PATCH && body["series"]["count"] == 3;
                seen.push((parts.method, body["note"].clone(), body["series"]["count"].clone()));
                let answer = match gone {
                    true => json!({ "kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404 }),
                    false => json!({ "metadata": {} }),
                };
                let response = Response::builder().status(if gone { 404 } else { 200 });
                send.send_response(response.body(Body::from(answer.to_string().into_bytes())).expect("a response"));
            }
            seen
        });
        let about = ObjectReference { name: Some("demo".into()), uid: Some("u".into()), ..ObjectReference::default() };
        for member in [0, 1, 0, 0] {
            let note = Some(format!("demo-{member}-0 is restarted"));
            let (reason, action) = ("MemberRestarted".into(), "Reconcile".into());
            let event = Event { type_: EventType::Normal, reason, action, note, secondary: None };
            recorder.publish(&event, &about).await.expect("published");
        }
        let (existing, now) = (HashSet::from(["u".to_owned()]), Timestamp::now());
        recorder.forget_all_but(&existing, now);
        assert_eq!(recorder.len(), 2);
        let key = (about.uid, "MemberRestarted".to_owned(), Some("demo-0-0 is restarted".to_owned()));
        assert!(recorder.again(&key, now).is_some() && recorder.again(&key, now + SERIES_ENDS_AFTER).is_none());
        recorder.forget_all_but(&existing, now + SERIES_ENDS_AFTER);
        assert_eq!(recorder.len(), 0, "series that have ended are dropped although their object exists");
        drop(recorder);
        let (first, second) = (json!("demo-0-0 is restarted"), json!("demo-1-0 is restarted"));
        let expected = [
            (Method::POST, first.clone(), Value::Null),
            (Method::POST, second, Value::Null),
            (Method::PATCH, Value::Null, json!(2)),
            (Method::PATCH, Value::Null, json!(3)),
            (Method::POST, first, Value::Null),
        ];
        assert_eq!(server.await.expect("the server"), expected);
    }
}
