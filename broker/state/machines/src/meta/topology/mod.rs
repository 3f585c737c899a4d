//! Stores virtual hosts, exchanges, queues and bindings in the state machine of the metadata Raft group.
//!
//! | file | holds |
//! |---|---|
//! | `vhosts_exchanges_bindings` | virtual hosts, exchanges and bindings |
//! | `queues` | declaration and deletion of queues; the arguments that are accepted |
//! | `repeated_declarations` | declarations that would change nothing |
//! | `queue_types` | the table of what each type of queue accepts |
//! | `internal_queues` | the table of what may be done with the broker's own queues |
//! | `memory_accounting`, `memory_budget` | who has created what, and how much memory all of it may take |
//! | `delete_tenant_objects` | deletes all that one owner has |
//! | `deletion_protection` | virtual hosts that cannot be deleted |
//! | `transient_queue_index` | an index of transient queues |
//! | `refuse_publishes_before_delete` | queues that are closed to publishers |
//! | `delayed_exchanges` | exchanges that delay messages |
//! | `parked_queues` | queues in which jobs set messages aside |
//! | `replay_queues` | queues and streams with messages from the archive |
//! | `super_streams` | partitioned streams |
//! | `partition_guard` | keeps the partitions of a Kafka topic together |
//! | `topic_repair` | recreates the lost parts of a topic |
//! | `message_tracing` | message tracing |

pub(super) mod delayed_exchanges;
pub(super) mod delete_tenant_objects;
pub(super) mod deletion_protection;
pub(super) mod internal_queues;
pub(super) mod memory_accounting;
pub(super) mod memory_budget;
pub(super) mod message_tracing;
pub(super) mod parked_queues;
pub(super) mod partition_guard;
pub(super) mod queue_types;
pub(super) mod queues;
pub(super) mod refuse_publishes_before_delete;
pub(super) mod repeated_declarations;
pub(super) mod replay_queues;
pub(super) mod super_streams;
pub(super) mod topic_repair;
pub(super) mod transient_queue_index;
pub(super) mod vhosts_exchanges_bindings;
