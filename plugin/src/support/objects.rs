//! Collects the Kubernetes objects and Events of a cluster and of the operator for a support bundle.
//!
//! They are read as plain JSON, so that a bundle also has what only a newer operator knows.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow, bail};
use futures::future::join_all;
use holdfast::api::v1alpha1::{APP_NAME, MEMBER_LABEL, Names};
use holdfast_admin::percent_encoded;
use http::Request;
use serde_json::{Value, json};

use super::bundle::{Bundle, Content};
use crate::kube_client::{Connection, describe_error};

const OWN_GROUP: &str = "/apis/holdfast.dev/v1alpha1";
const CORE: &str = "/api/v1";
const CLUSTERS: &str = "messagequeueclusters";
/// What the operator makes for a cluster, but for Secrets and pods.
const CHILDREN: [(&str, &str); 8] = [
    (CORE, "services"),
    (CORE, "persistentvolumeclaims"),
    (CORE, "configmaps"),
    ("/apis/apps/v1", "statefulsets"),
    ("/apis/batch/v1", "jobs"),
    ("/apis/policy/v1", "poddisruptionbudgets"),
    ("/apis/discovery.k8s.io/v1", "endpointslices"),
    ("/apis/snapshot.storage.k8s.io/v1", "volumesnapshots"),
];
const OPERATOR: &str = "app.kubernetes.io/name=holdfast-operator";

struct Collector<'a> {
    connection: &'a Connection,
    bundle: &'a mut Bundle,
    /// The namespace and the name of each object so far. Only their Events are taken.
    seen: BTreeSet<(String, String)>,
}

/// Returns the pods of the members and of Jobs. Fails if there is no sign of the cluster.
pub async fn of_the_cluster(connection: &Connection, names: &Names, bundle: &mut Bundle) -> Result<Vec<Value>> {
    let Names { cluster: name, namespace } = names;
    let mut collector = Collector { connection, bundle, seen: BTreeSet::new() };
    let cluster = get(connection, &format!("{OWN_GROUP}/namespaces/{namespace}/{CLUSTERS}/{name}")).await;
    let cluster = cluster.and_then(|found| found.ok_or_else(|| anyhow!("it does not exist")));
    let unread = cluster.as_ref().err().map(|error| format!("{error:#}"));
    let cluster = collector.keep(CLUSTERS, cluster.map(|it| vec![it])).pop().unwrap_or_default();

    let selector = format!("app.kubernetes.io/name={APP_NAME},app.kubernetes.io/instance={name}");
    let children = |group, plural| list(connection, group, Some(namespace), plural, &selector);
    let pods = collector.keep("pods", children(CORE, "pods").await);
    for ((_, plural), found) in CHILDREN.iter().zip(join_all(CHILDREN.map(|(group, it)| children(group, it))).await) {
        collector.keep(plural, found.map(|items| items.into_iter().map(without_foreign_data).collect()));
    }
    if let Some(why) = unread.filter(|_| collector.seen.is_empty()) {
        bail!("found nothing of the cluster '{name}' in the namespace '{namespace}': {why}");
    }
    collector.keep(
        "networkpolicies",
        list(connection, "/apis/networking.k8s.io/v1", Some(namespace), "networkpolicies", "").await,
    );
    collector.own_kinds(names, &cluster).await;
    // The pods of members may be gone, and their Events may say why.
    let members = items(&cluster["status"]["members"]).filter_map(|member| member["name"].as_str());
    collector.seen.extend(members.map(|pod| (namespace.clone(), pod.to_owned())));
    collector.events("events.json").await;
    collector.surroundings(&pods).await;
    Ok(pods)
}

/// Returns the operator's pods.
pub async fn of_the_operator(connection: &Connection, namespace: Option<&str>, bundle: &mut Bundle) -> Vec<Value> {
    let mut found = list(connection, CORE, namespace, "pods", OPERATOR).await;
    if found.is_err() && namespace.is_none() {
        // Without the right to list all pods, the operator may still be in one of its usual places.
        for usual in ["holdfast-system", &connection.namespace] {
            if let Some(pods) =
                list(connection, CORE, Some(usual), "pods", OPERATOR).await.ok().filter(|it| !it.is_empty())
            {
                found = Ok(pods);
            }
        }
    }
    let found = match found {
        Ok(pods) if pods.is_empty() => Err(anyhow!("no pod has the label {OPERATOR}")),
        Err(error) if namespace.is_none() => Err(anyhow!("{error:#}; try --operator-namespace")),
        found => found,
    };
    let mut collector = Collector { connection, bundle, seen: BTreeSet::new() };
    let pods = collector.keep("operator-pods", found);
    collector.events("operator-events.json").await;
    pods
}

impl Collector<'_> {
    /// Puts the objects into the bundle, or the reason why there are none, and returns them.
    fn keep(&mut self, name: &str, found: Result<Vec<Value>>) -> Vec<Value> {
        let objects = found.as_ref().cloned().unwrap_or_default();
        self.seen.extend(objects.iter().map(|object| namespaced_name(&object["metadata"])));
        if found.is_err() || !objects.is_empty() {
            self.bundle.add(format!("objects/{name}.json"), found.map(|items| Content::Value(items.into())));
        }
        objects
    }

    /// Backups, restores, queues and all else that names the cluster, also in the namespaces that it allows.
    async fn own_kinds(&mut self, names: &Names, cluster: &Value) {
        let kinds = match get(self.connection, OWN_GROUP).await {
            Ok(kinds) => kinds.unwrap_or_default(),
            Err(error) => return self.bundle.leave_out("the objects that name the cluster".into(), &error),
        };
        let plurals = items(&kinds["resources"]).filter_map(|kind| kind["name"].as_str());
        let plurals: Vec<&str> = plurals.filter(|plural| !plural.contains('/') && *plural != CLUSTERS).collect();
        let allowed = items(&cluster["spec"]["topology"]["namespaces"]).filter_map(|it| it["name"].as_str());
        for namespace in allowed.chain([names.namespace.as_str()]).collect::<BTreeSet<_>>() {
            let lists = plurals.iter().map(|plural| list(self.connection, OWN_GROUP, Some(namespace), plural, ""));
            for (plural, found) in plurals.iter().zip(join_all(lists).await) {
                let name =
                    if namespace == names.namespace { (*plural).to_owned() } else { format!("{namespace}/{plural}") };
                self.keep(&name, found.map(|all| all.into_iter().filter(|it| refers_to(it, names)).collect()));
            }
        }
    }

    async fn events(&mut self, path: &str) {
        let mut events = Vec::new();
        for namespace in self.seen.iter().map(|(namespace, _)| namespace).collect::<BTreeSet<_>>() {
            match list(self.connection, CORE, Some(namespace), "events", "").await {
                Ok(all) => events
                    .extend(all.into_iter().filter(|it| self.seen.contains(&namespaced_name(&it["involvedObject"])))),
                Err(error) => self.bundle.leave_out(format!("the Events of the namespace {namespace}"), &error),
            }
        }
        events.sort_by_cached_key(|event| {
            let times = [&event["series"]["lastObservedTime"], &event["lastTimestamp"], &event["eventTime"]];
            times.into_iter().find_map(Value::as_str).map(str::to_owned)
        });
        if !events.is_empty() {
            self.bundle.add(path.to_owned(), Ok(Content::Value(events.into())));
        }
    }

    /// The version of Kubernetes, the storage classes, and the nodes of these pods.
    async fn surroundings(&mut self, pods: &[Value]) {
        let version = get(self.connection, "/version").await;
        self.bundle.add("kubernetes-version.json".into(), version.map(|it| Content::Value(it.unwrap_or_default())));
        self.keep("storageclasses", list(self.connection, "/apis/storage.k8s.io/v1", None, "storageclasses", "").await);
        let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str()).collect();
        let paths: Vec<String> = nodes.iter().map(|node| format!("{CORE}/nodes/{node}")).collect();
        let found: Result<Vec<_>> =
            join_all(paths.iter().map(|path| get(self.connection, path))).await.into_iter().collect();
        // The images of a node are those of other applications.
        let without_images = |mut node: Value| {
            node["status"].as_object_mut().map(|status| status.remove("images"));
            node
        };
        self.keep("nodes", found.map(|nodes| nodes.into_iter().flatten().map(without_images).collect()));
    }
}

/// None if there is no such object or kind.
async fn get(connection: &Connection, path: &str) -> Result<Option<Value>> {
    match connection.client.request(Request::get(path).body(Vec::new())?).await {
        Ok(found) => Ok(Some(found)),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        Err(error) => Err(describe_error(error)),
    }
}

async fn list(
    connection: &Connection,
    group: &str,
    namespace: Option<&str>,
    plural: &str,
    labels: &str,
) -> Result<Vec<Value>> {
    let within = namespace.map(|name| format!("/namespaces/{}", percent_encoded(name))).unwrap_or_default();
    let found = get(connection, &format!("{group}{within}/{plural}?labelSelector={}", percent_encoded(labels))).await?;
    Ok(items(&found.unwrap_or_default()["items"]).cloned().collect())
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The namespace and the name in metadata, or in a reference.
pub fn namespaced_name(of: &Value) -> (String, String) {
    let text = |key: &str| of[key].as_str().unwrap_or_default().to_owned();
    (text("namespace"), text("name"))
}

fn refers_to(object: &Value, names: &Names) -> bool {
    let (namespace, name) = namespaced_name(&object["spec"]["cluster"]);
    let namespace = if namespace.is_empty() { namespaced_name(&object["metadata"]).0 } else { namespace };
    name == names.cluster && namespace == names.namespace
}

/// A user's ConfigMap may have the cluster's labels, and hold definitions. Only a member's configuration stays.
fn without_foreign_data(mut object: Value) -> Value {
    let is_of_a_member = object["metadata"]["labels"][MEMBER_LABEL].is_string();
    let Some(fields) = object.as_object_mut() else { return object };
    fields.remove("binaryData");
    if let Some(data) = fields.remove("data").filter(|_| is_of_a_member) {
        fields.insert("data".into(), json!({ "config.yaml": data["config.yaml"] }));
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_belongs_to_the_cluster_that_it_names() {
        let names = Names { cluster: "mq".into(), namespace: "shop".into() };
        let table = [
            ("shop", json!({ "name": "mq" }), true),
            ("shop", json!({ "name": "other" }), false),
            ("team", json!({ "name": "mq" }), false),
            ("team", json!({ "name": "mq", "namespace": "shop" }), true),
            ("shop", json!({ "name": "mq", "namespace": "team" }), false),
            ("shop", Value::Null, false),
        ];
        for (namespace, reference, expected) in table {
            let object = json!({ "metadata": { "namespace": namespace }, "spec": { "cluster": reference } });
            assert_eq!(refers_to(&object, &names), expected, "{object}");
        }
    }

    #[test]
    fn of_config_maps_only_a_members_configuration_is_kept() {
        let data = json!({ "config.yaml": "a", "definitions.json": "b" });
        let kept = |labels| {
            without_foreign_data(json!({ "metadata": { "labels": labels }, "data": data, "binaryData": data }))
        };
        assert_eq!(kept(json!({})), json!({ "metadata": { "labels": {} } }));
        assert_eq!(kept(json!({ MEMBER_LABEL: "0" }))["data"], json!({ "config.yaml": "a" }));
    }
}
