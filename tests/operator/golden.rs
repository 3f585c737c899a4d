//! Compares the Kubernetes objects that the operator renders with stored YAML files. Check the changes, then accept
//! them with `cargo insta accept`.

use holdfast::{
    api::v1alpha1::{MessageQueueCluster, MessageQueueRestore, SnapshotReading},
    broker_admin::Health,
    cluster_view::{
        observe::{MemberFacts, ObservedCluster, VolumeFacts},
        validate::validate,
    },
    controllers::{
        messagequeuecluster::{build::build, plan::plan},
        messagequeuerestore::build::{cleanup_job, loader},
    },
    reconciler::Settings,
    resources::{
        rendered_object::Object,
        volume_snapshot_checks::{Source, SourceSnapshot},
    },
};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    batch::v1::Job,
    core::v1::{ConfigMap, PersistentVolumeClaim, Secret, Service, ServiceAccount},
    policy::v1::PodDisruptionBudget,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

fn children(spec: Value) -> Vec<Object> {
    children_of(spec, &ObservedCluster::default())
}

pub fn cluster(spec: Value) -> MessageQueueCluster {
    serde_json::from_value(json!({
        "apiVersion": "holdfast.dev/v1alpha1",
        "kind": "MessageQueueCluster",
        "metadata": { "name": "demo", "namespace": "shop", "uid": "11111111-2222-3333-4444-555555555555" },
        "spec": spec,
    }))
    .expect("a cluster")
}

pub fn settings() -> Settings {
    Settings { broker_image: "holdfast/broker:dev".into(), controller_name: "c".into(), ingress: None }
}

fn children_of(spec: Value, observed: &ObservedCluster) -> Vec<Object> {
    let mqc = cluster(spec);
    let now = "2026-11-22T10:00:00Z".parse().expect("a time");
    let validation = validate(&mqc, observed, &settings());
    assert_eq!(validation.blockers, vec![]);
    let plan = plan(&mqc, &validation, observed, "fresh-id", now);
    let children = build(&mqc, &validation, observed, &plan, now).expect("children");
    children.shared.into_iter().chain(children.members.into_values().flatten()).chain(children.volumes).collect()
}

/// All objects as YAML. Secrets and other random values are replaced.
fn golden(spec: Value) -> String {
    let mut text = String::new();
    for mut object in children(spec) {
        check_shape(&object);
        if object.resource.kind == "Secret" {
            redact(&mut object.body);
        }
        text.push_str("---\n");
        text.push_str(&serde_saphyr::to_string(&object.body).expect("YAML"));
    }
    text
}

fn redact(secret: &mut Value) {
    const PLAIN: [&str; 4] = ["host", "port", "type", "provider"];
    for (key, value) in secret["data"].as_object_mut().into_iter().flatten() {
        if !PLAIN.contains(&key.as_str()) {
            *value = json!("REDACTED");
        }
    }
    if let Some(names) = secret["metadata"]["annotations"].get_mut("holdfast.dev/certified-names") {
        *names = json!("DEPENDS ON THE AUTHORITY");
    }
}

/// Checks that Kubernetes knows every field. Unknown fields are lost in the conversion to its types.
fn check_shape(object: &Object) {
    fn through<T: Serialize + DeserializeOwned>(body: &Value) -> Value {
        let typed: T = serde_json::from_value(body.clone()).expect("the right types");
        serde_json::to_value(typed).expect("JSON")
    }
    let known = match object.resource.kind.as_str() {
        "StatefulSet" => through::<StatefulSet>(&object.body),
        "Job" => through::<Job>(&object.body),
        "ConfigMap" => through::<ConfigMap>(&object.body),
        "Secret" => through::<Secret>(&object.body),
        "PersistentVolumeClaim" => through::<PersistentVolumeClaim>(&object.body),
        "Service" => through::<Service>(&object.body),
        "ServiceAccount" => through::<ServiceAccount>(&object.body),
        "PodDisruptionBudget" => through::<PodDisruptionBudget>(&object.body),
        other => panic!("unexpected kind {other}"),
    };
    assert_eq!(without_empty(&known), without_empty(&object.body), "{} {}", object.resource.kind, object.name);
}

fn without_empty(value: &Value) -> Value {
    match value {
        Value::Object(map) => map
            .iter()
            .map(|(k, v)| (k.clone(), without_empty(v)))
            .filter(|(_, v)| !v.as_object().is_some_and(serde_json::Map::is_empty))
            .collect(),
        Value::Array(items) => items.iter().map(without_empty).collect(),
        other => other.clone(),
    }
}

#[test]
fn a_default_cluster_matches_its_snapshot() {
    insta::assert_snapshot!("defaults", golden(json!({})));
}

#[test]
fn a_single_member_has_no_disruption_budget() {
    insta::assert_snapshot!(
        "one_member",
        golden(json!({ "members": 1, "storage": { "size": "1Gi", "storageClassName": "fast" } }))
    );
}

#[test]
fn pod_overrides_are_merged_and_zones_pin_members() {
    insta::assert_snapshot!(
        "zones_and_overrides",
        golden(json!({
            "members": 3,
            "image": "registry.example/broker:7",
            "imagePullPolicy": "Always",
            "imagePullSecrets": [{ "name": "pull" }],
            "placement": { "zones": ["zone-a", "zone-b", "zone-c"] },
            "resources": { "requests": { "cpu": "250m", "memory": "256Mi" }, "limits": { "memory": "1Gi" } },
            "pod": {
                "metadata": { "labels": { "team": "shop", "app.kubernetes.io/instance": "not-yours" }, "annotations": { "note": "1" } },
                "spec": {
                    "priorityClassName": "important",
                    "tolerations": [{ "key": "mq", "operator": "Exists" }],
                    "securityContext": { "fsGroup": null },
                    "containers": [{ "name": "broker", "env": [{ "name": "RUST_LOG", "value": "debug" }] }],
                },
            },
            "listeners": {
                "amqp": { "enabled": false },
                "service": { "type": "LoadBalancer", "annotations": { "example.org/lb": "internal" } },
                "advertisedAddress": "mq.example.org",
                "extraSans": ["10.9.8.7"],
            },
        }))
    );
}

#[test]
fn limits_service_settings_and_inherited_metadata_reach_the_objects() {
    insta::assert_snapshot!(
        "production_fields",
        golden(json!({
            "members": 2,
            "enablePDB": false,
            "logLevel": "debug",
            "limits": {
                "connections": 500, "queues": 100, "memoryHighWatermark": "3Gi", "diskFreeLimit": "2G",
                "journalSegmentMib": 32, "scrubIntervalSeconds": 3600, "copyMibPerSecond": 50, "workers": 2,
            },
            "inheritedMetadata": {
                "labels": { "team": "shop", "tier": "all", "app.kubernetes.io/name": "not-yours" },
                "annotations": { "example.org/owner": "all" },
            },
            "pod": { "metadata": { "labels": { "tier": "pod" } } },
            "listeners": { "service": {
                "type": "LoadBalancer",
                "labels": { "tier": "service", "app.kubernetes.io/instance": "not-yours" },
                "annotations": { "example.org/owner": "service" },
                "nodePorts": { "amqps": 30671 },
                "externalTrafficPolicy": "Local",
                "loadBalancerSourceRanges": ["203.0.113.0/24"],
                "loadBalancerClass": "example.org/lb",
                "exposeManagement": false,
            }},
        }))
    );
}

#[test]
fn the_secrets_of_links_reach_only_the_broker_beside_a_users_own_template() {
    let objects = children(json!({
        "members": 1,
        "shovels": { "allow": ["*.mq.example.com:5671", "10.8.0.0/16"], "secretNames": ["upstream.tls", "vault"] },
        "pod": { "spec": {
            "volumes": [{ "name": "own", "csi": { "driver": "vault.example.org" } }],
            "containers": [
                { "name": "sidecar", "image": "other" },
                { "name": "broker", "volumeMounts": [{ "name": "own", "mountPath": "/etc/holdfast/shovels/vault" }] },
            ],
        }},
    }));
    let set = objects.iter().find(|object| object.resource.kind == "StatefulSet").expect("a StatefulSet");
    check_shape(set);
    let pod = &set.body["spec"]["template"]["spec"];
    let (broker, sidecar) = (&pod["containers"][0], &pod["containers"][1]);
    let shown = json!({ "env": broker["env"], "mounts": broker["volumeMounts"], "sidecar": sidecar, "volumes": pod["volumes"] });
    insta::assert_snapshot!("shovels", serde_saphyr::to_string(&shown).expect("YAML"));
}

/// The StatefulSet and the configuration of one member. A change to either restarts pods when the operator is upgraded.
fn golden_member(mut spec: Value) -> String {
    spec["members"] = json!(1);
    let all = golden(spec);
    let is_of_member =
        |document: &&str| document.lines().any(|it| it == "kind: StatefulSet" || it == "kind: ConfigMap");
    Vec::from_iter(all.split("---\n").filter(is_of_member)).join("---\n")
}

#[test]
fn a_member_with_every_authentication_provider_matches_its_snapshot() {
    let authentication = json!({
        "serviceAccounts": { "enabled": true },
        "scram": { "enabled": true },
        "issuers": [
            {
                "url": "https://id.example.org", "audience": "mq", "caSecretName": "id-ca",
                "console": { "clientId": "console", "clientSecretName": "id-client" },
            },
            { "url": "devices", "audience": "mq", "keysSecretName": "device-keys", "rights": "Stored" },
        ],
        "ldap": {
            "urls": ["ldaps://ldap.example.org"], "caSecretName": "ldap-ca", "bindSecretName": "ldap-reader",
            "userSearch": { "base": "dc=example", "attribute": "uid" }, "groups": { "cn=shop": ["read:*/*"] },
        },
        "http": {
            "userUrl": "https://auth.example.org/user", "timeoutSeconds": 5, "caSecretName": "http-ca",
            "clientCertSecretName": "http-client", "basicAuthSecretName": "http-login",
        },
    });
    insta::assert_snapshot!("authentication", golden_member(json!({ "authentication": authentication })));
}

#[test]
fn a_member_with_certificate_login_matches_its_snapshot() {
    let login = json!({ "mode": "Required", "secretName": "logins", "usernameFrom": "DNS" });
    let listeners = json!({ "clientTLS": { "secretName": "clients" }, "certificateLogin": login });
    insta::assert_snapshot!("certificate_login", golden_member(json!({ "listeners": listeners })));
}

#[test]
fn a_member_with_an_archive_in_a_bucket_matches_its_snapshot() {
    let archive = json!({
        "store": {
            "url": "s3://dr/orders", "region": "eu-north-1", "endpoint": "https://s3.example.org",
            "secretName": "s3-keys", "caSecretName": "s3-ca",
        },
        "encryption": { "secretName": "archive-keys", "activeKey": "k1" },
        "retentionDays": 14, "intervalSeconds": 5, "maxBacklog": "20%",
    });
    insta::assert_snapshot!("archive", golden_member(json!({ "archive": archive })));
}

#[test]
fn a_standby_with_workload_identity_and_an_archive_on_a_claim_matches_its_snapshot() {
    let spec = json!({
        "standby": { "store": { "url": "s3://dr/orders", "region": "eu-north-1", "credentials": "Ambient" } },
        "archive": { "store": { "url": "file:///orders", "claimName": "archives" } },
    });
    insta::assert_snapshot!("standby", golden_member(spec));
}

#[test]
fn each_node_port_belongs_to_its_listener() {
    let node_ports = json!({ "amqp": 1, "amqps": 2, "management": 3, "managementTLS": 4 });
    let objects = children(json!({ "listeners": { "service": { "type": "NodePort", "nodePorts": node_ports } } }));
    let services = objects.iter().filter(|object| object.resource.kind == "Service");
    let ports = services.flat_map(|service| service.body["spec"]["ports"].as_array().expect("ports"));
    let given: Vec<_> = ports.filter_map(|it| Some((it["port"].as_u64()?, it["nodePort"].as_u64()?))).collect();
    assert_eq!(given, [(5672, 1), (5671, 2), (15672, 3), (15671, 4)]);
}

#[test]
fn jobs_with_their_pods_and_claims_inherit_metadata() {
    let labels = json!({ "team": "shop", "app.kubernetes.io/component": "broker" });
    let [loader, _] = jobs(&cluster(json!({ "inheritedMetadata": { "labels": labels } })));
    check_shape(&loader);
    let pod = &loader.body["spec"]["template"];
    assert_eq!(pod["spec"]["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["metadata"]["labels"]["team"], "shop");
    for object in [&loader.body, pod] {
        assert_eq!(object["metadata"]["labels"]["team"], "shop");
        assert_eq!(object["metadata"]["labels"]["app.kubernetes.io/component"], "restore-in-place");
    }
}

/// The stored file also covers the annotations that the operator writes on the volumes before it bootstraps a cluster.
#[test]
fn volumes_with_deletion_policy_delete_are_owned_by_the_cluster() {
    let member = |n: u32| {
        let volume = VolumeFacts { bound: true, ..VolumeFacts::default() };
        let health = Health { member_uuid: format!("disk-{n}"), ..Health::default() };
        (n, MemberFacts { volume: Some(volume), answer: Some(Ok(health)), ..MemberFacts::default() })
    };
    let observed = ObservedCluster { members: (0..2).map(member).collect(), ..ObservedCluster::default() };
    let children = children_of(json!({ "members": 2, "storage": { "deletionPolicy": "Delete" } }), &observed);
    let told = |o: &&Object| o.resource.kind == "PersistentVolumeClaim" || o.name == "demo-identity";
    let mut text = String::new();
    for object in children.iter().filter(told) {
        check_shape(object);
        text.push_str("---\n");
        text.push_str(&serde_saphyr::to_string(&object.body).expect("YAML"));
    }
    insta::assert_snapshot!("volumes_and_identity", text);
}

/// Renders one of the two Jobs that share a restore, and the Job that removes the data of an incomplete restore.
#[test]
fn restore_jobs_inherit_the_members_node_placement() {
    let mqc = cluster(json!({
        "members": 2,
        "storage": { "size": "2Gi", "storageClassName": "fast" },
        "imagePullSecrets": [{ "name": "pull" }],
        "pod": { "spec": {
            "tolerations": [{ "key": "mq", "operator": "Exists" }],
            "nodeSelector": { "disk": "fast" },
            "imagePullSecrets": [{ "name": "mirror" }],
            "affinity": {
                "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": [{
                    "matchExpressions": [{ "key": "pool", "operator": "In", "values": ["mq"] }],
                }]}},
                // This rule keeps members apart. With the same rule, a Job might find no node.
                "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [{
                    "topologyKey": "kubernetes.io/hostname",
                    "labelSelector": { "matchLabels": { "app.kubernetes.io/instance": "demo" } },
                }]},
            },
            "containers": [{ "name": "sidecar", "image": "not-for-jobs" }],
        }},
    }));
    let mut text = String::new();
    for object in jobs(&mqc) {
        check_shape(&object);
        text.push_str("---\n");
        text.push_str(&serde_saphyr::to_string(&object.body).expect("YAML"));
    }
    insta::assert_snapshot!("restore_in_place", text);
}

/// The Jobs of a restore into this cluster.
fn jobs(mqc: &MessageQueueCluster) -> [Object; 2] {
    let built = validate(mqc, &ObservedCluster::default(), &settings()).cluster.expect("a cluster");
    let restore: MessageQueueRestore = serde_json::from_value(json!({
        "apiVersion": "holdfast.dev/v1alpha1",
        "kind": "MessageQueueRestore",
        "metadata": { "name": "orders-monday", "namespace": "shop", "uid": "66666666-7777-8888-9999-000000000000" },
        "spec": {
            "cluster": { "name": "demo" }, "from": { "backup": { "name": "nightly" } },
            "queue": { "name": "orders", "newName": "orders-monday" },
        },
    }))
    .expect("a restore");
    let reading = |n: u32| SnapshotReading {
        name: format!("nightly-1-{n}"),
        member: Some(format!("demo-{n}-0")),
        ..SnapshotReading::default()
    };
    let readings = [reading(0), reading(1)];
    let snapshot = SourceSnapshot { name: "nightly-1-1".into(), restore_size: Some("3Gi".into()) };
    let source = Source {
        barrier: "b-1".into(),
        manifest_sha256: "5ea1".into(),
        snapshots: [snapshot].into(),
        original_class: None,
        storage_class: None,
        left_out: Vec::new(),
        missing: Default::default(),
    };
    let loader = loader(&restore, &built, &source, &readings, &readings[1]).expect("a loader");
    [loader, cleanup_job(&restore, &built, "orders-monday-abandon")]
}

/// OpenShift assigns user and group ids to each namespace, and refuses pods that set others.
#[test]
fn pods_set_no_fs_group_where_the_platform_assigns_ids() {
    for (ids, are_named) in [("Image", true), ("Platform", false)] {
        let spec = json!({ "podIDs": ids });
        let sets = children(spec.clone()).into_iter().filter(|object| object.resource.kind == "StatefulSet");
        let pods: Vec<Object> = sets.chain(jobs(&cluster(spec))).collect();
        assert_eq!(pods.len(), 5);
        for object in pods {
            let pod = &object.body["spec"]["template"]["spec"];
            assert_eq!(pod["securityContext"]["fsGroup"].is_number(), are_named, "{}", object.name);
            assert!(!pod.to_string().contains("runAsUser") && !pod.to_string().contains("runAsGroup"));
        }
    }
}

#[test]
fn jobs_follow_the_ids_that_were_detected_for_their_cluster() {
    let mut mqc = cluster(json!({}));
    mqc.status = serde_json::from_value(json!({ "podIDs": "Platform" })).expect("a status");
    let group = |job: Object| job.body["spec"]["template"]["spec"]["securityContext"]["fsGroup"].as_i64();
    assert_eq!(Vec::from_iter(jobs(&mqc).into_iter().map(group)), [None, None]);
}

#[test]
fn a_hibernated_clusters_stateful_sets_have_zero_replicas() {
    let sets: Vec<_> = children(json!({ "hibernate": true }))
        .into_iter()
        .filter(|o| o.resource.kind == "StatefulSet")
        .map(|o| o.body["spec"]["replicas"].clone())
        .collect();
    assert_eq!(sets, [json!(0), json!(0), json!(0)]);
}

#[test]
fn every_pod_meets_the_restricted_pod_security_standard() {
    let objects = children(json!({}));
    let sets: Vec<_> = objects.iter().filter(|object| object.resource.kind == "StatefulSet").collect();
    assert!(!sets.is_empty());
    for object in sets {
        let pod = &object.body["spec"]["template"]["spec"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], json!(true));
        assert_eq!(pod["securityContext"]["seccompProfile"]["type"], json!("RuntimeDefault"));
        assert_eq!(pod["automountServiceAccountToken"], json!(false));
        let containers = pod["containers"].as_array().expect("containers");
        for container in containers.iter().chain(pod["initContainers"].as_array().into_iter().flatten()) {
            assert_eq!(container["securityContext"]["allowPrivilegeEscalation"], json!(false));
            assert_eq!(container["securityContext"]["capabilities"]["drop"], json!(["ALL"]));
        }
    }
}
