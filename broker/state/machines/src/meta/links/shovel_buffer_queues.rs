//! Names and finds the replicated queues that buffer messages for shovels whose source is an exchange of this cluster.
//!
//! Each shovel declares and binds such a queue (its *backlog*) itself, with its own permissions.

use crate::ids::{QueueId, SessionId};
use crate::meta::command::{Binding, Destination};
use crate::meta::links::parameters::Component;
use crate::meta::machine::MetaMachine;
use crate::meta::record_types::QueueInfo;
use crate::meta::{InternalQueue, queue_names};
use crate::snapshot::digest;
use crate::version::MachineVersion;
use std::collections::BTreeSet;

impl MetaMachine {
    /// The name that a shovel's queue has or would have. It lasts from the shovel's creation to its deletion.
    pub fn backlog_name(&self, vhost: &str, shovel: &str) -> Option<String> {
        let id = self.link_parameter(vhost, Component::Shovel, shovel)?.creation?.id;
        // A virtual host that is restored under another name has shovels with the ids of the original ones.
        let own = digest(format!("{id} {vhost}").as_bytes());
        (self.version >= MachineVersion::SHOVEL_BACKLOGS).then(|| queue_names::of_backlog(own))
    }

    pub fn backlog_queues(&self) -> impl Iterator<Item = (QueueId, &QueueInfo)> {
        self.vhosts.values().flat_map(queue_names::backlogs_in).filter_map(|id| Some((id, self.queue(id)?)))
    }

    pub fn bindings_of_backlog(&self, queue: &QueueInfo) -> impl Iterator<Item = &Binding> {
        let destination = Destination::Queue { name: queue.name.clone() };
        self.vhost(&queue.vhost).and_then(|vhost| vhost.bindings.get(&destination)).into_iter().flatten()
    }

    fn paused_backlogs(&self) -> impl Iterator<Item = String> {
        let paused =
            self.link_parameters().filter(|(_, kind, _, it)| *kind == Component::Shovel && it.paused.is_some());
        paused.filter_map(|(vhost, _, name, _)| self.backlog_name(vhost, name))
    }

    /// Such a queue gets no binding. A shovel that was just starting may have asked for one before it saw the pause.
    pub(in crate::meta) fn is_paused_backlog(&self, destination: &Destination) -> bool {
        let Destination::Queue { name } = destination else { return false };
        InternalQueue::named(name) == Some(InternalQueue::ShovelBacklog) && self.paused_backlogs().any(|it| it == *name)
    }

    /// A shovel collects nothing that is published after its pause.
    pub(in crate::meta) fn unbind_paused_backlogs(&mut self) {
        let names: BTreeSet<String> = self.paused_backlogs().collect();
        let mut bindings = Vec::new();
        for (_, queue) in self.backlog_queues().filter(|(_, queue)| names.contains(&queue.name)) {
            bindings.extend(self.bindings_of_backlog(queue).map(|binding| (queue.vhost.clone(), binding.clone())));
        }
        for (vhost, binding) in bindings {
            // This fails only during a restore. The shovel's member unbinds the queue afterwards.
            let _ = self.unbind(&vhost, binding, SessionId::default());
        }
    }
}
