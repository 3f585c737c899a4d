//! Detects volumes and Secrets that were copied, for example by Velero, from a cluster with another namespace or name.
//!
//! Their disks hold the identity of that cluster and the addresses of its members, and their certificates are valid
//! there. A broker that started with them would be a twin of one that may still run.

use super::observe::{ObservedCluster, VolumeFacts, ca_name};
use crate::{
    api::v1alpha1::{MessageQueueCluster, Names, Reason},
    certificates,
    reconciler::blocked_reason::Blocker,
    secrets::text,
};

/// Refuses objects that were made elsewhere. Volumes say so in an annotation. For those that lack it, the bootstrap
/// member's name and the certificates tell.
pub fn check(mqc: &MessageQueueCluster, observed: &ObservedCluster) -> Option<Blocker> {
    let (names, own) = (mqc.names(), ca_name(mqc));
    let volumes = || observed.members.iter().filter_map(|(number, member)| Some((*number, member.volume.as_ref()?)));
    let by_volume = volumes().find_map(|(number, volume)| {
        let other = volume.made_for.clone().filter(|made_for| *made_for != own);
        Some((format!("claim {}", names.volume(number)), other.or_else(|| bootstrapped_as_another(volume, &names))?))
    });
    // Beside a certificate of this cluster, another one's CA was put there later, which is no reason to stop brokers.
    let by_ca = || {
        let secret = observed.secrets.ca_secret().filter(|_| certified_cluster(observed).is_none())?;
        let certificate = text(secret, "tls.crt")?;
        Some((format!("Secret {}", names.ca_secret()), certificates::foreign_ca_owner(&certificate, &own)?))
    };
    // The brokers' certificate alone does no harm: it is issued again.
    let has_more = observed.secrets.ca.is_some() || volumes().any(|(_, volume)| volume.cluster_id.is_some());
    let by_leaf = || {
        let other = certified_cluster(observed).filter(|certified| has_more && *certified != own)?;
        Some((format!("Secret {}", names.tls_secret()), other))
    };
    let (object, other) = by_volume.or_else(by_leaf).or_else(by_ca)?;
    let message = format!(
        "{object} was made for the cluster {other}, and this is {own}. Its brokers would have the same identities as \
         that cluster's, so no pod is started. To get the messages here, restore a backup: delete this object and the \
         copied claims and Secrets (labels {}), and apply it again with spec.bootstrap.recovery (docs/restore.md). Or \
         bring the copies back under their former namespace and name",
        names.selector_string()
    );
    Some(Blocker { reason: Reason::MadeElsewhere, message })
}

/// The name of the cluster that the recorded bootstrap member belongs to, if that is another one.
fn bootstrapped_as_another(volume: &VolumeFacts, names: &Names) -> Option<String> {
    let (pod, _) = volume.bootstrap_member.as_ref()?.split_once('/')?;
    let (cluster, _) = pod.strip_suffix("-0")?.rsplit_once('-')?;
    (cluster != names.cluster).then(|| cluster.to_owned())
}

/// The `namespace/name` in the first name of the brokers' certificate, `*.<name>-nodes.<namespace>.svc`.
fn certified_cluster(observed: &ObservedCluster) -> Option<String> {
    let host = certificates::first_host_name(&text(observed.secrets.tls.as_ref()?, "tls.crt")?)?;
    let (cluster, namespace) = host.strip_prefix("*.")?.strip_suffix(".svc")?.split_once("-nodes.")?;
    Some(format!("{namespace}/{cluster}"))
}
