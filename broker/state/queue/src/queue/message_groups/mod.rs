//! Message groups (docs/message-groups.md): the messages of one order or account are delivered in sequence, and to one
//! consumer at a time. In this folder, "group" never means a Raft group.
//!
//! All waiting messages of groups are in one line, in the order of publishing, so limits, browsing and snapshots treat
//! them like any others. Each group lists the positions of its own. A group that could deliver waits for its turn, and
//! any other is never visited. So no step depends on the number of groups, or on the length of one that is held back.
//!
//! | file | holds |
//! |---|---|
//! | `naming` | the group that a message belongs to |
//! | `line` | the waiting messages, and the rule for when a group may deliver |
//! | `dispatch` | which consumer gets the next message |
//! | `directory`, `numbered` | the groups, by name and by number |
//! | `positions` | the waiting messages of one group |
//! | `turns` | the order in which groups deliver |
//! | `snapshots`, `invariants`, `reports` | what is stored, checked and shown |

mod directory;
mod dispatch;
mod invariants;
mod line;
mod naming;
mod numbered;
#[cfg(feature = "mutants")]
mod planted_bugs;
mod positions;
mod reports;
mod snapshots;
mod turns;

pub(super) use line::{GroupedLine, Taker};
pub use naming::{GroupBy, Grouping, with_original_key};
pub(super) use numbered::GroupNumber;
pub use reports::{GroupSummary, GroupsReport};
