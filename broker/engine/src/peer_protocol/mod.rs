//! The protocol between the members of a cluster: the contents of their RPCs, and the ids and numbers that they share.
//!
//! The contents are grouped by subject. All members must interpret the ids and numbers alike.
//!
//! The messages that carry these contents are in `cluster/network/peer_message.rs`.
//!
//! | file | holds |
//! |---|---|
//! | `raft_group_ids` | the group that has a queue; the incarnation of a term |
//! | `backup_barrier`, `surviving_replica_report` | the messages about a backup's barrier; the reports for the recovery of queues |
//! | `dead_letter_backpressure` | the request for capacity in a full queue; how many letters are on their way |
//! | `stats_reports`, `shovel_status` | the questions and reports for the management API; those about shovels and federation |
//! | `findings` | the encoding of findings |
//! | `queue_browsing` | pages of messages for clients that browse a queue |
//! | `queue_counts` | the counts for a `queue.declare`, without a log entry |
//! | `stream_reads` | what the gateways of readers ask the leader and the replicas of a stream |
//! | `payload_references` | deliveries and packs whose bytes the receiver has in its own replica |
//! | `kafka` | what members exchange to serve Kafka clients |
//! | `quotas` | what each member wants and uses of the quotas |
//! | `health_samples` | how fast each member is, and whether it has found itself slow |
//! | `volume_report` | each member's free space, and the sizes of its replicas |
//! | `recovery_points` | the attempts at the points of an archive, and what members note for them |
//! | `archive_status` | what the coordinator of an archive tells all members, and their answers |
//! | `archive_shipping` | the orders to ship logs to the archive, their reports, and what is archived |

pub(crate) mod archive_shipping;
pub(crate) mod archive_status;
pub(crate) mod backup_barrier;
pub(crate) mod dead_letter_backpressure;
mod findings;
pub(crate) mod health_samples;
pub(crate) mod kafka;
pub(crate) mod payload_references;
pub(crate) mod queue_browsing;
pub(crate) mod queue_counts;
pub(crate) mod quotas;
pub(crate) mod raft_group_ids;
pub(crate) mod recovery_points;
mod shovel_status;
pub(crate) mod stats_reports;
pub(crate) mod stream_reads;
pub(crate) mod surviving_replica_report;
pub(crate) mod volume_report;
