//! Reads and writes Kubernetes resources: ownership, server-side apply, finalizers, Jobs and VolumeSnapshots.

pub mod backup_restore_rerun_guard;
pub(crate) mod finalizer;
pub mod jobs;
pub mod ownership;
pub mod rendered_object;
pub mod retained_snapshots;
pub mod volume_snapshot_checks;
