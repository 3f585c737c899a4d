//! Checks whether the Holdfast operator is running, by searching all namespaces for its leader election Lease.

use std::time::Duration;

use holdfast::leader_election::TOKEN;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt, api::ListParams};
use serde::Serialize;

use crate::kube_client::Connection;

/// A holder renews its Lease within this time, and another process takes a free one.
const RENEWED_WITHIN: Duration = Duration::from_secs(6);

#[derive(Serialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Running,
    Absent,
    /// The user may not list the Leases of all namespaces.
    Unknown,
}

pub const ABSENT: &str = "no operator runs; look at `kubectl get pods -A -l app.kubernetes.io/name=holdfast-operator`";

impl Operator {
    pub async fn find(connection: &Connection) -> Self {
        let Some(first) = renewals(connection).await else { return Self::Unknown };
        if first.iter().any(|at| Timestamp::now().duration_since(*at).unsigned_abs() < RENEWED_WITHIN) {
            return Self::Running;
        }
        // This machine's clock may be wrong, so only a Lease that does not change proves anything.
        tokio::time::sleep(RENEWED_WITHIN).await;
        match renewals(connection).await {
            Some(second) if second.iter().all(|at| first.contains(at)) => Self::Absent,
            Some(_) => Self::Running,
            None => Self::Unknown,
        }
    }
}

/// When the Leases that operators hold were renewed.
async fn renewals(connection: &Connection) -> Option<Vec<Timestamp>> {
    let which = ListParams::default().fields("metadata.namespace!=kube-node-lease");
    let leases = Api::<Lease>::all(connection.client.clone()).list(&which).await.ok()?;
    let own = leases.into_iter().filter(|lease| lease.annotations().contains_key(TOKEN)).filter_map(|it| it.spec);
    let held = own.filter(|spec| spec.holder_identity.as_ref().is_some_and(|holder| !holder.is_empty()));
    Some(held.filter_map(|spec| Some(spec.renew_time?.0)).collect())
}
