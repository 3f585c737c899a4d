//! A member's observability: logs, probes, metrics and memory usage.

mod archive_metrics;
pub(crate) mod audit;
pub mod http_request_audit;
mod incident_metrics;
mod log_filter;
pub mod logging;
pub mod lossy_stderr_writer;
pub mod memory_usage_and_limit;
pub(crate) mod metrics;
mod peer_metrics;
pub(crate) mod probe_and_metrics_routes;
pub(crate) mod process_stats;
mod protocol_metrics;
pub(crate) mod queue_metrics;
mod quota_metrics;
mod renamed_log_targets;
pub(crate) mod resource_usage;
mod shovel_federation_metrics;
pub(crate) mod startup_progress;
mod stream_metrics;

pub use memory_usage_and_limit::limit_bytes as memory_limit_bytes;
