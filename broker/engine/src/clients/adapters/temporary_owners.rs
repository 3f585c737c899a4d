//! Decides who gets the messages for the name of a temporary destination, which any OpenWire client can choose.
//!
//! The name goes to the owner of the connection id with which it begins. Everyone else who creates it is listed under an
//! alias, which then is the reply address of that client's requests. So a stranger gains nothing by coming first.

use std::collections::BTreeMap;

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::meta::temporary_destinations::{
    CONNECTION_ARGUMENT, CREATOR_ARGUMENT, TemporaryQueue, is_reserved, reserved_name,
};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::Refusal;
use holdfast_session::adapter::temporary_queues::TEMPORARY_PREFIX;
use sha2::{Digest, Sha256};

use crate::amqp::convert_arguments_and_errors::refusal_of;
use crate::clients::gate::ClientGate;

/// Adds to the arguments of an exclusive queue who declares it, if it is that of a temporary destination.
pub(in crate::clients) fn record_creator(
    queue: &str,
    arguments: &mut Arguments,
    gate: ClientGate<'_>,
) -> Result<(), Refusal> {
    if !is_reserved(queue) {
        return Ok(());
    }
    let connection_id = gate.client.session.adapter().and_then(|adapter| adapter.connection_id());
    let connection_id = connection_id.ok_or_else(|| refusal_of(reserved_name(queue)))?;
    let has_owners = gate.meta.version() >= MachineVersion::TEMPORARY_OWNERS;
    arguments.set(CREATOR_ARGUMENT, Some(Value::string(gate.client.endpoint.identity.name.as_str())));
    arguments.set(CONNECTION_ARGUMENT, has_owners.then(|| Value::string(connection_id)));
    Ok(())
}

/// It stays the same through the client's failovers. No client gets such a name by choosing it.
fn alias_of(queue: &TemporaryQueue) -> String {
    let client = format!("{}:{}{}", queue.user.len(), queue.user, queue.connection_id.unwrap_or_default());
    let digest = Sha256::digest(client).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    format!("{TEMPORARY_PREFIX}{digest:016x}:{}", queue.name)
}

/// The name under which clients reach each of a virtual host's queues. The oldest queue must come first.
pub(super) fn listed_names(queues: &[TemporaryQueue], vhost: &str, meta: &MetaMachine) -> Vec<String> {
    let mut owners_of_ids = BTreeMap::new();
    for queue in queues {
        let id = queue.id_in_name();
        let owner = owners_of_ids.entry(id).or_insert_with(|| meta.former_owner(vhost, id));
        *owner = owner.or(queue.has_own_name().then_some(queue.user));
    }
    let mut first_users = BTreeMap::new();
    let name_of = |queue: &TemporaryQueue| {
        let is_owner = match owners_of_ids.get(queue.id_in_name()).copied().flatten() {
            Some(owner) => queue.has_own_name() && queue.user == owner,
            // ActiveMQ's clients choose no such name, but the protocol allows it.
            None => *first_users.entry(queue.name.to_owned()).or_insert_with(|| queue.user.to_owned()) == queue.user,
        };
        if is_owner && !queue.name.starts_with(TEMPORARY_PREFIX) { queue.name.to_owned() } else { alias_of(queue) }
    };
    queues.iter().map(name_of).collect()
}
