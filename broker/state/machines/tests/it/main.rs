//! The state machines of queues and of the metadata: tables of cases, and models with random steps.
//!
//! All tests are one program, since each further one would compile the crate's generic code again.

mod access_cases;
mod alternate_exchange_cases;
mod archive_cases;
mod balance_cases;
mod capacity_cases;
mod codec_bytes;
mod dead_letter_limit_cases;
mod declare_cases;
mod delay_cases;
mod federation_cases;
mod global_parameter_cases;
mod in_place_restore_cases;
mod limit_cases;
mod limit_model;
mod link_cases;
mod link_deduplication_cases;
mod link_deduplication_model;
mod manual_sync_cases;
mod membership_cases;
mod memory_accounting_cases;
mod message_group_cases;
mod meta_cases;
mod mqtt_bytes;
mod mqtt_cases;
mod named_consumer_cases;
mod old_logs;
mod policy_cases;
mod queue_cases;
mod queue_model;
mod queue_recovery_cases;
mod recovery_cases;
mod repack_cases;
mod restore_cases;
mod router_model;
mod scalability_cases;
mod stream_kafka_cases;
mod stream_log_cases;
mod stream_meta_cases;
mod stream_model;
mod stream_restore_cases;
mod stream_transaction_cases;
mod support;
mod tracing_cases;
mod version_cases;
