//! Classifies admin requests by how long they block the member's event loop.
//!
//! The driver must not hand over many long requests in one iteration: the member would send no heartbeats until it has
//! done them all.

use crate::admin::{AdminAction, ManagementAction, NameSelector};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestCost {
    /// The work does not grow with the number of queues or clients.
    Short,
    /// The request visits every group, but has a small answer that the operator and load balancers wait for.
    Check,
    /// The request visits every queue, client, binding or user, or many messages of a queue, on this member or on all.
    Long,
}

impl AdminAction {
    pub fn cost(&self) -> RequestCost {
        match self {
            Self::Health => RequestCost::Check,
            Self::Groups { limit } | Self::Queues { limit } if *limit <= 1 => RequestCost::Short,
            Self::Groups { .. }
            | Self::Queues { .. }
            | Self::Users
            | Self::Policies { .. }
            | Self::PutPolicy { .. }
            | Self::DeletePolicy { .. }
            | Self::Rebalance => RequestCost::Long,
            Self::Manage(action) => action.cost(),
            _ => RequestCost::Short,
        }
    }
}

impl ManagementAction {
    fn cost(&self) -> RequestCost {
        match self {
            Self::Access
            | Self::AccessOf { users: NameSelector::All, .. }
            | Self::AccessOf { vhosts: NameSelector::All, .. }
            | Self::Acls { vhosts: NameSelector::All, .. }
            | Self::Exchanges { .. }
            | Self::Bindings { .. }
            | Self::Findings
            | Self::Holdings
            | Self::FreeHoldings { .. }
            | Self::OwnLinks
            | Self::OwnQueues
            | Self::Queues { name: None, .. }
            | Self::QueueNames { .. }
            | Self::SomeQueues { .. }
            | Self::Streams { .. }
            | Self::Topics { name: None, .. }
            | Self::Totals { .. }
            | Self::Members
            | Self::Messages { .. }
            | Self::Find { .. }
            | Self::Inspect { .. }
            | Self::Reach { .. }
            | Self::Clients
            | Self::CopyMetadata
            | Self::CreateSuperStream { .. }
            | Self::DeleteSuperStream { .. }
            | Self::PutTopic { .. }
            | Self::SetTopicConfig { .. }
            | Self::Links { .. }
            | Self::LinkParameters { only: None, .. }
            | Self::Consumers { .. }
            | Self::Paths(_) => RequestCost::Long,
            _ => RequestCost::Short,
        }
    }
}
