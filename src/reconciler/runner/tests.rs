//! The runner with an API server in memory. Time is paused, so a `sleep` takes no time and ends after everything that
//! is due before it.
//!
//! The real kinds are in `tests/operator/all_kinds.rs`. Here they would compile every controller a second time.

use std::{convert::Infallible, sync::Mutex};

use http::{Method, Request, Response};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Client,
    client::Body,
    runtime::events::{EventType, Reporter},
};
use serde_json::{Value, json};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::*;
use crate::{
    api::v1alpha1::Reason,
    broker_admin::HttpAdmin,
    reconciler::{DEFAULT_CONTROLLER_NAME, Recorder, Settings, applied_cache::key, status::publish_event},
};

/// A kind whose passes fill every memory of the operator, and fail unless the object has the label `good`.
impl Kind for ConfigMap {
    async fn reconcile(object: Arc<Self>, ctx: Arc<Context>) -> Result<Action, Error> {
        let (uid, name) = (object.uid().expect("a UID"), object.name_any());
        let is_first = ctx.with_cluster_state(&uid, |memory| memory.holds_seen.replace((ctx.clock)()).is_none());
        if is_first {
            let writing = ctx.applied.begin(&key("Secret", "shop", &name)).expect("nobody else writes");
            writing.done("hash".into(), &uid, object.meta());
            publish_event(&ctx, &object.object_ref(&()), EventType::Normal, Reason::Scaling, "first pass").await;
        }
        // A request that the server notes with its time.
        let _ = ctx.refetch(&*object).await;
        match object.labels().contains_key("good") {
            true => Ok(Action::await_change()),
            false => Err(Error::Taken { what: "it".into(), why: "a test says so".into() }),
        }
    }
}

fn config_map(name: &str, labels: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": "shop", "uid": name, "resourceVersion": "1", "labels": labels });
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata })
}

/// Lists `objects`, sends `changes` to a watch, and accepts Events. Other requests fail.
struct Server {
    objects: Mutex<Vec<Value>>,
    changes: tokio::sync::Mutex<mpsc::UnboundedReceiver<Vec<Value>>>,
    /// The URI of each request, and the seconds since the start.
    requests: Mutex<Vec<(String, u64)>>,
    started: Instant,
}

impl Server {
    async fn answer(&self, request: Request<Body>) -> (u16, String) {
        let uri = request.uri();
        self.requests.lock().expect("requests").push((uri.to_string(), self.started.elapsed().as_secs()));
        let query = uri.query().unwrap_or_default();
        if query.contains("watch=true") {
            let Some(changes) = self.changes.lock().await.recv().await else { return std::future::pending().await };
            (200, changes.iter().map(|change| format!("{change}\n")).collect())
        } else if query.contains("limit=") {
            let items = self.objects.lock().expect("objects").clone();
            (200, json!({ "metadata": { "resourceVersion": "1" }, "items": items }).to_string())
        } else if request.method() == Method::POST {
            (201, json!({ "metadata": {} }).to_string())
        } else {
            (500, json!({ "kind": "Status", "status": "Failure", "message": "out of order", "code": 500 }).to_string())
        }
    }
}

struct Operator {
    ctx: Arc<Context>,
    server: Arc<Server>,
    changes: mpsc::UnboundedSender<Vec<Value>>,
}

impl Operator {
    fn start(objects: Vec<Value>) -> Self {
        let (changes, watched) = mpsc::unbounded_channel();
        let server = Arc::new(Server {
            objects: objects.into(),
            changes: watched.into(),
            requests: Mutex::default(),
            started: Instant::now(),
        });
        let serving = server.clone();
        let serve = tower::service_fn(move |request| {
            let server = serving.clone();
            async move {
                let (status, body) = server.answer(request).await;
                let response = Response::builder().status(status).body(Body::from(body.into_bytes()));
                Ok::<_, Infallible>(response.expect("a response"))
            }
        });
        let client = Client::new(serve, "default");
        let ctx = Arc::new(Context {
            recorder: Recorder::new(client.clone(), Reporter { controller: "test".into(), instance: None }),
            watches: client.clone(),
            client,
            brokers: Arc::new(HttpAdmin::new(Arc::default())),
            settings: Settings {
                broker_image: "broker:1".into(),
                controller_name: DEFAULT_CONTROLLER_NAME.into(),
                ingress: None,
            },
            release: "system/holdfast".into(),
            telemetry: Arc::default(),
            memory: Default::default(),
            applied: Default::default(),
            is_cached: false,
            clock: Box::new(jiff::Timestamp::now),
        });
        let runner = Runner::new(ctx.clone(), Namespaces::listed("shop"), std::future::pending());
        tokio::spawn(runner.with::<ConfigMap>().run());
        Self { ctx, server, changes }
    }

    /// The seconds at which passes have read the object whose path ends like this.
    fn passes(&self, path: &str) -> Vec<u64> {
        let requests = self.server.requests.lock().expect("requests");
        requests.iter().filter(|(uri, _)| uri.trim_end_matches('?').ends_with(path)).map(|(_, at)| *at).collect()
    }

    fn change(&self, type_: &str, objects: &[Value]) {
        let changes = objects.iter().map(|object| json!({ "type": type_, "object": object }));
        self.changes.send(changes.collect()).expect("the server runs");
    }

    /// How many objects are in the memories of clusters, failures, applied objects and Events.
    fn remembered(&self) -> [usize; 4] {
        let Context { memory, applied, recorder, .. } = &*self.ctx;
        [memory.clusters.len(), memory.failures.len(), applied.len(), recorder.len()]
    }

    fn failures(&self) -> Option<usize> {
        let series = "holdfast_operator_reconcile_failures_by_kind_total{kind=\"ConfigMap\"} ";
        let text = self.ctx.telemetry.render().expect("text");
        text.lines().find_map(|line| line.strip_prefix(series)?.parse().ok())
    }
}

async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

#[tokio::test(start_paused = true)]
async fn pauses_double_up_to_a_limit_and_begin_again_after_a_success() {
    let operator = Operator::start(vec![config_map("a", json!({}))]);
    seconds(220).await;
    assert_eq!(operator.passes("/configmaps/a"), [0, 3, 9, 21, 45, 93, 153, 213]);
    operator.change("MODIFIED", &[config_map("a", json!({ "good": "yes" }))]);
    seconds(10).await;
    operator.change("MODIFIED", &[config_map("a", json!({}))]);
    seconds(10).await;
    assert_eq!(operator.passes("/configmaps/a")[8..], [220, 230, 233, 239], "a change does not wait for the pause");
    assert_eq!(operator.failures(), Some(11));
}

#[tokio::test(start_paused = true)]
async fn any_number_of_objects_is_remembered_and_each_is_forgotten_when_it_is_gone() {
    let objects: Vec<Value> = (0..1200).map(|number| config_map(&format!("o{number}"), json!({}))).collect();
    let operator = Operator::start(objects.clone());
    seconds(31).await;
    assert_eq!(operator.remembered(), [1200; 4]);
    for name in ["/o0", "/o1000", "/o1199"] {
        assert_eq!(operator.passes(name), [0, 3, 9, 21], "{name}");
    }
    assert_eq!(operator.passes("/events").len(), 1200, "no later pass takes itself for the first");

    operator.change("DELETED", &objects[..700]);
    sleep(FORGET_WITHIN).await;
    assert_eq!(operator.remembered(), [500; 4]);

    // The watch misses these deletions, and has to list again. One object is replaced by another of its name.
    let mut left = objects[1198..].to_vec();
    left[0]["metadata"]["uid"] = json!("another");
    *operator.server.objects.lock().expect("objects") = left;
    operator.change("ERROR", &[json!({ "kind": "Status", "status": "Failure", "reason": "Expired", "code": 410 })]);
    sleep(FORGET_WITHIN).await;
    assert_eq!(operator.remembered(), [2; 4]);
}
