//! Reports why the RabbitMQ definitions file that `spec.definitions` names has not been imported.

use super::super::{apply::ApplyOutcome, observe::ObservedCluster, validate::ValidatedCluster};
use crate::api::v1alpha1::{MessageQueueClusterStatus, Reason};

/// Why it is not. Only `DefinitionsRefused` needs a person. `status` has the import of this pass.
pub fn not_in_effect(
    cluster: &ValidatedCluster,
    status: &MessageQueueClusterStatus,
    observed: &ObservedCluster,
    outcome: &ApplyOutcome,
) -> Option<(Reason, String)> {
    let file = match observed.definitions.as_ref().filter(|_| !cluster.hibernate)? {
        Ok(file) => file,
        Err(missing) => return Some((Reason::DefinitionsRefused, missing.to_string())),
    };
    if let Some(imported) = status.definitions.as_ref().filter(|imported| imported.digest == file.digest) {
        return Some((Reason::DefinitionsRefused, imported.refused.clone()?));
    }
    let mut held = outcome.held.iter();
    Some(match held.find(|b| matches!(b.reason, Reason::DefinitionsRefused | Reason::ImportingDefinitions)) {
        Some(held) => (held.reason, held.message.clone()),
        None if cluster.paused => {
            (Reason::Paused, "the definitions are not imported, since spec.paused is true".into())
        }
        None => (Reason::ImportingDefinitions, "the definitions are not imported yet".into()),
    })
}
