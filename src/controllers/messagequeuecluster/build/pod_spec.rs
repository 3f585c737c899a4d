//! Builds the spec of a member's pod, before the user's overrides.

use k8s_openapi::{
    api::core::v1::{
        Affinity, ConfigMapVolumeSource, Container, ContainerPort, EnvVar, ExecAction, HTTPGetAction, Lifecycle,
        LifecycleHandler, PodAffinityTerm, PodAntiAffinity, PodSpec, Probe, TopologySpreadConstraint, Volume,
        VolumeMount, WeightedPodAffinityTerm,
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};

use super::stateful_set::CONFIG_FILE;
use crate::{
    api::v1alpha1::{BROKER_CONTAINER, WhenUnsatisfiable},
    cluster_view::{validate::ValidatedCluster, zone_assignment::Placement},
    pods::{
        env_and_volumes::{PodParts, secret_source, volume_mount},
        pod_template::{DATA_PATH, TLS_PATH, broker_container, security_context},
    },
};

const CONFIG_PATH: &str = "/etc/holdfast/config";
const CLIENT_TLS_PATH: &str = "/etc/holdfast/client-tls";
/// The time that a deleted pod has to hand its leaders over.
const GRACE_SECONDS: i64 = 30;

pub fn pod_spec(cluster: &ValidatedCluster, number: u32) -> PodSpec {
    let template = &cluster.template;
    let PodParts { env, mounts, volumes } = parts(cluster, number);
    PodSpec {
        service_account_name: Some(cluster.names.client_service()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(GRACE_SECONDS),
        security_context: Some(security_context(template.pod_ids)),
        image_pull_secrets: (!template.image_pull_secrets.is_empty()).then(|| template.image_pull_secrets.clone()),
        affinity: Some(affinity(cluster)),
        topology_spread_constraints: spread(cluster, number).map(|constraint| vec![constraint]),
        containers: vec![broker(cluster, env, mounts)],
        volumes: Some(volumes),
        ..Default::default()
    }
}

fn parts(cluster: &ValidatedCluster, number: u32) -> PodParts {
    let (names, template) = (&cluster.names, &cluster.template);
    let mut pod = PodParts::default();
    // The StatefulSet adds this volume from its claim template.
    pod.mounts.push(volume_mount("data", DATA_PATH));
    let config = ConfigMapVolumeSource { name: names.member(number), ..Default::default() };
    pod.add_volume(CONFIG_PATH, Volume { name: "config".into(), config_map: Some(config), ..Default::default() });
    pod.add_secret("tls", TLS_PATH, secret_source(&names.tls_secret()));
    // These settings are environment variables, because older brokers refuse unknown keys in their configuration file.
    if template.management.enabled {
        pod.add_env("HOLDFAST_MANAGEMENT", "[::]:15672");
        pod.add_env("HOLDFAST_MANAGEMENT_TLS", "[::]:15671");
    }
    if let Some(secret) = &template.client_tls {
        pod.add_env("HOLDFAST_CLIENT_TLS", CLIENT_TLS_PATH);
        pod.add_secret("client-tls", CLIENT_TLS_PATH, secret_source(secret));
    }
    if let Some(listeners) = &template.extra_listeners {
        pod.add_env("HOLDFAST_LISTENERS", listeners);
    }
    pod.env.extend(template.settings.environment());
    pod.env.extend(template.canary.iter().map(|canary| canary.variable()));
    if let Some(login) = &template.certificate_login {
        login.add_to(&mut pod);
    }
    if let Some(authentication) = &template.authentication {
        authentication.add_to(&mut pod);
    }
    if let Some(archive) = &template.archive {
        archive.add_to(&mut pod);
    }
    if let Some(shovels) = &template.shovels {
        shovels.add_to(&mut pod);
    }
    if let Some(source) = cluster.archives.source_of(number) {
        source.add_to(&mut pod);
    }
    if let Some(id) = cluster.archives.demoted.get(&number) {
        pod.add_env("HOLDFAST_DEMOTED_CLUSTER", id);
    }
    pod
}

/// None for a member that is pinned to a zone.
fn spread(cluster: &ValidatedCluster, number: u32) -> Option<TopologySpreadConstraint> {
    let (strictness, min_domains) = match cluster.places.next(number) {
        Placement::Zone(_) => return None,
        Placement::Spread(strictness) => (*strictness, None),
        Placement::AtLeast(zones) => (WhenUnsatisfiable::DoNotSchedule, Some(*zones)),
    };
    Some(TopologySpreadConstraint {
        max_skew: 1,
        min_domains,
        topology_key: cluster.template.topology_key.clone(),
        when_unsatisfiable: format!("{strictness:?}"),
        // A zone whose taints keep members out does not count as empty.
        node_taints_policy: Some("Honor".into()),
        label_selector: Some(all_members(cluster)),
        ..Default::default()
    })
}

/// Prefers nodes without another member.
fn affinity(cluster: &ValidatedCluster) -> Affinity {
    let pod_affinity_term = PodAffinityTerm {
        topology_key: "kubernetes.io/hostname".into(),
        label_selector: Some(all_members(cluster)),
        ..Default::default()
    };
    let preferred = vec![WeightedPodAffinityTerm { weight: 100, pod_affinity_term }];
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(preferred),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn all_members(cluster: &ValidatedCluster) -> LabelSelector {
    LabelSelector { match_labels: Some(cluster.names.selector()), match_expressions: None }
}

fn broker(cluster: &ValidatedCluster, env: Vec<EnvVar>, mounts: Vec<VolumeMount>) -> Container {
    let template = &cluster.template;
    let pre_stop = LifecycleHandler {
        exec: Some(ExecAction { command: Some(vec!["holdfast-broker".into(), "pre-stop".into()]) }),
        ..Default::default()
    };
    Container {
        args: Some(vec!["run".into(), "--config".into(), format!("{CONFIG_PATH}/{CONFIG_FILE}")]),
        ports: Some(ports(cluster)),
        env: Some(env),
        resources: Some(template.resources.clone()),
        startup_probe: Some(probe("/livez", 1, 600)),
        liveness_probe: Some(probe("/livez", 10, 6)),
        readiness_probe: Some(probe("/readyz", 2, 3)),
        lifecycle: Some(Lifecycle { pre_stop: Some(pre_stop), ..Default::default() }),
        volume_mounts: Some(mounts),
        ..broker_container(BROKER_CONTAINER, &template.image, template.image_pull_policy)
    }
}

fn ports(cluster: &ValidatedCluster) -> Vec<ContainerPort> {
    let template = &cluster.template;
    let mut ports = Vec::new();
    ports.extend(template.amqp.then(|| container_port("amqp", 5672)));
    ports.extend(template.amqps.then(|| container_port("amqps", 5671)));
    ports.extend([container_port("peer", 5680), container_port("admin", 5690), container_port("http", 15692)]);
    if template.management.enabled {
        ports.extend([container_port("management", 15672), container_port("management-tls", 15671)]);
    }
    ports.extend(cluster.listeners.extra().iter().map(|it| container_port(it.port_name, it.port)));
    ports
}

fn container_port(name: &str, port: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.into()),
        container_port: port.into(),
        protocol: Some("TCP".into()),
        ..Default::default()
    }
}

fn probe(path: &str, period_seconds: i32, failures: i32) -> Probe {
    let port = IntOrString::String("http".into());
    Probe {
        http_get: Some(HTTPGetAction { path: Some(path.into()), port, ..Default::default() }),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(5),
        failure_threshold: Some(failures),
        ..Default::default()
    }
}
