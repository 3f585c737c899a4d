//! Parses the queue arguments that enable message groups: ordered delivery of messages with the same key.
//!
//! Policies cannot set them, since stored messages keep their groups.

use crate::field_table::{Arguments, Value};
use crate::ids::QueueId;
use crate::meta::machine::MetaMachine;
use crate::meta::replies_and_changes::Refusal;
use crate::meta::topology::queue_types::QueueType;
use crate::queue::{GroupBy, Grouping};
use crate::version::MachineVersion;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::meta) struct InvalidGrouping {
    pub argument: &'static str,
    pub reason: &'static str,
}

fn group_by(value: &Value) -> Option<GroupBy> {
    match value.as_text()? {
        "routing-key" => Some(GroupBy::RoutingKey),
        "group-id" => Some(GroupBy::GroupId),
        other => {
            // After a space, as in "header: id", no message would ever have a group.
            let is_name = |name: &&str| (1..=255).contains(&name.len()) && name.trim_ascii() == *name;
            other.strip_prefix("header:").filter(is_name).map(|name| GroupBy::Header { name: name.to_owned() })
        }
    }
}

impl Grouping {
    pub const BY: &str = "x-message-group-by";
    pub const MAX_UNACKED: &str = "x-message-group-max-unacked";

    /// The grouping that a queue's arguments ask for.
    ///
    /// # Errors
    /// Names the argument that is invalid, or that contradicts groups.
    pub(in crate::meta) fn of(arguments: &Arguments) -> Result<Option<Grouping>, InvalidGrouping> {
        let invalid = |argument, reason| Err(InvalidGrouping { argument, reason });
        let (by, max) = match (arguments.get(Self::BY), arguments.get(Self::MAX_UNACKED)) {
            (None, None) => return Ok(None),
            (None, Some(_)) => return invalid(Self::MAX_UNACKED, "x-message-group-by is missing"),
            (Some(by), max) => (group_by(by), max.map_or(Some(1), Value::as_integer)),
        };
        let Some(by) = by else { return invalid(Self::BY, "write 'header:NAME', 'routing-key' or 'group-id'") };
        let Some(max_unacked) = max.and_then(|max| u16::try_from(max).ok()).filter(|max| *max > 0) else {
            return invalid(Self::MAX_UNACKED, "it must be a number from 1 to 65535");
        };
        if QueueType::of(arguments) == QueueType::Stream {
            return invalid(Self::BY, "streams do not have it; use a super stream");
        }
        if arguments.get("x-max-priority").and_then(Value::as_integer).is_some_and(|max| max > 0) {
            return invalid("x-max-priority", "priorities would reorder the groups of x-message-group-by");
        }
        if arguments.get("x-single-active-consumer") == Some(&Value::Bool(true)) {
            return invalid("x-single-active-consumer", "x-message-group-by spreads groups over all consumers");
        }
        Ok(Some(Grouping { by, max_unacked }))
    }

    /// Whether a queue with these arguments takes its groups from routing keys.
    pub fn is_by_routing_key(arguments: &Arguments) -> bool {
        GroupBy::of(arguments) == Some(GroupBy::RoutingKey)
    }
}

impl GroupBy {
    /// What names the groups of a queue with these arguments, if it has groups.
    pub fn of(arguments: &Arguments) -> Option<GroupBy> {
        arguments.get(Grouping::BY).and_then(group_by)
    }
}

impl MetaMachine {
    /// Gateways check this before they declare a queue, because earlier versions would ignore the argument.
    ///
    /// # Errors
    /// The arguments ask for groups, and not all members know them yet.
    pub fn check_message_groups_exist(&self, arguments: &Arguments) -> Result<(), Refusal> {
        if self.version >= MachineVersion::MESSAGE_GROUPS || arguments.get(Grouping::BY).is_none() {
            return Ok(());
        }
        let text = format!("{} can be used once all members run this release: finish the upgrade first", Grouping::BY);
        Err(Refusal { code: 406, text })
    }

    /// Earlier versions have stored the arguments without a look at them. Invalid ones still have no effect.
    pub fn grouping_of(&self, id: QueueId) -> Option<Grouping> {
        let info = self.queue(id).filter(|_| self.version >= MachineVersion::MESSAGE_GROUPS)?;
        Grouping::of(&info.arguments).ok()?
    }
}
