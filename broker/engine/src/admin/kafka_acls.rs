//! Lists and changes Kafka's ACLs for the management API.

use holdfast_access::IneffectiveRevocation;
use holdfast_machines::meta::{CANARY_VHOST, KafkaAccessCommand, MetaCommand, MetaMachine};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::management_requests::bad;
use crate::admin::{AclRecord, AdminError, NameSelector};
use crate::cx::Cx;
use crate::io::Severity;

/// Of one request.
const MAX_WARNINGS: usize = 10;

pub(super) fn list(
    users: &NameSelector,
    vhosts: &NameSelector,
    only_managed: bool,
    meta: &MetaMachine,
) -> Vec<AclRecord> {
    let mut records = Vec::new();
    for vhost in vhosts.among(meta.user_vhosts().map(|(name, _)| name)) {
        for user in users.among(meta.acls_in(vhost).map(|(user, _)| user)) {
            let Some(own) = meta.acls_of(user, vhost).filter(|it| it.is_managed || !only_managed) else { continue };
            let (vhost, user) = (vhost.to_owned(), user.to_owned());
            records.push(AclRecord { vhost, user, acls: own.acls.clone(), is_managed: own.is_managed });
        }
    }
    records
}

pub(super) fn command(command: KafkaAccessCommand, meta: Option<&MetaMachine>) -> Result<MetaCommand, AdminError> {
    let needed = MachineVersion::KAFKA_ACLS;
    let Some(meta) = meta.filter(|meta| meta.version() >= needed) else {
        return Err(bad(format!("ACLs need machine version {needed}: finish the upgrade first")));
    };
    if let KafkaAccessCommand::ReplaceAcls { vhost, .. } = &command
        && (vhost == CANARY_VHOST || meta.vhost(vhost).is_none())
    {
        return Err(bad(format!("there is no vhost '{vhost}'")));
    }
    meta.check_kafka_access(&command).map_err(|refusal| bad(refusal.text))?;
    Ok(MetaCommand::KafkaAccess { command })
}

pub(super) fn warn_of_patterns(command: &MetaCommand, meta: &MetaMachine, cx: &mut Cx) {
    let MetaCommand::KafkaAccess { command: KafkaAccessCommand::ReplaceAcls { vhost, user, acls, .. } } = command
    else {
        return;
    };
    let revoked = meta.acls_of(user, vhost).into_iter().flat_map(|it| it.acls.iter()).filter(|acl| !acls.contains(acl));
    let warnings = revoked.filter_map(|acl| Some(IneffectiveRevocation::find(meta, vhost, user, &acl)?.to_string()));
    warnings.take(MAX_WARNINGS).for_each(|warning| cx.event(Severity::Warning, warning));
}
