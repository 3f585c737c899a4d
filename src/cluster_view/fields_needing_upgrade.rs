//! Reports fields of a cluster's spec that the running brokers are too old to support.
//!
//! These fields reach the pods as environment variables, so old brokers ignore them and still start.

use holdfast_admin::authentication_config::EXTENDED_FEATURE;
use kube::ResourceExt;

use super::{
    archive_settings::{self, BootstrapMode},
    observe::{ObservedCluster, PodFacts},
    validate::ValidatedCluster,
    validate_shovel_settings,
};
use crate::{
    api::v1alpha1::{ArchiveStore, LEAF_ANNOTATION, Reason},
    pods::archive_mounts::is_google_or_azure,
    reconciler::blocked_reason::Blocker,
};

/// Reports each field that a broker would ignore, unless that broker is about to get another image.
pub fn ignored(cluster: &ValidatedCluster, observed: &ObservedCluster) -> Vec<Blocker> {
    let (template, beginning) = (&cluster.template, &cluster.archives.bootstrap_mode);
    let source = cluster.archives.source.iter().map(|it| &it.mounted.store);
    let stores: Vec<&ArchiveStore> = template.archive.iter().map(|it| &it.mounted.store).chain(source).collect();
    let is_standby = matches!(beginning, BootstrapMode::Standby { .. });
    let has_offset_gap = cluster.archives.offset_gap.is_some();
    // Whether the field is set, its name, and the feature that a broker lists in its health if it knows the field.
    let fields = [
        (template.certificate_login.is_some(), "listeners.certificateLogin", "certificateLogin"),
        (
            template.certificate_login.as_ref().is_some_and(|it| it.login_from.is_some()),
            "listeners.certificateLogin.usernameFrom",
            EXTENDED_FEATURE,
        ),
        (template.authentication.is_some(), "authentication", holdfast_admin::authentication_config::FEATURE),
        (
            template.authentication.as_ref().is_some_and(|it| it.has_http_timeout()),
            "authentication.http.timeoutSeconds",
            holdfast_admin::authentication_config::HTTP_TIMEOUT_FEATURE,
        ),
        (template.settings.queue_limit.is_some(), "limits.queues", "queueLimit"),
        (cluster.has_team_limits, "limits in topology", "quotas"),
        (cluster.has_team_read_quotas, "limits.readBytesPerSecond in topology", "readQuotas"),
        (template.settings.compression.is_some(), "replication.compression", "peerCompression"),
        (cluster.health.avoid_slow_members.is_some(), "health.avoidSlowMembers", holdfast_admin::SLOW_MEMBERS_FEATURE),
        (template.settings.audit.is_some(), "audit", "audit"),
        (template.settings.kafka_topics.is_some(), "kafkaTopics", "kafkaTopics"),
        (template.settings.rabbitmq_compatibility.is_some(), "rabbitmqCompatibility", "rabbitmqCompatibility"),
        (template.settings.imitates_activemq, "activemqCompatibility", "activemqCompatibility"),
        (template.canary.is_some(), "rollout.canary", holdfast_admin::CANARY_FEATURE),
        (template.settings.proxies.is_some(), "listeners.proxyProtocol", "proxyProtocol"),
        (template.archive.is_some(), "archive", archive_settings::FEATURE),
        (
            stores.iter().any(|it| it.addressing_style.is_some()),
            "store.addressingStyle",
            archive_settings::ADDRESSING_FEATURE,
        ),
        (
            stores.iter().any(|it| is_google_or_azure(it)),
            "store.url with gs:// or az://",
            archive_settings::CLOUDS_FEATURE,
        ),
        (stores.iter().any(|it| it.proxy.is_some()), "store.proxy", archive_settings::ADDRESSING_FEATURE),
        (is_standby, "standby", archive_settings::FEATURE),
        (matches!(beginning, BootstrapMode::Restore { .. }), "bootstrap.recovery", archive_settings::FEATURE),
        (is_standby && has_offset_gap, "standby.offsetGap", holdfast_admin::OFFSET_GAP_FEATURE),
        (!is_standby && has_offset_gap, "bootstrap.recovery.offsetGap", holdfast_admin::OFFSET_GAP_FEATURE),
        (template.shovels.is_some() || cluster.resumes_links, "shovels", validate_shovel_settings::FEATURE),
    ];
    let image = &template.image;
    let set = fields.into_iter().filter(|(is_set, ..)| *is_set).map(|(_, field, feature)| (field.to_owned(), feature));
    let listeners = cluster.listeners.extra().into_iter().map(|it| (format!("listeners.{}", it.key), it.key));
    let listeners = listeners.chain(super::extra_protocol_listeners::additions(&cluster.listeners));
    let extensions = template.authentication.iter().flat_map(|it| it.extensions()).map(|it| (it, EXTENDED_FEATURE));
    let ignored = set.chain(listeners).chain(extensions).filter_map(|(field, feature)| {
        let old = observed.members.values().find_map(|member| {
            let broker = member.health().filter(|broker| !broker.features.iter().any(|it| it == feature))?;
            keeps_image(cluster, observed, member.pod.as_ref()?).then_some(broker)
        })?;
        let message = format!(
            "{field} has no effect, since the broker of {} ({image}) is too old for it: set image or version to a newer one, or remove the field",
            old.name
        );
        Some(Blocker { reason: Reason::BrokerTooOld, message })
    });
    ignored.collect()
}

/// A webhook or `spec.pod` may have changed the pod's image, so the template that it was made from counts too.
fn keeps_image(cluster: &ValidatedCluster, observed: &ObservedCluster, pod: &PodFacts) -> bool {
    let wanted = &cluster.template;
    let leaf = observed.secrets.tls.as_ref().and_then(|secret| secret.annotations().get(LEAF_ANNOTATION));
    let is_made_from = |source: &ValidatedCluster| {
        leaf.zip(pod.inputs.as_ref()).is_some_and(|(leaf, inputs)| source.current_inputs(leaf).contains(inputs))
    };
    let has_same_image =
        |it: &ValidatedCluster| it.template.image == wanted.image && it.template.overrides == wanted.overrides;
    pod.image.as_ref() == Some(&wanted.image)
        || is_made_from(cluster)
        || cluster.with_last_good().is_some_and(|good| has_same_image(&good) && is_made_from(&good))
}
