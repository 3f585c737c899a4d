//! The query and result types for listing a queue's unacknowledged messages and its message groups (messages that share
//! a key and are delivered in order).
//!
//! They need [`holdfast_machines::MachineVersion::MESSAGE_OPERATIONS`].

use holdfast_machines::codec_enum;
use holdfast_machines::queue::{MessageGroupsReport, UnackedPage, UnackedPlace};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    Unacked { after: UnackedPlace, count: u16 },
    MessageGroups { count: u16 },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InspectionResult {
    Unacked { page: UnackedPage },
    MessageGroups { report: MessageGroupsReport },
}

codec_enum!(Inspection, "inspection of a queue" { 1 => Unacked { after, count }, 2 => MessageGroups { count } });
codec_enum!(InspectionResult, "findings in a queue" { 1 => Unacked { page }, 2 => MessageGroups { report } });
