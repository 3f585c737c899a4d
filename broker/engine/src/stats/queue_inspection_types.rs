//! The query and result types for listing a queue's unacknowledged messages, its message groups (messages that share
//! a key and are delivered in order) and its jobs.
//!
//! They need [`holdfast_machines::MachineVersion::MESSAGE_OPERATIONS`], and the last
//! [`holdfast_machines::MachineVersion::JOBS`].

use holdfast_machines::codec_enum;
use holdfast_machines::queue::{MessageGroupsReport, UnackedPage, UnackedPlace};

use super::{FoundPage, JobReport};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    Unacked { after: UnackedPlace, count: u16 },
    MessageGroups { count: u16 },
    Jobs,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InspectionResult {
    Unacked { page: UnackedPage },
    MessageGroups { report: MessageGroupsReport },
    Jobs { jobs: Vec<JobReport> },
    Found { page: FoundPage },
}

codec_enum!(Inspection, "inspection of a queue" { 1 => Unacked { after, count }, 2 => MessageGroups { count }, 3 => Jobs });
codec_enum!(InspectionResult, "findings in a queue" {
    1 => Unacked { page }, 2 => MessageGroups { report }, 3 => Jobs { jobs }, 4 => Found { page }
});
