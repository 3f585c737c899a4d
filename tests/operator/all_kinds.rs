//! Runs the controllers of all kinds against an API server that is out of order. Time is paused, so a `sleep` takes no
//! time and ends after everything that is due before it.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::FutureExt;
use holdfast::{
    broker_admin::HttpAdmin,
    controllers::all_kinds,
    reconciler::{Context, DEFAULT_CONTROLLER_NAME, Namespaces, Recorder, Runner, Settings},
};
use http::{Method, Request, Response};
use kube::{Client, client::Body, runtime::events::Reporter};
use serde_json::{Value, json};
use tokio::{
    sync::oneshot,
    task::JoinHandle,
    time::{Instant, sleep},
};
use tracing::subscriber::DefaultGuard;

/// Lists `objects`, keeps watches open, and accepts Events. Other requests fail.
struct Server {
    objects: Vec<Value>,
    /// The URI of each request, and the seconds since the start.
    requests: Mutex<Vec<(String, u64)>>,
    started: Instant,
}

impl Server {
    async fn answer(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, Infallible> {
        let uri = request.uri();
        self.requests.lock().expect("requests").push((uri.to_string(), self.started.elapsed().as_secs()));
        let query = uri.query().unwrap_or_default();
        let (status, body) = if query.contains("watch=true") {
            std::future::pending().await
        } else if query.contains("limit=") {
            (200, json!({ "metadata": { "resourceVersion": "1" }, "items": self.listed_at(uri.path()) }))
        } else if request.method() == Method::POST {
            (201, json!({ "metadata": {} }))
        } else {
            (500, json!({ "kind": "Status", "status": "Failure", "message": "out of order", "code": 500 }))
        };
        Ok(Response::builder().status(status).body(Body::from(body.to_string().into_bytes())).expect("a response"))
    }

    fn listed_at(&self, path: &str) -> Vec<&Value> {
        let plural = path.rsplit('/').next().expect("a path");
        let stem = plural.trim_end_matches("ies").trim_end_matches('s');
        let is_listed = |it: &&Value| it["kind"].as_str().expect("a kind").to_lowercase().trim_end_matches('y') == stem;
        self.objects.iter().filter(is_listed).collect()
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("the log").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Operator {
    ctx: Arc<Context>,
    server: Arc<Server>,
    log: Log,
    stop: oneshot::Sender<()>,
    running: JoinHandle<()>,
    _subscriber: DefaultGuard,
}

impl Operator {
    fn start(objects: Vec<Value>) -> Self {
        let log = Log::default();
        let writer = log.clone();
        let format = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::WARN);
        let _subscriber = tracing::subscriber::set_default(format.with_writer(move || writer.clone()).finish());
        let server = Arc::new(Server { objects, requests: Mutex::default(), started: Instant::now() });
        let serving = server.clone();
        let client = Client::new(tower::service_fn(move |request| serving.clone().answer(request)), "default");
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
        let (stop, stopped) = oneshot::channel();
        let runner = Runner::new(ctx.clone(), Namespaces::listed("shop"), stopped.map(drop));
        Self { ctx, server, log, stop, running: tokio::spawn(all_kinds(runner).run()), _subscriber }
    }

    /// The seconds at which passes have read the object whose path ends like this.
    fn passes(&self, path: &str) -> Vec<u64> {
        let requests = self.server.requests.lock().expect("requests");
        requests.iter().filter(|(uri, _)| uri.trim_end_matches('?').ends_with(path)).map(|(_, at)| *at).collect()
    }

    fn metric(&self, series: &str) -> Option<usize> {
        let text = self.ctx.telemetry.render().expect("text");
        text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    fn failures_of(&self, kind: &str) -> Option<usize> {
        self.metric(&format!("holdfast_operator_reconcile_failures_by_kind_total{{kind=\"{kind}\"}}"))
    }
}

#[tokio::test(start_paused = true)]
async fn every_kind_is_watched_and_its_failures_are_logged_counted_and_repeated() {
    let cluster = json!({ "name": "demo" });
    let from = json!({ "backup": { "name": "a" } });
    // The kind, its spec, its plural, and the seconds of its passes.
    let table: [(&str, Value, &str, &[u64]); 5] = [
        ("MessageQueueCluster", json!({}), "clusters", &[0, 3, 8, 13, 18, 23, 28]),
        ("MessageQueueBackup", json!({ "cluster": cluster }), "backups", &[0, 3, 9, 19, 29]),
        (
            "MessageQueueBackupSchedule",
            json!({ "cluster": cluster, "schedule": "@daily" }),
            "schedules",
            &[0, 3, 9, 19, 29],
        ),
        ("MessageQueueRestore", json!({ "cluster": cluster, "from": from }), "restores", &[0, 3, 9, 21]),
        ("MessageQueueRecovery", json!({ "cluster": cluster }), "recoveries", &[0, 3, 8, 13, 18, 23, 28]),
    ];
    let objects = table.iter().map(|(kind, spec, ..)| {
        let metadata = json!({ "name": "a", "namespace": "shop", "uid": kind });
        json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
    });
    let operator = Operator::start(objects.collect());
    assert_eq!(operator.failures_of("MessageQueueRestore"), Some(0), "a series is there before its first failure");
    sleep(Duration::from_secs(31)).await;

    let log = String::from_utf8(operator.log.0.lock().expect("the log").clone()).expect("text");
    for (kind, _, plural, passes) in &table {
        let found = operator.passes(&format!("{plural}/a"));
        // Clusters wait a moment for further changes before each pass.
        let is_on_time = |(found, due): (&u64, &u64)| (*due..=due + 1).contains(found);
        assert!(found.len() == passes.len() && found.iter().zip(*passes).all(is_on_time), "{kind}: {found:?}");
        assert_eq!(operator.failures_of(kind), Some(passes.len()), "{kind}");
        let span = format!("pass{{kind={kind} namespace=\"shop\" name=\"a\"}}");
        let lines = log.lines().filter(|line| line.contains(&span) && line.contains("out of order"));
        assert_eq!(lines.count(), passes.len(), "{kind} in\n{log}");
    }
    let all = table.iter().map(|(.., passes)| passes.len()).sum();
    assert_eq!(operator.metric("holdfast_operator_reconcile_failures_total"), Some(all));

    let requests = operator.server.requests.lock().expect("requests").clone();
    let by_label = requests.iter().filter(|(uri, _)| uri.contains("watch=true") && uri.contains("labelSelector"));
    let watched: BTreeSet<&str> =
        by_label.filter_map(|(uri, _)| uri.split_once("/shop/")?.1.split('?').next()).collect();
    let expected = "configmaps jobs messagequeuebackups persistentvolumeclaims poddisruptionbudgets pods serviceaccounts services statefulsets";
    assert_eq!(watched, expected.split(' ').collect());

    drop(operator.stop);
    let ended = tokio::time::timeout(Duration::from_secs(1), operator.running).await;
    ended.expect("all controllers end at the shutdown").expect("no panic");
}
