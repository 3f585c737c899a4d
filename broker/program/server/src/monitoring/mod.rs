//! A member's observability: logs, probes, metrics and memory usage.

mod archive_metrics;
pub(crate) mod audit;
pub mod http_request_audit;
mod log_filter;
pub mod log_output;
pub mod logging;
pub mod memory;
pub(crate) mod metrics;
mod peer_metrics;
pub(crate) mod probe_and_metrics_routes;
pub(crate) mod queue_metrics;
mod quota_metrics;
mod renamed_log_targets;
pub(crate) mod resource_usage;
mod shovel_federation_metrics;
pub(crate) mod startup_progress;
mod stream_metrics;

pub use memory::limit_bytes as memory_limit_bytes;
