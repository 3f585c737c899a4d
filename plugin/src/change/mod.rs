//! The `kubectl holdfast` commands that request an operation, such as a backup or a restore, by writing a Kubernetes
//! resource.
//!
//! Each writes a resource or a field as a GitOps commit would, and waits for the operator to act on it.
//!
//! Each command's file says what is written, and which [`wait::Stage`] a status means. `apply_or_print_manifest` and
//! `wait` do the rest, and `gitops_warning` finds out whether Argo CD or Flux would undo the change.

mod apply_or_print_manifest;
mod archive_query;
pub mod backup;
mod bucket_options;
pub mod demote;
mod find_switchover_peer;
mod gitops_warning;
pub mod hand_over;
pub mod history;
mod history_stream;
pub mod promote;
pub mod recover;
pub mod replay;
pub mod restart_replace;
pub mod restore;
mod restored_cluster_spec;
pub mod start_maintenance_now;
pub mod switchover;
#[cfg(test)]
mod tests;
mod wait;

use std::time::Duration;

use clap::{ArgAction, Args, ValueEnum};
use holdfast::api::v1alpha1::{ConditionType, MessageQueueCluster};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::kubectl_flags::{InvalidDuration, duration};

/// The options that all of these commands have.
#[derive(Args, Clone, Copy)]
#[command(next_display_order = 100)]
pub struct ChangeOptions {
    /// Write nothing, and print the change for Git. With =server, the API server checks it
    #[arg(long, value_enum, value_name = "WHERE", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "client")]
    dry_run: Option<DryRun>,
    /// With =false, exit as soon as the change is written
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value = "true", default_missing_value = "true", hide_possible_values = true)]
    wait: bool,
    /// How long to wait for the change; 0 is unlimited. A timeout does not cancel it
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "1h")]
    timeout: Duration,
}

impl ChangeOptions {
    /// The key with which a command sets this annotation of a cluster. A dry run prints the one for Git.
    fn annotation_key(self, cluster: &MessageQueueCluster, annotation: &str) -> String {
        if self.dry_run.is_some() { annotation.to_owned() } else { cluster.key_for_plugin(annotation) }
    }
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq)]
enum DryRun {
    Client,
    Server,
}

/// The operator's own words for a condition: `Reason: message`.
fn condition_text(conditions: &[Condition], type_: ConditionType) -> String {
    let found = conditions.iter().find(|condition| condition.type_ == type_.to_string());
    found.map(|condition| format!("{}: {}", condition.reason, condition.message)).unwrap_or_default()
}

#[derive(Debug, thiserror::Error)]
enum InvalidDeadline {
    #[error(transparent)]
    Malformed(#[from] InvalidDuration),
    #[error("a deadline is from 10s to 24h")]
    OutOfRange,
}

/// Reads `--deadline`, for a field `deadlineSeconds`.
fn deadline_seconds(text: &str) -> Result<u64, InvalidDeadline> {
    let seconds = duration(text)?.as_secs();
    (10..=86_400).contains(&seconds).then_some(seconds).ok_or(InvalidDeadline::OutOfRange)
}
