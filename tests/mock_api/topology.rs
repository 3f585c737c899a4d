//! The kinds of topology. The cluster is `shop/demo`. It allows namespace `blue` the virtual host `b`, and namespace
//! `green` the virtual host `g`.

use holdfast::broker_admin::AdminError;
use holdfast::controllers::topology::{ClusterName, KINDS, Reconciler, TopologyResource};
use sha2::{Digest, Sha512};

use super::*;

mod access_restrictions;
mod argo_cd;
mod connection_secrets;
mod copied_users;
mod declare;
mod delete;
mod findings;
mod gitops_commits;
mod kafka_acls;
mod kafka_topics;
mod message_routes;
mod permission_user_change;
mod quotas;
mod scale;
mod selected_namespaces;
mod service_accounts;
mod shovel_federation;
mod teams;
mod topics;
mod users;

const GROUP: &str = "/apis/holdfast.dev/v1alpha1/namespaces";
const TOMBSTONES: &str = "/api/v1/namespaces/shop/configmaps/demo-topology-deletions";
const BROKERS: [&str; 3] = ["demo-0-0", "demo-1-0", "demo-2-0"];

/// An object is named as in `Queue shop/orders`.
fn parts(object: &str) -> (&str, &str, &str) {
    let (kind, rest) = object.split_once(' ').expect("a kind");
    let (namespace, name) = rest.split_once('/').expect("a namespace");
    (kind, namespace, name)
}

pub fn path(object: &str) -> String {
    let (kind, namespace, name) = parts(object);
    let resource = KINDS.iter().map(|it| (it.resource)()).find(|it| it.kind == kind).expect("a kind of topology");
    format!("{GROUP}/{namespace}/{}/{name}", resource.plural)
}

fn refusal(status: u16, error: &str) -> AdminError {
    AdminError::Refused { member: "demo-0-0".into(), status, error: error.into(), hint: String::new() }
}

fn binding(exchange: &str, queue: &str, key: &str) -> Value {
    json!({ "source": exchange, "destination": queue, "destinationType": "queue", "routingKey": key })
}

pub fn reconciler() -> Reconciler {
    Reconciler::new(ClusterName { namespace: "shop".into(), name: "demo".into() }, Namespaces::default())
}

/// One object of each kind, in an order in which nearly each comes before what it needs.
pub fn application() -> Vec<(&'static str, Value)> {
    let rule = json!({ "name": "p", "vhost": "v", "pattern": ".*", "definition": { "max-length": 5 } });
    let (user, uris) = (json!({ "name": "app" }), json!({ "name": "uris" }));
    vec![
        ("Federation shop/up", json!({ "name": "up", "vhost": "v", "uriSecret": uris })),
        ("Shovel shop/move", json!({ "name": "move", "vhost": "v", "uriSecret": uris, "srcQueue": "q" })),
        (
            "Binding shop/x-q",
            json!({ "vhost": "v", "source": "x", "destination": "q", "destinationType": "queue", "routingKey": "k" }),
        ),
        ("SuperStream shop/s", json!({ "name": "s", "vhost": "v", "partitions": 1, "routingKeys": ["eu"] })),
        ("Queue shop/q", json!({ "name": "q", "vhost": "v", "durable": true })),
        ("Exchange shop/x", json!({ "name": "x", "vhost": "v" })),
        ("OperatorPolicy shop/p", rule.clone()),
        ("Policy shop/p", rule),
        (
            "TopicPermission shop/app",
            json!({ "userReference": user, "vhost": "v", "permissions": { "exchange": "x" } }),
        ),
        ("Permission shop/app", json!({ "userReference": user, "vhost": "v", "permissions": { "read": ".*" } })),
        ("User shop/app", json!({})),
        ("Vhost shop/v", json!({ "name": "v", "limits": { "queues": 9 } })),
    ]
}

/// The cluster's topology as Kubernetes and a person see it.
pub(super) struct Site {
    pub world: World,
    pub reconciler: Reconciler,
}

impl std::ops::Deref for Site {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl Site {
    /// With a cluster that is Ready.
    pub async fn new() -> Self {
        let teams = json!([{ "name": "blue", "vhosts": ["b"] }, { "name": "green", "vhosts": ["g"] }]);
        let site = Self { world: World::new(json!({ "topology": { "namespaces": teams } })), reconciler: reconciler() };
        site.settle().await;
        site.set_features(&["shovels"]);
        site.set_machine_version(9);
        for namespace in ["shop", "blue"] {
            let uri = "amqp://u:s3cret@far";
            site.put_secret(namespace, "uris", &[("uri", uri), ("srcUri", uri), ("destUri", "amqp://")]);
        }
        site.changes();
        site
    }

    /// Also with the objects of [`application`], all Ready.
    pub async fn with_application() -> Self {
        let site = Self::new().await;
        application().into_iter().for_each(|(object, spec)| site.apply(object, spec));
        site.follow().await;
        site.changes();
        site
    }

    fn set_features(&self, features: &[&str]) {
        for pod in BROKERS {
            let health = self.brokers.get(pod).expect("a broker");
            self.brokers.set(pod, Health { features: features.iter().map(|it| it.to_string()).collect(), ..health });
        }
    }

    fn set_machine_version(&self, version: u32) {
        for pod in BROKERS {
            self.brokers
                .set(pod, Health { machine_version: Some(version), ..self.brokers.get(pod).expect("a broker") });
        }
    }

    /// Creates an object, which is younger than all others.
    pub fn apply(&self, object: &str, mut spec: Value) {
        self.seconds.fetch_add(1, Ordering::Relaxed);
        let (kind, namespace, name) = parts(object);
        spec["cluster"] = json!({ "name": "demo", "namespace": "shop" });
        let metadata =
            json!({ "name": name, "namespace": namespace, "generation": 1, "creationTimestamp": self.now() });
        let body = json!({ "apiVersion": "holdfast.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec });
        self.api.put(&path(object), body);
    }

    fn edit(&self, object: &str, field: &str, value: Value) {
        self.api.change(&path(object), |object| {
            object["spec"][field] = value;
            object["metadata"]["generation"] = json!(object["metadata"]["generation"].as_i64().map(|it| it + 1));
        });
    }

    pub fn delete(&self, object: &str) {
        self.api.delete(&path(object));
        if self.exists(object) {
            self.api.change(&path(object), |it| it["metadata"]["deletionTimestamp"] = json!(self.now()));
        }
    }

    fn exists(&self, object: &str) -> bool {
        self.api.get(&path(object)).is_some()
    }

    fn status_of(&self, object: &str) -> Value {
        self.api.get(&path(object)).expect("the object")["status"].take()
    }

    fn put_secret(&self, namespace: &str, name: &str, data: &[(&str, &str)]) {
        let data: Value = data.iter().map(|(key, value)| (*key, encoded(value))).collect();
        let metadata = json!({ "name": name, "namespace": namespace });
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data });
        self.api.put(&format!("/api/v1/namespaces/{namespace}/secrets/{name}"), secret);
    }

    pub fn secret(&self, namespace: &str, name: &str, key: &str) -> Option<String> {
        let secret = self.api.get(&format!("/api/v1/namespaces/{namespace}/secrets/{name}"))?;
        let bytes: k8s_openapi::ByteString = serde_json::from_value(secret["data"].get(key)?.clone()).expect("base64");
        String::from_utf8(bytes.0).ok()
    }

    /// What the watches would show.
    pub fn objects(&self) -> Vec<Arc<TopologyResource>> {
        let kinds: Vec<_> = KINDS.iter().map(|kind| ((kind.resource)().kind, kind)).collect();
        let read = |path: String| {
            let object = self.api.get(&path)?;
            let (_, kind) = kinds.iter().find(|(name, _)| object["kind"] == *name)?;
            Some(Arc::new(
                TopologyResource::new(kind, serde_json::from_value(object).expect("an object")).expect("a spec"),
            ))
        };
        self.api.below(GROUP).into_iter().filter_map(read).collect()
    }

    /// A pass, half a minute after the last one. Returns the time until the next.
    pub async fn follow(&self) -> Duration {
        self.follow_with(&self.objects()).await.expect("a pass")
    }

    async fn after(&self, seconds: i64) -> Duration {
        self.seconds.fetch_add(seconds, Ordering::Relaxed);
        self.reconciler.pass(&self.ctx, &self.objects()).await.expect("a pass")
    }

    async fn follow_with(&self, objects: &[Arc<TopologyResource>]) -> Result<Duration, Error> {
        self.seconds.fetch_add(30, Ordering::Relaxed);
        self.reconciler.pass(&self.ctx, objects).await
    }

    /// The one condition that is true, with its reason and message: `Stalled NotAllowed: …`. Or `gone`.
    pub fn state(&self, object: &str) -> String {
        let Some(found) = self.api.get(&path(object)) else { return "gone".into() };
        assert_eq!(found["status"]["observedGeneration"], found["metadata"]["generation"], "{object}");
        let conditions = found["status"]["conditions"].as_array().expect("conditions");
        let held: Vec<&Value> =
            conditions.iter().filter(|it| it["status"] == "True" && it["type"] != "LinkRunning").collect();
        let is_dormant = conditions.iter().any(|it| it["type"] == "Dormant");
        let is_whole = if is_dormant { conditions.len() == 1 } else { conditions[0]["type"] == "Ready" };
        assert!(held.len() == 1 && is_whole, "{object}: {conditions:?}");
        let [type_, reason, message] = ["type", "reason", "message"].map(|key| held[0][key].as_str().expect("text"));
        format!("{type_} {reason}: {message}")
    }

    #[track_caller]
    pub fn expect(&self, object: &str, beginning: &str, part: &str) {
        let state = self.state(object);
        assert!(state.starts_with(beginning) && state.contains(part), "{object} is {state}");
    }

    fn has_finalizer(&self, object: &str) -> bool {
        self.api.get(&path(object)).expect("the object")["metadata"]["finalizers"][0] == "holdfast.dev/topology"
    }

    /// The row under this path of the management API, or null.
    pub fn broker_object(&self, path: &str) -> Value {
        self.brokers.broker_objects().remove(path).unwrap_or_default()
    }

    fn has(&self, path: &str) -> bool {
        !self.broker_object(path).is_null()
    }

    pub fn set_broker_object(&self, path: &str, field: &str, value: Value) {
        self.brokers
            .change_broker_objects(|broker_objects| broker_objects.entry(path.into()).or_default()[field] = value);
    }

    pub fn has_password(&self, user: &str, password: &str) -> bool {
        let hash = self.broker_object(&format!("users/{user}"))["password_hash"].take();
        let hash = serde_json::from_value::<k8s_openapi::ByteString>(hash).unwrap_or_default().0;
        hash.split_at_checked(4)
            .is_some_and(|(salt, digest)| Sha512::digest([salt, password.as_bytes()].concat())[..] == *digest)
    }

    /// Makes a user as an administrator would.
    fn put_user(&self, name: &str, tags: &[&str]) {
        let row = json!({ "name": name, "password_hash": "theirs", "tags": tags });
        self.brokers.change_broker_objects(|broker_objects| drop(broker_objects.insert(format!("users/{name}"), row)));
    }

    /// The writes to the API server since the last call, and how many requests have changed the brokers at all.
    fn changes(&self) -> (Vec<String>, usize) {
        self.brokers.take_reads();
        (self.api.take_writes(), self.brokers.calls().len())
    }

    /// Checks that two more passes, of which one reads Secrets, write nothing.
    async fn assert_rests(&self) {
        let (calls, events) = (self.changes().1, self.api.events());
        self.follow().await;
        self.follow().await;
        assert_eq!(self.api.take_writes(), [""; 0]);
        assert_eq!((&self.brokers.calls()[calls..], self.api.events()), (&[][..], events));
    }

    fn count_of(&self, event: &str) -> usize {
        self.api.events().iter().filter(|reason| *reason == event).count()
    }
}
