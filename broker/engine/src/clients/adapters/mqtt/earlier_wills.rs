//! Publishes the will of a device's lost connection before the device may publish again under another client id.
//!
//! The sessions of a failed member end only after ten seconds. A device is back sooner, and its old will would overwrite
//! what it then says about itself. With an empty or changing client id, only its user and its will identify the device.

use holdfast_machines::ids::BootId;
use holdfast_machines::meta::mqtt_sessions::{ClientId, MqttSession, SessionCommand, Will};
use holdfast_machines::meta::{MetaCommand, MetaMachine};
use holdfast_machines::tenant_memory_accounts::Owner;
use holdfast_machines::{Machine, MachineVersion};

use super::NextStep;
use crate::cluster::Cluster;

/// A will that more sessions have is not that of a single device.
const MAX_SESSIONS_OF_DEVICE: usize = 8;

/// What this member knows of the boot that holds a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gateway {
    Running,
    /// Its peer connection has just broken.
    InDoubt,
    Lost,
}

fn gateway(boot: BootId, meta: &MetaMachine, cluster: &Cluster) -> Gateway {
    match meta.member_of_boot(boot).and_then(|member| cluster.network.peers.get(member)) {
        _ if boot == cluster.local.boot() => Gateway::Running,
        Some(peer) if peer.boot == boot && peer.is_running() => Gateway::Running,
        Some(peer) if peer.suspected => Gateway::Lost,
        _ => Gateway::InDoubt,
    }
}

/// What must happen before `user` gets this client id with this will, if anything.
pub(super) fn step_before_claim(
    id: &ClientId,
    user: &str,
    will: &Will,
    meta: &MetaMachine,
    cluster: &Cluster,
) -> Option<NextStep> {
    let same = meta.mqtt_sessions_with_will(will, Owner { vhost: &id.vhost, user });
    let same: Vec<_> = same.take(MAX_SESSIONS_OF_DEVICE + 1).collect();
    if same.len() > MAX_SESSIONS_OF_DEVICE {
        return None;
    }
    let has_no_delay = |it: &MqttSession| it.will.as_ref().is_some_and(|will| will.delay_s.min(it.expiry_s) == 0);
    let mut earlier = same.into_iter().filter(|(other, session)| *other != id && has_no_delay(session));
    earlier.find_map(|(other, session)| match gateway(session.holder.boot, meta, cluster) {
        _ if !meta.is_mqtt_client_connected(session) => Some(NextStep::Wait),
        Gateway::Running => None,
        Gateway::Lost if meta.version() >= MachineVersion::SUPERSEDED_WILLS => {
            let (id, holder, command) = (other.clone(), session.holder, SessionCommand::Supersede);
            Some(NextStep::Metadata(Box::new(MetaCommand::Mqtt { id, holder, command })))
        }
        Gateway::Lost | Gateway::InDoubt => Some(NextStep::Wait),
    })
}
