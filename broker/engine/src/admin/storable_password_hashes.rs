//! Decides which password hashes and SCRAM verifiers the cluster can store for a user.

use holdfast_access::MQTT_ONLY_TAG;
use holdfast_machines::meta::{MetaMachine, NewUser, StoredPassword};
use holdfast_machines::{Machine, MachineVersion};

use crate::admin::{AdminError, AdminErrorKind, UserCredentials};
use crate::api::refused;
use crate::cx::Cx;

pub(super) fn stores_verifiers(meta: Option<&MetaMachine>, cx: &Cx) -> bool {
    cx.config.offers_scram && meta.map_or(cx.config.supports, Machine::version) >= MachineVersion::SCRAM
}

/// The admin API makes verifiers whether or not the cluster wants them.
pub(super) fn as_wanted(mut user: UserCredentials, meta: Option<&MetaMachine>, cx: &Cx) -> UserCredentials {
    if !stores_verifiers(meta, cx) {
        StoredPassword::drop_verifiers(&mut user.password_hash);
    }
    user
}

/// Refuses what a member of an older build would misread. Tools change a user's tags by sending its hash again, so the
/// same hash keeps its verifiers.
pub(super) fn checked(mut user: NewUser, meta: Option<&MetaMachine>) -> Result<NewUser, AdminError> {
    let (version, password) = (meta.map(Machine::version).unwrap_or_default(), StoredPassword::parse(&user.hash));
    let needs = [
        (
            !password.hash.is_empty() && !password.hash.starts_with('$'),
            MachineVersion::MANAGEMENT,
            "hashes of RabbitMQ",
        ),
        (password.is_of_mosquitto(), MachineVersion::MOSQUITTO_USERS, "hashes of Mosquitto"),
        (user.tags.iter().any(|tag| tag == MQTT_ONLY_TAG), MachineVersion::MOSQUITTO_USERS, "the tag mqtt-only"),
        (!password.verifiers.is_empty(), MachineVersion::SCRAM, "SCRAM verifiers"),
        (password.verifier_as_hash().is_some(), MachineVersion::KAFKA_ACLS, "passwords that were set over Kafka"),
    ];
    if let Some((.., what)) = needs.into_iter().find(|(has_it, since, _)| *has_it && version < *since) {
        let error = format!("{what} can be used once all members run this release");
        return Err(refused(AdminErrorKind::Unavailable, error, "finish the upgrade first"));
    }
    let present = meta.and_then(|meta| meta.user(&user.name));
    if let Some(present) = present.filter(|it| StoredPassword::parse(&it.hash).hash == user.hash) {
        user.hash.clone_from(&present.hash);
    }
    Ok(user)
}
