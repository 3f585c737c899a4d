//! Reads and checks the arguments with which a consumer asks for a selector, for JMS groups, or to be exclusive.

use holdfast_amqp_codec::{FieldTable, FieldValue, ReplyCode};
use holdfast_journal::SpaceUse;
use holdfast_machines::DiskEffect;
use holdfast_machines::ids::{QueueId, RaftGroupId};
use holdfast_machines::meta::MetaMachine;
use holdfast_machines::queue::ConsumerRules;
use holdfast_machines::selector::{EXCLUSIVE_ARGUMENT, GROUPS_ARGUMENT, SELECTOR_ARGUMENT, Selector};
use holdfast_machines::{Machine, MachineVersion};
use holdfast_session::Refusal;

use crate::cluster::Cluster;
use crate::cluster::disk_owner::{Disks, Room};

fn refusal(text: String) -> Refusal {
    Refusal::new(ReplyCode::PreconditionFailed, text)
}

fn flag(arguments: &FieldTable, name: &str) -> Result<bool, Refusal> {
    match arguments.get(name) {
        None => Ok(false),
        Some(FieldValue::Bool(is_set)) => Ok(is_set),
        Some(_) => Err(refusal(format!("invalid arg '{name}': it must be true or false"))),
    }
}

fn selector(arguments: &FieldTable) -> Result<Option<String>, Refusal> {
    let Some(value) = arguments.get(SELECTOR_ARGUMENT) else { return Ok(None) };
    match value.as_text() {
        None => Err(refusal(format!("invalid selector: '{SELECTOR_ARGUMENT}' must be a string"))),
        Some(text) if text.trim().is_empty() => Ok(None),
        Some(text) => Selector::parse(text).map(|_| Some(text.to_owned())).map_err(|error| refusal(error.to_string())),
    }
}

/// `None` for an ordinary consumer. Adapters ask for groups whatever the queue, so that alone is never rejected.
pub(super) fn rules_of(
    arguments: &FieldTable,
    queue: QueueId,
    meta: &MetaMachine,
) -> Result<Option<Box<ConsumerRules>>, Refusal> {
    let (keeps_groups, is_exclusive) = (flag(arguments, GROUPS_ARGUMENT)?, flag(arguments, EXCLUSIVE_ARGUMENT)?);
    let rules = ConsumerRules { selector: selector(arguments)?, keeps_groups, is_exclusive };
    if rules == ConsumerRules::default() {
        return Ok(None);
    }
    let is_single_active = meta.settings_of(queue).is_some_and(|(_, limits)| limits.single_active);
    let obstacle = if meta.version() < MachineVersion::SELECTORS {
        "work once all members run this release: finish the upgrade first"
    } else if meta.is_stream(queue) {
        "are not supported on streams: use filter values, or a named consumer"
    } else if meta.grouping_of(queue).is_some() {
        "are not supported with x-message-group-by: use a queue without it"
    } else if is_single_active {
        "are not supported with x-single-active-consumer: use a queue without it"
    } else {
        return Ok(Some(rules.into()));
    };
    let what = match rules.selector {
        Some(_) => "selectors",
        None if is_exclusive && !is_single_active => "exclusive consumers",
        None => return Ok(None),
    };
    let name = meta.queue(queue).map_or("", |info| &info.name);
    Err(refusal(format!("{what} {obstacle} (queue '{name}')")))
}

/// The queue's replicas store a selector for as long as its consumer lives.
pub(super) fn check_room(rules: &ConsumerRules, group: RaftGroupId, cluster: &Cluster) -> Result<(), Refusal> {
    let bytes = rules.content_bytes();
    if bytes == 0 || Disks(cluster).room_in(group, bytes, SpaceUse::Message) != Room::Lacking {
        return Ok(());
    }
    Err(refusal(format!(
        "the queue's disks have no room for a selector of {bytes} bytes: use one of at most {}, or free some space",
        DiskEffect::SMALL_BYTES
    )))
}
