//! Records this member's setting `rabbitmqCompatibility` in the metadata, and reads the value that is in effect.

use holdfast_machines::meta::{MetaCommand, MetaMachine, RabbitmqBehaviour, RabbitmqCompatibility};
use holdfast_machines::time::{Duration, Instant};
use holdfast_machines::{Machine, MachineVersion};

use crate::cluster::Cluster;
use crate::command_waiters::Waiter;
use crate::cx::Cx;

const ASK_AGAIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct CompatibilityRecorder {
    next_request: Instant,
}

impl Cluster {
    pub(crate) fn rabbitmq_compatibility(&self) -> RabbitmqCompatibility {
        self.metadata().map(MetaMachine::rabbitmq_compatibility).unwrap_or_default()
    }

    pub(crate) fn rabbitmq_behaviour(&self) -> RabbitmqBehaviour {
        self.rabbitmq_compatibility().behaviour()
    }
}

impl CompatibilityRecorder {
    /// False while the machine version is too old. It rises only once all members are ready.
    pub(super) fn must_record(cluster: &Cluster, cx: &Cx) -> bool {
        cluster.metadata().is_some_and(|meta| {
            meta.version() >= MachineVersion::RABBITMQ_COMPATIBILITY
                && meta.compatibility_configured_by(cluster.me()) != cx.config.rabbitmq_compatibility
        })
    }

    pub(crate) fn tick(cluster: &mut Cluster, cx: &Cx) {
        let is_due = cx.now >= cluster.readiness.compatibility.next_request;
        if is_due && Self::must_record(cluster, cx) && cluster.registered() && cluster.lease_fresh(cx) {
            cluster.readiness.compatibility.next_request = cx.now + ASK_AGAIN;
            let (member, value) = (cluster.me(), cx.config.rabbitmq_compatibility);
            cluster.ask_metadata(MetaCommand::RecordCompatibility { member, value }, Waiter::Nobody);
        }
    }
}
