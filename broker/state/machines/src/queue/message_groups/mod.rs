//! Message groups: messages with the same key, such as an account id, are delivered in order and to one consumer at a
//! time.
//!
//! See docs/message-groups.md. In this folder, "group" never means a Raft group.
//!
//! All waiting messages of groups are in one line, in the order of publishing, so limits, browsing and snapshots treat
//! them like any others. Each group lists the positions of its own. A group that could deliver waits for its turn, and
//! any other is never visited. So no step depends on the number of groups, or on the length of one that is held back.
//!
//! | file | holds |
//! |---|---|
//! | `group_key` | the group that a message belongs to |
//! | `ready_messages` | the waiting messages, and the rule for when a group may deliver |
//! | `dispatch` | which consumer gets the next message |
//! | `compact_group_table`, `deterministic_slab` | the groups, by name and by number |
//! | `waiting_positions` | the waiting messages of one group |
//! | `round_robin` | the order in which groups deliver |
//! | `snapshots`, `invariants`, `monitoring_report` | what is stored, checked and shown |
//! | `planted_bugs` | the bugs that the simulator plants here |

mod compact_group_table;
mod deterministic_slab;
mod dispatch;
mod group_key;
mod invariants;
mod monitoring_report;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod ready_messages;
mod round_robin;
mod snapshots;
mod waiting_positions;

pub(super) use deterministic_slab::MessageGroupNumber;
pub use group_key::{GroupBy, Grouping, with_original_key};
pub use monitoring_report::{MessageGroupSummary, MessageGroupsReport};
pub(super) use ready_messages::{GroupedMessages, Taker};
