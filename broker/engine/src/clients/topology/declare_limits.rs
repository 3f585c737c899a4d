//! Limits the queues, exchanges and bindings that clients may declare, so that these cannot exhaust the members'
//! memory.
//!
//! Each queue takes memory on the members that hold it. The metadata of each queue, exchange and binding takes memory
//! on all members. The memory alarm does not help, because it blocks only clients that publish.
//!
//! The number of durable queues is limited for the whole cluster. While a member's memory is nearly used up, clients
//! also cannot declare new queues, exchanges and bindings through it. Those that exist can always be declared again.
//! Queues and exchanges that are exclusive, `auto-delete` or not durable are exempt from both, and so are bindings to
//! them, because they end by themselves: with their clients or, if they are not durable, with the members.
//! [`crate::clients::topology::per_connection_limits`] limits those for each connection.
//!
//! All of them are also [`charged`] to their owners, who are refused before they can cause a memory alarm.

use holdfast_access::Identity;
use holdfast_amqp_codec::ReplyCode;
use holdfast_machines::meta::{Binding, ChargedCommand, Destination, MetaCommand, MetaMachine};
use holdfast_machines::time::Duration;
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::Refusal;

use crate::cluster::alarms::AlarmState;
use crate::cx::Cx;
use crate::cx::memory_budgets::QUEUE_BYTES;
use crate::io::Severity;

/// The interval between log lines about refusals. A program that declares names without end is refused again and again.
const SAID_EVERY: Duration = Duration::from_secs(60);

/// Returns the command with which a declaration is charged to its user, if that user has capacity for it. Without a
/// user, and until all members know owners, the virtual host is charged.
pub(crate) fn charged(
    command: MetaCommand,
    by: Option<&Identity>,
    metadata: Option<&MetaMachine>,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<MetaCommand, Refusal> {
    let Some(meta) = metadata else { return Ok(command) };
    let knows_owners = meta.version() >= MachineVersion::OWNED_TOPOLOGY;
    let charged = ChargedCommand {
        user: by.filter(|_| knows_owners).map(|user| user.name.clone()).unwrap_or_default(),
        subscriber: by.and_then(|user| user.client_id.as_ref()).map(|id| id.digest),
        budget: cx.config.budgets.topology(),
        command,
    };
    refuse_new(meta.check_charged(&charged).err().map(|refusal| refusal.text), "declaration", alarms, cx)?;
    Ok(if knows_owners { MetaCommand::Charged { charged: charged.into() } } else { charged.command })
}

/// Refuses a new queue if there is no capacity for it. `lasting` queues are durable and do not end with their clients.
pub(crate) fn check_capacity_for_queue(
    vhost: &str,
    name: &str,
    lasting: bool,
    metadata: Option<&MetaMachine>,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<(), Refusal> {
    let Some(meta) = metadata else { return Ok(()) };
    if meta.vhost(vhost).is_none_or(|vhost| vhost.queues.contains_key(name)) {
        return Ok(());
    }
    if lasting {
        let reached = cx.config.budgets.queues.reached(meta);
        refuse_new(reached.or_else(|| alarms.memory_runs_out()), &format!("queue '{name}'"), alarms, cx)?;
    }
    // Count the queue's memory now, because thousands of queues may be declared before the process's memory is
    // measured again.
    alarms.memory.used_bytes += QUEUE_BYTES;
    Ok(())
}

pub(crate) fn check_capacity_for_exchange(
    vhost: &str,
    name: &str,
    lasting: bool,
    metadata: Option<&MetaMachine>,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<(), Refusal> {
    let Some(why) = alarms.memory_runs_out().filter(|_| lasting) else { return Ok(()) };
    let is_new = metadata.is_some_and(|meta| meta.exchange(vhost, name).is_err());
    refuse_new(Some(why).filter(|_| is_new), &format!("exchange '{name}'"), alarms, cx)
}

pub(crate) fn check_capacity_for_binding(
    vhost: &str,
    binding: &Binding,
    metadata: Option<&MetaMachine>,
    alarms: &mut AlarmState,
    cx: &mut Cx,
) -> Result<(), Refusal> {
    let Some(why) = alarms.memory_runs_out() else { return Ok(()) };
    let is_new = metadata.is_some_and(|meta| leads_to_lasting(meta, vhost, binding) && !meta.is_bound(vhost, binding));
    refuse_new(Some(why).filter(|_| is_new), &format!("binding to '{}'", binding.source), alarms, cx)
}

pub(super) fn refuse_new(why: Option<String>, what: &str, alarms: &mut AlarmState, cx: &mut Cx) -> Result<(), Refusal> {
    let Some(why) = why else { return Ok(()) };
    if alarms.refused_at.is_none_or(|at| cx.now.since(at) >= SAID_EVERY) {
        alarms.refused_at = Some(cx.now);
        cx.event(Severity::Warning, format!("a client's {what} is refused: {why}"));
    }
    // Put the name last. It may be long, and the text of a reply is cut at 255 octets.
    Err(Refusal::new(ReplyCode::PreconditionFailed, format!("{why}; {what} is refused")))
}

/// Tells whether a binding leads to a queue or exchange that ends neither with its clients nor with the members.
pub(in crate::clients) fn leads_to_lasting(meta: &MetaMachine, vhost: &str, binding: &Binding) -> bool {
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
