//! What members tell each other: the contents of the messages in `cluster/network/peer_message.rs` that a part writes
//! and reads, and the ids and numbers that all members must understand alike.
//!
//! | file | holds |
//! |---|---|
//! | `groups` | the group that has a queue; the incarnation of a term |
//! | `barrier`, `copy_report` | the messages about a backup's barrier; the reports for the recovery of queues |
//! | `dead_letters` | the question for room in a full queue; how many letters are on their way |
//! | `report`, `links` | the questions and reports for the management API; those about shovels and federation |
//! | `browsing` | pages of messages for clients that browse a queue |
//! | `streams` | what the gateways of readers ask the leader and the replicas of a stream |
//! | `references` | deliveries and packs whose bytes the receiver has in its own replica |
//! | `quotas` | what each member wants and uses of the quotas |
//! | `vitals` | how fast each member is, and whether it has found itself slow |
//! | `volumes` | each member's free space, and the sizes of its replicas |
//! | `points` | the attempts at the points of an archive, and what members note for them |
//! | `archive` | what the coordinator of an archive tells all members, and their answers |
//! | `shipping` | the orders to ship logs to the archive, their reports, and what is archived |

pub(crate) mod archive;
pub(crate) mod barrier;
pub(crate) mod browsing;
pub(crate) mod copy_report;
pub(crate) mod dead_letters;
pub(crate) mod groups;
pub(crate) mod kafka;
mod links;
pub(crate) mod points;
pub(crate) mod quotas;
pub(crate) mod references;
pub(crate) mod report;
pub(crate) mod shipping;
pub(crate) mod streams;
pub(crate) mod vitals;
pub(crate) mod volumes;
