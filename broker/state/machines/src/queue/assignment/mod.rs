//! Delivers to consumers that do not simply take turns: those with a selector, with JMS groups, or ActiveMQ's
//! exclusive ones.
//!
//! A machine has no message properties. So while a consumer selects, or groups matter, the queue delivers nothing by
//! itself. Its leader reads the ready messages, and proposes an [`Assignment`] of them to consumers. That includes
//! consumers without a selector, which would otherwise take each message before the leader has seen it.
//!
//! | file | holds | replicated |
//! |---|---|---|
//! | `rules` | what consumers have asked for, and its snapshots | yes |
//! | `delivery` | applies assignments; exclusive consumers; drains | yes |
//! | `group_owners` | the consumer of each `JMSXGroupID` | yes |
//! | `change_log` | what the leader must look at again | no |
//! | `planner`, `cursor` | the leader's search, and how far it has come for each consumer | no |

mod change_log;
mod cursor;
mod delivery;
mod group_owners;
mod planner;
mod rules;

pub(super) use change_log::ChangeLog;
pub use delivery::Assignment;
pub use planner::{MessageSource, Plan, Planner, Progress};
pub use rules::ConsumerRules;
pub(super) use rules::DeliveryRules;
