//! Jobs that run the broker's program. Loaders send the contents of snapshots to the first member of a new cluster.
//! Other Jobs restore into a running cluster.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{batch::v1::Job, core::v1::ResourceRequirements},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::OwnerReference},
};
use serde_json::{Value, json};

use crate::{
    api::v1alpha1::Names,
    broker_admin::ADMIN_PORT,
    cluster_view::validate::ValidatedCluster,
    formats::quantity::{quantity, quantity_bytes},
    pods::{
        platform,
        pod_template::{DATA_PATH, TLS_PATH, merge::merge, security_context},
    },
    resources::{
        object::Object,
        snapshots::{Source, SourceSnapshot},
    },
};

pub mod archive;

const CONTAINER: &str = "loader";
/// Finished and failed Jobs are deleted after this time. If a Job is still needed, it is created again.
const KEPT_SECONDS: u32 = 120;
/// Restarts of a Job's pod before the Job fails.
const RETRIES: u32 = 4;
/// As [`RETRIES`], but for a verification: the Job never fails. Kubernetes deletes the pod of a failed Job, and with it
/// the message about a damaged snapshot. A verification has its own deadline.
const RETRIES_IN_PROOF: u32 = i32::MAX as u32;
/// Upper limit for the requests of a Job's pod, which only reads and sends. There may be no node with room for a whole
/// member.
const RESERVED: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "256Mi")];
/// Fields of the user's pod template that also apply to Jobs.
const PLACEMENT: [&str; 7] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "runtimeClassName",
    "securityContext",
    "tolerations",
];
/// Not 0, because the pod's object would then be deleted before its process has ended.
const GRACE_SECONDS: u32 = 1;

/// A Job that runs the broker's program with the cluster's image and certificates.
pub struct Errand<'a> {
    pub name: String,
    pub owner: Option<OwnerReference>,
    pub labels: BTreeMap<String, String>,
    /// The backup, and the snapshot that the pod mounts.
    pub reads: Option<(&'a Source, &'a SourceSnapshot)>,
    /// Arguments of a first run, which must succeed before the actual run.
    pub first: Option<Vec<String>>,
    pub args: Vec<String>,
    /// Is the Job deleted automatically? False if its result must be recorded first.
    pub expires: bool,
}

pub fn data() -> String {
    format!("{DATA_PATH}/data")
}

pub fn manifest(source: &Source) -> String {
    format!("{}/journal/holds/{}/manifest.json", data(), source.barrier)
}

pub fn backup_args(source: &Source) -> Vec<String> {
    let pairs =
        [("--manifest", manifest(source)), ("--manifest-sha256", source.manifest_sha256.clone()), ("--from", data())];
    pairs.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).collect()
}

pub fn admin_args(names: &Names, members: &[u32]) -> Vec<String> {
    let to = members.iter().map(|number| ("--to", format!("https://{}:{ADMIN_PORT}", names.host(*number))));
    let files = [("--ca", "ca.crt"), ("--cert", "tls.crt"), ("--key", "tls.key")];
    let files = files.map(|(name, file)| (name, format!("{TLS_PATH}/{file}")));
    to.chain(files).flat_map(|(name, value)| [name.to_owned(), value]).collect()
}

/// The Job for an errand. Its pod runs where members may run.
pub fn job(cluster: &ValidatedCluster, errand: Errand<'_>) -> Object {
    let mut spec = json!({ "spec": {
        "backoffLimit": if cluster.proves_backup { RETRIES_IN_PROOF } else { RETRIES },
        "template": { "metadata": { "labels": errand.labels }, "spec": pod(cluster, &errand) },
    }});
    if errand.expires {
        spec["spec"]["ttlSecondsAfterFinished"] = json!(KEPT_SECONDS);
    }
    cluster.template.inherited.add_to(&mut spec["spec"]["template"]);
    if let Some(overrides) = &cluster.template.overrides {
        merge(&mut spec["spec"]["template"]["metadata"], &platform::metadata(overrides));
    }
    let mut job = Object::new::<Job>(&cluster.names, &errand.owner, errand.name, errand.labels, spec);
    cluster.template.inherited.add_to(&mut job.body);
    job
}

fn pod(cluster: &ValidatedCluster, errand: &Errand<'_>) -> Value {
    let template = &cluster.template;
    let reads = errand.reads.map(|(source, snapshot)| {
        let mut claim = json!({ "spec": claim(cluster, source, snapshot) });
        template.inherited.add_to(&mut claim);
        json!({ "name": "snapshot", "ephemeral": { "volumeClaimTemplate": claim } })
    });
    let tls = json!({ "name": "tls", "secret": { "secretName": cluster.names.tls_secret(), "defaultMode": 0o440 } });
    let volumes: Vec<Value> = reads.into_iter().chain([tls]).collect();
    let program = |name: &str, args: &[String]| program(cluster, name, args, errand.reads.is_some());
    let mut spec = json!({
        "restartPolicy": "OnFailure",
        // More time would not help: the program ignores SIGTERM, and everything that it has sent has arrived.
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "serviceAccountName": cluster.names.client_service(),
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": security_context(cluster),
        "containers": [program(CONTAINER, &errand.args)],
        "volumes": volumes,
    });
    if let Some(args) = &errand.first {
        spec["initContainers"] = json!([program("verifier", args)]);
    }
    if !template.image_pull_secrets.is_empty() {
        spec["imagePullSecrets"] = json!(template.image_pull_secrets);
    }
    // With an invalid pod template, this pod could not start, so the template is left out.
    if let Some(overrides) = template.overrides.as_ref().filter(|_| !cluster.frozen) {
        merge(&mut spec, &placement(&overrides["spec"]));
    }
    spec
}

/// The parts of the user's template about nodes, the pods' user, and pulling images. Anti-affinity is left out, because
/// it only keeps members apart.
fn placement(overrides: &Value) -> Value {
    let mut placement: Value = PLACEMENT.iter().filter_map(|key| Some((*key, overrides.get(key)?.clone()))).collect();
    if let Some(affinity) = placement.get_mut("affinity").and_then(Value::as_object_mut) {
        affinity.remove("podAntiAffinity");
    }
    placement
}

fn program(cluster: &ValidatedCluster, name: &str, args: &[String], reads: bool) -> Value {
    let mut mounts = vec![json!({ "name": "tls", "mountPath": TLS_PATH, "readOnly": true })];
    if reads {
        mounts.insert(0, json!({ "name": "snapshot", "mountPath": DATA_PATH, "readOnly": true }));
    }
    // Kubernetes expands `$(VAR)` in arguments, and reads `$$` as one dollar.
    let args: Vec<String> = args.iter().map(|arg| arg.replace('$', "$$")).collect();
    let mut container = json!({
        "name": name,
        "image": cluster.template.image,
        "command": ["holdfast-broker"],
        "args": args,
        // The last log lines appear in the pod's status. From there, the operator copies them to its own objects.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "resources": resources(&cluster.template.resources),
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "readOnlyRootFilesystem": true,
            "capabilities": { "drop": ["ALL"] },
        },
        "volumeMounts": mounts,
    });
    if let Some(policy) = cluster.template.image_pull_policy {
        container["imagePullPolicy"] = json!(policy);
    }
    container
}

/// The Job's limits are those of the members. It also requests every resource that the members request or limit,
/// because a quota may demand this. No request is above [`RESERVED`].
fn resources(members: &ResourceRequirements) -> ResourceRequirements {
    let mut resources = members.clone();
    for (name, reserved) in RESERVED {
        let own = |of: &Option<BTreeMap<String, Quantity>>| of.as_ref()?.get(name).cloned();
        // A resource with only a limit needs a request too, because Kubernetes would otherwise use the limit as the
        // request.
        let Some(own) = own(&members.requests).or_else(|| own(&members.limits)) else { continue };
        let is_less = quantity(&own.0) < quantity(reserved);
        let request = if is_less { own } else { Quantity(reserved.to_owned()) };
        resources.requests.get_or_insert_default().insert(name.to_owned(), request);
    }
    resources
}

/// An ephemeral volume from the snapshot.
fn claim(cluster: &ValidatedCluster, source: &Source, snapshot: &SourceSnapshot) -> Value {
    // Storage refuses a volume that is smaller than the snapshot's.
    let bytes = |size: &str| quantity_bytes(size).unwrap_or(0.0);
    let own = &cluster.storage_size.0;
    let size = snapshot.restore_size.as_ref().filter(|size| bytes(size) > 0.0).unwrap_or(own);
    let mut spec = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": { "requests": { "storage": size } },
        "dataSource": { "apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": snapshot.name },
    });
    if let Some(class) = source.class(cluster.storage_class.as_deref()) {
        spec["storageClassName"] = json!(class);
    }
    spec
}
