//! What the pods of members and of Jobs have in common.

use serde_json::{Value, json};

use crate::{api::v1alpha1::PodIds, cluster_view::validate::ValidatedCluster};

pub mod merge;

pub const TLS_PATH: &str = "/etc/holdfast/tls";
/// Where the volume is mounted. The broker's data are in its folder `data`, because the volume's root may contain
/// `lost+found`.
pub const DATA_PATH: &str = "/var/lib/holdfast";
/// The id of the Unix group that owns the broker's files.
const GROUP: i64 = 65532;

/// The security context of all pods of the cluster, with the group that owns the volumes' files.
pub fn security_context(cluster: &ValidatedCluster) -> Value {
    let mut context = json!({
        "runAsNonRoot": true,
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": { "type": "RuntimeDefault" },
    });
    if cluster.template.pod_ids == PodIds::Image {
        context["fsGroup"] = json!(GROUP);
    }
    context
}
