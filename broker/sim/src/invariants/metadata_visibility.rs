//! Checks that once a client's declare, bind or delete is answered, every member that may route messages has applied
//! the change.
//!
//! Only members with a fresh lease route messages (docs/internals/decisions.md, "Leases instead of reads through
//! Raft").

use holdfast_machines::Publication;
use holdfast_machines::field_table::Arguments;
use holdfast_machines::ids::RaftGroupId;
use holdfast_machines::meta::MetaMachine;

use crate::Violation;
use crate::broker_process::Process;
use crate::model_clients::shared_routing_model::{RouteKey, RouteTarget, SharedModel};

/// Compares the routes that clients know with a member's metadata.
///
/// # Errors
/// A route that leads elsewhere, although the member's lease is fresh.
pub fn changes_are_visible(member: usize, process: &Process, shared_model: &SharedModel) -> Result<(), Violation> {
    let Some(running) = &process.running else { return Ok(()) };
    let machine = running.member.host().and_then(|host| host.machine(RaftGroupId::META));
    let Some(meta) = machine.and_then(|machine| machine.meta()).filter(|meta| meta.cluster().is_some()) else {
        return Ok(());
    };
    let differs = |(way, leads): &(&RouteKey, &RouteTarget)| is_known_otherwise(meta, way, leads);
    match shared_model.known().find(differs).filter(|_| running.member.health().quorum) {
        Some((way, leads)) => Err(Violation(format!(
            "m{member} has a fresh lease and does not know that exchange '{}' with key '{}' leads {leads:?}, of which a \
             client was told",
            way.0, way.1
        ))),
        None => Ok(()),
    }
}

fn is_known_otherwise(meta: &MetaMachine, (exchange, key): &RouteKey, leads: &RouteTarget) -> bool {
    let publication = Publication {
        vhost: "/",
        exchange,
        routing_keys: &[key.as_bytes()],
        headers: &Arguments::default,
        property: &|_| None,
        candidate: Default::default(),
        draw: 0,
        by_broker: false,
    };
    let mut queues = Vec::new();
    let found = meta.router().route(&publication, &mut queues);
    let names = queues.iter().filter_map(|queue| meta.queue(*queue)).map(|info| info.name.as_str());
    let expected = match leads {
        RouteTarget::To(queue) => Some(queue.as_str()),
        RouteTarget::Nowhere => None,
        RouteTarget::Changing => return false,
    };
    found.is_err() || !names.eq(expected)
}
