//! Limits what clients may declare. Each queue takes memory on the members that hold it. The metadata of each queue,
//! exchange and binding take memory on all members. The memory alarm does not help, because it blocks only clients that
//! publish.
//!
//! The number of durable queues is limited for the whole cluster. While a member's memory is nearly used up, clients
//! also cannot declare new queues, exchanges and bindings through it. Those that exist can always be declared again.
//! Queues and exchanges that are exclusive, `auto-delete` or not durable are always allowed, and so are bindings to
//! them, because they end by themselves: with their clients or, if they are not durable, with the members.
//! [`crate::clients::short_lived`] limits those for each connection.

use holdfast_queue::meta::{Binding, Destination, MetaMachine};
use holdfast_queue::time::Duration;
use holdfast_session::Refusal;
use holdfast_wire::ReplyCode;

use crate::cluster::Cluster;
use crate::cx::Cx;
use crate::seam::Severity;

/// The least memory of an idle durable queue on each member that holds it.
pub(super) const QUEUE_BYTES: u64 = 8_000;
/// The interval between log lines about refusals. A program that declares names without end is refused again and again.
const SAID_EVERY: Duration = Duration::from_secs(60);

/// The number of durable queues at which new ones are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueLimit {
    /// The most queues in the cluster.
    Queues(u64),
    /// The most replicas on any member.
    Replicas(u64),
}

impl QueueLimit {
    /// The limit for members that block publishers above `high_watermark_bytes` of memory. More queues would use up
    /// this memory even if all were idle.
    pub fn within(high_watermark_bytes: u64) -> Self {
        Self::Replicas(high_watermark_bytes / QUEUE_BYTES)
    }

    /// If the limit is reached, returns the reason for a refusal, and what can be done about it.
    fn reached(self, meta: &MetaMachine) -> Option<String> {
        let queues = meta.replicated_queues();
        let advice = match self {
            Self::Queues(most) => {
                (queues >= most).then_some("the most that limits.queues allows: delete unused ones, or raise it")
            }
            Self::Replicas(most) => (meta.most_replicas() >= most)
                .then_some("all that its members have memory for: delete unused ones, or give the members more memory"),
        };
        advice.map(|advice| format!("the cluster has {queues} durable queues, {advice}"))
    }
}

impl Default for QueueLimit {
    fn default() -> Self {
        Self::Queues(u64::MAX)
    }
}

impl Cluster {
    /// Refuses a new queue if there is no room for it. `lasting` queues are durable and do not end with their clients.
    pub(crate) fn check_room_for_queue(
        &mut self,
        vhost: &str,
        name: &str,
        lasting: bool,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let Some(meta) = self.metadata() else { return Ok(()) };
        if meta.vhost(vhost).is_none_or(|vhost| vhost.queues.contains_key(name)) {
            return Ok(());
        }
        if lasting {
            let reached = cx.config.budgets.queues.reached(meta);
            self.refuse_new(reached.or_else(|| self.memory_runs_out()), &format!("queue '{name}'"), cx)?;
        }
        // Count the queue's memory now, because thousands of queues may be declared before the process's memory is
        // measured again.
        self.alarms.memory.used_bytes += QUEUE_BYTES;
        Ok(())
    }

    pub(crate) fn check_room_for_exchange(
        &mut self,
        vhost: &str,
        name: &str,
        lasting: bool,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let Some(why) = self.memory_runs_out().filter(|_| lasting) else { return Ok(()) };
        let is_new = self.metadata().is_some_and(|meta| meta.exchange(vhost, name).is_err());
        self.refuse_new(Some(why).filter(|_| is_new), &format!("exchange '{name}'"), cx)
    }

    pub(crate) fn check_room_for_binding(
        &mut self,
        vhost: &str,
        binding: &Binding,
        cx: &mut Cx,
    ) -> Result<(), Refusal> {
        let Some(why) = self.memory_runs_out() else { return Ok(()) };
        let is_new = self
            .metadata()
            .is_some_and(|meta| leads_to_lasting(meta, vhost, binding) && !meta.is_bound(vhost, binding));
        self.refuse_new(Some(why).filter(|_| is_new), &format!("binding to '{}'", binding.source), cx)
    }

    pub(super) fn refuse_new(&mut self, why: Option<String>, what: &str, cx: &mut Cx) -> Result<(), Refusal> {
        let Some(why) = why else { return Ok(()) };
        if self.alarms.refused_at.is_none_or(|at| cx.now.since(at) >= SAID_EVERY) {
            self.alarms.refused_at = Some(cx.now);
            cx.event(Severity::Warning, format!("a client's {what} is refused: {why}"));
        }
        // Put the name last. It may be long, and the text of a reply is cut at 255 octets.
        Err(Refusal::new(ReplyCode::PreconditionFailed, format!("{why}; {what} is refused")))
    }
}

/// Tells whether a binding leads to a queue or exchange that ends neither with its clients nor with the members.
pub(super) fn leads_to_lasting(meta: &MetaMachine, vhost: &str, binding: &Binding) -> bool {
    match &binding.destination {
        Destination::Queue { name } => {
            let id = meta.vhost(vhost).and_then(|vhost| vhost.queues.get(name));
            let queue = id.and_then(|id| meta.queue(*id));
            queue.is_some_and(|queue| queue.durable && queue.exclusive.is_none() && !queue.auto_delete)
        }
        Destination::Exchange { name } => {
            meta.exchange(vhost, name).is_ok_and(|exchange| exchange.durable && !exchange.auto_delete)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_queue_limit_fits_into_a_members_memory() {
        // Measured: 43 MiB for a member without queues, and 78 MiB more for 10,000 idle queues.
        let of_idle = |queues: u64| (43 << 20) + queues * (78 << 20) / 10_000;
        for memory in [256 << 20, 1 << 30, 64 << 30_u64] {
            let watermark = memory / 10 * 6;
            let QueueLimit::Replicas(most) = QueueLimit::within(watermark) else { panic!("no limit") };
            assert!(of_idle(most) >= watermark, "{memory}: nobody is stopped who can still publish");
            assert!(of_idle(most) < memory, "{memory}: the member lives");
        }
    }
}
